// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.Batch;
import chxa.client.ClickHouseType;
import chxa.client.Insert;
import chxa.client.SqlType;
import chxa.client.TableSchema;
import chxa.client.TypedRows;
import java.util.ArrayList;
import java.util.List;
import java.util.function.BiConsumer;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.types.RowKind;

/** Rows of a table in Flink's SQL. Each field goes into the column of its name. */
final class SqlRows implements TableEncoder<RowData> {
    private static final long serialVersionUID = 1;

    private final RowType type;
    private final int[] fields; // those that are written
    private final String deletedColumn; // null: inserts only
    private final boolean nullIsDefault;

    SqlRows(RowType type, int[] fields, String deletedColumn, boolean nullIsDefault) {
        this.type = type;
        this.fields = fields;
        this.deletedColumn = deletedColumn;
        this.nullIsDefault = nullIsDefault;
    }

    private static final class Field {
        private final String name;
        private final RowData.FieldGetter getter;
        private final UnaryOperator<Object> convert;

        Field(String name, RowData.FieldGetter getter, UnaryOperator<Object> convert) {
            this.name = name;
            this.getter = getter;
            this.convert = convert;
        }

        Object of(RowData record) {
            try {
                return convert.apply(getter.getFieldOrNull(record));
            } catch (IllegalArgumentException e) {
                throw new IllegalArgumentException("column " + name + ": " + e.getMessage(), e);
            }
        }
    }

    @Override
    public Bound<RowData> bind(TableSchema table, ChxaSink.Builder<RowData> options) {
        List<String> own = Stream.concat(Stream.ofNullable(deletedColumn), Stream.ofNullable(options.versionColumn))
            .collect(Collectors.toList());
        List<Field> written = match(table, own);
        List<String> columns = new ArrayList<>();
        written.forEach(field -> columns.addAll(SqlType.columnNames(table, field.name)));
        columns.addAll(own);
        TypedRows rows = new TypedRows(table, columns, options.parameters,
            nullIsDefault ? TypedRows.Mode.WITH_DEFAULTS : TypedRows.Mode.COMPLETE);
        return new Bound<>() {
            @Override
            public Insert insert() {
                return rows.insert();
            }

            @Override
            public void add(RowData record, long version, Batch<RowData> batch, RowData tag) {
                rows.add(put -> read(record, version, put), batch, tag);
            }

            private void read(RowData record, long version, BiConsumer<String, Object> put) {
                for (Field field : written) {
                    put.accept(field.name, field.of(record));
                }
                if (deletedColumn != null) {
                    // Behind a filter, an update that no longer passes it comes as UPDATE_BEFORE alone.
                    boolean isGone = record.getRowKind() == RowKind.DELETE
                        || record.getRowKind() == RowKind.UPDATE_BEFORE;
                    put.accept(deletedColumn, isGone ? 1 : 0);
                    put.accept(options.versionColumn, version);
                }
            }
        };
    }

    /** Compares the two tables. The sink fills its own columns, so no field may have their names. */
    private List<Field> match(TableSchema table, List<String> own) {
        List<Field> written = new ArrayList<>();
        List<String> problems = new ArrayList<>();
        boolean hasNulls = false;
        for (int i : fields) {
            String name = type.getFieldNames().get(i);
            LogicalType field = type.getTypeAt(i);
            ClickHouseType column = own.contains(name) ? null : SqlType.column(table, name);
            UnaryOperator<Object> convert = column == null ? null : SqlValues.of(field).into(column, nullIsDefault);
            if (column == null) {
                problems.add(name + ": ClickHouse's table has no such column");
            } else if (convert == null) {
                problems.add(name + ": " + field.copy(true) + " does not fit into " + column);
            } else if (field.isNullable() && !nullIsDefault && !SqlType.isNullable(column)) {
                problems.add(name + ": is nullable here, and " + column + " in ClickHouse");
                hasNulls = true;
            }
            written.add(new Field(name, RowData.createFieldGetter(field, i), convert));
        }
        if (!problems.isEmpty()) {
            throw new IllegalArgumentException(
                "The table does not fit ClickHouse's " + table.name() + ":\n    " + String.join("\n    ", problems)
                + (hasNulls ? "\nWith 'sink.nulls' = 'default', a NULL becomes the column's default." : "")
                + "\nThese columns do:\n    "
                + table.columns()
                      .entrySet()
                      .stream()
                      .filter(column -> !own.contains(column.getKey()))
                      .map(SqlTypes::definition)
                      .collect(Collectors.joining(",\n    ")));
        }
        return written;
    }
}
