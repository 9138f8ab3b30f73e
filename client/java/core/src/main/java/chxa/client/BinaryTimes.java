// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import static chxa.client.BinaryValues.isWhole;
import static chxa.client.BinaryValues.require;

import java.io.UncheckedIOException;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.util.Map;

/** The dates and times of {@link BinaryValues}. */
final class BinaryTimes {
    /** Beyond these, a server may move the text of a time into its range, or refuse it. */
    private static final Instant FIRST = Instant.parse("1900-01-03T00:00:00Z");
    private static final Instant END = Instant.parse("2299-12-30T00:00:00Z");

    private final TableSchema table;
    private final boolean takesAnyYear;
    private final TimeRanges ranges;
    private boolean lacksZones;

    /** @param takesAnyYear whether a DateTime64 also gets the instants that are not {@link #isOrdinary} */
    BinaryTimes(TableSchema table, Map<String, String> parameters, boolean takesAnyYear) {
        this.table = table;
        this.takesAnyYear = takesAnyYear;
        ranges = new TimeRanges(table, parameters);
    }

    static Instant ofTicks(long ticks, int precision) {
        long perSecond = (long) Math.pow(10, precision);
        return Instant.ofEpochSecond(ticks / perSecond, ticks % perSecond * (1_000_000_000 / perSecond));
    }

    BinaryValues.Encoder of(ClickHouseType type) {
        String zone = type.timeZone(table.timeZone());
        switch (type.name()) {
        case "Date":
            return (value, row) -> row.date(ranges.day(day(value), type));
        case "Date32":
            return (value, row) -> row.date32(ranges.day(day(value), type));
        case "DateTime":
            return (value, row) -> row.dateTime(time(value, type, zone));
        default:
            int precision = type.number(0);
            return (value, row) -> {
                Instant time = time(value, type, zone);
                require(takesAnyYear || isOrdinary(time));
                row.dateTime64(time, precision);
            };
        }
    }

    static boolean isOrdinary(Instant time) {
        return time.isAfter(FIRST) && time.isBefore(END);
    }

    private Instant time(Object value, ClickHouseType type, String zone) {
        Instant time = isWhole(value) ? ranges.ofNumber(((Number) value).longValue(), type) : instant(value, zone);
        require(time != null);
        return ranges.instant(time, type);
    }

    private static LocalDate day(Object value) {
        Object day = value instanceof String ? PlainTexts.time((String) value)
            : value instanceof Instant ? LocalDate.ofInstant((Instant) value, ZoneOffset.UTC)
            : isWhole(value) ? LocalDate.ofEpochDay(((Number) value).longValue()) : value;
        require(day instanceof LocalDate);
        return (LocalDate) day;
    }

    private Instant instant(Object value, String zone) {
        if (value instanceof Instant) {
            return (Instant) value;
        } else if (value instanceof LocalDateTime) {
            return onClock((LocalDateTime) value, zone);
        } else if (value instanceof String) {
            return instant(PlainTexts.time((String) value), zone);
        } else if (value instanceof OffsetDateTime) {
            return ((OffsetDateTime) value).toInstant();
        } else if (value instanceof ZonedDateTime) {
            return ((ZonedDateTime) value).toInstant();
        }
        require(value instanceof LocalDate);
        return onClock(((LocalDate) value).atStartOfDay(), zone);
    }

    private Instant onClock(LocalDateTime clock, String zone) {
        require(!lacksZones && isOrdinary(clock.toInstant(ZoneOffset.UTC)));
        try {
            return table.zones().instant(clock, zone);
        } catch (UncheckedIOException e) {
            lacksZones = true; // the user's limits may forbid that query, and ClickHouse reads a text without it
            throw new IllegalArgumentException(e);
        }
    }
}
