// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.Batch;
import chxa.client.ClickHouseType;
import chxa.client.Insert;
import chxa.client.SqlType;
import chxa.client.TableSchema;
import chxa.client.TypedRows;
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
 * <p>Use by one thread.
 */
final class Rows {
    /** The types whose bytes follow from a value alone. ClickHouse never has to parse a row that has only these. */
    private static final String PLAIN_TYPES =
        "Nullable|Array|Map|Tuple|Bool|U?Int[0-9]+|Float[0-9]+|Decimal|(Fixed)?String|Date(32|Time|Time64)?";

    private final TableSchema table;
    private final List<Field> fields = new ArrayList<>();
    private final List<String> columns = new ArrayList<>();
    private TypedRows encoder; // null before newBatch

    private static final class Field {
        private final String column;
        private final SparkValues.Getter getter;
        private final UnaryOperator<Object> convert;
        private final boolean isPlain;

        Field(String column, DataType from, TableSchema table, Casts casts) {
            ClickHouseType type = SqlType.column(table, column);
            this.column = column;
            getter = SparkValues.getter(from);
            Conversion conversion = new Conversion(from, type, casts);
            convert = conversion.convert;
            isPlain = table.nested(column) == null && !conversion.hasWallClock() && isPlain(type);
        }

        private static boolean isPlain(ClickHouseType type) {
            return type.name().matches(PLAIN_TYPES) && type.types().stream().allMatch(Field::isPlain)
                && !(type.name().equals("Tuple") && type.types().isEmpty());
        }

        Object read(InternalRow row, int i) {
            try {
                return convert.apply(getter.get(row, i));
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

    /** The batch for {@link #add}. */
    Batch<Void> newBatch(Map<String, String> parameters) {
        encoder = new TypedRows(table, columns, parameters,
            fields.stream().allMatch(field -> field.isPlain) ? TypedRows.Mode.BINARY_ONLY : TypedRows.Mode.COMPLETE);
        return new Batch<>(encoder.insert());
    }

    /** For a write that has no rows. */
    Insert emptyInsert(Map<String, String> parameters) {
        return Insert.of(table, columns, "TabSeparated", parameters);
    }

    /** @throws IllegalArgumentException if a value does not fit its column */
    void add(InternalRow row, Batch<Void> batch) {
        encoder.add(put -> {
            for (int i = 0; i < fields.size(); i++) {
                put.accept(fields.get(i).column, fields.get(i).read(row, i));
            }
        }, batch, null);
    }
}
