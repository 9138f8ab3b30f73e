// SPDX-License-Identifier: Apache-2.0
import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.SQLTransactionRollbackException;
import java.time.Instant;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.UUID;
import java.util.function.Function;
import java.util.stream.Collectors;

/** A batch of the RowBinary writer stores the same as a block, and as rows with autocommit. */
public final class Large {
    private static final int ROWS = 300;
    private static final String BINARY = "?beta.row_binary_for_simple_insert=true";
    private static final List<String> TEXTS = List.of("", "NULL", "it's", "\\", "\\'\\n", "), (\r\n--\u0000\t", "''",
        "\u00e9\ud83d\ude00", "?", "{d '2024-01-01'}");
    private static Connection administrator;

    /** The value of one column in a row. */
    private interface Draw extends Function<Random, Object> {
    }

    private static <T> T pick(Random random, List<T> list) {
        return list.get(random.nextInt(list.size()));
    }

    private static Instant instant(Random random) {
        return Instant.ofEpochSecond(40_000_000L + random.nextInt(2_000_000_000), random.nextInt(1_000_000_000));
    }

    private static Map<String, Draw> columns() {
        Map<String, Draw> columns = new LinkedHashMap<>();
        columns.put("LowCardinality(String)", random -> pick(random, TEXTS));
        columns.put("LowCardinality(Nullable(String))", random -> random.nextBoolean() ? null : pick(random, TEXTS));
        columns.put("Enum8('1' = 2, 'b' = 1)", random -> pick(random, List.of("1", "b")));
        columns.put("Bool", Random::nextBoolean);
        columns.put("Int64 DEFAULT 7", Random::nextLong);
        columns.put("Float64", Random::nextDouble);
        columns.put("Decimal(9, 2)", random -> BigDecimal.valueOf(random.nextInt(9_999_999) - 99, 2));
        columns.put("UUID", random -> new UUID(random.nextLong(), random.nextLong()));
        columns.put("DateTime64(3, 'Europe/Berlin')", Large::instant);
        columns.put("Array(String)", random -> TEXTS.subList(0, random.nextInt(3)));
        columns.put("Map(LowCardinality(String), Int32)", random -> Map.of(pick(random, TEXTS), random.nextInt()));
        return columns;
    }

    public static void main(String[] args) throws Exception {
        administrator = Setup.administrator();
        compare(BINARY, columns(), true);
        compare(BINARY + "&batch=true", with("Int8", 1), false);
        compare(BINARY, with("Int8 DEFAULT 7", null), false);
        refusalsAndChanges();
    }

    private static Map<String, Draw> with(String type, Object value) {
        return Map.of("LowCardinality(String)", random -> "a", type, random -> value);
    }

    /** Only a block's INSERT turns that setting off. */
    private static void create(Map<String, Draw> columns) throws SQLException {
        List<String> types = List.copyOf(columns.keySet());
        Setup.run(administrator, "CREATE OR REPLACE TABLE large (n Int32, "
            + types.stream().map(type -> "c" + types.indexOf(type) + " " + type + ", ").collect(Collectors.joining())
            + "is_rows UInt8 MATERIALIZED getSetting('input_format_native_allow_types_conversion'), "
            + "CONSTRAINT small CHECK n < " + ROWS + ") ENGINE = MergeTree ORDER BY n");
    }

    private static PreparedStatement filled(Connection connection, Map<String, Draw> columns, int rows)
        throws SQLException {
        String sql = "INSERT INTO large VALUES (?" + ", ?".repeat(columns.size()) + ")";
        return fill(connection.prepareStatement(sql), columns, rows);
    }

    private static PreparedStatement fill(PreparedStatement insert, Map<String, Draw> columns, int rows)
        throws SQLException {
        Random random = new Random(Long.getLong("seed"));
        for (int n = 0; n < rows; n++) {
            int place = 1;
            insert.setInt(place, n);
            for (Draw draw : columns.values()) {
                insert.setObject(++place, draw.apply(random));
            }
            insert.addBatch();
        }
        return insert;
    }

    private static List<String> rows() throws SQLException {
        return Setup.column(administrator, "SELECT hex(formatRow('RowBinary', *)) FROM large ORDER BY n");
    }

    private static void compare(String parameters, Map<String, Draw> columns, boolean isBlock) throws SQLException {
        create(columns);
        try (Connection ours = Setup.ours(parameters + "&clickhouse_setting_async_insert=0")) {
            filled(ours, columns, ROWS).executeBatch();
            List<String> wanted = rows();
            Setup.run(administrator, "TRUNCATE large");
            ours.setAutoCommit(false);
            Setup.expect(ROWS, filled(ours, columns, ROWS).executeBatch().length);
            ours.commit();
            List<String> got = rows();
            for (int n = 0; n < ROWS; n++) {
                Setup.expect(wanted.get(n), got.get(n));
            }
            Setup.expect(columns.keySet() + (isBlock ? "0" : "1"),
                columns.keySet() + Setup.value(administrator, "SELECT max(is_rows) FROM large"));
        }
    }

    private static void refusalsAndChanges() throws Exception {
        Map<String, Draw> columns = Map.of("LowCardinality(Nullable(String))", random -> null);
        create(columns);
        try (Connection ours = Setup.ours(BINARY)) {
            ours.setAutoCommit(false);
            Setup.fails(SQLException.class, "small", filled(ours, columns, ROWS + 1)::executeBatch);
            PreparedStatement insert = filled(ours, columns, ROWS);
            insert.executeBatch();
            fill(insert, columns, ROWS - 1).setInt(1, -1); // this row was not added, but counts
            insert.setString(2, "last");
            insert.executeBatch();
            ours.commit();
            Setup.expect("600,-1,0", Setup.value(administrator,
                "SELECT concat(count(), ',', min(n), ',', max(is_rows)) FROM large"));

            Setup.ask("alter before the next INSERT");
            Setup.fails(SQLException.class, "is LowCardinality(String)", filled(ours, columns, ROWS)::executeBatch);
            Setup.fails(SQLTransactionRollbackException.class, "altered during an INSERT", ours::commit);
        }
    }
}
