// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** Finds the tables that the rows of an INSERT reach, through Distributed tables and views. Immutable once made. */
public final class Destinations {
    static final Pattern LITERAL = Pattern.compile("'(?:[^'\\\\]|\\\\.)*+'");
    private static final String NAME = "(?:`(?:[^`\\\\]|\\\\.)*+`|\\w++)";
    private static final Pattern VIEW_TO = Pattern.compile(
        "CREATE MATERIALIZED VIEW " + NAME + "\\." + NAME + " TO (" + NAME + ")\\.(" + NAME + ")");
    private static final Pattern DISTRIBUTED_TO = Pattern.compile(
        "Distributed\\(" + LITERAL + ", '((?:[^'\\\\]|\\\\.)++)', '((?:[^'\\\\]|\\\\.)++)'");
    private static final Pattern SELECT = Pattern.compile("SELECT (?<list>.*?) FROM (?<database>" + NAME + ")\\."
        + "(?<table>" + NAME + ")(?: AS (?<alias>" + NAME + "))?(?: WHERE (?<filter>.*?))?(?: SETTINGS .*)?");
    private static final Pattern NOT_ROW_BY_ROW = Pattern.compile(".SELECT |DISTINCT | GROUP BY | LIMIT |COLUMNS\\(");
    private static final Pattern STAR = Pattern.compile("\\*(?: EXCEPT \\(?((?:" + NAME + "(?:, )?)+)\\)?)?");
    private static final Pattern ALIASED = Pattern.compile("(.*) AS (" + NAME + ")");
    private static final int DEPTH_MAX = 16; // views may form a circle

    private final List<Destination> all = new ArrayList<>();
    private final ChxaClient client;
    private final boolean followsViews;
    private final Map<List<String>, List<Json>> asked = new HashMap<>(); // by database and name: each node's answer

    /**
     * Asks ClickHouse.
     *
     * @param name the database and the name of the INSERT's table
     * @param route of a Distributed table; else null
     */
    public Destinations(ChxaClient client, List<String> name, TableSchema schema, Route route, boolean followsViews)
        throws ChxaException {
        this.client = client;
        this.followsViews = followsViews;
        Destination.Definition table = definition(schema, schema.engine(), schema.engineFull(), schema.sortingKey());
        Destination first = new Destination(table, null, Map.of(), null);
        all.add(first);
        if (route != null) { // the node tells its engine and key even to a user who may not see it
            Destination.Definition seen = read(route.table());
            add(route.table(), first, copyOf(table.ordinary), null, 1,
                seen != null ? seen : definition(schema, route.engine(), route.engineFull(), route.sortingKey()));
        }
        addViews(name, first, 1);
    }

    /** The INSERT's table comes first. */
    public List<Destination> all() {
        return Collections.unmodifiableList(all);
    }

    /** Its answer changes if one of these tables or views does, or gets another view. */
    public String definitionsQuery() {
        return "SELECT create_table_query, dependencies_database, dependencies_table FROM system.tables WHERE database "
            + "IN (" + literals(0) + ") AND name IN (" + literals(1) + ") ORDER BY database, name";
    }

    private String literals(int part) {
        return asked.keySet().stream().map(name -> TableSchema.literal(name.get(part))).distinct()
            .collect(Collectors.joining(", "));
    }

    // ---- following the rows ----

    private void add(List<String> name, Destination from, Map<String, String> feed, String filter, int depth,
        Destination.Definition table) throws ChxaException {
        if (table == null || depth > DEPTH_MAX) {
            return;
        }
        Destination destination = new Destination(table, from, feed, filter);
        all.add(destination);
        Matcher shards = DISTRIBUTED_TO.matcher(table.engineFull);
        if (shards.lookingAt()) {
            List<String> local = nameIn(shards);
            add(local, destination, copyOf(table.ordinary), null, depth + 1, read(local));
        }
        addViews(name, destination, depth + 1);
    }

    private void addViews(List<String> name, Destination from, int depth) throws ChxaException {
        Set<List<String>> views = new LinkedHashSet<>();
        ask(name).forEach(atNode -> views.addAll(lists(atNode, "views")));
        for (List<String> view : views) {
            if (!followsViews || read(view) == null) {
                continue;
            }
            List<String> target = targetOf(view);
            Destination.Definition table = read(target);
            String text = LITERAL.matcher(ask(view).get(0).text("as_select")).replaceAll("''").strip();
            Matcher select = SELECT.matcher(text);
            Map<String, String> feed = select.matches() && !NOT_ROW_BY_ROW.matcher(text).find()
                ? feedOf(select, from.table) : null;
            if (feed != null) {
                add(target, from, feed, unqualified(select, "filter"), depth, table);
            }
        }
    }

    private List<String> targetOf(List<String> view) throws ChxaException {
        Json about = ask(view).get(0);
        Matcher to = VIEW_TO.matcher(about.text("create_table_query"));
        return to.lookingAt() ? nameIn(to) : List.of(view.get(0),
            about.text("uuid").matches("[-0]*") ? ".inner." + view.get(1) : ".inner_id." + about.text("uuid"));
    }

    private static List<String> nameIn(Matcher found) {
        return List.of(SqlText.bare(found.group(1)), SqlText.bare(found.group(2)));
    }

    /** The expression of each name in a view's result; null if it has a form that we do not know. */
    private static Map<String, String> feedOf(Matcher select, Destination.Definition from) {
        Map<String, String> feed = new HashMap<>();
        for (String element : SqlText.split(unqualified(select, "list"))) {
            Matcher star = STAR.matcher(element);
            Matcher aliased = ALIASED.matcher(element);
            if (star.matches()) {
                Set<String> columns = new LinkedHashSet<>(from.ordinary);
                SqlText.elements(star.group(1) == null ? "" : star.group(1)).forEach(columns::remove);
                copyOf(columns).forEach(feed::putIfAbsent);
            } else if (element.startsWith("*")) {
                return null;
            } else if (aliased.matches()) {
                feed.put(SqlText.bare(aliased.group(2)), aliased.group(1));
            } else {
                feed.putIfAbsent(SqlText.bare(element), element);
            }
        }
        return feed;
    }

    /** A part of the SELECT, without the table's name before its columns. */
    private static String unqualified(Matcher select, String part) {
        String table = Pattern.quote(select.group(select.group("alias") == null ? "table" : "alias"));
        return select.group(part) == null ? "" : select.group(part)
            .replaceAll("(?<![\\w.`])(" + Pattern.quote(select.group("database")) + "\\.)?" + table + "\\.", "");
    }

    private static Map<String, String> copyOf(Set<String> columns) {
        return columns.stream().collect(Collectors.toMap(column -> column, ChxaClient::quote));
    }

    // ---- asking ClickHouse ----

    private static Destination.Definition definition(TableSchema schema, String engine, String full, String key) {
        Destination.Definition table = definition(schema.name(), engine, full, key);
        table.ordinary.addAll(schema.columns().keySet());
        table.expressions.putAll(schema.expressions());
        return table;
    }

    private static Destination.Definition definition(String name, String engine, String full, String key) {
        Destination.Definition table = new Destination.Definition();
        table.name = name;
        table.engine = engine;
        table.engineFull = full;
        table.sortingKey = key;
        return table;
    }

    /** Null: no node shows it to our user. */
    private Destination.Definition read(List<String> name) throws ChxaException {
        Json about = ask(name).stream().filter(row -> !lists(row, "columns").isEmpty()).findFirst().orElse(null);
        if (about == null) {
            return null;
        }
        Destination.Definition table =
            definition(quoted(name), about.text("engine"), about.text("engine_full"), about.text("sorting_key"));
        for (List<String> column : lists(about, "columns")) {
            if (!column.get(1).matches("MATERIALIZED|ALIAS")) {
                table.ordinary.add(column.get(0));
            }
            if (!column.get(1).isEmpty()) {
                table.expressions.put(column.get(0), column.get(2));
            }
        }
        return table;
    }

    /** The answers of the nodes that have it. A shard may have views of its own. */
    private List<Json> ask(List<String> name) throws ChxaException {
        if (!asked.containsKey(name)) {
            String where = " WHERE database = " + TableSchema.literal(name.get(0)) + " AND ";
            String table = TableSchema.literal(name.get(1));
            String query = "SELECT engine, engine_full, sorting_key, as_select, create_table_query, uuid, "
                + "arraySort(arrayMap((d, t) -> [d, t], dependencies_database, dependencies_table)) AS views, "
                + "(SELECT groupArray([name, default_kind, default_expression]) FROM system.columns" + where
                + "table = " + table + ") AS columns FROM system.tables" + where + "name = " + table
                + " FORMAT JSONEachRow";
            Collection<String> rows = client.queryEach(query).values();
            asked.put(name, (rows.isEmpty() ? List.of(client.query(query)) : rows).stream()
                .filter(row -> !row.isBlank()).map(Json::parse).collect(Collectors.toList()));
        }
        return asked.get(name);
    }

    @SuppressWarnings("unchecked") // the query makes them so
    private static List<List<String>> lists(Json row, String field) {
        return (List<List<String>>) row.get(field);
    }

    private static String quoted(List<String> name) {
        return ChxaClient.quote(name.get(0)) + "." + ChxaClient.quote(name.get(1));
    }
}
