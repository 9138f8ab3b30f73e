// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import java.security.cert.CertificateException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Each partition is a sink of chxad, CONNECTOR:TOPIC:PARTITION. One commit publishes a batch of its records together
 * with the offset after the last of them.
 *
 * <p>A partition continues from that offset: after a restart, after a rebalance, and after a failed request. So a crash
 * at any moment is harmless. The offsets of the consumer group are for monitoring, and for the very first start.
 *
 * <p>The worker's thread collects records and decides when they are committed. A few other threads send the requests,
 * so a partition that waits for its node holds up no other.
 */
public final class ChxaSinkTask extends SinkTask {
    private static final Logger LOG = LoggerFactory.getLogger(ChxaSinkTask.class);
    /** After this, a request gives its thread to other partitions. Its own partition is tried again. */
    private static final Duration DEADLINE = Duration.ofSeconds(5);
    /** The longest that open and preCommit wait for jobs. Those that take longer go on. */
    private static final long PATIENCE_MS = 4_000;
    /** In the long run, the task reads this many times as long as it waits in preCommit. */
    private static final long READING_PER_WAIT = 4;
    /** Records wait as they are until they fill this part of the buffer. So a quiet topic is never read twice. */
    private static final int SHRINK_AT_PART = 8;
    private static final long BUSY_POLL_MS = 20;
    private static final long IDLE_POLL_MS = 500;
    private static final long STOP_MS = 2_000;

    private final Map<TopicPartition, Partition> partitions = new HashMap<>();
    private final Semaphore finishedJobs = new Semaphore(0);
    private Options options;
    private ChxaClient client;
    private Metrics metrics;
    private Loader loader;
    private ExecutorService threads;
    private long commitAtMs;
    private long patienceLeftMs = PATIENCE_MS; // for preCommit, as of waitedAtMs
    private long waitedAtMs;

    @Override
    public String version() {
        return new ChxaSinkConnector().version();
    }

    @Override
    public void start(Map<String, String> properties) {
        options = new Options(properties);
        client = options.client(DEADLINE, text -> LOG.warn("{}: {}", options.name, text));
        metrics = new Metrics();
        loader = new Loader(options, client, context.errantRecordReporter(), metrics);
        try {
            loader.checkNodes();
        } catch (ChxaException e) {
            if (!e.isRetryable() || isUntrusted(e)) {
                throw new ConnectException(options.name + ": " + e.getMessage(), e);
            }
            LOG.warn("{}: starting without chxad: {}", options.name, e.getMessage());
        }
        String task = properties.getOrDefault(ChxaSinkConnector.TASK, "0");
        threads = Executors.newFixedThreadPool(options.threads, work -> {
            Thread thread = new Thread(work, "chxa-" + options.name + "-" + task);
            thread.setDaemon(true);
            return thread;
        });
        metrics.register(options.name, task);
        commitAtMs = Clock.nowMs() + options.commitIntervalMs;
        LOG.info("{}: fields without a column {}; the {} topic names the table", options.name,
            options.newColumnTypes != null ? "get one" : options.skipsUnknownFields ? "are skipped" : "are errors",
            options.routesByTransformedTopic ? "transformed" : "original");
        // The worker chooses how long it polls before it calls open.
        context.timeout(IDLE_POLL_MS);
    }

    private static boolean isUntrusted(Throwable e) {
        return e != null && (e instanceof CertificateException || isUntrusted(e.getCause()));
    }

    @Override
    public void open(Collection<TopicPartition> assigned) {
        close(assigned);
        List<Partition> opened = new ArrayList<>();
        for (TopicPartition id : assigned) {
            Sink sink = new Sink(client, Sink.name(options.name, id), metrics);
            Partition partition = new Partition(id, sink, loader, this::execute, metrics);
            partitions.put(id, partition);
            opened.add(partition);
            partition.retry();
        }
        awaitJobs(opened, PATIENCE_MS);
        opened.forEach(partition -> partition.steer(context, false));
    }

    /** Throws only before it has taken a record. */
    @Override
    public void put(Collection<SinkRecord> records) {
        for (Partition partition : partitions.values()) {
            ConnectException fatal = partition.fatal();
            if (fatal != null) {
                throw fatal;
            }
        }
        for (SinkRecord record : records) {
            // Where it is from, also when a transform has given it another topic.
            Partition from = partitions.get(new TopicPartition(record.originalTopic(), record.originalKafkaPartition()));
            if (from != null) {
                from.accept(record);
            }
        }
        metrics.received.add(records.size());
        if (Clock.nowMs() >= commitAtMs) {
            context.requestCommit();
        }
        if (bytes() > options.bufferBytes / SHRINK_AT_PART) {
            partitions.values().forEach(Partition::shrink);
        }
        flushLargest();
        await(IDLE_POLL_MS, () -> bytes() <= options.bufferBytes);
        steer();
    }

    /** The worker's offsets are never stored: each commit has the offset after its own last record. */
    @Override
    public Map<TopicPartition, OffsetAndMetadata> preCommit(Map<TopicPartition, OffsetAndMetadata> offsets) {
        partitions.values().forEach(Partition::flush);
        awaitCommits();
        commitAtMs = Clock.nowMs() + options.commitIntervalMs;
        Map<TopicPartition, OffsetAndMetadata> committed = new HashMap<>();
        offsets.forEach((id, consumer) -> {
            Partition partition = partitions.get(id);
            if (partition != null) {
                partition.locate(consumer.offset());
                long offset = partition.groupOffset(consumer.offset());
                if (offset >= 0) {
                    committed.put(id, new OffsetAndMetadata(offset));
                }
            }
        });
        return committed;
    }

    @Override
    public void close(Collection<TopicPartition> revoked) {
        for (TopicPartition id : revoked) {
            Partition partition = partitions.remove(id);
            if (partition != null) {
                partition.close();
            }
        }
    }

    @Override
    public void stop() {
        close(new ArrayList<>(partitions.keySet()));
        if (threads == null) {
            return;
        }
        metrics.unregister();
        threads.shutdown();
        try {
            threads.awaitTermination(STOP_MS, TimeUnit.MILLISECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        threads.shutdownNow();
    }

    private void execute(Runnable job) {
        threads.execute(() -> {
            job.run();
            finishedJobs.release();
        });
    }

    /**
     * Records are collected while others are written. That needs free memory for another batch like the largest one,
     * between a quarter and a half of it all. Large batches go first: fewer parts.
     */
    private void flushLargest() {
        long waiting = 0;
        for (Partition partition : partitions.values()) {
            if (options.commitRecords > 0 && partition.waitingRecords() >= options.commitRecords) {
                partition.flush();
            }
            waiting += partition.waitingBytes();
        }
        for (int left = partitions.size(); left > 0 && waiting > options.bufferBytes / 2; left--) {
            Partition largest = null;
            long most = -1;
            for (Partition partition : partitions.values()) {
                long bytes = partition.waitingBytes();
                if (bytes > most) {
                    largest = partition;
                    most = bytes;
                }
            }
            if (waiting + Math.max(most, options.bufferBytes / 4) <= options.bufferBytes) {
                return;
            }
            largest.flush();
            waiting -= most;
        }
    }

    private void steer() {
        long bytes = bytes();
        boolean isBusy = false;
        int stalled = 0;
        int blocked = 0;
        for (Partition partition : partitions.values()) {
            partition.retry();
            isBusy |= partition.isBusy();
            partition.steer(context, bytes > options.bufferBytes);
            stalled += partition.isStalled() ? 1 : 0;
            blocked += partition.isBlocked() ? 1 : 0;
        }
        metrics.observe(partitions.size(), stalled, blocked, bytes);
        // So that put is also called when the topics are quiet or paused.
        long untilCommitMs = Math.max(BUSY_POLL_MS, commitAtMs - Clock.nowMs());
        context.timeout(isBusy || bytes > options.bufferBytes ? BUSY_POLL_MS : Math.min(IDLE_POLL_MS, untilCommitMs));
    }

    private long bytes() {
        return partitions.values().stream().mapToLong(Partition::bytes).sum();
    }

    /** No record arrives meanwhile. So slow commits go on in the background, and the next ones become larger. */
    private void awaitCommits() {
        long startMs = Clock.nowMs();
        long allowedMs = Math.min(PATIENCE_MS, patienceLeftMs + (startMs - waitedAtMs) / READING_PER_WAIT);
        awaitJobs(partitions.values(), allowedMs);
        waitedAtMs = Clock.nowMs();
        patienceLeftMs = Math.max(0, allowedMs - (waitedAtMs - startMs));
    }

    private void awaitJobs(Collection<Partition> awaited, long timeoutMs) {
        await(timeoutMs, () -> awaited.stream().noneMatch(partition -> partition.finishesSoon(PATIENCE_MS)));
    }

    /** Waits until jobs have made the condition true, or the time is over. */
    private void await(long timeoutMs, BooleanSupplier condition) {
        long endMs = Clock.nowMs() + timeoutMs;
        try {
            do {
                finishedJobs.drainPermits();
            } while (!condition.getAsBoolean() && Clock.nowMs() < endMs
                && finishedJobs.tryAcquire(endMs - Clock.nowMs(), TimeUnit.MILLISECONDS));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }
}
