// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.lang.reflect.Array;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.DateTimeException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.BiConsumer;

/**
 * Java values as a row of the format JSONEachRow, for {@link Insert#json}. ClickHouse parses and checks them.
 *
 * <p>Null, Boolean, Number, String, List and Map are written as the JSON that they are, so a column gets what a direct
 * INSERT of that JSON gives it. Bytes are a string of those bytes. {@link Literals} has the numbers, dates and times. A
 * column's type decides only where JSON has no word for a value, or where ClickHouse would store nonsense:
 * <ul>
 * <li>A null for a column that cannot be NULL is its default. An enum has no empty value, so there a null is refused,
 *     unless the column has a DEFAULT.
 * <li>A string with a JSON object in it is that object for the type {@code JSON}.
 * <li>A list of maps fills the columns of a flattened {@code Nested}.
 * <li>A time, also as a text that leaves nothing to guess, gets a form that every parser reads: see {@link JsonTimes}.
 * </ul>
 *
 * <p>Use by one thread.
 */
public final class JsonRow {
    /** Stands for a value that is missing, where a null would be refused. */
    static final Object DEFAULT = new Object();
    private static final int DEPTH_MAX = 200;
    private static final byte[] HEX = "0123456789abcdef".getBytes(StandardCharsets.US_ASCII);

    private final TableSchema table;
    private final Map<String, ClickHouseType> columns;
    private final Map<String, byte[]> keys = new HashMap<>(); // of the columns: "name":
    private final JsonTimes times;
    private final Literals literals;
    private final JsonPlaces places = new JsonPlaces();
    private final WrittenJson written;
    private final boolean tuplesAsObjects;
    private final EarlyTimes earlyTimes; // null: the server reads them right
    private final Set<String> inferring = new HashSet<>(); // the columns in which it would misread them
    private byte[] bytes = new byte[256];
    private int length;

    /**
     * The fields of a record in their order. They fill a tuple by their names if it has names, and otherwise by their
     * places.
     */
    public static final class Fields extends LinkedHashMap<String, Object> {
        private static final long serialVersionUID = 1;
    }

    /** A value that is JSON already, and is written as it is. */
    public static final class Verbatim {
        private final String json;

        /** @throws IllegalArgumentException if the text is not one JSON value */
        public Verbatim(String json) {
            Json.parseValue(json);
            this.json = json;
        }
    }

    public JsonRow(TableSchema table) {
        this(table, Map.of());
    }

    /** For an INSERT with these settings. */
    public JsonRow(TableSchema table, Map<String, String> parameters) {
        this.table = table;
        columns = table.columns();
        columns.keySet().forEach(name -> keys.put(name, (Json.quote(name) + ":").getBytes(StandardCharsets.UTF_8)));
        times = new JsonTimes(table, parameters);
        literals = new Literals(table, times);
        written = new WrittenJson(table, times, places);
        boolean misreads = !table.parsesEarlyTimesExactly() && !table.timeFormat(parameters).equals("basic");
        earlyTimes = table.hasTimes() && misreads ? new EarlyTimes(table) : null;
        if (earlyTimes != null) {
            columns.keySet().stream().filter(name -> infersTimes(columns.get(name))).forEach(inferring::add);
        }
        tuplesAsObjects = table.isServerAtLeast(22, 5);
    }

    /**
     * One line. A field without a column is written too: {@code input_format_skip_unknown_fields} decides about it.
     *
     * @throws IllegalArgumentException if a value is of an unknown class, or outside of its column's range
     */
    public byte[] encode(Map<String, ?> fields) {
        open();
        fields.forEach(this::put);
        return end();
    }

    /**
     * Lines of JSON that somebody else has written, for this INSERT. Only their times may get another form.
     *
     * @throws IllegalArgumentException if the server would misread one of them
     */
    public byte[] lines(byte[] json, Insert insert) {
        return !insert.readsAnyTime() && table.hasTimes() ? written.rewrite(json, null) : json;
    }

    /** Begins a row, and drops one that was not ended. Then {@link #put} its fields, and {@link #end} it. */
    public JsonRow open() {
        length = 0;
        add('{');
        return this;
    }

    /** One field of the row that is open. */
    public JsonRow put(String name, Object value) {
        ClickHouseType type = columns.get(name);
        try {
            if (type == null && table.nested(name) != null && fillsNested(value)) {
                flatten(name, value, this::put);
            } else if (value != DEFAULT
                && (value != null || type == null || SqlType.isNullable(type) || refusesNull(table, name))) {
                comma(1);
                if (type == null) {
                    key(name);
                } else {
                    add(keys.get(name));
                }
                int start = length;
                value(value, type == null ? JsonPlaces.TEXT : type, 0);
                if (inferring.contains(name)) {
                    earlyTimes.refuseIn(new String(bytes, start, length - start, StandardCharsets.ISO_8859_1));
                }
            }
        } catch (IllegalArgumentException | ArithmeticException | DateTimeException e) {
            throw new IllegalArgumentException("column " + name + ": " + e.getMessage(), e);
        }
        return this;
    }

    /** The line of the row that is open. */
    public byte[] end() {
        add('}');
        add('\n');
        return Arrays.copyOf(bytes, length);
    }

    private static boolean infersTimes(ClickHouseType type) {
        return type.contains("Dynamic") || type.contains("JSON")
            || type.contains("Variant") && type.contains("DateTime64");
    }

    static boolean isEnum(ClickHouseType type) {
        return type.name().startsWith("Enum");
    }

    static boolean refusesNull(TableSchema table, String column) {
        return isEnum(table.columns().get(column)) && table.lacksBinaryDefault(column);
    }

    static boolean fillsNested(Object value) {
        return value == null || asList(value) != null || value instanceof Map;
    }

    /** A list of records, or a record of lists. A field that no record has gets its column's DEFAULT. */
    void flatten(String name, Object value, BiConsumer<String, Object> put) {
        for (String field : table.nested(name).keySet()) {
            if (value instanceof Map) {
                put.accept(name + "." + field, ((Map<?, ?>) value).get(field));
            } else if (value != null) {
                List<Object> column = new ArrayList<>();
                boolean isGiven = false;
                for (Object element : asList(value)) {
                    if (!(element instanceof Map)) {
                        throw new IllegalArgumentException(
                            "an element of a Nested is a record with fields, not " + element);
                    }
                    column.add(member((Map<?, ?>) element, field, table.nested(name).get(field)));
                    isGiven |= ((Map<?, ?>) element).containsKey(field);
                }
                if (isGiven || column.isEmpty() || !table.hasDefault(name + "." + field)) {
                    put.accept(name + "." + field, column);
                }
            }
        }
    }

    private static Object member(Map<?, ?> record, String name, ClickHouseType type) {
        return isEnum(type) && !record.containsKey(name) ? DEFAULT : record.get(name);
    }

    private void value(Object value, ClickHouseType declared, int depth) {
        if (depth > DEPTH_MAX) {
            throw new IllegalArgumentException("the value is nested more than " + DEPTH_MAX + " deep");
        }
        ClickHouseType type = declared.name().equals("Nullable") ? declared.types().get(0) : declared;
        if (value == null && isEnum(declared)) {
            throw new IllegalArgumentException("null is no value of " + declared + ". Make it Nullable"
                + (depth == 0 ? ", or give the column a DEFAULT" : ""));
        } else if (value == null || value == DEFAULT) {
            nothing(declared);
        } else if (value instanceof CharSequence) {
            text(value.toString(), type);
        } else if (value instanceof Number || value instanceof Boolean) {
            add(literals.of(value, type));
        } else if (value instanceof byte[] || value instanceof ByteBuffer) {
            byte[] raw = value instanceof byte[] ? (byte[]) value : remaining((ByteBuffer) value);
            if (type.name().equals("JSON") || JsonTimes.takesOnlyTimes(type)) {
                text(new String(raw, StandardCharsets.UTF_8), type);
            } else {
                string(raw);
            }
        } else if (value instanceof Map) {
            map((Map<?, ?>) value, type, depth + 1);
        } else if (value instanceof Collection || value.getClass().isArray()) {
            list(asList(value), type, depth + 1);
        } else if (value instanceof Verbatim) {
            verbatim(((Verbatim) value).json, type);
        } else if (value instanceof Enum || value instanceof Character) {
            text(value instanceof Enum ? ((Enum<?>) value).name() : value.toString(), type);
        } else {
            add(literals.of(value, type));
        }
    }

    /** ClickHouse would store 0 for an enum, also if it has no such value. Nobody could read the table then. */
    private void nothing(ClickHouseType type) {
        if (isEnum(type)) {
            text(Collections.min(type.values().entrySet(), Map.Entry.comparingByValue()).getKey(), type);
        } else if (type.name().equals("Tuple") && hasEnum(type)) {
            tuple(Collections.nCopies(type.types().size(), DEFAULT), type, 0);
        } else {
            add("null");
        }
    }

    static boolean hasEnum(ClickHouseType type) {
        return type.contains("Enum8") || type.contains("Enum16");
    }

    private void text(String text, ClickHouseType type) {
        String literal = times.instead(text, type);
        if (literal != null) {
            add(literal);
        } else if (type.name().equals("JSON") && isObject(text)) {
            verbatim(text, type);
        } else if (hasSurrogate(text)) {
            escapingLoneSurrogates(text);
        } else {
            string(text.getBytes(StandardCharsets.UTF_8));
        }
    }

    private void verbatim(String json, ClickHouseType type) {
        byte[] raw = json.getBytes(StandardCharsets.UTF_8);
        add(type.toString().contains("DateTime") ? written.rewrite(raw, type) : raw);
    }

    static boolean hasSurrogate(String text) {
        for (int i = 0; i < text.length(); i++) {
            if (Character.isSurrogate(text.charAt(i))) {
                return true;
            }
        }
        return false;
    }

    /** UTF-8 has no form for half a pair, and Java would write a question mark. ClickHouse decides about the escape. */
    private void escapingLoneSurrogates(String text) {
        StringBuilder json = new StringBuilder();
        Json.quote(text).codePoints().forEach(point -> {
            if (Character.getType(point) == Character.SURROGATE) {
                json.append("\\u").append(Integer.toHexString(point));
            } else {
                json.appendCodePoint(point);
            }
        });
        add(json.toString());
    }

    /** Anything else could end its value early, and become other fields or rows. */
    private static boolean isObject(String text) {
        try {
            Json.parse(text);
            return true;
        } catch (IllegalArgumentException e) {
            return false;
        }
    }

    private void list(Collection<?> elements, ClickHouseType type, int depth) {
        add('[');
        int start = length;
        int i = 0;
        for (Object element : elements) {
            comma(start);
            value(element, places.element(type, i++), depth);
        }
        add(']');
    }

    private void map(Map<?, ?> map, ClickHouseType type, int depth) {
        boolean isTuple = type.name().equals("Tuple");
        if (isTuple && !isNamed(type) && map instanceof Fields) {
            list(map.values(), type, depth);
            return;
        }
        if (isTuple && isNamed(type) && !tuplesAsObjects) {
            List<Object> values = new ArrayList<>();
            type.fieldNames().forEach(name -> values.add(member(map, name, type.types().get(values.size()))));
            list(values, type, depth);
            return;
        }
        add('{');
        int start = length;
        for (Map.Entry<?, ?> entry : map.entrySet()) {
            comma(start);
            if (type.name().equals("Map")) {
                // ClickHouse reads a key as it reads a value of that type, with or without quotes.
                value(entry.getKey(), type.types().get(0), depth);
                add(':');
                value(entry.getValue(), type.types().get(1), depth);
            } else {
                String name = entry.getKey() instanceof BigDecimal ? ((BigDecimal) entry.getKey()).toPlainString()
                                                                   : "" + entry.getKey();
                key(name);
                value(entry.getValue(), places.member(type, name), depth);
            }
        }
        for (int i = 0; isTuple && isNamed(type) && i < type.types().size(); i++) {
            if (hasEnum(type.types().get(i)) && !map.containsKey(type.fieldNames().get(i))) {
                comma(start);
                key(type.fieldNames().get(i));
                nothing(type.types().get(i));
            }
        }
        add('}');
    }

    /** A value for each field, in the form that the server reads. */
    private void tuple(List<?> values, ClickHouseType type, int depth) {
        Fields fields = new Fields();
        for (int i = 0; i < values.size(); i++) {
            fields.put(isNamed(type) ? type.fieldNames().get(i) : Integer.toString(i), values.get(i));
        }
        map(fields, type, depth);
    }

    static boolean isNamed(ClickHouseType tuple) {
        return !tuple.fieldNames().isEmpty() && tuple.fieldNames().get(0) != null;
    }

    /** Null: it is no collection, and no array. */
    static Collection<?> asList(Object value) {
        if (value instanceof Collection) {
            return (Collection<?>) value;
        }
        if (!value.getClass().isArray() || value instanceof byte[]) {
            return null;
        }
        List<Object> list = new ArrayList<>();
        for (int i = 0; i < Array.getLength(value); i++) {
            list.add(Array.get(value, i));
        }
        return list;
    }

    static byte[] remaining(ByteBuffer buffer) {
        byte[] raw = new byte[buffer.remaining()];
        buffer.duplicate().get(raw);
        return raw;
    }

    // ---- bytes ----

    private void key(String name) {
        string(name.getBytes(StandardCharsets.UTF_8));
        add(':');
    }

    /** Unless nothing was written since this place. */
    private void comma(int start) {
        if (length > start) {
            add(',');
        }
    }

    /** ClickHouse takes any byte in a string as it is, also if it is not UTF-8. */
    private void string(byte[] raw) {
        add('"');
        int plain = 0;
        for (int i = 0; i < raw.length; i++) {
            byte b = raw[i];
            if (b == '"' || b == '\\' || b >= 0 && b < ' ') {
                add(raw, plain, i - plain);
                add(b >= ' ' ? new byte[] {'\\', b} : new byte[] {'\\', 'u', '0', '0', HEX[b >> 4], HEX[b & 15]});
                plain = i + 1;
            }
        }
        add(raw, plain, raw.length - plain);
        add('"');
    }

    private void add(char ascii) {
        reserve(1);
        bytes[length++] = (byte) ascii;
    }

    private void add(String json) {
        add(json.getBytes(StandardCharsets.UTF_8));
    }

    private void add(byte[] raw) {
        add(raw, 0, raw.length);
    }

    private void add(byte[] raw, int offset, int n) {
        reserve(n);
        System.arraycopy(raw, offset, bytes, length, n);
        length += n;
    }

    private void reserve(int n) {
        if (bytes.length - length < n) {
            bytes = Arrays.copyOf(bytes, Math.max(bytes.length * 2, length + n));
        }
    }
}
