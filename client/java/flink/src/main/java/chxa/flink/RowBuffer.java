// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.Batch;
import chxa.client.BatchWriter;
import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.TableSchema;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.function.Function;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.metrics.groups.SinkWriterMetricGroup;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * A subtask's rows that are not sent yet, and the table that they were made for.
 *
 * <p>The table is read before the first row of a batch, and again after the batch is staged. If its columns have
 * changed in between, the job fails, and Flink's restart makes those rows anew. If the records no longer fit the table,
 * an operator must act.
 *
 * @param <T> the records of the stream
 */
final class RowBuffer<T> {
    private static final Logger LOG = LoggerFactory.getLogger(RowBuffer.class);
    private static final int SHOWN_BYTES_MAX = 1000;
    /** Batches that follow each other faster need no read of their own: the one after them finds a change. */
    private static final long FRESH_NANOS = 1_000_000_000;

    final ChxaSink.Builder<T> options;
    private final ChxaClient client;
    private final SinkWriterMetricGroup metrics;
    private final Function<Exception, RuntimeException> needsRepair;
    private final KeptRecords<T> kept; // null: there is no handler to keep them for
    private final Set<String> checkedLayouts = new HashSet<>(); // nodes may differ
    private String definitionsQuery; // null: no layout was checked yet
    private TableSchema table; // null: it cannot be read
    private TableEncoder.Bound<T> encoder;
    private Batch<T> batch;
    private long freshUntil; // as of System.nanoTime()
    private long sent; // batches

    RowBuffer(ChxaSink.Builder<T> options, ChxaClient client, WriterInitContext context,
        Function<Exception, RuntimeException> needsRepair) throws ChxaException {
        // After a restart, an encoder would take the new types for those that it was written for.
        this.needsRepair = options.rows instanceof ByPosition ? SuppressRestartsException::new : needsRepair;
        this.options = options;
        this.client = client;
        metrics = context.metricGroup();
        kept = options.badRowHandler == null ? null : new KeptRecords<>(context.<T>createInputSerializer());
        bind(firstRead());
        freshUntil = System.nanoTime() + FRESH_NANOS;
    }

    private TableSchema firstRead() throws ChxaException {
        try {
            return TableSchema.read(client, options.databaseName, options.tableName);
        } catch (ChxaException e) {
            if (options.rows.needsTable() || e.isRetryable() || e.code() == ErrorCode.TARGET_NOT_FOUND
                || e.code() == ErrorCode.TARGET_UNSUPPORTED) {
                throw e;
            }
            LOG.warn("{}: cannot read the table, so nothing compares the rows with its types: {}", options.sinkName,
                e.getMessage());
            return null;
        }
    }

    private void bind(TableSchema now) {
        try {
            encoder = options.bind(options.rows, now);
        } catch (IllegalArgumentException e) {
            throw needsRepair.apply(e);
        }
        table = now;
        batch = new Batch<>(encoder.insert());
    }

    boolean isEmpty() {
        return batch.rows() == 0;
    }

    int rows() {
        return batch.rows();
    }

    long bytes() {
        return batch.bytes() + (kept == null ? 0 : kept.bytes());
    }

    long sentBatches() {
        return sent;
    }

    /** Before the first row of a batch. */
    void followTable() throws ChxaException {
        if (table == null || System.nanoTime() - freshUntil < 0) {
            return;
        }
        TableSchema now = table.readAgain(client);
        freshUntil = System.nanoTime() + FRESH_NANOS;
        if (!now.equals(table)) {
            LOG.info("{}: the table has changed: {}", options.sinkName, now);
            bind(now);
        }
    }

    /** If so, the next {@link #followTable} reads it again. */
    boolean hasTableChanged() throws ChxaException {
        boolean hasChanged = table != null && !table.equals(table.readNewest(client));
        freshUntil = System.nanoTime() + (hasChanged ? 0 : FRESH_NANOS);
        return hasChanged;
    }

    /** Says what does not fit, if a restart alone would not help against a changed table. */
    void requireFit(IOException error) {
        try {
            if (table != null) {
                options.bind(options.rows, table.readAgain(client));
            }
        } catch (IllegalArgumentException e) {
            e.addSuppressed(error);
            throw needsRepair.apply(e);
        } catch (ChxaException e) {
            error.addSuppressed(e);
        }
    }

    /** Returns why the record does not fit; null if it was added. */
    Exception add(T record, long version) throws IOException {
        try {
            encoder.add(record, version, batch, kept == null ? null : record);
            if (kept != null) {
                kept.add(record);
            }
            return null;
        } catch (IllegalArgumentException | ArithmeticException e) {
            return e;
        }
    }

    /** Skips a bad record, or fails the job. */
    void reject(T record, Exception reason) throws IOException {
        reject(options, metrics, record, reason, "");
    }

    /** The same for a record that may have no buffer. */
    static <T> void reject(ChxaSink.Builder<T> options, SinkWriterMetricGroup metrics, T record, Exception reason,
        String row) throws IOException {
        metrics.getNumRecordsSendErrorsCounter().inc();
        if (!options.skipsBadRows) {
            throw new IOException(options.insert() + ": " + reason.getMessage() + row, reason);
        }
        LOG.warn("{}: a row is left out: {}{}", options.sinkName, reason.getMessage(), row);
        if (options.badRowHandler != null) {
            options.badRowHandler.handle(record, reason);
        }
    }

    /** Stages the rows, and is empty then. */
    void send(BatchWriter writer, String label) throws IOException {
        List<Batch.Refusal<T>> refusals = writer.writeSkipping(batch, label,
            options.skipsBadRows ? Integer.MAX_VALUE : 0);
        if (!refusals.isEmpty()) {
            writer.checkReplicas(batch.insert());
        }
        writer.checkTable(batch.insert());
        checkSkippedNames();
        checkLayout(writer);
        for (Batch.Refusal<T> refusal : refusals) {
            reject(options, metrics, refusal.tag(), refusal.error(), shown(refusal.row()));
        }
        metrics.getNumRecordsSendCounter().inc(batch.rows() - refusals.size());
        sent++;
        if (options.tableOf == null) {
            batch.clear();
        } else {
            batch = new Batch<>(batch.insert()); // or each table would keep the memory of its largest batch
        }
        if (kept != null) {
            kept.clear();
        }
    }

    /** A column that was added while the rows waited would have got its values from a direct INSERT. */
    private void checkSkippedNames() throws IOException {
        Set<String> skipped = encoder.takeSkippedNames();
        TableSchema now = skipped.isEmpty() ? null : table.readNewest(client);
        for (String name : skipped) {
            if (now.accepts(name)) {
                throw new IOException(table.name() + " has got the column " + name + ", and rows were made without "
                    + "its values. A restart makes them again");
            }
        }
    }

    /** The table may have been replaced since the job was planned, or got a view. The job restarts until it fits. */
    private void checkLayout(BatchWriter writer) throws IOException {
        if (options.updates == null) {
            return;
        }
        String layout = writer.layout(table) + (definitionsQuery == null ? "" : writer.query(definitionsQuery));
        if (checkedLayouts.contains(layout)) {
            return;
        }
        TableSchema now = TableSchema.read(client, options.databaseName, options.tableName);
        try {
            definitionsQuery = options.updates.check(client, now, options);
        } catch (IllegalArgumentException e) {
            throw new IOException(e.getMessage(), e);
        }
        checkedLayouts.add(layout);
    }

    /** The row for a message, if it is text. */
    private String shown(byte[] row) {
        return options.rows instanceof ByPosition && options.format.startsWith("RowBinary") ? ""
            : ". The row: " + new String(row, 0, Math.min(row.length, SHOWN_BYTES_MAX), StandardCharsets.UTF_8).strip();
    }
}
