// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.ClickHouseType;
import chxa.client.Route;
import chxa.client.TableSchema;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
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
        Pattern.compile("\\w*ReplacingMergeTree\\((?:" + LITERAL + ", )*" + NAME + ", " + NAME + "\\)");
    /** A name before a bracket is a function's. */
    private static final Pattern KEY_WORD = Pattern.compile(LITERAL + "|\\w+\\(|" + NAME);

    private final String table;
    private final String version; // null: the table has none
    private final String deleted; // likewise
    private final List<String> key = new ArrayList<>(); // without these, a delete would hit another row

    /** route: of a Distributed table, whose shards have the engine and the key; else null. */
    ChangeColumns(TableSchema schema, Route route) {
        table = schema.name();
        Map<String, ClickHouseType> columns = schema.columns();
        Matcher engine = ENGINE.matcher(route == null ? schema.engineFull() : route.engineFull());
        boolean hasBoth = engine.lookingAt();
        String engineVersion = hasBoth ? unquoted(engine.group(1)) : null;
        version = columns.containsKey(VERSION) ? VERSION
            : Values.isInteger(columns.get(engineVersion)) ? engineVersion : null;
        deleted = hasBoth && columns.containsKey(unquoted(engine.group(2))) ? unquoted(engine.group(2))
            : columns.containsKey(DELETED) ? DELETED : null;
        Matcher words = KEY_WORD.matcher(route == null ? schema.sortingKey() : route.sortingKey());
        boolean replaces = (route == null ? schema.engine() : route.engine()).endsWith("ReplacingMergeTree");
        while (replaces && words.find()) {
            String name = words.group(1) == null ? null : unquoted(words.group(1));
            if (columns.containsKey(name) && !columns.get(name).name().equals("Nullable") && !schema.hasDefault(name)) {
                key.add(name);
            }
        }
    }

    List<Object> names() {
        return Arrays.asList(version, deleted, key);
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
        if (version != null) {
            fields.putIfAbsent(version, event.version()); // the source may have a version of its own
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
    }
}
