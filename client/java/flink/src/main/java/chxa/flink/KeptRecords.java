// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import java.io.IOException;
import java.io.OutputStream;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.core.memory.DataOutputViewStreamWrapper;

/**
 * Estimates the memory of the records that a batch keeps for a {@link BadRowHandler}. Now and then it measures one with
 * the stream's serializer, and the next ones count as much.
 *
 * @param <T> the records of the stream
 */
final class KeptRecords<T> {
    /** An object's header, and the batch's reference to it. */
    private static final int OVERHEAD_BYTES = 32;
    /** For a record that its serializer refuses. Within a chain, Flink may never have asked it to. */
    private static final int GUESSED_BYTES = 1024;
    private static final int UNMEASURED_RECORDS_MAX = 128;
    private static final int UNMEASURED_BYTES_MAX = 256 << 10;

    private final TypeSerializer<T> serializer;
    private long bytes;
    private long recordBytes;
    private long largestBytes;
    private long unmeasured; // so many of the next records

    KeptRecords(TypeSerializer<T> serializer) {
        this.serializer = serializer;
    }

    void add(T record) {
        if (unmeasured-- == 0) {
            recordBytes = OVERHEAD_BYTES + measure(record);
            largestBytes = Math.max(largestBytes, recordBytes);
            // Large and small records may take turns. So the gap is random, and does not depend on this one's size.
            unmeasured = ThreadLocalRandom.current()
                .nextLong(1 + Math.min(UNMEASURED_RECORDS_MAX, UNMEASURED_BYTES_MAX / largestBytes));
        }
        bytes += recordBytes;
    }

    private int measure(T record) {
        DataOutputViewStreamWrapper counter = new DataOutputViewStreamWrapper(OutputStream.nullOutputStream());
        try {
            serializer.serialize(record, counter);
            return counter.size();
        } catch (IOException | RuntimeException e) {
            return GUESSED_BYTES;
        }
    }

    long bytes() {
        return bytes;
    }

    void clear() {
        bytes = 0;
    }
}
