// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** A table that the rows of an INSERT reach, and the fields of which it makes its columns. Immutable. */
public final class Destination {
    final Definition table;
    final boolean isBehindView;
    private final Destination from; // null: the INSERT names this table
    private final Map<String, Set<String>> inputs = new HashMap<>(); // by column: those that its expression names
    private final Map<String, Set<String>> fed = new HashMap<>(); // by column: those of from that fill it
    private final Map<String, String> copied = new HashMap<>(); // likewise, if the value stays as it is
    private final Set<String> filtered; // the columns of from by which a view selects rows

    /** What ClickHouse shows of a table. */
    public static final class Definition {
        private static final String NAME = "(`[^`]+`|[\\w.]+)";
        private static final Pattern REPLACING = Pattern.compile(
            "\\w*ReplacingMergeTree\\((?:" + Destinations.LITERAL + ", )*" + NAME + "(?:, " + NAME + ")?\\)");

        String name;
        String engine;
        String engineFull;
        String sortingKey;
        /** Those that {@code SELECT *} has. */
        final Set<String> ordinary = new LinkedHashSet<>();
        /** Of the columns that have a default or are computed. */
        final Map<String, String> expressions = new HashMap<>();

        /** With its database, in quotes. */
        public String name() {
            return name;
        }

        /** Without its arguments. */
        public String engine() {
            return engine;
        }

        /** The engine with its arguments and clauses. Their strings are emptied, so a search finds no words in them. */
        public String clauses() {
            return Destinations.LITERAL.matcher(engineFull).replaceAll("''");
        }

        /** The expressions of ORDER BY, with commas between them. */
        public String sortingKey() {
            return sortingKey;
        }

        /** The columns that ORDER BY or PARTITION BY names. */
        public Set<String> placingColumns() {
            return namedIn(sortingKey + ", " + SqlText.partitionKey(engineFull));
        }

        /** The column that a ReplacingMergeTree names as its version; null: none. */
        public String version() {
            return argument(1);
        }

        /** Likewise, as the mark of a delete. */
        public String mark() {
            return argument(2);
        }

        private String argument(int number) {
            Matcher found = REPLACING.matcher(engineFull);
            return found.lookingAt() && found.group(number) != null ? found.group(number).replace("`", "") : null;
        }

        Set<String> columns() {
            Set<String> all = new LinkedHashSet<>(ordinary);
            all.addAll(expressions.keySet());
            return all;
        }

        /** The columns that the expression names. */
        public Set<String> namedIn(String expression) {
            return columns().stream().filter(column -> SqlText.names(expression, column))
                .collect(Collectors.toCollection(LinkedHashSet::new));
        }
    }

    /**
     * @param feed by column: an expression of the columns of from, and of the other names in this map
     * @param filter a view's condition, or empty; null: there is no view between the two
     */
    Destination(Definition table, Destination from, Map<String, String> feed, String filter) {
        this.table = table;
        this.from = from;
        isBehindView = filter != null || from != null && from.isBehindView;
        table.expressions.forEach((column, expression) -> inputs.put(column, table.namedIn(expression)));
        for (String column : table.ordinary) {
            String expression = feed.get(column);
            if (expression != null) {
                fed.put(column, readBy(expression, feed, new HashSet<>(Set.of(column))));
                fed.get(column).stream().filter(SqlText.bare(expression)::equals)
                    .forEach(same -> copied.put(column, same));
            }
        }
        filtered = filter == null ? Set.of() : readBy(filter, feed, new HashSet<>());
    }

    /** In a SELECT, an alias hides the column of its name, except in its own expression. */
    private Set<String> readBy(String expression, Map<String, String> feed, Set<String> within) {
        Set<String> found = from.table.namedIn(expression);
        for (Map.Entry<String, String> alias : feed.entrySet()) {
            if (SqlText.names(expression, alias.getKey()) && within.add(alias.getKey())) {
                found.remove(alias.getKey());
                found.addAll(readBy(alias.getValue(), feed, within));
                within.remove(alias.getKey());
            }
        }
        return found;
    }

    /** What ClickHouse shows of it. */
    public Definition table() {
        return table;
    }

    /** Whether the rows reach it through a materialized view. */
    public boolean isBehindView() {
        return isBehindView;
    }

    /** Equal for two that make their columns alike. */
    public List<Object> names() {
        return List.of(table.name, inputs, fed, copied, filtered);
    }

    /** The field whose value this column stores as it is; null: there is none. */
    public String field(String column) {
        return from == null ? column : copied.containsKey(column) ? from.field(copied.get(column)) : null;
    }

    /** The fields of a row from which these columns get their values, also through defaults and expressions. */
    public Set<String> sources(Set<String> columns, Map<String, Object> fields) {
        Set<String> found = new LinkedHashSet<>();
        Set<String> seen = new HashSet<>();
        columns.forEach(column -> follow(column, fields, seen, found));
        return found;
    }

    private void follow(String column, Map<String, Object> fields, Set<String> seen, Set<String> found) {
        if (!seen.add(column)) {
            return;
        }
        if (fed.containsKey(column)) {
            found.addAll(from.sources(fed.get(column), fields));
            return;
        }
        if (from == null && fields.containsKey(column)) {
            found.add(column);
        }
        if (from != null || fields.get(column) == null) {
            inputs.getOrDefault(column, Set.of()).forEach(input -> follow(input, fields, seen, found));
        }
    }

    /** The fields of a row by which the WHERE of a view decides whether it arrives. */
    public Set<String> selectors(Map<String, Object> fields) {
        Set<String> found = new LinkedHashSet<>();
        for (Destination step = this; step.from != null; step = step.from) {
            found.addAll(step.from.sources(step.filtered, fields));
        }
        return found;
    }

    /** Whether rows arrive with this field, whatever its value is. */
    public boolean gets(String field) {
        Map<String, Object> row = Map.of(field, 1);
        return !sources(table.columns(), row).isEmpty()
            && (from == null || from.gets(field) && from.sources(filtered, row).isEmpty());
    }
}
