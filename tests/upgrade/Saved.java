// SPDX-License-Identifier: Apache-2.0

import chxa.flink.ChxaSink;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;

/** Numbers into the table "stream" by an encoder, and into "sql" by SQL. It is compiled against a released jar. */
public final class Saved {
    private static final AtomicLong SEEN = new AtomicLong();

    private Saved() {
    }

    /**
     * Arguments: the node, the database, the number of rows, and "save FOLDER" or "restore SAVEPOINT".
     *
     * <p>Flink commits nothing for a savepoint that does not stop the job. So all transactions are pending in it.
     */
    public static void main(String[] args) throws Exception {
        boolean saves = args[3].equals("save");
        Configuration conf = new Configuration();
        conf.setString("rest.bind-address", "127.0.0.1");
        conf.setString("jobmanager.bind-host", "127.0.0.1");
        conf.setString("restart-strategy.type", "none");
        conf.setString("execution.checkpointing.interval", saves ? "1 h" : "200 ms");
        conf.setString("execution.checkpointing.min-pause", saves ? "1 h" : "200 ms");
        if (!saves) {
            conf.setString("execution.state-recovery.path", args[4]);
        }
        StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(saves ? 2 : 3, conf);
        DataGeneratorSource<Long> source = new DataGeneratorSource<>(
            n
            -> {
                SEEN.incrementAndGet();
                return n;
            },
            Long.parseLong(args[2]), saves ? RateLimiterStrategy.perSecond(200) : RateLimiterStrategy.noOp(),
            Types.LONG);
        DataStream<Long> numbers = env.fromSource(source, WatermarkStrategy.noWatermarks(), "numbers").uid("numbers");
        numbers.sinkTo(ChxaSink.<Long>builder().url(args[0]).databaseName(args[1]).tableName("stream").columns("n", "s")
            .encoder((n, row) -> row.int64(n).string("row " + n)).sinkName("stream").build()).uid("sink");

        StreamTableEnvironment tables = StreamTableEnvironment.create(env);
        tables.createTemporaryView("numbers", numbers);
        tables.executeSql("CREATE TABLE t (n BIGINT NOT NULL, s STRING NOT NULL) WITH ('connector' = 'chxa', "
            + "'url' = '" + args[0] + "', 'database-name' = '" + args[1] + "', 'table-name' = 'sql', "
            + "'sink.name' = 'sql', 'sink.format' = 'row-binary')");
        tables.createStatementSet().addInsertSql("INSERT INTO t SELECT f0, 'row ' || CAST(f0 AS STRING) FROM numbers")
            .attachAsDataStream();

        JobClient job = env.executeAsync();
        if (!saves) {
            job.getJobExecutionResult().get();
            System.exit(0);
        }
        String savepoint = null;
        for (int i = 0; i < 2; i++) {
            for (long before = SEEN.get(); SEEN.get() < before + 200 && !job.getJobExecutionResult().isDone();) {
                Thread.sleep(10);
            }
            savepoint = job.triggerSavepoint(args[4], SavepointFormatType.CANONICAL).get();
        }
        System.out.println(savepoint);
        Runtime.getRuntime().halt(0);
    }
}
