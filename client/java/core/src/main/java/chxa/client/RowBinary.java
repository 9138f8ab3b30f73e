// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.IOException;
import java.io.OutputStream;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.math.RoundingMode;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.LocalDate;
import java.util.Arrays;
import java.util.Map;
import java.util.UUID;

/**
 * Rows in ClickHouse's format RowBinary: one value after the other, in the order of the columns, with nothing in between.
 *
 * <p>Each method is named after ClickHouse's type. Unsigned types take the same methods as signed ones: {@code int32} for UInt32.
 * An enum is its number ({@code int8}, {@code int16}), or {@link #enumeration}. A tuple is its elements, one after the other.
 *
 * <p>{@link #writeTo} passes on what was encoded, and begins anew. Call it after whole rows.
 */
public final class RowBinary {
    private static final BigInteger[] POWERS_OF_TEN = new BigInteger[77];
    private static final VarHandle LONGS = MethodHandles.byteArrayViewVarHandle(long[].class, ByteOrder.LITTLE_ENDIAN);
    private byte[] bytes = new byte[1024];
    private int length;
    private RowLayout layout; // null: nothing is checked
    private byte[] marks; // for the layout, one for each byte

    static {
        for (int i = 0; i < POWERS_OF_TEN.length; i++) {
            POWERS_OF_TEN[i] = BigInteger.TEN.pow(i);
        }
    }

    /**
     * An encoder for one row at a time. Its {@link #writeTo} throws IllegalStateException if the row does not match these columns: a
     * value is missing or too many, has another length or scale, or is a float for an integer.
     */
    public static RowBinary checked(Map<String, ClickHouseType> columns) {
        RowBinary row = new RowBinary();
        row.layout = new RowLayout(columns);
        row.marks = new byte[row.bytes.length];
        return row;
    }

    private void reserve(int n) {
        if (bytes.length - length < n) {
            bytes = Arrays.copyOf(bytes, Math.max(bytes.length * 2, length + n));
            marks = marks == null ? null : Arrays.copyOf(marks, bytes.length);
        }
    }

    /** Says what the last bytes were. */
    private RowBinary mark(int n, int kind) {
        if (marks != null) {
            marks[length - n] = (byte) kind;
        }
        return this;
    }

    private RowBinary littleEndian(long value, int n) {
        reserve(Long.BYTES);
        LONGS.set(bytes, length, value);
        length += n;
        return mark(n, RowLayout.INTEGER);
    }

    /** Before each value of a Nullable column. If it is true, the value itself is left out. */
    public RowBinary isNull(boolean isNull) {
        return littleEndian(isNull ? 1 : 0, 1);
    }

    /** Before the elements of an Array, and before the keys and values of a Map. */
    public RowBinary size(int n) {
        reserve(5);
        int rest = n;
        for (; rest > 0x7f; rest >>>= 7) {
            bytes[length++] = (byte) (rest | 0x80);
        }
        bytes[length++] = (byte) rest;
        return this;
    }

    public RowBinary bool(boolean value) {
        return littleEndian(value ? 1 : 0, 1);
    }

    public RowBinary int8(int value) {
        return littleEndian(value, 1);
    }

    public RowBinary int16(int value) {
        return littleEndian(value, 2);
    }

    public RowBinary int32(long value) {
        return littleEndian(value, 4);
    }

    public RowBinary int64(long value) {
        return littleEndian(value, 8);
    }

    /** Int128, UInt256 and the like. */
    public RowBinary integer(BigInteger value, int bits, boolean unsigned) {
        if (unsigned ? value.signum() < 0 || value.bitLength() > bits : value.bitLength() >= bits) {
            throw new ArithmeticException(value + " does not fit into " + (unsigned ? "UInt" : "Int") + bits);
        }
        byte[] bigEndian = value.toByteArray();
        reserve(bits / 8);
        for (int i = 0; i < bits / 8; i++) {
            int at = bigEndian.length - 1 - i;
            bytes[length++] = at >= 0 ? bigEndian[at] : (byte) (value.signum() < 0 ? -1 : 0);
        }
        return mark(bits / 8, RowLayout.INTEGER);
    }

    public RowBinary float32(float value) {
        return littleEndian(Float.floatToIntBits(value), 4).mark(4, RowLayout.FLOAT);
    }

    public RowBinary float64(double value) {
        return littleEndian(Double.doubleToLongBits(value), 8).mark(8, RowLayout.FLOAT);
    }

    /** The precision and scale are the column's. Digits behind the scale are rounded half up. */
    public RowBinary decimal(BigDecimal value, int precision, int scale) {
        BigInteger unscaled = value.setScale(scale, RoundingMode.HALF_UP).unscaledValue();
        if (unscaled.abs().compareTo(POWERS_OF_TEN[precision]) >= 0) {
            throw new ArithmeticException(value + " does not fit into Decimal(" + precision + ", " + scale + ")");
        }
        int width = precision <= 9 ? 4 : precision <= 18 ? 8 : precision <= 38 ? 16 : 32;
        return (width <= 8 ? littleEndian(unscaled.longValue(), width) : integer(unscaled, 8 * width, false)).mark(width, RowLayout.SCALED + scale);
    }

    public RowBinary string(String value) {
        return string(value.getBytes(StandardCharsets.UTF_8));
    }

    public RowBinary string(byte[] value) {
        return size(value.length).raw(value);
    }

    /** Shorter values are filled up with zero bytes, as ClickHouse does it. */
    public RowBinary fixedString(byte[] value, int n) {
        if (value.length > n) {
            throw new ArithmeticException(value.length + " bytes do not fit into FixedString(" + n + ")");
        }
        return raw(Arrays.copyOf(value, n));
    }

    /** A value of an Enum8 or Enum16, by its name or its number. */
    public RowBinary enumeration(ClickHouseType type, Object value) {
        Integer number = value instanceof Number ? (Integer) ((Number) value).intValue() : type.values().get(value.toString());
        if (number == null || value instanceof Number && !type.values().containsValue(number)) {
            throw new IllegalArgumentException("\"" + value + "\" is not a value of " + type);
        }
        return type.name().equals("Enum8") ? int8(number) : int16(number);
    }

    public RowBinary uuid(UUID value) {
        return int64(value.getMostSignificantBits()).int64(value.getLeastSignificantBits());
    }

    public RowBinary ipv4(InetAddress value) {
        byte[] address = value.getAddress();
        if (address.length != 4) {
            throw new ArithmeticException(value.getHostAddress() + " does not fit into IPv4");
        }
        return raw(new byte[] {address[3], address[2], address[1], address[0]});
    }

    /** An IPv4 address becomes {@code ::ffff:a.b.c.d}, as in ClickHouse. */
    public RowBinary ipv6(InetAddress value) {
        byte[] address = value.getAddress();
        return address.length == 16 ? raw(address) : int64(0).int16(0).int16(0xffff).raw(address);
    }

    public RowBinary ipv4(String value) {
        return ipv4(address(value));
    }

    public RowBinary ipv6(String value) {
        return ipv6(address(value));
    }

    /** An address in figures; no name is ever looked up. */
    private static InetAddress address(String text) {
        if (!text.matches("[0-9]+([.][0-9]+){3}|[0-9a-fA-F:.]*:[0-9a-fA-F:.]*")) {
            throw new IllegalArgumentException("not an IP address: " + text);
        }
        try {
            return InetAddress.getByName(text);
        } catch (UnknownHostException e) {
            throw new IllegalArgumentException("not an IP address: " + text, e);
        }
    }

    /** From 1970-01-01 to 2149-06-06. */
    public RowBinary date(LocalDate value) {
        return littleEndian(range(value.toEpochDay(), 0xffff, value), 2);
    }

    public RowBinary date32(LocalDate value) {
        return int32(value.toEpochDay());
    }

    /** From 1970 to 2106-02-07. Fractions of a second are cut off. */
    public RowBinary dateTime(Instant value) {
        return littleEndian(range(value.getEpochSecond(), 0xffffffffL, value), 4);
    }

    /** The precision is the column's: 3 for milliseconds, 6 for microseconds. */
    public RowBinary dateTime64(Instant value, int precision) {
        long ticks = POWERS_OF_TEN[precision].longValue();
        return int64(Math.addExact(Math.multiplyExact(value.getEpochSecond(), ticks),
            value.getNano() / POWERS_OF_TEN[9 - precision].longValue())).mark(8, RowLayout.SCALED + precision);
    }

    private static long range(long number, long max, Object value) {
        if (number < 0 || number > max) {
            throw new ArithmeticException(value + " is outside of what the column can hold");
        }
        return number;
    }

    /** Bytes as they are: for other types, or for whole rows in another format. */
    public RowBinary raw(byte[] value) {
        reserve(value.length);
        System.arraycopy(value, 0, bytes, length, value.length);
        length += value.length;
        return this;
    }

    /** Passes everything on, and is empty then. */
    public void writeTo(OutputStream out) throws IOException {
        if (layout != null && length > 0) {
            layout.check(bytes, marks, length);
        }
        out.write(bytes, 0, length);
        clear();
    }

    /** Drops what was encoded since the last {@link #writeTo}. */
    public void clear() {
        if (marks != null) {
            Arrays.fill(marks, 0, length, (byte) 0);
        }
        length = 0;
    }
}
