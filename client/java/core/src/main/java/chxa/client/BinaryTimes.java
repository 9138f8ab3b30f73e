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

/** The dates and times of {@link BinaryValues}. */
final class BinaryTimes {
    /** Beyond these, a server may move the text of a time into its range, or refuse it. */
    private static final Instant FIRST = Instant.parse("1900-01-03T00:00:00Z");
    private static final Instant END = Instant.parse("2299-12-30T00:00:00Z");

    private final TableSchema table;
    private final boolean takesAnyYear;
    private final boolean numbersAreTicks;
    private boolean lacksZones;

    /** @param takesAnyYear whether a DateTime64 gets every instant that its bits can hold */
    BinaryTimes(TableSchema table, boolean takesAnyYear) {
        this.table = table;
        this.takesAnyYear = takesAnyYear;
        numbersAreTicks = !table.isServerAtLeast(26, 8);
    }

    static Instant ofTicks(long ticks, int precision) {
        long perSecond = (long) Math.pow(10, precision);
        return Instant.ofEpochSecond(ticks / perSecond, ticks % perSecond * (1_000_000_000 / perSecond));
    }

    BinaryValues.Encoder of(ClickHouseType type) {
        String zone = type.timeZone(table.timeZone());
        switch (type.name()) {
        case "Date":
            return (value, row) -> row.date(day(value));
        case "Date32":
            return (value, row) -> row.date32(requireDate32(day(value)));
        case "DateTime":
            return (value, row) -> row.dateTime(
                isWhole(value) ? Instant.ofEpochSecond(((Number) value).longValue()) : instant(value, zone));
        default:
            int precision = type.number(0);
            return (value, row) -> {
                Instant time = numbersAreTicks && isWhole(value) ? ofTicks(((Number) value).longValue(), precision)
                    : instant(value, zone);
                require(takesAnyYear || isOrdinary(time));
                row.dateTime64(time, precision);
            };
        }
    }

    static boolean isOrdinary(Instant time) {
        return time.isAfter(FIRST) && time.isBefore(END);
    }

    private LocalDate requireDate32(LocalDate day) {
        if (!table.fitsIntoDate32(day)) {
            throw new ArithmeticException(day + " does not fit into Date32");
        }
        return day;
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
