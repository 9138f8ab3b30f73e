// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.Collectors;

/**
 * Checks that a change replaces its row, and no other, in each mirror that it reaches. Immutable.
 *
 * <p>A mirror is a ReplacingMergeTree whose engine names the mark of a delete, and which gets the deletes: the INSERT's
 * table, the table of its shards, or the target of a view. ClickHouse finds the old row there by ORDER BY and PARTITION
 * BY, whereas the source finds it by its primary key. A table that is sorted by its version is a history, not a mirror.
 */
public final class Mirrors {
    private final List<Destination> mirrors = new ArrayList<>();
    private final Set<String> withoutDefault; // the columns that only a field of the source can fill

    /**
     * @param versions the fields that the sink fills with a version
     * @param deleted the field that marks a delete; null: there is none
     */
    public Mirrors(Destinations destinations, Collection<String> versions, String deleted) {
        for (Destination one : destinations.all()) {
            boolean getsDeletes = one.table.mark() != null && deleted != null && one.gets(deleted);
            if (getsDeletes && !one.table.namedIn(one.table.sortingKey).contains(one.table.version())) {
                mirrors.add(one);
            }
        }
        Destination.Definition first = destinations.all().get(0).table;
        withoutDefault = new LinkedHashSet<>(first.ordinary);
        withoutDefault.removeAll(first.expressions.keySet());
        withoutDefault.removeAll(versions);
        withoutDefault.remove(deleted);
    }

    /** The tables that are mirrors. */
    public List<Destination> all() {
        return List.copyOf(mirrors);
    }

    /**
     * Refuses a mirror whose ORDER BY lacks a column of the key. Also refuses one whose ORDER BY, PARTITION BY or
     * view's WHERE depends on a value outside the key, unless that never changes, or the sink deletes the old row.
     *
     * @param key the fields of the source's primary key
     * @param fields all fields of the source's rows
     * @param immutable the names that the user has declared to never change
     * @param hasOldRows whether the sink knows the old value of each field, and deletes the old row
     * @param option writes the sink's option for such names, ready to paste
     * @throws IllegalArgumentException with the cause and the way out
     */
    public void check(Set<String> key, Set<String> fields, Set<String> immutable, boolean hasOldRows,
        Function<Set<String>, String> option) {
        Map<String, Object> row = new HashMap<>();
        withoutDefault.forEach(column -> row.put(column, 1));
        fields.forEach(field -> row.put(field, 1));
        Set<String> outside = new LinkedHashSet<>();
        Set<String> tables = new LinkedHashSet<>();
        for (Destination mirror : mirrors) {
            requireKey(mirror, key, row);
            Set<String> unknown = new LinkedHashSet<>(hasOldRows ? Set.of() : mirror.selectors(row));
            for (String column : mirror.table.placingColumns()) {
                Set<String> sources = mirror.sources(Set.of(column), row);
                // No event has the old value of a column that the server or the sink fills, as with DEFAULT now().
                unknown.addAll(sources.isEmpty() ? Set.of(column) : hasOldRows ? Set.of() : sources);
            }
            unknown.removeAll(key);
            unknown.removeAll(immutable);
            if (!unknown.isEmpty()) {
                outside.addAll(unknown);
                tables.add(mirror.table.name);
            }
        }
        if (!outside.isEmpty()) {
            Set<String> all = new LinkedHashSet<>(immutable);
            all.addAll(outside);
            throw new IllegalArgumentException("ORDER BY, PARTITION BY or a view's WHERE for "
                + String.join(" and ", tables) + " depends on " + outside + ", outside the primary key " + key
                + ", so an update could leave the old row visible. Use only the primary key there. Or, if these "
                + "columns never change, set " + option.apply(all));
        }
    }

    /** An expression such as intDiv(id, 10) is not enough. A view may compute the column, as to change its type. */
    private static void requireKey(Destination mirror, Set<String> key, Map<String, Object> row) {
        Set<String> bare = Set.copyOf(SqlText.elements(mirror.table.sortingKey));
        Set<String> sorted = mirror.isBehindView ? mirror.sources(bare, row)
            : bare.stream().map(mirror::field).collect(Collectors.toSet());
        if (!sorted.containsAll(key)) {
            throw new IllegalArgumentException("ORDER BY of " + mirror.table.name + " lacks a column of the primary "
                + "key " + key + ", so one row of the source could replace another. Add the key to it. To keep only "
                + "the latest row of each group, leave " + mirror.table.mark() + " out of the engine's arguments");
        }
    }
}
