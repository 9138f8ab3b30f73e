// SPDX-License-Identifier: Apache-2.0
import java.io.ByteArrayInputStream;
import java.io.StringReader;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.net.InetAddress;
import java.sql.Connection;
import java.sql.Date;
import java.sql.PreparedStatement;
import java.sql.SQLDataException;
import java.sql.SQLException;
import java.sql.Time;
import java.sql.Timestamp;
import java.sql.Types;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Calendar;
import java.util.List;
import java.util.Map;
import java.util.TimeZone;
import java.util.UUID;
import java.util.stream.Collectors;

/** Whatever a program binds is stored in a transaction as the official driver stores it without one. */
public final class Values {
    /** The second 02:30 of a night in Berlin. */
    private static final Instant TWICE = Instant.parse("2024-10-27T01:30:00.123456789Z");
    private static final List<Binding> BINDINGS = new ArrayList<>();

    private interface Setter {
        void set(PreparedStatement statement, int index) throws SQLException;
    }

    private static final class Binding {
        private String type; // of a column that suits it
        private Setter setter;
    }

    private static void add(String type, Setter setter) {
        Binding binding = new Binding();
        binding.type = type;
        binding.setter = setter;
        BINDINGS.add(binding);
    }

    private static void objects(String type, Object... values) {
        for (Object value : values) {
            add(type, (statement, i) -> statement.setObject(i, value));
        }
    }

    private static void times() {
        Calendar tokyo = Calendar.getInstance(TimeZone.getTimeZone("Asia/Tokyo"));
        add("DateTime('Europe/Berlin')", (s, i) -> s.setTimestamp(i, Timestamp.from(TWICE)));
        add("DateTime64(9, 'Europe/Berlin')", (s, i) -> s.setTimestamp(i, Timestamp.from(TWICE), tokyo));
        add("Date", (s, i) -> s.setTimestamp(i, Timestamp.from(TWICE)));
        add("Date32", (s, i) -> s.setDate(i, Date.valueOf("1950-02-03"), tokyo));
        add("String", (s, i) -> s.setTime(i, Time.valueOf("10:11:12")));
        add("DateTime64(3)", (s, i) -> s.setObject(i, Timestamp.from(TWICE), Types.TIMESTAMP));
        objects("DateTime64(3)", TWICE, Instant.EPOCH, Instant.parse("1960-01-01T00:00:00.5Z"));
        objects("Nullable(DateTime)", TWICE.atOffset(ZoneOffset.ofHours(-7)), Timestamp.from(TWICE), null);
        objects("DateTime64(6) DEFAULT '2000-01-01'", TWICE.atZone(ZoneId.of("Asia/Kathmandu")), null);
        objects("Date", LocalDate.of(2024, 2, 29), LocalDateTime.of(2024, 3, 10, 2, 30));
        objects("String", TWICE, LocalTime.of(1, 2, 3, 4), Duration.ofSeconds(100_000));
        objects("Array(DateTime64(3, 'Europe/Berlin'))", List.of(TWICE, Instant.EPOCH), new Object[0], null);
        objects("Array(Nullable(DateTime))", Arrays.asList(TWICE, null), new Timestamp[] {Timestamp.from(TWICE)});
        objects("Array(Array(DateTime))", List.of(List.of(TWICE), List.of()));
        objects("Map(String, DateTime64(3))", Map.of("a", Timestamp.from(TWICE)), Map.of("b", TWICE), Map.of());
        add("Array(DateTime)", (s, i) ->
            s.setArray(i, s.getConnection().createArrayOf("DateTime", new Object[] {TWICE})));
        add("Tuple(Int32, DateTime)", (s, i) ->
            s.setObject(i, s.getConnection().createStruct("Tuple(Int32, DateTime)", new Object[] {1, TWICE})));
    }

    private static void others() throws Exception {
        add("Bool", (s, i) -> s.setBoolean(i, true));
        add("Nullable(Bool)", (s, i) -> s.setBoolean(i, false));
        add("Int8", (s, i) -> s.setByte(i, (byte) -128));
        add("UInt8", (s, i) -> s.setShort(i, (short) -1));
        add("String", (s, i) -> s.setInt(i, 42));
        add("Int64", (s, i) -> s.setLong(i, Long.MIN_VALUE));
        add("Float32", (s, i) -> s.setFloat(i, 0.1f));
        add("Int64", (s, i) -> s.setDouble(i, 1e10));
        add("Float64", (s, i) -> s.setDouble(i, Double.NaN));
        add("Float64", (s, i) -> s.setDouble(i, Double.NEGATIVE_INFINITY));
        add("Decimal(38, 20)", (s, i) -> s.setBigDecimal(i, new BigDecimal("12345678901234567.12345678901234567891")));
        add("Int32 DEFAULT k + 7", (s, i) -> s.setString(i, "42"));
        add("Int32 DEFAULT k + 7", (s, i) -> s.setNull(i, Types.INTEGER));
        add("Nullable(Int32) DEFAULT 7", (s, i) -> s.setNull(i, Types.INTEGER));
        add("String", (s, i) -> s.setNString(i, "it's \\ ), (\r\n--\u0000 {d 'x'} \u00e9\ud83d\ude00"));
        add("String", (s, i) -> s.setBytes(i, new byte[] {0, -1, '\'', '\\', 10}));
        add("String", (s, i) -> s.setBytes(i, new byte[0]));
        add("FixedString(4)", (s, i) -> s.setBytes(i, new byte[] {-2, 1}));
        add("String", (s, i) -> s.setCharacterStream(i, new StringReader("read")));
        add("String", (s, i) -> s.setBinaryStream(i, new ByteArrayInputStream(new byte[] {'a', 'b'}), 1));
        objects("Decimal(38, 20)", "1.10", new BigDecimal("1E+3"), 0.1);
        objects("UInt256", BigInteger.TWO.pow(200).add(BigInteger.ONE));
        objects("LowCardinality(Nullable(String))", "x", null, new byte[] {10});
        objects("Enum8('low' = 1, 'high' = 2)", "high", 1);
        objects("UUID", new UUID(1, -2));
        objects("IPv6", InetAddress.getByAddress(new byte[] {127, 0, 0, 1}));
        objects("Array(Bool)", List.of(true, false), new boolean[] {true});
        objects("Array(String) DEFAULT ['none']", List.of(new byte[] {-1}), new int[] {1}, null);
        objects("Map(String, Bool)", Map.of("yes", true));
        objects("JSON", "{\"a\": 1}");
        objects("Variant(Int64, String)", 1, "one", null);
        objects("SimpleAggregateFunction(anyLast, Nullable(Int32)) DEFAULT 7", 1, null);
    }

    /**
     * The argument "suited" tries each value in a column that suits it, and "all" in every column.
     *
     * <p>Each has two forms. No node evaluates {@code identity} for an ordinary user, so with it the driver does.
     */
    public static void main(String[] args) throws Exception {
        times();
        others();
        List<String> types = BINDINGS.stream().map(binding -> binding.type).distinct().collect(Collectors.toList());
        try (Connection administrator = Setup.administrator();
            Connection official = Setup.official("?clickhouse_setting_async_insert=0")) {
            int stored = args[0].equals("suited") ? suited(administrator, official) : 0;
            for (String type : args[0].equals("all") ? types : List.<String>of()) {
                stored += all(type, administrator, official);
                Setup.ask("go on");
            }
            System.out.println("stored: " + stored);
        }
    }

    /** One wide row, in batches, of the values that the official driver can store. */
    private static int suited(Connection administrator, Connection official) throws SQLException {
        List<Binding> taken = new ArrayList<>();
        List<String> columns = new ArrayList<>();
        for (Binding binding : BINDINGS) {
            Setup.run(administrator, "CREATE OR REPLACE TABLE one (k Int32, v " + binding.type + ") ENGINE = Null");
            if (insert(official, "INSERT INTO one VALUES (?, ?)", 0, List.of(binding), 1) == null) {
                columns.add("v" + taken.size() + " " + binding.type);
                taken.add(binding);
            } else {
                System.out.println("the official driver cannot store value " + BINDINGS.indexOf(binding));
            }
        }
        String marks = ", ?".repeat(taken.size());
        for (String key : List.of("?", "identity(?)")) {
            create(administrator, String.join(", ", columns));
            try (Connection ours = Setup.ours("")) {
                ours.setAutoCommit(false);
                for (int rows = 1; rows <= 3; rows += 2) {
                    String values = " VALUES (" + key + marks + ")";
                    Setup.expect(null, insert(official, "INSERT INTO official" + values, rows, taken, rows));
                    Setup.expect(null, insert(ours, "INSERT INTO ours" + values, rows, taken, rows));
                }
                ours.commit();
            }
            compare(administrator);
        }
        return taken.size();
    }

    private static int all(String type, Connection administrator, Connection official) throws SQLException {
        create(administrator, "v " + type);
        int k = 0;
        for (String key : List.of("?", "identity(?)")) {
            try (Connection ours = Setup.ours("")) {
                ours.setAutoCommit(false);
                for (Binding binding : BINDINGS) {
                    String values = " VALUES (" + key + ", ?)";
                    k += 2;
                    SQLException got = insert(ours, "INSERT INTO ours" + values, k, List.of(binding), 2);
                    if (got instanceof SQLDataException && type.matches("(Nullable\\()?Date(Time)?\\b.*")) {
                        continue; // a time before 1970, which the official driver turns into another
                    }
                    SQLException wanted = insert(official, "INSERT INTO official" + values, k, List.of(binding), 2);
                    if ((wanted == null) != (got == null)) {
                        throw new AssertionError("value " + BINDINGS.indexOf(binding) + " for " + type + " with " + key
                            + ": expected " + wanted + ", got " + got);
                    }
                }
                ours.commit();
            }
        }
        return compare(administrator);
    }

    private static void create(Connection administrator, String columns) throws SQLException {
        for (String table : List.of("official", "ours")) {
            Setup.run(administrator, "CREATE OR REPLACE TABLE " + table + " (k Int32, " + columns + ") ENGINE = "
                + (table.equals("ours") ? "MergeTree ORDER BY k" : "Memory"));
        }
    }

    /** Returns the error; null: it has succeeded. */
    private static SQLException insert(Connection connection, String sql, int key, List<Binding> values, int rows) {
        try (PreparedStatement statement = connection.prepareStatement(sql)) {
            for (int row = 0; row < rows; row++) {
                statement.setInt(1, key + row);
                for (int i = 0; i < values.size(); i++) {
                    values.get(i).setter.set(statement, i + 2);
                }
                statement.addBatch();
            }
            statement.executeBatch();
            return null;
        } catch (SQLException e) {
            return e;
        }
    }

    /** Byte for byte. Returns the number of values. */
    private static int compare(Connection administrator) throws SQLException {
        String query = "SELECT concat(toString(k), ' ', arrayJoin([COLUMNS('^v') APPLY "
            + "(x -> concat(toTypeName(x), ' ', hex(formatRow('RowBinary', x))))])) FROM %s ORDER BY ALL";
        List<String> wanted = Setup.column(administrator, String.format(query, "official"));
        List<String> got = Setup.column(administrator, String.format(query, "ours"));
        for (int i = 0; i < Math.min(wanted.size(), got.size()); i++) {
            Setup.expect(wanted.get(i), got.get(i));
        }
        Setup.expect(wanted.size(), got.size());
        return wanted.size();
    }
}
