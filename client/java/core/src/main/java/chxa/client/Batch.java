// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.IOException;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/**
 * Whole rows in memory, for one INSERT of a {@link BatchWriter}. Use by one thread at a time.
 *
 * <p>A batch of {@link TypedRows} may begin with binary rows and go on with JSON. It then takes two INSERTs.
 *
 * @param <R> what tells the caller which row ClickHouse has refused, such as the record that it was made of
 */
public final class Batch<R> {
    /** Up to this size, it costs less to turn binary rows into JSON than to give them an INSERT of their own. */
    private static final int CONVERTED_BYTES_MAX = 1 << 20;
    private static final int NEVER = Integer.MAX_VALUE;

    private final Insert insert;
    private final ArrayList<R> tags = new ArrayList<>(); // up to the last one that is not null
    private byte[] bytes = new byte[256];
    private int[] ends = new int[8];
    private int rows;
    private int jsonFrom = NEVER; // the first row of JSON in a binary batch
    private R nextTag;
    private Block block; // null: none was needed yet
    /** Each write is a row. */
    private final OutputStream asRow = new OutputStream() {
        @Override
        public void write(int b) {
            write(new byte[] {(byte) b}, 0, 1);
        }

        @Override
        public void write(byte[] from, int offset, int length) {
            if (length > 0) {
                add(from, offset, length, nextTag);
            }
        }
    };

    /**
     * A row that ClickHouse does not take.
     *
     * @param <R> the batch's tags
     */
    public static final class Refusal<R> {
        private final int index;
        private final R tag;
        private final byte[] row;
        private final ChxaException error;

        private Refusal(int index, R tag, byte[] row, ChxaException error) {
            this.index = index;
            this.tag = tag;
            this.row = row;
            this.error = error;
        }

        /** Its place in the batch, from 0. */
        public int index() {
            return index;
        }

        public R tag() {
            return tag;
        }

        /** A row of {@link TypedRows} is shown as JSON. */
        public byte[] row() {
            return row.clone();
        }

        /** ClickHouse's answer to this row alone. */
        public ChxaException error() {
            return error;
        }
    }

    public Batch(Insert insert) {
        this.insert = insert;
    }

    public Insert insert() {
        return insert;
    }

    /** Copies one row. A row of text ends with its newline. The tag may be null. */
    public void add(byte[] row, R tag) {
        if (takesTypedBinary()) {
            goOnAsJson();
        }
        add(row, 0, row.length, tag);
    }

    boolean takesTypedBinary() {
        return insert.mayBecomeJson() && jsonFrom == NEVER;
    }

    private void goOnAsJson() {
        jsonFrom = rows;
        if (rows > 0 && bytes() <= CONVERTED_BYTES_MAX) {
            Batch<R> converted = asJson(0, rows);
            bytes = converted.bytes;
            ends = converted.ends;
            jsonFrom = 0;
        }
    }

    /** These rows of {@link TypedRows}, without their tags. */
    Batch<R> asJson(int from, int to) {
        Batch<R> json = new Batch<>(insert.asJson());
        for (int row = from; row < to; row++) {
            json.add(copyOf(row), null);
        }
        return json;
    }

    private byte[] copyOf(int row) {
        return insert.mayBecomeJson() && row < jsonFrom ? insert.toJson(body(row, row + 1))
            : Arrays.copyOfRange(bytes, start(row), ends[row]);
    }

    /** For this row and those up to {@link #endOfFormat}. */
    Insert insertAt(int row) {
        return row < jsonFrom ? insert : insert.asJson();
    }

    /** How far one INSERT can go from the first of these rows. */
    int endOfFormat(int from, int to) {
        return from < jsonFrom ? Math.min(to, jsonFrom) : to;
    }

    /** Takes the row that was encoded, and leaves the encoder empty. An encoder that is empty adds no row. */
    public void add(RowBinary row, R tag) throws IOException {
        nextTag = tag;
        row.writeTo(asRow);
    }

    private void add(byte[] from, int offset, int length, R tag) {
        int at = bytes();
        if (bytes.length - at < length) {
            bytes = Arrays.copyOf(bytes, Math.max(Math.addExact(at, length), at + at / 2));
        }
        if (rows == ends.length) {
            ends = Arrays.copyOf(ends, rows * 2);
        }
        System.arraycopy(from, offset, bytes, at, length);
        if (tag != null) {
            while (tags.size() < rows) {
                tags.add(null);
            }
            tags.add(tag);
        }
        ends[rows++] = at + length;
    }

    public int rows() {
        return rows;
    }

    public int bytes() {
        return start(rows);
    }

    /** Drops the rows, and keeps their memory for the next ones. */
    public void clear() {
        rows = 0;
        jsonFrom = NEVER;
        tags.clear();
    }

    private int start(int row) {
        return row == 0 ? 0 : ends[row - 1];
    }

    /** The rows from one index to before the other. */
    ByteBuffer body(int from, int to) {
        return ByteBuffer.wrap(bytes, start(from), start(to) - start(from));
    }

    /** The same rows as a block, which is valid until the next call; null if they must travel as they are. */
    Block block(int from, int to) {
        if (to - from < Block.ROWS_MIN || to > jsonFrom || !insert.takesBlocks()) {
            return null;
        }
        block = block == null ? new Block(insert.table(), insert.columns(), insert.isWithDefaults()) : block;
        return block.take(bytes, row -> start(from + row), to - from) ? block : null;
    }

    Refusal<R> refusal(int row, ChxaException error) {
        return new Refusal<>(row, row < tags.size() ? tags.get(row) : null, copyOf(row), error);
    }

    /** The other rows, without their tags. The refusals are in the order of the rows. */
    Batch<R> without(List<Refusal<R>> refusals) {
        Batch<R> rest = new Batch<>(insert);
        int next = 0;
        for (int row = 0; row < rows; row++) {
            if (row == jsonFrom) {
                rest.jsonFrom = rest.rows;
            }
            if (next < refusals.size() && refusals.get(next).index == row) {
                next++;
            } else {
                rest.add(bytes, start(row), ends[row] - start(row), null);
            }
        }
        return rest;
    }
}
