// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.ChxaException;
import chxa.client.ClickHouseType;
import chxa.client.TableSchema;
import chxa.client.TimeRanges;
import java.sql.SQLDataException;
import java.sql.SQLException;
import java.sql.SQLTransientException;
import java.time.DateTimeException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/**
 * Checks the dates and times that a transaction binds to an INSERT … VALUES, because ClickHouse would store another
 * value for one that its column cannot hold. Use by one thread.
 *
 * <p>Most times fit every column. Only for another one is the table read: once, and again after a refusal.
 */
final class BoundTimes {
    private final ChxaConnection owner;
    private final String sql;
    private boolean isRead;
    private TableSchema table; // null: not known
    private TimeRanges ranges;
    private final List<String> columns = new ArrayList<>(); // of each parameter; null: it is within an expression

    BoundTimes(ChxaConnection owner, String sql) {
        this.owner = owner;
        this.sql = sql;
    }

    /**
     * The text to bind in the place of this value; null: none.
     *
     * @param value as {@link TimeRanges#substitute} takes it
     */
    String substitute(int parameter, Object value) throws SQLException {
        if (owner.getAutoCommit() || !TimeRanges.needsCheck(value)) {
            return null;
        }
        if (!isRead) {
            read();
            isRead = true;
        }
        String column = parameter < 1 || parameter > columns.size() ? null : columns.get(parameter - 1);
        ClickHouseType type = column == null ? null : table.columns().get(column);
        try {
            return type == null ? null : ranges.substitute(value, type);
        } catch (IllegalArgumentException | DateTimeException e) {
            isRead = false;
            throw new SQLDataException("column " + column + ": " + e.getMessage(), "22008", e);
        }
    }

    private void read() throws SQLException {
        columns.clear();
        ValuesInsert insert = ValuesInsert.parse(sql);
        List<ValuesInsert.Row> rows = insert == null ? null : insert.rows();
        table = rows == null ? null : describe(insert);
        if (table == null) {
            return;
        }
        Map<String, String> settings = owner.configuration.serverSettings();
        settings.putAll(insert.settings);
        ranges = new TimeRanges(table, settings);
        List<String> names = insert.columnList != null ? insert.columnNames()
            : table.columns().keySet().stream().filter(name -> !table.isEphemeral(name)).collect(Collectors.toList());
        for (ValuesInsert.Row row : rows) {
            for (int i = 0; names != null && i < row.values.size(); i++) {
                String value = row.values.get(i);
                for (Tokens tokens = new Tokens(value, 0); !tokens.atEnd(); tokens.next()) {
                    if (tokens.is("?")) {
                        columns.add(value.equals("?") && i < names.size() ? names.get(i) : null);
                    }
                }
            }
        }
    }

    /** Null: the node or ClickHouse does not show the table to this user. The INSERT itself may still be allowed. */
    private TableSchema describe(ValuesInsert insert) throws SQLException {
        String database = insert.database.isEmpty() ? owner.getSchema() : insert.database;
        try {
            return TableSchema.read(owner.configuration.client(), database, insert.table);
        } catch (ChxaException e) {
            if (e.isRetryable()) {
                throw new SQLTransientException("cannot read the columns of " + insert.table + ": " + e.getMessage(),
                    "HY000", e);
            }
            return null;
        }
    }
}
