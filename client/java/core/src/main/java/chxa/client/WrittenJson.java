// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.ByteArrayOutputStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayDeque;
import java.util.Deque;

/**
 * Gives the times in JSON that somebody else has written the form of {@link JsonTimes}. All other bytes stay, also
 * wrong ones, which are ClickHouse's to refuse. Use by one thread.
 */
final class WrittenJson {
    private final TableSchema table;
    private final JsonTimes times;
    private final JsonPlaces places;

    /** An object or array that has begun. */
    private static final class Open {
        private final ClickHouseType type; // null: a row
        private final boolean isObject;
        private String key; // null: it comes next
        private int index;

        Open(ClickHouseType type, boolean isObject) {
            this.type = type;
            this.isObject = isObject;
        }
    }

    WrittenJson(TableSchema table, JsonTimes times, JsonPlaces places) {
        this.table = table;
        this.times = times;
        this.places = places;
    }

    /** @param type of the value; null: the text has rows */
    byte[] rewrite(byte[] json, ClickHouseType type) {
        ByteArrayOutputStream out = new ByteArrayOutputStream(json.length);
        Deque<Open> opened = new ArrayDeque<>();
        int copied = 0;
        for (int at = 0; at < json.length; at++) {
            Open open = opened.peek();
            if (json[at] == '{' || json[at] == '[') {
                opened.push(new Open(open == null ? type : next(open), json[at] == '{'));
            } else if (json[at] == '}' || json[at] == ']') {
                opened.poll();
            } else if (json[at] == ',' && open != null) {
                open.key = null;
                open.index++;
            } else if (json[at] == '"') {
                int start = at;
                at = endOfString(json, start);
                String time = open == null || at >= json.length ? null : instead(json, start, at + 1, open);
                if (time != null) {
                    out.write(json, copied, start - copied);
                    out.writeBytes(time.getBytes(StandardCharsets.UTF_8));
                    copied = at + 1;
                }
            }
        }
        out.write(json, copied, json.length - copied);
        return out.toByteArray();
    }

    /** Takes a key or a value. Null: it stays as it is. */
    private String instead(byte[] json, int start, int end, Open open) {
        if (open.isObject && open.key == null) {
            open.key = text(json, start, end);
            boolean isMap = open.type != null && open.type.name().equals("Map");
            return isMap ? times.instead(open.key, open.type.types().get(0)) : null;
        }
        ClickHouseType type = next(open);
        return JsonTimes.takesOnlyTimes(type) ? times.instead(text(json, start, end), type) : null;
    }

    /** The type of the value that comes next, without Nullable. */
    private ClickHouseType next(Open open) {
        ClickHouseType type = open.type == null ? table.columns().getOrDefault(open.key, JsonPlaces.TEXT)
            : open.isObject ? places.member(open.type, open.key) : places.element(open.type, open.index);
        return type.name().equals("Nullable") ? type.types().get(0) : type;
    }

    private static int endOfString(byte[] json, int start) {
        int at = start + 1;
        while (at < json.length && json[at] != '"') {
            at += json[at] == '\\' ? 2 : 1;
        }
        return at;
    }

    private static String text(byte[] json, int start, int end) {
        String quoted = new String(json, start, end - start, StandardCharsets.UTF_8);
        try {
            return quoted.indexOf('\\') < 0 ? quoted.substring(1, quoted.length() - 1)
                : (String) Json.parseValue(quoted);
        } catch (IllegalArgumentException e) {
            return quoted; // ClickHouse knows more escapes, but no column and no time has them
        }
    }
}
