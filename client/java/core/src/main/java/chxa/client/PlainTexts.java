// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import static chxa.client.BinaryValues.require;

import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.ZoneOffset;
import java.time.temporal.Temporal;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Reads texts in their usual form, and throws like a {@link BinaryValues.Encoder} for any other. Java's own parsers
 * take forms that ClickHouse refuses or reads differently, and that of addresses may look up a name.
 */
final class PlainTexts {
    private static final Pattern DECIMAL = Pattern.compile("-?\\d{1,76}([.]\\d{1,76})?");
    private static final Pattern UUID_TEXT = Pattern.compile("\\p{XDigit}{8}(-\\p{XDigit}{4}){4}\\p{XDigit}{8}");
    private static final Pattern IPV4 = Pattern.compile("(0|[1-9]\\d{0,2})" + "[.](0|[1-9]\\d{0,2})".repeat(3));
    private static final Pattern IPV6_GROUPS = Pattern.compile("\\p{XDigit}{1,4}(:\\p{XDigit}{1,4}){0,7}");
    private static final String IPV4_IN_IPV6 = "::ffff:";
    private static final Pattern TIME = Pattern.compile(
        "(\\d{4})-(\\d\\d)-(\\d\\d)(?:[ T](\\d\\d):(\\d\\d):(\\d\\d)(?:[.](\\d{1,9}))?(Z|[+-]\\d\\d:?\\d\\d)?)?");

    private PlainTexts() {
    }

    private static Matcher match(Pattern pattern, String text) {
        Matcher parts = pattern.matcher(text);
        require(parts.matches());
        return parts;
    }

    private static int number(Matcher parts, int group) {
        return Integer.parseInt(parts.group(group));
    }

    static BigDecimal decimal(String text) {
        return new BigDecimal(match(DECIMAL, text).group());
    }

    static UUID uuid(String text) {
        return UUID.fromString(match(UUID_TEXT, text).group());
    }

    static int ipv4(String text) {
        Matcher parts = match(IPV4, text);
        int address = 0;
        for (int group = 1; group <= 4; group++) {
            int octet = number(parts, group);
            require(octet <= 0xff);
            address = address << 8 | octet;
        }
        return address;
    }

    static byte[] ipv6(String text) {
        ByteBuffer address = ByteBuffer.allocate(16);
        if (text.indexOf('.') >= 0) {
            int ipv4 = ipv4(text.startsWith(IPV4_IN_IPV6) ? text.substring(IPV4_IN_IPV6.length()) : text);
            return address.putInt(8, 0xffff).putInt(12, ipv4).array();
        }
        int gap = text.indexOf("::");
        String[] head = groups(gap < 0 ? text : text.substring(0, gap));
        String[] tail = groups(gap < 0 ? "" : text.substring(gap + 2));
        require(gap < 0 ? head.length == 8 : head.length + tail.length < 7);
        put(head, address);
        put(tail, address.position(16 - 2 * tail.length));
        return address.array();
    }

    private static String[] groups(String text) {
        return text.isEmpty() ? new String[0] : match(IPV6_GROUPS, text).group().split(":");
    }

    private static void put(String[] groups, ByteBuffer address) {
        for (String group : groups) {
            address.putShort((short) Integer.parseInt(group, 16));
        }
    }

    /** A LocalDate, a LocalDateTime, or with an offset an Instant. */
    static Temporal time(String text) {
        Matcher parts = match(TIME, text);
        LocalDate day = LocalDate.of(number(parts, 1), number(parts, 2), number(parts, 3));
        if (parts.start(4) < 0) {
            return day;
        }
        int nanos = parts.start(7) < 0 ? 0 : Integer.parseInt(parts.group(7) + "00000000", 0, 9, 10);
        LocalDateTime clock = day.atTime(number(parts, 4), number(parts, 5), number(parts, 6), nanos);
        return parts.start(8) < 0 ? clock : clock.toInstant(ZoneOffset.of(parts.group(8)));
    }
}
