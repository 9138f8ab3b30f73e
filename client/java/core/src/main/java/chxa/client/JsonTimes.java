// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.UncheckedIOException;
import java.time.DateTimeException;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.format.DateTimeFormatter;
import java.time.temporal.Temporal;
import java.util.Map;
import java.util.regex.Pattern;

/**
 * Times as JSON that ClickHouse reads whatever the user's {@code date_time_input_format} is. An INSERT must not choose
 * that setting, because it also decides which texts of a {@code JSON} column become times.
 *
 * <p>An instant is a string of its seconds since 1970, with ten digits: all parsers of all versions agree on that. A
 * number would not do for a DateTime64, because it counts ticks before 26.8, and seconds since.
 *
 * <p>The methods throw IllegalArgumentException for a time that its column cannot hold: see {@link TimeRanges}.
 */
final class JsonTimes {
    private static final long TEN_DIGITS_MAX = 9_999_999_999L;
    /** MySQL's zero date. ClickHouse's usual parser reads it as 0, but {@code best_effort} as a day of this year. */
    private static final Pattern ZERO_DATE = Pattern.compile("0000-00-00([ T]00:00:00([.]0+)?Z?)?");
    private static final LocalDateTime DATETIME_FIRST = LocalDateTime.parse("1970-01-02T00:00"); // in every zone
    private static final int DATETIME_YEAR_MAX = 2106;
    private static final int DATETIME64_YEAR_MAX = 2299;

    final TimeRanges ranges;
    private final TableSchema table;
    private final String format; // the user's date_time_input_format
    private final boolean knowsServerZone;
    private final EarlyTimes earlyTimes; // null: the server reads them right

    JsonTimes(TableSchema table, Map<String, String> parameters) {
        this.table = table;
        ranges = new TimeRanges(table, parameters);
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
        if (type.name().equals("Date") || type.name().equals("Date32")) {
            return insteadOfDay(text, type);
        }
        if (!takesOnlyTimes(type) || takesNumbers(type) && text.indexOf(':') < 0) {
            return null;
        }
        Temporal time = ZERO_DATE.matcher(text).matches() ? Instant.EPOCH
            : TimeTexts.read(text, format.equals("best_effort_us"));
        if (time == null) {
            if (needsTicks(type)) {
                EarlyTimes.refuseOtherText(text);
            }
            LocalDateTime year = TimeTexts.yearOf(text);
            if (year != null) {
                ranges.clock(year, timeIn(type));
            }
            return null;
        }
        return time instanceof Instant ? instant((Instant) time, type) : local((LocalDateTime) time, type);
    }

    private String insteadOfDay(String text, ClickHouseType type) {
        LocalDate day = ZERO_DATE.matcher(text).matches() ? null : TimeTexts.day(text);
        LocalDate held = day == null ? null : ranges.day(day, type);
        return held == null || held.equals(day) ? null : quoted(held);
    }

    /** For any type. */
    String instant(Instant given, ClickHouseType type) {
        ClickHouseType column = timeIn(type);
        if (column == null) {
            boolean isTime = isInferredAsTime(type) && BinaryTimes.isOrdinary(given);
            LocalDateTime clock = isTime ? clockAt(given, type) : null;
            return clock == null ? quoted(given) : local(clock, type);
        }
        Instant time = ranges.instant(given, column);
        if (column.name().equals("DateTime")) {
            long seconds = time.getEpochSecond();
            return column == type ? Long.toString(seconds) : text(Instant.ofEpochSecond(seconds), type);
        }
        boolean takesTicks = column == type && format.equals("basic") && !table.readsNumbersAsSeconds();
        return takesTicks && EarlyTimes.isEarly(time) || needsTicks(type) && EarlyTimes.isMisread(time)
            ? ticks(time, type) : text(time, type);
    }

    private String ticks(Instant time, ClickHouseType type) {
        table.noteTicksInJson();
        return EarlyTimes.number(time, type);
    }

    private String text(Instant time, ClickHouseType type) {
        if (time.getEpochSecond() >= 0 && time.getEpochSecond() <= TEN_DIGITS_MAX && !takesNumbers(type)) {
            return since1970(time);
        }
        LocalDateTime clock = clockAt(time, timeIn(type));
        return quoted(clock == null ? time : clockText(clock, timeIn(type)));
    }

    /** What a clock in the column's time zone shows. ClickHouse reads the text, for Java's zones have other rules. */
    String local(LocalDateTime given, ClickHouseType type) {
        LocalDateTime clock = timeIn(type) == null ? given : ranges.clock(given, timeIn(type));
        Instant misread = needsTicks(type) ? earlyTimes.misread(clock, type) : null;
        if (misread != null) {
            return ticks(misread, type);
        }
        // Without a fraction, the parser basic would infer a DateTime, and move the time into its range.
        boolean isBeyond = clock.isBefore(DATETIME_FIRST) || clock.getYear() >= DATETIME_YEAR_MAX;
        if (isInferredAsTime(type) && isBeyond && clock.getNano() == 0) {
            return quoted(wallClock(clock) + ".0");
        }
        return quoted(clockText(clock, timeIn(type)));
    }

    /**
     * Without a fraction, the parser {@code basic} of 25.8 takes a time from 2300 on, in UTC, for milliseconds. West of
     * Greenwich, 9999-12-31 23:59:59 would become a day in 1970.
     *
     * @param column null if it is no time
     */
    static String clockText(LocalDateTime clock, ClickHouseType column) {
        if (column != null && column.name().equals("DateTime")) {
            return wallClock(clock.withNano(0));
        }
        boolean needsFraction = column != null && clock.getYear() >= DATETIME64_YEAR_MAX && clock.getNano() == 0;
        return wallClock(clock) + (needsFraction ? ".0" : "");
    }

    /** Beside a column of times, a time of Java has always become a time where ClickHouse infers the type. */
    private boolean isInferredAsTime(ClickHouseType type) {
        return type.name().equals("Dynamic") && table.hasTimes();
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
            LocalDateTime clock = LocalDateTime.ofInstant(time, ranges.zone(type));
            if (!BinaryTimes.isOrdinary(time)) {
                return clock;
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
