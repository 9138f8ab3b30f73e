// SPDX-License-Identifier: Apache-2.0

import chxa.client.ChxaClient;
import chxa.client.Json;
import chxa.client.WriteMode;
import chxa.flink.ChxaSink;
import chxa.flink.RowEncoder;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Set;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.flink.api.common.RuntimeExecutionMode;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.datagen.source.DataGeneratorSource;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.metrics.Gauge;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.ExceptionUtils;

/** Small DataStream jobs into the table t, many in one JVM. test_flink_streams.py does what they ask for. */
public final class Streams {
    private static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in));
    private static final BigDecimal AMOUNT = new BigDecimal("12.34");
    /** What to ask for when the job gets to a number. */
    private static final NavigableMap<Long, String> WISHES = new ConcurrentSkipListMap<>();
    private static final Set<Long> SKIPPED = new ConcurrentSkipListSet<>();
    private static final AtomicInteger STARTS = new AtomicInteger(); // how often the job has seen its first number
    private static ChxaClient chxa;
    private static String urls;
    private static String database;

    private Streams() {
    }

    /** Arguments: the nodes' addresses, the database, the methods. */
    public static void main(String[] args) {
        urls = args[0];
        database = args[1];
        chxa = ChxaClient.connect(urls);
        try {
            for (String method : Arrays.asList(args).subList(2, args.length)) {
                System.out.println("-- " + method);
                Streams.class.getDeclaredMethod(method).invoke(null);
                expect(Map.of(), WISHES);
            }
        } catch (ReflectiveOperationException e) {
            e.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    private static void ask(String what) throws IOException {
        System.out.println("? " + what.replace("$t", database + ".t"));
        INPUT.readLine();
    }

    private static ChxaSink.Builder<Long> table(String columns) throws IOException {
        ask("DROP TABLE IF EXISTS $t");
        ask("CREATE TABLE $t (" + columns + ") ENGINE = MergeTree ORDER BY tuple()");
        return sink();
    }

    private static ChxaSink.Builder<Long> sink() {
        return ChxaSink.<Long>builder().url(urls).databaseName(database).tableName("t").sinkName("streams");
    }

    private static String select(String what) throws IOException {
        return chxa.query("SELECT " + what + " FROM " + database + ".t FORMAT TSV").trim().replace('\t', ' ');
    }

    /** The numbers from 0, ten for each checkpoint. Without checkpoints they come at once. */
    private static DataStream<Long> numbers(long count, boolean checkpoints) {
        Configuration conf = new Configuration();
        conf.setString("rest.bind-address", "127.0.0.1");
        conf.setString("jobmanager.bind-host", "127.0.0.1");
        conf.setString("metrics.reporter.test.factory.class", "Metrics");
        conf.setString("restart-strategy.type", "fixed-delay");
        conf.setString("restart-strategy.fixed-delay.attempts", "3");
        conf.setString("restart-strategy.fixed-delay.delay", "100 ms");
        StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(1, conf);
        if (checkpoints) {
            env.enableCheckpointing(50);
            env.getCheckpointConfig().setMinPauseBetweenCheckpoints(50);
        }
        STARTS.set(0);
        RateLimiterStrategy<?> rate = checkpoints ? RateLimiterStrategy.perCheckpoint(10) : RateLimiterStrategy.noOp();
        DataGeneratorSource<Long> source = new DataGeneratorSource<>(n -> {
            STARTS.addAndGet(n == 0 ? 1 : 0);
            Map.Entry<Long, String> wish = WISHES.floorEntry(n);
            // Rows that are prepared would wait for their node, or for an operator. This thread is also the
            // committer's.
            if (wish != null && (wish.getValue().contains("ADD COLUMN") || chxa.list("state=Prepared").isEmpty())) {
                ask(WISHES.remove(wish.getKey()));
            }
            return n;
        }, count, rate, Types.LONG);
        return env.fromSource(source, WatermarkStrategy.noWatermarks(), "numbers");
    }

    private static void run(DataStream<Long> numbers, ChxaSink.Builder<Long> sink) throws Exception {
        numbers.sinkTo(sink.build());
        numbers.getExecutionEnvironment().execute();
    }

    private static void run(long count, ChxaSink.Builder<Long> sink) throws Exception {
        run(numbers(count, true), sink);
    }

    private static void expect(Object wanted, Object got) {
        if (!wanted.equals(got)) {
            throw new AssertionError("expected " + wanted + ", got " + got);
        }
    }

    /** Returns the error with its causes. */
    private static String expectFailure(String text, DataStream<Long> numbers, ChxaSink.Builder<Long> sink) {
        try {
            run(numbers, sink);
        } catch (Exception e) {
            String told = ExceptionUtils.stringifyException(e);
            if (!told.contains(text)) {
                throw new AssertionError("expected " + text, e);
            }
            return told;
        }
        throw new AssertionError("expected " + text + ", got no error");
    }

    private static void expectEnd(String text, ChxaSink.Builder<Long> sink) {
        expect(true, expectFailure(text, numbers(100, true), sink).contains("The failure is not recoverable"));
    }

    /** An encoder cannot follow. Its job ends, and does not store 0.1234 when it is started again, either. */
    static void encoderAndChangedType() throws Exception {
        ChxaSink.Builder<Long> sink =
            table("n Int64, d Decimal(18, 2)").encoder((n, row) -> row.int64(n).decimal(AMOUNT, 18, 2));
        WISHES.put(15L, "ALTER TABLE $t MODIFY COLUMN d Decimal(18, 4)");
        expectEnd("the column d was Decimal(18, 2) when the job started, and is Decimal(18, 4) now", sink);
        expectEnd("the column d Decimal(18, 4): it writes a number with 2 digits behind the point", sink);
        expect("[12.34]", select("groupUniqArray(d)"));
    }

    /** These changes leave its bytes as right as they were. */
    static void encoderAndHarmlessChanges() throws Exception {
        ChxaSink.Builder<Long> sink =
            table("n Int64, s String, e Enum8('a' = 1)").encoder((n, row) -> row.int64(n).string("x").int8(1));
        WISHES.put(5L, "ALTER TABLE $t ADD COLUMN first Int8 DEFAULT 7 FIRST");
        WISHES.put(15L, "ALTER TABLE $t MODIFY COLUMN e Enum8('a' = 1, 'b' = 2)");
        run(50, sink.columns("n", "s", "e"));
        expect("50 50 [(7,'x','a')]", select("count(), uniqExact(n), groupUniqArray((first, s, e))"));
    }

    static void encoderWithMistakes() throws Exception {
        ChxaSink.Builder<Long> sink = table("n Nullable(Int32), f Float64, a Array(DateTime64(6))");
        Map<String, RowEncoder<Long>> mistakes = Map.of("f Float64: it writes an integer",
            (n, row)
                -> row.isNull(true).int64(n).size(0),
            "(6)): it writes a number with 3 digits",
            (n, row)
                -> row.isNull(true).float64(n).size(1).dateTime64(Instant.EPOCH, 3),
            "(6)): its row ends too early",
            (n, row)
                -> row.isNull(false).int32(n).float64(n),
            "writes 1 bytes more", (n, row) -> row.isNull(true).float64(n).size(0).int8(0));
        mistakes.forEach((text, encoder) -> expectEnd(text, sink.encoder(encoder)));
        expectEnd("must be UInt64, and is Float64", sink.columns("n").versionColumn("f"));
        expect("0", select("count()"));
    }

    /**
     * It follows the table: a type changes under rows that are on their way, and a column comes with its first value.
     */
    static void mapper() throws Exception {
        ChxaSink.Builder<Long> sink =
            table("n Int64, d Decimal(18, 2), s String DEFAULT 'none', v UInt64").versionColumn("v");
        WISHES.put(15L, "ALTER TABLE $t MODIFY COLUMN d Decimal(18, 4)");
        WISHES.put(35L, "ALTER TABLE $t ADD COLUMN late Array(Int64)");
        run(50, sink.mapper((n, row) -> {
            row.put("d", AMOUNT);
            row.put("n", n);
            if (n >= 35) {
                row.put("late", List.of(n));
            }
        }));
        expect("50 50 50 [(12.34,'none')] 15",
            select("count(), uniqExact(n), uniqExact(v), groupUniqArray((d, s)), countIf(late = [n])"));
    }

    /** A name without a column is left out only as long as it has none. */
    static void mapperThatSkipsNames() throws Exception {
        ChxaSink.Builder<Long> sink = table("n Int64").setting("input_format_skip_unknown_fields", "1");
        WISHES.put(5L, "ALTER TABLE $t ADD COLUMN late Int64");
        run(numbers(10, false), sink.mapper((n, row) -> {
            row.put("n", n);
            row.put(n >= 5 ? "late" : "never", n);
        }));
        expect("10 35", select("count(), sum(late)"));
    }

    /** One is out of range, one has no column, one cannot be parsed, and one is against a constraint. */
    static void badRows() throws Exception {
        ChxaSink.Builder<Long> sink = table("n UInt8, CONSTRAINT lucky CHECK n != 13")
            .mapper((n, row) -> row.put(n == 5 ? "other" : "n", n == 3 ? (Object) 256 : n == 8 ? "eight" : n));
        run(20, sink.skipBadRows((n, reason) -> SKIPPED.add(n)));
        expect(Set.of(3L, 5L, 8L, 13L), SKIPPED);
        expect("16 " + (190 - 3 - 5 - 8 - 13), select("count(), sum(n)"));
        expectFailure("The row: {\"n\":13}", numbers(20, false), sink().mapper((n, row) -> row.put("n", n)));
        expect("16", select("count()"));
    }

    /** The records have more bytes than the heap, and their rows less than one buffer. */
    static void largeRecordsWithHandler() throws Exception {
        table("n Int64");
        DataStream<Long> numbers = numbers(20_000, false);
        numbers.map(n -> new long[n % 2 == 0 ? 10_000 : 1]).sinkTo(ChxaSink.<long[]>builder().url(urls)
            .databaseName(database).tableName("t").sinkName("large")
            .mapper((record, row) -> row.put("n", record.length))
            .skipBadRows((record, reason) -> SKIPPED.add(-1L)).replayBytes(64 << 20).build());
        numbers.getExecutionEnvironment().execute();
        expect("20000 100010000", select("count(), sum(n)"));
        expect(1, STARTS.get());
    }

    /** A sink for the tables t0 to t(count - 1), of which the odd ones have a further column. */
    private static ChxaSink.Builder<Long> tables(int count) throws IOException {
        for (int i = 0; i < count; i++) {
            ask("CREATE OR REPLACE TABLE $t" + i + " (n Int64, s String" + (i % 2 == 1 ? ", odd Int8" : "") + ") "
                + "ENGINE = ReplicatedMergeTree('/many/" + System.nanoTime() + "', 'r') ORDER BY n");
        }
        return sink().tableName(null).tableOf(n -> "t" + n % count);
    }

    private static String selectAll(String what) throws IOException {
        return chxa.query("SELECT " + what + " FROM merge('" + database + "', '^t[0-9]+$') FORMAT TSV").trim()
            .replace('\t', ' ');
    }

    /** The job fails while rows of several tables are staged, and later one table changes. */
    static void manyTables() throws Exception {
        ChxaSink.Builder<Long> sink = tables(3).batchRows(2).mapper((n, row) -> {
            if (n == 28 && SKIPPED.add(n)) {
                throw new IllegalStateException("planned");
            }
            row.put("n", n);
            if (n % 3 == 1) {
                row.put(n < 45 ? "odd" : "late", 1);
            }
        });
        SKIPPED.clear();
        WISHES.put(45L, "ALTER TABLE $t1 ADD COLUMN late Int8");
        run(60, sink);
        expect(Set.of(28L), SKIPPED);
        expect("60 60 60 15 5",
            selectAll("count(), uniqExact(n), countIf(_table = 't' || toString(n % 3)), sum(odd), sum(late)"));
    }

    /** No table has a buffer's bytes, but together they have more. All INSERTs are in one transaction. */
    static void tablesShareTheirBuffer() throws Exception {
        run(numbers(160, false), tables(4).sinkName("shared").replayBytes(1 << 20).format("CSV").columns("n", "s")
            .encoder((n, row) -> row.raw((n + "," + "x".repeat(10_000) + "\n").getBytes(StandardCharsets.UTF_8))));
        expect("160 160 160", selectAll("count(), uniqExact(n), countIf(_table = 't' || toString(n % 4))"));
        List<Json> committed = chxa.list("sink=shared.once-*&state=Committed");
        expect(1, committed.size());
        // 105 rows reach the limit, and t0 has 27 of them.
        List<Json> writes = chxa.transaction(committed.get(0).text("xid"), null).get().objects("writes");
        expect(List.of("t0", 27L), List.of(writes.get(0).text("table"), writes.get(0).number("rows")));
        expect(true, writes.size() > 4 && writes.size() < 8);
    }

    /** Its records fail the job, or are skipped until it is created. */
    static void missingTable() throws Exception {
        ChxaSink.Builder<Long> sink = tables(1).mapper((n, row) -> row.put("n", n));
        ask("DROP TABLE IF EXISTS $t9");
        expectFailure("`t9` does not exist", numbers(10, false), sink.tableOf(n -> n % 2 == 0 ? "t0" : "t9"));
        expect("0", selectAll("count()"));
        SKIPPED.clear();
        WISHES.put(4L, "CREATE TABLE $t9 (n Int64) ENGINE = MergeTree ORDER BY n");
        run(numbers(10, false), sink.tableOf(n -> n == 8 ? null : n % 2 == 0 ? "t0" : "t9")
            .skipBadRows((n, reason) -> SKIPPED.add(n)));
        expect(Set.of(1L, 3L, 8L), SKIPPED);
        expect("7 21", selectAll("count(), sumIf(n, _table = 't9')"));
        ask("DROP TABLE $t9");
        expectFailure("needs a mapper", numbers(1, false), sink.encoder((n, row) -> row.int64(n)));
    }

    /** Flink makes no checkpoints if all sources end, so the sink must commit only at the end. */
    static void automaticMode() throws Exception {
        DataStream<Long> numbers = numbers(10, false);
        numbers.getExecutionEnvironment().enableCheckpointing(50).setRuntimeMode(RuntimeExecutionMode.AUTOMATIC);
        run(numbers, table("n Int64").sinkName("automatic").encoder((n, row) -> row.int64(n)));
        expect("10", select("count()"));
        expect(1, chxa.list("sink=automatic.once-*&state=Committed").size());
    }

    static void lines() throws Exception {
        run(3, table("n Int64, s String").format("CSV").gzip()
            .encoder((n, row) -> row.raw((n + ",\"a, b\"\n").getBytes(StandardCharsets.UTF_8))));
        expect("3 ['a, b']", select("sum(n), groupUniqArray(s)"));
    }

    /** More batches than one transaction takes, and more days than one INSERT does. */
    static void manyBatches() throws Exception {
        run(numbers(240, false), table("n Int64").sinkName("many").encoder((n, row) -> row.int64(n)).batchRows(2));
        expect("240 240", select("count(), uniqExact(n)"));
        expect(2, chxa.list("sink=many.once-*&state=Committed").size());
        ask("DROP TABLE $t");
        ask("CREATE TABLE $t (n Int64) ENGINE = MergeTree PARTITION BY intDiv(n, 10) ORDER BY n");
        run(numbers(1100, false), sink().encoder((n, row) -> row.int64(n)));
        expect("1100 1100", select("count(), uniqExact(n)"));
    }

    /**
     * At least once, rows appear without a checkpoint. The source sends ten, and then waits for one that never comes.
     */
    static void batchInterval() throws Exception {
        DataStream<Long> numbers = numbers(100, true);
        numbers.getExecutionEnvironment().getCheckpointConfig().disableCheckpointing();
        numbers.sinkTo(table("n Int64").encoder((n, row) -> row.int64(n)).atLeastOnce().writeIdle(Duration.ofHours(1))
            .batchInterval(Duration.ofMillis(50)).build());
        JobClient job = numbers.getExecutionEnvironment().executeAsync();
        while (!select("count()").equals("10")) {
            Thread.sleep(50);
        }
        job.cancel().get();
    }

    static void whatCannotPass() throws Exception {
        ChxaSink.Builder<Long> sink = table("n Int64").encoder((n, row) -> row.int64(n));
        expectEnd("TARGET_NOT_FOUND", sink.tableName("nowhere"));
        ask("CREATE TABLE " + database + ".all AS $t ENGINE = Memory");
        expectEnd("TARGET_UNSUPPORTED", sink.tableName("all"));
        expectEnd("SETTING_REFUSED", sink.tableName("t").quorum(2));
        expectEnd("UNAUTHENTICATED", sink.quorum(0).credentials("chxa", "wrong"));
        DataStream<Long> numbers = numbers(1, false);
        numbers.sinkTo(sink.build());
        expectFailure("this job has two sinks with the name streams", numbers, sink);
        expect(0, STARTS.get());
    }

    /** The metric shows it while the commit waits, with and without a committer. */
    static void blockedCommit() throws Exception {
        for (boolean atLeastOnce : List.of(false, true)) {
            ChxaSink.Builder<Long> sink = table("n Int64").encoder((n, row) -> row.int64(n));
            ask("block");
            Metrics.ADDED.clear();
            DataStream<Long> numbers = numbers(15, true);
            numbers.sinkTo((atLeastOnce ? sink.atLeastOnce() : sink).build());
            JobClient job = numbers.getExecutionEnvironment().executeAsync();
            Gauge<?> blocked;
            do {
                Thread.sleep(50);
                expect(false, job.getJobExecutionResult().isDone());
                blocked = (Gauge<?>) Metrics.ADDED.get("blockedCommits");
            } while (blocked == null || blocked.getValue().equals(0));
            ask("unblock");
            job.getJobExecutionResult().get();
            expect("15 15 0", select("count(), uniqExact(n)") + " " + blocked.getValue());
        }
    }

    /** The node allows no reads. */
    static void withoutProxy() throws Exception {
        run(20, table("n Int64").encoder((n, row) -> row.int64(n)));
    }

    /** The first node's ClickHouse dies between two checkpoints. Its chxad lives, and begins transactions. */
    static void deadClickHouse() throws Exception {
        WISHES.put(15L, "kill clickhouse");
        run(50, table("n Int64").encoder((n, row) -> row.int64(n)).writeMode(WriteMode.FIRST));
        expect(1, STARTS.get());
    }

    /** The second replica fetches nothing, so the commit waits. */
    static void quorum() throws Exception {
        ChxaSink.Builder<Long> sink = sink().encoder((n, row) -> row.int64(n)).quorum(2);
        DataStream<Long> numbers = numbers(5, true);
        numbers.sinkTo(sink.build());
        JobClient job = numbers.getExecutionEnvironment().executeAsync();
        List<Json> waiting;
        while ((waiting = chxa.list("state=Committing")).isEmpty() || !select("count()").equals("5")) {
            Thread.sleep(50);
        }
        expect(2L, chxa.transaction(waiting.get(0).text("xid"), null).get().number("quorum"));
        expect(false, job.getJobExecutionResult().isDone());
        ask("fetch");
        job.getJobExecutionResult().get();
    }
}
