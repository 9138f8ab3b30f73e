// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/**
 * A type of an SQL engine such as Flink or Spark: which columns it fits into, and how the engine's values become those
 * that {@link TypedRows} takes. It parses nothing. Immutable.
 *
 * <p>A connector describes each type with the functions that read the engine's own form of a value. They are never
 * called with null.
 */
public final class SqlType {
    private static final ClickHouseType ANY = ClickHouseType.parse("Dynamic");
    private static final Map<String, Integer> WIDTHS = Map.of("Bool", 1, "Enum8", 1, "Enum16", 2, "Date", 2,
        "Date32", 4, "DateTime", 4, "Time", 4, "IPv4", 4, "Float32", 4, "IPv6", 16);
    private static final Map<Kind, Integer> BITS =
        Map.of(Kind.TINYINT, 8, Kind.SMALLINT, 16, Kind.INT, 32, Kind.BIGINT, 64);

    /** What a value is read as: a Boolean or a Number, unless the constant says otherwise. */
    public enum Kind {
        BOOLEAN, TINYINT, SMALLINT, INT, BIGINT, FLOAT, DOUBLE, DECIMAL,
        /** Bytes in UTF-8. */
        TEXT,
        /** Any bytes. */
        BYTES,
        /** A LocalDate. */
        DATE,
        /** A LocalTime. */
        TIME,
        /** An Instant, or without a time zone a LocalDateTime. */
        TIMESTAMP,
        /** A String of JSON. */
        VARIANT,
        ARRAY, MAP, ROW,
        /** Fits into no column. */
        OTHER
    }

    private final Kind kind;
    private final List<SqlType> types;
    private UnaryOperator<Object> read; // of a scalar
    private int precision;
    private int scale;
    private List<Function<Object, List<?>>> elements; // of an array; the keys and the values of a map
    private List<String> fieldNames;
    private List<UnaryOperator<Object>> getters; // of a row's fields
    private boolean mayLackFields; // of a row

    private SqlType(Kind kind, List<SqlType> types) {
        this.kind = kind;
        this.types = List.copyOf(types);
    }

    /** Any kind but those that have a method of their own here. */
    public static SqlType scalar(Kind kind, UnaryOperator<Object> read) {
        SqlType type = new SqlType(kind, List.of());
        type.read = read;
        return type;
    }

    /** Its values are read as BigDecimal. */
    public static SqlType decimal(int precision, int scale, UnaryOperator<Object> read) {
        SqlType type = scalar(Kind.DECIMAL, read);
        type.precision = precision;
        type.scale = scale;
        return type;
    }

    /** The function returns the elements in the engine's form, with null for NULL. */
    public static SqlType array(SqlType element, Function<Object, List<?>> elements) {
        SqlType type = new SqlType(Kind.ARRAY, List.of(element));
        type.elements = List.of(elements);
        return type;
    }

    /** Takes the types and the functions of two {@link #array}s. Both get the whole map. */
    public static SqlType map(SqlType key, Function<Object, List<?>> keys, SqlType value,
        Function<Object, List<?>> values) {
        SqlType type = new SqlType(Kind.MAP, List.of(key, value));
        type.elements = List.of(keys, values);
        return type;
    }

    /** Each getter returns its field of a row in the engine's form, or null for NULL. */
    public static SqlType row(List<String> names, List<SqlType> fields, List<UnaryOperator<Object>> getters) {
        SqlType type = new SqlType(Kind.ROW, fields);
        type.fieldNames = new ArrayList<>(names);
        type.getters = List.copyOf(getters);
        return type;
    }

    /** This row, which also fits into a tuple that has all of its names and more. Those get their defaults. */
    public SqlType orWithMoreFields() {
        SqlType type = row(fieldNames, types, getters);
        type.mayLackFields = true;
        return type;
    }

    /** This scalar, for values that a cast must bring into the engine's form of it first. */
    public SqlType after(UnaryOperator<Object> cast) {
        SqlType type = scalar(kind, value -> read.apply(cast.apply(value)));
        type.precision = precision;
        type.scale = scale;
        return type;
    }

    // ---- columns ----

    /**
     * The column for a field of this name; null if there is none. A Nested that ClickHouse has flattened counts as the
     * array of tuples that it stands for.
     */
    public static ClickHouseType column(TableSchema table, String name) {
        Map<String, ClickHouseType> nested = table.nested(name);
        if (nested == null) {
            return table.columns().get(name);
        }
        return ClickHouseType.parse(nested.entrySet().stream()
            .map(field -> ChxaClient.quote(field.getKey()) + " " + field.getValue())
            .collect(Collectors.joining(", ", "Nested(", ")")));
    }

    /** What an INSERT must name for that field. */
    public static List<String> columnNames(TableSchema table, String name) {
        Map<String, ClickHouseType> nested = table.nested(name);
        return nested == null ? List.of(name)
            : nested.keySet().stream().map(field -> name + "." + field).collect(Collectors.toList());
    }

    public static boolean isNullable(ClickHouseType column) {
        return column.name().equals("Nullable") || column.name().equals("Variant") || column.name().equals("Dynamic");
    }

    /** How many bytes each value has in ClickHouse's binary formats; 0 if they differ, or if that is not known. */
    public static int width(ClickHouseType type) {
        switch (type.name()) {
        case "FixedString":
            return type.number(0);
        case "Decimal":
            return type.number(0) <= 9 ? 4 : type.number(0) <= 18 ? 8 : type.number(0) <= 38 ? 16 : 32;
        case "Float64":
        case "DateTime64":
        case "Time64":
            return 8;
        case "UUID":
            return 16;
        default:
            return WIDTHS.getOrDefault(type.name(), Literals.INTEGER_BITS.getOrDefault(type.name(), 0) / 8);
        }
    }

    /** ClickHouse finds the types within such a value by itself. */
    private static boolean takesAnything(ClickHouseType column) {
        return List.of("Variant", "Dynamic", "JSON").contains(column.name());
    }

    private boolean is(Kind... kinds) {
        return List.of(kinds).contains(kind);
    }

    /**
     * Whether the column can hold every value, apart from NULL and from the types within this one. Unsigned columns
     * also take the next larger type, because SQL has no unsigned ones; a value that does not fit is then a bad row.
     */
    private boolean fits(ClickHouseType column) {
        switch (column.name()) {
        case "Bool":
            return is(Kind.BOOLEAN);
        case "BFloat16":
        case "Float32":
            return is(Kind.FLOAT);
        case "Float64":
            return is(Kind.FLOAT, Kind.DOUBLE);
        case "Decimal":
            return is(Kind.DECIMAL) && scale <= column.number(1)
                && precision - scale <= column.number(0) - column.number(1);
        case "String":
            return is(Kind.TEXT, Kind.BYTES, Kind.VARIANT);
        case "FixedString":
            return is(Kind.TEXT, Kind.BYTES);
        case "JSON":
            return is(Kind.TEXT, Kind.BYTES, Kind.VARIANT, Kind.ROW, Kind.MAP);
        case "Variant":
        case "Dynamic":
            return !is(Kind.OTHER);
        case "UUID":
        case "IPv4":
        case "IPv6":
        case "Enum8":
        case "Enum16":
            return is(Kind.TEXT);
        case "Date":
        case "Date32":
            return is(Kind.DATE);
        case "DateTime":
        case "DateTime64":
            return is(Kind.TIMESTAMP);
        case "Time":
        case "Time64":
            return is(Kind.TIME);
        case "Array":
        case "QBit":
            return is(Kind.ARRAY);
        case "Map":
            return is(Kind.MAP);
        case "Tuple":
            return fieldsFor(column) != null;
        default:
            return column.name().matches("U?Int[0-9]+") && fitsInteger(column.name());
        }
    }

    private boolean fitsInteger(String column) {
        if (is(Kind.BOOLEAN)) { // ClickHouse had no Bool before 21.12
            return column.equals("UInt8");
        }
        int bits = Integer.parseInt(column.replaceAll("[^0-9]", ""));
        if (is(Kind.DECIMAL)) {
            return scale == 0 && bits >= 64;
        }
        return BITS.getOrDefault(kind, Integer.MAX_VALUE) <= (column.startsWith("U") ? 2 * bits : bits);
    }

    /**
     * For each field of the tuple, the field of this row that fills it: by their names if both have the same ones, and
     * otherwise by their places. Null if this is no row, if they differ in number, or if a name that both have would
     * then get another field's value. After {@link #orWithMoreFields}, -1 stands for a field that this row lacks.
     */
    public int[] fieldsFor(ClickHouseType tuple) {
        int n = types.size();
        if (!is(Kind.ROW) || n != tuple.types().size() && !(mayLackFields && n < tuple.types().size())) {
            return null;
        }
        int[] named = tuple.fieldNames().stream().mapToInt(this::indexOf).toArray();
        int[] found = IntStream.of(named).filter(field -> field >= 0).toArray();
        if (found.length == n && IntStream.of(found).distinct().count() == n) {
            return named;
        }
        if (n < tuple.types().size()) {
            return null;
        }
        return IntStream.range(0, n).allMatch(i -> named[i] < 0 || named[i] == i) ? IntStream.range(0, n).toArray()
                                                                                  : null;
    }

    /** In the same case if it is there so, or else in any. */
    private int indexOf(String name) {
        if (name == null || fieldNames.contains(name)) {
            return name == null ? -1 : fieldNames.indexOf(name);
        }
        return fieldNames.stream().map(other -> other.toLowerCase(Locale.ROOT)).collect(Collectors.toList())
            .indexOf(name.toLowerCase(Locale.ROOT));
    }

    // ---- values ----

    /**
     * The conversion of the engine's values for a column; null if this type does not fit into it.
     *
     * @param nullIsDefault whether a NULL becomes the default where ClickHouse has no NULL; otherwise the conversion
     *     throws IllegalArgumentException
     */
    public UnaryOperator<Object> into(ClickHouseType column, boolean nullIsDefault) {
        ClickHouseType plain = column.name().equals("Nullable") ? column.types().get(0) : column;
        UnaryOperator<Object> present = fits(plain) ? notNull(plain, nullIsDefault) : null;
        Object ofNull = JsonRow.isEnum(column) ? JsonRow.DEFAULT : null;
        boolean takesNull = nullIsDefault || isNullable(column);
        return present == null ? null : value -> {
            if (value == null && !takesNull) {
                throw new IllegalArgumentException(
                    "a NULL for ClickHouse's type " + column.name() + ", which is not Nullable");
            }
            return value == null ? ofNull : present.apply(value);
        };
    }

    private UnaryOperator<Object> notNull(ClickHouseType column, boolean nullIsDefault) {
        switch (kind) {
        case ARRAY:
            return intoArray(column, nullIsDefault);
        case MAP:
            return intoMap(column, nullIsDefault);
        case ROW:
            return intoTuple(column, nullIsDefault);
        case VARIANT:
            return column.name().equals("String") ? read : value -> new JsonRow.Verbatim((String) read.apply(value));
        default:
            return read;
        }
    }

    private static ClickHouseType inner(ClickHouseType column, int i) {
        return takesAnything(column) ? ANY : column.types().get(i);
    }

    private UnaryOperator<Object> intoArray(ClickHouseType column, boolean nullIsDefault) {
        UnaryOperator<Object> convert = types.get(0).into(inner(column, 0), nullIsDefault);
        return convert == null ? null : value -> {
            List<?> array = elements.get(0).apply(value);
            List<Object> list = new ArrayList<>(array.size());
            array.forEach(element -> list.add(convert.apply(element)));
            return list;
        };
    }

    private UnaryOperator<Object> intoMap(ClickHouseType column, boolean nullIsDefault) {
        SqlType keyType = types.get(0);
        boolean keysAreNames = takesAnything(column);
        if (keysAreNames && !keyType.is(Kind.TEXT, Kind.DECIMAL) && !BITS.containsKey(keyType.kind)) {
            return null;
        }
        UnaryOperator<Object> keys =
            keysAreNames ? String::valueOf : keyType.into(column.types().get(0), nullIsDefault);
        UnaryOperator<Object> values = types.get(1).into(inner(column, 1), nullIsDefault);
        return keys == null || values == null ? null : value -> {
            List<?> keyList = elements.get(0).apply(value);
            List<?> valueList = elements.get(1).apply(value);
            Map<Object, Object> map = new LinkedHashMap<>();
            for (int i = 0; i < keyList.size(); i++) {
                Object key = keyList.get(i);
                if (key == null) {
                    throw new IllegalArgumentException("a NULL as the key of a map");
                }
                map.put(keys.apply(key), values.apply(valueList.get(i)));
            }
            if (map.size() < keyList.size() && map.size() < keyList.stream().distinct().count()) {
                throw new IllegalArgumentException("two keys of a map are the same as " + inner(column, 0));
            }
            return map;
        };
    }

    /** In the tuple's order, and with its names. */
    private UnaryOperator<Object> intoTuple(ClickHouseType column, boolean nullIsDefault) {
        boolean isTuple = !takesAnything(column);
        int n = types.size();
        int[] all = isTuple ? fieldsFor(column) : IntStream.range(0, n).toArray();
        int[] to = IntStream.range(0, all.length).filter(i -> all[i] >= 0).toArray();
        int[] from = IntStream.of(to).map(i -> all[i]).toArray();
        String[] names = new String[n];
        List<UnaryOperator<Object>> converts = new ArrayList<>();
        for (int i = 0; i < n; i++) {
            boolean hasName = isTuple && column.fieldNames().get(to[i]) != null;
            names[i] = hasName ? column.fieldNames().get(to[i]) : fieldNames.get(from[i]);
            converts.add(types.get(from[i]).into(inner(column, to[i]), nullIsDefault));
        }
        // Spark lets two fields have one name, and the second would replace the first.
        boolean hasTwins = IntStream.range(0, n).mapToObj(i -> names[i]).distinct().count() < n;
        return converts.contains(null) || hasTwins ? null : value -> {
            JsonRow.Fields fields = new JsonRow.Fields();
            for (int i = 0; i < n; i++) {
                fields.put(names[i], converts.get(i).apply(getters.get(from[i]).apply(value)));
            }
            return fields;
        };
    }
}
