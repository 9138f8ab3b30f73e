// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.Serializable;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * A column's type as {@code DESCRIBE TABLE} names it: {@code Array(Tuple(id UInt64, at DateTime64(3, 'UTC')))}.
 *
 * <p>What changes only how ClickHouse stores a value is left out: {@code LowCardinality(T)} is T. Other names for a type are
 * replaced by the type itself.
 */
public final class ClickHouseType implements Serializable {
    private static final long serialVersionUID = 1;
    private static final Map<String, String> ALIASES = Map.of(
        "Point", "Tuple(Float64, Float64)",
        "Ring", "Array(Point)",
        "LineString", "Array(Point)",
        "MultiLineString", "Array(LineString)",
        "Polygon", "Array(Ring)",
        "MultiPolygon", "Array(Polygon)");
    private static final Set<String> OPAQUE = Set.of("JSON", "Object", "Dynamic", "AggregateFunction");

    private final String name;
    private final ArrayList<ClickHouseType> types = new ArrayList<>();
    private final ArrayList<String> fieldNames = new ArrayList<>();
    private final ArrayList<Integer> numbers = new ArrayList<>();
    private final LinkedHashMap<String, Integer> values = new LinkedHashMap<>();
    private String text;
    private String definition;

    private ClickHouseType(String name) {
        this.name = name;
        definition = name;
    }

    /** Without its arguments: {@code Array}. */
    public String name() {
        return name;
    }

    /** The types among the arguments: what may be null, an array's element, a map's key and value, a tuple's fields. */
    public List<ClickHouseType> types() {
        return Collections.unmodifiableList(types);
    }

    /** Names of a tuple's fields; null where there is none. */
    public List<String> fieldNames() {
        return Collections.unmodifiableList(fieldNames);
    }

    /** Whether it is this type, or has it anywhere in it. */
    public boolean contains(String other) {
        return name.equals(other) || types.stream().anyMatch(type -> type.contains(other));
    }

    /** One of the numbers among the arguments: precision, scale, length. */
    public int number(int i) {
        return numbers.get(i);
    }

    /** An enum's values. */
    public Map<String, Integer> values() {
        return Collections.unmodifiableMap(values);
    }

    /** The time zone of a DateTime or DateTime64; otherwise the server's. */
    public String timeZone(String ofServer) {
        return text == null ? ofServer : text;
    }

    /** Whether each value of the other type, in RowBinary, means the same in this one. An enum may have got more values, say. */
    public boolean readsBytesOf(ClickHouseType other) {
        boolean same = name.equals(other.name) && numbers.equals(other.numbers) && types.size() == other.types.size()
            && values.entrySet().containsAll(other.values.entrySet()) && fieldNames.equals(other.fieldNames)
            && (!OPAQUE.contains(name) || definition.equals(other.definition));
        for (int i = 0; same && i < types.size(); i++) {
            same = types.get(i).readsBytesOf(other.types.get(i));
        }
        return same;
    }

    /** As ClickHouse writes it. */
    @Override
    public String toString() {
        return definition;
    }

    /** @throws IllegalArgumentException if the text is not a type */
    public static ClickHouseType parse(String text) {
        Parser parser = new Parser(text);
        ClickHouseType type = parser.type(parser.word());
        if (parser.at != text.length()) {
            throw parser.wrong();
        }
        type.definition = oneLine(text);
        return type;
    }

    /** DESCRIBE gives each field of a tuple a line. */
    private static String oneLine(String text) {
        return text.replaceAll("\\(\\n *", "(").replaceAll("\\n *", " ");
    }

    private static final class Parser {
        private final String text;
        private int at;

        Parser(String text) {
            this.text = text;
        }

        IllegalArgumentException wrong() {
            return new IllegalArgumentException("cannot read the type \"" + text + "\" at character " + at);
        }

        boolean take(String what) {
            while (at < text.length() && Character.isWhitespace(text.charAt(at))) {
                at++;
            }
            if (!text.startsWith(what, at)) {
                return false;
            }
            at += what.length();
            return true;
        }

        /** A name or number, or what is in quotes. Something must follow what is within parentheses. */
        String word() {
            take("");
            char first = at < text.length() ? text.charAt(at) : ' ';
            if (first == '\'' || first == '`') {
                return quoted(first);
            }
            int start = at;
            while (at < text.length() && " \n,()='`".indexOf(text.charAt(at)) < 0) {
                at++;
            }
            if (at == start) {
                throw wrong();
            }
            return text.substring(start, at);
        }

        private String quoted(char quote) {
            StringBuilder out = new StringBuilder();
            for (at++; at < text.length(); at++) {
                char c = text.charAt(at);
                if (c == quote) {
                    at++;
                    return out.toString();
                }
                if (c == '\\' && at + 1 < text.length()) {
                    int control = "bfnrt0".indexOf(text.charAt(++at));
                    c = control < 0 ? text.charAt(at) : "\b\f\n\r\t\0".charAt(control);
                }
                out.append(c);
            }
            throw wrong();
        }

        /** The type whose name was just read. */
        ClickHouseType type(String name) {
            if (ALIASES.containsKey(name)) {
                return parse(ALIASES.get(name));
            }
            ClickHouseType type = new ClickHouseType(name);
            int start = at;
            if (take("(")) {
                arguments(type);
                type.definition = name + oneLine(text.substring(start, at));
            }
            switch (name) {
            case "LowCardinality":
            case "SimpleAggregateFunction": // (function, type)
                return type.types.get(type.types.size() - 1);
            case "Nested":
                ClickHouseType array = new ClickHouseType("Array");
                ClickHouseType tuple = new ClickHouseType("Tuple");
                tuple.types.addAll(type.types);
                tuple.fieldNames.addAll(type.fieldNames);
                array.types.add(tuple);
                return array;
            default:
                return type;
            }
        }

        /** Up to the closing parenthesis. Paths, limits and functions say nothing about how a value is written, and are skipped. */
        private void arguments(ClickHouseType type) {
            if (take(")")) {
                return;
            }
            boolean isFunction = type.name.equals("SimpleAggregateFunction");
            do {
                if (isFunction || OPAQUE.contains(type.name)) {
                    skipArgument();
                } else {
                    argument(type);
                }
                isFunction = false;
            } while (take(","));
            if (!take(")")) {
                throw wrong();
            }
        }

        private void skipArgument() {
            for (int depth = 0; at < text.length() && (depth > 0 || ",)".indexOf(text.charAt(at)) < 0);) {
                char c = text.charAt(at);
                if (c == '\'' || c == '`' || c == '"') {
                    quoted(c);
                } else {
                    depth += c == '(' ? 1 : c == ')' ? -1 : 0;
                    at++;
                }
            }
        }

        private void argument(ClickHouseType type) {
            take("");
            boolean isText = text.startsWith("'", at);
            String word = word();
            if (isText && take("=")) {
                type.values.put(word, Integer.valueOf(word()));
            } else if (isText) {
                type.text = word;
            } else if (word.matches("-?[0-9]+")) {
                type.numbers.add(Integer.valueOf(word));
            } else if (at == text.length()) {
                throw wrong();
            } else if ("(,)".indexOf(text.charAt(at)) >= 0) { // a type without a field's name
                type.types.add(type(word));
                type.fieldNames.add(null);
            } else {
                type.types.add(type(word()));
                type.fieldNames.add(word);
            }
        }
    }
}
