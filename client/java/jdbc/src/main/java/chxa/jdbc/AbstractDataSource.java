// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.WriteMode;
import java.io.PrintWriter;
import java.io.Serializable;
import java.util.Locale;
import java.util.Objects;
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
    private boolean batch;
    private boolean compact;
    private int copies;
    private int copiesMin;
    private Properties driverProperties = new Properties();
    private boolean strict = true;

    AbstractDataSource() {
    }

    public String getUrl() {
        return url;
    }

    /** The addresses of the nodes, with commas between them; or a URL of {@link ChxaDriver}. */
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

    public boolean isBatch() {
        return batch;
    }

    /** Whether the node joins small INSERTs. A bad row is then reported later. The default is false. */
    public void setBatch(boolean batch) {
        this.batch = batch;
    }

    public boolean isCompact() {
        return compact;
    }

    /** Whether the rows of each partition appear in one step. The default is false. */
    public void setCompact(boolean compact) {
        this.compact = compact;
    }

    public int getCopies() {
        return copies;
    }

    /** With 2, prepared rows are on two machines, and outlive one of them. The default is 0: the node's setting. */
    public void setCopies(int count) {
        copies = count;
    }

    public int getCopiesMin() {
        return copiesMin;
    }

    /** With 1, transactions go on with one copy while there is no second node. The default is 0: the node's setting. */
    public void setCopiesMin(int count) {
        copiesMin = count;
    }

    /** Properties of clickhouse-jdbc for each connection. */
    public void setDriverProperties(Properties properties) {
        driverProperties = (Properties) properties.clone();
    }

    public boolean isStrict() {
        return strict;
    }

    /**
     * Whether a connection refuses what it cannot do in a transaction: statements that a rollback would not undo, and isolation above
     * READ COMMITTED. Otherwise it warns. The default is true.
     */
    public void setStrict(boolean strict) {
        this.strict = strict;
    }

    final Configuration configuration() {
        Properties all = new Properties();
        all.putAll(driverProperties);
        all.setProperty("database", Objects.toString(database, "default"));
        all.setProperty("user", Objects.toString(user, "default"));
        all.setProperty("password", Objects.toString(password, ""));
        all.setProperty("writeMode", writeMode.name());
        all.setProperty("txnPrefix", Objects.toString(txnPrefix, ""));
        if (batch) {
            all.setProperty("batch", "true");
        }
        if (compact) {
            all.setProperty("compact", "true");
        }
        if (copies != 0) {
            all.setProperty("copies", String.valueOf(copies));
        }
        if (copiesMin != 0) {
            all.setProperty("copiesMin", String.valueOf(copiesMin));
        }
        if (!strict) {
            all.setProperty("strict", "false");
        }
        return new Configuration(url, all);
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
