// SPDX-License-Identifier: Apache-2.0

import chxa.flink.ChxaSink;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.atomic.LongAdder;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.api.TableDescriptor;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.runtime.typeutils.InternalTypeInfo;

/**
 * Runs a job for each line of its input, which has words KEY=VALUE. See flink_cases.py. It prints "started" at a job's
 * first row, and at its end how many rows the source gave.
 */
public final class WideJobs {
    private static final LongAdder ROWS = new LongAdder();

    private WideJobs() {
    }

    public static void main(String[] args) {
        try (BufferedReader input = new BufferedReader(new InputStreamReader(System.in))) {
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                Map<String, String> given = new HashMap<>();
                for (String word : line.split(" ")) {
                    given.put(word.split("=")[0], word.split("=")[1]);
                }
                run(given);
            }
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    private static void run(Map<String, String> given) throws Exception {
        StreamExecutionEnvironment env = environment(given);
        boolean isPaced = given.containsKey("paced");
        boolean isNarrow = isNarrow(given);
        addSink(given, env.fromSequence(1, Long.parseLong(given.getOrDefault("rows", "1000000000000"))).map(id -> {
            if (isPaced && id % 50 == 0) {
                Thread.sleep(10);
            }
            ROWS.increment();
            return new Event(id, isNarrow);
        }));
        ROWS.reset();
        System.gc(); // what the last job left is not this one's heap
        JobClient job = env.executeAsync();
        while (ROWS.sum() == 0 && !job.getJobExecutionResult().isDone()) {
            Thread.sleep(5);
        }
        System.out.println("started");
        if (given.containsKey("millis")) {
            Thread.sleep(Long.parseLong(given.get("millis")));
            job.stopWithSavepoint(false, given.get("folder"), SavepointFormatType.CANONICAL).get();
        }
        job.getJobExecutionResult().get();
        System.out.println(ROWS.sum());
    }

    private static boolean isNarrow(Map<String, String> given) {
        return "narrow".equals(given.get("shape"));
    }

    private static StreamExecutionEnvironment environment(Map<String, String> given) {
        Configuration conf = Configuration.fromMap(Map.of(
            "rest.bind-address", "127.0.0.1",
            "jobmanager.bind-host", "127.0.0.1",
            "restart-strategy.type", "none",
            "pipeline.object-reuse", "true",
            "execution.checkpointing.interval", given.get("interval") + " s",
            "execution.checkpointing.dir", given.get("folder"),
            "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION"));
        if (given.containsKey("restore")) {
            conf.setString("execution.state-recovery.path", given.get("restore"));
        }
        return StreamExecutionEnvironment.createLocalEnvironment(Integer.parseInt(given.get("parallelism")), conf);
    }

    private static void addSink(Map<String, String> given, DataStream<Event> events) {
        String url = given.get("url");
        String database = given.get("database");
        String table = given.get("table");
        String batchRows = given.getOrDefault("batch", Integer.toString(Integer.MAX_VALUE));
        ChxaSink.Builder<Event> ours = ChxaSink.<Event>builder().url(url).databaseName(database).tableName(table)
            .sinkName(table).batchRows(Integer.parseInt(batchRows));
        switch (given.get("sink")) {
        case "plain":
            events.sinkTo(new PlainSink(url, database, table, Integer.parseInt(given.getOrDefault("batch", "65000"))));
            break;
        case "encoder":
            events.sinkTo(ours.encoder(Event::byPosition).build());
            break;
        case "mapper":
            events.sinkTo(ours.mapper((event, row) -> event.byName(row::put)).build());
            break;
        default:
            StreamTableEnvironment sql = StreamTableEnvironment.create(events.getExecutionEnvironment());
            DataStream<RowData> rows =
                events.map(Event::forSql, InternalTypeInfo.of(new Event(0, isNarrow(given)).sqlType()));
            TableDescriptor target = TableDescriptor.forConnector("chxa").option("url", url)
                .option("database-name", database).option("table-name", table).option("sink.name", table)
                .option("sink.batch-rows", batchRows).build();
            sql.createStatementSet().addInsert(target, sql.fromDataStream(rows)).attachAsDataStream();
        }
    }
}
