// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.ChxaClient;
import chxa.client.Json;
import chxa.client.TableSchema;
import com.clickhouse.client.api.Client;
import com.clickhouse.client.api.insert.InsertResponse;
import com.clickhouse.client.api.insert.InsertSettings;
import com.clickhouse.client.api.query.QueryResponse;
import com.clickhouse.client.api.query.QuerySettings;
import com.clickhouse.data.ClickHouseFormat;
import com.clickhouse.jdbc.internal.ExceptionUtils;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * Writes VALUES whose expressions the node refuses.
 *
 * <p>The official driver binds times and bytes as expressions. A node stages rows with its own account, so it evaluates
 * few expressions for other users. We send such rows to ClickHouse as the external data of a
 * SELECT. That takes no grant, and reads them with the parser, the rights and the settings of the user's own INSERT.
 * The answer is the rows in RowBinaryWithDefaults, which we then write.
 */
final class Evaluation {
    private static final String ORDINARY = "";
    /** A call that the official driver makes of a bound value. */
    private static final Pattern BOUND_CALL = Pattern.compile("(fromUnixTimestamp64Nano|unhex)\\(['\\w-]*\\)");
    private static final Pattern NULLABLE =
        Pattern.compile("(LowCardinality\\(|SimpleAggregateFunction\\(\\w+, )?Nullable");
    private static final Pattern TIME_WITHOUT_ZONE = Pattern.compile("\\bDateTime(64\\(\\d\\)|\\b(?!\\())");
    /** The pieces of a value that mean the same instant in every time zone. */
    private static final Pattern SAME_IN_EVERY_ZONE = Pattern.compile(
        "(?i)fromUnixTimestamp64Nano\\(-?\\d+\\)|now(64)?\\(\\d?\\)|DEFAULT|NULL|[-\\d.\\[\\],\\s]");

    private final Client client;
    private final QuerySettings settings;
    private final ValuesInsert insert;
    private List<Json> columns;
    private byte[] binary;

    Evaluation(Client client, QuerySettings settings, ValuesInsert insert) {
        this.client = client;
        this.settings = settings;
        this.insert = insert;
    }

    /** Only reads. */
    void evaluate() throws SQLException {
        List<ValuesInsert.Row> rows = insert.rows();
        if (rows == null) {
            throw new SQLException("cannot parse VALUES: expected rows in brackets, and nothing after them", "42000");
        }
        columns = columns();
        List<String> structure = new ArrayList<>();
        List<String> flags = new ArrayList<>();
        List<String> pieces = new ArrayList<>();
        for (int i = 0; i < columns.size(); i++) {
            structure.add("c" + i + " " + columns.get(i).text("type"));
            String value = "'\\0', formatRow('RowBinary', c" + i + ")";
            if (hasDefault(columns.get(i))) {
                flags.add("d" + i + " UInt8");
                value = "if(d" + i + ", '\\x01', concat(" + value + "))";
            }
            pieces.add(value);
        }
        structure.addAll(0, flags);
        structure.add(0, "place UInt32");
        StringBuilder values = new StringBuilder();
        for (int place = 0; place < rows.size(); place++) {
            append(rows.get(place), place, values);
        }
        refuseUnclearTimes(rows);
        for (String select : ValueReads.selects(rows)) {
            refuseOwnChanges(select);
        }
        binary = joined(select("concat(" + String.join(", ", pieces) + ")", structure, values), rows.size());
    }

    private void refuseOwnChanges(String select) throws SQLException {
        try {
            read(select, forValues());
        } catch (SQLException e) {
            if (!Failures.isUnsupported(e) || !Failures.rootMessage(e).contains("_table")) {
                throw e;
            }
            throw new SQLException("a subquery in these VALUES would miss what this transaction has changed. Get the "
                + "grant of insert-select.md, or query the value first, and bind it", "0A000", e);
        }
    }

    /** Returns the number of written rows. */
    long write() throws SQLException {
        InsertSettings with = new InsertSettings(withCommonForm(copy()).getAllSettings());
        ByteArrayInputStream body = new ByteArrayInputStream(binary);
        try (InsertResponse answer = client.insert(insert.target, body, ClickHouseFormat.RowBinaryWithDefaults, with)
            .get()) {
            return answer.getWrittenRows();
        } catch (InterruptedException | ExecutionException | RuntimeException e) {
            throw failure(e);
        }
    }

    /** Why ClickHouse may have misread the rows; null: no ALTER has come between the two steps. */
    String change() throws SQLException {
        return columns().toString().equals(columns.toString()) ? null : "the columns of " + insert.table + " changed";
    }

    // ---- columns ----

    /** Those that the statement writes, in its order. Unlike DESCRIBE, this works with a grant on single columns. */
    private List<Json> columns() throws SQLException {
        List<Json> all = lines("SELECT name, type, default_kind FROM system.columns WHERE database = "
            + (insert.database.isEmpty() ? "currentDatabase()" : TableSchema.literal(insert.database))
            + " AND table = " + TableSchema.literal(insert.table) + " ORDER BY position");
        List<Json> found = new ArrayList<>();
        for (String name : names(all)) {
            found.add(all.stream().filter(column -> column.text("name").equals(name)).findFirst().orElseThrow(
                () -> new SQLException("the table " + insert.table + " has no column " + name, "42S22")));
        }
        if (found.isEmpty()) {
            throw new SQLException("the table " + insert.table + " does not exist", "42S02");
        }
        return found;
    }

    private List<String> names(List<Json> all) throws SQLException {
        List<String> ordinary = all.stream()
            .filter(column -> List.of(ORDINARY, "DEFAULT").contains(column.text("default_kind")))
            .map(column -> column.text("name")).collect(Collectors.toList());
        if (insert.columnList == null || all.isEmpty()) {
            return ordinary;
        }
        List<String> names = insert.columnNames();
        if (names != null) {
            return names;
        }
        // A list such as (* EXCEPT id)
        String row = ordinary.stream().map(name -> "0 AS " + ChxaClient.quote(name)).collect(Collectors.joining(", "));
        return lines("DESCRIBE (SELECT " + insert.columnList + " FROM (SELECT " + row + "))").stream()
            .map(column -> column.text("name")).collect(Collectors.toList());
    }

    private static boolean hasDefault(Json column) {
        return !column.text("default_kind").equals(ORDINARY);
    }

    // ---- rows ----

    /**
     * External data has no defaults. So the row gets a flag for each column that has one: whether it applies.
     *
     * <p>Ours come first, and the row's text stays as it is: ClickHouse reads a short time by the bytes that follow it.
     */
    private void append(ValuesInsert.Row row, int place, StringBuilder values) throws SQLException {
        int count = row.values.size();
        if (count != columns.size()) {
            throw new SQLException("a row has " + count + " values for " + columns.size() + " columns", "21S01");
        }
        values.append('(').append(place).append(',');
        for (int i = 0; i < count; i++) {
            if (hasDefault(columns.get(i))) {
                values.append(asksForDefault(row.values.get(i), columns.get(i))).append(',');
            }
        }
        values.append(row.text);
    }

    /** As an expression. A NULL does, in a column that cannot hold it. */
    private static String asksForDefault(String value, Json column) throws SQLException {
        String type = column.text("type");
        if (value.equalsIgnoreCase("DEFAULT")) {
            return "1";
        }
        if (NULLABLE.matcher(type).lookingAt() || !mayBeNull(value, type)) {
            return "0";
        }
        if (type.startsWith("Variant") || type.startsWith("Dynamic")) { // ClickHouse decides by the rows before it
            throw new SQLException("cannot tell whether a NULL in the column " + column.text("name") + " means its "
                + "default. Write DEFAULT, or leave the column out", "0A000");
        }
        return value.equalsIgnoreCase("NULL") ? "1" : "isNull(" + value + ")";
    }

    private static boolean mayBeNull(String value, String type) {
        if (value.startsWith("[") || value.startsWith("{") || type.startsWith("Tuple") && value.startsWith("(")
            || BOUND_CALL.matcher(value).matches()) {
            return false;
        }
        Tokens tokens = new Tokens(value, 0);
        while (!tokens.atEnd() && !tokens.isWord()) {
            tokens.next();
        }
        return !tokens.atEnd();
    }

    /**
     * A column without a time zone keeps the one in which its table was loaded, but external data gets the session's.
     * If these differ, we cannot tell which instant an INSERT makes of a date or of text.
     */
    private void refuseUnclearTimes(List<ValuesInsert.Row> rows) throws SQLException {
        Json column = columnWithLocalTimes(rows);
        if (column == null) {
            return;
        }
        QuerySettings with = forReading(ClickHouseFormat.JSONEachRow);
        insert.settings.forEach(with::serverSetting);
        Json zones = Json.parse(new String(read("SELECT timezone() AS session, timezoneOf(any(time)) AS tables FROM "
            + "(SELECT metadata_modification_time AS time FROM system.tables WHERE database = 'system' LIMIT 0)",
            with), StandardCharsets.UTF_8));
        if (!zones.text("session").equals(zones.text("tables"))) {
            throw new SQLException("the column " + column.text("name") + " has no time zone, and session_timezone is "
                + zones.text("session") + ", not " + zones.text("tables") + ". Beside an expression, its time could be "
                + "stored in the wrong zone. Bind an Instant, name a zone in the column's type, or compute the "
                + "expressions first", "0A000");
        }
    }

    /** Null if there is none. */
    private Json columnWithLocalTimes(List<ValuesInsert.Row> rows) {
        for (int i = 0; i < columns.size(); i++) {
            int place = i;
            if (TIME_WITHOUT_ZONE.matcher(columns.get(i).text("type")).find() && rows.stream()
                .anyMatch(row -> !SAME_IN_EVERY_ZONE.matcher(row.values.get(place)).replaceAll("").isEmpty())) {
                return columns.get(i);
            }
        }
        return null;
    }

    /** The strings of a RowBinary answer, one after the other. A limit in the user's settings must not lose any. */
    private static byte[] joined(byte[] answer, int rows) throws SQLException {
        ByteBuffer in = ByteBuffer.wrap(answer);
        ByteArrayOutputStream out = new ByteArrayOutputStream(answer.length);
        int found = 0;
        for (; in.hasRemaining(); found++) {
            int length = 0;
            byte next = -1;
            for (int shift = 0; next < 0; shift += 7) {
                next = in.get();
                length |= (next & 0x7f) << shift;
            }
            out.write(answer, in.position(), length);
            in.position(in.position() + length);
        }
        if (found != rows) {
            throw new SQLException("ClickHouse returned " + found + " of the " + rows + " rows in VALUES. "
                + "Remove limits on results from this statement's settings", "HY000");
        }
        return out.toByteArray();
    }

    // ---- requests ----

    private byte[] select(String expression, List<String> structure, CharSequence values) throws SQLException {
        String table = "rows_" + UUID.randomUUID().toString().replace("-", ""); // new, so no query cache has it
        String part = "--" + table + "\r\nContent-Disposition: form-data; name=\"";
        String query = "SELECT " + expression + " FROM " + table + " ORDER BY place FORMAT RowBinary";
        String form = part + "query\"\r\n\r\n" + query + "\r\n"
            + part + table + "_format\"\r\n\r\nValues\r\n"
            + part + table + "_structure\"\r\n\r\n" + String.join(", ", structure) + "\r\n"
            + part + table + "\"; filename=\"rows\"\r\n\r\n" + values + "\r\n--" + table + "--\r\n";
        QuerySettings with = forValues().serverSetting("chxa_committed_reads", "1"); // see ValueReads
        with.setOption("decompress", false).httpHeader("Content-Type", "multipart/form-data; boundary=" + table);
        return read(form, with);
    }

    private QuerySettings forValues() {
        QuerySettings with = withCommonForm(forReading(ClickHouseFormat.RowBinary));
        insert.settings.forEach(with::serverSetting);
        return with;
    }

    private List<Json> lines(String query) throws SQLException {
        byte[] answer = read(query, forReading(ClickHouseFormat.JSONEachRow));
        return new String(answer, StandardCharsets.UTF_8).lines().map(Json::parse).collect(Collectors.toList());
    }

    @SuppressWarnings("try") // failure() keeps an interrupt
    private byte[] read(String body, QuerySettings with) throws SQLException {
        try (QueryResponse answer = client.query(body, with).get()) {
            return answer.getInputStream().readAllBytes();
        } catch (Exception e) {
            throw failure(e);
        }
    }

    private QuerySettings copy() {
        return new QuerySettings(settings.getAllSettings());
    }

    private QuerySettings forReading(ClickHouseFormat format) {
        QuerySettings with = copy().setFormat(format).setQueryId(UUID.randomUUID().toString()).waitEndOfQuery(true);
        with.resetOption("clickhouse_setting_max_result_rows"); // of setMaxRows
        with.setOption("compress", false); // the client cannot read a compressed 403, which 26.11 sends for a grant
        return with.resetOption(Work.WRITE_ID);
    }

    /** RowBinary has two forms of JSON. A server without the type lacks these settings. */
    private QuerySettings withCommonForm(QuerySettings with) {
        if (columns.stream().anyMatch(column -> column.text("type").matches("(?s)(.*[( ])?JSON\\b.*"))) {
            Map.of("output_format_binary_write_json_as_string", "0", "input_format_binary_read_json_as_string", "0")
                .forEach(with::serverSetting);
        }
        return with;
    }

    static SQLException failure(Exception cause) {
        if (cause instanceof InterruptedException) {
            Thread.currentThread().interrupt();
        }
        return ExceptionUtils.toSqlState(cause);
    }
}
