// SPDX-License-Identifier: Apache-2.0
import chxa.client.WriteMode;
import chxa.flink.ChxaSink;
import faults.Fault;
import faults.WatchedSink;
import java.time.Duration;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * The numbers from 0 into a table (n Int64, s String), a fixed number of them for each checkpoint, with faults at places of the code.
 *
 * <p>System properties: url, table, rows, parallelism, folder (of the checkpoints), from (a checkpoint or savepoint to restore), rate (rows
 * a second, instead of a fixed number for each checkpoint), interval and gap (between checkpoints), noCheckpoints, rollBackUnclaimed,
 * copies, copiesMin, batchRows, deadline (seconds), restarts, lastTakesAll (subtask), the faults of {@link Trouble},
 * and those of {@link Fault}. test_flink.py looks at what is in ClickHouse then.
 */
public final class Job {
    public static void main(String[] args) throws Exception {
        Configuration conf = new Configuration();
        conf.setString("rest.bind-address", "127.0.0.1");
        conf.setString("jobmanager.bind-host", "127.0.0.1");
        conf.setString("restart-strategy.type", "fixed-delay");
        conf.setString("restart-strategy.fixed-delay.attempts", System.getProperty("restarts", "10"));
        conf.setString("restart-strategy.fixed-delay.delay", "100 ms");
        if (!Boolean.getBoolean("noCheckpoints")) {
            conf.setString("execution.checkpointing.interval", System.getProperty("interval", "100 ms"));
            conf.setString("execution.checkpointing.min-pause", System.getProperty("gap", "0 ms"));
        }
        conf.setString("execution.checkpointing.dir", System.getProperty("folder"));
        conf.setString("execution.checkpointing.num-retained", "100");
        conf.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        conf.setString("metrics.reporter.test.factory.class", "Metrics");
        if (System.getProperty("from") != null) {
            conf.setString("execution.state-recovery.path", System.getProperty("from"));
        }
        StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(Integer.getInteger("parallelism", 2), conf);
        // The limit per second hands each row to another thread. That is too slow for high rates, so those count per checkpoint.
        int rate = Integer.getInteger("rate", 10_000);
        DataGeneratorSource<Long> numbers = new DataGeneratorSource<>(n -> n, Long.getLong("rows"),
            rate >= 10_000 ? RateLimiterStrategy.perCheckpoint(rate) : RateLimiterStrategy.perSecond(rate), Types.LONG);
        ChxaSink.Builder<Long> sink = ChxaSink.<Long>builder().url(System.getProperty("url"))
            .databaseName(System.getProperty("table").split("[.]")[0]).tableName(System.getProperty("table").split("[.]")[1])
            .columns("n", "s").encoder((n, row) -> row.int64(n).string("row " + n))
            .sinkName(System.getProperty("sink", "numbers")).writeMode(WriteMode.ROUND_ROBIN)
            .copies(Integer.getInteger("copies", 0)).copiesMin(Integer.getInteger("copiesMin", 0))
            .batchRows(Integer.getInteger("batchRows", Integer.MAX_VALUE))
            .deadline(Duration.ofSeconds(Integer.getInteger("deadline", 30))).writeIdle(Duration.ofMillis(Integer.getInteger("idle", 10_000)));
        if (Boolean.getBoolean("older")) {
            sink.restoreOlder();
        }
        if (Boolean.getBoolean("rollBackUnclaimed")) {
            sink.rollBackUnclaimedRows();
        }
        if (Boolean.getBoolean("atLeastOnce")) {
            sink.atLeastOnce();
        }
        DataStream<Long> rows = env.fromSource(numbers, WatermarkStrategy.noWatermarks(), "numbers").uid("numbers")
            .map(n -> {
                Fault.place("row");
                return n;
            }).returns(Types.LONG).uid("places").map(new Trouble()).uid("trouble");
        if (Boolean.getBoolean("lastTakesAll")) {
            rows = rows.partitionCustom((n, subtasks) -> subtasks - 1, n -> n);
        }
        rows.sinkTo(new WatchedSink<>(sink.build())).uid("sink");
        JobClient job = env.executeAsync();
        long stopAfter = Long.getLong("stopAfter", 0);
        if (stopAfter > 0) {
            while (Trouble.COMPLETED.get() < stopAfter) {
                Thread.sleep(10);
            }
            System.out.println(job.stopWithSavepoint(false, System.getProperty("folder"), SavepointFormatType.CANONICAL).get());
        } else {
            job.getJobExecutionResult().get();
        }
        System.out.println("finished");
        System.exit(0);
    }
}
