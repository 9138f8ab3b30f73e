// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.DayOfWeek;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.zone.ZoneOffsetTransition;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.UUID;

/** Seeded types, and values of every class. Each type is offered all of them, whether they fit or not. */
final class Samples {
    static final String ENUM = "Enum8('a' = 1, 'it\\'s\\n' = -2, 'MONDAY' = 127, '1' = 2)";
    static final List<String> ONLY_JSON = List.of("JSON", "Dynamic", "Variant(Int64, String)", "Tuple()");
    static final List<String> NEWER = ONLY_JSON.subList(0, 3); // experimental before 25.3
    private static final List<String> ZONES =
        List.of("Europe/Berlin", "America/Sao_Paulo", "America/St_Johns", "Australia/Lord_Howe", "Africa/Monrovia");
    private static final String[] TEXTS = ("|a|b|it's\n|1|-1|01|+1|1e3|1.50|-0.129|007.5|.5|5.|true|null|\\N|nan|"
        + "\"\\/\0\u00e4\u2028\ud83d\ude00|\ud83d|\ude00?|nine bytes|{\"a\": 1}|[1]|1-2-3-4-5|"
        + "61F0C404-5CB3-11E7-907B-A6006AD3DBA0|61f0c4045cb311e7907ba6006ad3dba0|61f0c404-5cb3-11e7-907b-a6006ad3dbaz|"
        + "0.0.0.0|255.255.255.255|256.0.0.1|010.0.0.1|1.2.3|::|:::|::1|1::|A:b::0c|1::2::3|1:2:3:4:5:6::|"
        + "1:2:3:4:5:6:7::|1:2:3|::ffff:1.2.3.4|::1.2.3.4|fe80::1%1|2023-02-29|0000-00-00|2024-01-01 24:00:00|"
        + "2016-12-31T23:59:60Z|2024-01-01T00:00:00-00:30|2024-01-01 00:00:00+18:00|13/11/2024|"
        + "::3:4:5:6:7:8").split("[|]");
    private static final String[] DAYS = ("0001-01-01 1900-01-01 1900-01-04 1970-01-01 1970-01-02 2106-02-07 "
        + "2106-02-08 2149-06-07 2262-04-11 2262-04-12 2299-12-29 2300-01-01 9999-12-31").split(" ");

    private final Random random = new Random(Long.getLong("seed"));
    private final List<Object> pool = new ArrayList<>();

    Samples() throws UnknownHostException {
        add(null, true, false, 'a', DayOfWeek.MONDAY, new StringBuilder("a"), LocalTime.NOON, new Object(), List.of(),
            Map.of(), new int[] {1, 2}, new double[] {1, 2}, ByteBuffer.wrap(new byte[] {1, 'a'}, 1, 1),
            "x".repeat(300));
        for (String text : TEXTS) {
            add(text, text.getBytes(StandardCharsets.UTF_8));
        }
        numbers();
        times();
        for (int i = 0; i < 10; i++) {
            byte[] bytes = new byte[i % 2 == 0 ? 4 : 16];
            random.nextBytes(bytes);
            InetAddress address = InetAddress.getByAddress(bytes);
            UUID uuid = new UUID(random.nextLong(), random.nextLong());
            add(bytes, address, address.getHostAddress(), uuid, uuid.toString());
        }
    }

    private void add(Object... values) {
        Collections.addAll(pool, values);
    }

    private void numbers() {
        add((byte) -2, (short) 2, 0.0, -0.0, -0f, 2.0, 0.1f, 1e7, 1e-7, 9999999.999, Double.NaN, Float.NaN,
            Double.NEGATIVE_INFINITY, new BigDecimal("2.0"), new BigDecimal("1e2"), new BigDecimal("0e3"),
            new BigDecimal("1e-500"), new BigDecimal("1e999999999"));
        for (int bits : new int[] {0, 7, 8, 15, 16, 24, 31, 32, 53, 63, 64, 127, 128, 255, 256}) {
            BigInteger edge = BigInteger.ONE.shiftLeft(bits);
            for (BigInteger near : List.of(edge, edge.subtract(BigInteger.ONE), edge.negate(), edge.not())) {
                add(near, near.longValue());
            }
        }
        for (int i = 0; i < 30; i++) {
            double number = (random.nextDouble() - 0.5) * Math.pow(10, random.nextInt(20) - 4);
            BigDecimal decimal = new BigDecimal(new BigInteger(random.nextInt(130), random), random.nextInt(30));
            add(number, (float) number, random.nextLong() >> random.nextInt(64), decimal.negate(),
                decimal.toPlainString());
        }
    }

    private void times() {
        for (String day : DAYS) {
            add(day, LocalDate.parse(day));
            time(LocalDate.parse(day).atStartOfDay());
            time(LocalDate.parse(day).atStartOfDay().minusNanos(1));
        }
        for (int i = 0; i < 15; i++) {
            time(LocalDateTime.ofEpochSecond(random.nextInt(), random.nextInt(1_000_000_000), ZoneOffset.UTC));
        }
        for (String zone : ZONES) {
            for (int i = 0; i < 6; i++) {
                ZoneOffsetTransition change = pick(ZoneId.of(zone).getRules().getTransitions());
                for (LocalDateTime edge : List.of(change.getDateTimeBefore(), change.getDateTimeAfter())) {
                    add(edge, edge.minusSeconds(1), edge.plusSeconds(random.nextInt(7200) - 3600).withNano(1 << 28));
                }
            }
        }
    }

    private void time(LocalDateTime clock) {
        Instant instant = clock.toInstant(ZoneOffset.UTC);
        String text = instant.toString().replace("Z", "");
        add(clock, clock.toLocalDate(), instant, instant.toEpochMilli(), clock.atOffset(ZoneOffset.ofHours(-3)),
            clock.atZone(ZoneId.of(pick(ZONES))), text + "Z", text + "+05:30",
            text.replace('T', pick(List.of(' ', 'T'))));
    }

    <T> T pick(List<T> list) {
        return list.get(random.nextInt(list.size()));
    }

    List<String> scalarTypes() {
        List<String> types = new ArrayList<>(List.of("Bool", "Float32", "Float64", "Decimal(9, 2)", "Decimal(10, 0)",
            "Decimal(18, 18)", "Decimal(38, 10)", "Decimal(76, 20)", "String", "FixedString(8)", "UUID", "IPv4", "IPv6",
            ENUM, "Enum16('b' = -32768, '' = 256)", "Date", "Date32", "DateTime", "DateTime64(0)", "DateTime64(3)",
            "DateTime64(9)", "DateTime('" + pick(ZONES) + "')", "DateTime64(6, '" + pick(ZONES) + "')"));
        for (int bits = 8; bits <= 256; bits *= 2) {
            Collections.addAll(types, "Int" + bits, "UInt" + bits);
        }
        return types;
    }

    /** As in CREATE TABLE. */
    List<String> columns() {
        List<String> scalars = scalarTypes();
        List<String> columns = new ArrayList<>(List.of("LowCardinality(String)", "LowCardinality(Nullable(String))",
            "SimpleAggregateFunction(sum, Int64)", "Point", "Int64 DEFAULT n * 2", "Nullable(Int8) DEFAULT 7",
            ENUM + " DEFAULT 'MONDAY'", "LowCardinality(String) DEFAULT 'none'", "Array(Int8) DEFAULT [1]",
            "Tuple(e " + ENUM + ", d Date32)", "Tuple(Date32, String)"));
        columns.addAll(ONLY_JSON);
        for (String type : scalars) {
            Collections.addAll(columns, type, "Nullable(" + type + ")", "Map(" + type + ", Int8)", String.format(
                pick(List.of("Array(%s)", "Array(Array(Nullable(%s)))", "Tuple(%s, Bool)",
                    "Array(Tuple(x Nullable(%s), y String))", "Map(String, Array(%s))")), type));
        }
        return columns;
    }

    /** For a type with others in it, each value also comes in its shape. */
    List<Object> valuesFor(ClickHouseType type) {
        List<Object> values = new ArrayList<>(type.name().matches("Array|Map|Tuple") ? pool.subList(0, 20) : List.of());
        pool.forEach(value -> values.add(shaped(type, value)));
        return values;
    }

    private Object shaped(ClickHouseType type, Object value) {
        List<ClickHouseType> inner = type.types();
        switch (type.name()) {
        case "Array":
            return Collections.nCopies(1 + random.nextInt(2), shaped(inner.get(0), value));
        case "Map":
            Map<Object, Object> map = new LinkedHashMap<>();
            if (inner.get(1).name().equals("Array")) {
                map.put("k", shaped(inner.get(1), value));
            } else {
                map.put(value, 1);
                map.put(value instanceof Long ? BigInteger.valueOf((Long) value) : value, 1); // the same key again
            }
            return map;
        case "Tuple":
            JsonRow.Fields fields = new JsonRow.Fields();
            for (int i = 0; i < inner.size(); i++) {
                fields.put(JsonRow.isNamed(type) ? type.fieldNames().get(i) : "f" + i,
                    i == 0 ? value : inner.get(i).name().equals("String") ? "a" : 1);
            }
            return random.nextInt(4) > 0 ? fields : Arrays.asList(fields.values().toArray());
        default:
            return value;
        }
    }
}
