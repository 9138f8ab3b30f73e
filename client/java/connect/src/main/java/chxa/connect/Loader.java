// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.Batch;
import chxa.client.BatchWriter;
import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Json;
import chxa.client.Transaction;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.errors.DataException;
import org.apache.kafka.connect.sink.ErrantRecordReporter;
import org.apache.kafka.connect.sink.SinkRecord;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Commits records of one partition, and the position after them, in one transaction. Thread-safe. */
final class Loader {
    private static final Logger LOG = LoggerFactory.getLogger(Loader.class);
    private static final int ATTEMPTS_MAX = 3;
    private static final long UNDECIDED_MS_MAX = 300_000;
    private static final long CLUSTER_CHECK_MS = 10_000;
    private static final int NO_SUCH_COLUMN = 16;

    final Tables tables;
    private final Options options;
    private final ChxaClient client;
    private final ErrantRecordReporter reporter; // null: no dead letter queue
    private final Metrics metrics;
    private final AtomicLong clusterCheckAtMs = new AtomicLong();

    /** A record does not fit, and may not be left out. Nothing was committed. */
    static final class BadRecord extends DataException {
        private static final long serialVersionUID = 1;

        final long offset;

        BadRecord(SinkRecord record, Exception reason) {
            super(place(record) + ": " + reason.getMessage(), reason);
            offset = record.originalKafkaOffset();
        }
    }

    /** Rows without their records cannot be committed as they are. Nothing was committed. */
    static final class NeedsRecords extends IOException {
        private static final long serialVersionUID = 1;

        NeedsRecords(Exception reason) {
            super(reason.getMessage(), reason);
        }
    }

    /** A table has got columns for new fields, so the rows must be made again. Nothing was staged. */
    private static final class Evolved extends IOException {
        private static final long serialVersionUID = 1;

        Evolved(String topic) {
            super("the table of " + topic + " has needed new columns");
        }
    }

    /** The result of a transaction. */
    static final class Committed {
        final Position position;
        /** Whether ClickHouse has refused a row. */
        final boolean hadRefusals;

        Committed(Position position, boolean hadRefusals) {
            this.position = position;
            this.hadRefusals = hadRefusals;
        }
    }

    Loader(Options options, ChxaClient client, ErrantRecordReporter reporter, Metrics metrics) {
        this.options = options;
        this.client = client;
        this.reporter = reporter;
        this.metrics = metrics;
        tables = new Tables(options, client);
    }

    boolean reportsErrors() {
        return reporter != null;
    }

    /** Fails if the nodes do not share a store, or do not let our user in. */
    void checkNodes() throws ChxaException {
        client.requireOneCluster();
        client.query("SELECT 1");
        clusterCheckAtMs.set(Clock.nowMs() + CLUSTER_CHECK_MS);
    }

    /** Before a partition is read: fails without its table, if that is known before the first record. */
    void check(String topic) throws ChxaException {
        long checkAtMs = clusterCheckAtMs.get();
        // A node may have been down at the start.
        if (Clock.nowMs() >= checkAtMs && clusterCheckAtMs.compareAndSet(checkAtMs, Clock.nowMs() + CLUSTER_CHECK_MS)) {
            client.requireOneCluster();
        }
        if (!options.routesByTransformedTopic || !options.hasTransforms) {
            tables.of(topic);
        }
    }

    /**
     * @param early the rows of the records before these; null: there are none
     * @param reported offsets of the dead letters that earlier attempts have sent; new ones are added
     * @throws IOException the records may or may not be committed
     */
    Committed commit(Sink sink, Rows early, List<SinkRecord> records, Set<Long> reported) throws IOException {
        for (int attempts = 1;; attempts++) {
            Rows rows = early == null ? new Rows(true) : early;
            try (BatchWriter writer = sink.writer().quorum(options.quorum).gzip(options.gzip)) {
                return new Attempt(rows, reported).run(records, sink, writer);
            } catch (Evolved e) {
                if (!rows.hasRecords) {
                    throw new NeedsRecords(e);
                }
                if (attempts >= ATTEMPTS_MAX) {
                    throw e;
                }
            } catch (ChxaException e) {
                // An ALTER ON CLUSTER waits for one replica of each shard, so the Distributed table can be ahead.
                if (options.newColumnTypes != null && e.clickHouseCode() == NO_SUCH_COLUMN) {
                    rows.usedTables().forEach(tables::forget);
                    throw new IOException("a replica has yet to get a new column: " + e.getMessage(), e);
                }
                boolean hasChanged = e.code() == ErrorCode.SCHEMA_CHANGED || e.code() == ErrorCode.TARGET_NOT_FOUND;
                if (hasChanged) {
                    rows.usedTables().forEach(tables::forget);
                }
                if (!rows.hasRecords && e.isOutcomeKnown() && (hasChanged || e.mayBeAboutRows())) {
                    throw new NeedsRecords(e);
                }
                if (!hasChanged || !e.isOutcomeKnown() || attempts == ATTEMPTS_MAX) {
                    throw e;
                }
            }
        }
    }

    private static String place(SinkRecord record) {
        return "the record at offset " + record.originalKafkaOffset() + " of " + record.originalTopic() + "-"
            + record.originalKafkaPartition();
    }

    /** One transaction. */
    private final class Attempt {
        private final Rows rows;
        private final Set<Long> reported;
        private final boolean goesOn = reporter != null || options.skipsBadRecords; // after a bad record
        private final Map<SinkRecord, Exception> bad;
        private boolean hadRefusals;
        private long bytes;

        Attempt(Rows rows, Set<Long> reported) {
            this.rows = rows;
            this.reported = reported;
            bad = rows.bad;
        }

        Committed run(List<SinkRecord> records, Sink sink, BatchWriter writer) throws IOException {
            long startMs = Clock.nowMs();
            for (int i = 0; i < records.size() && (goesOn || bad.isEmpty()); i++) {
                encode(records.get(i), records);
            }
            if (!rows.hasRecords && !bad.isEmpty() && !(goesOn && options.toleratesErrors)) {
                throw new NeedsRecords(bad.values().iterator().next()); // to commit those before the bad one
            }
            stage(writer);
            reportDeadLetters();
            sink.checkOutcome(publish(writer.end(), rows.end()));
            metrics.inserted.add(rows.records() - bad.size() - rows.skipped());
            metrics.insertedBytes.add(bytes);
            metrics.failed.add(bad.size());
            metrics.skipped.add(rows.skipped());
            metrics.commits.increment();
            metrics.commitMs.add(Clock.nowMs() - startMs);
            return new Committed(rows.end(), hadRefusals);
        }

        private void encode(SinkRecord record, List<SinkRecord> all) throws IOException {
            String topic = tables.topic(record);
            if (rows.lacksTable(record, topic)) {
                rows.tables.put(topic, tables.of(topic));
            }
            if (rows.lacksColumns(record, topic)) {
                tables.addColumns(topic, all);
                throw new Evolved(topic);
            }
            if (rows.lacksTargets(record, topic)) {
                tables.findReplacing(topic, rows.tables.get(topic));
            }
            try {
                rows.add(record, topic);
            } catch (ConnectException e) {
                throw new BadRecord(record, e); // whatever errors.tolerance says: a mirror would be wrong without it
            }
        }

        private void write(Batch<SinkRecord> batch, BatchWriter writer, String label) throws ChxaException {
            long staged = batch.rows();
            if (!rows.hasRecords) {
                writer.write(batch, label);
            } else if (goesOn || bad.isEmpty()) {
                for (Batch.Refusal<SinkRecord> row : writer.writeSkipping(batch, label, goesOn ? batch.rows() : 0)) {
                    bad.put(row.tag(), new DataException(row.error().getMessage(), row.error()));
                    staged--;
                    hadRefusals = true;
                }
            }
            bytes += batch.bytes() * staged / Math.max(1, batch.rows()); // a refused row counts as an average one
        }

        /** Afterwards, both the rows and the verdicts on bad records are known to be for the tables as they are. */
        private void stage(BatchWriter writer) throws IOException {
            String label = Long.toString(rows.firstOffset());
            for (Batch<SinkRecord> batch : rows.batches.values()) {
                write(batch, writer, label);
            }
            writer.begin(label); // the position moves even without a row
            for (Table table : rows.usedTables()) {
                if (options.skipsUnknownFields || !bad.isEmpty()) {
                    writer.checkReplicas(table.wholeTable);
                }
                writer.checkTable(table.wholeTable);
            }
            for (Map.Entry<String, Table> used : rows.tables.entrySet()) {
                if (options.debezium && used.getValue() != null) {
                    tables.checkLayout(used.getKey(), used.getValue(), writer);
                }
            }
        }

        /** They are in their topic before the commit moves on from them. */
        private void reportDeadLetters() throws InterruptedIOException {
            List<Future<Void>> sent = new ArrayList<>();
            bad.forEach((record, reason) -> {
                if (!goesOn) {
                    throw new BadRecord(record, reason);
                }
                if (reporter == null) {
                    LOG.warn("{}: skipping {}: {}", options.name, place(record), reason.getMessage());
                } else if (!reported.contains(record.originalKafkaOffset())) {
                    sent.add(report(record, reason));
                }
            });
            try {
                for (Future<Void> letter : sent) {
                    letter.get();
                }
            } catch (ExecutionException e) {
                throw new ConnectException("cannot write to the dead letter queue: " + e.getCause(), e);
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
                throw new InterruptedIOException("interrupted");
            }
            bad.keySet().forEach(record -> reported.add(record.originalKafkaOffset()));
        }

        private Future<Void> report(SinkRecord record, Exception reason) {
            try {
                return reporter.report(record, reason);
            } catch (ConnectException e) {
                throw new BadRecord(record, reason); // errors.tolerance=none
            }
        }

        /**
         * A commit that is decided finishes without us. One that still makes its rows durable would be fenced by the
         * partition's recovery, and on a slow disk no commit would ever succeed.
         */
        private Json decide(Transaction transaction, Position position) throws ChxaException {
            long endMs = Clock.nowMs() + UNDECIDED_MS_MAX;
            while (true) {
                try {
                    return transaction.commit(position.meta());
                } catch (ChxaException e) {
                    boolean isUndecided = e.code() == ErrorCode.PENDING
                        && "Initialized".equals(e.answer().text("state"));
                    if (!isUndecided || Clock.nowMs() > endMs || Thread.currentThread().isInterrupted()) {
                        throw e;
                    }
                }
            }
        }

        private Json publish(Transaction transaction, Position position) throws ChxaException {
            try {
                return decide(transaction, position);
            } catch (ChxaException e) {
                // In all other cases the partition's recovery ends the transaction.
                if (e.isOutcomeKnown() && !e.isRetryable()) {
                    try {
                        transaction.rollback();
                    } catch (ChxaException again) {
                        e.addSuppressed(again);
                    }
                }
                throw e;
            }
        }
    }
}
