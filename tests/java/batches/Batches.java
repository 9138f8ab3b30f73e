// SPDX-License-Identifier: Apache-2.0

import chxa.client.Batch;
import chxa.client.BatchWriter;
import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ClickHouseType;
import chxa.client.ErrorCode;
import chxa.client.Insert;
import chxa.client.JsonRow;
import chxa.client.RowBinary;
import chxa.client.TableSchema;
import chxa.client.WriteMode;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.function.IntFunction;
import java.util.function.IntPredicate;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/** What the sinks share, against real nodes. Each method has the table t; test_batches.py does what it asks for. */
public final class Batches {
    private static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in));
    private static ChxaClient chxa;
    private static String urls;
    private static String database;

    private Batches() {
    }

    /** Arguments: the nodes' addresses, the database, the methods. */
    public static void main(String[] args) throws Exception {
        urls = args[0];
        database = args[1];
        chxa = ChxaClient.builder(urls).writeMode(WriteMode.FIRST).deadline(Duration.ofSeconds(60)).build();
        for (String method : Arrays.asList(args).subList(2, args.length)) {
            Batches.class.getDeclaredMethod(method).invoke(null);
        }
    }

    /** SQL for each ClickHouse, or the name of a step. */
    private static void ask(String what) throws IOException {
        System.out.println("? " + what.replace("$t", database + ".t"));
        INPUT.readLine();
    }

    private static TableSchema table(String columns, String more) throws IOException {
        ask("DROP TABLE IF EXISTS $t");
        ask("CREATE TABLE $t (" + columns + ") ENGINE = MergeTree " + more + " ORDER BY tuple()");
        return TableSchema.read(chxa, database, "t");
    }

    private static String select(String what, String rest) throws ChxaException {
        return chxa.query("SELECT " + what + " FROM " + database + ".t " + rest + " FORMAT TSV").trim();
    }

    private static BatchWriter writer(ChxaClient client) throws ChxaException {
        return new BatchWriter(client, "job", client.fence("job"));
    }

    private static Batch<Integer> batch(TableSchema table, int rows, IntFunction<Map<String, ?>> fields) {
        return batch(table, Map.of(), rows, fields);
    }

    private static Batch<Integer> batch(TableSchema table, Map<String, String> settings, int rows,
        IntFunction<Map<String, ?>> fields) {
        Batch<Integer> batch = new Batch<>(Insert.json(table, settings));
        JsonRow json = new JsonRow(table, settings);
        for (int n = 0; n < rows; n++) {
            batch.add(json.encode(fields.apply(n)), n);
        }
        return batch;
    }

    private static void commit(Batch<?> batch) throws ChxaException {
        BatchWriter writer = writer(chxa);
        writer.write(batch, "a");
        writer.end().commit();
    }

    private static void expect(Object wanted, Object got) {
        if (!wanted.equals(got)) {
            throw new AssertionError("expected " + wanted + ", got " + got);
        }
    }

    private static <E> E expectThrown(Class<E> kind, String text, Callable<?> call) {
        try {
            call.call();
        } catch (Exception e) {
            if (!kind.isInstance(e) || !e.getMessage().contains(text)) {
                throw new AssertionError("expected " + text, e);
            }
            return kind.cast(e);
        }
        throw new AssertionError("expected " + text + ", got no error");
    }

    private static ChxaException expectError(ErrorCode code, String text, Callable<?> call) {
        ChxaException error = expectThrown(ChxaException.class, text, call);
        expect(code, error.code());
        return error;
    }

    /** By the parser, which names the row, and by a constraint, which counts from 0; few, many and all of them. */
    static void refusedRows() throws Exception {
        TableSchema table = table("n Int32, m Int32, CONSTRAINT positive CHECK m >= 0", "");
        List<IntPredicate> kinds = List.of(n -> false, n -> n == 0, n -> n == 299, n -> n % 97 == 13, n -> n < 12);
        for (IntPredicate isBad : kinds) {
            ask("TRUNCATE TABLE $t");
            Batch<Integer> batch = batch(table, 300,
                n
                -> Map.of("n", n, "m",
                    !isBad.test(n)   ? 1
                        : n % 2 == 0 ? "x"
                                     : -1));
            BatchWriter writer = writer(chxa).gzip(true);
            List<Batch.Refusal<Integer>> refused = writer.writeSkipping(batch, "a");
            expect(IntStream.range(0, 300).filter(isBad).boxed().collect(Collectors.toList()),
                refused.stream().map(Batch.Refusal::tag).collect(Collectors.toList()));
            refused.forEach(one -> expect(one.tag() % 2 == 0 ? 27 : 469, one.error().clickHouseCode()));
            expect(1, writer.writes());
            writer.end().commit();
            expect(IntStream.range(0, 300)
                       .filter(isBad.negate())
                       .mapToObj(Integer::toString)
                       .collect(Collectors.joining("\n")),
                select("n", ""));
        }
        try (BatchWriter writer = writer(chxa)) {
            List<Batch.Refusal<Integer>> first = writer.writeSkipping(batch(table, 5000, n -> Map.of("m", 6 - n)), "a",
                0);
            expect(List.of(7), first.stream().map(Batch.Refusal::index).collect(Collectors.toList()));
            expect(0, writer.writes());
            Batch<Integer> wrong = new Batch<>(Insert.json(table, Map.of("format_csv_delimiter", "many")));
            wrong.add("{}\n".getBytes(StandardCharsets.UTF_8), 0);
            expectThrown(ChxaException.class, "exactly one character", () -> writer.writeSkipping(wrong, "a"));
        }
        expect(List.of(), chxa.list("prefix=trial"));
    }

    /** More than one INSERT may have, and a bad row behind the first half. */
    static void manyPartitions() throws Exception {
        TableSchema table = table("day Int32, n Int32", "PARTITION BY day");
        BatchWriter writer = writer(chxa);
        Batch<Integer> batch = batch(table, 1200, n -> Map.of("day", n / 10, "n", n == 1100 ? "x" : n));
        expect(List.of(1100),
            writer.writeSkipping(batch, "a").stream().map(Batch.Refusal::tag).collect(Collectors.toList()));
        writer.end().commit();
        expect("1199\t1199", select("count(), uniqExact(n)", ""));
        batch = batch(table, 1200, n -> Map.of("day", n / 10, "n", n + 1200));
        expect(List.of(), writer.writeSkipping(batch, "a"));
        expect(2, writer.writes());
        writer.close();
    }

    /** The rows were made for the table as it was. */
    static void changedTable() throws Exception {
        TableSchema table = table("d Decimal(18, 2), t Tuple(a Int8, `b  c` Tuple(x Int8)), unused Int8", "");
        Batch<Void> batch = new Batch<>(Insert.binary(table, List.of("d", "t"), Map.of()));
        batch.add(new RowBinary().decimal(new BigDecimal("12.34"), 18, 2).int8(1).int8(2), null);
        ask("ALTER TABLE $t DROP COLUMN unused");
        expect(false, table.equals(table.readAgain(chxa)));
        commit(batch);
        ask("ALTER TABLE $t MODIFY COLUMN d Decimal(18, 4)");
        try (BatchWriter writer = writer(chxa)) {
            expect(true, expectError(ErrorCode.SCHEMA_CHANGED, "was Decimal(18, 2), and is Decimal(18, 4) now",
                () -> writer.writeSkipping(batch, "a")).needsRewrite());
        }
        expect("12.34\t(1,(2))", select("*", ""));
        expectError(ErrorCode.TARGET_NOT_FOUND, "nowhere", () -> TableSchema.read(chxa, database, "nowhere"));
        expectError(ErrorCode.TARGET_UNSUPPORTED, "SystemOne", () -> TableSchema.read(chxa, "system", "one"));
    }

    /** ClickHouse compares the types of a header by their text, so ours must be its own. */
    static void binaryHeader() throws Exception {
        TableSchema table = table("a LowCardinality(Nullable(String)), b SimpleAggregateFunction(sum, Int64), c Point, "
            + "d Map(String, Array(Tuple(x Int8, y Tuple(z Int8)))), e Nested(x Int8), f Enum8('a,  (b' = 0), "
            + "g DateTime64(3, 'UTC'), h Variant(Tuple(x Int8), String), i Dynamic(max_types=3), "
            + "j Array(JSON(max_dynamic_paths=16, x Tuple(y Int8))), m Int8 MATERIALIZED 1, p Int8 EPHEMERAL", "");
        Batch<Void> batch = new Batch<>(Insert.binary(table, List.of(), Map.of()));
        batch.add(RowBinary.checked(table.columns()).isNull(true).int64(1).float64(2).float64(3).size(0).size(0).int8(0)
            .int64(4).int8(255).int8(0).size(0), null);
        commit(batch);
        expect("\\N\t1\t(2,3)\t{}\t[]\ta,  (b\t1970-01-01 00:00:00.004\t\\N\t\\N\t[]", select("*", ""));
    }

    static void types() {
        for (String text :
            List.of("JSON(max_dynamic_paths=16, a.b UInt8, SKIP `x)`, SKIP REGEXP 'a,(')", "Dynamic(max_types=8)",
                "Array(Variant(Int64, String))", "AggregateFunction(quantiles(0.5, 0.9), UInt64)", "QBit(Float32, 8)",
                "Tuple()", "SimpleAggregateFunction(groupUniqArrayArray(3), Array(String))",
                "Map(String, JSON(max_dynamic_types=2))")) {
            expect(text, ClickHouseType.parse(text).toString());
        }
        expect(Map.of("a\n'", 1), ClickHouseType.parse("Enum8('a\\n\\'' = 1)").values());
        expectThrown(IllegalArgumentException.class, "cannot read", () -> ClickHouseType.parse("Array(Int8"));
    }

    /** A type, a value, and what ClickHouse shows then. */
    private static Object[][] samples() {
        JsonRow.Fields point = new JsonRow.Fields();
        point.put("lon", 1);
        point.put("lat", 2);
        Instant instant = Instant.parse("2024-06-10T06:13:20.123456Z");
        return new Object[][] {
            {"Enum8('a' = 1, 'b' = 2) DEFAULT 'b'", null, "b"},
            {"Array(Nullable(Enum8('a' = 1)))", Arrays.asList((Object) null), "[NULL]"},
            {"Tuple(e Enum8('a' = 1), n Int8)", null, "('a',0)"},
            {"Tuple(e Enum8('a' = 1), n Int8)", Map.of("n", 1), "('a',1)"},
            {"Array(Tuple(Enum8('a' = 1), Int8))", Arrays.asList((Object) null), "[('a',0)]"},
            {"Int8 DEFAULT 7", null, "7"},
            {"Nullable(Int8) DEFAULT 7", null, "\\N"},
            {"Tuple(lat Int8, lon Int8)", point, "(2,1)"},
            {"Tuple(Int8, Int8)", point, "(1,2)"},
            {"String", 12345678.5, "12345678.5"},
            {"String", LocalTime.of(12, 34, 56), "12:34:56"},
            {"String", new byte[] {'"', 0, '\\'}, "\"\\0\\\\"},
            {"Float64", 0.1f, "0.10000000149011612"},
            {"Array(Float32)", new float[] {Float.NaN, Float.NEGATIVE_INFINITY}, "[nan,-inf]"},
            {"Int64", instant, "1718000000123"},
            {"DateTime('EST')", LocalDateTime.of(2024, 6, 10, 1, 2), "2024-06-10 01:02:00"},
            {"Array(DateTime64(3, 'Asia/Tokyo'))", List.of(instant), "['2024-06-10 15:13:20.123']"},
            {"Map(DateTime('UTC'), Bool)", Map.of(Instant.ofEpochSecond(5), true), "{'1970-01-01 00:00:05':true}"},
            {"Date", 19_000, "2022-01-08"},
            {"Time64(6)", Duration.ofNanos(-1000), "-00:00:00.000001"},
            {"JSON(max_dynamic_paths=16)", "{\"a\":\n\"b\"}", "{\"a\":\"b\"}"},
            {"Variant(String, Int64)", 1, "1"},
            {"Nested(a Int32, b String, e Enum8('a' = 1))", List.of(Map.of("a", 1, "b", "x"), Map.of("a", 2)),
                "[1,2]\t['x','']\t['a','a']"},
        };
    }

    static void values() throws Exception {
        List<String> columns = new ArrayList<>();
        List<Object> shown = new ArrayList<>();
        JsonRow.Fields fields = new JsonRow.Fields();
        for (Object[] sample : samples()) {
            fields.put("c" + columns.size(), sample[1]);
            columns.add("c" + columns.size() + " " + sample[0]);
            shown.add(sample[2]);
        }
        TableSchema table = table(String.join(", ", columns) + ", e Int8 EPHEMERAL, twice Int8 DEFAULT 2 * e", "");
        fields.put("e", 4);
        shown.add("8");
        commit(batch(table, 1, n -> fields));
        expect(shown.stream().map(String::valueOf).collect(Collectors.joining("\t")), select("*", ""));

        JsonRow json = new JsonRow(table);
        for (Map<String, ?> wrong : List.of(Map.of("c5", 128), Map.of("c18", LocalDate.of(2200, 1, 1)),
            Map.of("c15", Instant.ofEpochSecond(-1)), Map.of("c14", new BigDecimal("1e19")))) {
            expectThrown(IllegalArgumentException.class, "does not fit", () -> json.encode(wrong));
        }
        try (BatchWriter writer = writer(chxa)) {
            expect(1, writer.writeSkipping(batch(table, 1, n -> Map.of("c20", "{}, \"c5\": 1")), "a").size());
        }
    }

    /** Their fractions are stored, also where the server would misread their texts. */
    static void earlyTimes() throws Exception {
        Map<String, String> freely = Map.of("date_time_input_format", "best_effort");
        Map<String, String> basic = Map.of("date_time_input_format", "basic");
        String text = "1957-11-13 12:35:55.973";
        Instant time = Instant.parse("1957-11-13T12:35:55.973456789Z");
        Object[][] samples = {
            {"DateTime64(3)", time, text},
            {"DateTime64(0)", time, "1957-11-13 12:35:55"},
            {"Nullable(DateTime64(9))", Instant.ofEpochSecond(0, -1), "1969-12-31 23:59:59.999999999"},
            {"Map(DateTime64(3), Array(DateTime64(3)))", Map.of(time, List.of(time)),
                "{'" + text + "':['" + text + "']}"},
            {"DateTime64(1, 'Asia/Tokyo')", LocalDateTime.parse("1970-01-01T03:00:00.25"), "1970-01-01 03:00:00.2"},
            {"DateTime64(3, 'Asia/Tokyo')", text, text},
            {"DateTime64(3)", "1957-11-13T14:35:55.9734+0200", text},
            {"DateTime64(3)", "1970-01-01T00:00:00.25+01:00", "1969-12-31 23:00:00.250"},
            {"DateTime64(3)", "13/11/1957 12:35:55", "1957-11-13 12:35:55.000"},
            {"DateTime64(4)", "13/11/2024 12:35:55.1957", "2024-11-13 12:35:55.1957"},
            {"String", text, text},
            {"DateTime", "2106-01-01 00:00:00", "2106-01-01 00:00:00"},
            {"DateTime", "0000-00-00 00:00:00", "1970-01-01 00:00:00"},
            {"Nullable(DateTime64(3))", "0000-00-00 00:00:00.000000", "1970-01-01 00:00:00.000"},
            {"Array(DateTime)", List.of("0000-00-00"), "['1970-01-01 00:00:00']"},
        };
        for (Object[] sample : samples) {
            boolean isGuessed = sample[1].toString().contains("/");
            for (Map<String, String> settings : isGuessed ? List.of(freely) : List.of(freely, basic)) {
                commit(batch(table("t " + sample[0], ""), settings, 1, n -> Map.of("t", sample[1])));
                expect(sample[2], select("t", ""));
            }
        }

        // The clocks skip the first time, and show the second twice. Whole seconds travel as texts.
        for (String whole : List.of("1969-04-27T02:30:00", "1969-10-26T01:30:00")) {
            LocalDateTime clock = LocalDateTime.parse(whole);
            commit(batch(table("t Array(DateTime64(3, 'America/New_York'))", ""), 1,
                n -> Map.of("t", List.of(clock, clock.plusNanos(250_000_000), whole + ".25"))));
            expect("[0,250,0]", select("arrayDifference(arrayMap(x -> toUnixTimestamp64Milli(x), t))", ""));
        }

        boolean isMisread = chxa.query("SELECT parseDateTime64BestEffort('" + text + "')").contains("54.027");
        for (Object[] sample : new Object[][] {{"Dynamic", time}, {"Variant(DateTime64(3), String)", time},
            {"JSON", Map.of("a", text)}, {"DateTime64(3)", "13/11/1957 12:35:55.973"}}) {
            TableSchema table = table("at DateTime, t " + sample[0], "");
            if (isMisread) {
                expectThrown(IllegalArgumentException.class, "misreads",
                    () -> new JsonRow(table, freely).encode(Map.of("t", sample[1])));
            }
            if (!isMisread || !sample[0].equals("DateTime64(3)")) {
                commit(batch(table, isMisread ? basic : freely, 1, n -> Map.of("t", sample[1])));
                expect(true, select("t", "").contains(text));
            }
        }
    }

    /** Also where the server's parser rounds twice. */
    static void floats() throws Exception {
        TableSchema table = table("n Int32, d Float64, f Float32, at DateTime('UTC'), t Tuple(a Int8, b Int8)", "");
        Random random = new Random(1);
        double[] numbers = random.doubles(2000).map(x -> (x - 0.5) * Math.pow(10, random.nextInt(20) - 4)).toArray();
        commit(batch(table, numbers.length, n -> Map.of("n", n, "d", numbers[n], "f", (float) numbers[n],
            "at", Instant.ofEpochSecond(n), "t", Map.of("b", 2, "a", 1))));
        String[] rows = select("d, f", "WHERE toUInt32(at) = n AND t = (1, 2) ORDER BY n").split("\n");
        for (int n = 0; n < numbers.length; n++) {
            expect(numbers[n], Double.valueOf(rows[n].split("\t")[0]));
            expect((float) numbers[n], Float.valueOf(rows[n].split("\t")[1]));
        }
    }

    /** The first node's ClickHouse hangs, then it is dead; then that chxad hangs. */
    static void deadNodes() throws Exception {
        TableSchema table = table("n Int32", "");
        Batch<Integer> batch = batch(table, 1, n -> Map.of("n", n));
        chxa.requireOneCluster();
        for (String fault : List.of("freeze clickhouse", "kill clickhouse", "freeze chxad")) {
            ChxaClient client =
                ChxaClient.builder(urls).writeMode(WriteMode.FIRST).build().impatient(Duration.ofSeconds(60));
            List<BatchWriter> held = new ArrayList<>();
            for (int i = 0; i < 5; i++) {
                held.add(new BatchWriter(client, "held" + i, 1));
                held.get(i).write(batch, "a");
            }
            ChxaClient patient = ChxaClient.builder(urls).writeMode(WriteMode.FIRST).build();
            ask(fault);
            for (BatchWriter writer : held) {
                ChxaException error = expectThrown(ChxaException.class, "", () -> writer.writeSkipping(batch, "a"));
                expect(true, error.isNodeDown() && error.isRetryable());
                // Only the first one has waited.
                expect(fault.startsWith("freeze") && writer != held.get(0), error.getMessage().contains("left out"));
                writer.close();
            }
            BatchWriter moving = new BatchWriter(patient, "moving", 1);
            moving.write(batch, "a");
            expect("n2", moving.end().commit().text("owner"));
            ask("mend");
        }
    }

    static void strangers() {
        expectError(ErrorCode.INVALID_REQUEST, "do not share a store", () -> {
            chxa.requireOneCluster();
            return null;
        });
    }

    /** The test's node answers 503 with Retry-After, then that ClickHouse has no memory, and then takes the rows. */
    static void overload() throws Exception {
        Batch<Integer> batch = new Batch<>(Insert.of("INSERT INTO t FORMAT TSV", Map.of()));
        batch.add(new byte[] {'1', '\n'}, 0);
        BatchWriter writer = new BatchWriter(chxa, "job", 1).quorum(2).releaseRecords();
        expect(List.of(), writer.writeSkipping(batch, "a"));
        expect(2L, writer.replays());
    }

    /** System properties name the stores, and the proxy's port. */
    static void ownStores() throws Exception {
        ChxaClient.Builder builder = ChxaClient.builder(urls).deadline(Duration.ZERO);
        if (Integer.getInteger("proxy") != null) {
            builder.proxy("127.0.0.1", Integer.getInteger("proxy"));
        }
        expectError(ErrorCode.UNREACHABLE, "certif", () -> builder.build().sink("job"));
        for (String trusted : System.getProperty("trusted").split(",")) {
            builder.trustStore(trusted, "changeit").keyStore(System.getProperty("key"), "changeit");
            expect("1\n", builder.build().query("SELECT 1"));
        }
        expectThrown(IllegalArgumentException.class, "trust store", () -> builder.trustStore("missing", null).build());
    }
}
