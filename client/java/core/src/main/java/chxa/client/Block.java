// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import static chxa.client.BinaryValues.require;

import java.io.IOException;
import java.io.OutputStream;
import java.util.List;
import java.util.stream.Collectors;

/**
 * Rows of RowBinary as one block of the format Native, which ClickHouse reads without parsing each value.
 *
 * <p>The block never exists in memory. {@link #take} reads the rows once, to check them and to find the block's length.
 * {@link #writeTo} then walks them for each stream of each column, and copies the values straight to the output. It is
 * one block because ClickHouse also makes one of the rows: views, defaults and the order of rows can depend on that.
 *
 * <p>The same rows always give the same bytes. Use by one thread, and for one range of rows at a time.
 */
final class Block implements Request.Body {
    /** With fewer, a block saves nothing. */
    static final int ROWS_MIN = 64;
    /** Each stream costs a walk over its whole column. With more, ClickHouse parses the rows faster. */
    private static final int STREAMS_MAX = 16;

    private final Column[] all;
    private final boolean hasDefaults;
    private final BlockCursor cursor = new BlockCursor();
    private List<Column> sent;
    private Batch<?> batch;
    private int from;
    private int rows;
    private byte[] head;
    private long length;

    /** How a column gets the defaults that rows of RowBinaryWithDefaults ask for. */
    private enum Defaults {
        /** No row asks. */
        NONE,
        /** All rows ask, so the block lacks the column. */
        LEFT_OUT,
        /** The column travels as Nullable, and ClickHouse replaces each NULL. */
        NULLS,
        /** The column cannot be made Nullable, but it has no DEFAULT either, so we know the value. */
        ZEROS
    }

    private static final class Column {
        private final String name;
        private final String type;
        private final boolean hasExpression;
        private final BlockValues values;
        private final List<BlockValues> streams;
        private int asking; // rows that ask for the default
        private Defaults defaults;
        private byte[] head;

        Column(String name, TableSchema table) {
            this.name = name;
            type = table.columns().get(name).toString();
            hasExpression = table.expressions().containsKey(name);
            values = BlockValues.of(type);
            streams = values.streams();
        }

        void choose(int rows) {
            defaults = asking == 0 ? Defaults.NONE : asking == rows ? Defaults.LEFT_OUT
                : values.nullableType() != null ? Defaults.NULLS : Defaults.ZEROS;
            require(defaults == Defaults.LEFT_OUT
                || streams.size() <= STREAMS_MAX && streams.stream().allMatch(BlockValues::isKnown));
            require(defaults != Defaults.ZEROS || !hasExpression);
        }

        boolean hasNullMap() {
            return defaults == Defaults.NULLS && values.dictionary == null;
        }

        /** Makes its head, and returns the length of the whole column. */
        long finish(int rows, RowBinary scratch) {
            scratch.string(name).string(defaults == Defaults.NULLS ? values.nullableType() : type);
            streams.stream().filter(stream -> stream.dictionary != null)
                .forEach(stream -> scratch.int64(BlockDictionary.VERSION));
            head = Insert.bytesOf(scratch);
            return head.length + (hasNullMap() ? rows : 0) + streams.stream().mapToLong(BlockValues::length).sum();
        }
    }

    /** @param hasDefaults whether the rows are RowBinaryWithDefaults */
    Block(TableSchema table, List<String> names, boolean hasDefaults) {
        all = names.stream().map(name -> new Column(name, table)).toArray(Column[]::new);
        this.hasDefaults = hasDefaults;
    }

    /** Stands for the rows from one index to before the other. False: a block may not store what they would. */
    boolean take(Batch<?> source, int first, int end) {
        batch = source;
        from = first;
        rows = end - first;
        cursor.bytes = batch.array();
        for (Column column : all) {
            column.asking = 0;
            column.streams.forEach(BlockValues::clear);
        }
        try {
            for (int row = first; row < end; row++) {
                measure(row);
            }
            for (Column column : all) {
                column.choose(rows);
            }
        } catch (IllegalArgumentException e) {
            return false;
        }
        sent = List.of(all).stream().filter(one -> one.defaults != Defaults.LEFT_OUT).collect(Collectors.toList());
        RowBinary scratch = new RowBinary();
        head = Insert.bytesOf(scratch.size(sent.size()).size(rows));
        length = head.length + sent.stream().mapToLong(column -> column.finish(rows, scratch)).sum();
        return !sent.isEmpty();
    }

    private void measure(int row) {
        cursor.at = batch.start(row);
        cursor.end = batch.start(row + 1);
        for (Column column : all) {
            if (hasDefaults && cursor.flag()) {
                column.asking++;
                column.values.measureZero();
            } else {
                column.values.measure(cursor);
            }
        }
        require(cursor.at == cursor.end);
    }

    /** The columns whose values are right only as long as they have no DEFAULT. */
    List<String> filled() {
        return sent.stream().filter(column -> column.defaults == Defaults.ZEROS).map(column -> column.name)
            .collect(Collectors.toList());
    }

    @Override
    public long length() {
        return length;
    }

    @Override
    public void writeTo(OutputStream to) throws IOException {
        BlockOutput out = new BlockOutput(to, length);
        int[] places = new int[rows]; // in each row, the value of the current column
        for (int row = 0; row < rows; row++) {
            places[row] = batch.start(from + row);
        }
        cursor.end = batch.start(from + rows);
        out.put(head, 0, head.length);
        for (Column column : all) {
            if (column.defaults == Defaults.LEFT_OUT) {
                walk(column.values, null, places, true, out);
            } else {
                write(column, places, out);
            }
        }
        if (out.flush() != length) {
            throw new IllegalStateException("the rows have changed while they were sent");
        }
    }

    private void write(Column column, int[] places, BlockOutput out) throws IOException {
        out.put(column.head, 0, column.head.length);
        for (int row = 0; column.hasNullMap() && row < rows; row++) {
            out.put(cursor.bytes, places[row], 1);
        }
        for (BlockValues stream : column.streams) {
            boolean isLast = stream == column.streams.get(column.streams.size() - 1);
            stream.beginStream(cursor.bytes, out);
            if (stream.dictionary == null || isLast) {
                walk(column.values, stream, places, isLast, out);
            }
        }
    }

    /** Writes one stream of a column. If it advances, the places are those of the next column afterwards. */
    private void walk(BlockValues values, BlockValues stream, int[] places, boolean advances, BlockOutput out)
        throws IOException {
        for (int row = 0; row < places.length; row++) {
            cursor.at = places[row];
            if (hasDefaults && cursor.flag()) {
                values.copyZero(stream, out);
            } else {
                values.copy(cursor, stream, out);
            }
            if (advances) {
                places[row] = cursor.at;
            }
        }
    }
}
