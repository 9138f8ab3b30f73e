// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import java.io.IOException;
import java.util.Collection;
import java.util.Collections;
import java.util.Comparator;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.Function;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.util.FlinkRuntimeException;

/**
 * A subtask's {@link RowBuffer} for each table. They share the memory of one.
 *
 * <p>A sink with one table reads it at the start. A sink with {@code tableOf} reads each table at its first record.
 *
 * @param <T> the records of the stream
 */
final class RowBuffers<T> {
    private static final int BYTES_MIN = 1 << 20;
    private static final int BYTES_MAX = 256 << 20;

    /** Null: the sink chooses a table for each record. */
    final RowBuffer<T> sole;
    private final ChxaSink.Builder<T> options;
    private final ChxaClient client;
    private final WriterInitContext context;
    private final Function<Exception, RuntimeException> needsRepair;
    private final Map<String, RowBuffer<T>> byTable = new LinkedHashMap<>();
    private final int bytesMax;
    private RowBuffer<T> last; // the one that was asked for last; null: none
    private long otherBytes; // in all but that one

    RowBuffers(ChxaSink.Builder<T> options, ChxaClient client, WriterInitContext context,
        Function<Exception, RuntimeException> needsRepair) throws ChxaException {
        this.options = options;
        this.client = client;
        this.context = context;
        this.needsRepair = needsRepair;
        bytesMax = Math.max(BYTES_MIN, Math.min(options.replayBytes, BYTES_MAX));
        sole = options.tableOf == null ? open(options) : null;
        last = sole;
    }

    private RowBuffer<T> open(ChxaSink.Builder<T> ofTable) throws ChxaException {
        RowBuffer<T> buffer = new RowBuffer<>(ofTable, client, context, needsRepair);
        byTable.put(ofTable.tableName, buffer);
        return buffer;
    }

    /** The buffer to add this record to. Null: it has no table, and was skipped as a bad row. */
    RowBuffer<T> of(T record) throws IOException {
        if (sole != null) {
            return sole;
        }
        String table = tableOf(record);
        RowBuffer<T> buffer = byTable.get(table);
        if (buffer == null) {
            buffer = openFor(record, table);
        }
        if (buffer != null && buffer != last) {
            otherBytes += (last == null ? 0 : last.bytes()) - buffer.bytes();
            last = buffer;
        }
        return buffer;
    }

    private String tableOf(T record) {
        try {
            return options.tableOf.getKey(record);
        } catch (Exception e) {
            throw new FlinkRuntimeException("tableOf has failed", e);
        }
    }

    /** Asks again for each record of a missing table, because it may have been created a moment ago. */
    private RowBuffer<T> openFor(T record, String table) throws IOException {
        Exception reason;
        if (table == null || table.isEmpty()) {
            reason = new IllegalArgumentException("tableOf names no table for a record");
        } else {
            try {
                return open(options.forTable(table));
            } catch (ChxaException e) {
                if (e.code() != ErrorCode.TARGET_NOT_FOUND) {
                    throw e;
                }
                reason = e;
            }
        }
        RowBuffer.reject(options, context.metricGroup(), record, reason, "");
        return null;
    }

    Collection<RowBuffer<T>> all() {
        return byTable.values();
    }

    /** After a record was added: the buffer that must be sent now; null: none. */
    RowBuffer<T> full() {
        if (last.rows() >= options.batchRows) {
            return last;
        }
        return otherBytes + last.bytes() < bytesMax ? null
            : Collections.max(all(), Comparator.comparingLong(RowBuffer::bytes));
    }

    /** After buffers were sent. */
    void recount() {
        otherBytes = all().stream().filter(buffer -> buffer != last).mapToLong(RowBuffer::bytes).sum();
    }
}
