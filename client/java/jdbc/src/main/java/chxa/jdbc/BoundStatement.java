// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import com.clickhouse.client.api.DataTypeUtils;
import com.clickhouse.client.api.query.QuerySettings;
import com.clickhouse.jdbc.PreparedStatementImpl;
import com.clickhouse.jdbc.ResultSetImpl;
import com.clickhouse.jdbc.internal.ParsedPreparedStatement;
import java.sql.Date;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.sql.SQLType;
import java.sql.SQLWarning;
import java.sql.Timestamp;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;
import java.time.ZonedDateTime;
import java.time.temporal.TemporalAccessor;
import java.util.Arrays;
import java.util.Calendar;
import java.util.TimeZone;

/**
 * The official driver's prepared statement, whose requests go through the {@link Router}.
 *
 * <p>Some of its methods do not call the two that we override for that. We let these put the values into the text, and
 * take it from them when they ask for a client.
 */
final class BoundStatement extends PreparedStatementImpl {
    private final ChxaConnection owner;
    private final Warnings warnings = new Warnings();
    private final BoundTimes times;
    private final boolean hasResultSet;
    private final boolean isQuery;
    /** The batch is one INSERT of many rows, and not a statement for each. */
    private final boolean joinsBatch;
    private int batchRows;
    private boolean onlyMakesText;

    BoundStatement(ChxaConnection owner, String sql, ParsedPreparedStatement parsed) throws SQLException {
        super(owner, sql, parsed);
        this.owner = owner;
        times = new BoundTimes(owner, sql);
        hasResultSet = parsed.isHasResultSet();
        isQuery = hasResultSet && Effect.of(sql) == Effect.NONE && Effect.isQuery(sql);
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
        currentUpdateCount = -1;
        if (isQuery) {
            currentResultSet = (ResultSetImpl) executeQuery();
            return true;
        }
        String sql = textOf(super::executeUpdate);
        if (hasResultSet) {
            currentResultSet = executeQueryImpl(sql, localSettings);
            return currentResultSet != null;
        }
        currentUpdateCount = executeUpdateImpl(sql, localSettings);
        return false;
    }

    @Override
    public void setString(int index, String value) throws SQLException {
        super.setString(index, (String) fitted(index, value));
    }

    @Override
    public void setDate(int index, Date value, Calendar calendar) throws SQLException {
        Object day = value == null ? null : DataTypeUtils.toLocalDate(value, zoneOf(calendar));
        super.setObject(index, fitted(index, day));
    }

    @Override
    public void setTimestamp(int index, Timestamp value, Calendar calendar) throws SQLException {
        Object time = value == null ? null : DataTypeUtils.toZonedDateTime(value, zoneOf(calendar));
        super.setObject(index, fitted(index, time));
    }

    @Override
    public void setObject(int index, Object value) throws SQLException {
        super.setObject(index, fitted(index, value));
    }

    @Override
    public void setObject(int index, Object value, int type) throws SQLException {
        super.setObject(index, fitted(index, value), type);
    }

    @Override
    public void setObject(int index, Object value, int type, int scale) throws SQLException {
        super.setObject(index, fitted(index, value), type, scale);
    }

    @Override
    public void setObject(int index, Object value, SQLType type) throws SQLException {
        super.setObject(index, fitted(index, value), type);
    }

    @Override
    public void setObject(int index, Object value, SQLType type, int scale) throws SQLException {
        super.setObject(index, fitted(index, value), type, scale);
    }

    private TimeZone zoneOf(Calendar calendar) {
        return (calendar == null ? defaultCalendar : calendar).getTimeZone();
    }

    /** The value, or what its column gets in its place. */
    private Object fitted(int index, Object value) throws SQLException {
        String text = times.substitute(index, asSent(value));
        return text == null ? value : text;
    }

    /** The text, day or instant that the official driver sends for a value that may be a time; else null. */
    private Object asSent(Object value) {
        if (value instanceof Date) {
            return ((Date) value).toLocalDate();
        } else if (value instanceof Timestamp) {
            return value.toString();
        } else if (value instanceof LocalDateTime) {
            return ((LocalDateTime) value).atZone(zoneOf(null).toZoneId()).toInstant();
        } else if (value instanceof OffsetDateTime || value instanceof ZonedDateTime) {
            return Instant.from((TemporalAccessor) value);
        }
        return value instanceof String || value instanceof LocalDate || value instanceof Instant ? value : null;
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
            owner.cancel(() -> {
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
