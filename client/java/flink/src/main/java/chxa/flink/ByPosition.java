// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.Batch;
import chxa.client.ClickHouseType;
import chxa.client.Insert;
import chxa.client.RowBinary;
import chxa.client.TableSchema;
import java.io.IOException;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.runtime.execution.SuppressRestartsException;

/**
 * Rows of a {@link RowEncoder}. In RowBinary it was written for certain types, and cannot follow a table that changes
 * them.
 *
 * @param <T> the records of the stream
 */
final class ByPosition<T> implements TableEncoder<T> {
    private static final long serialVersionUID = 1;

    private final RowEncoder<T> encoder;
    private transient Map<String, ClickHouseType> atStart; // the columns that it writes; null: not bound yet

    ByPosition(RowEncoder<T> encoder) {
        this.encoder = encoder;
    }

    @Override
    public void open(SerializationSchema.InitializationContext context) throws Exception {
        atStart = null;
        encoder.open(context);
    }

    /** A node may refuse all reads, and such a job has no need of them. */
    @Override
    public boolean needsTable() {
        return false;
    }

    @Override
    public Bound<T> bind(TableSchema table, ChxaSink.Builder<T> options) {
        if (table == null) {
            return bound(Insert.of(options.insert(), options.parameters), new RowBinary(), options);
        }
        if (!options.format.startsWith("RowBinary")) {
            List<String> names = options.allColumns();
            names.forEach(name -> column(table, name));
            return bound(Insert.of(options.insert(), options.parameters), new RowBinary(), options);
        }
        List<String> names = atStart == null ? options.allColumns() : List.copyOf(atStart.keySet());
        Insert insert = Insert.binary(table, names, options.parameters);
        Map<String, ClickHouseType> columns = new LinkedHashMap<>();
        insert.columns().forEach(name -> columns.put(name, column(table, name)));
        atStart = atStart == null ? columns : atStart;
        atStart.forEach((name, was) -> {
            if (!columns.get(name).readsBytesOf(was)) {
                throw new IllegalArgumentException("the column " + name + " was " + was
                    + " when the job started, and is " + columns.get(name)
                    + " now. Change the encoder, and restore the job");
            }
        });
        return options.format.equals("RowBinary") ? bound(insert.inBlocks(), RowBinary.checked(columns), options)
            : bound(Insert.of(table, insert.columns(), options.format, options.parameters), new RowBinary(), options);
    }

    private static ClickHouseType column(TableSchema table, String name) {
        if (!table.accepts(name)) {
            throw new IllegalArgumentException(table.name() + " has no column " + name + " that an INSERT may name");
        }
        return table.columns().get(name);
    }

    private Bound<T> bound(Insert insert, RowBinary row, ChxaSink.Builder<T> options) {
        boolean hasVersion = options.versionColumn != null;
        return new Bound<>() {
            @Override
            public Insert insert() {
                return insert;
            }

            @Override
            public void add(T record, long version, Batch<T> batch, T tag) throws IOException {
                row.clear();
                encoder.encode(record, row);
                try {
                    batch.add(hasVersion ? row.int64(version) : row, tag);
                } catch (IllegalStateException e) {
                    throw new SuppressRestartsException(e);
                }
            }
        };
    }
}
