// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.time.DateTimeException;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.ZoneOffset;
import java.time.temporal.Temporal;
import java.util.List;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Reads the texts of times that leave nothing to guess, as ClickHouse's {@code best_effort} does. Its {@code basic}
 * parser refuses them, or takes their digits for a number of seconds.
 */
final class TimeTexts {
    private static final List<String> MONTHS = List.of("january", "february", "march", "april", "may", "june", "july",
        "august", "september", "october", "november", "december");
    private static final String WEEKDAY = "(?:(?:mon|tues?|wed(?:nes)?|thu(?:rs)?|fri|sat(?:ur)?|sun)(?:day)?,? +)?";
    private static final String YEAR = "(?<year>\\d{4})";
    private static final String MONTH = "(?<month>\\d\\d?)";
    private static final String NAMED_MONTH = "(?<month>[a-z]{3,9})";
    private static final String DAY = "(?<day>\\d\\d?)";
    private static final String FRACTION = "(?:[.](?<fraction>\\d{1,9})\\d*)?";
    private static final String ZONE =
        "(?: ?(?<zone>z|utc|gmt|ms[kd]|(?:utc|gmt)?[+-]\\d\\d?(?::?\\d\\d)?|[+]0000 utc))?";
    private static final String CLOCK = "(?<hour>\\d\\d|\\d(?!\\d))(?::?(?<minute>\\d\\d)(?::?(?<second>\\d\\d)"
        + FRACTION + ")?)?(?: ?(?<half>[ap]m))?";
    /** After a day alone, only an offset with a colon is no part of something else. */
    private static final String THEN_CLOCK = "(?:(?:,? +|[t:])" + CLOCK + "|(?=z|[+-]\\d\\d:\\d\\d|$))" + ZONE;
    private static final List<Pattern> FORMS = Stream.of(
        YEAR + "[-/.]" + MONTH + "[-/.]" + DAY + THEN_CLOCK,
        YEAR + "(?<month>\\d\\d)(?<day>\\d\\d)(?:(?:t|,? |(?=\\d{6}))" + CLOCK + ZONE + ")?",
        WEEKDAY + DAY + "[-/ ]" + NAMED_MONTH + "[-/ ]" + YEAR + THEN_CLOCK,
        WEEKDAY + NAMED_MONTH + " +" + DAY + ",? " + YEAR + THEN_CLOCK,
        WEEKDAY + NAMED_MONTH + " +" + DAY + " " + CLOCK + ZONE + " " + YEAR).map(Pattern::compile)
        .collect(Collectors.toUnmodifiableList());
    /** Not with slashes, for then many countries have the month first. */
    private static final Pattern DAY_FIRST = Pattern.compile(DAY + "[-.]" + MONTH + "[-.]" + YEAR + THEN_CLOCK);
    /** As the parser of a Date reads it, which takes any separator. */
    private static final Pattern DATE = Pattern.compile("(?s)" + YEAR + "\\D?" + MONTH + "\\D?" + DAY + "(?:\\D.*)?");
    private static final Pattern YEAR_LAST = Pattern.compile("(?s)\\d\\d?[-/.]\\d\\d?[-/.]" + YEAR + "(?:\\D.*)?");
    private static final Pattern SINCE_1970 = Pattern.compile("(?<seconds>\\d{9,10})" + FRACTION);
    private static final Pattern MILLISECONDS = Pattern.compile("\\d{13}");

    private TimeTexts() {
    }

    /**
     * A LocalDateTime, or an Instant if the text has a zone; null for any other text.
     *
     * @param monthFirst whether the user has {@code best_effort_us}
     * @throws IllegalArgumentException if the calendar or the clock has no such time
     */
    static Temporal read(String text, boolean monthFirst) {
        String lower = text.strip().toLowerCase(Locale.ROOT);
        Matcher seconds = SINCE_1970.matcher(lower);
        if (seconds.matches()) {
            return Instant.ofEpochSecond(Long.parseLong(seconds.group("seconds")), nanos(seconds));
        } else if (MILLISECONDS.matcher(lower).matches()) {
            return Instant.ofEpochMilli(Long.parseLong(lower));
        }
        for (Pattern form : FORMS) {
            Matcher parts = form.matcher(lower);
            if (parts.matches()) {
                return time(parts, text);
            }
        }
        Matcher parts = DAY_FIRST.matcher(lower);
        return !monthFirst && parts.matches() ? time(parts, text) : null;
    }

    /**
     * The day in a text for a Date; null if it has another form.
     *
     * @throws IllegalArgumentException if the calendar has no such day
     */
    static LocalDate day(String text) {
        Matcher parts = DATE.matcher(text.strip());
        return parts.matches() ? day(parts, text) : null;
    }

    /** As {@link #day}, but only for a text that begins like 2024-05-01, and so is not likely to be something else. */
    static LocalDate dashedDay(String text) {
        boolean hasDashes = text.length() >= 10 && text.charAt(4) == '-' && text.charAt(7) == '-';
        return hasDashes && !text.startsWith("0000-00-00") ? day(text) : null;
    }

    /** The middle of the year of a text such as 03/04/2024, whose day is a guess; null for other texts. */
    static LocalDateTime yearOf(String text) {
        Matcher parts = YEAR_LAST.matcher(text.strip());
        return parts.matches() ? LocalDateTime.of(number(parts, "year"), 7, 1, 0, 0) : null;
    }

    private static LocalDate day(Matcher parts, String text) {
        try {
            return LocalDate.of(number(parts, "year"), month(parts.group("month")), number(parts, "day"));
        } catch (DateTimeException e) {
            throw new IllegalArgumentException(text + " is not a day of the calendar", e);
        }
    }

    /** Null: ClickHouse may read it in another way, as it does with 12-31-2024, or with a number of seconds. */
    private static Temporal time(Matcher parts, String text) {
        int month = month(parts.group("month"));
        if ((month < 1 || month > MONTHS.size()) && parts.pattern() != FORMS.get(0)) {
            return null;
        }
        LocalDate day = day(parts, text);
        int hour = number(parts, "hour");
        if (parts.group("half") != null && hour <= 12) {
            hour = hour % 12 + (parts.group("half").equals("pm") ? 12 : 0);
        }
        int minute = number(parts, "minute");
        int second = number(parts, "second");
        // ISO 8601 has 24:00:00 for the end of a day, and 60 for a leap second.
        if (minute > 59 || second > 60 || hour > 24 || hour == 24 && minute + second > 0) {
            throw new IllegalArgumentException(text + " is not a time of the day");
        }
        LocalDateTime clock = day.atTime(0, minute, 0, nanos(parts)).plusHours(hour).plusSeconds(second);
        try {
            return parts.group("zone") == null ? clock : clock.toInstant(offset(parts.group("zone")));
        } catch (DateTimeException e) {
            return null;
        }
    }

    private static ZoneOffset offset(String zone) {
        if (zone.startsWith("ms")) {
            return ZoneOffset.ofHours(zone.equals("msk") ? 3 : 4); // Moscow's are the only other names that it knows
        }
        String digits = zone.replaceAll("[a-z ]", "").replaceFirst("^([+-])(\\d:?\\d\\d)$", "$10$2");
        return digits.isEmpty() ? ZoneOffset.UTC : ZoneOffset.of(digits);
    }

    /** 0: there is no such month. */
    private static int month(String text) {
        for (int i = 0; i < MONTHS.size(); i++) {
            if (MONTHS.get(i).startsWith(text)) {
                return i + 1;
            }
        }
        return Character.isDigit(text.charAt(0)) ? Integer.parseInt(text) : 0;
    }

    private static int number(Matcher parts, String group) {
        return parts.group(group) == null ? 0 : Integer.parseInt(parts.group(group));
    }

    private static int nanos(Matcher parts) {
        return parts.group("fraction") == null ? 0 : Integer.parseInt(parts.group("fraction") + "00000000", 0, 9, 10);
    }
}
