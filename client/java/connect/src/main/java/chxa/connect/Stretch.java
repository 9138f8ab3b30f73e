// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import java.util.ArrayList;
import java.util.List;
import org.apache.kafka.connect.sink.SinkRecord;

/**
 * Consecutive records of a partition that wait for their commit.
 *
 * <p>A few records wait as they are. Many wait as their rows, which take about a tenth of the memory. Such rows get one
 * attempt: if it turns out to need their records, the partition reads them from Kafka again.
 *
 * <p>Its partition's lock guards it. After {@link #seal}, the rows belong to a job.
 */
final class Stretch {
    private final Rows rows = new Rows(false); // of the first records
    private final List<SinkRecord> records = new ArrayList<>(); // the others
    private int encoded; // records in rows
    private long rowBytes;
    private long recordBytes;
    private boolean isSealed;
    private boolean hasFailed; // to encode the first of its records

    void add(SinkRecord record, Tables tables, int encodedMax) {
        if (encoded == 0 || !records.isEmpty() || !encode(record, tables, encodedMax)) {
            records.add(record);
            recordBytes += HeapSize.of(record);
        }
    }

    /** Replaces its records with their rows, and from then on those that are added. */
    void shrink(Tables tables, int encodedMax) {
        int count = 0;
        while (!isSealed && count < records.size() && encode(records.get(count), tables, encodedMax)) {
            count++;
        }
        remove(records.subList(0, count));
    }

    /** False: this is left to a job, which may wait for the network, and may fail. */
    private boolean encode(SinkRecord record, Tables tables, int encodedMax) {
        if (hasFailed || encoded >= encodedMax) {
            return false;
        }
        String topic = tables.topic(record);
        try {
            if (rows.lacksTable(record, topic) && rows.tables.computeIfAbsent(topic, tables::ifKnown) == null) {
                return false;
            }
            if (rows.lacksColumns(record, topic) || rows.lacksTargets(record, topic)) {
                return false;
            }
            rows.add(record, topic);
        } catch (RuntimeException e) {
            hasFailed = true;
            return false; // the job tries again, and reports it
        }
        encoded++;
        rowBytes = rows.heapBytes();
        return true;
    }

    /** Takes no more records. Returns those that follow {@link #rows} in a transaction of this size. */
    List<SinkRecord> seal(int sizeMax) {
        isSealed = true;
        return new ArrayList<>(records.subList(0, Math.max(0, Math.min(records.size(), sizeMax - encoded))));
    }

    boolean isSealed() {
        return isSealed;
    }

    /** Null: it has all its records. */
    Rows rows() {
        return encoded == 0 ? null : rows;
    }

    /** Drops the rows, and so many records after them. */
    void dropFirst(int count) {
        rows.batches.clear();
        encoded = 0;
        rowBytes = 0;
        remove(records.subList(0, count));
    }

    /** Keeps only so many records. */
    void keep(int count) {
        remove(records.subList(count, records.size()));
    }

    private void remove(List<SinkRecord> some) {
        recordBytes -= some.size() == records.size() ? recordBytes : some.stream().mapToLong(HeapSize::of).sum();
        some.clear();
    }

    int size() {
        return encoded + records.size();
    }

    long bytes() {
        return rowBytes + recordBytes;
    }
}
