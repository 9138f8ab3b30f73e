// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.UncheckedIOException;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneOffset;
import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;

/**
 * ClickHouse's time zones. Java has other rules for many of them: it may be older or newer, and before 1970 it takes
 * Oslo for Berlin. The server is asked when a value needs it: for each zone, once for all {@link EarlyTimes}, and once
 * for each ten years after them. Thread-safe.
 */
final class ServerZones {
    private static final LocalDateTime FIRST = LocalDateTime.parse("1900-01-01T00:00");
    private static final LocalDateTime END = LocalDateTime.parse("1970-01-02T00:00");
    private static final LocalDateTime LAST = LocalDateTime.parse("2299-12-30T00:00");
    private static final long EARLY_SECONDS = secondsOf(END);
    private static final long SPAN_SECONDS = 3653 * 86_400L;
    /**
     * Each clock time from which another offset holds, in seconds since 1900. ClickHouse changes an offset only at a
     * full quarter of an hour, so this finds the days with a change, and then the quarters.
     */
    private static final String CHANGES = "WITH "
        + "(s -> s - 2208988800 - toUnixTimestamp64Milli(toDateTime64(toString("
        + "fromUnixTimestamp64Milli(toInt64(s - 2208988800) * 1000, 'UTC')), 3, %1$s)) DIV 1000) AS offset_at, "
        + "arrayFilter(d -> d = %2$s OR offset_at(d) != offset_at(d + 86400), range(%2$s, %3$s, 86400)) AS days, "
        + "arrayFlatten(arrayMap(d -> range(d, d + 86401, 900), days)) AS quarters "
        + "SELECT arrayStringConcat(arrayMap(q -> concat(toString(q), ' ', toString(offset_at(q))), "
        + "arrayFilter(q -> q = %2$s OR offset_at(q) != offset_at(q - 900), quarters)), ',') FORMAT TabSeparated";

    private final ChxaClient client;
    /** By the zone, the start of the span, and the clock time. */
    private final Map<String, Map<Long, NavigableMap<Long, ZoneOffset>>> offsets = new ConcurrentHashMap<>();

    ServerZones(ChxaClient client) {
        this.client = client;
    }

    /** Whether this clock time may be between 1900 and 1970 in some zone. */
    static boolean isEarly(LocalDateTime time) {
        return !time.isBefore(FIRST) && time.isBefore(END);
    }

    private static long secondsOf(LocalDateTime time) {
        return time.toEpochSecond(ZoneOffset.UTC) - FIRST.toEpochSecond(ZoneOffset.UTC);
    }

    /** When ClickHouse says that the zone's clocks showed this time, which is between 1900 and 2299. */
    Instant instant(LocalDateTime time, String zone) {
        if (zone.equals("UTC") || zone.equals("Etc/UTC")) {
            return time.toInstant(ZoneOffset.UTC);
        }
        long seconds = secondsOf(time);
        long span = seconds < EARLY_SECONDS ? 0 : seconds - (seconds - EARLY_SECONDS) % SPAN_SECONDS;
        return time.toInstant(offsets.computeIfAbsent(zone, name -> new ConcurrentHashMap<>())
            .computeIfAbsent(span, from -> ask(zone, from)).floorEntry(seconds).getValue());
    }

    private NavigableMap<Long, ZoneOffset> ask(String zone, long from) {
        long to = from == 0 ? EARLY_SECONDS : Math.min(from + SPAN_SECONDS, secondsOf(LAST));
        String query = String.format(CHANGES, TableSchema.literal(zone), from, to);
        NavigableMap<Long, ZoneOffset> changes = new TreeMap<>();
        try {
            for (String change : client.query(query).strip().split(",")) {
                String[] numbers = change.split(" ");
                changes.put(Long.valueOf(numbers[0]), ZoneOffset.ofTotalSeconds(Integer.parseInt(numbers[1])));
            }
        } catch (ChxaException e) {
            throw new UncheckedIOException("cannot read the rules of the time zone " + zone + ": " + e.getMessage(), e);
        }
        return changes;
    }
}
