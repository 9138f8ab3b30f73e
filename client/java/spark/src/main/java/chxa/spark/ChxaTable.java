// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import java.util.EnumSet;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.spark.sql.connector.catalog.Column;
import org.apache.spark.sql.connector.catalog.SupportsWrite;
import org.apache.spark.sql.connector.catalog.TableCapability;
import org.apache.spark.sql.connector.write.LogicalWriteInfo;
import org.apache.spark.sql.connector.write.WriteBuilder;
import org.apache.spark.sql.types.StructType;

/** A table of ClickHouse that Spark can write to. */
final class ChxaTable implements SupportsWrite {
    private final Options options;
    private final StructType schema;

    /** Spark casts a batch to the schema, but not a stream. */
    ChxaTable(Options options, StructType schema) {
        this.options = options;
        this.schema = schema;
    }

    @Override
    public String name() {
        return options.tableName();
    }

    @Override
    @SuppressWarnings("deprecation") // abstract in Spark 3.5
    public StructType schema() {
        return schema;
    }

    /** Spark's own conversion would evaluate the defaults, and those of {@link SparkTypes#schemaOf} fail then. */
    @Override
    public Column[] columns() {
        return Stream.of(schema.fields())
            .map(field -> Column.create(field.name(), field.dataType(), field.nullable(), null,
                field.metadata().json()))
            .toArray(Column[]::new);
    }

    /** With OVERWRITE_BY_FILTER, so that the refusal is ours and names the way out. */
    @Override
    public Set<TableCapability> capabilities() {
        return EnumSet.of(TableCapability.BATCH_WRITE, TableCapability.STREAMING_WRITE, TableCapability.TRUNCATE,
            TableCapability.OVERWRITE_DYNAMIC, TableCapability.OVERWRITE_BY_FILTER);
    }

    @Override
    public WriteBuilder newWriteBuilder(LogicalWriteInfo info) {
        Options all = options.with(info.options());
        Options.require(all.tableName().equals(name()), "this write is for " + name() + ": leave out the option table");
        return new ChxaWrite(all, info.schema(), info.queryId());
    }

    @Override
    public String toString() {
        return "chxa " + name();
    }
}
