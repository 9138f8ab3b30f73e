// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * A JSON object in an answer of chxad. The fields are those of proto/openapi.yaml.
 *
 * <p>A field that is absent reads as null, 0, false, or an empty object or list. Immutable.
 */
public final class Json {
    static final Json EMPTY = new Json(Collections.emptyMap(), "{}");
    private static final int DEPTH_MAX = 100;

    private final Map<String, Object> fields;
    private final String text;

    private Json(Map<String, Object> fields, String text) {
        this.fields = fields;
        this.text = text;
    }

    /** @throws IllegalArgumentException if the text is not one JSON object */
    public static Json parse(String text) {
        Object value = parseValue(text);
        if (!(value instanceof Map)) {
            throw new IllegalArgumentException("not a JSON object: " + text);
        }
        return new Json(asMap(value), text);
    }

    /** One value of any kind, as {@link #get} has them. */
    static Object parseValue(String text) {
        Reader reader = new Reader(text);
        Object value = reader.value(0);
        reader.skipBlanks();
        if (reader.at != text.length()) {
            throw reader.wrong();
        }
        return value;
    }

    /** The text as a JSON string, in quotes. */
    public static String quote(String text) {
        StringBuilder out = new StringBuilder(text.length() + 2).append('"');
        for (int i = 0; i < text.length(); i++) {
            char c = text.charAt(i);
            if (c == '"' || c == '\\') {
                out.append('\\').append(c);
            } else if (c < 0x20) {
                out.append(String.format("\\u%04x", (int) c));
            } else {
                out.append(c);
            }
        }
        return out.append('"').toString();
    }

    /** A string, or any other value as text; null if there is none. */
    public String text(String field) {
        Object value = fields.get(field);
        return value == null ? null : value.toString();
    }

    /** A whole number; 0 if there is none. */
    public long number(String field) {
        Object value = fields.get(field);
        return value instanceof Number ? ((Number) value).longValue() : 0;
    }

    public boolean flag(String field) {
        return Boolean.TRUE.equals(fields.get(field));
    }

    /** An object within this one; empty if there is none. */
    public Json object(String field) {
        return view(fields.get(field));
    }

    /** The objects of an array; empty if there is none. */
    public List<Json> objects(String field) {
        List<Json> list = new ArrayList<>();
        Object value = fields.get(field);
        if (value instanceof List) {
            for (Object item : (List<?>) value) {
                list.add(view(item));
            }
        }
        return list;
    }

    /** As String, Long, Double, Boolean, List, Map or null. */
    public Object get(String field) {
        return fields.get(field);
    }

    public boolean isEmpty() {
        return fields.isEmpty();
    }

    /** The answer as it came, for logs. */
    @Override
    public String toString() {
        return text == null ? fields.toString() : text;
    }

    private static Json view(Object value) {
        return value instanceof Map ? new Json(asMap(value), null) : EMPTY;
    }

    @SuppressWarnings("unchecked")
    private static Map<String, Object> asMap(Object value) {
        return (Map<String, Object>) value;
    }

    /** Recursive descent; every method leaves {@code at} behind what it has read. */
    private static final class Reader {
        private final String text;
        private int at;

        Reader(String text) {
            this.text = text;
        }

        IllegalArgumentException wrong() {
            return new IllegalArgumentException("not JSON at character " + at + ": " + text);
        }

        void skipBlanks() {
            while (at < text.length() && " \t\r\n".indexOf(text.charAt(at)) >= 0) {
                at++;
            }
        }

        /** The next character that is no blank, which must exist. */
        char peek() {
            skipBlanks();
            if (at == text.length()) {
                throw wrong();
            }
            return text.charAt(at);
        }

        boolean take(char c) {
            if (peek() != c) {
                return false;
            }
            at++;
            return true;
        }

        void expect(char c) {
            if (!take(c)) {
                throw wrong();
            }
        }

        Object value(int depth) {
            if (depth > DEPTH_MAX) {
                throw wrong();
            }
            char c = peek();
            if (c == '{') {
                return object(depth);
            }
            if (c == '[') {
                return array(depth);
            }
            return c == '"' ? string() : word();
        }

        private Map<String, Object> object(int depth) {
            Map<String, Object> map = new LinkedHashMap<>();
            expect('{');
            if (take('}')) {
                return map;
            }
            do {
                if (peek() != '"') {
                    throw wrong();
                }
                String name = string();
                expect(':');
                map.put(name, value(depth + 1));
            } while (take(','));
            expect('}');
            return Collections.unmodifiableMap(map);
        }

        private List<Object> array(int depth) {
            List<Object> list = new ArrayList<>();
            expect('[');
            if (take(']')) {
                return list;
            }
            do {
                list.add(value(depth + 1));
            } while (take(','));
            expect(']');
            return Collections.unmodifiableList(list);
        }

        private String string() {
            StringBuilder out = new StringBuilder();
            for (at++; at < text.length(); at++) {
                char c = text.charAt(at);
                if (c == '"') {
                    at++;
                    return out.toString();
                }
                out.append(c == '\\' ? escaped() : c);
            }
            throw wrong();
        }

        private char escaped() {
            if (++at == text.length()) {
                throw wrong();
            }
            char c = text.charAt(at);
            int plain = "\"\\/bfnrt".indexOf(c);
            if (plain >= 0) {
                return "\"\\/\b\f\n\r\t".charAt(plain);
            }
            if (c != 'u' || at + 4 >= text.length()) {
                throw wrong();
            }
            at += 4;
            try {
                return (char) Integer.parseInt(text.substring(at - 3, at + 1), 16);
            } catch (NumberFormatException e) {
                throw wrong();
            }
        }

        /** A number, true, false or null. */
        private Object word() {
            int start = at;
            while (at < text.length() && (Character.isLetterOrDigit(text.charAt(at)) || "+-.".indexOf(text.charAt(at)) >= 0)) {
                at++;
            }
            String word = text.substring(start, at);
            switch (word) {
            case "true":
                return true;
            case "false":
                return false;
            case "null":
                return null;
            default:
                try {
                    return word.matches("-?[0-9]{1,18}") ? (Object) Long.valueOf(word) : (Object) Double.valueOf(word);
                } catch (NumberFormatException e) {
                    throw wrong();
                }
            }
        }
    }
}
