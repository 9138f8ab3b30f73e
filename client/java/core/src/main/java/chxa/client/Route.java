// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.regex.Pattern;

/**
 * Where a Distributed table sends its rows. A sink that sends updates and deletes needs it, because a row replaces
 * another only on the same shard. Immutable.
 */
public final class Route {
    /** Functions that may give another value for the same row, later or at another node. */
    private static final Pattern UNSTEADY = Pattern.compile("(?i)rand.*|generate.*|now.*|today|yesterday|utc_?timestamp"
        + "|current.*|rowNumberIn.*|block(Number|Size)|running.*|hostName|fqdn|serverUUID|uptime|getMacro|shardNum"
        + "|.*query_?id");

    private final String name;
    private final Json route;
    private final List<Json> columns;
    private final boolean nodesAgree;

    private Route(String name, Json target, boolean nodesAgree) {
        this.name = name;
        this.nodesAgree = nodesAgree;
        route = target.object("route");
        columns = target.objects("columns");
    }

    /**
     * Asks every node about a table whose engine is Distributed.
     *
     * @throws ChxaException TARGET_UNSUPPORTED if no node stands beside a server that has the shards' table
     */
    public static Route read(ChxaClient client, TableSchema table) throws ChxaException {
        String path = pathOf(table);
        List<Json> targets = new ArrayList<>(List.of(client.call(null, "GET", path, null)));
        client.askEach("GET", path, null).values().forEach(answer -> targets.add(Json.parse(answer)));
        boolean nodesAgree = targets.stream().map(Route::placement).distinct().count() == 1;
        for (Json target : targets) {
            if (!target.object("route").object("local").isEmpty()) {
                return new Route(table.name(), target, nodesAgree);
            }
        }
        throw new ChxaException(ErrorCode.TARGET_UNSUPPORTED, "TARGET_UNSUPPORTED: none of these nodes has the table "
            + "that " + table.name() + " writes to, so its keys are unknown. Name a node of one of the shards",
            null, null);
    }

    /** As {@link #table}, also if no node stands beside that table. */
    public static List<String> tableOf(ChxaClient client, TableSchema table) throws ChxaException {
        return new Route(table.name(), client.call(null, "GET", pathOf(table), null), true).table();
    }

    private static String pathOf(TableSchema table) {
        String insert = "INSERT INTO " + table.name() + " FORMAT Native";
        return "/v1/target?query=" + URLEncoder.encode(insert, StandardCharsets.UTF_8);
    }

    /** The route and the shards' engine as one node has them, in a text that is only good for comparing. */
    static String layout(ChxaClient client, TableSchema table, String node) throws ChxaException {
        Json target = client.call(node, "GET", pathOf(table), null);
        return placement(target) + " " + target.object("route").object("local").text("engine_full");
    }

    /** Servers may spell each other's addresses in their own ways, so those do not count. */
    private static List<Object> placement(Json target) {
        Json route = target.object("route");
        List<Object> placement = new ArrayList<>();
        List.of("cluster", "database", "table", "sharding_key").forEach(field -> placement.add(route.text(field)));
        route.objects("shards").forEach(shard -> placement.add(shard.number("weight")));
        return placement;
    }

    /** The database and the name of the shards' table. */
    public List<String> table() {
        return List.of(route.text("database"), route.text("table"));
    }

    /** Of the shards' table, without its arguments: {@code ReplacingMergeTree}. */
    public String engine() {
        return route.object("local").text("engine");
    }

    /** Of the shards' table, with its arguments and clauses. */
    public String engineFull() {
        return route.object("local").text("engine_full");
    }

    /** Of the shards' table: the expressions of ORDER BY, with commas between them. */
    public String sortingKey() {
        return route.object("local").text("sorting_key");
    }

    /**
     * Why two rows that are equal in the sorting key may reach different servers, and what to do; null if they
     * cannot. Then a delete also arrives if it has only the sorting key's columns.
     */
    public String whyRowsPart() {
        String key = route.text("sharding_key");
        if (!nodesAgree) {
            return name + " is not the same Distributed table at every node. Make it so, or name only one node";
        }
        if (route.objects("shards").size() > 1 && !followsSortingKey(key, new HashSet<>())) {
            return name + " is sharded by " + key + ", which does not follow from the ORDER BY of its shards' table ("
                + sortingKey() + "). Shard it by those columns only";
        }
        for (Json shard : route.objects("shards")) {
            boolean toOneOfSeveral = shard.flag("internal_replication") && ((List<?>) shard.get("replicas")).size() > 1;
            if (toOneOfSeveral && !engine().startsWith("Replicated")) {
                return name + " sends rows to one of the replicas of shard " + shard.number("shard")
                    + ", whose tables do not replicate. Make them Replicated tables";
            }
        }
        return null;
    }

    /** seen: the computed columns that have led here. */
    private boolean followsSortingKey(String expression, Set<String> seen) {
        List<String> sorting = SqlText.elements(sortingKey());
        if (SqlText.functions(expression).stream().anyMatch(function -> UNSTEADY.matcher(function).matches())) {
            return false;
        }
        if (sorting.contains(SqlText.bare(expression))) {
            return true;
        }
        for (Json column : columns) {
            String columnName = column.text("name");
            if (!SqlText.names(expression, columnName) || sorting.contains(columnName) || !seen.add(columnName)) {
                continue;
            }
            boolean isComputed = column.text("default_kind").matches("MATERIALIZED|ALIAS");
            if (!isComputed || !followsSortingKey(column.text("default_expression"), seen)) {
                return false;
            }
        }
        return true;
    }
}
