// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.Batch;
import chxa.client.Insert;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.stream.Collectors;
import org.apache.kafka.connect.errors.DataException;
import org.apache.kafka.connect.sink.SinkRecord;

/** The rows of one transaction, and the tables that they were made for. Use by one thread at a time. */
final class Rows {
    /** Whether a row has its record as its tag. A record that the connector itself refuses is always kept. */
    final boolean hasRecords;
    /** By the topic that names them. A table is null if it is missing, and its records are skipped. */
    final Map<String, Table> tables = new HashMap<>();
    final Map<Insert, Batch<SinkRecord>> batches = new LinkedHashMap<>();
    final SortedMap<SinkRecord, Exception> bad = new TreeMap<>(
        Comparator.comparingLong(SinkRecord::originalKafkaOffset));
    private long firstOffset;
    private Position end;
    private int records;
    private int skipped;
    private long badBytes;

    Rows(boolean hasRecords) {
        this.hasRecords = hasRecords;
    }

    /** Takes the partition's next record. It must lack neither its table nor that one's targets. */
    void add(SinkRecord record, String topic) {
        Table table = tables.get(topic);
        try {
            if (table == null || !encode(record, table)) {
                skipped++;
            }
        } catch (DataException e) {
            bad.put(record, e);
            badBytes += HeapSize.of(record) + HeapSize.EXCEPTION;
        }
        if (records++ == 0) {
            firstOffset = record.originalKafkaOffset();
        }
        end = Position.after(record);
    }

    /** False: the record has no row. */
    private boolean encode(SinkRecord record, Table table) {
        if (record.value() == null) {
            table.checkTombstone(record);
            return false;
        }
        Batch<SinkRecord> batch = batches.computeIfAbsent(table.insert(record, batches.keySet()), Batch::new);
        return table.add(record, batch, hasRecords ? record : null);
    }

    /** Whether the record needs a table that {@link #tables} lacks. */
    boolean lacksTable(SinkRecord record, String topic) {
        return (record.value() != null || record.key() != null) && !tables.containsKey(topic);
    }

    /** Whether {@link Tables#findReplacing} must come first. */
    boolean lacksTargets(SinkRecord record, String topic) {
        Table table = tables.get(topic);
        return table != null && table.replacing == null && table.isDelete(record);
    }

    /** Whether auto.evolve must add columns to its table first. */
    boolean lacksColumns(SinkRecord record, String topic) {
        Table table = tables.get(topic);
        return table != null && !table.missingColumns(record).isEmpty();
    }

    /** Each table that has got a record, once. */
    Iterable<Table> usedTables() {
        return tables.values().stream().filter(Objects::nonNull).collect(Collectors.toSet());
    }

    long firstOffset() {
        return firstOffset;
    }

    Position end() {
        return end;
    }

    /** Also those that are bad or skipped. */
    int records() {
        return records;
    }

    int skipped() {
        return skipped;
    }

    /** An estimate, without the records that are tags. */
    long heapBytes() {
        long bytes = badBytes;
        for (Batch<SinkRecord> batch : batches.values()) {
            bytes += HeapSize.of(batch);
        }
        return bytes;
    }
}
