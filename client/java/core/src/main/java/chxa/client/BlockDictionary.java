// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import static chxa.client.BinaryValues.require;

import java.io.IOException;
import java.util.Arrays;
import java.util.concurrent.ThreadLocalRandom;

/**
 * The values of a LowCardinality in a {@link Block}: each key once, and an index for each value. The keys stay in the
 * rows. Index 0 is NULL, or else the type's zero. The arrays are kept from one block to the next.
 */
final class BlockDictionary {
    /** Stands before the data of a column, once for each LowCardinality in its type. */
    static final long VERSION = 1;
    /** The keys follow, and replace those of any earlier block. The lowest byte is log2 of an index's width. */
    private static final long HAS_OWN_KEYS = 0x600;
    private static final int FIRST_SIZE = 16;

    private final int zeroBytes;
    /** Random, so that no data can make all keys collide. The order of the keys does not depend on it. */
    private final long multiplier = ThreadLocalRandom.current().nextLong() | 1;
    private int[] starts = new int[FIRST_SIZE]; // by index
    private int[] ends = new int[FIRST_SIZE];
    private char[] slots = new char[2 * FIRST_SIZE]; // indexes by their keys' hashes; 0: free
    private char[] indexes = new char[FIRST_SIZE];
    private int keys;
    private long keyBytes;
    private int values;

    /** @param zeroBytes the length of the type's zero */
    BlockDictionary(int zeroBytes) {
        this.zeroBytes = zeroBytes;
    }

    void clear() {
        Arrays.fill(slots, (char) 0);
        keys = 1;
        keyBytes = zeroBytes;
        values = 0;
    }

    /** @throws IllegalArgumentException if there are so many keys that they would take much memory, and save nothing */
    void add(byte[] rows, int start, int end) {
        int slot = slotOf(rows, start, end);
        addIndex(slots[slot] != 0 ? slots[slot] : addKey(rows, start, end, slot));
    }

    void addZero() {
        addIndex(0);
    }

    private void addIndex(int index) {
        if (values == indexes.length) {
            indexes = Arrays.copyOf(indexes, values + values / 2);
        }
        indexes[values++] = (char) index;
    }

    private int addKey(byte[] rows, int start, int end, int slot) {
        require(keys <= Character.MAX_VALUE);
        starts[keys] = start;
        ends[keys] = end;
        keyBytes += end - start;
        slots[slot] = (char) keys++;
        if (keys == starts.length && keys <= Character.MAX_VALUE) {
            starts = Arrays.copyOf(starts, 2 * keys);
            ends = Arrays.copyOf(ends, 2 * keys);
            slots = new char[4 * keys];
            for (int key = 1; key < keys; key++) {
                slots[slotOf(rows, starts[key], ends[key])] = (char) key;
            }
        }
        return keys - 1;
    }

    /** The slot that has this key, or the free one for it. */
    private int slotOf(byte[] rows, int start, int end) {
        long hash = 0;
        int at = start;
        for (; at <= end - Long.BYTES; at += Long.BYTES) {
            hash = mix(hash, (long) BlockOutput.LONGS.get(rows, at));
        }
        long rest = 0;
        for (; at < end; at++) {
            rest = rest << Byte.SIZE | rows[at] & 0xff;
        }
        for (int slot = (int) mix(hash, rest);; slot++) {
            int key = slots[slot & slots.length - 1];
            if (key == 0 || Arrays.equals(rows, starts[key], ends[key], rows, start, end)) {
                return slot & slots.length - 1;
            }
        }
    }

    private long mix(long hash, long word) {
        return Long.reverseBytes((hash ^ word) * multiplier);
    }

    private int indexBytes() {
        return keys <= 1 << Byte.SIZE ? 1 : 2;
    }

    /** Without values, as within empty arrays, there are no bytes at all. */
    long length() {
        return values == 0 ? 0 : 3L * Long.BYTES + keyBytes + (long) values * indexBytes();
    }

    void write(byte[] rows, BlockOutput out) throws IOException {
        if (values == 0) {
            return;
        }
        int width = indexBytes();
        out.int64(HAS_OWN_KEYS | width - 1);
        out.int64(keys);
        out.zeros(zeroBytes);
        for (int key = 1; key < keys; key++) {
            out.put(rows, starts[key], ends[key] - starts[key]);
        }
        out.int64(values);
        for (int i = 0; i < values; i++) {
            out.number(indexes[i], width);
        }
    }
}
