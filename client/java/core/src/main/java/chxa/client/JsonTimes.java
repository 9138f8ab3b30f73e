// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.UncheckedIOException;
import java.time.DateTimeException;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.time.temporal.Temporal;
import java.util.HashMap;
import java.util.Map;
import java.util.regex.Pattern;

/**
 * Times as JSON that ClickHouse reads whatever the user's {@code date_time_input_format} is. An INSERT must not choose
 * that setting, because it also decides which texts of a {@code JSON} column become times.
 *
 * <p>An instant is a string of its seconds since 1970, with ten digits: all parsers of all versions agree on that. A
 * number would not do for a DateTime64, because it counts ticks before 26.8, and seconds since.
 */
final class JsonTimes {
    static final long DATETIME_SECONDS_MAX = 0xffffffffL;
    private static final long TEN_DIGITS_MAX = 9_999_999_999L;
    /** MySQL's zero date. ClickHouse's usual parser reads it as 0, but {@code best_effort} as a day of this year. */
    private static final Pattern ZERO_DATE = Pattern.compile("0000-00-00([ T]00:00:00([.]0+)?Z?)?");
    private static final LocalDateTime DATETIME_FIRST = LocalDateTime.parse("1970-01-02T00:00"); // in every zone
    private static final int DATETIME_YEAR_MAX = 2106;
    private static final int DATETIME64_YEAR_MAX = 2299;
    // In a text, ClickHouse takes the year 0000 for a recent one, and refuses the year 10000.
    private static final Instant TEXT_FIRST = Instant.parse("0001-01-01T00:00:00Z");
    private static final Instant TEXT_LAST = Instant.parse("9999-12-31T23:59:59.999999999Z");
    private static final ZoneOffset EAST = ZoneOffset.ofHours(14);
    private static final ZoneOffset WEST = ZoneOffset.ofHours(-12);

    private final TableSchema table;
    private final String format; // the user's date_time_input_format
    private final boolean knowsServerZone;
    private final EarlyTimes earlyTimes; // null: the server reads them right
    private final Map<String, ZoneId> zones = new HashMap<>();

    JsonTimes(TableSchema table, Map<String, String> parameters) {
        this.table = table;
        format = table.timeFormat(parameters);
        knowsServerZone = parameters.getOrDefault("session_timezone", "").isEmpty();
        earlyTimes = table.parsesEarlyTimesExactly() ? null : new EarlyTimes(table);
    }

    /** A DateTime or DateTime64 in the type's place; null if it has none. */
    private static ClickHouseType timeIn(ClickHouseType type) {
        return type.name().startsWith("DateTime") ? type : !type.name().equals("Variant") ? null
            : type.types().stream().filter(one -> one.name().startsWith("DateTime")).findFirst().orElse(null);
    }

    /** Whether a text for this type can only be a time. */
    static boolean takesOnlyTimes(ClickHouseType type) {
        return timeIn(type) != null && type.types().stream().noneMatch(one -> one.name().endsWith("String"));
    }

    /** A Variant prefers its number to its time, even for digits in a string. */
    private static boolean takesNumbers(ClickHouseType type) {
        return type.types().stream().anyMatch(one -> one.name().matches("U?Int.*|B?Float.*|Decimal|Bool"));
    }

    /** What to write in the place of a text; null: the text itself, which the user's setting decides about. */
    String instead(String text, ClickHouseType type) {
        if (!takesOnlyTimes(type) || takesNumbers(type) && text.indexOf(':') < 0) {
            return null;
        }
        ClickHouseType column = timeIn(type);
        Temporal time = ZERO_DATE.matcher(text).matches() ? Instant.EPOCH
            : TimeTexts.read(text, format.equals("best_effort_us"));
        if (time == null) {
            if (needsTicks(type)) {
                EarlyTimes.refuseOtherText(text);
            }
            return null;
        } else if (time instanceof Instant) {
            return needsItsOffset((Instant) time, type) ? null : instant((Instant) time, type);
        } else if (column.name().equals("DateTime") && ((LocalDateTime) time).getYear() > DATETIME_YEAR_MAX) {
            return instant(Instant.MAX, type); // ClickHouse would wrap it around: the year 9999 becomes 2027
        }
        return local((LocalDateTime) time, type);
    }

    /** Whether to send the original text: in UTC its year is out of range, and the user's parser reads offsets. */
    private boolean needsItsOffset(Instant time, ClickHouseType type) {
        return !format.equals("basic") && timeIn(type).name().equals("DateTime64")
            && (time.isAfter(TEXT_LAST) || time.isBefore(TEXT_FIRST) && !needsTicks(type));
    }

    /** For any type. A DateTime gets the nearest time that it can hold. */
    String instant(Instant time, ClickHouseType type) {
        ClickHouseType column = timeIn(type);
        if (column == null) {
            LocalDateTime clock = isInferredAsTime(type) && BinaryTimes.isOrdinary(time) ? clockAt(time, type) : null;
            return clock == null ? quoted(time) : local(clock, type);
        }
        if (column.name().equals("DateTime")) {
            long seconds = Math.max(0, Math.min(time.getEpochSecond(), DATETIME_SECONDS_MAX));
            return column == type ? Long.toString(seconds) : text(Instant.ofEpochSecond(seconds), type);
        }
        if (needsTicks(type) && time.isBefore(EarlyTimes.FIRST)) {
            return EarlyTimes.number(EarlyTimes.onFirstDay(time), type);
        }
        boolean takesTicks = column == type && format.equals("basic") && !table.isServerAtLeast(26, 8);
        return takesTicks && EarlyTimes.isEarly(time) || needsTicks(type) && EarlyTimes.isMisread(time)
            ? EarlyTimes.number(time, type) : text(time, type);
    }

    private String text(Instant time, ClickHouseType type) {
        if (time.getEpochSecond() >= 0 && time.getEpochSecond() <= TEN_DIGITS_MAX && !takesNumbers(type)) {
            return since1970(time);
        }
        LocalDateTime clock = clockAt(time, timeIn(type));
        return clock == null ? quoted(withOffset(time)) : clockFor(clock, timeIn(type));
    }

    /** Whether its year is between 1 and 9999 in some time zone. */
    static boolean hasText(Instant time) {
        return !time.isBefore(TEXT_FIRST.minusSeconds(EAST.getTotalSeconds()))
            && !time.isAfter(TEXT_LAST.minusSeconds(WEST.getTotalSeconds()));
    }

    /** In UTC, unless the year is out of range there. */
    private static String withOffset(Instant time) {
        ZoneOffset offset = time.isBefore(TEXT_FIRST) ? EAST : time.isAfter(TEXT_LAST) ? WEST : null;
        return offset == null ? time.toString() : DateTimeFormatter.ISO_OFFSET_DATE_TIME.format(time.atOffset(offset));
    }

    /** What a clock in the column's time zone shows. ClickHouse reads the text, for Java's zones have other rules. */
    String local(LocalDateTime clock, ClickHouseType type) {
        String ticks = needsTicks(type) ? earlyTimes.ticks(clock, type) : null;
        if (ticks != null) {
            return ticks;
        }
        // Without a fraction, the parser basic would infer a DateTime, and move the time into its range.
        boolean isBeyond = clock.isBefore(DATETIME_FIRST) || clock.getYear() >= DATETIME_YEAR_MAX;
        if (isInferredAsTime(type) && isBeyond && clock.getNano() == 0) {
            return quoted(wallClock(clock) + ".0");
        }
        return clockFor(clock, timeIn(type));
    }

    /**
     * Without a fraction, the parser {@code basic} of 25.8 takes a time from 2300 on, in UTC, for milliseconds. West of
     * Greenwich, 9999-12-31 23:59:59 would become a day in 1970.
     *
     * @param column null if it is no time
     */
    private static String clockFor(LocalDateTime clock, ClickHouseType column) {
        if (column != null && column.name().equals("DateTime")) {
            return quoted(wallClock(clock.withNano(0)));
        }
        boolean needsFraction = column != null && clock.getYear() >= DATETIME64_YEAR_MAX && clock.getNano() == 0;
        return quoted(wallClock(clock) + (needsFraction ? ".0" : ""));
    }

    /** Beside a column of times, a time of Java has always become a time where ClickHouse infers the type. */
    private boolean isInferredAsTime(ClickHouseType type) {
        return type.name().equals("Dynamic") && table.hasTimes();
    }

    /** By Java's rules. */
    ZoneId zone(ClickHouseType type) {
        return zones.computeIfAbsent(type.timeZone(table.timeZone()), name -> ZoneId.of(name, ZoneId.SHORT_IDS));
    }

    private boolean needsTicks(ClickHouseType type) {
        return earlyTimes != null && type.name().equals("DateTime64");
    }

    /**
     * For the parser {@code basic}, which knows no offset. Null: the user has another one, the zone's rules cannot be
     * had, or the server would read the clock as another instant.
     */
    private LocalDateTime clockAt(Instant time, ClickHouseType type) {
        if (!format.equals("basic") || !knowsServerZone && type.timeZone(null) == null) {
            return null;
        }
        try {
            LocalDateTime clock = LocalDateTime.ofInstant(time, zone(type));
            if (!BinaryTimes.isOrdinary(time)) {
                boolean hasFourDigits = clock.getYear() >= 1 && clock.getYear() <= 9999;
                Instant nearest = time.isBefore(TEXT_FIRST) ? TEXT_FIRST : time.isAfter(TEXT_LAST) ? TEXT_LAST : time;
                return hasFourDigits ? clock : LocalDateTime.ofInstant(nearest, ZoneOffset.UTC);
            }
            String zone = type.timeZone(table.timeZone());
            clock = clock.plusSeconds(time.getEpochSecond() - table.zones().instant(clock, zone).getEpochSecond());
            return table.zones().instant(clock, zone).equals(time) ? clock : null;
        } catch (DateTimeException | UncheckedIOException e) {
            return null;
        }
    }

    private static String since1970(Instant time) {
        String seconds = Long.toString(TEN_DIGITS_MAX + 1 + time.getEpochSecond()).substring(1);
        return quoted(time.getNano() == 0 ? seconds
            : seconds + "." + Integer.toString(1_000_000_000 + time.getNano()).substring(1));
    }

    private static String wallClock(LocalDateTime clock) {
        return DateTimeFormatter.ISO_LOCAL_DATE_TIME.format(clock).replace('T', ' ');
    }

    private static String quoted(Object plain) {
        return "\"" + plain + "\"";
    }
}
