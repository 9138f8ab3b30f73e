// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.Batch;
import chxa.client.ClickHouseType;
import chxa.client.Insert;
import chxa.client.JsonRow;
import chxa.client.RowBinary;
import chxa.client.SqlType;
import chxa.client.TableSchema;
import java.io.IOException;
import java.time.DateTimeException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.StructType;

/**
 * Rows of a DataFrame for a table. Each field goes into the column of its name.
 *
 * <p>They travel as RowBinary if {@link BinaryValues} knows all their columns. Otherwise they travel as JSONEachRow,
 * like those of Flink's SQL, and ClickHouse parses them. Use by one thread.
 */
final class Rows {
    private final TableSchema table;
    private final List<Field> fields = new ArrayList<>();
    private final List<String> columns = new ArrayList<>();
    private final boolean isBinary;
    private final RowBinary binary = new RowBinary();
    private final JsonRow json;

    private static final class Field {
        private final String column;
        private final SparkValues.Getter getter;
        private final UnaryOperator<Object> convert;
        private final BinaryValues.Encoder encoder; // null: it has none

        Field(String column, DataType from, TableSchema table, Casts casts) {
            ClickHouseType type = SqlType.column(table, column);
            this.column = column;
            getter = SparkValues.getter(from);
            Conversion conversion = new Conversion(from, type, casts);
            convert = conversion.convert;
            encoder = table.nested(column) != null || conversion.hasWallClock() ? null : BinaryValues.of(type);
        }

        /** Returns the value, and encodes it unless {@code into} is null. */
        Object read(InternalRow row, int i, RowBinary into) {
            try {
                Object value = convert.apply(getter.get(row, i));
                if (into != null) {
                    encoder.encode(value, into);
                }
                return value;
            } catch (IllegalArgumentException | ArithmeticException | DateTimeException e) {
                throw new IllegalArgumentException("column " + column + ": " + e.getMessage(), e);
            }
        }
    }

    /** @throws IllegalArgumentException if the fields do not fit the table */
    Rows(StructType schema, TableSchema table, Casts casts) {
        this.table = table;
        List<String> names = match(schema, table);
        List<String> problems = new ArrayList<>();
        for (int i = 0; i < names.size(); i++) {
            String name = names.get(i);
            ClickHouseType column = SqlType.column(table, name);
            DataType type = schema.fields()[i].dataType();
            fields.add(new Field(name, type, table, casts));
            columns.addAll(SqlType.columnNames(table, name));
            if (fields.get(i).convert == null) {
                problems.add(name + ": " + type.sql() + " does not fit into " + column
                    + Advice.of(type, column, casts) + " (CANNOT_SAFELY_CAST)");
            }
        }
        requireNone(problems, table);
        isBinary = fields.stream().allMatch(field -> field.encoder != null);
        json = new JsonRow(table);
    }

    /** The column of each field: in the same case if it is there so, or else in any. */
    static List<String> match(StructType schema, TableSchema table) {
        List<String> names = new ArrayList<>();
        List<String> problems = new ArrayList<>();
        Set<String> taken = new HashSet<>();
        for (String field : schema.fieldNames()) {
            List<String> found = table.accepts(field) || table.isComputed(field) ? List.of(field)
                : table.columns().keySet().stream().filter(field::equalsIgnoreCase).collect(Collectors.toList());
            if (found.size() != 1) {
                problems.add(field + ": ClickHouse's table has no such column");
            } else if (table.isComputed(found.get(0))) {
                problems.add(field + ": ClickHouse computes this column; leave it out");
            } else if (!SqlType.columnNames(table, found.get(0)).stream().allMatch(taken::add)) {
                problems.add(field + ": another field fills this column, too");
            }
            names.addAll(found);
        }
        if (schema.fields().length == 0) {
            problems.add("they have no columns");
        }
        requireNone(problems, table);
        return names;
    }

    private static void requireNone(List<String> problems, TableSchema table) {
        Options.require(problems.isEmpty(), "The rows do not fit ClickHouse's " + table.name() + ":\n    "
            + String.join("\n    ", problems) + "\nIts columns are " + String.join(", ", table.columns().keySet()));
    }

    Insert insert(Map<String, String> parameters) {
        return isBinary ? Insert.binary(table, columns, parameters) : Insert.json(table, columns, parameters);
    }

    /** For a write that has no rows. */
    Insert emptyInsert(Map<String, String> parameters) {
        return Insert.of(table, columns, "TabSeparated", parameters);
    }

    /** @throws IllegalArgumentException if a value does not fit its column */
    void add(InternalRow row, Batch<Void> batch) throws IOException {
        if (isBinary) {
            for (int i = 0; i < fields.size(); i++) {
                fields.get(i).read(row, i, binary);
            }
            batch.add(binary, null);
        } else {
            json.open();
            for (int i = 0; i < fields.size(); i++) {
                json.put(fields.get(i).column, fields.get(i).read(row, i, null));
            }
            batch.add(json.end(), null);
        }
    }
}
