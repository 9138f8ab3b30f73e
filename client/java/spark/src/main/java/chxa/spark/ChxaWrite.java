// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import org.apache.spark.sql.connector.write.BatchWrite;
import org.apache.spark.sql.connector.write.LogicalWriteInfo;
import org.apache.spark.sql.connector.write.SupportsDynamicOverwrite;
import org.apache.spark.sql.connector.write.SupportsOverwrite;
import org.apache.spark.sql.connector.write.Write;
import org.apache.spark.sql.connector.write.WriteBuilder;
import org.apache.spark.sql.connector.write.streaming.StreamingWrite;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.sources.Filter;

/** Turns Spark's modes and the options into a {@link Job}: what it overwrites, and which sink it has. */
final class ChxaWrite implements SupportsOverwrite, SupportsDynamicOverwrite {
    private enum Mode { APPEND, TRUNCATE, DYNAMIC }

    private static final String SESSION_MODE = "spark.sql.sources.partitionOverwriteMode";

    private final ChxaTable table;
    private final Options options;
    private final LogicalWriteInfo info;
    private final SQLConf session;
    private Mode mode = Mode.APPEND;

    ChxaWrite(ChxaTable table, Options options, LogicalWriteInfo info, SQLConf session) {
        this.table = table;
        this.options = options;
        this.info = info;
        this.session = session;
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
        boolean saysDynamic = mode == Mode.DYNAMIC || "dynamic".equals(options.get(Options.OVERWRITE_MODE));
        Options.require(!saysDynamic || !"all".equals(options.get("overwrite")),
            "overwrite=all contradicts an overwrite of only the written partitions");
        // save() and insertInto() ask to truncate even if this is dynamic, and the whole table would go.
        boolean sessionIsDynamic = !options.has(Options.OVERWRITE_MODE) && isDynamic(session);
        return new Write() {
            @Override
            public BatchWrite toBatch() {
                requireNoMissedSet();
                Sink sink = options.has("name") ? Sink.ofName(options, this, session) : null;
                Casts casts = new Casts(session, false);
                Job job = new Job(options, table.fieldsOf(this, info.schema(), casts), casts,
                    overwrite(saysDynamic || sessionIsDynamic), guard(this), sink);
                job.rehearse();
                return job;
            }

            @Override
            public StreamingWrite toStreaming() {
                Options.require(!options.has("name"),
                    "a stream is known by its checkpoint: leave out the option name, or use foreachBatch");
                return new Job(options, info.schema(), new Casts(session, true), overwrite(saysDynamic),
                    Job.Guard.NONE, Sink.ofStream(options, info.queryId()));
            }

            @Override
            public String toString() {
                return "chxa " + options.tableName();
            }
        };
    }

    private static boolean isDynamic(SQLConf settings) {
        return settings.getConfString(SESSION_MODE).equalsIgnoreCase("dynamic");
    }

    private void requireNoMissedSet() {
        table.requireCurrentOptions(session, info, mode != Mode.APPEND);
        boolean takesAll = mode == Mode.TRUNCATE && !options.has("overwrite") && !options.has(Options.OVERWRITE_MODE)
            && !isDynamic(session);
        Options.require(!takesAll || !isDynamic(Execution.originOf(session)),
            CatalogOptions.staleText(SESSION_MODE, "overwrite"));
    }

    /** PySpark drops an option that is None, so a DataFrame's write without one may be meant for a single day. */
    private Job.Guard guard(Write write) {
        if (options.allowsEmpty) {
            return Job.Guard.NONE;
        }
        boolean isMeant = options.has("overwrite") || table.isInCatalog() && Execution.isSql(write);
        return isMeant ? Job.Guard.NAMED : Job.Guard.EVERY;
    }

    /** Null: nothing. */
    private String overwrite(boolean isDynamic) {
        if (mode == Mode.APPEND || options.has("overwrite")) {
            return options.get("overwrite");
        }
        table.requireNoLostOverwrite();
        return isDynamic ? "written" : "all";
    }
}
