// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * Warns of each table in which {@code FINAL} may not show the source. That is promised for one shape: a
 * ReplacingMergeTree with the connector's version and mark of a delete, whose ORDER BY is just the primary key, whose
 * PARTITION BY names no other column, and which has no TTL. Other tables get their events all the same. Thread-safe.
 */
public final class FinalPromise {
    private static final Pattern PARTITION_BY = Pattern.compile(" PARTITION BY (.*?) (?:PRIMARY KEY|ORDER BY) ");

    private final String table;
    private final List<Destination> judged = new ArrayList<>();
    private final Set<String> unknown;
    private final List<String> versions;
    private final String deleted;
    private final Consumer<String> log;
    private final Set<Set<String>> seenKeys = ConcurrentHashMap.newKeySet(); // several topics may fill one table
    private final Set<String> warned = ConcurrentHashMap.newKeySet();

    /**
     * The connectors for Flink and Kafka Connect share it, so that they warn alike.
     *
     * @param versions the fields that the connector fills with a version, unless the source has them
     * @param deleted the field that marks a delete; null: there is none
     * @param log gets the warnings
     */
    public FinalPromise(Destinations destinations, List<String> versions, String deleted, Consumer<String> log) {
        this.versions = new ArrayList<>(versions); // which may be asked for null
        this.log = log;
        this.deleted = deleted;
        table = destinations.all().get(0).table.name;
        unknown = destinations.unknown;
        for (Destination one : destinations.all()) {
            String engine = one.table.engine;
            if (one.isBehindView ? engine.endsWith("ReplacingMergeTree") : engine.endsWith("MergeTree")) {
                judged.add(one);
            }
        }
    }

    /** Equal for two that give the same warnings. */
    public List<Object> names() {
        return List.of(unknown, judged.stream().map(one -> Arrays.asList(one.names(), one.table.version(),
            one.table.mark(), one.table.sortingKey, partitionColumns(one.table), one.table.hasTtl))
            .collect(Collectors.toList()));
    }

    private static Set<String> partitionColumns(Destination.Definition of) {
        Matcher clause = PARTITION_BY.matcher(of.clauses());
        return clause.find() ? of.namedIn(clause.group(1)) : Set.of();
    }

    /**
     * Judges the tables at the first event with this primary key.
     *
     * @param fields of the source's row
     */
    public void warnOnce(Set<String> primaryKey, Set<String> fields) {
        if (!seenKeys.add(primaryKey)) {
            return;
        }
        for (Destination one : judged) {
            warn(one.table.name, firstOutside(one, primaryKey, fields));
        }
        unknown.stream().findFirst().ifPresent(why -> warn("the tables that " + table + " fills", why));
    }

    private void warn(String where, String why) {
        if (why != null && warned.add(where)) {
            log.accept("FINAL may not show the source in " + where + ": " + why
                + ". See \"Mirror a database\" in chxa's manual");
        }
    }

    /** Returns the first clause of the table that is outside of the promise, in words; null if there is none. */
    private String firstOutside(Destination one, Set<String> primaryKey, Set<String> fields) {
        Destination.Definition its = one.table;
        String version = its.mark() == null ? null : one.field(its.version());
        if (!versions.contains(version) || fields.contains(version) || deleted == null
            || !deleted.equals(one.field(its.mark()))) {
            return "its ENGINE is not a ReplacingMergeTree with the connector's version and mark of a delete";
        }
        if (primaryKey.isEmpty()) {
            return "its ORDER BY cannot be compared with the primary key, because the record's key names no fields";
        }
        Set<String> sorting = SqlText.elements(its.sortingKey).stream().map(one::field).collect(Collectors.toSet());
        if (!sorting.equals(primaryKey)) {
            return "its ORDER BY is not just the primary key " + primaryKey;
        }
        if (!partitionColumns(its).stream().map(one::field).allMatch(sorting::contains)) {
            return "its PARTITION BY names a column outside of the primary key " + primaryKey;
        }
        if (its.hasTtl) {
            return "it has a TTL";
        }
        return one.isSelective() ? "its view has a WHERE, or writes into a Distributed table" : null;
    }
}
