// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.temporal.Temporal;
import java.util.HashMap;
import java.util.Map;

/**
 * The dates and times that a column can hold. ClickHouse would store another value in the place of any other, even
 * with {@code date_time_overflow_behavior = 'throw'}. Use by one thread.
 *
 * <p>Each method returns its value if that fits, and throws IllegalArgumentException otherwise. If the INSERT sets
 * that behavior to {@code saturate} or {@code ignore}, it returns the nearest value that fits instead. As in
 * ClickHouse, a DateTime64 then keeps its time of day.
 */
public final class TimeRanges {
    private static final String OVERFLOW = "date_time_overflow_behavior";
    private static final LocalDate DATE_LAST = LocalDate.ofEpochDay(0xffff);
    private static final long DATETIME_SECONDS_MAX = 0xffffffffL;
    private static final long NANOS_SECONDS_MAX = Long.MAX_VALUE / 1_000_000_000;
    /** Of Date32 and DateTime64. Newer servers have the wide range. */
    private static final LocalDate FIRST = LocalDate.of(1900, 1, 1);
    private static final LocalDate LAST = LocalDate.of(2299, 12, 31);
    private static final LocalDate WIDE_FIRST = LocalDate.of(0, 1, 1);
    private static final LocalDate WIDE_LAST = LocalDate.of(9999, 12, 31);
    /** From this precision on, 64 bits of ticks end before the year 9999. */
    private static final int PRECISION_FINE = 8;

    private final TableSchema table;
    private final boolean saturates;
    private final boolean readsSeconds;
    private final String defaultZone;
    private final LocalDate firstDay; // of a DateTime64
    private final LocalDate lastDay;
    private final Map<String, ZoneId> zones = new HashMap<>();

    /** For an INSERT with these settings. */
    public TimeRanges(TableSchema table, Map<String, String> parameters) {
        this.table = table;
        saturates = parameters.getOrDefault(OVERFLOW, "").matches("saturate|ignore");
        readsSeconds = table.readsNumbersAsSeconds();
        String ofSession = parameters.getOrDefault("session_timezone", "");
        defaultZone = ofSession.isEmpty() ? table.timeZone() : ofSession;
        // In the text of a time, ClickHouse takes the year 0000 for a recent one.
        firstDay = table.hasWideTimes() ? WIDE_FIRST.plusYears(1) : FIRST;
        lastDay = table.hasWideTimes() ? WIDE_LAST : LAST;
    }

    /** False if no column could refuse this value of {@link #substitute}. */
    public static boolean needsCheck(Object value) {
        if (value instanceof Instant) {
            return !isCommon(LocalDate.ofInstant((Instant) value, ZoneOffset.UTC));
        }
        try {
            LocalDate day = value instanceof String ? TimeTexts.dashedDay((String) value) : (LocalDate) value;
            return day != null && !isCommon(day);
        } catch (IllegalArgumentException e) {
            return true;
        }
    }

    /**
     * For a client that writes SQL: the text to send in the place of a value; null if it may send the value. That is a
     * text, a LocalDate, or an Instant, which such a client sends as nanoseconds.
     */
    public String substitute(Object value, ClickHouseType declared) {
        ClickHouseType type = declared.name().equals("Nullable") ? declared.types().get(0) : declared;
        if (type.name().equals("Date") || type.name().equals("Date32")) {
            LocalDate day = value instanceof String ? TimeTexts.dashedDay((String) value)
                : value instanceof Instant ? LocalDate.ofInstant((Instant) value, zone(type)) : (LocalDate) value;
            LocalDate held = day(day, type);
            return held.equals(day) && !exceedsNanos(value) ? null : held.toString();
        }
        Temporal time = !type.name().startsWith("DateTime") ? null
            : value instanceof String ? TimeTexts.read((String) value, false)
            : value instanceof Instant ? (Instant) value : ((LocalDate) value).atStartOfDay();
        if (time instanceof Instant) {
            Instant held = instant((Instant) time, type);
            return held.equals(time) && !exceedsNanos(value) ? null
                : JsonTimes.clockText(LocalDateTime.ofInstant(held, zone(type)), type);
        }
        LocalDateTime held = time == null ? null : clock((LocalDateTime) time, type);
        return held == null || held.equals(time) ? null : JsonTimes.clockText(held, type);
    }

    private static boolean exceedsNanos(Object value) {
        return value instanceof Instant && Math.abs(((Instant) value).getEpochSecond()) >= NANOS_SECONDS_MAX;
    }

    /** Whether every type holds all of this day, in every zone. */
    private static boolean isCommon(LocalDate day) {
        return day.getYear() > 1970 && day.getYear() < 2106;
    }

    /** The column's zone, by Java's rules. */
    ZoneId zone(ClickHouseType type) {
        return zones.computeIfAbsent(type.timeZone(defaultZone), name -> ZoneId.of(name, ZoneId.SHORT_IDS));
    }

    /** For a Date or a Date32. */
    LocalDate day(LocalDate day, ClickHouseType type) {
        LocalDate nearest = type.name().equals("Date") ? clamp(day, LocalDate.EPOCH, DATE_LAST)
            : table.hasWideDates() ? clamp(day, WIDE_FIRST, WIDE_LAST) : clamp(day, FIRST, LAST);
        return allowed(day, nearest, type);
    }

    /** For a DateTime or a DateTime64. It must fit both in UTC and in the column's zone. */
    Instant instant(Instant time, ClickHouseType type) {
        if (time.getEpochSecond() >= 0 && time.getEpochSecond() <= DATETIME_SECONDS_MAX) {
            return time;
        }
        Instant nearest = time;
        if (!isDateTime(type) && !BinaryTimes.isOrdinary(time)) {
            LocalDateTime clock = LocalDateTime.ofInstant(time, zone(type));
            LocalDateTime valid = onValidDay(clock);
            nearest = clamp(valid.equals(clock) ? time : valid.atZone(zone(type)).toInstant(), startOf(firstDay),
                startOf(lastDay.plusDays(1)).minusNanos(1));
        }
        return allowed(time, withinBits(nearest, type), type);
    }

    /** For what a clock shows in the zone of a DateTime or a DateTime64. */
    LocalDateTime clock(LocalDateTime clock, ClickHouseType type) {
        if (isCommon(clock.toLocalDate())) {
            return clock;
        }
        LocalDateTime nearest = isDateTime(type) ? clock : onValidDay(clock);
        if (isDateTime(type) || type.number(0) >= PRECISION_FINE) {
            Instant time = nearest.atZone(zone(type)).toInstant();
            Instant held = withinBits(time, type);
            nearest = held.equals(time) ? nearest : LocalDateTime.ofInstant(held, zone(type));
        }
        return allowed(clock, nearest, type);
    }

    /**
     * The time of a whole number, unchecked: seconds for a DateTime, and ticks for a DateTime64. Null: it is left to
     * the server, which from 26.8 on takes it for seconds unless a setting says otherwise. That is only plausible if
     * they give a year from 1900 to 2299.
     */
    Instant ofNumber(long number, ClickHouseType type) {
        if (isDateTime(type)) {
            return Instant.ofEpochSecond(number);
        }
        return readsSeconds && isPlausibleAsSeconds(number) ? null : BinaryTimes.ofTicks(number, type.number(0));
    }

    static boolean isPlausibleAsSeconds(double number) {
        return number >= startOf(FIRST).getEpochSecond() && number < startOf(LAST.plusDays(1)).getEpochSecond();
    }

    private static boolean isDateTime(ClickHouseType type) {
        return type.name().equals("DateTime");
    }

    private static Instant startOf(LocalDate day) {
        return day.atStartOfDay().toInstant(ZoneOffset.UTC);
    }

    private LocalDateTime onValidDay(LocalDateTime clock) {
        return clock.with(clamp(clock.toLocalDate(), firstDay, lastDay));
    }

    private static Instant withinBits(Instant time, ClickHouseType type) {
        if (isDateTime(type)) {
            return clamp(time, Instant.EPOCH, Instant.ofEpochSecond(DATETIME_SECONDS_MAX, 999_999_999));
        }
        if (type.number(0) < PRECISION_FINE) {
            return time;
        }
        Instant last = BinaryTimes.ofTicks(Long.MAX_VALUE, type.number(0));
        return clamp(time, Instant.ofEpochSecond(-last.getEpochSecond()), last);
    }

    private static <T extends Comparable<? super T>> T clamp(T value, T first, T last) {
        return value.compareTo(first) < 0 ? first : value.compareTo(last) > 0 ? last : value;
    }

    private <T> T allowed(T value, T nearest, ClickHouseType type) {
        if (!saturates && !nearest.equals(value)) {
            throw new IllegalArgumentException(value + " does not fit into " + type + ". Correct the value, or choose "
                + "a wider type. If your connector takes settings, " + OVERFLOW + "=saturate stores " + nearest);
        }
        return nearest;
    }
}
