// SPDX-License-Identifier: Apache-2.0
package chxa.spark;

import chxa.client.ClickHouseType;
import chxa.client.RowBinary;
import chxa.client.SqlType;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.LocalDate;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/**
 * The values of {@link SqlType#into} as RowBinary, which costs less than JSON on both sides. It is only
 * for columns whose bytes follow from the value alone. Texts such as a UUID are left to ClickHouse's parser.
 */
final class BinaryValues {
    /** Throws IllegalArgumentException or ArithmeticException if the value does not fit. */
    interface Encoder {
        void encode(Object value, RowBinary row);
    }

    private BinaryValues() {
    }

    /** Null: the column has no such encoder. */
    static Encoder of(ClickHouseType column) {
        List<Encoder> inner = new ArrayList<>();
        column.types().forEach(type -> inner.add(of(type)));
        if (inner.contains(null)) {
            return null;
        }
        switch (column.name()) {
        case "Nullable":
            return (value, row) -> {
                row.isNull(value == null);
                if (value != null) {
                    inner.get(0).encode(value, row);
                }
            };
        case "Array":
            return (value, row) -> {
                row.size(((List<?>) value).size());
                ((List<?>) value).forEach(element -> inner.get(0).encode(element, row));
            };
        case "Map":
            return (value, row) -> {
                row.size(((Map<?, ?>) value).size());
                ((Map<?, ?>) value).forEach((key, entry) -> {
                    inner.get(0).encode(key, row);
                    inner.get(1).encode(entry, row);
                });
            };
        case "Tuple":
            return inner.isEmpty() ? null : (value, row) -> {
                int i = 0;
                for (Object field : ((Map<?, ?>) value).values()) {
                    inner.get(i++).encode(field, row);
                }
            };
        default:
            return scalar(column);
        }
    }

    private static Encoder scalar(ClickHouseType column) {
        switch (column.name()) {
        case "Bool":
            return (value, row) -> row.bool((Boolean) value);
        case "Float32":
            return (value, row) -> row.float32((Float) value);
        case "Float64":
            return (value, row) -> row.float64(((Number) value).doubleValue());
        case "Decimal":
            return (value, row) -> row.decimal((BigDecimal) value, column.number(0), column.number(1));
        case "String": // a VARIANT comes as text
            return (value, row) -> row.string(
                value instanceof String ? ((String) value).getBytes(StandardCharsets.UTF_8) : (byte[]) value);
        case "FixedString":
            return (value, row) -> row.fixedString((byte[]) value, column.number(0));
        case "Date":
            return (value, row) -> row.date((LocalDate) value);
        case "Date32":
            return (value, row) -> row.date32(requireDate32((LocalDate) value));
        case "DateTime":
            return (value, row) -> row.dateTime((Instant) value);
        case "DateTime64":
            return (value, row) -> row.dateTime64((Instant) value, column.number(0));
        default:
            return column.name().matches("U?Int[0-9]+") ? integer(column.name()) : null;
        }
    }

    private static LocalDate requireDate32(LocalDate day) {
        if (day.getYear() < 1900 || day.getYear() > 2299) {
            throw new ArithmeticException(day + " does not fit into Date32");
        }
        return day;
    }

    private static Encoder integer(String column) {
        int bits = Integer.parseInt(column.replaceAll("[^0-9]", ""));
        boolean isUnsigned = column.startsWith("U");
        long min = isUnsigned ? 0 : bits >= 64 ? Long.MIN_VALUE : -(1L << bits - 1);
        long max = bits >= 64 ? Long.MAX_VALUE : (1L << (isUnsigned ? bits : bits - 1)) - 1;
        return (value, row) -> {
            if (value instanceof BigDecimal) {
                row.integer(((BigDecimal) value).toBigIntegerExact(), bits, isUnsigned);
                return;
            }
            long number = value instanceof Boolean ? (Boolean) value ? 1 : 0 : ((Number) value).longValue();
            if (number < min || number > max) {
                throw new ArithmeticException(number + " does not fit into " + column);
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
}
