// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.ClickHouseType;
import chxa.client.Route;
import chxa.client.TableSchema;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.errors.DataException;

/** The columns of a table that say which row a change event replaces, and whether it deletes it. Immutable. */
final class ChangeColumns {
    private static final String VERSION = "_version";
    private static final String DELETED = "is_deleted";
    private static final String LITERAL = "'(?:[^'\\\\]|\\\\.)*'";
    private static final String NAME = "(`[^`]+`|[\\w.]+)";
    private static final Pattern ENGINE =
        Pattern.compile("\\w*ReplacingMergeTree\\((?:" + LITERAL + ", )*" + NAME + "(?:, " + NAME + ")?\\)");
    /** A name before a bracket is a function's. */
    private static final Pattern KEY_WORD = Pattern.compile(LITERAL + "|\\w+\\(|" + NAME);

    private final String table;
    private final List<String> versions = new ArrayList<>(); // these get the position in the log
    private final String engineVersion; // the column that ClickHouse compares; null: the table has none
    private final boolean engineVersionHasDefault;
    private final String deleted; // null: the table has none
    private final Set<String> sorted = new HashSet<>(); // the columns in ORDER BY
    private final List<String> key = new ArrayList<>(); // without these, a delete would hit another row

    /** route: of a Distributed table, whose shards have the engine and the key; else null. */
    ChangeColumns(TableSchema schema, Route route) {
        table = schema.name();
        Map<String, ClickHouseType> columns = schema.columns();
        Matcher engine = ENGINE.matcher(route == null ? schema.engineFull() : route.engineFull());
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
        Matcher words = KEY_WORD.matcher(route == null ? schema.sortingKey() : route.sortingKey());
        boolean replaces = (route == null ? schema.engine() : route.engine()).endsWith("ReplacingMergeTree");
        while (replaces && words.find()) {
            String name = words.group(1) == null ? null : unquoted(words.group(1));
            sorted.add(name);
            if (columns.containsKey(name) && !columns.get(name).name().equals("Nullable") && !schema.hasDefault(name)) {
                key.add(name);
            }
        }
    }

    List<Object> names() {
        return Arrays.asList(versions, engineVersion, deleted, sorted, key);
    }

    private static String unquoted(String name) {
        return name.replace("`", "");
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
        for (String column : key) {
            if (event.isDelete() && fields.get(column) == null) {
                throw new DataException("the delete lacks " + column + ", which is in the table's ORDER BY. In "
                    + "PostgreSQL, set REPLICA IDENTITY FULL on the table");
            }
        }
        if (event.isDelete() && sourceHasVersion && isOldest(fields.get(engineVersion))
            && event.hasValuesOnlyIn(sorted)) {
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
