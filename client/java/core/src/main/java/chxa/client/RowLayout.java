// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.util.Map;

/**
 * Reads a row of {@link RowBinary} as ClickHouse would, and tells where it does not match the columns.
 *
 * <p>Bytes alone do not show a wrong scale, or an integer in the place of a float. So the encoder marks the first byte
 * of each number with what it was. An integer may stand for a decimal or a time, and the other way round: cents and
 * milliseconds are written so.
 */
final class RowLayout {
    /** A mark. Bytes of {@code raw} have none, and may be anything. */
    static final byte INTEGER = 1;
    static final byte FLOAT = 2;
    /** A mark, plus the number of digits behind the point. */
    static final byte SCALED = 3;

    private final String[] names;
    private final Value[] values;
    private byte[] bytes;
    private byte[] marks;
    private int length;
    private int at;

    /** Steps over one value. False: its length is not known here, and so nothing behind it can be checked. */
    private interface Value {
        boolean skip();
    }

    RowLayout(Map<String, ClickHouseType> columns) {
        names = columns.entrySet()
                    .stream()
                    .map(column -> column.getKey() + " " + column.getValue())
                    .toArray(String[] ::new);
        values = columns.values().stream().map(this::value).toArray(Value[]::new);
    }

    /** @throws IllegalStateException if these bytes are not one row */
    void check(byte[] row, byte[] rowMarks, int rowLength) {
        bytes = row;
        marks = rowMarks;
        length = rowLength;
        at = 0;
        for (int i = 0; i < values.length; i++) {
            try {
                if (!values[i].skip()) {
                    return;
                }
            } catch (IllegalStateException e) {
                throw new IllegalStateException(
                    "the encoder does not match the column " + names[i] + ": " + e.getMessage());
            }
        }
        if (at < length) {
            throw new IllegalStateException("the encoder writes " + (length - at)
                + " bytes more than the columns take: " + String.join(", ", names));
        }
    }

    private Value value(ClickHouseType type) {
        int width = SqlType.width(type);
        switch (type.name()) {
        case "Nullable":
            Value inner = value(type.types().get(0));
            return () -> isNull() || inner.skip();
        case "Array":
        case "Map":
            Value element = fields(type);
            return () -> skipElements(element);
        case "Tuple":
            return fields(type);
        case "String":
            return () -> skip(size());
        case "FixedString":
            return () -> skip(width);
        case "Float32":
        case "Float64":
            return number(width, FLOAT);
        case "Decimal":
            return number(width, SCALED + type.number(1));
        case "DateTime64":
        case "Time64":
            return number(width, SCALED + type.number(0));
        default:
            return width > 0 ? number(width, INTEGER) : () -> false;
        }
    }

    private Value fields(ClickHouseType type) {
        Value[] fields = type.types().stream().map(this::value).toArray(Value[]::new);
        return () -> {
            for (Value field : fields) {
                if (!field.skip()) {
                    return false;
                }
            }
            return fields.length > 0;
        };
    }

    private boolean skipElements(Value element) {
        for (long n = size(); n > 0; n--) {
            if (!element.skip()) {
                return false;
            }
        }
        return true;
    }

    private Value number(int width, int wanted) {
        return () -> {
            skip(width);
            int mark = marks[at - width];
            if (mark != 0 && mark != wanted
                && (mark == FLOAT || wanted == FLOAT || mark >= SCALED && wanted >= SCALED)) {
                throw new IllegalStateException("it writes "
                    + (mark == INTEGER      ? "an integer"
                            : mark == FLOAT ? "a float"
                                            : "a number with " + (mark - SCALED) + " digits behind the point"));
            }
            return true;
        };
    }

    private boolean isNull() {
        skip(1);
        if ((bytes[at - 1] & 0xfe) != 0) {
            throw new IllegalStateException("it does not write isNull before the value");
        }
        return bytes[at - 1] == 1;
    }

    private long size() {
        long size = 0;
        for (int shift = 0; shift < 35; shift += 7) {
            skip(1);
            size |= (bytes[at - 1] & 0x7fL) << shift;
            if (bytes[at - 1] >= 0) {
                return size;
            }
        }
        throw new IllegalStateException("it does not write a length here");
    }

    private boolean skip(long n) {
        if (n > length - at) {
            throw new IllegalStateException("its row ends too early");
        }
        at += (int) n;
        return true;
    }
}
