// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.ChxaException;
import chxa.client.TableSchema;
import java.io.UncheckedIOException;
import java.util.Map;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableProvider;
import org.apache.spark.sql.connector.expressions.Transform;
import org.apache.spark.sql.sources.DataSourceRegister;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;

/** {@code format("chxa")}. Its table has only the columns of the DataFrame, so the others get their defaults. */
public final class ChxaFormat implements TableProvider, DataSourceRegister {
    @Override
    public String shortName() {
        return "chxa";
    }

    /** Then Spark passes the DataFrame's columns to {@link #getTable}. */
    @Override
    public boolean supportsExternalMetadata() {
        return true;
    }

    @Override
    public StructType inferSchema(CaseInsensitiveStringMap options) {
        return SparkTypes.schemaOf(read(new Options(options)));
    }

    @Override
    public Table getTable(StructType schema, Transform[] partitioning, Map<String, String> properties) {
        Options options = new Options(properties);
        Options.require(partitioning.length == 0, "leave out partitionBy: ClickHouse's table has its own partitions");
        return new ChxaTable(options, Rows.castTargets(schema, read(options)));
    }

    private static TableSchema read(Options options) {
        try {
            return options.readTable();
        } catch (ChxaException e) {
            throw new UncheckedIOException(e.getMessage(), e);
        }
    }
}
