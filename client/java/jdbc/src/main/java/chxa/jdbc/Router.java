// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import com.clickhouse.client.api.Client;
import com.clickhouse.client.api.query.QuerySettings;
import java.sql.SQLException;
import java.sql.SQLNonTransientException;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.function.LongFunction;

/** Sends each statement of a connection where its {@link Effect} belongs: into the transaction, or to the home node. */
final class Router {
    private static final int TARGETS_REMEMBERED = 100;
    private static final long MOVE_NANOS = TimeUnit.SECONDS.toNanos(30);

    /** The official driver's way to send the statement. */
    interface Sender<T> {
        T send(QuerySettings settings) throws SQLException;
    }

    private final ChxaConnection connection;
    /** Those whose VALUES the node has refused. It would refuse the next batch too. */
    private final Set<String> evaluatedTargets = ConcurrentHashMap.newKeySet();

    Router(ChxaConnection connection) {
        this.connection = connection;
    }

    /**
     * Runs one statement.
     *
     * @param ofRows makes the result from the number of written rows, if the official driver was not the one to send
     */
    <T> T run(String sql, QuerySettings own, Warnings warnings, Sender<T> official, LongFunction<T> ofRows)
        throws SQLException {
        warnings.clear();
        Effect effect = Effect.of(sql);
        Work work = connection.work();
        if (work == null) {
            if (effect == Effect.STAGED) {
                requireAutoCommit();
            } else if (Effect.isQuery(sql) && Effect.mentions(sql, "chxa_committed_reads")) {
                return readCommitted(sql, new QuerySettings(own.getAllSettings()), official);
            }
            return connection.atHome(effect == Effect.NONE ? Repeat.ALWAYS : Repeat.IF_NOT_SENT,
                () -> official.send(own));
        }
        QuerySettings settings = new QuerySettings(own.getAllSettings());
        // Without strict, programs rely on a DELETE that runs at once, and needs no further grant.
        if (effect == Effect.STAGED || connection.strict && Effect.isDelete(sql)) {
            T result = atAnyNode(work, () -> insert(work, sql, settings, official, ofRows));
            return work.batches() && result instanceof Long && (Long) result <= 0 ? ofRows.apply(rowsIn(sql)) : result;
        }
        // The guard is for an INSERT that we have not recognized. With it, the node would refuse to change rows.
        settings.setOption(Links.TRANSACTION_REQUIRED, Effect.changesRows(sql) ? null : "1");
        if (effect == Effect.NONE && Effect.isQuery(sql)) {
            return read(work, sql, settings, official);
        }
        if (effect == Effect.NONE) {
            return connection.atHome(Repeat.ALWAYS, () -> official.send(settings));
        }
        return irreversible(work, sql, warnings, () -> official.send(settings));
    }

    /** Only the owner can show a query what the transaction has changed. */
    private <T> T read(Work work, String sql, QuerySettings settings, Sender<T> official) throws SQLException {
        if (work.hasBegun()) {
            settings.setOption(Links.TRANSACTION, work.id);
            try {
                return connection.atOwner(work, () -> official.send(settings));
            } catch (SQLException e) {
                if (work.hasWrites() || !Failures.lacksTable(e) && !Failures.isNodeDown(e)) {
                    throw e;
                }
            }
        }
        work.queriedUnseen();
        return readCommitted(sql, settings, official);
    }

    /** Outside of any transaction, so that each node may answer. */
    private <T> T readCommitted(String sql, QuerySettings settings, Sender<T> official) throws SQLException {
        // Unless the request names a transaction, the node leaves our setting to ClickHouse, which refuses it.
        boolean hasSetting = Effect.mentions(sql, "chxa_committed_reads");
        settings.setOption(Links.TRANSACTION, hasSetting ? "never-begun-" + UUID.randomUUID() : null);
        return connection.atHome(Repeat.ALWAYS, () -> official.send(settings));
    }

    /**
     * A query that the owner has not seen may have read the table. So we read it once more, and the commit then
     * removes no row that arrives after this statement.
     */
    private void readBeforeRemoval(Work work, Client client, String sql) throws SQLException {
        String table = work.hasUnseenQuery() ? Deletes.tableOf(sql) : null;
        if (table == null) {
            return;
        }
        try {
            String query = "SELECT 1 FROM " + table + " LIMIT 1 SETTINGS chxa_committed_reads = 1";
            Deletes.send(client, query, QuerySettings.merge(connection.getDefaultQuerySettings(), new QuerySettings()));
        } catch (SQLException e) {
            if (!Failures.lacksGrant(e)) {
                throw e;
            }
        }
    }

    /** The node has not counted the rows of a batched write yet. 0: they do not stand in VALUES. */
    private static long rowsIn(String sql) {
        ValuesInsert values = ValuesInsert.parse(sql);
        List<ValuesInsert.Row> rows = values == null ? null : values.rows();
        return rows == null ? 0 : rows.size();
    }

    /** For an INSERT while there is no transaction. */
    void requireAutoCommit() throws SQLException {
        if (connection.hasManager()) {
            throw new SQLNonTransientException("an XA connection takes an INSERT only in a transaction of its manager. "
                + "Begin one and enlist this connection, or use ChxaDataSource for autocommit", "25000");
        }
    }

    private <T> T irreversible(Work work, String sql, Warnings warnings, ChxaConnection.Call<T> call)
        throws SQLException {
        String message = "a rollback cannot undo this statement, because only INSERT is part of a transaction, and "
            + "with strict=true DELETE FROM table WHERE condition: " + Work.shortened(sql);
        if (connection.strict) {
            throw new SQLNonTransientException(message + ". Run it outside of the transaction, or set strict=false to "
                + "let it take effect at once", "25001");
        }
        T result;
        try {
            result = connection.atHome(Repeat.IF_NOT_SENT, call);
        } catch (SQLException e) {
            if (!Failures.isRefusal(e) && !Failures.wasNotSent(e)) {
                work.ranIrreversible(sql);
            }
            throw e;
        }
        work.ranIrreversible(sql);
        warnings.add(message);
        connection.warn(message);
        return result;
    }

    /** The first write is repeated while its transaction may move. If two attempts are staged, it does not commit. */
    private <T> T atAnyNode(Work work, ChxaConnection.Call<T> insert) throws SQLException {
        long started = System.nanoTime();
        while (true) {
            try {
                return insert.run();
            } catch (SQLException e) {
                boolean mayMove = connection.nodeCount > 1 && work.hasBegun() && !work.hasWrites()
                    && Failures.mayHaveLeft(e) && System.nanoTime() - started < MOVE_NANOS;
                if (!mayMove || !work.move()) {
                    throw e;
                }
            }
        }
    }

    private <T> T insert(Work work, String sql, QuerySettings settings, Sender<T> official, LongFunction<T> ofRows)
        throws SQLException {
        Client client = connection.clientOf(work);
        readBeforeRemoval(work, client, sql);
        ValuesInsert values = evaluatedTargets.isEmpty() ? null : ValuesInsert.parse(sql);
        if (values != null && evaluatedTargets.contains(values.target)) {
            connection.withoutSending(() -> official.send(settings));
            return ofRows.apply(evaluated(work, client, sql, settings));
        }
        try {
            return write(work, settings, () -> connection.through(() -> client, () -> official.send(settings)));
        } catch (SQLException e) {
            if (!Failures.refusesExpression(e) || ValuesInsert.parse(sql) == null) {
                throw e;
            }
            try {
                return ofRows.apply(evaluated(work, client, sql, settings));
            } catch (SQLException second) {
                if (Failures.refusesForms(second)) {
                    throw new SQLException("the node does not evaluate these VALUES for an ordinary user, and the "
                        + "driver can do that only if the node has proxy = all: " + e.getMessage(), "0A000", e);
                }
                second.addSuppressed(e);
                throw second;
            }
        }
    }

    private long evaluated(Work work, Client client, String sql, QuerySettings own) throws SQLException {
        ValuesInsert values = ValuesInsert.parse(connection.nativeSQL(sql));
        QuerySettings settings = QuerySettings.merge(connection.getDefaultQuerySettings(), own);
        Evaluation evaluation = new Evaluation(client, settings, values);
        evaluation.evaluate();
        long rows = write(work, settings, evaluation::write);
        work.requireUnaltered(evaluation::change);
        if (evaluatedTargets.size() >= TARGETS_REMEMBERED) {
            evaluatedTargets.clear();
        }
        evaluatedTargets.add(values.target);
        return rows;
    }

    /** The write gets an id of its own. Otherwise it would be the query's, which a program may use for many. */
    private static <T> T write(Work work, QuerySettings settings, ChxaConnection.Call<T> call) throws SQLException {
        String writeId = UUID.randomUUID().toString();
        settings.setOption(Work.WRITE_ID, writeId);
        try {
            T result = call.run();
            work.wrote();
            return result;
        } catch (SQLException e) {
            throw work.writeFailed(writeId, e);
        }
    }
}
