// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.SqlType;
import chxa.client.TableSchema;
import java.util.EnumSet;
import java.util.HashSet;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.connector.catalog.Column;
import org.apache.spark.sql.connector.catalog.SupportsWrite;
import org.apache.spark.sql.connector.catalog.TableCapability;
import org.apache.spark.sql.connector.write.LogicalWriteInfo;
import org.apache.spark.sql.connector.write.Write;
import org.apache.spark.sql.connector.write.WriteBuilder;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;

/** A table of ClickHouse that Spark can write to. */
final class ChxaTable implements SupportsWrite {
    private final Options options;
    private final TableSchema table;
    private final StructType schema;
    private final CatalogOptions catalog; // null: it is the format's

    ChxaTable(Options options, TableSchema table, StructType schema, CatalogOptions catalog) {
        this.options = options;
        this.table = table;
        this.schema = schema;
        this.catalog = catalog;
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

    /**
     * With OVERWRITE_BY_FILTER, so that the refusal is ours and names the way out. With ACCEPT_ANY_SCHEMA, the rows
     * arrive as they are: see {@link Casts}.
     */
    @Override
    public Set<TableCapability> capabilities() {
        return EnumSet.of(TableCapability.BATCH_WRITE, TableCapability.STREAMING_WRITE, TableCapability.TRUNCATE,
            TableCapability.OVERWRITE_DYNAMIC, TableCapability.OVERWRITE_BY_FILTER, TableCapability.ACCEPT_ANY_SCHEMA);
    }

    @Override
    public WriteBuilder newWriteBuilder(LogicalWriteInfo info) {
        SQLConf session = SQLConf.get();
        Options all = catalog == null ? options.with(info.options()) : catalog.forWrite(session, info.options());
        Options.require(all.tableName().equals(name()), "this write is for " + name() + ": leave out the option table");
        return new ChxaWrite(this, all, info, session);
    }

    /** False: the write comes from {@code save()} or {@code start()}. */
    boolean isInCatalog() {
        return catalog != null;
    }

    void requireCurrentOptions(SQLConf session, LogicalWriteInfo info, boolean overwrites) {
        if (catalog != null) {
            catalog.requireCurrent(session, info.options(), overwrites);
        }
    }

    /** Before an overwrite that goes by Spark's mode alone. */
    void requireNoLostOverwrite() {
        if (catalog != null) {
            catalog.requireNoneElsewhere();
        }
    }

    /**
     * The fields of a batch, under the names of the columns that they fill.
     *
     * @throws IllegalArgumentException if they do not fit
     */
    StructType fieldsOf(Write write, StructType given, Casts casts) {
        StructType fields = given;
        if (catalog != null) {
            V2WriteCommand statement = Execution.statementOf(write);
            fields = statement.isByName() ? complete(Execution.fieldsOf(statement)) : byPosition(given);
        }
        new Rows(fields, table, casts); // a wrong type fails the job before its first stage
        return fields;
    }

    private StructType byPosition(StructType given) {
        String[] names = schema.fieldNames();
        Options.require(given.size() == names.length, "the rows have " + given.size() + " columns, but " + name()
            + " has " + names.length + ": " + String.join(", ", names));
        StructType named = new StructType();
        for (int i = 0; i < names.length; i++) {
            named = named.add(names[i], given.fields()[i].dataType());
        }
        return named;
    }

    /** As in Spark's own tables, a statement may leave out only columns that are NULL then. */
    private StructType complete(StructType given) {
        Set<String> filled = new HashSet<>();
        Rows.match(given, table).forEach(field -> filled.addAll(SqlType.columnNames(table, field)));
        for (StructField column : schema.fields()) {
            Options.require(filled.contains(column.name()) || column.nullable() && !table.hasDefault(column.name()),
                "the rows lack the column " + column.name() + " of " + name()
                    + ". Give a value, or use the format chxa if ClickHouse has a default that suits you");
        }
        return given;
    }

    @Override
    public String toString() {
        return "chxa " + name();
    }
}
