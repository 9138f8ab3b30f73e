// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import org.apache.spark.sql.connector.write.BatchWrite;
import org.apache.spark.sql.connector.write.SupportsDynamicOverwrite;
import org.apache.spark.sql.connector.write.SupportsOverwrite;
import org.apache.spark.sql.connector.write.Write;
import org.apache.spark.sql.connector.write.WriteBuilder;
import org.apache.spark.sql.connector.write.streaming.StreamingWrite;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.sources.Filter;
import org.apache.spark.sql.types.StructType;

/** Turns Spark's modes and the options into a {@link Job}: what it overwrites, and which sink it has. */
final class ChxaWrite implements SupportsOverwrite, SupportsDynamicOverwrite {
    private enum Mode { APPEND, TRUNCATE, DYNAMIC }

    private final Options options;
    private final StructType schema;
    private final String queryId;
    private Mode mode = Mode.APPEND;

    ChxaWrite(Options options, StructType schema, String queryId) {
        this.options = options;
        this.schema = schema;
        this.queryId = queryId;
    }

    @Override
    public WriteBuilder truncate() {
        mode = Mode.TRUNCATE;
        return this;
    }

    @Override
    public WriteBuilder overwriteDynamicPartitions() {
        mode = Mode.DYNAMIC;
        return this;
    }

    @Override
    public WriteBuilder overwrite(Filter[] filters) {
        throw new UnsupportedOperationException("chxa overwrites whole partitions, and takes no condition. Use "
            + "mode(\"overwrite\") with their ids in the option overwrite, or overwritePartitions()");
    }

    @Override
    public Write build() {
        Options.require(mode != Mode.APPEND || !options.has("overwrite"),
            "the option overwrite needs mode(\"overwrite\") or INSERT OVERWRITE. To append, remove or RESET it");
        Options.require(mode != Mode.APPEND || !"overwrite".equals(options.get("views")),
            "views=overwrite needs mode(\"overwrite\")");
        Options.require(mode != Mode.DYNAMIC || !"all".equals(options.get("overwrite")),
            "overwrite=all contradicts an overwrite of only the written partitions");
        // save() and insertInto() ask to truncate even if this is dynamic, and the whole table would go.
        String partitions = options.has(Options.OVERWRITE_MODE) ? options.get(Options.OVERWRITE_MODE)
            : SQLConf.get().getConfString("spark.sql.sources.partitionOverwriteMode");
        boolean isDynamic = mode == Mode.DYNAMIC || partitions.equalsIgnoreCase("dynamic");
        return new Write() {
            @Override
            public BatchWrite toBatch() {
                Sink sink = options.has("name") ? Sink.ofName(options) : null;
                Job job = new Job(options, schema, overwrite(isDynamic ? "written" : "all"), sink);
                job.rehearse();
                return job;
            }

            @Override
            public StreamingWrite toStreaming() {
                Options.require(!options.has("name"),
                    "a stream is known by its checkpoint: leave out the option name, or use foreachBatch");
                return new Job(options, schema, overwrite("all"), Sink.ofStream(options, queryId));
            }

            @Override
            public String toString() {
                return "chxa " + options.tableName();
            }
        };
    }

    /** Null: nothing. */
    private String overwrite(String byMode) {
        return mode == Mode.APPEND ? null : options.has("overwrite") ? options.get("overwrite") : byMode;
    }
}
