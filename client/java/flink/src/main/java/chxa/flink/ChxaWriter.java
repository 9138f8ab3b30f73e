// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.BatchWriter;
import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Json;
import chxa.client.Transaction;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.EnumSet;
import java.util.List;
import java.util.OptionalLong;
import java.util.Set;
import org.apache.flink.api.common.operators.ProcessingTimeService;
import org.apache.flink.api.connector.sink2.CommittingSinkWriter;
import org.apache.flink.api.connector.sink2.StatefulSinkWriter;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.metrics.Counter;
import org.apache.flink.metrics.MetricGroup;
import org.apache.flink.metrics.groups.SinkWriterMetricGroup;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * One subtask: a transaction for each checkpoint, begun with its first batch. A checkpoint with very many batches has several.
 *
 * <p>A subtask is the sink NAME.SUBTASK for chxad. Its transactions are called NAME.SUBTASK:LINEAGE:AFTER:EPOCH:RANDOM. AFTER is the
 * last checkpoint before the begin, so the rows belong to the next one. LINEAGE is drawn when a job starts without state, for it then
 * counts its checkpoints from 1 again.
 *
 * <p>What a writer does when it starts from checkpoint R, for its own sink, and for those of subtasks that no longer exist:
 * <ol>
 * <li>It takes the next epoch. Whatever an older instance still sends is refused from then on.
 * <li>It fails if the sink has committed a transaction with AFTER ≥ R: that checkpoint is too old, and its rows would double.
 * <li>It rolls back what was never prepared, and what has AFTER ≥ R: the source will send those rows again. What was prepared before
 * R is part of R, and in the state of some committer, which commits it. After a change of the parallelism that may be any of them.
 * </ol>
 *
 * <p>So every parallelism may follow every other one, and a crash during this start is an ordinary one. A job that starts without state
 * rolls back all that its sinks have open.
 *
 * <p>Every method runs in the task's thread, also the timer's.
 */
final class ChxaWriter<T> implements StatefulSinkWriter<T, String>, CommittingSinkWriter<T, Committable> {
    private static final Logger LOG = LoggerFactory.getLogger(ChxaWriter.class);
    private static final Duration ROLLBACK_DEADLINE = Duration.ofSeconds(5);
    /** After a sink's name, it names the sink whose epoch counts the starts. */
    static final String VERSIONS = ".version";
    private static final long KEEP_ALIVE_MS = 30_000;
    /** Well below chxad's limit for a transaction, also with materialized views. */
    private static final int WRITES_MAX = 100;
    /** No restart helps against these. */
    private static final Set<ErrorCode> FATAL = EnumSet.of(ErrorCode.UNAUTHENTICATED, ErrorCode.ACCESS_DENIED, ErrorCode.TARGET_NOT_FOUND,
        ErrorCode.TARGET_UNSUPPORTED, ErrorCode.TARGET_HAS_VIEWS, ErrorCode.SETTING_REFUSED, ErrorCode.INVALID_QUERY,
        ErrorCode.INVALID_REQUEST);

    private final ChxaSink.Builder<T> options;
    private final ChxaClient client;
    private final ProcessingTimeService time;
    private final SinkWriterMetricGroup metrics;
    private final String lineage;
    private final BatchWriter writer;
    private final RowBuffer<T> buffer;
    private final Pacer pacer;
    private final Commits commits; // null: the committer has them
    private final List<Committable> prepared = new ArrayList<>(); // and not yet handed to Flink
    private boolean quiet; // no row since the last look
    private long batches; // how many were sent
    private boolean closed;
    private long after;
    private long version;

    private final Counter replayedWrites;
    private final Counter rolledBackAtRestore;
    private volatile long sendMillis;
    private volatile long prepareMillis;

    ChxaWriter(ChxaSink<T> sink, WriterInitContext context, Collection<String> lineages) throws IOException {
        options = sink.options;
        client = options.client(options.deadline);
        time = context.getProcessingTimeService();
        metrics = context.metricGroup();
        metrics.setCurrentSendTimeGauge(() -> sendMillis);
        MetricGroup own = metrics.addGroup("chxa");
        own.gauge("prepareMillis", () -> prepareMillis);
        commits = options.exactlyOnce ? null : new Commits(metrics);
        replayedWrites = own.counter("replayedWrites");
        rolledBackAtRestore = own.counter("rolledBackAtRestore");

        try {
            options.rows.open(context.asSerializationSchemaInitializationContext());
        } catch (Exception e) {
            throw new IOException("cannot open the encoder", e);
        }

        int subtask = context.getTaskInfo().getIndexOfThisSubtask();
        int parallelism = context.getTaskInfo().getNumberOfParallelSubtasks();
        OptionalLong restored = context.getRestoredCheckpointId();
        String name = options.sinkName + "." + subtask;
        lineage = lineages.isEmpty() ? sink.lineage : lineages.iterator().next();
        after = restored.orElse(0);
        try {
            client.requireOneCluster();
            writer = new BatchWriter(client, name, takeOver(name, restored, lineages)).quorum(options.quorum).gzip(options.gzip)
                .releaseRecords();
            // Those of subtasks that no longer exist are shared out.
            for (Json old : client.sinks(options.sinkName + ".")) {
                String number = old.text("sink").substring(options.sinkName.length() + 1);
                if (number.matches("[0-9]{1,9}") && Integer.parseInt(number) >= parallelism && Integer.parseInt(number) % parallelism == subtask) {
                    takeOver(old.text("sink"), restored, lineages);
                }
            }
            if (options.keyHash != null) {
                Shuffle.remember(client, options.sinkName);
            }
            version = options.versionColumn == null ? 0 : takeVersions();
            buffer = new RowBuffer<>(options, client, context);
        } catch (ChxaException e) {
            throw failed(e);
        }
        if (options.versionColumn != null && parallelism > 1 && subtask == 0 && !sink.isKeyed && options.whyUnkeyed != null) {
            LOG.warn("{}: if the rows of one key reach different subtasks, an older row can replace a newer one. The sink cannot "
                + "prevent that, because {}", options.sinkName, options.whyUnkeyed);
        }
        pacer = new Pacer(sink);
        every(options.writeIdle.toMillis(), this::sendIfQuiet);
        every(KEEP_ALIVE_MS, writer::tick);
    }

    // ---- recovery ----

    /**
     * The rows of this start get larger versions than all earlier ones, also those of other subtasks: a key may have moved. chxad counts
     * the starts, so the clocks need not agree. The count begins with the time, for somebody may have made chxad forget the sink.
     */
    private long takeVersions() throws ChxaException {
        String starts = options.sinkName + VERSIONS;
        for (;;) {
            long next = Math.max(System.currentTimeMillis() / 1000, client.sink(starts).number("epoch") + 1);
            try {
                client.recover(starts, next, Collections.emptyList(), Collections.emptyList());
                return next << 32;
            } catch (ChxaException e) {
                if (e.code() != ErrorCode.FENCED) {
                    throw e;
                }
            }
        }
    }

    /** Steps 1 to 3 above for one sink; returns its new epoch. */
    private long takeOver(String sink, OptionalLong restored, Collection<String> lineages) throws IOException {
        long epoch = client.fence(sink);
        Json state = client.sink(sink);
        String last = state.object("checkpoint").text("xid");
        if (last != null && restored.isPresent() && options.exactlyOnce && lineages.contains(lineageOf(last))
            && afterOf(last) >= restored.getAsLong()) {
            String what = "checkpoint " + restored.getAsLong() + " is older than what " + sink + " has committed: " + last;
            if (!options.restoreOlder) {
                throw new SuppressRestartsException(new IllegalStateException(what + ". Its rows since then would be there twice. "
                    + "Restore the latest checkpoint, or accept this with sink.restore-older"));
            }
            LOG.warn("{}. Its rows since then will be there twice", what);
        }
        // What a node cannot roll back now is fenced, and does not have to be waited for.
        ChxaClient impatient = client.impatient(ROLLBACK_DEADLINE);
        for (Json open : state.objects("open")) {
            String id = open.text("xid");
            boolean ours = restored.isPresent() && afterOf(id) < restored.getAsLong() && !"Initialized".equals(open.text("state"));
            if (ours) {
                LOG.info("{} is {} and part of checkpoint {}: left to its committer", id, open.text("state"), restored.getAsLong());
                continue;
            }
            try {
                impatient.transaction(id, open.text("owner_url")).rollback();
                rolledBackAtRestore.inc();
                LOG.info("{} was {}: rolled back, {} rows", id, open.text("state"), open.number("rows"));
            } catch (ChxaException e) {
                if (!e.isRetryable()) {
                    throw e;
                }
                LOG.warn("{} is {} at {} and could not be rolled back now. If it is Prepared, do it later with: chxa rollback {}", id,
                    open.text("state"), open.text("owner_url"), id, e);
            }
        }
        return epoch;
    }

    static String lineageOf(String id) {
        return id.split(":")[1];
    }

    static long afterOf(String id) {
        return Long.parseLong(id.split(":")[2]);
    }

    // ---- rows ----

    @Override
    public void write(T record, Context context) throws IOException {
        pacer.beginRow(context);
        try {
            if (buffer.isEmpty()) {
                beginBatch();
            }
            quiet = false;
            version++;
            Exception unfit = buffer.add(record, version);
            if (unfit != null && buffer.hasTableChanged()) { // it may have got the column, or a larger type
                send();
                beginBatch();
                unfit = buffer.add(record, version);
            }
            if (unfit != null) {
                buffer.reject(record, unfit);
            } else if (buffer.isFull()) {
                send();
            }
        } catch (ChxaException e) {
            throw failed(e);
        } finally {
            pacer.endWork();
        }
    }

    private void beginBatch() throws ChxaException {
        buffer.followTable();
        long batch = batches;
        if (options.batchInterval != null) {
            later(options.batchInterval.toMillis(), () -> {
                if (batch == batches) {
                    send();
                }
            });
        }
    }

    private void sendIfQuiet() throws IOException {
        if (quiet) {
            send();
        }
        quiet = true;
    }

    private void send() throws IOException {
        if (buffer.isEmpty()) {
            return;
        }
        long started = System.nanoTime();
        long bytes = writer.bytes();
        long replays = writer.replays();
        buffer.send(writer, lineage + ":" + after);
        batches++;
        metrics.getNumBytesSendCounter().inc(writer.bytes() - bytes);
        replayedWrites.inc(writer.replays() - replays);
        sendMillis = millisSince(started);
        if (!options.exactlyOnce) {
            commitAtOnce();
        } else if (writer.writes() >= WRITES_MAX) {
            prepare();
        }
    }

    private void commitAtOnce() throws ChxaException {
        Transaction ended = writer.end();
        if (ended != null) {
            commits.commit(ended);
        }
    }

    /** The error with the INSERT, for ClickHouse knows only the name of the staging table. */
    private IOException failed(ChxaException e) {
        if (e.code() == ErrorCode.FENCED) {
            // A restart would take over from the other instance, and so on for ever.
            throw new SuppressRestartsException(new IllegalStateException("another job with the sink name " + options.sinkName
                + " has started, and this one ends. If both shall run, each needs a name of its own", e));
        }
        IOException error = new IOException(options.insert() + ": " + e.getMessage(), e);
        if (FATAL.contains(e.code()) && !e.lacksReplicas()) {
            throw new SuppressRestartsException(error);
        }
        if (e.code() == ErrorCode.SCHEMA_CHANGED && buffer != null) {
            buffer.requireFit(error);
        }
        return error;
    }

    private interface Step {
        void run() throws IOException;
    }

    private void later(long delayMs, Step step) {
        time.registerTimer(time.getCurrentProcessingTime() + delayMs, now -> {
            pacer.beginWork();
            try {
                if (!closed) {
                    step.run();
                }
            } catch (ChxaException e) {
                throw failed(e);
            } finally {
                pacer.endWork();
            }
        });
    }

    private void every(long periodMs, Step step) {
        later(periodMs, () -> {
            step.run();
            every(periodMs, step);
        });
    }

    private static long millisSince(long nanoTime) {
        return (System.nanoTime() - nanoTime) / 1_000_000;
    }

    // ---- checkpoints ----

    @Override
    public void flush(boolean endOfInput) throws IOException {
        if (endOfInput) {
            pacer.end();
        }
        long started = System.nanoTime();
        try {
            send();
        } catch (ChxaException e) {
            throw failed(e);
        }
        Pacer.blockedSince(started);
    }

    @Override
    public Collection<Committable> prepareCommit() throws IOException {
        long started = System.nanoTime();
        try {
            send();
            prepare();
        } catch (ChxaException e) {
            throw failed(e);
        }
        Pacer.blockedSince(started);
        List<Committable> handed = List.copyOf(prepared);
        prepared.clear();
        return handed;
    }

    private void prepare() throws ChxaException {
        Transaction ended = writer.end();
        if (ended != null) {
            long started = System.nanoTime();
            prepared.add(new Committable(ended.id(), ended.ownerUrl(), writer.rows())); // first, so that close knows of it
            ended.prepare();
            prepareMillis = millisSince(started);
        }
    }

    @Override
    public List<String> snapshotState(long checkpointId) {
        after = checkpointId;
        pacer.checkpoint();
        return Collections.singletonList(lineage);
    }

    /** Only what no checkpoint can have ends here. */
    @Override
    public void close() {
        closed = true;
        pacer.end();
        writer.close();
        for (Committable unclaimed : prepared) {
            try {
                client.impatient(ROLLBACK_DEADLINE).transaction(unclaimed.id, unclaimed.ownerUrl).rollback();
            } catch (ChxaException e) {
                LOG.warn("{} cannot be rolled back now; the next start of this sink does it: {}", unclaimed.id, e.getMessage());
            }
        }
    }
}
