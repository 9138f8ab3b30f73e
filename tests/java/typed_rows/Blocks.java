// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.BiPredicate;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/** The same bytes as rows and as a block. test_blocks.py makes the tables, and changes them. */
public final class Blocks {
    private static final int ROWS = 300;
    private static final String CONVERTS = "input_format_native_allow_types_conversion";
    private static final Random RANDOM = new Random(Long.getLong("seed"));
    private static ChxaClient chxa;
    private static String database;
    private static BatchWriter writer;

    private Blocks() {
    }

    /** Arguments: the node's address, the database, the methods. */
    public static void main(String[] args) throws Exception {
        chxa = ChxaClient.builder(args[0]).user(System.getProperty("user", "default"), "").build();
        database = args[1];
        writer = new BatchWriter(chxa, "job", chxa.fence("job"));
        for (String method : Arrays.asList(args).subList(2, args.length)) {
            Blocks.class.getDeclaredMethod(method).invoke(null);
        }
    }

    private static void ask(String statement) throws IOException {
        System.out.println("? " + statement.replace("$", database + "."));
        while (System.in.read() != '\n') {
            continue;
        }
    }

    private static TableSchema table(String columns) throws IOException {
        ask("(n Int32, " + columns + ")");
        return TableSchema.read(chxa, database, "t");
    }

    private static void expect(Object wanted, Object got) {
        if (!wanted.equals(got)) {
            throw new AssertionError("expected " + wanted + ", got " + got);
        }
    }

    private static <T> T pick(List<T> list) {
        return list.get(RANDOM.nextInt(list.size()));
    }

    // ---- drawing types and values ----

    private static List<String> types() throws IOException {
        List<String> scalars = new Samples().scalarTypes();
        Collections.addAll(scalars, "Time", "Time64(6)", "FixedString(1)", "Enum8('LowCardinality(String)' = 0)");
        scalars.removeIf(type -> type.startsWith("Time") && !Boolean.getBoolean("time"));
        List<String> keys = scalars.stream().filter(type -> !type.matches("(Float|Decimal|Enum|DateTime64|Time64).*"))
            .collect(Collectors.toList());
        List<String> types = new ArrayList<>(List.of("Point", "Polygon", "Nested(a LowCardinality(String), b Bool)",
            "SimpleAggregateFunction(sum, Int64)", "SimpleAggregateFunction(any, LowCardinality(String))",
            "Map(LowCardinality(String), LowCardinality(String))", "Array(LowCardinality(Nullable(String)))",
            "Tuple(`LowCardinality(` LowCardinality(String), LowCardinality Nullable(Date32))"));
        for (String type : scalars) {
            Collections.addAll(types, type, "Nullable(" + type + ")", around(type, keys, 3));
        }
        keys.forEach(type -> Collections.addAll(types, "LowCardinality(" + type + ")",
            around("LowCardinality(Nullable(" + type + "))", keys, RANDOM.nextInt(3))));
        Collections.shuffle(types, RANDOM);
        return types;
    }

    private static String around(String type, List<String> keys, int depth) {
        return depth == 0 ? type : around(String.format(pick(List.of("Array(%s)", "Map(%2$s, %1$s)",
            "Map(LowCardinality(%2$s), %1$s)", "Tuple(%s, Nullable(%s))", "Tuple(a LowCardinality(%2$s), b %1$s)")),
            type, pick(keys)), keys, RANDOM.nextInt(depth));
    }

    /** Any bytes are a number, also a NaN, or a decimal or a day out of range. Few bits let values repeat. */
    private static void draw(ClickHouseType type, RowBinary row, int elementsMax) {
        if (type.name().equals("Nullable")) {
            boolean isNull = RANDOM.nextInt(3) == 0;
            row.isNull(isNull);
            type.types().stream().filter(inner -> !isNull).forEach(inner -> draw(inner, row, elementsMax));
        } else if (!type.types().isEmpty()) {
            int n = type.name().equals("Tuple") ? 1 : RANDOM.nextInt(elementsMax + 1);
            if (!type.name().equals("Tuple")) {
                row.size(n);
            }
            IntStream.range(0, n).forEach(i -> type.types().forEach(inner -> draw(inner, row, elementsMax)));
        } else if (!type.values().isEmpty()) {
            row.enumeration(type, pick(List.copyOf(type.values().keySet())));
        } else if (type.name().equals("Bool")) {
            row.bool(RANDOM.nextBoolean());
        } else {
            boolean isText = type.name().equals("String");
            byte[] bytes = new byte[isText ? pick(List.of(0, 1, 7, 8, 9, 16, 127, 128, 300)) : SqlType.width(type)];
            RANDOM.nextBytes(bytes);
            if (RANDOM.nextBoolean() && bytes.length > 0) {
                Arrays.fill(bytes, pick(List.of(0, -1)).byteValue());
                bytes[bytes.length - 1] = pick(List.of(0, -1, 127, -128)).byteValue();
            }
            (isText ? row.size(bytes.length) : row).raw(bytes);
        }
    }

    private static Insert insert(TableSchema table, boolean hasDefaults) {
        return Insert.binary(table, List.copyOf(table.columns().keySet()), Map.of()).orJson(hasDefaults).inBlocks();
    }

    /** Fills the batch anew. The test says whether a row asks for a column's default. */
    private static Batch<Integer> fill(Batch<Integer> batch, int rows, BiPredicate<String, Integer> asks)
        throws IOException {
        batch.clear();
        int elementsMax = rows == Block.ROWS_MIN ? 0 : 3;
        RowBinary row = new RowBinary();
        for (int n = 0; n < rows; n++) {
            for (String name : batch.insert().columns()) {
                boolean isDefault = !name.equals("n") && asks.test(name, n);
                if (batch.insert().isWithDefaults()) {
                    row.bool(isDefault);
                }
                if (name.equals("n")) {
                    row.int32(n);
                } else if (!isDefault) {
                    draw(batch.insert().table().columns().get(name), row, elementsMax);
                }
            }
            batch.add(row, n);
        }
        return batch;
    }

    private static Batch<Integer> rowsOf(Insert insert, int rows, Consumer<RowBinary> afterNumber) throws IOException {
        Batch<Integer> batch = new Batch<>(insert);
        for (int n = 0; n < rows; n++) {
            RowBinary row = new RowBinary().int32(n);
            afterNumber.accept(row);
            batch.add(row, n);
        }
        return batch;
    }

    // ---- comparing ----

    /** The bytes of each row's values, once the upload is committed. The table is empty again then. */
    private static List<String> stored(Upload upload, TableSchema table) throws IOException {
        Transaction transaction = chxa.begin(database + RANDOM.nextInt(), System.getProperty("options", "{}"));
        upload.send(chxa, transaction, Map.of());
        transaction.commit();
        String values = table.columns().keySet().stream().filter(name -> !table.isEphemeral(name))
            .map(name -> "hex(formatRow('RowBinary', " + ChxaClient.quote(name) + "))")
            .collect(Collectors.joining(", "));
        String rows = chxa.query("SELECT " + values + " FROM " + table.name() + " ORDER BY n");
        ask("empty");
        return List.of(rows.split("\n"));
    }

    private static void compare(Batch<?> batch, boolean isBlock) throws IOException {
        TableSchema table = batch.insert().table();
        expect(isBlock, batch.block(0, batch.rows()) != null);
        List<String> wanted = stored(new Upload(batch, 0, batch.rows(), false, null), table);
        List<String> got = stored(new Upload(batch, 0, batch.rows(), RANDOM.nextBoolean()), table);
        expect(List.of(batch.rows(), batch.rows(), true),
            List.of(wanted.size(), got.size(), batch.insert().takesBlocks()));
        List<String> names = table.columns().keySet().stream().filter(name -> !table.isEphemeral(name))
            .collect(Collectors.toList());
        Set<String> differing = new TreeSet<>();
        for (int n = 0; n < got.size(); n++) {
            String[] ours = got.get(n).split("\t");
            String[] theirs = wanted.get(n).split("\t");
            IntStream.range(0, names.size()).filter(i -> !ours[i].equals(theirs[i]))
                .forEach(i -> differing.add(names.get(i) + " " + table.columns().get(names.get(i))));
        }
        expect(Set.of(), differing);
    }

    /** A batch is used again, with fewer rows, and then all its arrays are empty. */
    static void everyType() throws IOException {
        List<String> types = types();
        TableSchema table = table(IntStream.range(0, types.size()).mapToObj(i -> "c" + i + " " + types.get(i))
            .collect(Collectors.joining(", ")));
        Batch<Integer> complete = new Batch<>(insert(table, false));
        compare(fill(complete, ROWS, (name, n) -> false), true);
        compare(fill(complete, Block.ROWS_MIN, (name, n) -> false), true);
        // TypedRows asks for no such default: the type may lack the number 0.
        Batch<Integer> sparse = new Batch<>(insert(table, true));
        compare(fill(sparse, ROWS, (name, n) -> !table.lacksBinaryDefault(name) && RANDOM.nextBoolean()), true);
        compare(fill(sparse, ROWS, (name, n) -> !table.lacksBinaryDefault(name) && name.hashCode() % 4 != 0), true);
    }

    static void defaults() throws IOException {
        TableSchema table = table("a Array(Int8) DEFAULT [n], u Nullable(Int8) DEFAULT 7, j JSON, d Date32, "
            + "i Int64 DEFAULT 2 * n, chained Int64 DEFAULT i + 1, e Int8 EPHEMERAL 3, twice Int16 DEFAULT 2 * e, "
            + "s LowCardinality(String) DEFAULT toString(d), k " + Samples.ENUM + " DEFAULT 'MONDAY', "
            + "m SimpleAggregateFunction(max, Int8) DEFAULT 4, `g.a` Array(Int8), `g.b` Array(String)");
        Batch<Integer> batch = new Batch<>(insert(table, true));
        BiPredicate<String, Integer> never = (name, n) -> name.matches("j|g\\..");
        compare(fill(batch, ROWS, never.or((name, n) -> name.matches("a|u") || RANDOM.nextBoolean())), true);
        compare(fill(batch, ROWS, never.or((name, n) -> name.matches("i|e|k") || name.equals("s") && n == 9)), true);
        compare(fill(batch, ROWS, (name, n) -> true), true);
        compare(fill(batch, ROWS, never.or((name, n) -> name.equals("a") && n == 9)), false);
        compare(fill(batch, ROWS, never.or((name, n) -> name.equals("u") && n == 9)), false);
    }

    /** An index has one byte or two. One value is longer than any buffer. */
    static void dictionaries() throws IOException {
        Insert insert = insert(table("s LowCardinality(String)"), false);
        for (int keys : List.of(255, 256, 65_535, 65_536)) {
            Iterator<String> texts = IntStream.range(0, keys + 9)
                .mapToObj(n -> n % keys == 5 ? "x".repeat(200_000) : Integer.toString(n % keys)).iterator();
            compare(rowsOf(insert, keys + 9, row -> row.string(texts.next())), keys < 65_536);
        }
    }

    // ---- what goes as rows ----

    static void onlyRows() throws IOException {
        Map<String, Consumer<RowBinary>> values = Map.of("Bool", row -> row.int8(2),
            "Enum16('a' = 1)", row -> row.int16(257), "Nullable(Int8)", row -> row.int8(2).int8(1),
            "String", row -> row.int8(0x81).int8(0).int8('a'), "Int8", row -> row.int16(1), "Int16", row -> row.int8(1),
            "LowCardinality(Float32)", row -> row.float32(-0f), "Array(Dynamic)", row -> row.size(0),
            "Tuple(Int8, Tuple())", row -> row.int8(0), "Array(Int8)", row -> row.size(Integer.MAX_VALUE));
        TableSchema table = table(values.keySet().stream().map(type -> ChxaClient.quote(type) + " " + type)
            .collect(Collectors.joining(", ")));
        for (String name : values.keySet()) {
            Insert insert = Insert.binary(table, List.of("n", name), Map.of()).inBlocks();
            expect(name, rowsOf(insert, ROWS, values.get(name)).block(0, ROWS) == null ? name : "a block");
        }
        Map<String, String> limit = Map.of("format_binary_max_string_size", "1");
        expect(false, Insert.binary(table, List.of("n"), limit).inBlocks().takesBlocks());
    }

    static void badRows() throws IOException {
        TableSchema table = table("s LowCardinality(String), CONSTRAINT lucky CHECK n NOT IN (13, 170)");
        Batch<Integer> batch = rowsOf(insert(table, false), ROWS, row -> row.string("a"));
        List<Batch.Refusal<Integer>> refused = writer.writeSkipping(batch, "a");
        expect(List.of(13, 170), refused.stream().map(Batch.Refusal::tag).collect(Collectors.toList()));
        expect("{\"n\":13,\"s\":\"a\"}\n", new String(refused.get(0).row(), StandardCharsets.UTF_8));
        writer.end().commit();
        expect(ROWS - 2 + "\n", chxa.query("SELECT uniqExact(n) FROM " + table.name()));
        expect(true, batch.insert().takesBlocks());
    }

    /** The user may not change the setting that a block needs. */
    static void constrained() throws IOException {
        TableSchema table = table("s String");
        expect("1\n", chxa.query("SELECT readonly FROM system.settings WHERE name = '" + CONVERTS + "'"));
        Batch<Integer> batch = rowsOf(insert(table, false), ROWS, row -> row.string("a"));
        expect(ROWS, stored(new Upload(batch, 0, ROWS, false), table).size());
        expect(false, batch.insert().takesBlocks());
    }

    /** A block has the same bytes each time. An earlier run may have sent the same write as rows. */
    static void repeated() throws IOException {
        TableSchema table = table("m Map(LowCardinality(String), Int8)");
        Batch<Integer> batch = fill(new Batch<>(insert(table, false)), ROWS, (name, n) -> false);
        Transaction transaction = chxa.begin(database);
        new Upload(batch, 0, ROWS, false).named("block").send(chxa, transaction, Map.of());
        new Upload(batch, 0, ROWS, false, null).named("rows").send(chxa, transaction, Map.of());
        transaction.commit();
        for (String id : List.of("block", "rows")) {
            Upload again = new Upload(batch.without(List.of()), 0, ROWS, false).named(id);
            expect(true, again.send(chxa, transaction, Map.of()).flag("replay"));
            expect(id.equals("block"), batch.insert().takesBlocks());
        }
        expect(2 * ROWS + "\n", chxa.query("SELECT count() FROM " + table.name()));
    }

    // ---- changed tables ----

    /** Returns whether only the check after the write has noticed it. */
    private static boolean expectChange(Batch<?> batch) throws IOException {
        try {
            writer.write(batch, "a");
            writer.checkTable(batch.insert());
            throw new AssertionError("not noticed: " + batch.insert().table());
        } catch (ChxaException e) {
            expect(ErrorCode.SCHEMA_CHANGED, e.code());
            return writer.writes() > 0;
        } finally {
            writer.close();
        }
    }

    static void changedTables() throws IOException {
        ChxaClient other = ChxaClient.connect(System.getProperty("other"));
        for (String change : List.of("Int16 > Int8", "Decimal(9, 2) > Decimal(9, 4)", "Int32 > Float32",
            "Enum8('a' = 1) > Enum8('b' = 1)", "Nullable(Int8) > Int8", "Array(Nullable(Int8)) > Array(Int8)",
            "Int8 > Int8 MATERIALIZED 1")) {
            Batch<Integer> batch = new Batch<>(insert(table("c " + change.split(" > ")[0]), false));
            Batch<Integer> foreign = new Batch<>(insert(TableSchema.read(other, database, "t"), false));
            ask("ALTER TABLE $t DROP COLUMN c, ADD COLUMN c " + change.split(" > ")[1]);
            expect(change.matches(".*(Enum|Nullable).*"), expectChange(fill(batch, ROWS, (name, n) -> false)));
            // As at a replica that lags: nothing may be staged, for the next check could find the right type.
            expect(false, expectChange(fill(foreign, ROWS, (name, n) -> false)));
        }

        TableSchema table = table("i Int8, a Array(Int8)");
        Batch<Integer> batch = fill(new Batch<>(insert(table, true)), ROWS, (name, n) -> n > 0);
        ask("ALTER TABLE $t MODIFY COLUMN i DEFAULT 5");
        compare(batch, true);
        writer.checkTable(batch.insert());
        ask("ALTER TABLE $t MODIFY COLUMN a DEFAULT [5]");
        expectChange(batch);
    }
}
