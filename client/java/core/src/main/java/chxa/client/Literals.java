// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.math.MathContext;
import java.net.InetAddress;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.UUID;

/**
 * Numbers, dates and times as the JSON that ClickHouse reads into a type without loss.
 *
 * <p>ClickHouse wraps an integer that is too large, so that is refused here. {@link TimeRanges} checks the times.
 */
final class Literals {
    static final Map<String, Integer> INTEGER_BITS = new HashMap<>();
    /** With this many digits, and no exponent, the fast parser of older servers finds the right float too. */
    private static final MathContext EXACT = new MathContext(40);
    /** It reads no more of a fraction, apart from leading zeros. */
    private static final int FRACTION_DIGITS = 19;
    /** Ten times such a fraction fits into 64 bits. */
    private static final int FRACTION_BITS_MAX = 60;
    private static final int MANTISSA_BITS = 52;
    /** The powers of ten that are normal doubles. */
    private static final int POWER_MIN = -307;
    private static final int POWER_MAX = 308;
    /** The fast parser has a neighbour of this one. */
    private static final int POWER_INEXACT = 126;
    private static final int EXPONENT_MAX = 400;

    private final boolean floatsAreExact;
    private final JsonTimes times;

    static {
        for (int bits = 8; bits <= 256; bits *= 2) {
            INTEGER_BITS.put("Int" + bits, bits);
            INTEGER_BITS.put("UInt" + bits, bits);
        }
    }

    Literals(TableSchema table, JsonTimes times) {
        floatsAreExact = table.parsesFloatsExactly();
        this.times = times;
    }

    /** The type is not Nullable. */
    String of(Object value, ClickHouseType type) {
        if (value instanceof Long || value instanceof Integer || value instanceof Short || value instanceof Byte) {
            return integer(((Number) value).longValue(), type);
        } else if (value instanceof Double || value instanceof Float) {
            return floating((Number) value, type);
        } else if (value instanceof Number) {
            return decimal(value instanceof BigDecimal ? (BigDecimal) value : new BigDecimal(value.toString()), type);
        } else if (value instanceof Boolean) {
            return value.toString();
        } else if (value instanceof UUID) {
            return quoted(value);
        } else if (value instanceof InetAddress) {
            return Json.quote(((InetAddress) value).getHostAddress());
        }
        return temporal(value, type);
    }

    // ---- numbers ----

    private String integer(long value, ClickHouseType type) {
        Integer bits = INTEGER_BITS.get(type.name());
        if (bits != null) {
            requireBits(value, value < 0, Long.SIZE - Long.numberOfLeadingZeros(value < 0 ? ~value : value), bits,
                type);
        } else if (isDate(type)) {
            return date(LocalDate.ofEpochDay(value), type);
        } else if (isDateTime(type)) {
            Instant time = times.ranges.ofNumber(value, type);
            return time == null ? Long.toString(value) : times.instant(time, type);
        }
        return Long.toString(value);
    }

    private static void requireBits(Object value, boolean negative, int length, int bits, ClickHouseType type) {
        require(type.name().charAt(0) == 'U' ? !negative && length <= bits : length < bits, value, type);
    }

    private String decimal(BigDecimal value, ClickHouseType type) {
        if (Math.abs((long) value.scale()) > EXPONENT_MAX) {
            return value.toString();
        }
        Integer bits = INTEGER_BITS.get(type.name());
        if (value.scale() <= 0) {
            BigInteger whole = value.toBigInteger();
            if (whole.bitLength() < Long.SIZE) {
                return integer(whole.longValue(), type);
            }
            if (bits != null) {
                requireBits(whole, whole.signum() < 0, whole.bitLength(), bits, type);
            }
            require(!isDate(type), whole, type);
        }
        requireSeconds(value, type);
        return value.toPlainString();
    }

    /** Servers that take such a number for a time read it as seconds. */
    private void requireSeconds(Number value, ClickHouseType type) {
        if (isDateTime(type)) {
            require(TimeRanges.isPlausibleAsSeconds(value.doubleValue()), value, type);
            times.ranges.instant(Instant.ofEpochSecond((long) Math.floor(value.doubleValue())), type);
        }
    }

    private String floating(Number value, ClickHouseType type) {
        requireSeconds(value, type);
        double number = value.doubleValue();
        if (!Double.isFinite(number)) {
            return Double.isNaN(number) ? "\"nan\"" : number > 0 ? "\"inf\"" : "\"-inf\"";
        }
        boolean isDouble = type.name().equals("Float64");
        if (isDouble || type.name().equals("Float32")) {
            // A float becomes the double that it is equal to, not the one that is nearest to its text.
            return floatsAreExact || number == 0 ? isDouble ? Double.toString(number) : value.toString()
                : isDouble && needsExponent(number) ? withExponent(number) : digits(number);
        }
        String text = value.toString();
        // Java has an exponent from ten million on. JSON's own writers have none for the numbers that people use.
        if (text.indexOf('E') < 0 || Math.abs(number) >= 1e21 || Math.abs(number) < 1e-7) {
            return text.replace('E', 'e');
        }
        String plain = new BigDecimal(text).stripTrailingZeros().toPlainString();
        return plain.indexOf('.') < 0 ? plain + ".0" : plain;
    }

    private static String digits(double number) {
        int shift = MANTISSA_BITS - Math.getExponent(number); // so many bits are behind the point
        if (shift < 0 || shift > FRACTION_BITS_MAX) {
            return new BigDecimal(number).round(EXACT).toPlainString();
        }
        long bits = (long) Math.scalb(Math.abs(number), shift);
        long mask = (1L << shift) - 1;
        StringBuilder text = new StringBuilder(40).append(number < 0 ? "-" : "").append(bits >>> shift);
        text.append((bits & mask) == 0 ? "" : ".");
        int significant = 0;
        while ((bits & mask) != 0 && significant < FRACTION_DIGITS) {
            bits = (bits & mask) * 10;
            text.append((char) ('0' + (bits >>> shift)));
            significant += significant > 0 || bits >>> shift != 0 ? 1 : 0;
        }
        return text.toString();
    }

    /** From the digits of these, the fast parser may get 0, a neighbour, or infinity. */
    private static boolean needsExponent(double number) {
        double size = Math.abs(number);
        return size < 1e-11 || size >= 1e19;
    }

    /** The fast parser multiplies two doubles. This looks for a power of ten with which that gives the number. */
    private static String withExponent(double number) {
        BigDecimal exact = new BigDecimal(number).round(EXACT);
        int magnitude = exact.precision() - exact.scale() - 1;
        int first = Math.max(POWER_MIN, magnitude - 18); // so the factors go from 1e18 down to 1e-10
        int last = Math.min(POWER_MAX, first + 28);
        for (int power = first; power <= last; power++) {
            double factor = exact.scaleByPowerOfTen(-power).doubleValue();
            String text = digits(factor) + "e" + power;
            if (power != POWER_INEXACT && factor * Double.parseDouble("1e" + power) == number
                && Double.parseDouble(text) == number) {
                return text;
            }
        }
        return Double.toString(number);
    }

    // ---- dates and times ----

    private String temporal(Object value, ClickHouseType type) {
        if (value instanceof Instant) {
            return instant((Instant) value, type);
        } else if (value instanceof OffsetDateTime) {
            return instant(((OffsetDateTime) value).toInstant(), type);
        } else if (value instanceof ZonedDateTime) {
            return instant(((ZonedDateTime) value).toInstant(), type);
        } else if (value instanceof LocalDateTime) {
            return local((LocalDateTime) value, type);
        } else if (value instanceof LocalDate) {
            return date((LocalDate) value, type);
        } else if (value instanceof LocalTime) {
            return time(Duration.ofNanos(((LocalTime) value).toNanoOfDay()), type);
        } else if (value instanceof Duration) {
            return time((Duration) value, type);
        }
        throw new IllegalArgumentException(
            "a value of " + value.getClass().getName() + " cannot be written into " + type);
    }

    /** For an integer it is milliseconds. For a date it is the day in UTC. */
    private String instant(Instant value, ClickHouseType type) {
        if (INTEGER_BITS.containsKey(type.name())) {
            return integer(value.toEpochMilli(), type);
        }
        return isDate(type) ? date(LocalDate.ofInstant(value, ZoneOffset.UTC), type) : times.instant(value, type);
    }

    /** What a clock in the column's time zone shows. */
    private String local(LocalDateTime value, ClickHouseType type) {
        if (isDate(type) || INTEGER_BITS.containsKey(type.name())) {
            return instant(value.toInstant(ZoneOffset.UTC), type);
        }
        return times.local(value, type);
    }

    /** For an integer it is days. */
    private String date(LocalDate value, ClickHouseType type) {
        if (isDateTime(type)) {
            return local(value.atStartOfDay(), type);
        }
        if (INTEGER_BITS.containsKey(type.name())) {
            return integer(value.toEpochDay(), type);
        }
        return quoted(isDate(type) ? times.ranges.day(value, type) : value);
    }

    /** For an integer it is milliseconds. */
    private String time(Duration value, ClickHouseType type) {
        if (INTEGER_BITS.containsKey(type.name())) {
            return integer(value.toMillis(), type);
        }
        Duration span = value.abs();
        require(!type.name().startsWith("Time") || span.toHours() < 1000, value, type);
        require(!isDate(type) && !isDateTime(type), "a time without a day", type);
        String fraction = span.getNano() == 0 || type.name().equals("Time") ? ""
            : String.format(Locale.ROOT, ".%09d", span.getNano()).replaceAll("(000)+$", "");
        return quoted(String.format(Locale.ROOT, "%s%02d:%02d:%02d%s", value.isNegative() ? "-" : "", span.toHours(),
            span.toMinutesPart(), span.toSecondsPart(), fraction));
    }

    private static boolean isDate(ClickHouseType type) {
        return type.name().equals("Date") || type.name().equals("Date32");
    }

    private static boolean isDateTime(ClickHouseType type) {
        return type.name().startsWith("DateTime");
    }

    private static String quoted(Object plain) {
        return "\"" + plain + "\"";
    }

    private static void require(boolean fits, Object value, ClickHouseType type) {
        if (!fits) {
            throw new IllegalArgumentException(value + " does not fit into " + type.name());
        }
    }
}
