// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.BatchWriter;
import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Transaction;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import org.apache.flink.api.common.operators.ProcessingTimeService;
import org.apache.flink.api.connector.sink2.CommittingSinkWriter;
import org.apache.flink.api.connector.sink2.StatefulSinkWriter;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.metrics.Counter;
import org.apache.flink.metrics.MetricGroup;
import org.apache.flink.metrics.groups.SinkWriterMetricGroup;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.apache.flink.util.FlinkRuntimeException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * One subtask: a transaction for each checkpoint, begun with its first batch. A checkpoint with very many batches has several.
 *
 * <p>{@link Lineage} explains their names, and {@link Takeover} how a writer starts.
 *
 * <p>Every method runs in the task's thread, also the timer's.
 */
final class ChxaWriter<T> implements StatefulSinkWriter<T, String>, CommittingSinkWriter<T, Committable> {
    private static final Logger LOG = LoggerFactory.getLogger(ChxaWriter.class);
    private static final long KEEP_ALIVE_MS = 30_000;
    /** Well below chxad's limit for a transaction, also with materialized views. */
    private static final int WRITES_MAX = 100;
    /** Only an operator can repair these. */
    private static final Set<ErrorCode> FATAL = EnumSet.of(ErrorCode.UNAUTHENTICATED, ErrorCode.ACCESS_DENIED, ErrorCode.TARGET_NOT_FOUND,
        ErrorCode.TARGET_UNSUPPORTED, ErrorCode.TARGET_HAS_VIEWS, ErrorCode.SETTING_REFUSED, ErrorCode.INVALID_QUERY,
        ErrorCode.INVALID_REQUEST);

    private final ChxaSink.Builder<T> options;
    private final ChxaClient client;
    private final ProcessingTimeService time;
    private final SinkWriterMetricGroup metrics;
    private final String lineage;
    private final List<String> state;
    private final String ownSink;
    private final Versions versions; // null: the table has no column for them
    private final BatchWriter writer;
    private final RowBuffers<T> buffers;
    private final Pacer pacer;
    private final Commits commits; // null: the committer has them
    private final List<Committable> prepared = new ArrayList<>(); // and not yet handed to Flink
    private boolean quiet; // no row since the last look
    private RowBuffer<T> buffer; // the one that an error is about; null: not known
    private boolean closed;
    private long after;
    private boolean hasState; // whether the job may have a checkpoint with more rows to come
    private boolean hasEnded;

    private final Counter replayedWrites;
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

        try {
            options.rows.open(context.asSerializationSchemaInitializationContext());
        } catch (Exception e) {
            throw new IOException("cannot open the encoder", e);
        }

        if (options.versionColumn != null && context.getTaskInfo().getNumberOfParallelSubtasks() > 1 && !sink.isKeyed
            && options.whyUnkeyed != null) {
            throw new SuppressRestartsException(new IllegalStateException(options.sinkName + ": the rows of one key could reach "
                + "different subtasks, and an older row then replace a newer one, because " + options.whyUnkeyed));
        }
        Takeover takeover = new Takeover(sink, client, context, lineages);
        lineage = takeover.lineage;
        state = Lineage.state(lineage, context.getTaskInfo());
        ownSink = takeover.ownSink;
        after = context.getRestoredCheckpointId().orElse(0);
        hasState = after > 0 || sink.job.isRestored;
        try {
            client.requireOneCluster();
            buffers = new RowBuffers<>(options, client, context, this::needsRepair); // before the fence, for it may refuse the job
            buffer = buffers.sole;
            writer = new BatchWriter(client, ownSink, start(sink.job, takeover)).quorum(options.quorum).gzip(options.gzip)
                .releaseRecords();
            if (options.keyHash != null && !Lineage.isOneOff(lineage)) {
                Shuffle.remember(client, options.sinkName);
            }
            versions = options.versionColumn == null ? null : new Versions(client, options.sinkName, Lineage.isOneOff(lineage));
        } catch (ChxaException e) {
            throw failed(e);
        }
        pacer = new Pacer(sink);
        every(options.writeIdle.toMillis(), this::sendIfQuiet);
        every(KEEP_ALIVE_MS, writer::tick);
    }

    /** Returns the writer's epoch. */
    private long start(JobKind job, Takeover takeover) throws IOException {
        FinalCommit end = job.commitsAtEnd && !hasState ? new FinalCommit(client, options.sinkName, lineage) : null;
        if (end != null) {
            end.requireUndecided();
        }
        if (job.isOneOff) {
            FinalCommit.awaitOthers(client, options);
        }
        long epoch = takeover.run();
        if (end != null) {
            end.requireUndecided(); // the committer of the earlier attempt may have lived until now
        }
        return epoch;
    }

    // ---- rows ----

    @Override
    public void write(T record, Context context) throws IOException {
        pacer.beginRow(context);
        try {
            RowBuffer<T> target = buffers.of(record);
            if (target != null) {
                quiet = false;
                write(record, target);
            }
        } catch (ChxaException e) {
            throw failed(e);
        } finally {
            pacer.endWork();
        }
    }

    private void write(T record, RowBuffer<T> target) throws IOException {
        Exception unfit = add(record, target);
        if (unfit != null && target.hasTableChanged()) { // it may have got the column, or a larger type
            send(List.of(target));
            unfit = add(record, target);
        }
        if (unfit != null) {
            target.reject(record, unfit);
            return;
        }
        RowBuffer<T> full = buffers.full();
        if (full != null) {
            send(List.of(full));
        }
    }

    private Exception add(T record, RowBuffer<T> target) throws IOException {
        if (target.isEmpty()) {
            beginBatch(target);
        }
        return target.add(record, versions == null ? 0 : versions.next());
    }

    private void beginBatch(RowBuffer<T> target) throws ChxaException {
        target.followTable();
        if (versions != null) {
            versions.overtakeOneOffJobs();
        }
        long batch = target.sentBatches();
        if (options.batchInterval != null) {
            later(options.batchInterval.toMillis(), () -> {
                if (batch == target.sentBatches()) {
                    send(List.of(target));
                }
            });
        }
    }

    private void sendIfQuiet() throws IOException {
        if (quiet) {
            send(buffers.all());
        }
        quiet = true;
    }

    /** Their rows go into one transaction. */
    private void send(Collection<RowBuffer<T>> some) throws IOException {
        for (RowBuffer<T> each : some) {
            if (!each.isEmpty()) {
                buffer = each;
                stage(each);
            }
        }
        buffer = buffers.sole;
        buffers.recount();
        if (!options.exactlyOnce) {
            commitAtOnce();
        } else if (writer.writes() >= WRITES_MAX) {
            prepare();
        }
    }

    private void stage(RowBuffer<T> rows) throws IOException {
        long started = System.nanoTime();
        long bytes = writer.bytes();
        long replays = writer.replays();
        rows.send(writer, lineage + ":" + after);
        metrics.getNumBytesSendCounter().inc(writer.bytes() - bytes);
        replayedWrites.inc(writer.replays() - replays);
        sendMillis = millisSince(started);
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
        IOException error = new IOException((buffer == null ? options : buffer.options).insert() + ": " + e.getMessage(), e);
        if (FATAL.contains(e.code()) && !e.lacksReplicas()) {
            throw needsRepair(error);
        }
        if (e.code() == ErrorCode.SCHEMA_CHANGED && buffer != null) {
            buffer.requireFit(error);
        }
        return error;
    }

    /** A job that fails for good may lose its checkpoints. So once it has one, its restart strategy decides. */
    private RuntimeException needsRepair(Exception error) {
        return hasState ? new FlinkRuntimeException(error) : new SuppressRestartsException(error);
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
            hasEnded = true;
            pacer.end();
        }
        long started = System.nanoTime();
        try {
            send(buffers.all());
        } catch (ChxaException e) {
            throw failed(e);
        }
        Pacer.blockedSince(started);
    }

    @Override
    public Collection<Committable> prepareCommit() throws IOException {
        long started = System.nanoTime();
        try {
            send(buffers.all());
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
        hasState |= !hasEnded;
        pacer.checkpoint();
        return state;
    }

    /** Only what no checkpoint can have ends here. */
    @Override
    public void close() {
        closed = true;
        pacer.end();
        writer.close();
        for (Committable unclaimed : prepared) {
            try {
                client.impatient(Leftovers.DEADLINE).transaction(unclaimed.id, unclaimed.ownerUrl).rollback();
            } catch (ChxaException e) {
                LOG.warn("{} cannot be rolled back now; the job's next restart does it: {}", unclaimed.id, e.getMessage());
            }
        }
        if (Lineage.isOneOff(lineage) && !hasState) { // a restore would need the sink's last commit
            Leftovers.retire(client, ownSink);
        }
    }
}
