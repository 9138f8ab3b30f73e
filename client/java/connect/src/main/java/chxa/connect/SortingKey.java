// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.Destination;
import chxa.client.SqlText;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.errors.DataException;

/**
 * Whether a change event reaches the row that it changes, in one ReplacingMergeTree. ClickHouse finds that row by the
 * table's ORDER BY, and the source by its primary key, and the two may differ. Thread-safe.
 *
 * <p>In a {@link chxa.client.Mirrors mirror}, an update that changes a column of ORDER BY, PARTITION BY or a view's
 * WHERE also deletes the old row. In other tables it does so only for a column before the primary key, as in (status,
 * id). If their ORDER BY has the version, or a column after the primary key, old rows stay.
 *
 * <p>These rules also apply to a view's target that gets the deletes. The task stops if an old row must be deleted
 * there while the view's source table keeps every event.
 */
final class SortingKey {
    private static final String ADVICE = ". In PostgreSQL, set REPLICA IDENTITY FULL on the table";
    private static final Pattern TTL = Pattern.compile(" TTL (.*?)(?: SETTINGS |$)");
    /** These rules do not remove every row that has expired. */
    private static final Pattern KEEPS_ROWS = Pattern.compile(" (TO DISK|TO VOLUME|RECOMPRESS|WHERE) ");

    final Destination destination;
    final boolean isMirror;
    private final List<Set<String>> elements = new ArrayList<>(); // of ORDER BY: the columns that each one names
    private final Set<String> columns = new LinkedHashSet<>(); // all of these
    private final Set<String> placing; // those, and a mirror's columns of PARTITION BY
    private final Set<String> bare; // the fields that are elements themselves
    private final Set<String> expiring = new LinkedHashSet<>(); // the columns by which a TTL removes rows

    /** Whether an update gives its row another key. KEPT: the table is a history, and keeps the old row. */
    enum Move { NO, KEPT, PERHAPS, YES }

    SortingKey(Destination destination, boolean isMirror) {
        this.isMirror = isMirror;
        this.destination = destination;
        Destination.Definition table = destination.table();
        SqlText.split(table.sortingKey()).forEach(element -> elements.add(table.namedIn(element)));
        elements.forEach(columns::addAll);
        placing = isMirror ? table.placingColumns() : columns;
        bare = fields(new HashSet<>(SqlText.elements(table.sortingKey())));
        Matcher ttl = TTL.matcher(table.clauses());
        if (ttl.find() && !ttl.group(1).contains(" GROUP BY ")) {
            SqlText.split(ttl.group(1)).stream().filter(rule -> !KEEPS_ROWS.matcher(rule).find())
                .forEach(rule -> expiring.addAll(table.namedIn(rule)));
        }
    }

    private Set<String> fields(Set<String> of) {
        return of.stream().map(destination::field).filter(Objects::nonNull)
            .collect(Collectors.toCollection(LinkedHashSet::new));
    }

    /** The fields that ORDER BY names, perhaps by other names. */
    Set<String> fields() {
        return fields(columns);
    }

    boolean isPartitioned() {
        return destination.table().clauses().contains(" PARTITION BY ");
    }

    /** Equal for two tables that treat events alike. */
    List<Object> names() {
        return List.of(destination.names(), elements, placing, bare, expiring, isPartitioned(), isMirror);
    }

    /** A view's target may also be a history, or have the latest row of each group. Then events go in as they are. */
    boolean isCopy(Map<String, Object> fields, ChangeEvent event, List<String> versions) {
        return isMirror || fields().stream().noneMatch(versions::contains) && !event.primaryKey().isEmpty()
            && destination.sources(columns, fields).equals(event.primaryKey());
    }

    /**
     * The columns that ORDER BY names only after all of the primary key. They help no search, so they may be there to
     * keep a row's versions apart. If the primary key is not known, these are the columns of the last expression.
     */
    private Set<String> behind(Set<String> primary) {
        Set<String> before = new LinkedHashSet<>();
        for (int i = 0; i < elements.size(); i++) {
            if (primary.isEmpty() ? i == elements.size() - 1 : fields(before).containsAll(primary)) {
                break;
            }
            before.addAll(elements.get(i));
        }
        return columns.stream().filter(column -> !before.contains(column)).collect(Collectors.toSet());
    }

    /** A row leaves a mirror when it no longer passes the WHERE of its view. The old row's delete still does. */
    private Set<String> selectors(Map<String, Object> fields) {
        return isMirror ? destination.selectors(fields) : Set.of();
    }

    Move move(Map<String, Object> fields, ChangeEvent update, List<String> versions) {
        if (!isMirror && fields().stream().anyMatch(versions::contains)) {
            return Move.KEPT;
        }
        if (update.before() == null) {
            return Move.NO;
        }
        Set<String> sources = destination.sources(placing, fields);
        sources.addAll(selectors(fields));
        sources.removeIf(field -> !update.changes(field));
        if (sources.isEmpty()) {
            return Move.NO;
        }
        if (!isMirror
            && destination.sources(behind(update.primaryKey()), fields).stream().anyMatch(sources::contains)) {
            return Move.KEPT;
        }
        return sources.stream().anyMatch(bare::contains) ? Move.YES : Move.PERHAPS;
    }

    /**
     * @param required the fields whose null becomes a zero
     * @param lacksOldRows whether the last update came without its old row
     * @throws DataException if the delete would hit another row, or expire before its own
     * @throws ConnectException if it would go into another partition, or not pass a view
     */
    void checkDelete(Map<String, Object> fields, ChangeEvent delete, Set<String> required, boolean lacksOldRows) {
        String owner = destination.isBehindView() ? destination.table().name() + "'s " : "the table's ";
        for (String field : fields()) {
            if (fields.get(field) == null && required.contains(field)) {
                throw new DataException("the delete lacks " + field + ", which is in " + owner + "ORDER BY" + ADVICE);
            }
        }
        Set<String> sorting = destination.sources(columns, fields);
        Set<String> needed = destination.sources(expiring, fields);
        needed.removeIf(field -> fields.get(field) == null && !required.contains(field));
        needed.addAll(sorting);
        for (String field : needed) {
            if (isNotLogged(field, delete, lacksOldRows)) {
                throw new DataException("the delete lacks " + field + ", on which " + owner + (sorting.contains(field)
                    ? "ORDER BY depends, so the row would stay" + ADVICE + ", or order by the primary key only"
                    : "TTL depends, so the delete would expire and the row would come back" + ADVICE));
            }
        }
        Set<String> partitioning = destination.sources(placing, fields);
        fields(placing).stream().filter(required::contains).forEach(partitioning::add); // the event may lack the field
        for (String field : partitioning) {
            if (fields.get(field) == null && required.contains(field) || isNotLogged(field, delete, lacksOldRows)) {
                throw new ConnectException("the delete lacks " + field + ", on which " + owner + "PARTITION BY "
                    + "depends, so the row would stay visible in its partition" + ADVICE + ", or partition by the "
                    + "primary key only. Then delete this record's row in ClickHouse, and skip the record");
            }
        }
        for (String field : selectors(fields)) {
            if (isNotLogged(field, delete, lacksOldRows)) {
                throw new ConnectException("the delete lacks " + field + ", on which a view's WHERE depends, so the "
                    + "row would stay in " + destination.table().name() + ADVICE + ". Then delete this record's row in "
                    + "ClickHouse, and skip the record");
            }
        }
    }

    /** By default, PostgreSQL logs only the primary key of a deleted row. */
    private boolean isNotLogged(String field, ChangeEvent delete, boolean lacksOldRows) {
        if (!delete.isOfPostgres()) {
            return false;
        }
        Set<String> primary = delete.fieldsOfKey();
        Set<String> logged = primary.isEmpty() ? fields() : primary;
        boolean isLeftOut = !primary.isEmpty() && lacksOldRows && delete.isPlaceholder(field);
        return !logged.contains(field) && (isLeftOut || delete.hasValuesOnlyIn(logged));
    }
}
