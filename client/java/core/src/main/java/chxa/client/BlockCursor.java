// SPDX-License-Identifier: Apache-2.0
package chxa.client;

import static chxa.client.BinaryValues.require;

/** A place in rows of RowBinary. Its methods throw IllegalArgumentException for what {@link RowBinary} never writes. */
final class BlockCursor {
    byte[] bytes;
    int at;
    int end;

    /** Returns where these bytes begin. */
    int skip(int n) {
        require(n <= end - at);
        at += n;
        return at - n;
    }

    boolean flag() {
        byte flag = bytes[skip(1)];
        require((flag & ~1) == 0);
        return flag == 1;
    }

    /** The length of a string or an array. Equal values must have equal bytes, so it must be in its shortest form. */
    int size() {
        int next = bytes[skip(1)];
        int size = next & 0x7f;
        for (int shift = 7; next < 0; shift += 7) {
            next = bytes[skip(1)];
            require(next != 0 && shift < 28);
            size |= (next & 0x7f) << shift;
        }
        return size;
    }
}
