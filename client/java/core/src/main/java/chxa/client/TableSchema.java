// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.net.URI;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.stream.Collectors;

/**
 * A table of ClickHouse as it was when it was read. Thread-safe. Two are equal if their names and columns are.
 */
public final class TableSchema {
    private static final String DISTRIBUTED = "Distributed";
    private static final int ACCESS_DENIED = 497;
    private static final String LAST_DAY = "9999-12-31";

    private final String name;
    private final Map<String, ClickHouseType> columns = new LinkedHashMap<>();
    private final Map<String, String> defaultKinds = new HashMap<>();
    private final Map<String, Map<String, ClickHouseType>> nested = new HashMap<>();
    private final Set<String> computed = new HashSet<>();
    private final Map<String, String> expressions = new HashMap<>();
    private final Json about; // the server, and the table's engine
    private final ServerZones zones;
    private final URI describedAt;
    private final boolean hasTimes;
    private volatile boolean hasTicksInJson; // rows for it have had a number that counts the ticks of a DateTime64

    private TableSchema(String name, HttpExchange.Answer described, Json about, ServerZones zones) {
        this.name = name;
        this.about = about;
        this.zones = zones;
        describedAt = described.node;
        for (Json column : rowsOf(described)) {
            String columnName = column.text("name");
            if (!column.text("default_type").isEmpty()) {
                expressions.put(columnName, column.text("default_expression"));
            }
            if (isComputed(column)) {
                computed.add(columnName);
                continue;
            }
            ClickHouseType type = ClickHouseType.parse(column.text("type"));
            columns.put(columnName, type);
            defaultKinds.put(columnName, column.text("default_type"));
            int dot = columnName.indexOf('.');
            if (dot > 0 && type.name().equals("Array")) {
                nested.computeIfAbsent(columnName.substring(0, dot), key -> new LinkedHashMap<>())
                    .put(columnName.substring(dot + 1), type.types().get(0));
            }
        }
        hasTimes = columns.values().stream().anyMatch(type -> type.contains("DateTime") || type.contains("DateTime64"));
    }

    /**
     * Asks any node's ClickHouse.
     *
     * @throws ChxaException TARGET_NOT_FOUND; TARGET_UNSUPPORTED if it is no MergeTree, Distributed or Null, or if the
     *     user cannot see which
     */
    public static TableSchema read(ChxaClient client, String database, String table) throws ChxaException {
        String name = ChxaClient.quote(database) + "." + ChxaClient.quote(table);
        HttpExchange.Answer described = describe(client, null, name);
        String types = rowsOf(described).stream().map(column -> column.text("type")).collect(Collectors.joining(" "));
        String statement = "SELECT timezone() AS zone, version() AS version, engine, engine_full, sorting_key, "
            + "database, name, " + lastDay(types, "Date32", "") + " AS last_day, "
            + lastDay(types, "DateTime64", ", 0, 'UTC'") + " AS last_time, "
            + "(SELECT count() FROM system.settings WHERE " + TypedRows.unusualSettings() + ") AS unusual, "
            + "(SELECT count() FROM system.settings WHERE name = 'precise_float_parsing' AND value = '1') AS precise, "
            + "(SELECT any(value) FROM system.settings WHERE name = 'date_time_input_format') AS times "
            + "FROM system.tables WHERE database = " + literal(database) + " AND name = " + literal(table);
        // First at the same node: another one may not have the table yet.
        List<Json> about = rowsOf(client.queryRequest(statement + " FORMAT JSON").send(described.node.toString()));
        if (about.isEmpty()) {
            // Dropped just now, or hidden.
            described = describe(client, null, name);
            about = rowsOf(client.queryRequest(statement + " FORMAT JSON").send(described.node.toString()));
        }
        if (about.isEmpty()) {
            describe(client, null, name);
            throw new ChxaException(ErrorCode.TARGET_UNSUPPORTED, "TARGET_UNSUPPORTED: " + name + " exists, but "
                + "system.tables does not show it to this user, so its engine is unknown. Exempt the user from the row "
                + "policy or the filter on system.tables", null, null);
        }
        String engine = about.get(0).text("engine");
        if (!engine.endsWith("MergeTree") && !engine.equals(DISTRIBUTED) && !engine.equals("Null")) {
            throw new ChxaException(ErrorCode.TARGET_UNSUPPORTED,
                "TARGET_UNSUPPORTED: " + name + " has the engine " + engine
                    + ". Write into a table of the MergeTree family, a Distributed one, or a Null table with views",
                null, null);
        }
        return new TableSchema(name, described, about.get(0), new ServerZones(client));
    }

    /** What the server makes of that day in this type. It may lack the function unless a column has the type. */
    private static String lastDay(String types, String type, String arguments) {
        return SqlText.mentions(types, type) ? "toString(to" + type + "OrZero('" + LAST_DAY + "'" + arguments + "))"
            : "''";
    }

    private static boolean isComputed(Json column) {
        return column.text("default_type").matches("MATERIALIZED|ALIAS");
    }

    private static List<Json> rowsOf(HttpExchange.Answer answer) {
        return Json.parse(answer.body).objects("data");
    }

    private static HttpExchange.Answer describe(ChxaClient client, String node, String name) throws ChxaException {
        try {
            return client.query(node, "DESCRIBE TABLE " + name + " FORMAT JSON");
        } catch (ChxaException e) {
            if (e.lacksTable() && node != null && client.nodes.all().size() > 1) {
                return describe(client, null, name); // if that node had rows for it, their prepare fails
            }
            throw e.lacksTable() ? notFound(name, e) : e;
        }
    }

    private static ChxaException notFound(String name, Throwable cause) {
        return new ChxaException(ErrorCode.TARGET_NOT_FOUND, "TARGET_NOT_FOUND: the table " + name + " does not exist",
            null, cause);
    }

    /** The text as a string of SQL, in quotes. */
    public static String literal(String text) {
        return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'";
    }

    /** The same table with the columns that it has now. */
    public TableSchema readAgain(ChxaClient client) throws ChxaException {
        return readAgain(client, null);
    }

    /** At this node; null: at any. */
    TableSchema readAgain(ChxaClient client, String node) throws ChxaException {
        return new TableSchema(name, describe(client, node, name), about, zones);
    }

    /**
     * The same table with its newest columns. A replica may not have carried out an ALTER yet. If it lacks columns or
     * types for that reason, the client tries its node last for a while.
     */
    public TableSchema readNewest(ChxaClient client) throws ChxaException {
        Map<URI, Long> versions = new HashMap<>();
        if (mayLag(client)) {
            client.queryEach("SELECT metadata_version" + fromSystemTables()).forEach((node, row) -> {
                if (!row.isBlank()) {
                    versions.put(node, Long.parseLong(row.strip()));
                }
            });
        }
        if (versions.values().stream().distinct().count() <= 1 || !mayBeReplicas(client)) {
            return readAgain(client);
        }
        URI ahead = Collections.max(versions.keySet(), Comparator.comparing(versions::get));
        TableSchema newest = readAgain(client, ahead.toString());
        if (!newest.equals(this)) {
            versions.keySet().stream().filter(node -> versions.get(node) < versions.get(ahead))
                .forEach(node -> client.nodes.markDown(node, false));
        }
        return newest;
    }

    boolean wasReadAt(String node) {
        return describedAt.equals(URI.create(node));
    }

    /** Whether one of the client's nodes may have an older definition than another. Older servers do not tell. */
    boolean mayLag(ChxaClient client) {
        return client.nodes.all().size() > 1 && engine().startsWith("Replicated") && isServerAtLeast(24, 8);
    }

    /** Only those count their ALTERs together. A user who may not compare them gets a yes. */
    private boolean mayBeReplicas(ChxaClient client) throws ChxaException {
        try {
            return isSameAtAllNodes(client);
        } catch (ChxaException e) {
            if (e.clickHouseCode() != ACCESS_DENIED) {
                throw e;
            }
            return true;
        }
    }

    /** See {@link BatchWriter#layout}. */
    String layout(ChxaClient client, String node) throws ChxaException {
        String own = client.query(node, "SELECT engine_full" + fromSystemTables()).body;
        return own.startsWith(DISTRIBUTED) ? own + Route.layout(client, this, node) : own;
    }

    private String fromSystemTables() {
        return " FROM system.tables WHERE database = " + literal(about.text("database")) + " AND name = "
            + literal(about.text("name"));
    }

    /** Whether it is a replica of one table at all nodes. Those that do not answer or lack it are left out. */
    public boolean isSameAtAllNodes(ChxaClient client) throws ChxaException {
        String database = literal(about.text("database"));
        String table = literal(about.text("name"));
        String path = "SELECT (SELECT groupArray(zookeeper_path) FROM system.replicas WHERE database = " + database
            + " AND table = " + table + ")" + fromSystemTables();
        return engine().startsWith("Replicated")
            && client.queryEach(path).values().stream().filter(row -> !row.isEmpty()).distinct().count() <= 1;
    }

    /** With its database, in quotes. */
    public String name() {
        return name;
    }

    /** The columns that an INSERT may name, in their order. */
    public Map<String, ClickHouseType> columns() {
        return Collections.unmodifiableMap(columns);
    }

    /** Whether a field of this name has a place: a column, or the columns of a flattened {@code Nested}. */
    public boolean accepts(String field) {
        return columns.containsKey(field) || nested.containsKey(field);
    }

    /**
     * The fields of a {@code Nested} that ClickHouse has flattened into columns NAME.FIELD, with their elements' types;
     * or null.
     */
    public Map<String, ClickHouseType> nested(String field) {
        return columns.containsKey(field) || !nested.containsKey(field)
            ? null
            : Collections.unmodifiableMap(nested.get(field));
    }

    /** An INSERT fills such a column only if it names it. */
    public boolean isEphemeral(String column) {
        return "EPHEMERAL".equals(defaultKinds.get(column));
    }

    /** Whether the column has an expression for its default. */
    public boolean hasDefault(String column) {
        return "DEFAULT".equals(defaultKinds.get(column));
    }

    /** MATERIALIZED or ALIAS. It is not among the {@link #columns}. */
    public boolean isComputed(String column) {
        return computed.contains(column);
    }

    /** The expressions of the columns that have a default or are computed. */
    public Map<String, String> expressions() {
        return Collections.unmodifiableMap(expressions);
    }

    /** The server's. */
    public String timeZone() {
        return about.text("zone");
    }

    /** Without its arguments: {@code ReplacingMergeTree}. */
    public String engine() {
        return about.text("engine");
    }

    /** Then {@link Route} has the engine and the keys of the tables that keep its rows. */
    public boolean isDistributed() {
        return engine().equals(DISTRIBUTED);
    }

    /** The engine with its arguments and clauses. */
    public String engineFull() {
        return about.text("engine_full");
    }

    /** The expressions of ORDER BY, with commas between them. */
    public String sortingKey() {
        return about.text("sorting_key");
    }

    boolean isServerAtLeast(int major, int minor) {
        return isAtLeast(about.text("version"), major, minor);
    }

    private static boolean isAtLeast(String version, int major, int minor) {
        String[] numbers = version.split("[.]");
        int own = Integer.parseInt(numbers[0]);
        return own > major || own == major && Integer.parseInt(numbers[1]) >= minor;
    }

    /**
     * Whether the shortest text of a float gives the same bits again. Older servers have the setting for their
     * functions only.
     */
    boolean parsesFloatsExactly() {
        return isServerAtLeast(26, 7) && "1".equals(about.text("precise"));
    }

    /** Whether the user's profile differs from what {@link TypedRows} assumes. */
    boolean hasUnusualSettings() {
        return !"0".equals(about.text("unusual"));
    }

    /** Without an expression, RowBinaryWithDefaults gives an enum the number 0, also if it has no such value. */
    boolean lacksBinaryDefault(String column) {
        ClickHouseType type = columns.get(column);
        return !expressions.containsKey(column) && type.name().matches("Enum.*|Tuple") && JsonRow.hasEnum(type);
    }

    /** See {@link EarlyTimes}. */
    boolean parsesEarlyTimesExactly() {
        return isServerAtLeast(26, 3);
    }

    /** Whether its Date32 has the years 0 to 9999, and not only 1900 to 2299. */
    boolean hasWideDates() {
        return LAST_DAY.equals(about.text("last_day"));
    }

    /** Likewise for its DateTime64. */
    boolean hasWideTimes() {
        return about.text("last_time").startsWith(LAST_DAY);
    }

    /** In JSON, and for a DateTime64. Older servers read a number as its ticks. */
    boolean readsNumbersAsSeconds() {
        return readsNumbersAsSeconds(about.text("version"));
    }

    private static boolean readsNumbersAsSeconds(String version) {
        return isAtLeast(version, 26, 8);
    }

    void noteTicksInJson() {
        hasTicksInJson = true;
    }

    /** Whether this node's server, as after an upgrade, would take the ticks in our rows for seconds. */
    boolean misreadsTicks(ChxaClient client, String node) throws ChxaException {
        return hasTicksInJson && readsNumbersAsSeconds(client.query(node, "SELECT version()").body);
    }

    ServerZones zones() {
        return zones;
    }

    /** The {@code date_time_input_format} of an INSERT with these settings; {@code basic} if it cannot be known. */
    String timeFormat(Map<String, String> parameters) {
        String ofProfile = Objects.toString(about.text("times"), "");
        boolean isUnknown = ofProfile.isEmpty() || parameters.containsKey("profile")
            || parameters.containsKey("compatibility");
        return parameters.getOrDefault("date_time_input_format", isUnknown ? "basic" : ofProfile);
    }

    /** Whether {@code date_time_input_format} decides if a text in some column becomes a time. */
    boolean infersTimes() {
        return columns.values().stream()
            .anyMatch(type -> type.contains("JSON") || type.contains("Dynamic") || type.contains("Variant"));
    }

    boolean hasTimes() {
        return hasTimes;
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof TableSchema && toString().equals(other.toString())
            && defaultKinds.equals(((TableSchema) other).defaultKinds);
    }

    @Override
    public int hashCode() {
        return toString().hashCode();
    }

    @Override
    public String toString() {
        return name + " " + columns;
    }
}
