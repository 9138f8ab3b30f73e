// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import com.clickhouse.client.api.ClickHouseException;
import com.clickhouse.client.api.Client;
import com.clickhouse.jdbc.ConnectionImpl;
import com.clickhouse.jdbc.DriverProperties;
import com.clickhouse.jdbc.internal.ParsedPreparedStatement;
import java.sql.DatabaseMetaData;
import java.sql.PreparedStatement;
import java.sql.SQLClientInfoException;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.sql.SQLNonTransientException;
import java.sql.SQLWarning;
import java.sql.Savepoint;
import java.sql.Statement;
import java.util.function.Supplier;

/**
 * The official driver's connection, with transactions.
 *
 * <p>The connection and its statements are the official ones and are never made again, so they keep all that a program
 * has set. They ask {@link #getClient} for each request, and that is where we choose the node and the transaction. The
 * superclass's own client sends nothing. It holds the roles, which {@code SET ROLE} stores there.
 */
final class ChxaConnection extends ConnectionImpl {
    static final System.Logger LOG = System.getLogger("chxa.client");

    /** Something of the official driver's to do. */
    interface Call<T> {
        T run() throws SQLException;
    }

    final boolean strict;
    final Configuration configuration;
    final Router router;
    final int nodeCount;
    private final Links links;
    private final Branches branches; // null: there is no manager
    private final LocalTransaction local; // null: there is a manager
    /** The client for the call that a thread is in. {@code cancel} comes from another thread. */
    private final ThreadLocal<Call<Client>> route = new ThreadLocal<>();
    private final Warnings warnings = new Warnings();
    private volatile boolean autoCommit = true;
    private volatile boolean hasClientInfo;
    private volatile Runnable onClose = () -> { };

    /** Sends nothing. */
    ChxaConnection(Configuration configuration, Branches branches) throws SQLException {
        super(configuration.officialUrl(configuration.nodes.get(0)), configuration.officialProperties(null, null));
        this.configuration = configuration;
        this.branches = branches;
        local = branches == null ? new LocalTransaction(configuration) : null;
        strict = configuration.strict;
        nodeCount = configuration.nodes.size();
        links = new Links(configuration, branches != null);
        router = new Router(this);
    }

    /** A connection without a manager, whose user has logged in at a node. */
    static ChxaConnection connected(Supplier<Configuration> configuration) throws SQLException {
        ChxaConnection connection;
        try {
            connection = new ChxaConnection(configuration.get(), null);
        } catch (IllegalArgumentException | SQLException e) {
            throw new SQLNonTransientException(Failures.rootMessage(e), "08001", e);
        }
        try (Statement statement = connection.createStatement()) {
            statement.execute("SELECT 1");
            return connection;
        } catch (SQLException e) {
            connection.close();
            throw new SQLException("cannot connect: " + Failures.rootMessage(e), "08001", e.getErrorCode(), e);
        }
    }

    void onClose(Runnable listener) {
        onClose = listener;
    }

    // ---- clients ----

    /** A program that takes the client for itself writes into the transaction with it, until that ends. */
    @Override
    public Client getClient() throws SQLException {
        Call<Client> chosen = route.get();
        if (chosen != null) {
            return chosen.run();
        }
        requireOpen();
        Work work = work();
        return work != null ? clientOf(work) : withState(links.home().getClient());
    }

    Client clientOf(Work work) throws SQLException {
        requireOpen();
        return withState(links.of(work));
    }

    private Client withState(Client client) throws SQLException {
        if (!client.getDBRoles().equals(super.getClient().getDBRoles())) {
            client.setDBRoles(super.getClient().getDBRoles());
        }
        if (hasClientInfo) {
            config.updateUserClient(getClientInfo("ApplicationName"), client);
        }
        return client;
    }

    <T> T through(Call<Client> client, Call<T> call) throws SQLException {
        Call<Client> outer = route.get();
        route.set(client);
        try {
            return call.run();
        } finally {
            if (outer == null) {
                route.remove();
            } else {
                route.set(outer);
            }
        }
    }

    /** For a call that needs a client only for its settings. */
    <T> T offline(Call<T> call) throws SQLException {
        return through(super::getClient, call);
    }

    /** Runs a call up to where it asks for a client. By then a statement has its text, and no old result set. */
    void withoutSending(Call<?> call) throws SQLException {
        SQLException stop = new SQLException("not to be sent");
        try {
            through(() -> {
                throw stop;
            }, call);
        } catch (SQLException e) {
            if (e != stop) {
                throw e;
            }
        }
    }

    /** If the home node is down, or lacks a table that is read, the next one takes its place. */
    <T> T atHome(Repeat repeat, Call<T> call) throws SQLException {
        requireOpen();
        for (int left = nodeCount - 1;; left--) {
            Client client = withState(links.home().getClient());
            try {
                return through(() -> client, call);
            } catch (SQLException | ClickHouseException e) {
                if (!Failures.isNodeDown(e) && !(repeat == Repeat.ALWAYS && Failures.lacksTable(e))) {
                    throw e;
                }
                links.moveHome();
                if (left == 0 || !repeat.allows(e)) {
                    throw e;
                }
            }
        }
    }

    /** At the node of a transaction that has begun, with a client that outlives it. */
    <T> T atOwner(Work work, Call<T> call) throws SQLException {
        requireOpen();
        return through(() -> withState(links.at(work.begin()).getClient()), call);
    }

    /** Sends a statement's KILL QUERY to each node where it may run. */
    void cancel(Call<?> kill) throws SQLException {
        Work work = work();
        if (nodeCount > 1 && work != null && work.hasBegun()) {
            atOwner(work, kill);
        }
        atHome(Repeat.NEVER, kill);
    }

    @Override
    public boolean isValid(int seconds) throws SQLException {
        if (seconds < 0 || isClosed()) {
            return super.isValid(seconds);
        }
        for (int left = nodeCount; left > 0; left--) {
            if (links.home().isValid(seconds)) {
                return true;
            }
            links.moveHome();
        }
        return false;
    }

    @Override
    public String getServerVersion() throws SQLException {
        return atHome(Repeat.ALWAYS, () -> getClient().queryAll("SELECT version()").get(0).getString(1));
    }

    @Override
    public void setClientInfo(String name, String value) throws SQLClientInfoException {
        super.setClientInfo(name, value);
        hasClientInfo |= "ApplicationName".equals(name);
    }

    // ---- statements ----

    @Override
    public Statement createStatement(int type, int concurrency, int holdability) throws SQLException {
        super.createStatement(type, concurrency, holdability).close(); // checks the arguments
        return new PlainStatement(this);
    }

    @Override
    public PreparedStatement prepareStatement(String sql, int type, int concurrency, int holdability)
        throws SQLException {
        super.createStatement(type, concurrency, holdability).close();
        ParsedPreparedStatement parsed = getSqlParser().parsePreparedStatement(sql);
        ValuesInsert insert = config.isBetaFeatureEnabled(DriverProperties.BETA_ROW_BINARY_WRITER)
            ? ValuesInsert.parse(sql) : null;
        BinaryColumns columns = insert == null ? null
            : atHome(Repeat.ALWAYS, () -> BinaryColumns.of(getClient(), insert, getSchema()));
        if (columns == null) {
            return new BoundStatement(this, sql, parsed);
        }
        parsed.setInsertColumns(null);
        return new BinaryStatement(this, sql, parsed, columns);
    }

    @Override
    public DatabaseMetaData getMetaData() throws SQLException {
        return MetaData.of(this, super.getMetaData());
    }

    void warn(String message) {
        LOG.log(System.Logger.Level.WARNING, message);
        warnings.add(message);
    }

    @Override
    public SQLWarning getWarnings() throws SQLException {
        super.getWarnings();
        return warnings.first();
    }

    @Override
    public void clearWarnings() throws SQLException {
        super.clearWarnings();
        warnings.clear();
    }

    // ---- transactions ----

    boolean hasManager() {
        return branches != null;
    }

    /** The transaction that a statement belongs to now; null: none. Sends nothing. */
    Work work() {
        return hasManager() ? branches.current() : autoCommit ? null : local.work();
    }

    @Override
    public boolean getAutoCommit() {
        return autoCommit && !(hasManager() && branches.current() != null);
    }

    @Override
    public void setAutoCommit(boolean on) throws SQLException {
        if (on && !autoCommit && !hasManager() && !isClosed()) {
            commit(); // as JDBC wants it
        }
        autoCommit = on;
    }

    @Override
    public void commit() throws SQLException {
        requireNoManager();
        requireOpen(); // the close has rolled back
        links.leaveWork();
        local.commit();
    }

    @Override
    public void rollback() throws SQLException {
        requireNoManager();
        links.leaveWork();
        local.rollback();
    }

    @Override
    public void rollback(Savepoint savepoint) throws SQLException {
        throw new SQLFeatureNotSupportedException("there are no savepoints");
    }

    @Override
    public int getTransactionIsolation() {
        return TRANSACTION_READ_COMMITTED;
    }

    @Override
    public void setTransactionIsolation(int level) throws SQLException {
        if (level > TRANSACTION_READ_COMMITTED) {
            String message = "the isolation level stays READ COMMITTED: ClickHouse has no higher one";
            if (strict) {
                throw new SQLFeatureNotSupportedException(message, "0A000");
            }
            warn(message);
        }
    }

    @Override
    public void close() throws SQLException {
        synchronized (this) {
            if (isClosed()) {
                return;
            }
            super.close();
        }
        links.close();
        try {
            if (!hasManager()) {
                local.rollback();
            }
        } catch (SQLException e) {
            LOG.log(System.Logger.Level.WARNING, "a connection was closed without a commit. " + e.getMessage());
        }
        onClose.run();
    }

    private void requireOpen() throws SQLException {
        if (isClosed()) {
            throw new SQLNonTransientException("the connection is closed", "08003");
        }
    }

    private void requireNoManager() throws SQLException {
        if (hasManager()) {
            throw new SQLNonTransientException("the transaction manager ends this transaction", "2D000");
        }
    }
}
