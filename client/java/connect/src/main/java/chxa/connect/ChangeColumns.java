// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.ClickHouseType;
import chxa.client.Destination;
import chxa.client.Destinations;
import chxa.client.Mirrors;
import chxa.client.TableSchema;
import java.math.BigInteger;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.errors.DataException;

/** The columns of a table that say which row a change event replaces, and whether it deletes it. Thread-safe. */
final class ChangeColumns {
    private static final String VERSION = "_version";
    private static final String DELETED = "is_deleted";

    private final String table;
    private final List<String> versions = new ArrayList<>(); // these get the position in the log
    private final String engineVersion; // the column that ClickHouse compares; null: the table has none
    private final boolean engineVersionHasDefault;
    private final String deleted; // null: the table has none
    private final boolean isLog; // it stores a delete as one more row
    private final Set<String> required = new HashSet<>(); // fields of the source whose null becomes a zero
    private final List<SortingKey> keys = new ArrayList<>(); // of the tables that replace rows and get the deletes
    private final Mirrors mirrors;
    private final Set<String> immutable;
    private final Set<List<Object>> checked = ConcurrentHashMap.newKeySet(); // kinds of events that suit the mirrors
    private volatile boolean lacksOldRows; // the last update came without one

    ChangeColumns(TableSchema schema, Destinations destinations, Set<String> immutable) {
        this.immutable = immutable;
        table = schema.name();
        Map<String, ClickHouseType> columns = schema.columns();
        Destination.Definition stored = destinations.all().get(schema.isDistributed() ? 1 : 0).table();
        isLog = !stored.engine().matches(".*ReplacingMergeTree|Null");
        engineVersion = stored.version();
        engineVersionHasDefault = schema.hasDefault(engineVersion);
        boolean hasBoth = stored.mark() != null;
        if (columns.containsKey(VERSION)) {
            versions.add(VERSION);
        }
        if (hasBoth && Values.isInteger(columns.get(engineVersion))
            && (versions.isEmpty() || !engineVersionHasDefault)) {
            versions.add(engineVersion);
        }
        deleted = hasBoth && columns.containsKey(stored.mark()) ? stored.mark()
            : columns.containsKey(DELETED) ? DELETED : null;
        columns.forEach((name, type) -> {
            if (!type.name().equals("Nullable") && !schema.hasDefault(name) && !versions.contains(name)
                && !name.equals(deleted)) {
                required.add(name);
            }
        });
        mirrors = new Mirrors(destinations, versions, deleted);
        for (Destination one : destinations.all()) {
            if (one.table().engine().endsWith("ReplacingMergeTree")
                && (!one.isBehindView() || deleted != null && one.gets(deleted))) {
                keys.add(new SortingKey(one, mirrors.all().contains(one)));
            }
        }
    }

    List<Object> names() {
        return Arrays.asList(versions, engineVersion, deleted, isLog,
            keys.stream().map(SortingKey::names).collect(Collectors.toList()));
    }

    /**
     * Checks that the event reaches its row in each table that is a copy of the source. Returns the delete of the row
     * that an update leaves behind under another sorting key or in another partition; null if there is none.
     *
     * @param fields of the event's row, before {@link #fill}
     * @param before makes the fields of the old row
     */
    Map<String, Object> reach(Map<String, Object> fields, ChangeEvent event, Supplier<Map<String, Object>> before) {
        checkMirrors(fields.keySet(), event);
        if (!event.isUpdate() && !event.isDelete()) {
            return null;
        }
        List<SortingKey> copies = new ArrayList<>(keys);
        copies.removeIf(key -> key.destination.isBehindView() && !key.isCopy(fields, event, versionFields()));
        if (event.isDelete()) {
            if (deleted != null) {
                copies.forEach(key -> key.checkDelete(fields, event, required, lacksOldRows));
            }
            return null;
        }
        lacksOldRows = event.before() == null;
        return oldRow(fields, event, before, copies);
    }

    /** Stops the task, and does not just refuse the record, because most records after it would fail too. */
    private void checkMirrors(Set<String> fields, ChangeEvent event) {
        boolean hasOldRow = !event.isUpdate() || event.before() != null;
        List<Object> kind = List.of(event.primaryKey(), hasOldRow); // several topics may fill one table
        if (mirrors.all().isEmpty() || checked.contains(kind)) {
            return;
        }
        try {
            mirrors.check(event.primaryKey().isEmpty() ? declaredKey() : event.primaryKey(), fields, immutable,
                hasOldRow, ChangeColumns::option);
        } catch (IllegalArgumentException e) {
            throw new ConnectException(hasOldRow ? e.getMessage() : "the update lacks its old row, which PostgreSQL "
                + "logs only with REPLICA IDENTITY FULL. " + e.getMessage(), e);
        }
        checked.add(kind);
    }

    /** Stands in for the key of records that name none: the columns of ORDER BY that never change. */
    private Set<String> declaredKey() {
        Set<String> sorting = keys.stream().filter(key -> key.isMirror).findFirst().orElseThrow().fields();
        Set<String> declared = sorting.stream().filter(immutable::contains).collect(Collectors.toSet());
        if (declared.isEmpty()) {
            throw new ConnectException("the record's key names no fields of its row, so the connector cannot check "
                + "that ORDER BY has the source's primary key. Keep Debezium's key as it is. Or, if " + sorting
                + " identifies a row and never changes, set " + option(sorting));
        }
        return declared;
    }

    private static String option(Set<String> columns) {
        return Options.IMMUTABLE_COLUMNS + "=" + String.join(",", columns);
    }

    /** A table that is sorted by one of these is meant to keep every version. */
    private List<String> versionFields() {
        return Arrays.asList(engineVersion, VERSION);
    }

    private Map<String, Object> oldRow(Map<String, Object> fields, ChangeEvent update,
        Supplier<Map<String, Object>> before, List<SortingKey> copies) {
        boolean mayMove = false;
        SortingKey moved = null; // its old row must be deleted
        boolean keepsAll = isLog;
        boolean mayTie = false;
        SortingKey crossing = null; // its row may go into another partition, under the same ORDER BY
        for (SortingKey key : copies) {
            SortingKey.Move move = key.move(fields, update, versionFields());
            mayMove |= move == SortingKey.Move.YES || move == SortingKey.Move.PERHAPS;
            if (move == SortingKey.Move.YES || move == SortingKey.Move.PERHAPS && key.isMirror) {
                moved = key;
            }
            if (move == SortingKey.Move.PERHAPS && key.isMirror && key.isPartitioned()) {
                crossing = key;
            }
            keepsAll |= move == SortingKey.Move.KEPT;
            mayTie |= move != SortingKey.Move.YES && key.isPartitioned();
        }
        if (!mayMove || moved == null && (deleted == null || keepsAll)) {
            return null;
        }
        if (deleted == null || keepsAll) {
            throw cannotDelete(moved, keepsAll ? "it keeps every event. Sort, partition and filter the view's target "
                + "by the primary key only" : "add the column is_deleted UInt8");
        }
        if (crossing != null && update.version().signum() == 0 && !fields.containsKey(engineVersion)) {
            throw cannotDelete(crossing, "the event has no position in the source's log, so the delete could hide the "
                + "new row. Partition by the primary key only");
        }
        // If the key is the same, the delete must lose against the new row. Between partitions, a tie is not enough.
        BigInteger version = mayTie ? update.version().subtract(BigInteger.ONE).max(BigInteger.ZERO) : update.version();
        Map<String, Object> old = before.get();
        versions.stream().filter(name -> !fields.containsKey(name)).forEach(name -> old.put(name, version));
        old.put(deleted, 1);
        return old;
    }

    private ConnectException cannotDelete(SortingKey moved, String why) {
        return new ConnectException("an update changes a column of ORDER BY, PARTITION BY or a view's WHERE for "
            + moved.destination.table().name() + ", and " + table + " cannot store the delete of the old row: " + why);
    }

    /** Adds the version and the mark of a delete to the fields of the event's row. */
    void fill(Map<String, Object> fields, ChangeEvent event) {
        if (fields.containsKey(deleted)) {
            throw new DataException("the source table has a column " + deleted + ", which the connector would "
                + "overwrite. Mark deletes in another column: ReplacingMergeTree(_version, _deleted)");
        }
        boolean sourceHasVersion = fields.containsKey(engineVersion);
        for (String version : versions) {
            // The source may have a version of its own. Its null must stay below the numbers that follow it.
            if (!fields.containsKey(version) || event.isDelete()) {
                fields.putIfAbsent(version, event.version());
            }
        }
        if (deleted != null) {
            fields.put(deleted, event.isDelete() ? 1 : 0);
        } else if (event.isDelete()) {
            throw new ConnectException(table + " cannot store a delete: add the column is_deleted UInt8");
        }
        if (event.isDelete() && sourceHasVersion && isOldest(fields.get(engineVersion))
            && event.hasValuesOnlyIn(keys.get(0).fields())) {
            throw new DataException("the delete lacks " + engineVersion + ", which is the version in the table's "
                + "engine, so the row would stay. In PostgreSQL, set REPLICA IDENTITY FULL on the table, or use "
                + "ReplacingMergeTree(_version, is_deleted)");
        }
    }

    /** Whether ClickHouse would store the version 0 for this value. */
    private boolean isOldest(Object version) {
        return version == null ? !engineVersionHasDefault : ChangeEvent.isZero(version);
    }
}
