// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.ChxaClient;
import com.clickhouse.client.api.ClickHouseException;
import com.clickhouse.client.api.Client;
import com.clickhouse.client.api.metadata.TableSchema;
import com.clickhouse.data.ClickHouseColumn;
import com.clickhouse.jdbc.internal.ExceptionUtils;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/**
 * The column of each parameter of a {@link BinaryStatement}. The official writer asks for these at every row, so they
 * can follow an ALTER.
 */
final class BinaryColumns extends TableSchema {
    private final String table;
    private List<ClickHouseColumn> columns;

    /** The writer puts only the table's name into its INSERT, so we give it the rest as part of that name. */
    private BinaryColumns(String table, String settings, String database, List<ClickHouseColumn> columns) {
        super(table + columns.stream().filter(BinaryColumns::isSent).map(ClickHouseColumn::getColumnName)
            .map(ChxaClient::quote).collect(Collectors.joining(", ", " (", ") ")) + settings, null, database, columns);
        this.table = table;
        this.columns = columns;
    }

    /** Null if the writer would not store what the statement says. It knows only one row of bare parameters. */
    static BinaryColumns of(Client client, ValuesInsert insert, String schema) throws SQLException {
        List<ValuesInsert.Row> rows = insert.rows();
        if (rows == null || rows.size() != 1 || !rows.get(0).values.stream().allMatch("?"::equals)) {
            return null;
        }
        int count = rows.get(0).values.size();
        String database = insert.database.isEmpty() ? schema : insert.database;
        String table = ChxaClient.quote(database) + "." + ChxaClient.quote(insert.table);
        List<ClickHouseColumn> all = describe(client, table, database);
        List<ClickHouseColumn> chosen = all.stream().filter(BinaryColumns::isSent).collect(Collectors.toList());
        if (insert.columnList != null) {
            List<String> names = insert.columnNames();
            chosen = names == null ? null : find(names, chosen);
        } else if (count == all.size()) { // the writer takes a parameter for a computed column, and drops it
            chosen = all;
        }
        return chosen == null || chosen.size() != count ? null
            : new BinaryColumns(table, insert.settingsText, database, chosen);
    }

    private static boolean isSent(ClickHouseColumn column) {
        return !column.hasDefault() || column.getDefaultValue() == ClickHouseColumn.DefaultValue.DEFAULT;
    }

    /** Null if one is missing. */
    private static List<ClickHouseColumn> find(List<String> names, List<ClickHouseColumn> among) {
        List<ClickHouseColumn> found = new ArrayList<>();
        for (String name : names) {
            among.stream().filter(column -> column.getColumnName().equals(name)).forEach(found::add);
        }
        return found.size() == names.size() ? found : null;
    }

    private static List<ClickHouseColumn> describe(Client client, String table, String database) throws SQLException {
        try {
            return client.getTableSchema(table, database).getColumns();
        } catch (ClickHouseException e) {
            throw ExceptionUtils.toSqlState(e);
        }
    }

    @Override
    public List<ClickHouseColumn> getColumns() {
        return columns;
    }

    /** Of the columns that the rows have, by their names. */
    Map<String, String> sentTypes() {
        Map<String, String> types = new LinkedHashMap<>();
        columns.stream().filter(BinaryColumns::isSent)
            .forEach(column -> types.put(column.getColumnName(), column.getOriginalTypeName()));
        return types;
    }

    /** Takes the types that the columns have now. No row may be encoded yet. */
    void follow(Client client) throws SQLException {
        List<ClickHouseColumn> all = describe(client, table, getDatabaseName());
        List<ClickHouseColumn> now = new ArrayList<>();
        for (ClickHouseColumn was : columns) {
            ClickHouseColumn is = successor(was, all);
            if (is == null) {
                throw new SQLException(change(was, null) + ". Prepare the statement again", "42S22");
            }
            now.add(is);
        }
        columns = now;
    }

    /** Why ClickHouse would misread the encoded rows now; null: it would not. */
    String change(Client client) throws SQLException {
        List<ClickHouseColumn> all = describe(client, table, getDatabaseName());
        for (ClickHouseColumn was : columns) {
            ClickHouseColumn is = successor(was, all);
            if (is == null || isSent(was) && !is.getOriginalTypeName().equals(was.getOriginalTypeName())) {
                return change(was, is);
            }
        }
        return null;
    }

    private static ClickHouseColumn successor(ClickHouseColumn was, List<ClickHouseColumn> all) {
        return !isSent(was) ? was : all.stream().filter(BinaryColumns::isSent)
            .filter(is -> is.getColumnName().equals(was.getColumnName())).findFirst().orElse(null);
    }

    private String change(ClickHouseColumn was, ClickHouseColumn is) {
        return "the column " + was.getColumnName() + " of " + table + " was " + was.getOriginalTypeName() + ", and is "
            + (is == null ? "gone or computed" : is.getOriginalTypeName()) + " now";
    }
}
