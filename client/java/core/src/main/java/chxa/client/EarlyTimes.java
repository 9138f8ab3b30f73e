// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.math.BigInteger;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneOffset;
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
    private static final Pattern STRING = Pattern.compile('"' + ISO + '"');
    private static final Pattern OTHER_TEXT = Pattern.compile("(?=.*(?<![.\\d])19[0-6]\\d\\b).*:\\d\\d[.]0*[1-9].*");

    private final ServerZones zones;
    private final String serverZone;

    EarlyTimes(TableSchema table) {
        zones = table.zones();
        serverZone = table.timeZone();
    }

    /** The time that a clock in the column's zone shows; null if the server reads its text right. */
    Instant misread(LocalDateTime clock, ClickHouseType type) {
        return misread(clock, type.timeZone(serverZone));
    }

    static String number(Instant time, ClickHouseType type) {
        long perSecond = BigInteger.TEN.pow(type.number(0)).longValue();
        return Long.toString(time.getEpochSecond() * perSecond + time.getNano() / (1_000_000_000 / perSecond));
    }

    /** For a text that only ClickHouse reads. */
    static void refuseOtherText(String text) {
        if (OTHER_TEXT.matcher(text).matches()) {
            throw refusal(text, "Write it as in ISO 8601");
        }
    }

    /** For JSON whose types ClickHouse infers, so that a number would stay a number. */
    void refuseIn(String json) {
        for (Matcher parts = STRING.matcher(json); parts.find();) {
            if (misread(parts, serverZone) != null) {
                throw refusal(parts.group(), "Give it a column of the type DateTime64, or cut it to whole seconds");
            }
        }
    }

    /** The time that is meant; null if the server reads its text right. */
    private Instant misread(LocalDateTime clock, String zone) {
        Instant time = clock.getNano() != 0 && ServerZones.isEarly(clock) ? zones.instant(clock, zone) : null;
        return time != null && time.isBefore(Instant.EPOCH) ? time : null;
    }

    private Instant misread(Matcher parts, String zone) {
        LocalDateTime clock = LocalDateTime.parse(parts.group(1) + "T" + parts.group(2));
        if (parts.group(3) == null) {
            return misread(clock, zone);
        }
        Instant time = clock.toInstant(ZoneOffset.of(parts.group(3)));
        return isMisread(time) ? time : null;
    }

    static boolean isMisread(Instant time) {
        return time.getNano() != 0 && isEarly(time);
    }

    static boolean isEarly(Instant time) {
        return time.isBefore(Instant.EPOCH) && !time.isBefore(FIRST);
    }

    private static IllegalArgumentException refusal(String text, String wayOut) {
        return new IllegalArgumentException(
            "ClickHouse before 26.3 misreads the fraction of a second in " + text + ". " + wayOut);
    }
}
