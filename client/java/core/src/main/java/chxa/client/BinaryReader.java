// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.time.Instant;
import java.time.LocalDate;
import java.util.AbstractMap;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import java.util.UUID;

/** Turns a binary row of {@link TypedRows} into the line of JSON that stores the same values. Thread-safe. */
final class BinaryReader {
    private final TableSchema table;
    private final List<String> columns;
    private final boolean hasDefaults;
    private final JsonRow json;
    private ByteBuffer in;

    /** A map in which a key can come twice: two times may have been cut to the same second. */
    private static final class Pairs extends AbstractMap<Object, Object> {
        private final Set<Map.Entry<Object, Object>> entries = new LinkedHashSet<>();

        void add(Object key, Object value) {
            entries.add(new Map.Entry<>() { // equal only to itself
                @Override
                public Object getKey() {
                    return key;
                }

                @Override
                public Object getValue() {
                    return value;
                }

                @Override
                public Object setValue(Object other) {
                    throw new UnsupportedOperationException();
                }
            });
        }

        @Override
        public Set<Map.Entry<Object, Object>> entrySet() {
            return entries;
        }
    }

    /** @param hasDefaults whether the format is RowBinaryWithDefaults */
    BinaryReader(TableSchema table, List<String> columns, Map<String, String> parameters, boolean hasDefaults) {
        this.table = table;
        this.columns = columns;
        this.hasDefaults = hasDefaults;
        json = new JsonRow(table, parameters);
    }

    synchronized byte[] toJson(ByteBuffer row) {
        in = row.order(ByteOrder.LITTLE_ENDIAN);
        json.open();
        for (String name : columns) {
            if (!hasDefaults || in.get() == 0) {
                json.put(name, value(table.columns().get(name)));
            }
        }
        in = null;
        return json.end();
    }

    private Object value(ClickHouseType type) {
        List<ClickHouseType> inner = type.types();
        switch (type.name()) {
        case "Nullable":
            return in.get() == 0 ? value(inner.get(0)) : null;
        case "Array":
            List<Object> elements = new ArrayList<>();
            for (int n = size(); n > 0; n--) {
                elements.add(value(inner.get(0)));
            }
            return elements;
        case "Map":
            Pairs pairs = new Pairs();
            for (int n = size(); n > 0; n--) {
                pairs.add(value(inner.get(0)), value(inner.get(1)));
            }
            return pairs;
        case "Tuple":
            JsonRow.Fields fields = new JsonRow.Fields();
            for (int i = 0; i < inner.size(); i++) {
                fields.put(JsonRow.isNamed(type) ? type.fieldNames().get(i) : Integer.toString(i), value(inner.get(i)));
            }
            return fields;
        default:
            return scalar(type);
        }
    }

    private Object scalar(ClickHouseType type) {
        switch (type.name()) {
        case "Bool":
            return in.get() != 0;
        case "Float32":
            return in.getFloat();
        case "Float64":
            return in.getDouble();
        case "Decimal":
            return new BigDecimal(new BigInteger(reversed(SqlType.width(type))), type.number(1));
        case "String":
            return bytes(size());
        case "FixedString":
            return bytes(type.number(0));
        case "Enum8":
        case "Enum16":
            int number = type.name().equals("Enum8") ? in.get() : in.getShort();
            return type.values().entrySet().stream().filter(one -> one.getValue() == number).findAny().get().getKey();
        case "UUID":
            return new UUID(in.getLong(), in.getLong());
        case "IPv4":
            int ip = in.getInt();
            return (ip >>> 24) + "." + (ip >> 16 & 0xff) + "." + (ip >> 8 & 0xff) + "." + (ip & 0xff);
        case "IPv6":
            StringJoiner groups = new StringJoiner(":");
            for (int i = 0; i < 8; i++) {
                groups.add(Integer.toHexString(Character.reverseBytes(in.getChar())));
            }
            return groups.toString();
        case "Date":
            return LocalDate.ofEpochDay(in.getChar());
        case "Date32":
            return LocalDate.ofEpochDay(in.getInt());
        case "DateTime":
            return Instant.ofEpochSecond(Integer.toUnsignedLong(in.getInt()));
        case "DateTime64":
            return BinaryTimes.ofTicks(in.getLong(), type.number(0));
        default:
            byte[] integer = reversed(SqlType.width(type));
            return new BigDecimal(type.name().startsWith("U") ? new BigInteger(1, integer) : new BigInteger(integer));
        }
    }

    private int size() {
        int size = 0;
        for (int shift = 0;; shift += 7) {
            byte next = in.get();
            size |= (next & 0x7f) << shift;
            if (next >= 0) {
                return size;
            }
        }
    }

    private byte[] bytes(int n) {
        byte[] bytes = new byte[n];
        in.get(bytes);
        return bytes;
    }

    private byte[] reversed(int n) {
        byte[] bytes = new byte[n];
        for (int i = n - 1; i >= 0; i--) {
            bytes[i] = in.get();
        }
        return bytes;
    }
}
