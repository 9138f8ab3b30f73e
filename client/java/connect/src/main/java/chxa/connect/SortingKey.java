// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.Route;
import chxa.client.SqlText;
import chxa.client.TableSchema;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.connect.errors.DataException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Whether a change event reaches the row that it changes. ClickHouse finds that row by the table's ORDER BY, and the
 * source by its primary key, and the two may differ. Thread-safe.
 */
final class SortingKey {
    private static final Logger LOG = LoggerFactory.getLogger(SortingKey.class);
    private static final Pattern LITERAL = Pattern.compile("'(?:[^'\\\\]|\\\\.)*+'");
    private static final Pattern TTL = Pattern.compile(" TTL (.*?)(?: SETTINGS |$)");
    /** These rules do not remove every row that has expired. */
    private static final Pattern KEEPS_ROWS = Pattern.compile(" (TO DISK|TO VOLUME|RECOMPRESS|WHERE) ");
    private static final String ADVICE = ". In PostgreSQL, set REPLICA IDENTITY FULL on the table";

    private final TableSchema schema;
    private final boolean replaces;
    private final boolean feedsOnlyViews;
    private final List<String> elements; // the expressions of ORDER BY
    private final Set<String> columns; // that they name
    private final Set<String> expiring = new LinkedHashSet<>(); // the columns by which a TTL removes rows
    private final Map<String, Set<String>> inputs = new HashMap<>(); // by column: those that its expression names
    private final Set<String> warnings = ConcurrentHashMap.newKeySet();

    /** Whether an update gives its row another key. */
    enum Move { NO, PERHAPS, YES }

    /** route: of a Distributed table, whose shards have the engine and the key; else null. */
    SortingKey(TableSchema schema, Route route) {
        this.schema = schema;
        String engine = route == null ? schema.engine() : route.engine();
        replaces = engine.endsWith("ReplacingMergeTree");
        feedsOnlyViews = engine.equals("Null");
        String key = !replaces ? "" : route == null ? schema.sortingKey() : route.sortingKey();
        elements = SqlText.elements(key);
        columns = namedIn(key);
        schema.expressions().forEach((column, expression) -> inputs.put(column, namedIn(expression)));
        String clauses = route == null ? schema.engineFull() : route.engineFull();
        Matcher ttl = TTL.matcher(LITERAL.matcher(clauses).replaceAll("''"));
        if (replaces && ttl.find() && !ttl.group(1).contains(" GROUP BY ")) {
            SqlText.elements(ttl.group(1)).stream().filter(rule -> !KEEPS_ROWS.matcher(rule).find())
                .forEach(rule -> expiring.addAll(namedIn(rule)));
        }
    }

    private Set<String> namedIn(String expression) {
        return Stream.concat(schema.columns().keySet().stream(), schema.expressions().keySet().stream())
            .filter(column -> SqlText.names(expression, column)).collect(Collectors.toCollection(LinkedHashSet::new));
    }

    /** The columns that ORDER BY names; none if the table does not replace rows. */
    Set<String> columns() {
        return columns;
    }

    /** Equal for two tables that treat events alike. */
    List<Object> names() {
        return List.of(elements, columns, expiring, inputs);
    }

    /** The fields of an event from which these columns get their values, also through defaults and expressions. */
    private Set<String> sources(Set<String> of, Map<String, Object> fields) {
        Set<String> found = new LinkedHashSet<>();
        of.forEach(column -> follow(column, fields, found));
        found.retainAll(fields.keySet());
        return found;
    }

    private void follow(String column, Map<String, Object> fields, Set<String> found) {
        if (found.add(column) && fields.get(column) == null) {
            inputs.getOrDefault(column, Set.of()).forEach(input -> follow(input, fields, found));
        }
    }

    /**
     * The columns that ORDER BY names only after all of the primary key. They help no search, so they may be there to
     * keep a row's versions apart. If the primary key is not known, these are the columns of the last expression.
     */
    private Set<String> behind(Set<String> primary) {
        Set<String> before = new LinkedHashSet<>();
        for (int i = 0; i < elements.size(); i++) {
            if (primary.isEmpty() ? i == elements.size() - 1 : before.containsAll(primary)) {
                break;
            }
            before.addAll(namedIn(elements.get(i)));
        }
        return columns.stream().filter(column -> !before.contains(column)).collect(Collectors.toSet());
    }

    Move move(Map<String, Object> fields, ChangeEvent update) {
        Set<String> sources = sources(columns, fields);
        if (update.before() == null) {
            Set<String> primary = update.primaryKey();
            if (!primary.isEmpty() && !primary.containsAll(sources)) {
                warn("its ORDER BY has more than the source's primary key, and updates come without the old row. If "
                    + "one changes such a column, the old row stays" + ADVICE);
            }
            return Move.NO;
        }
        sources.removeIf(column -> !update.changes(column));
        if (!sources.isEmpty() && sources(behind(update.primaryKey()), fields).stream().anyMatch(sources::contains)) {
            warn("an update has changed a column behind the source's primary key in its ORDER BY. The old row stays, "
                + "for such a table may be meant to keep every version. If it is not, order by the primary key only");
            return Move.NO;
        }
        return sources.isEmpty() ? Move.NO : sources.stream().anyMatch(elements::contains) ? Move.YES : Move.PERHAPS;
    }

    /** Other columns may be unique as well, so this cannot be refused. */
    void checkRow(Map<String, Object> fields, ChangeEvent event) {
        if (replaces && !sources(columns, fields).containsAll(event.primaryKey())) {
            warn("its ORDER BY lacks a column of the source's primary key. Rows that differ only there replace each "
                + "other");
        }
    }

    /**
     * @param filled the columns that the connector fills itself
     * @throws DataException if the delete would hit another row, or expire before its own
     */
    void checkDelete(Map<String, Object> fields, ChangeEvent delete, Predicate<String> filled) {
        for (String column : columns) {
            if (fields.get(column) == null && needsValue(column) && !filled.test(column)) {
                throw new DataException("the delete lacks " + column + ", which is in the table's ORDER BY" + ADVICE);
            }
        }
        Set<String> logged = delete.primaryKey().isEmpty() ? columns : delete.primaryKey();
        if (!delete.isOfPostgres() || !delete.hasValuesOnlyIn(logged)) {
            return;
        }
        for (String column : sources(columns, fields)) {
            if (!logged.contains(column)) {
                throw new DataException("the delete lacks " + column + ", on which the table's ORDER BY depends, so "
                    + "the row would stay" + ADVICE + ", or order by the primary key only");
            }
        }
        for (String column : sources(expiring, fields)) {
            if (!logged.contains(column) && (fields.get(column) != null || needsValue(column))) {
                throw new DataException("the delete lacks " + column + ", on which the table's TTL depends, so the "
                    + "delete would expire and the row would come back" + ADVICE);
            }
        }
        if (feedsOnlyViews) {
            warn("deletes have only the primary key. They miss their rows in a view's target that is ordered by other "
                + "columns" + ADVICE);
        }
    }

    private boolean needsValue(String column) {
        return schema.columns().containsKey(column) && !schema.columns().get(column).name().equals("Nullable")
            && !schema.hasDefault(column);
    }

    /** Once, of a loss that the events do not prove. */
    void warn(String text) {
        if (warnings.add(text)) {
            LOG.warn("{}: {}", schema.name(), text);
        }
    }
}
