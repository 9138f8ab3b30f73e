// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Executor;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTaskContext;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * One assigned partition: its uncommitted records, and where its consumer must be.
 *
 * <p>The invariant: {@link #stretches} have all records that follow {@link #stored}, in order and without a gap. A
 * transaction takes some from the front, and commits the position after the last one that it took. Whatever fails,
 * all of them are dropped, chxad is asked for the position, and the consumer goes back there.
 *
 * <p>The task's thread calls the methods that are not private, and never waits for the network in them. Requests run
 * in jobs on other threads, one job of a partition at a time. The one exception is the first row that needs the rules
 * of a time zone.
 */
final class Partition {
    private static final Logger LOG = LoggerFactory.getLogger(Partition.class);
    private static final long RETRY_MS_MIN = 50;
    private static final long RETRY_MS_MAX = 3_000;
    private static final long WARN_AGAIN_MS = 60_000;
    /** A worker that has lost a partition closes it long before. If it has not, the partition is ours after all. */
    private static final long TAKEN_OVER_MS = 30_000;
    private static final int MEMORY_LIMIT_EXCEEDED = 241;
    /** After ClickHouse has refused rows, so many records are kept. Otherwise each stretch might be read twice. */
    private static final int WARY_RECORDS = 100_000;

    private enum State {
        /** Paused; a job asks chxad for the position, now or at retryAtMs. */
        RECOVERING,
        /** The position is known; the task's thread must move the consumer. */
        RECOVERED,
        /** Waiting to learn where the consumer is, from its first record or from the worker. */
        LOCATING,
        READING,
        /** A record does not fit. Those before it are committed, and then the task fails. */
        ENDING,
        CLOSED
    }

    private final TopicPartition id;
    private final Sink sink;
    private final Loader loader;
    private final Executor jobs;
    private final Metrics metrics;
    private final Set<Long> reported = new HashSet<>(); // dead letters after the stored position; for jobs only
    private int batchMax = Integer.MAX_VALUE; // records in a transaction

    private State state = State.RECOVERING;
    private Position stored = Position.NONE;
    private long first = -1; // where the consumer was when we got the partition
    private long highest = -1; // of all records that we got
    private long expected; // no record has a smaller offset
    private boolean recognized; // the topic is the one that the stored position belongs to
    private Boolean paused; // as the consumer has it; null: a pause may have outlived a rebalance

    private final Deque<Stretch> stretches = new ArrayDeque<>(); // none is empty; all but the last are sealed and due
    private int due; // so many of their records are to be committed now
    private long keepsUntil; // records are kept until the stored position reaches this offset
    private long flushAt = Long.MAX_VALUE; // the end of what is being read again

    private boolean busy; // a job is queued or runs
    private long runsSinceMs = -1; // -1: no job runs
    private boolean isBlocked; // as of the last recovery
    private int failures; // since the last commit
    private long retryAtMs = Clock.nowMs();
    private long warnAtMs = Clock.nowMs();
    private ConnectException fatal;

    Partition(TopicPartition id, Sink sink, Loader loader, Executor jobs, Metrics metrics) {
        this.id = id;
        this.sink = sink;
        this.loader = loader;
        this.jobs = jobs;
        this.metrics = metrics;
    }

    /** Takes the consumer's next record. While the partition is not being read it is dropped, and comes again. */
    synchronized void accept(SinkRecord record) {
        long offset = record.originalKafkaOffset();
        if (first < 0) {
            first = offset;
        }
        highest = Math.max(highest, offset);
        if (state == State.LOCATING) {
            state = offset == stored.next ? State.READING : State.RECOVERED;
        }
        if (state != State.READING) {
            return;
        }
        if (offset < expected) {
            endAtOtherTopic("the offset went back from " + Math.max(expected, stored.next) + " to " + offset);
            return;
        }
        if (offset > expected && expected >= 0 && loader.reportsErrors()) {
            keepAfterGap(offset);
        }
        expected = offset + 1;
        recognized = true;
        if (offset >= stored.next) {
            add(record);
        } else if (record.timestamp() != null && !record.timestamp().equals(stored.timestamp)) {
            endAtOtherTopic("the record at offset " + offset + " is not the one that was committed last");
        }
    }

    /** A missing record may be a converter's dead letter, which a second reading would send again. */
    private void keepAfterGap(long offset) {
        keepsUntil = Math.max(keepsUntil, offset + WARY_RECORDS);
        if (!stretches.isEmpty() && stretches.getLast().rows() != null) {
            stretches.getLast().seal(0);
            flush();
        }
    }

    private void add(SinkRecord record) {
        if (stretches.isEmpty() || stretches.getLast().isSealed()) {
            stretches.add(new Stretch());
        }
        stretches.getLast().add(record, loader.tables, batchMax);
        if (expected >= flushAt) {
            flushAt = Long.MAX_VALUE;
            flush();
        }
    }

    /** Lets the records wait as their rows, unless they are likely to be needed. */
    synchronized void shrink() {
        if (!stretches.isEmpty() && Math.max(0, stored.next) >= keepsUntil) {
            stretches.getLast().shrink(loader.tables, batchMax);
        }
    }

    private void endAtOtherTopic(String sign) {
        recognized = false;
        end(new ConnectException(sink.name + ": " + sign + ". The topic was probably created again, or truncated. To "
            + "read it from the start, stop the connector and set this partition's offset to 0 with PATCH "
            + "/connectors/NAME/offsets"), 0);
    }

    /** The worker says where the consumer is. */
    synchronized void locate(long offset) {
        if (state == State.LOCATING) {
            first = offset;
            state = State.RECOVERED;
        }
    }

    /** Starts the recovery, if its time has come. */
    synchronized void retry() {
        if (state == State.RECOVERING && !busy && Clock.nowMs() >= retryAtMs) {
            start(this::recover);
        }
    }

    /**
     * Moves, pauses and resumes the consumer. The worker moves it before it polls, so call this only when no record of
     * the last poll is left to accept.
     */
    synchronized void steer(SinkTaskContext context, boolean isFull) {
        if (state == State.RECOVERED) {
            seek(context);
        }
        boolean pause = isFull || state != State.READING && state != State.LOCATING;
        if (paused == null || paused != pause) {
            if (pause) {
                context.pause(id);
            } else {
                context.resume(id);
            }
            paused = pause;
        }
    }

    /**
     * A topic that was created again has lost the group's offsets, so its consumer starts before the stored position.
     * Only then do we read the last committed record again, to compare it. Otherwise it may have expired, and a seek
     * to it would leave the position to auto.offset.reset.
     */
    private void seek(SinkTaskContext context) {
        boolean compares = !recognized && stored.timestamp != null;
        if (compares && first < 0) {
            expected = stored.next;
            state = State.LOCATING;
            context.requestCommit();
            return;
        }
        expected = !stored.exists() ? first : compares && first < stored.next ? stored.next - 1 : stored.next;
        if (expected >= 0) {
            context.offset(id, expected);
        }
        state = State.READING;
    }

    /** Has all records committed that are here now. */
    synchronized void flush() {
        due = size();
        if (due > 0 && !busy) {
            start(this::load);
        }
    }

    /** A running job ends by itself. The next owner fences it, and finds out whether it has committed. */
    synchronized void close() {
        state = State.CLOSED;
        keep(0);
    }

    synchronized long bytes() {
        long bytes = 0;
        for (Stretch stretch : stretches) {
            bytes += stretch.bytes();
        }
        return bytes;
    }

    private int size() {
        int size = 0;
        for (Stretch stretch : stretches) {
            size += stretch.size();
        }
        return size;
    }

    /** The share of {@link #bytes} that no commit was asked for. */
    synchronized long waitingBytes() {
        Stretch last = stretches.peekLast();
        return last == null ? 0 : last.bytes() * waitingRecords() / last.size();
    }

    synchronized int waitingRecords() {
        return size() - due;
    }

    synchronized boolean isBusy() {
        return busy;
    }

    /** Also between two attempts, so that an alert sees a long failure as one. */
    synchronized boolean isStalled() {
        return state == State.RECOVERING || failures > 0 && highest >= Math.max(0, stored.next);
    }

    synchronized boolean isBlocked() {
        return isBlocked;
    }

    /** Whether a job is worth waiting for: not after a failure, and not if it has run for this long. */
    synchronized boolean finishesSoon(long patienceMs) {
        return busy && (failures == 0 || state != State.RECOVERING)
            && (runsSinceMs < 0 || Clock.nowMs() - runsSinceMs < patienceMs);
    }

    /** What ends the task; null: nothing yet. */
    synchronized ConnectException fatal() {
        return busy ? null : fatal;
    }

    /**
     * The offset for the consumer group; -1: none. It is the stored one, or the consumer's if only records lie between
     * them that the task never got: those that a transform dropped, and the markers of Kafka's transactions.
     */
    synchronized long groupOffset(long consumer) {
        if (!stored.exists() || stored.next > consumer || !recognized && stored.timestamp != null) {
            return -1;
        }
        return state == State.READING && highest == stored.next - 1 ? consumer : stored.next;
    }

    /** Keeps only so many records. Unless that is none, they are those of a running job that has no early rows. */
    private void keep(int count) {
        Stretch front = stretches.peekFirst();
        stretches.clear();
        if (front != null && count > 0) {
            front.keep(count);
            stretches.add(front);
        }
        due = size();
    }

    private void end(ConnectException reason, int goodRecords) {
        if (state != State.CLOSED) {
            state = State.ENDING;
            fatal = reason;
            keep(goodRecords);
        }
    }

    // ---- jobs ----

    private interface Job {
        void run() throws IOException;
    }

    private void start(Job job) {
        busy = true;
        jobs.execute(() -> {
            try {
                if (begin()) {
                    job.run();
                }
            } catch (IOException e) {
                failed(e);
            } catch (RuntimeException | Error e) {
                crashed(e);
            } finally {
                finish();
            }
        });
    }

    private synchronized boolean begin() {
        runsSinceMs = Clock.nowMs();
        return state != State.CLOSED;
    }

    private synchronized void finish() {
        busy = false;
        runsSinceMs = -1;
        if (due > 0) {
            start(this::load);
        }
    }

    private void recover() throws IOException {
        loader.check(id.topic());
        Position position = sink.recover();
        synchronized (this) {
            if (state == State.RECOVERING) {
                stored = position.exists() ? position : stored;
                state = State.RECOVERED;
                isBlocked = false;
                LOG.debug("{}: next offset {}", sink.name, stored.next);
            }
        }
    }

    private void load() throws IOException {
        Rows early;
        List<SinkRecord> records;
        synchronized (this) {
            if (stretches.isEmpty()) {
                return;
            }
            // Also takes what has arrived while the job was queued: fewer and larger commits.
            Stretch front = stretches.getFirst();
            due = Math.max(due, front.size());
            records = front.seal(batchMax);
            early = front.rows();
        }
        int count = records.size() + (early == null ? 0 : early.records());
        long next = (records.isEmpty() ? early.end() : Position.after(records.get(records.size() - 1))).next;
        try {
            committed(loader.commit(sink, early, records, reported), count, records.size());
        } catch (Loader.NeedsRecords e) {
            readAgain(next, e);
        } catch (Loader.BadRecord e) {
            if (early == null) {
                endAt(e, records);
            } else {
                readAgain(next, e);
            }
        } catch (ChxaException e) {
            boolean isTooLarge = e.isOutcomeKnown()
                && (e.code() == ErrorCode.TOO_MANY_PARTS || e.code() == ErrorCode.BODY_TOO_LARGE);
            if (isTooLarge || e.clickHouseCode() == MEMORY_LIMIT_EXCEEDED) {
                halve(count, next);
            }
            // A transaction that was too large has failed for certain. The next job takes fewer records.
            if (!isTooLarge || count == 1) {
                throw e;
            }
            if (early != null) {
                readAgain(next, e);
            }
        }
    }

    private synchronized void endAt(Loader.BadRecord bad, List<SinkRecord> records) {
        end(bad, (int) records.stream().filter(record -> record.originalKafkaOffset() < bad.offset).count());
    }

    private synchronized void halve(int count, long next) {
        batchMax = Math.max(1, count / 2);
        keepsUntil = Math.max(keepsUntil, next + WARY_RECORDS);
    }

    /** Nothing was committed, so the stored position holds. This time the records before that offset are kept. */
    private synchronized void readAgain(long next, Exception reason) {
        if (state == State.READING) {
            LOG.info("{}: reading the records since the last commit again. Reason: {}", sink.name, reason.getMessage());
            state = State.RECOVERED;
            keep(0);
            keepsUntil = Math.max(keepsUntil, next);
            flushAt = next;
            metrics.retries.increment();
        }
    }

    /** @param kept how many of the transaction's records had not been replaced with their rows */
    private synchronized void committed(Loader.Committed result, int count, int kept) {
        stored = result.position;
        reported.removeIf(offset -> offset < stored.next);
        if (!stretches.isEmpty()) {
            stretches.getFirst().dropFirst(kept);
            stretches.removeIf(stretch -> stretch.size() == 0);
            due -= count;
        }
        if (result.hadRefusals) {
            keepsUntil = Math.max(keepsUntil, stored.next + WARY_RECORDS);
        }
        if (failures > 0) {
            LOG.info("{}: continues at offset {}", sink.name, stored.next);
        }
        failures = 0;
        batchMax = (int) Math.min(Integer.MAX_VALUE, batchMax + batchMax / 4L + 1);
    }

    private synchronized void crashed(Throwable e) {
        end(new ConnectException(sink.name + ": " + e.getMessage(), e), 0);
    }

    private synchronized void failed(IOException e) {
        ChxaException answer = e instanceof ChxaException ? (ChxaException) e : null;
        boolean isTakenOver = e instanceof Sink.TakenOver || answer != null && answer.code() == ErrorCode.FENCED;
        if (state == State.CLOSED) {
            return;
        }
        if (!isTakenOver && answer != null && !passes(answer)) {
            crashed(e);
            return;
        }
        state = State.RECOVERING;
        fatal = null;
        keep(0);
        metrics.retries.increment();
        long now = Clock.nowMs();
        retryAtMs = now + Math.min(RETRY_MS_MAX, RETRY_MS_MIN << Math.min(failures, 10));
        if (isTakenOver) {
            sink.disown();
            retryAtMs = now + TAKEN_OVER_MS;
        }
        boolean wasBlocked = isBlocked;
        isBlocked = e instanceof Sink.Blocked;
        if (failures++ == 0 || now >= warnAtMs || isBlocked && !wasBlocked) {
            if (isBlocked) {
                LOG.error("{}: {}", sink.name, e.getMessage());
            } else {
                LOG.warn("{}: paused; it will continue after the last commit. Reason: {}", sink.name, e.getMessage());
            }
            warnAtMs = now + WARN_AGAIN_MS;
        }
    }

    private static boolean passes(ChxaException e) {
        return e.isRetryable() || e.needsRewrite() || e.lacksReplicas() || e.code() == ErrorCode.INTERNAL;
    }
}
