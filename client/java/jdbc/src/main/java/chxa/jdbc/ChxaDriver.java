// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import java.sql.Connection;
import java.sql.Driver;
import java.sql.DriverManager;
import java.sql.DriverPropertyInfo;
import java.sql.SQLException;
import java.util.Properties;
import java.util.logging.Logger;

/**
 * The driver for URLs such as {@code jdbc:chxa:http://a:8124,b:8124/shop?txnPrefix=billing.}.
 *
 * <p>Its connections are those of {@link ChxaDataSource}. It has the same properties, and passes all others to the
 * official driver.
 */
public final class ChxaDriver implements Driver {
    /** Name, default, description. */
    private static final String[][] PROPERTIES = {
        {"user", "default", "the ClickHouse user"},
        {"password", "", "that user's password"},
        {"writeMode", "random", "which node takes the next transaction: random, round_robin or first"},
        {"batch", "false", "the node joins small INSERTs; a bad row then fails a later INSERT or the commit"},
        {"compact", "false", "the rows of each partition appear in one step"},
        {"copies", "0", "2: prepared rows are on two machines; 0: the node's setting"},
        {"copiesMin", "0", "1: go on with one copy while there is no second node; 0: the node's setting"},
        {"txnPrefix", "", "goes before each transaction's id"},
        {"strict", "true", "in a transaction, refuse statements that a rollback would not undo"},
    };

    static {
        try {
            DriverManager.registerDriver(new ChxaDriver());
        } catch (SQLException e) {
            throw new ExceptionInInitializerError(e);
        }
    }

    @Override
    public Connection connect(String url, Properties info) throws SQLException {
        if (!acceptsURL(url)) {
            return null;
        }
        return ChxaConnection.connected(() -> new Configuration(url, info == null ? new Properties() : info));
    }

    @Override
    public boolean acceptsURL(String url) throws SQLException {
        if (url == null) {
            throw new SQLException("the URL is null", "08001");
        }
        return Configuration.isJdbcUrl(url);
    }

    @Override
    public DriverPropertyInfo[] getPropertyInfo(String url, Properties info) {
        DriverPropertyInfo[] all = new DriverPropertyInfo[PROPERTIES.length];
        for (int i = 0; i < all.length; i++) {
            String[] property = PROPERTIES[i];
            String value = info == null ? property[1] : info.getProperty(property[0], property[1]);
            all[i] = new DriverPropertyInfo(property[0], value);
            all[i].description = property[2];
        }
        return all;
    }

    @Override
    public int getMajorVersion() {
        return version(0);
    }

    @Override
    public int getMinorVersion() {
        return version(1);
    }

    private static int version(int place) {
        String version = ChxaDriver.class.getPackage().getImplementationVersion();
        return version == null || !version.matches("[0-9]{1,9}\\.[0-9]{1,9}\\..*") ? 0
            : Integer.parseInt(version.split("\\.")[place]);
    }

    @Override
    public boolean jdbcCompliant() {
        return false;
    }

    @Override
    public Logger getParentLogger() {
        return Logger.getLogger("chxa.client");
    }
}
