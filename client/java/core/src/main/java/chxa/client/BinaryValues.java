// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.math.RoundingMode;
import java.net.Inet4Address;
import java.net.InetAddress;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/**
 * Java values as the RowBinary of what ClickHouse would store for their {@link JsonRow}. An encoder takes only values
 * for which that is certain. {@link BinaryReader} reads all that they write.
 */
final class BinaryValues {
    /** Beyond this, {@link Literals} writes a number with its exponent. */
    private static final int SCALE_MAX = 400;

    private final BinaryTimes times;

    /** Throws IllegalArgumentException, ArithmeticException or DateTimeException for a value that it does not take. */
    interface Encoder {
        void encode(Object value, RowBinary row);
    }

    BinaryValues(BinaryTimes times) {
        this.times = times;
    }

    static void require(boolean isCertain) {
        if (!isCertain) {
            throw new IllegalArgumentException("only ClickHouse can convert this value");
        }
    }

    static boolean isWhole(Object value) {
        return value instanceof Long || value instanceof Integer || value instanceof Short || value instanceof Byte;
    }

    Encoder of(ClickHouseType type) {
        Encoder[] inner = type.types().stream().map(this::of).toArray(Encoder[]::new);
        switch (type.name()) {
        case "Nullable":
            return (value, row) -> {
                row.isNull(value == null);
                if (value != null) {
                    inner[0].encode(value, row);
                }
            };
        case "Array":
            return (value, row) -> {
                Collection<?> elements = elements(value);
                row.size(elements.size());
                for (Object element : elements) {
                    inner[0].encode(element, row);
                }
            };
        case "Map":
            return (value, row) -> {
                require(value instanceof Map);
                row.size(((Map<?, ?>) value).size());
                for (Map.Entry<?, ?> entry : ((Map<?, ?>) value).entrySet()) {
                    inner[0].encode(entry.getKey(), row);
                    inner[1].encode(entry.getValue(), row);
                }
            };
        case "Tuple":
            return JsonRow.isNamed(type) ? namedTuple(type.fieldNames(), inner) : tuple(inner);
        default:
            return scalar(type);
        }
    }

    private static Collection<?> elements(Object value) {
        Collection<?> elements = value == null ? null : JsonRow.asList(value);
        require(elements != null);
        return elements;
    }

    private static Encoder tuple(Encoder[] fields) {
        return (value, row) -> {
            Collection<?> values = value instanceof JsonRow.Fields ? ((Map<?, ?>) value).values() : elements(value);
            require(fields.length > 0 && values.size() == fields.length);
            int i = 0;
            for (Object field : values) {
                fields[i++].encode(field, row);
            }
        };
    }

    private static Encoder namedTuple(List<String> names, Encoder[] fields) {
        return (value, row) -> {
            require(value instanceof Map);
            Map<?, ?> map = (Map<?, ?>) value;
            require(map.size() == fields.length && names.containsAll(map.keySet()));
            for (int i = 0; i < fields.length; i++) {
                fields[i].encode(map.get(names.get(i)), row);
            }
        };
    }

    private Encoder scalar(ClickHouseType type) {
        switch (type.name()) {
        case "Bool":
            return (value, row) -> {
                require(value instanceof Boolean || isWhole(value) && ((Number) value).longValue() >>> 1 == 0);
                row.bool(value instanceof Boolean ? (Boolean) value : ((Number) value).longValue() == 1);
            };
        case "Float32":
            return (value, row) -> {
                double number = floating(value);
                require((float) number == number || Double.isNaN(number)); // servers round the others differently
                row.float32((float) number);
            };
        case "Float64":
            return (value, row) -> row.float64(floating(value));
        case "Decimal":
            int precision = type.number(0);
            int scale = type.number(1);
            return (value, row) -> row.decimal(decimal(value).setScale(scale, RoundingMode.DOWN), precision, scale);
        case "String":
            return (value, row) -> row.string(bytes(value));
        case "FixedString":
            return (value, row) -> row.fixedString(bytes(value), type.number(0));
        case "Enum8":
        case "Enum16":
            return (value, row) -> row.enumeration(type,
                isWhole(value) ? (Object) Math.toIntExact(((Number) value).longValue()) : text(value));
        case "UUID":
            return (value, row) -> row.uuid(value instanceof UUID ? (UUID) value : PlainTexts.uuid(text(value)));
        case "IPv4":
            return (value, row) -> row.int32(PlainTexts.ipv4(
                value instanceof Inet4Address ? ((InetAddress) value).getHostAddress() : text(value)));
        case "IPv6":
            return (value, row) -> row.raw(PlainTexts.ipv6(
                value instanceof InetAddress ? ((InetAddress) value).getHostAddress() : text(value)));
        case "Date":
        case "Date32":
        case "DateTime":
        case "DateTime64":
            return times.of(type);
        default:
            return Literals.INTEGER_BITS.containsKey(type.name()) ? integer(type.name())
                : (value, row) -> require(false);
        }
    }

    // ---- numbers ----

    private static Encoder integer(String type) {
        int bits = Literals.INTEGER_BITS.get(type);
        boolean isUnsigned = type.startsWith("U");
        long min = isUnsigned ? 0 : bits >= 64 ? Long.MIN_VALUE : -(1L << bits - 1);
        long max = bits >= 64 ? Long.MAX_VALUE : (1L << (isUnsigned ? bits : bits - 1)) - 1;
        return (value, row) -> {
            if (!isWhole(value) && !(value instanceof Boolean && bits == 8)) {
                require(value instanceof BigInteger || value instanceof BigDecimal && decimal(value).scale() <= 0);
                row.integer(decimal(value).toBigInteger(), bits, isUnsigned);
                return;
            }
            long number = value instanceof Boolean ? (Boolean) value ? 1 : 0 : ((Number) value).longValue();
            if (number < min || number > max) {
                throw new ArithmeticException(number + " does not fit into " + type);
            } else if (bits == 8) {
                row.int8((int) number);
            } else if (bits == 16) {
                row.int16((int) number);
            } else if (bits == 32) {
                row.int32(number);
            } else if (bits == 64) {
                row.int64(number);
            } else {
                row.integer(BigInteger.valueOf(number), bits, isUnsigned);
            }
        };
    }

    private static double floating(Object value) {
        require(value instanceof Double || value instanceof Float
            || isWhole(value) && Math.abs(((Number) value).doubleValue()) < 0x1p53);
        return ((Number) value).doubleValue();
    }

    /** A float counts as its shortest text. */
    private static BigDecimal decimal(Object value) {
        if (value instanceof BigDecimal) {
            require(Math.abs((long) ((BigDecimal) value).scale()) <= SCALE_MAX);
            return (BigDecimal) value;
        } else if (isWhole(value)) {
            return BigDecimal.valueOf(((Number) value).longValue());
        } else if (value instanceof BigInteger) {
            return new BigDecimal((BigInteger) value);
        } else if (value instanceof String) {
            return PlainTexts.decimal((String) value);
        }
        double size = Math.abs(floating(value));
        require(size == 0 || size >= 1e-7 && size < 1e21); // the others travel with an exponent
        return new BigDecimal(value.toString());
    }

    // ---- texts ----

    private static String text(Object value) {
        return value instanceof String ? (String) value : new String(bytes(value), StandardCharsets.UTF_8);
    }

    private static byte[] bytes(Object value) {
        if (value instanceof byte[]) {
            return (byte[]) value;
        } else if (value instanceof ByteBuffer) {
            return JsonRow.remaining((ByteBuffer) value);
        }
        boolean isText = value instanceof CharSequence || value instanceof Character || value instanceof UUID;
        require(isText || value instanceof Enum);
        String text = isText ? value.toString() : ((Enum<?>) value).name();
        byte[] utf8 = text.getBytes(StandardCharsets.UTF_8);
        // Half a pair has become a question mark.
        require(!JsonRow.hasSurrogate(text) || text.equals(new String(utf8, StandardCharsets.UTF_8)));
        return utf8;
    }
}
