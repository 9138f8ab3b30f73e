// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import com.clickhouse.client.api.query.QuerySettings;
import com.clickhouse.jdbc.PreparedStatementImpl;
import com.clickhouse.jdbc.ResultSetImpl;
import com.clickhouse.jdbc.internal.ParsedPreparedStatement;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.sql.SQLWarning;
import java.util.Arrays;

/**
 * The official driver's prepared statement, whose requests go through the {@link Router}.
 *
 * <p>Some of its methods do not call the two that we override for that. We let these put the values into the text, and
 * take it from them when they ask for a client.
 */
final class BoundStatement extends PreparedStatementImpl {
    private final ChxaConnection owner;
    private final Warnings warnings = new Warnings();
    private final boolean hasResultSet;
    private final boolean isQuery;
    /** The batch is one INSERT of many rows, and not a statement for each. */
    private final boolean joinsBatch;
    private int batchRows;
    private boolean onlyMakesText;

    BoundStatement(ChxaConnection owner, String sql, ParsedPreparedStatement parsed) throws SQLException {
        super(owner, sql, parsed);
        this.owner = owner;
        hasResultSet = parsed.isHasResultSet();
        isQuery = hasResultSet && Effect.of(sql) == Effect.NONE;
        joinsBatch = parsed.getAssignValuesGroups() == 1 && parsed.getAssignValuesListStartPosition() >= 0
            && parsed.getAssignValuesListStopPosition() >= 0;
    }

    @Override
    protected long executeUpdateImpl(String sql, QuerySettings settings) throws SQLException {
        ensureOpen();
        return owner.router.run(sql, settings, warnings, with -> super.executeUpdateImpl(sql, with), rows -> rows);
    }

    @Override
    protected ResultSetImpl executeQueryImpl(String sql, QuerySettings settings) throws SQLException {
        ensureOpen();
        return owner.router.run(sql, settings, warnings, with -> super.executeQueryImpl(sql, with), rows -> {
            currentUpdateCount = rows;
            return null;
        });
    }

    /** The text that the call would send. */
    private String textOf(ChxaConnection.Call<?> call) throws SQLException {
        onlyMakesText = true;
        try {
            owner.withoutSending(call);
        } finally {
            onlyMakesText = false;
        }
        return getLastStatementSql();
    }

    /** A program's generator of query ids is asked once for each request. */
    @Override
    protected String setLastQueryID(String queryId) {
        return onlyMakesText ? queryId : super.setLastQueryID(queryId);
    }

    @Override
    public int executeUpdate() throws SQLException {
        return (int) executeUpdateImpl(textOf(super::executeUpdate), localSettings);
    }

    @Override
    public boolean execute() throws SQLException {
        ensureOpen();
        if (isQuery) {
            return owner.atHome(Repeat.ALWAYS, super::execute);
        }
        currentUpdateCount = -1;
        String sql = textOf(super::executeUpdate);
        if (hasResultSet) {
            currentResultSet = executeQueryImpl(sql, localSettings);
            return currentResultSet != null;
        }
        currentUpdateCount = executeUpdateImpl(sql, localSettings);
        return false;
    }

    @Override
    public void addBatch() throws SQLException {
        super.addBatch();
        batchRows++;
    }

    @Override
    public void clearBatch() throws SQLException {
        super.clearBatch();
        batchRows = 0;
    }

    @Override
    public int[] executeBatch() throws SQLException {
        if (!joinsBatch) {
            return super.executeBatch();
        }
        ensureOpen();
        int[] counts = new int[batchRows];
        if (batchRows > 0) {
            long rows = executeUpdateImpl(textOf(super::executeBatch), localSettings);
            Arrays.fill(counts, rows == batchRows ? 1 : SUCCESS_NO_INFO);
            clearBatch();
        }
        return counts;
    }

    @Override
    public long[] executeLargeBatch() throws SQLException {
        return Arrays.stream(executeBatch()).asLongStream().toArray();
    }

    @Override
    public ResultSetMetaData getMetaData() throws SQLException {
        return owner.atHome(Repeat.ALWAYS, super::getMetaData);
    }

    @Override
    public void setQueryTimeout(int seconds) throws SQLException {
        owner.offline(() -> {
            super.setQueryTimeout(seconds);
            return null;
        });
    }

    @Override
    public void cancel() throws SQLException {
        if (!isClosed()) {
            owner.atHome(Repeat.NEVER, () -> {
                super.cancel();
                return null;
            });
        }
    }

    @Override
    public SQLWarning getWarnings() throws SQLException {
        ensureOpen();
        return warnings.first();
    }

    @Override
    public void clearWarnings() throws SQLException {
        ensureOpen();
        warnings.clear();
    }
}
