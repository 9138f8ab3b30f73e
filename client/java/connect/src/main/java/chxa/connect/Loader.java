// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.Batch;
import chxa.client.BatchWriter;
import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Insert;
import chxa.client.JsonRow;
import chxa.client.Transaction;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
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

    private final Options options;
    private final ChxaClient client;
    private final ErrantRecordReporter reporter; // null: no dead letter queue
    private final Metrics metrics;
    private final Tables tables;
    private final AtomicLong clusterCheckAtMs = new AtomicLong();

    /** A record does not fit, and may not be left out. Nothing was committed. */
    static final class BadRecord extends DataException {
        private static final long serialVersionUID = 1;

        /** Its place among the records. */
        final int index;

        BadRecord(int index, SinkRecord record, Exception reason) {
            super(place(record) + ": " + reason.getMessage(), reason);
            this.index = index;
        }
    }

    Loader(Options options, ChxaClient client, ErrantRecordReporter reporter, Metrics metrics) {
        this.options = options;
        this.client = client;
        this.reporter = reporter;
        this.metrics = metrics;
        tables = new Tables(options, client);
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
     * Returns the position that was committed.
     *
     * @param reported offsets of the dead letters that earlier attempts have sent; new ones are added
     * @throws IOException the records may or may not be committed
     */
    Position commit(Sink sink, List<SinkRecord> records, Set<Long> reported) throws IOException {
        for (int attempts = 1;; attempts++) {
            Attempt attempt = new Attempt(records, reported);
            try (BatchWriter writer = sink.writer().quorum(options.quorum).gzip(options.gzip)) {
                return attempt.run(writer);
            } catch (ChxaException e) {
                boolean hasChanged = e.code() == ErrorCode.SCHEMA_CHANGED || e.code() == ErrorCode.TARGET_NOT_FOUND;
                if (hasChanged) {
                    attempt.encoders.keySet().forEach(tables::forget);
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
        private final List<SinkRecord> records;
        private final Set<Long> reported;
        private final boolean goesOn = reporter != null || options.skipsBadRecords; // after a bad record
        private final Map<String, Table> byTopic = new HashMap<>();
        private final Map<Table, JsonRow> encoders = new HashMap<>();
        private final Map<String, LiveRows> live = new HashMap<>(); // by topic
        private final Map<Insert, Batch<Integer>> batches = new LinkedHashMap<>(); // a row's tag is its record's index
        private final SortedMap<Integer, Exception> bad = new TreeMap<>(); // by index
        private int skipped;
        private long bytes;

        Attempt(List<SinkRecord> records, Set<Long> reported) {
            this.records = records;
            this.reported = reported;
        }

        Position run(BatchWriter writer) throws IOException {
            long startMs = Clock.nowMs();
            for (int i = 0; i < records.size() && (goesOn || bad.isEmpty()); i++) {
                encode(i);
            }
            stage(writer);
            reportDeadLetters();
            Position position = Position.after(records.get(records.size() - 1));
            publish(writer.end(), position);
            metrics.inserted.add(records.size() - bad.size() - skipped);
            metrics.insertedBytes.add(bytes);
            metrics.failed.add(bad.size());
            metrics.skipped.add(skipped);
            metrics.commits.increment();
            metrics.commitMs.add(Clock.nowMs() - startMs);
            return position;
        }

        private void encode(int index) throws ChxaException {
            SinkRecord record = records.get(index);
            Table table = record.value() == null ? null : table(tables.topic(record));
            if (table == null) {
                skipped++;
                return;
            }
            JsonRow json = encoders.computeIfAbsent(table, key -> new JsonRow(key.schema));
            Batch<Integer> batch = batches.computeIfAbsent(table.insert(record), Batch::new);
            try {
                byte[] row = table.row(record, json, live.computeIfAbsent(record.topic(), topic -> new LiveRows()));
                if (row == null) {
                    skipped++;
                } else {
                    batch.add(row, index);
                    bytes += row.length;
                }
            } catch (DataException e) {
                bad.put(index, e);
            }
        }

        private Table table(String topic) throws ChxaException {
            if (!byTopic.containsKey(topic)) {
                byTopic.put(topic, tables.of(topic));
            }
            return byTopic.get(topic);
        }

        /** Afterwards, both the rows and the verdicts on bad records are known to be for the tables as they are. */
        private void stage(BatchWriter writer) throws IOException {
            String label = Long.toString(records.get(0).originalKafkaOffset());
            for (Batch<Integer> batch : batches.values()) {
                if (goesOn || bad.isEmpty()) {
                    for (Batch.Refusal<Integer> row : writer.writeSkipping(batch, label, goesOn ? batch.rows() : 0)) {
                        bad.put(row.tag(), new DataException(row.error().getMessage(), row.error()));
                        bytes -= row.row().length;
                    }
                }
            }
            writer.begin(label); // the position moves even without a row
            for (Table table : encoders.keySet()) {
                if (options.skipsUnknownFields || !bad.isEmpty()) {
                    writer.checkReplicas(table.wholeTable);
                }
                writer.checkTable(table.wholeTable);
            }
            for (Map.Entry<String, Table> used : byTopic.entrySet()) {
                if (options.debezium && used.getValue() != null) {
                    tables.checkLayout(used.getKey(), used.getValue(), writer);
                }
            }
        }

        /** They are in their topic before the commit moves on from them. */
        private void reportDeadLetters() throws InterruptedIOException {
            List<Future<Void>> sent = new ArrayList<>();
            bad.forEach((index, reason) -> {
                SinkRecord record = records.get(index);
                if (!goesOn) {
                    throw new BadRecord(index, record, reason);
                }
                if (reporter == null) {
                    LOG.warn("{}: skipping {}: {}", options.name, place(record), reason.getMessage());
                } else if (!reported.contains(record.originalKafkaOffset())) {
                    sent.add(report(index, reason));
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
            bad.keySet().forEach(index -> reported.add(records.get(index).originalKafkaOffset()));
        }

        private Future<Void> report(int index, Exception reason) {
            try {
                return reporter.report(records.get(index), reason);
            } catch (ConnectException e) {
                throw new BadRecord(index, records.get(index), reason); // errors.tolerance=none
            }
        }

        /**
         * A commit that is decided finishes without us. One that still makes its rows durable would be fenced by the
         * partition's recovery, and on a slow disk no commit would ever succeed.
         */
        private void decide(Transaction transaction, Position position) throws ChxaException {
            long endMs = Clock.nowMs() + UNDECIDED_MS_MAX;
            while (true) {
                try {
                    transaction.commit(position.meta());
                    return;
                } catch (ChxaException e) {
                    boolean isUndecided = e.code() == ErrorCode.PENDING
                        && "Initialized".equals(e.answer().text("state"));
                    if (!isUndecided || Clock.nowMs() > endMs || Thread.currentThread().isInterrupted()) {
                        throw e;
                    }
                }
            }
        }

        private void publish(Transaction transaction, Position position) throws ChxaException {
            try {
                decide(transaction, position);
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
