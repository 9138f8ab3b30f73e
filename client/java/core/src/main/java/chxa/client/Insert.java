// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;

/**
 * What stands before the rows of a {@link Batch}: the statement, its settings, and the table that the rows were made
 * for. Thread-safe.
 */
public final class Insert {
    private static final String TIME_FORMAT = "date_time_input_format";

    private final TableSchema table; // null: not known
    private final List<String> columns; // empty: all
    private final String statement;
    private final Map<String, String> parameters;
    private final byte[] header;
    private final BinaryReader reader; // null: its rows cannot become JSON
    private final Set<String> checkedNodes = ConcurrentHashMap.newKeySet();
    private final Set<String> filled = ConcurrentHashMap.newKeySet(); // see Block#filled
    private volatile boolean takesBlocks;

    private Insert(TableSchema table, List<String> columns, String statement, Map<String, String> parameters,
        byte[] header) {
        this(table, columns, statement, parameters, header, null);
    }

    private Insert(TableSchema table, List<String> columns, String statement, Map<String, String> parameters,
        byte[] header, BinaryReader reader) {
        this.table = table;
        this.columns = List.copyOf(columns);
        this.statement = statement;
        this.parameters = Collections.unmodifiableMap(new LinkedHashMap<>(parameters));
        this.header = header;
        this.reader = reader;
    }

    /**
     * Any statement that ends with its format. Nobody notices if its table changes.
     *
     * @param parameters as in {@link Transaction#write(String, Map, String)}
     */
    public static Insert of(String statement, Map<String, String> parameters) {
        return new Insert(null, List.of(), statement, parameters, new byte[0]);
    }

    /** Rows in any format that needs no header, for these columns. Without columns they are for all. */
    public static Insert of(TableSchema table, List<String> columns, String format, Map<String, String> parameters) {
        return new Insert(table, columns, statement(table, columns, format), parameters, new byte[0]);
    }

    /** Rows of {@link JsonRow} that may have any of the columns. */
    public static Insert json(TableSchema table, Map<String, String> parameters) {
        boolean namesAll = table.columns().keySet().stream().anyMatch(table::isEphemeral);
        return json(table, namesAll ? new ArrayList<>(table.columns().keySet()) : List.of(), parameters);
    }

    /** Rows of {@link JsonRow} for these columns. */
    public static Insert json(TableSchema table, List<String> columns, Map<String, String> parameters) {
        return of(table, columns, "JSONEachRow", parameters);
    }

    /**
     * Lines of JSON that somebody else has written; see {@link JsonRow#lines}. If the user's setting takes no time with
     * a zone, this asks for {@code best_effort}, unless that would change the texts of other columns.
     */
    public static Insert jsonLines(TableSchema table, Map<String, String> parameters) {
        Map<String, String> all = new LinkedHashMap<>(parameters);
        if (table.hasTimes() && !table.infersTimes()) {
            all.putIfAbsent(TIME_FORMAT, table.timeFormat(parameters).replace("basic", "best_effort"));
        }
        return json(table, all);
    }

    /** Whether it names a parser that takes times with a zone. */
    boolean readsAnyTime() {
        return !parameters.getOrDefault(TIME_FORMAT, "basic").equals("basic");
    }

    /**
     * Rows of {@link RowBinary} for these columns, or for all. They travel with the columns' names and types as they
     * are in {@code table}, and ClickHouse refuses them if it has other types by then. Servers before 22.1 do not check
     * that: see {@link BatchWriter#checkTable}.
     *
     * @throws IllegalArgumentException if the table lacks one of the columns
     */
    public static Insert binary(TableSchema table, List<String> columns, Map<String, String> parameters) {
        List<String> names = !columns.isEmpty() ? columns
            : table.columns().keySet().stream().filter(name -> !table.isEphemeral(name)).collect(Collectors.toList());
        RowBinary header = new RowBinary().size(names.size());
        names.forEach(header::string);
        for (String name : names) {
            if (!table.columns().containsKey(name)) {
                throw new IllegalArgumentException(
                    table.name() + " has no column " + name + " that an INSERT may name");
            }
            header.string(table.columns().get(name).toString());
        }
        return !table.isServerAtLeast(22, 1)
            ? of(table, names, "RowBinary", parameters)
            : new Insert(table, names, statement(table, names, "RowBinaryWithNamesAndTypes"), parameters,
                bytesOf(header));
    }

    /** This binary INSERT for {@link TypedRows}, whose batches may go on as JSON. */
    Insert orJson(boolean withDefaults) {
        return new Insert(table, columns, withDefaults ? statement(table, columns, "RowBinaryWithDefaults") : statement,
            parameters, withDefaults ? new byte[0] : header,
            new BinaryReader(table, columns, parameters, withDefaults));
    }

    /**
     * Lets the rows of {@link #binary} travel as blocks of the format Native, which costs ClickHouse much less. It
     * compares a block's types less strictly, so always call {@link BatchWriter#checkTable} after a write.
     */
    public Insert inBlocks() {
        Insert copy = new Insert(table, columns, statement, parameters, header, reader);
        copy.takesBlocks = (header.length > 0 || mayBecomeJson()) && TypedRows.hasUsualFormats(table, parameters);
        return copy;
    }

    boolean takesBlocks() {
        return takesBlocks;
    }

    /**
     * Its rows travel as they are from now on. A block stores the same values, but its parts can have other checksums,
     * and {@link Transaction#checkRows} compares those.
     */
    public void stopBlocks() {
        takesBlocks = false;
    }

    /** The INSERT of this block. */
    Insert of(Block block) {
        filled.addAll(block.filled());
        Map<String, String> all = new LinkedHashMap<>(parameters);
        all.putAll(Block.SETTINGS);
        return of(table, columns, "Native", all);
    }

    boolean mayBecomeJson() {
        return reader != null;
    }

    Insert asJson() {
        return json(table, columns, parameters);
    }

    byte[] toJson(ByteBuffer row) {
        return reader.toJson(row);
    }

    /** That format has no header, so ClickHouse does not notice if the rows were made for other types. */
    boolean isWithDefaults() {
        return mayBecomeJson() && header.length == 0;
    }

    static byte[] bytesOf(RowBinary encoded) {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        try {
            encoded.writeTo(bytes);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        return bytes.toByteArray();
    }

    private static String statement(TableSchema table, List<String> columns, String format) {
        String names = columns.isEmpty()
            ? ""
            : columns.stream().map(ChxaClient::quote).collect(Collectors.joining(", ", " (", ")"));
        return "INSERT INTO " + table.name() + names + " FORMAT " + format;
    }

    /** The columns that it names; empty: none, and so all. */
    public List<String> columns() {
        return columns;
    }

    /** What has become of its columns in the table as it is now, in words; null if they are the same. */
    public String changeIn(TableSchema now) {
        if (table == null || table.equals(now)) {
            return null;
        }
        for (String name : columns.isEmpty() ? table.columns().keySet() : columns) {
            ClickHouseType was = table.columns().get(name);
            ClickHouseType is = now.columns().get(name);
            if (!String.valueOf(was).equals(String.valueOf(is))) {
                return "the column " + name + " of " + table.name() + " was " + (was == null ? "not there" : was)
                    + ", and is " + (is == null ? "gone" : is) + " now";
            }
            if (isWithDefaults() && table.lacksBinaryDefault(name) != now.lacksBinaryDefault(name)
                || filled.contains(name) && now.expressions().containsKey(name)) {
                return "the default of the column " + name + " of " + table.name() + " has changed";
            }
        }
        return columns.isEmpty() ? "the columns of " + table.name() + " have changed" : null;
    }

    /** Asks this node; null: any. */
    void requireUnchanged(ChxaClient client, String node) throws ChxaException {
        if (table != null) {
            requireSameIn(table.readAgain(client, node));
            if (table.misreadsTicks(client, node)) {
                throw new ChxaException(ErrorCode.SCHEMA_CHANGED, "SCHEMA_CHANGED: the rows for " + table.name()
                    + " were made for a ClickHouse before 26.8, and this one reads their times differently. Read the "
                    + "table again", null, null);
            }
        }
    }

    /**
     * Before a write. A replica that lags could misread the rows, and catch up before the check that follows them. So
     * each node is asked once whether it has got the types. A block names its types, but ClickHouse overlooks an
     * enum's names, and takes a NULL for the default of a column that is not Nullable.
     */
    void requireReadable(ChxaClient client, String node, boolean isBlock) throws ChxaException {
        if (!checkedNodes.contains(node) && (isWithDefaults() || isBlock && !table.wasReadAt(node))) {
            requireUnchanged(client, node);
            checkedNodes.add(node);
        }
    }

    /** Asks the replica that has the newest definition, if there are several. */
    void requireNewest(ChxaClient client) throws ChxaException {
        if (table != null && table.mayLag(client)) {
            requireSameIn(table.readNewest(client));
        }
    }

    private void requireSameIn(TableSchema now) throws ChxaException {
        String change = changeIn(now);
        if (change != null) {
            throw new ChxaException(ErrorCode.SCHEMA_CHANGED, "SCHEMA_CHANGED: " + change, null, null);
        }
    }

    /** Null: not known. */
    TableSchema table() {
        return table;
    }

    Map<String, String> parameters() {
        return parameters;
    }

    byte[] header() {
        return header;
    }

    /** The same rows of {@link RowBinary}, for a server that knows no header. */
    Insert withoutHeader() {
        return of(table, columns, "RowBinary", parameters);
    }

    /** Nothing marks the end of such a row, and its caller's encoder may be wrong. */
    boolean isBinary() {
        return !mayBecomeJson() && statement.matches("(?s).*\\bRowBinary\\w*");
    }

    /** The statement. */
    @Override
    public String toString() {
        return statement;
    }
}
