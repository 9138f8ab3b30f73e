// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import java.io.IOException;
import java.io.OutputStream;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.VarHandle;
import java.nio.ByteOrder;

/** Collects the many small values of a {@link Block} into few writes. Unlike the JDK's buffers, it takes no lock. */
final class BlockOutput {
    static final VarHandle LONGS = MethodHandles.byteArrayViewVarHandle(long[].class, ByteOrder.LITTLE_ENDIAN);
    private static final int BUFFER_BYTES_MAX = 128 << 10;

    private final OutputStream to;
    private final byte[] buffer;
    private final int start;
    private int used;
    private long flushed;

    BlockOutput(OutputStream to, long expectedBytes) {
        this.to = to;
        buffer = new byte[(int) Math.min(expectedBytes + Long.BYTES, BUFFER_BYTES_MAX)];
        start = 0;
    }

    /** Keeps its bytes in this array, which must have room for them, until {@link #moveTo}. */
    BlockOutput(byte[] buffer, int start) {
        to = null;
        this.buffer = buffer;
        this.start = start;
        used = start;
    }

    void moveTo(BlockOutput other) throws IOException {
        other.put(buffer, start, used - start);
    }

    void put(byte[] from, int at, int n) throws IOException {
        if (n <= Long.BYTES && at <= from.length - Long.BYTES) {
            number((long) LONGS.get(from, at), n);
            return;
        }
        if (n > buffer.length - used) {
            flush();
        }
        if (n > buffer.length) {
            to.write(from, at, n);
            flushed += n;
        } else {
            System.arraycopy(from, at, buffer, used, n);
            used += n;
        }
    }

    /** Its lowest n bytes. It needs room for eight. */
    void number(long value, int n) throws IOException {
        if (used > buffer.length - Long.BYTES) {
            flush();
        }
        LONGS.set(buffer, used, value);
        used += n;
    }

    void int64(long value) throws IOException {
        number(value, Long.BYTES);
    }

    void zeros(int n) throws IOException {
        for (int left = n; left > 0; left -= Long.BYTES) {
            number(0, Math.min(left, Long.BYTES));
        }
    }

    /** Returns how many bytes were written in all. */
    long flush() throws IOException {
        to.write(buffer, 0, used);
        flushed += used;
        used = 0;
        return flushed;
    }
}
