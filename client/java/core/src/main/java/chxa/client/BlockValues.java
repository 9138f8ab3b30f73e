// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import static chxa.client.BinaryValues.require;

import java.io.IOException;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The values of one type in a {@link Block}: those of a column, or those within its arrays, tuples and so on.
 *
 * <p>In Native, each type but a tuple has one <em>stream</em>, which the streams of its inner types follow. The stream
 * of a Nullable has its flags, and that of an array has where each array ends. A number or a string has the same bytes
 * as in RowBinary, so no value is converted. A NULL has a zero in each inner stream.
 */
final class BlockValues {
    /** {@link ClickHouseType} drops a LowCardinality, but keeps it under this name. */
    private static final String DICTIONARY = "Dictionary";
    private static final Pattern QUOTED_OR_LOW_CARDINALITY =
        Pattern.compile("'(?:[^'\\\\]|\\\\.)*+'|`(?:[^`\\\\]|\\\\.)*+`|\\b(LowCardinality)(?=\\()");
    /** A NULL has one byte in a row, and its type's width in a block. */
    private static final int WIDTH_MAX = 256;

    /** Null unless it is a LowCardinality. */
    final BlockDictionary dictionary;
    private final ClickHouseType type;
    private final Kind kind;
    private final BlockValues[] inner;
    private final int width; // of each value in its stream; for a string, of the empty one
    private final BitSet valid; // null: any bytes are a value
    private long length; // of its stream
    private BlockOutput out; // null: its stream is not being written
    private long elements; // of the arrays that were written

    private enum Kind { FIXED, STRING, NULLABLE, ARRAY, TUPLE, DICTIONARY, UNKNOWN }

    private BlockValues(ClickHouseType type) {
        this.type = type;
        kind = kindOf(type);
        inner = type.types().stream().map(BlockValues::new).toArray(BlockValues[]::new);
        width = kind == Kind.FIXED ? SqlType.width(type) : kind == Kind.ARRAY ? Long.BYTES : 1;
        dictionary = kind == Kind.DICTIONARY ? new BlockDictionary(keys().width) : null;
        valid = type.name().matches("Bool|Enum.*") ? new BitSet() : null;
        if (valid != null) {
            (type.name().equals("Bool") ? List.of(0, 1) : type.values().values())
                .forEach(number -> valid.set(number & (1 << Byte.SIZE * width) - 1));
        }
    }

    static BlockValues of(String type) {
        return new BlockValues(ClickHouseType.parse(QUOTED_OR_LOW_CARDINALITY.matcher(type)
            .replaceAll(found -> found.group(1) != null ? DICTIONARY : Matcher.quoteReplacement(found.group()))));
    }

    private static Kind kindOf(ClickHouseType type) {
        switch (type.name()) {
        case "String":
            return Kind.STRING;
        case "Nullable":
            return Kind.NULLABLE;
        case "Array":
        case "Map":
            return Kind.ARRAY;
        case "Tuple":
            return type.types().isEmpty() ? Kind.UNKNOWN : Kind.TUPLE;
        case DICTIONARY: // servers differ in whether -0 and 0 are one key
            return type.contains("Float32") || type.contains("Float64") ? Kind.UNKNOWN : Kind.DICTIONARY;
        default:
            return SqlType.width(type) > 0 && SqlType.width(type) <= WIDTH_MAX ? Kind.FIXED : Kind.UNKNOWN;
        }
    }

    /** The type of a dictionary's keys. */
    private BlockValues keys() {
        return inner[0].kind == Kind.NULLABLE ? inner[0].inner[0] : inner[0];
    }

    private boolean isScalar() {
        return kind == Kind.FIXED || kind == Kind.STRING;
    }

    /** The same type with a NULL added; null if there is no such type. */
    String nullableType() {
        return isScalar() ? "Nullable(" + type + ")"
            : dictionary != null && inner[0].isScalar() ? "LowCardinality(" + inner[0].nullableType() + ")" : null;
    }

    /** This type and its inner ones, as far as they have a stream, in the block's order. */
    List<BlockValues> streams() {
        List<BlockValues> all = new ArrayList<>(kind == Kind.TUPLE ? List.of() : List.of(this));
        for (int i = 0; dictionary == null && i < inner.length; i++) {
            all.addAll(inner[i].streams());
        }
        return all;
    }

    /** Whether its stream is known. Even an empty array of an unknown type may need bytes in a block. */
    boolean isKnown() {
        return kind != Kind.UNKNOWN && (dictionary == null || keys().isScalar());
    }

    // ---- the first walk ----

    void clear() {
        length = 0;
        out = null;
        if (dictionary != null) {
            dictionary.clear();
        }
    }

    /** Steps over a value, and counts it. Throws IllegalArgumentException if only ClickHouse can judge it. */
    void measure(BlockCursor in) {
        int start = in.at;
        switch (kind) {
        case FIXED:
            in.skip(width);
            require(valid == null
                || valid.get(in.bytes[start] & 0xff | (width == 1 ? 0 : (in.bytes[start + 1] & 0xff) << Byte.SIZE)));
            length += width;
            break;
        case STRING:
            in.skip(in.size());
            length += in.at - start;
            break;
        case DICTIONARY:
            if (inner[0].kind == Kind.NULLABLE && in.flag()) {
                dictionary.addZero();
            } else {
                int key = in.at;
                keys().measure(in);
                dictionary.add(in.bytes, key, in.at);
            }
            break;
        case NULLABLE:
            if (in.flag()) {
                measureZero();
            } else {
                length += width;
                inner[0].measure(in);
            }
            break;
        default:
            require(kind != Kind.UNKNOWN);
            length += width;
            for (int n = kind == Kind.ARRAY ? in.size() : 1; n > 0; n--) {
                for (BlockValues field : inner) {
                    field.measure(in);
                }
            }
        }
    }

    /** Counts a value that the row lacks. */
    void measureZero() {
        length += width;
        if (dictionary != null) {
            dictionary.addZero();
        } else if (kind != Kind.ARRAY) {
            for (BlockValues field : inner) {
                field.measureZero();
            }
        }
    }

    void measureFixed(int values) {
        length += (long) values * width;
    }

    long length() {
        return dictionary == null ? length : dictionary.length();
    }

    // ---- the walks that write ----

    /** @param to null: the next walk is for other streams */
    void beginStream(BlockOutput to) {
        out = dictionary == null ? to : null; // a dictionary has its whole stream already
        elements = 0;
    }

    void endStream(byte[] rows, BlockOutput to) throws IOException {
        if (dictionary != null) {
            dictionary.write(rows, to);
        } else if (out != to) {
            out.moveTo(to);
        }
    }

    /** Steps over a value, and writes to those streams that have begun. */
    void copy(BlockCursor in) throws IOException {
        if (!isScalar()) {
            copyOuter(in);
            return;
        }
        int start = in.at;
        in.skip(kind == Kind.FIXED ? width : in.size());
        if (out != null) {
            out.put(in.bytes, start, in.at - start);
        }
    }

    private void copyOuter(BlockCursor in) throws IOException {
        if (kind == Kind.NULLABLE && in.flag()) {
            copyZero();
            return;
        }
        int n = kind == Kind.ARRAY ? in.size() : 1;
        if (out != null) {
            elements += n;
            out.number(kind == Kind.ARRAY ? elements : 0, width);
        }
        for (; n > 0; n--) {
            for (BlockValues field : inner) {
                field.copy(in);
            }
        }
    }

    /** The same for a value that the row lacks. */
    void copyZero() throws IOException {
        if (out != null && isScalar()) {
            out.zeros(width);
        } else if (out != null) {
            out.number(kind == Kind.ARRAY ? elements : 1, width);
        }
        for (int i = 0; kind != Kind.ARRAY && i < inner.length; i++) {
            inner[i].copyZero();
        }
    }
}
