// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.ChxaClient;
import chxa.client.WriteMode;
import java.io.PrintWriter;
import java.io.Serializable;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Locale;
import java.util.Properties;
import java.util.logging.Logger;
import javax.sql.CommonDataSource;

/** The properties that both data sources have. */
public abstract class AbstractDataSource implements CommonDataSource, Serializable {
    private static final long serialVersionUID = 1;

    private String url = "http://127.0.0.1:8124";
    private String database = "default";
    private String user = "default";
    private String password = "";
    private WriteMode writeMode = WriteMode.RANDOM;
    private String txnPrefix = "";
    private Properties driverProperties = new Properties();

    AbstractDataSource() {
    }

    public String getUrl() {
        return url;
    }

    /** The addresses of the nodes, with commas between them. */
    public void setUrl(String url) {
        this.url = url;
    }

    public String getDatabase() {
        return database;
    }

    public void setDatabase(String database) {
        this.database = database;
    }

    public String getUser() {
        return user;
    }

    public void setUser(String user) {
        this.user = user;
    }

    public void setPassword(String password) {
        this.password = password;
    }

    public String getWriteMode() {
        return writeMode.toString();
    }

    /** Which node takes the next transaction: {@code random}, {@code round_robin} or {@code first}. */
    public void setWriteMode(String mode) {
        writeMode = WriteMode.valueOf(mode.toUpperCase(Locale.ROOT).replace('-', '_'));
    }

    public String getTxnPrefix() {
        return txnPrefix;
    }

    /** Goes before the id of each transaction, so that the transactions of one program can be told from others. */
    public void setTxnPrefix(String prefix) {
        txnPrefix = prefix;
    }

    /** Properties of clickhouse-jdbc for each connection. */
    public void setDriverProperties(Properties properties) {
        driverProperties = (Properties) properties.clone();
    }

    final ChxaClient client() {
        return ChxaClient.builder(url).writeMode(writeMode).user(user, password).build();
    }

    /** A connection of clickhouse-jdbc whose every request has this header, if it is not null. */
    final Connection connect(String node, String header, String value) throws SQLException {
        Properties properties = new Properties();
        properties.putAll(driverProperties);
        properties.setProperty("user", user);
        properties.setProperty("password", password);
        if (header != null) {
            properties.setProperty("http_header_" + header, value);
        }
        return new com.clickhouse.jdbc.Driver().connect("jdbc:clickhouse:" + node + "/" + database, properties);
    }

    final String firstNode() {
        return url.split(",")[0].trim();
    }

    @Override
    public PrintWriter getLogWriter() {
        return null;
    }

    @Override
    public void setLogWriter(PrintWriter out) {
        // The client logs by System.Logger.
    }

    @Override
    public int getLoginTimeout() {
        return 0;
    }

    @Override
    public void setLoginTimeout(int seconds) {
        // Each request has a deadline of its own.
    }

    @Override
    public Logger getParentLogger() {
        return Logger.getLogger("chxa.client");
    }
}
