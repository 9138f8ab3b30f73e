// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import static chxa.client.BinaryValues.require;

import java.io.IOException;
import java.io.OutputStream;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.function.IntUnaryOperator;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Rows of RowBinary as one block of the format Native, which ClickHouse reads without parsing each value.
 *
 * <p>It is one block because ClickHouse also makes one of the rows: views, defaults and the order of rows can depend on
 * that. But it is never whole in memory. {@code take} reads the rows once, to check them and to find the length of each
 * {@link BlockValues stream}. {@link #writeTo} then walks them a few times, each time for the next few streams.
 *
 * <p>The same rows always give the same bytes. Use by one thread, and for one range of rows at a time.
 */
public final class Block implements Request.Body {
    /** For its INSERT. Otherwise ClickHouse would cast a column whose type has changed. */
    public static final Map<String, String> SETTINGS = Map.of("input_format_native_allow_types_conversion", "0");
    /** With fewer, a block saves nothing. */
    public static final int ROWS_MIN = 64;
    /** The streams of one walk may take a quarter of the batch's memory. */
    private static final int WAITING_SHARE = 4;

    private final Column[] all;
    private final boolean hasDefaults;
    private final BlockCursor cursor = new BlockCursor();
    private final List<Piece> pieces = new ArrayList<>();
    private byte[] waiting = new byte[0]; // the streams of a walk, but for its first
    private IntUnaryOperator starts; // of each row, and behind the last one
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
        private final BlockValues flags = BlockValues.of("Bool"); // before each value of RowBinaryWithDefaults
        private int asking; // rows that ask for the default
        private Defaults defaults;

        Column(String name, String type, boolean hasExpression) {
            this.name = name;
            this.type = type;
            this.hasExpression = hasExpression;
            values = BlockValues.of(type);
            streams = values.streams();
        }

        void choose(int rows) {
            defaults = asking == 0 ? Defaults.NONE : asking == rows ? Defaults.LEFT_OUT
                : values.nullableType() != null ? Defaults.NULLS : Defaults.ZEROS;
            require(defaults == Defaults.LEFT_OUT || streams.stream().allMatch(BlockValues::isKnown));
            require(defaults != Defaults.ZEROS || !hasExpression);
        }

        void measure(BlockCursor in, boolean hasDefaults) {
            if (hasDefaults && in.flag()) {
                asking++;
                values.measureZero();
            } else {
                values.measure(in);
            }
        }

        void copy(BlockCursor in, boolean hasDefaults) throws IOException {
            if (hasDefaults) {
                flags.copy(in);
            }
            if (hasDefaults && in.bytes[in.at - 1] == 1) {
                values.copyZero();
            } else {
                values.copy(in);
            }
        }

        /** Its streams in the block. A dictionary has a NULL of its own. */
        List<BlockValues> sentStreams(int rows) {
            List<BlockValues> sent = new ArrayList<>(streams);
            if (defaults == Defaults.NULLS && values.dictionary == null) {
                flags.measureFixed(rows);
                sent.add(0, flags);
            }
            return sent;
        }

        byte[] head(RowBinary scratch) {
            scratch.string(name).string(defaults == Defaults.NULLS ? values.nullableType() : type);
            streams.stream().filter(stream -> stream.dictionary != null)
                .forEach(stream -> scratch.int64(BlockDictionary.VERSION));
            return Insert.bytesOf(scratch);
        }
    }

    /** A stream, and the bytes that stand before it. */
    private static final class Piece {
        private final int column;
        private final byte[] head;
        private final BlockValues stream;

        Piece(int column, byte[] head, BlockValues stream) {
            this.column = column;
            this.head = head;
            this.stream = stream;
        }

        void writeHead(BlockOutput out) throws IOException {
            out.put(head, 0, head.length);
        }
    }

    /** @param hasDefaults whether the rows are RowBinaryWithDefaults */
    Block(TableSchema table, List<String> names, boolean hasDefaults) {
        this(names.stream().map(name -> new Column(name, table.columns().get(name).toString(),
            table.expressions().containsKey(name))), hasDefaults);
    }

    private Block(Stream<Column> columns, boolean hasDefaults) {
        all = columns.toArray(Column[]::new);
        this.hasDefaults = hasDefaults;
    }

    /**
     * For a caller who has encoded the rows, sends the block, and checks the table's types before and afterwards. Null
     * if a block may not store the same, or if a row asks for a default.
     *
     * @param types by the columns' names, in the order of a row
     * @param starts for a row's number, where it begins; for their count, where the last one ends
     */
    public static Block of(Map<String, String> types, boolean hasDefaults, byte[] bytes, IntUnaryOperator starts,
        int rows) {
        try {
            Block block =
                new Block(types.keySet().stream().map(name -> new Column(name, types.get(name), true)), hasDefaults);
            return block.take(bytes, starts, rows) && Arrays.stream(block.all).allMatch(column -> column.asking == 0)
                ? block : null;
        } catch (IllegalArgumentException e) {
            return null; // a type that we cannot read
        }
    }

    /** Stands for these rows from now on. False: a block may not store what they would. */
    boolean take(byte[] bytes, IntUnaryOperator startOfRow, int count) {
        cursor.bytes = bytes;
        starts = startOfRow;
        rows = count;
        for (Column column : all) {
            column.asking = 0;
            column.flags.clear();
            column.streams.forEach(BlockValues::clear);
        }
        try {
            for (int row = 0; row < rows; row++) {
                measure(row);
            }
            for (Column column : all) {
                column.choose(rows);
            }
        } catch (IllegalArgumentException e) {
            return false;
        }
        return layOut();
    }

    private void measure(int row) {
        cursor.at = starts.applyAsInt(row);
        cursor.end = starts.applyAsInt(row + 1);
        for (Column column : all) {
            column.measure(cursor, hasDefaults);
        }
        require(cursor.at == cursor.end);
    }

    /** Finds the pieces and the length. False: no column is left. */
    private boolean layOut() {
        RowBinary scratch = new RowBinary();
        int columns = 0;
        pieces.clear();
        for (int i = 0; i < all.length; i++) {
            if (all[i].defaults != Defaults.LEFT_OUT) {
                byte[] before = all[i].head(scratch);
                for (BlockValues stream : all[i].sentStreams(rows)) {
                    pieces.add(new Piece(i, before, stream));
                    before = new byte[0];
                }
                columns++;
            }
        }
        head = Insert.bytesOf(scratch.size(columns).size(rows));
        length = head.length + pieces.stream().mapToLong(piece -> piece.head.length + piece.stream.length()).sum();
        return columns > 0;
    }

    /** The columns whose values are right only as long as they have no DEFAULT. */
    List<String> filled() {
        return Arrays.stream(all).filter(column -> column.defaults == Defaults.ZEROS).map(column -> column.name)
            .collect(Collectors.toList());
    }

    @Override
    public long length() {
        return length;
    }

    @Override
    public void writeTo(OutputStream to) throws IOException {
        if (waiting.length < cursor.bytes.length / WAITING_SHARE) {
            waiting = new byte[cursor.bytes.length / WAITING_SHARE];
        }
        int[] places = new int[rows]; // in each row, where the next walk begins
        Arrays.setAll(places, starts);
        cursor.end = starts.applyAsInt(rows);
        BlockOutput out = new BlockOutput(to, length);
        out.put(head, 0, head.length);
        for (int first = 0, column = 0; first < pieces.size();) {
            int end = direct(first, out);
            int last = pieces.get(end - 1).column;
            int next = end < pieces.size() ? pieces.get(end).column : last + 1;
            walk(places, column, Math.max(last + 1, next), next);
            for (int i = first; i < end; i++) {
                if (i > first) {
                    pieces.get(i).writeHead(out);
                }
                pieces.get(i).stream.endStream(cursor.bytes, out);
            }
            first = end;
            column = next;
        }
        if (out.flush() != length) {
            throw new IllegalStateException("the rows have changed while they were sent");
        }
    }

    /** Directs this piece to the output, and as many more as fit to {@code waiting}. Returns the index behind them. */
    private int direct(int first, BlockOutput out) throws IOException {
        pieces.forEach(piece -> piece.stream.beginStream(null));
        pieces.get(first).writeHead(out);
        pieces.get(first).stream.beginStream(out);
        int end = first + 1;
        for (int used = 0; end < pieces.size(); end++) {
            BlockValues stream = pieces.get(end).stream;
            long room = stream.dictionary != null ? 0 : stream.length() + Long.BYTES; // see BlockOutput#number
            if (room > waiting.length - used) {
                break;
            }
            stream.beginStream(new BlockOutput(waiting, used));
            used += (int) room;
        }
        return end;
    }

    /** Copies from the columns between two indexes. Afterwards, the places are those of the column {@code next}. */
    private void walk(int[] places, int first, int end, int next) throws IOException {
        for (int row = 0; row < places.length; row++) {
            cursor.at = places[row];
            for (int i = first; i < end; i++) {
                all[i].copy(cursor, hasDefaults);
                if (i + 1 == next) {
                    places[row] = cursor.at;
                }
            }
        }
    }
}
