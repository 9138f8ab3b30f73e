// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.ClickHouseType;
import chxa.client.Route;
import chxa.client.TableSchema;
import java.math.BigInteger;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.errors.DataException;

/** The columns of a table that say which row a change event replaces, and whether it deletes it. Thread-safe. */
final class ChangeColumns {
    private static final String VERSION = "_version";
    private static final String DELETED = "is_deleted";
    private static final String LITERAL = "'(?:[^'\\\\]|\\\\.)*'";
    private static final String NAME = "(`[^`]+`|[\\w.]+)";
    private static final Pattern ENGINE =
        Pattern.compile("\\w*ReplacingMergeTree\\((?:" + LITERAL + ", )*" + NAME + "(?:, " + NAME + ")?\\)");

    private final String table;
    private final List<String> versions = new ArrayList<>(); // these get the position in the log
    private final String engineVersion; // the column that ClickHouse compares; null: the table has none
    private final boolean engineVersionHasDefault;
    private final String deleted; // null: the table has none
    private final SortingKey key;
    private final boolean isPartitioned;

    /** route: of a Distributed table, whose shards have the engine and the key; else null. */
    ChangeColumns(TableSchema schema, Route route) {
        table = schema.name();
        Map<String, ClickHouseType> columns = schema.columns();
        String clauses = route == null ? schema.engineFull() : route.engineFull();
        isPartitioned = clauses.contains(" PARTITION BY ");
        Matcher engine = ENGINE.matcher(clauses);
        engineVersion = engine.lookingAt() ? unquoted(engine.group(1)) : null;
        engineVersionHasDefault = schema.hasDefault(engineVersion);
        boolean hasBoth = engineVersion != null && engine.group(2) != null;
        if (columns.containsKey(VERSION)) {
            versions.add(VERSION);
        }
        if (hasBoth && Values.isInteger(columns.get(engineVersion))
            && (versions.isEmpty() || !engineVersionHasDefault)) {
            versions.add(engineVersion);
        }
        deleted = hasBoth && columns.containsKey(unquoted(engine.group(2))) ? unquoted(engine.group(2))
            : columns.containsKey(DELETED) ? DELETED : null;
        key = new SortingKey(schema, route);
    }

    List<Object> names() {
        return Arrays.asList(versions, engineVersion, deleted, isPartitioned, key.names());
    }

    private static String unquoted(String name) {
        return name.replace("`", "");
    }

    /**
     * The delete of the row that an update leaves behind under another sorting key; null if there is none.
     *
     * @param fields of the event's row, before {@link #fill}
     * @param before makes the fields of the old row
     */
    Map<String, Object> oldRow(Map<String, Object> fields, ChangeEvent event, Supplier<Map<String, Object>> before) {
        // A table that is sorted by its version is meant to keep every version.
        if (!event.isUpdate() || key.columns().contains(engineVersion) || key.columns().contains(VERSION)) {
            return null;
        }
        SortingKey.Move move = key.move(fields, event);
        if (move == SortingKey.Move.NO) {
            return null;
        }
        if (deleted == null && move == SortingKey.Move.YES) {
            throw new ConnectException("an update changes a column in the ORDER BY of " + table + ", which cannot "
                + "store the delete of the old row: add the column is_deleted UInt8");
        }
        if (deleted == null) {
            key.warn("an update may have changed the ORDER BY of its row, and the old row then stays. Add the column "
                + "is_deleted UInt8");
            return null;
        }
        // If the key is the same, the delete must lose against the new row. Between partitions, a tie is not enough.
        BigInteger version = move == SortingKey.Move.YES || !isPartitioned ? event.version()
            : event.version().subtract(BigInteger.ONE).max(BigInteger.ZERO);
        Map<String, Object> old = before.get();
        versions.stream().filter(name -> !fields.containsKey(name)).forEach(name -> old.put(name, version));
        old.put(deleted, 1);
        return old;
    }

    /** Adds the version and the mark of a delete to the fields of the event's row. */
    void fill(Map<String, Object> fields, ChangeEvent event) {
        if (fields.containsKey(deleted)) {
            throw new DataException("the source table has a column " + deleted + ", which the connector would "
                + "overwrite. Mark deletes in another column: ReplacingMergeTree(_version, _deleted)");
        }
        boolean sourceHasVersion = fields.containsKey(engineVersion);
        if (!event.isDelete()) {
            key.checkRow(fields, event);
        } else if (deleted != null) {
            key.checkDelete(fields, event, column -> versions.contains(column) || column.equals(deleted));
        }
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
            && event.hasValuesOnlyIn(key.columns())) {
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
