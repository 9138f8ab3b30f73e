// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.ClickHouseType;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.Struct;

/**
 * Turns values of Connect into the plain Java values that {@link chxa.client.JsonRow} takes. It parses nothing: that
 * is left to ClickHouse.
 *
 * <p>A schema or a type is null where it is not known. Methods throw an unchecked exception if a value does not fit.
 */
final class Values {
    private static final List<String> UNIONS = List.of("io.confluent.connect.avro.Union",
        "io.confluent.connect.protobuf.Union", "io.confluent.connect.json.OneOf", "connect_union_");
    private static final int INTEGER_DIGITS_MAX = 78; // of UInt256

    private final boolean exact; // a number is refused where ClickHouse would cut digits off
    private final boolean official;

    Values(Options options) {
        exact = options.exactNumbers;
        official = options.official;
    }

    /** A null stays a null, even if the optional field has a default. */
    static Object field(Struct struct, Field field) {
        return field.schema().isOptional() ? struct.getWithoutDefault(field.name()) : struct.get(field);
    }

    static boolean isUnion(Schema struct) {
        return UNIONS.stream().anyMatch(String.valueOf(struct.name())::startsWith);
    }

    /** The schema of an array's elements, or of a map's values. */
    static Schema partsOf(Schema schema) {
        boolean hasParts = schema != null && (schema.type() == Schema.Type.ARRAY || schema.type() == Schema.Type.MAP);
        return hasParts ? schema.valueSchema() : null;
    }

    static byte[] bytes(Object value) {
        if (value instanceof byte[]) {
            return (byte[]) value;
        }
        ByteBuffer buffer = ((ByteBuffer) value).duplicate();
        byte[] bytes = new byte[buffer.remaining()];
        buffer.get(bytes);
        return bytes;
    }

    Object convert(Schema schema, Object given, ClickHouseType column) {
        if (given == null) {
            return null;
        }
        ClickHouseType type = is(column, "Nullable") ? column.types().get(0) : column;
        Object value = LogicalTypes.read(given instanceof Struct ? ((Struct) given).schema() : schema, given, type);
        if (value instanceof Struct) {
            return struct((Struct) value, type);
        }
        boolean isScalar = value instanceof String || value instanceof Number; // Java is slow to rule out an interface
        if (!isScalar && value instanceof Map) {
            return map(schema, (Map<?, ?>) value, type);
        }
        if (!isScalar && value instanceof Collection) {
            return list(schema, (Collection<?>) value, type);
        }
        if (official && schema != null && type != null) {
            value = OfficialValues.read(schema, value, type);
        }
        return exact && type != null ? exactly(value, type) : value;
    }

    /** The value of a Nested column, of which the table has one array for each part. */
    Object nested(Schema schema, Object value, Function<String, ClickHouseType> arrays) {
        if (!(value instanceof Collection)) {
            return value == null ? null : members(schema, value, arrays);
        }
        List<Object> list = new ArrayList<>();
        for (Object element : (Collection<?>) value) {
            list.add(members(partsOf(schema), element, name -> part(arrays.apply(name), 0)));
        }
        return list;
    }

    private Object struct(Struct struct, ClickHouseType type) {
        List<Field> fields = struct.schema().fields();
        if (isUnion(struct.schema()) && fields.stream().allMatch(branch -> member(type, branch.name()) == null)) {
            for (Field branch : fields) {
                if (struct.getWithoutDefault(branch.name()) != null) {
                    return convert(branch.schema(), struct.get(branch), type);
                }
            }
            return null;
        }
        if (is(type, "Tuple") && !isNamed(type)) {
            List<Object> list = new ArrayList<>();
            for (Field field : fields) {
                list.add(convert(field.schema(), field(struct, field), part(type, list.size())));
            }
            return list;
        }
        return members(null, struct, field -> member(type, field));
    }

    /** A list fills a tuple by place. ClickHouse wants an object for one with names. */
    private Object list(Schema schema, Collection<?> elements, ClickHouseType type) {
        List<Object> list = new ArrayList<>(elements.size());
        for (Object element : elements) {
            int place = is(type, "Tuple") ? list.size() : is(type, "Array") ? 0 : -1;
            list.add(convert(partsOf(schema), element, part(type, place)));
        }
        if (!is(type, "Tuple") || list.isEmpty() || list.size() != type.types().size() || !isNamed(type)) {
            return list;
        }
        Map<String, Object> members = new LinkedHashMap<>();
        list.forEach(element -> members.put(type.fieldNames().get(members.size()), element));
        return members;
    }

    private Object map(Schema schema, Map<?, ?> map, ClickHouseType type) {
        if (!is(type, "Map")) {
            return members(schema, map, name -> member(type, name));
        }
        Schema ofKeys = schema != null && schema.type() == Schema.Type.MAP ? schema.keySchema() : null;
        Map<Object, Object> entries = new LinkedHashMap<>();
        map.forEach((key, value) ->
            entries.put(convert(ofKeys, key, part(type, 0)), convert(partsOf(schema), value, part(type, 1))));
        return entries;
    }

    private Object members(Schema schema, Object value, Function<String, ClickHouseType> types) {
        Map<Object, Object> members = new LinkedHashMap<>();
        if (value instanceof Struct) {
            Struct struct = (Struct) value;
            for (Field field : struct.schema().fields()) {
                members.put(field.name(), convert(field.schema(), field(struct, field), types.apply(field.name())));
            }
        } else if (value instanceof Map) {
            ((Map<?, ?>) value).forEach((key, member) -> members.put(convert(null, key, null),
                convert(partsOf(schema), member, types.apply(String.valueOf(key)))));
        } else {
            return convert(schema, value, null);
        }
        return members;
    }

    private static boolean is(ClickHouseType type, String name) {
        return type != null && type.name().equals(name);
    }

    static boolean isNamed(ClickHouseType tuple) {
        return !tuple.fieldNames().isEmpty() && tuple.fieldNames().get(0) != null;
    }

    private static ClickHouseType part(ClickHouseType type, int place) {
        return type != null && place >= 0 && place < type.types().size() ? type.types().get(place) : null;
    }

    private static ClickHouseType member(ClickHouseType type, String name) {
        return is(type, "Tuple") ? part(type, type.fieldNames().indexOf(name)) : is(type, "Map") ? part(type, 1) : null;
    }

    static boolean isInteger(ClickHouseType type) {
        return type != null && (type.name().startsWith("UInt")
            || type.name().startsWith("Int") && !type.name().startsWith("Interval"));
    }

    /** A number, also in a string, in a form that is stored unchanged. JsonRow checks the range of integers. */
    private static Object exactly(Object value, ClickHouseType type) {
        boolean mayLose = isInteger(type) ? !(value instanceof Long || value instanceof Integer) : is(type, "Decimal");
        if (!mayLose || !(value instanceof Number || value instanceof String) || value.equals("")) {
            return value;
        }
        BigDecimal number;
        try {
            number = new BigDecimal(value.toString()).stripTrailingZeros();
        } catch (NumberFormatException e) {
            throw new IllegalArgumentException(value + " is not a number", e);
        }
        int scale = isInteger(type) ? 0 : type.number(1);
        if (number.scale() > scale) {
            throw new IllegalArgumentException(value + " would lose digits after the point"
                + (isInteger(type) ? "" : ". To cut them off, set " + Options.EXACT_NUMBERS + "=false"));
        }
        long digits = number.signum() == 0 ? 0 : (long) number.precision() - number.scale();
        if (digits > (isInteger(type) ? INTEGER_DIGITS_MAX : type.number(0) - scale)) {
            throw new IllegalArgumentException(value + " is out of range");
        }
        return number.setScale(scale);
    }
}
