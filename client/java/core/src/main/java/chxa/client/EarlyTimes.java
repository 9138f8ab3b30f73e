// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.math.BigInteger;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.zone.ZoneOffsetTransition;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Times before 1970 with a fraction of a second, for servers before 26.3. With {@code best_effort}, these subtract
 * the fraction in a text: 12:35:55.973 becomes 12:35:54.027. They read a DateTime64 exactly from a JSON number, which
 * counts its ticks.
 */
final class EarlyTimes {
    /** Earlier times are outside the range of these servers, in any form. */
    private static final Instant FIRST = Instant.parse("1900-01-01T00:00:00Z");
    private static final String ISO =
        "(19[0-7]\\d-\\d\\d-\\d\\d)[ T](\\d\\d:\\d\\d:\\d\\d[.]\\d{1,9})\\d* ?(Z|[+-]\\d\\d(?::?\\d\\d)?)?";
    private static final Pattern TEXT = Pattern.compile(ISO);
    private static final Pattern STRING = Pattern.compile('"' + ISO + '"');
    private static final Pattern OTHER_TEXT = Pattern.compile("(?=.*(?<![.\\d])19[0-6]\\d\\b).*:\\d\\d[.]0*[1-9].*");

    private EarlyTimes() {
    }

    /** The number for a DateTime64; null if the server reads the text of this time right. */
    static String ticks(Instant time, ClickHouseType type) {
        if (!isMisread(time)) {
            return null;
        }
        long perSecond = BigInteger.TEN.pow(type.number(0)).longValue();
        return Long.toString(time.getEpochSecond() * perSecond + time.getNano() / (1_000_000_000 / perSecond));
    }

    /**
     * The same for a text. Without an offset, it is in this zone.
     *
     * @throws IllegalArgumentException if it is such a time, in a form that only ClickHouse reads
     */
    static String ticks(String text, ZoneId zone, ClickHouseType type) {
        Matcher parts = TEXT.matcher(text);
        if (parts.matches()) {
            return ticks(instant(parts, zone), type);
        }
        if (OTHER_TEXT.matcher(text).matches()) {
            throw refusal(text, "Write it as in ISO 8601");
        }
        return null;
    }

    /** For JSON whose types ClickHouse infers, so that a number would stay a number. */
    static void refuseIn(String json, ZoneId zone) {
        for (Matcher parts = STRING.matcher(json); parts.find();) {
            if (isMisread(instant(parts, zone))) {
                throw refusal(parts.group(), "Give it a column of the type DateTime64, or cut it to whole seconds");
            }
        }
    }

    /** Of a time that the clocks skip or show twice, ClickHouse takes the earlier reading. */
    static Instant instant(LocalDateTime time, ZoneId zone) {
        ZoneOffsetTransition change = zone.getRules().getTransition(time);
        return time.atZone(change != null && change.isGap() ? change.getOffsetAfter() : zone).toInstant();
    }

    private static Instant instant(Matcher parts, ZoneId zone) {
        LocalDateTime time = LocalDateTime.parse(parts.group(1) + "T" + parts.group(2));
        return instant(time, parts.group(3) == null ? zone : ZoneOffset.of(parts.group(3)));
    }

    private static boolean isMisread(Instant time) {
        return time.getNano() != 0 && time.isBefore(Instant.EPOCH) && time.isAfter(FIRST);
    }

    private static IllegalArgumentException refusal(String text, String wayOut) {
        return new IllegalArgumentException(
            "ClickHouse before 26.3 misreads the fraction of a second in " + text + ". " + wayOut);
    }
}
