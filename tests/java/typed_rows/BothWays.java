// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.LocalDateTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.function.IntFunction;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/** The same values through TypedRows and through JsonRow. test_typed_rows.py does what it asks for. */
public final class BothWays {
    private static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in));
    private static ChxaClient chxa;
    private static String database;
    private static Samples samples;
    private static BatchWriter writer;

    private BothWays() {
    }

    /** Arguments: the node's address, the database, the methods. */
    public static void main(String[] args) throws Exception {
        chxa = ChxaClient.connect(args[0]);
        database = args[1];
        samples = new Samples();
        writer = new BatchWriter(chxa, "job", chxa.fence("job"));
        for (String method : Arrays.asList(args).subList(2, args.length)) {
            BothWays.class.getDeclaredMethod(method).invoke(null);
        }
    }

    private static void ask(String statement) throws IOException {
        System.out.println("? " + statement.replace("$t", database + ".t"));
        INPUT.readLine();
    }

    private static TableSchema table(String columns) throws IOException {
        ask("DROP TABLE IF EXISTS $t");
        ask("CREATE TABLE $t (n Int32, " + columns + ") ENGINE = MergeTree ORDER BY n");
        return TableSchema.read(chxa, database, "t");
    }

    private static void expect(Object wanted, Object got) {
        if (!Objects.equals(wanted, got)) {
            throw new AssertionError("expected " + wanted + ", got " + got);
        }
    }

    private static TypedRows encoder(TableSchema table, TypedRows.Mode mode) {
        return new TypedRows(table, List.copyOf(table.columns().keySet()), Map.of(), mode);
    }

    private static Batch<Integer> typed(TypedRows encoder, int rows, IntFunction<Map<String, ?>> fields) {
        Batch<Integer> batch = new Batch<>(encoder.insert());
        IntStream.range(0, rows).forEach(n -> encoder.add(fields.apply(n), batch, n));
        return batch;
    }

    private static Batch<Integer> json(TableSchema table, Map<String, String> settings, int rows,
        IntFunction<Map<String, ?>> fields) {
        Batch<Integer> batch = new Batch<>(Insert.json(table, settings));
        JsonRow json = new JsonRow(table);
        IntStream.range(0, rows).forEach(n -> batch.add(json.encode(fields.apply(n)), n));
        return batch;
    }

    /** What the table holds after this batch. It is empty again then. */
    private static List<String> stored(Batch<?> batch) throws IOException {
        writer.write(batch, "a");
        writer.checkTable(batch.insert());
        writer.end().commit();
        return takeRows();
    }

    private static List<String> takeRows() throws IOException {
        String rows = chxa.query("SELECT * FROM " + database + ".t ORDER BY n "
            + "SETTINGS date_time_output_format = 'unix_timestamp' FORMAT TSV");
        ask("TRUNCATE TABLE $t");
        return List.of(rows.split("\n"));
    }

    private static String refusal(Runnable encode) {
        try {
            encode.run();
            return null;
        } catch (IllegalArgumentException e) {
            return e.getMessage();
        }
    }

    /** The samples that travel as RowBinary. Each other one must get JsonRow's refusal, or its very bytes. */
    private static List<Object> binaryValues(TableSchema table, String name, TypedRows.Mode mode) {
        TypedRows encoder = new TypedRows(table, List.of(name), Map.of(), mode);
        JsonRow json = new JsonRow(table);
        List<Object> binary = new ArrayList<>();
        for (Object value : samples.valuesFor(table.columns().get(name))) {
            Map<String, Object> row = Collections.singletonMap(name, value);
            Batch<Void> batch = new Batch<>(encoder.insert());
            String refusal = refusal(() -> json.encode(row));
            expect(refusal, refusal(() -> encoder.add(row, batch, null)));
            if (refusal != null) {
                expect(0, batch.rows());
            } else if (batch.takesTypedBinary()) {
                binary.add(value);
            } else {
                expect(ByteBuffer.wrap(json.encode(row)), batch.body(0, 1));
            }
        }
        return binary;
    }

    static void withDefaults() throws IOException {
        List<String> columns = samples.columns();
        columns.removeAll(table("c Int8").isServerAtLeast(25, 3) ? List.of() : Samples.NEWER);
        compare(columns, TypedRows.Mode.WITH_DEFAULTS);
    }

    static void complete() throws IOException {
        List<String> columns = samples.columns();
        columns.removeAll(Samples.ONLY_JSON);
        compare(columns, TypedRows.Mode.COMPLETE);
    }

    /** Row n has the nth binary value of each column. The last one leaves out what it can. */
    private static void compare(List<String> columns, TypedRows.Mode mode) throws IOException {
        TableSchema table = table(IntStream.range(0, columns.size()).mapToObj(i -> "c" + i + " " + columns.get(i))
            .collect(Collectors.joining(", ")));
        Map<String, List<Object>> values = new HashMap<>();
        for (int i = 0; i < columns.size(); i++) {
            List<Object> binary = binaryValues(table, "c" + i, mode);
            expect(Samples.ONLY_JSON.contains(columns.get(i)), binary.stream().allMatch(Objects::isNull));
            values.put("c" + i, binary);
        }
        values.values().removeIf(List::isEmpty);
        int rows = values.values().stream().mapToInt(List::size).max().getAsInt() + 1;
        IntFunction<Map<String, ?>> fields = n -> {
            Map<String, Object> row = new HashMap<>(Map.of("n", n));
            values.forEach((name, list) -> {
                if (n < rows - 1 || mode == TypedRows.Mode.COMPLETE || !list.contains(null)) {
                    row.put(name, list.get(n % list.size()));
                }
            });
            return row;
        };
        Batch<Integer> binary = typed(encoder(table, mode), rows, fields);
        expect(true, binary.takesTypedBinary());
        List<String> wanted = stored(json(table, Map.of(), rows, fields));
        Map<String, String> differences = new TreeMap<>(); // the first of each column
        for (List<String> got : List.of(stored(binary), stored(binary.asJson(0, rows)))) {
            expect(rows, got.size());
            for (int n = 0; n < rows; n++) {
                String[] ours = got.get(n).split("\t", -1);
                String[] theirs = wanted.get(n).split("\t", -1);
                for (int i = 0; i < columns.size(); i++) {
                    if (!ours[i + 1].equals(theirs[i + 1])) {
                        differences.putIfAbsent("\n" + columns.get(i),
                            fields.apply(n).get("c" + i) + " is " + ours[i + 1] + ", not " + theirs[i + 1]);
                    }
                }
            }
        }
        expect(Map.of(), differences);
        System.out.println(values.values().stream().mapToInt(List::size).sum() + " values in " + columns.size());
    }

    /** Each type changes under rows that wait. They are never stored, and those that are made again are right. */
    static void changedTypes() throws IOException {
        for (String type : samples.scalarTypes()) {
            TypedRows.Mode mode = samples.pick(List.of(TypedRows.Mode.WITH_DEFAULTS, TypedRows.Mode.COMPLETE));
            TableSchema table = table("c " + type);
            for (String next : List.of(samples.pick(List.of("Nullable(String)", "Nullable(" + type + ")")), type)) {
                List<Object> values = binaryValues(table, "c", mode);
                IntFunction<Map<String, ?>> fields = n -> {
                    Map<String, Object> row = new HashMap<>(Map.of("n", n));
                    row.put("c", values.get(n));
                    return row;
                };
                Batch<Integer> batch = typed(encoder(table, mode), values.size(), fields);
                expect(stored(json(table, Map.of(), values.size(), fields)), stored(batch));
                ask("ALTER TABLE $t DROP COLUMN c, ADD COLUMN c " + next);
                expectChange(batch);
                table = table.readAgain(chxa);
            }
        }
    }

    private static void expectChange(Batch<?> batch) throws IOException {
        try {
            throw new AssertionError("stored " + stored(batch));
        } catch (ChxaException e) {
            if (e.code() != ErrorCode.SCHEMA_CHANGED) {
                throw e;
            }
            writer.close();
        }
    }

    /** These leave the length of a row as it is. */
    static void quietChanges() throws IOException {
        TableSchema table = table("d Decimal(18, 2), e Enum8('a' = 1, 'b' = 2) DEFAULT 'b', i Int8");
        Batch<Integer> batch = typed(TypedRows.ofMaps(table, Map.of()), 1, n -> Map.of("d", 1));
        ask("ALTER TABLE $t MODIFY COLUMN i DEFAULT 5, ADD COLUMN late Int8 DEFAULT 6 AFTER n");
        expect(List.of("0\t6\t1\tb\t5"), stored(batch));
        ask("ALTER TABLE $t MODIFY COLUMN d Decimal(18, 4)");
        expectChange(batch);

        // As at a replica that lags: nothing may be staged, for the next check could find the right type.
        try {
            writer.write(typed(TypedRows.ofMaps(table, Map.of()), 1, n -> Map.of("d", 1)), "a");
            throw new AssertionError("staged");
        } catch (ChxaException e) {
            expect(ErrorCode.SCHEMA_CHANGED, e.code());
        }
        ask("ALTER TABLE $t MODIFY COLUMN d Decimal(18, 2), MODIFY COLUMN e REMOVE DEFAULT");
        expectChange(batch);
    }

    /** Row 10 needs JSON. Few bytes before it are converted, and many get an INSERT of their own. */
    static void mixedBatches() throws IOException {
        TableSchema table = table("s String, CONSTRAINT lucky CHECK n NOT IN (3, 9, 13)");
        TypedRows encoder = TypedRows.ofMaps(table, Map.of());
        for (int writes : List.of(1, 2)) {
            String text = "x".repeat(writes == 1 ? 1 : 150_000);
            Batch<Integer> batch = typed(encoder, 20, n -> Map.of("n", n == 10 ? "10" : n, "s", text));
            List<Batch.Refusal<Integer>> refused = writer.writeSkipping(batch, "a");
            expect(List.of(3, 9, 13), refused.stream().map(Batch.Refusal::tag).collect(Collectors.toList()));
            expect("{\"n\":3,\"s\":\"" + text + "\"}\n", new String(refused.get(0).row(), StandardCharsets.UTF_8));
            expect(writes, writer.writes());
            writer.end().commit();
            expect(IntStream.range(0, 20).filter(n -> n != 3 && n != 9 && n != 13).mapToObj(n -> n + "\t" + text)
                .collect(Collectors.toList()), takeRows());
            batch.clear();
            expect(true, batch.takesTypedBinary());

            Transaction shared = chxa.begin(database + writes);
            NamedWrites named = new NamedWrites(chxa, shared.id(), shared.ownerUrl(), "task");
            named.write(typed(encoder, 20, n -> Map.of("n", n == 10 ? "10" : 0, "s", text)));
            expect(writes, named.ids().size());
            NamedWrites.prepare(chxa, shared, named.ids(), "{}");
            shared.commit();
            expect(20, takeRows().size());
        }
    }

    /** Also with settings that give JSON another meaning. */
    static void otherColumns() throws IOException {
        TableSchema table = table("g Nested(a Int8, b String), e Int8 EPHEMERAL 3, twice Int8 DEFAULT 2 * e, "
            + "k Enum8('a' = 1) EPHEMERAL, name String DEFAULT toString(k), s String DEFAULT 'none', at DateTime");
        List<Map<String, ?>> rows = List.of(Map.of("n", 0, "g", List.of(Map.of("a", 1, "b", "x")), "e", 4),
            Map.of("n", 1, "g", Map.of("a", List.of(1), "b", List.of("y")), "s", "", "unknown", 1),
            Map.of("n", 2, "at", LocalDateTime.of(2024, 1, 1, 0, 0)));
        for (Map<String, String> more : List.of(Map.<String, String>of(), Map.of("session_timezone", "Asia/Tokyo"),
            Map.of("input_format_defaults_for_omitted_fields", "0"))) {
            Map<String, String> settings = new HashMap<>(more);
            settings.put("input_format_skip_unknown_fields", "1");
            Batch<Integer> batch = typed(TypedRows.ofMaps(table, settings), rows.size(), rows::get);
            expect(more.isEmpty(), batch.takesTypedBinary());
            expect(stored(json(table, settings, rows.size(), rows::get)), stored(batch));
        }
    }

    /** The table was read at the first node. The other one has 18.16, which knows neither binary format. */
    static void olderNode() throws IOException {
        TableSchema table = table("s String");
        chxa = ChxaClient.connect(System.getProperty("other"));
        writer = new BatchWriter(chxa, "job", chxa.fence("job"));
        for (TypedRows.Mode mode : TypedRows.Mode.values()) {
            writer.write(typed(encoder(table, mode), 2, n -> Map.of("n", n, "s", "a")), "a");
        }
        writer.end().commit();
    }

    /** The table was read at 25.8, which takes an early time as its ticks. The other node would read seconds. */
    static void newerNode() throws IOException {
        TableSchema table = table("t DateTime64(3)");
        chxa = ChxaClient.connect(System.getProperty("other"));
        writer = new BatchWriter(chxa, "job", chxa.fence("job"));
        IntFunction<Map<String, ?>> early = n -> Map.of("t", Instant.ofEpochMilli(-1500));
        expectChange(json(table, Map.of(), 1, early));
        expect(List.of("0\t-1.500"), stored(json(TableSchema.read(chxa, database, "t"), Map.of(), 1, early)));
    }

    /** The user's profile has input_format_json_empty_as_default. */
    static void profile() throws IOException {
        TypedRows encoder = TypedRows.ofMaps(table("s String DEFAULT 'none'"), Map.of());
        expect(List.of("0\tnone"), stored(typed(encoder, 1, n -> Map.of("s", ""))));
    }
}
