// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import static java.time.temporal.ChronoUnit.MICROS;
import static java.time.temporal.ChronoUnit.MILLIS;
import static java.time.temporal.ChronoUnit.NANOS;

import chxa.client.ClickHouseType;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.OffsetTime;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.time.temporal.ChronoUnit;
import java.util.Arrays;
import java.util.Date;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.function.LongFunction;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.Struct;

/**
 * The logical types of Connect, Avro and Debezium, by their names.
 *
 * <p>A date or time that is sent as a number stays that number in a numeric column. A timestamp without a time zone is
 * read as UTC, as Debezium and Avro encode it.
 */
final class LogicalTypes {
    private static final String CONNECT = "org.apache.kafka.connect.data.";
    private static final String DEBEZIUM_TIME = "io.debezium.time.";
    private static final String DEBEZIUM_DATA = "io.debezium.data.";
    private static final long DAY_MS = Duration.ofDays(1).toMillis();
    private static final Map<String, LongFunction<Object>> NUMBERS = new HashMap<>();
    private static final Map<String, Function<String, Object>> TEXTS = Map.of(
        DEBEZIUM_TIME + "ZonedTimestamp", text -> OffsetDateTime.parse(text).toInstant(),
        DEBEZIUM_TIME + "IsoTimestamp", text -> OffsetDateTime.parse(text).toInstant(),
        DEBEZIUM_TIME + "ZonedTime", LogicalTypes::timeInUtc,
        DEBEZIUM_TIME + "IsoTime", LogicalTypes::timeInUtc,
        DEBEZIUM_TIME + "IsoDate", text -> LocalDate.parse(text, DateTimeFormatter.ISO_DATE));

    static {
        number(LocalDate::ofEpochDay, CONNECT + "Date", DEBEZIUM_TIME + "Date", "date");
        number(time(MILLIS), CONNECT + "Time", DEBEZIUM_TIME + "Time", "time-millis");
        number(time(MICROS), DEBEZIUM_TIME + "MicroTime", DEBEZIUM_TIME + "MicroDuration", "time-micros");
        number(time(NANOS), DEBEZIUM_TIME + "NanoTime", DEBEZIUM_TIME + "NanoDuration");
        number(instant(MILLIS), CONNECT + "Timestamp", DEBEZIUM_TIME + "Timestamp", "timestamp-millis",
            "local-timestamp-millis");
        number(instant(MICROS), DEBEZIUM_TIME + "MicroTimestamp", "timestamp-micros", "local-timestamp-micros");
        number(instant(NANOS), DEBEZIUM_TIME + "NanoTimestamp", "timestamp-nanos", "local-timestamp-nanos");
    }

    private LogicalTypes() {
    }

    /** What the value means, for a column of this type. Schema and type may be null. */
    static Object read(Schema schema, Object value, ClickHouseType type) {
        String name = name(schema);
        String column = type == null ? "" : type.name();
        if (value instanceof Date) {
            // A transform may put a Date into a record without a schema.
            long ms = ((Date) value).getTime();
            boolean isDate = name.equals(CONNECT + "Date");
            String meaning = isDate || name.equals(CONNECT + "Time") ? name : CONNECT + "Timestamp";
            long number = isDate ? Math.floorDiv(ms, DAY_MS) : ms;
            return isNumeric(type) ? (Object) number : NUMBERS.get(meaning).apply(number);
        }
        if (name.isEmpty()) {
            return value;
        }
        if ((value instanceof Long || value instanceof Integer) && NUMBERS.containsKey(name)) {
            return isNumeric(type) ? value : NUMBERS.get(name).apply(((Number) value).longValue());
        }
        if (value instanceof String && TEXTS.containsKey(name)) {
            boolean isTemporal = column.startsWith("Date") || column.startsWith("Time");
            return isTemporal ? TEXTS.get(name).apply((String) value) : value;
        }
        return name.startsWith(DEBEZIUM_DATA) ? data(name.substring(DEBEZIUM_DATA.length()), value, type) : value;
    }

    private static Object data(String name, Object value, ClickHouseType type) {
        String column = type == null ? "" : type.name();
        if (name.equals("VariableScaleDecimal")) {
            Struct parts = (Struct) value;
            return new BigDecimal(new BigInteger(parts.getBytes("value")), parts.getInt32("scale"));
        }
        if (name.equals("Bits") && Values.isInteger(type)) {
            byte[] littleEndian = Values.bytes(value);
            BigInteger number = BigInteger.ZERO;
            for (int i = littleEndian.length - 1; i >= 0; i--) {
                number = number.shiftLeft(Byte.SIZE).or(BigInteger.valueOf(littleEndian[i] & 0xFF));
            }
            return number;
        }
        if (name.equals("geometry.Point") && column.equals("Tuple") && !Values.isNamed(type)) {
            return Arrays.asList(((Struct) value).get("x"), ((Struct) value).get("y"));
        }
        if (name.equals("EnumSet") && column.equals("Array")) {
            return value.equals("") ? List.of() : List.of(((String) value).split(","));
        }
        return value;
    }

    /** Converters for Avro have a logical type that Connect lacks as a parameter, or as the name. */
    private static String name(Schema schema) {
        if (schema == null) {
            return "";
        }
        if (schema.name() != null) {
            return schema.name();
        }
        Map<String, String> parameters = schema.parameters();
        return parameters == null ? "" : parameters.getOrDefault("logicalType", "");
    }

    private static boolean isNumeric(ClickHouseType type) {
        return Values.isInteger(type)
            || type != null && (type.name().startsWith("Float") || type.name().equals("Decimal"));
    }

    private static void number(LongFunction<Object> meaning, String... names) {
        for (String name : names) {
            NUMBERS.put(name, meaning);
        }
    }

    private static LongFunction<Object> instant(ChronoUnit unit) {
        return ticks -> Instant.EPOCH.plus(ticks, unit);
    }

    /** MySQL's TIME may be negative, or longer than a day. */
    private static LongFunction<Object> time(ChronoUnit unit) {
        return ticks -> {
            Duration time = Duration.of(ticks, unit);
            return time.isNegative() || time.toDays() > 0 ? time : LocalTime.MIDNIGHT.plus(time);
        };
    }

    private static LocalTime timeInUtc(String text) {
        return OffsetTime.parse(text).withOffsetSameInstant(ZoneOffset.UTC).toLocalTime();
    }
}
