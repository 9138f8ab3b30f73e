// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Leaves a task time for rows when its checkpoints are slow.
 *
 * <p>The last INSERT, the prepare and the commit block the task's thread. If they fill the interval, the next
 * checkpoint is due when they end, and has hardly a row. But Flink starts no checkpoint while the last one is open.
 * So a slow checkpoint is held open in the background, and the task writes the next transaction meanwhile.
 *
 * <p>This changes only when a checkpoint completes, and never what is in it. All methods but {@link #hold} are for the
 * task's thread.
 */
final class Pacer {
    private static final Logger LOG = LoggerFactory.getLogger(Pacer.class);
    private static final long HOLD_MS_MAX = 60_000;
    /** A hold ends early after one of these parts without a row. */
    private static final int HOLD_PARTS = 4;
    private static final long WARN_AGAIN_MS = 600_000;
    /** How long checkpoints have blocked this thread, in all the writers and committers of its chain. */
    private static final ThreadLocal<Long> BLOCKED_MS = ThreadLocal.withInitial(() -> 0L);

    private final ChxaSink<?> sink;
    private final AtomicLong steps = new AtomicLong(); // odd while the writer works
    private final CountDownLatch ended = new CountDownLatch(1);
    private SinkWriter.Context context; // null: no row since the last checkpoint
    private CheckpointHook hook; // null: not needed yet
    private boolean canHold = true;
    private long blockedMs = BLOCKED_MS.get(); // at the last checkpoint with rows
    private long lastCostMs;
    private volatile long releasedAtMs = nowMs(); // when that checkpoint's hold ends
    private long warnAtMs = nowMs();

    Pacer(ChxaSink<?> sink) {
        this.sink = sink;
    }

    /** A checkpoint has blocked this thread since that time of {@link System#nanoTime}. */
    static void blockedSince(long nanoTime) {
        BLOCKED_MS.set(BLOCKED_MS.get() + TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - nanoTime));
    }

    void beginRow(SinkWriter.Context ofRow) {
        context = ofRow;
        beginWork();
    }

    /** Until {@link #endWork}, a lack of rows does not mean that the source has none. */
    void beginWork() {
        steps.lazySet(steps.get() + 1);
    }

    void endWork() {
        steps.lazySet(steps.get() + 1);
    }

    /** No row will follow. */
    void end() {
        ended.countDown();
    }

    /** Decides how long to hold the checkpoint that is being taken. */
    void checkpoint() {
        if (hook != null) {
            hook.clear();
        }
        if (context == null || !sink.job.hasCheckpoints()) {
            return;
        }
        long intervalMs = sink.job.checkpointIntervalMs;
        long now = nowMs();
        long costMs = BLOCKED_MS.get() - blockedMs;
        long freeMs = Math.max(0, now - releasedAtMs - costMs); // what the rows got without a hold
        long usualMs = Math.min(costMs, 2 * lastCostMs); // one slow checkpoint, as in an outage, counts little
        blockedMs += costMs;
        lastCostMs = costMs;

        // Rows get half of the time, and up to three quarters as the cost grows beyond half the interval.
        long wantedMs = (long) (usualMs * Math.max(1, Math.min(3, 2.0 * usualMs / intervalMs)));
        long safeMs = Math.min(HOLD_MS_MAX, (sink.job.checkpointTimeoutMs - costMs - freeMs) / 2);
        long holdMs = Math.min(wantedMs - freeMs, safeMs);
        releasedAtMs = holdMs > 0 && holdUntil(now + holdMs) ? now + holdMs : now;
        context = null;
        if (usualMs > freeMs && usualMs > intervalMs / 2 && now >= warnAtMs) {
            LOG.warn("{}: writing and committing a checkpoint takes {} ms, and one is due every {} ms. Checkpoints "
                + "will complete later, to leave time for rows. Raise execution.checkpointing.interval or "
                + "execution.checkpointing.min-pause", sink.options.sinkName, usualMs, intervalMs);
            warnAtMs = now + WARN_AGAIN_MS;
        }
    }

    private boolean holdUntil(long endMs) {
        try {
            if (canHold) {
                hook = hook == null ? new CheckpointHook(context, this::hold) : hook;
                hook.set(endMs);
            }
        } catch (Exception | LinkageError e) {
            canHold = false;
            LOG.warn("{}: cannot delay checkpoints in this job, so slow ones may leave no time for rows. Set "
                + "execution.checkpointing.min-pause. Reason: {}", sink.options.sinkName, e.toString());
        }
        return canHold;
    }

    /** In a thread of the checkpoint, which Flink interrupts if it gives the checkpoint up. */
    private void hold(long endMs) {
        long partMs = (endMs - nowMs()) / HOLD_PARTS;
        try {
            for (int part = 0; part < HOLD_PARTS; part++) {
                long before = steps.get();
                if (ended.await(partMs, TimeUnit.MILLISECONDS) || before % 2 == 0 && before == steps.get()) {
                    break;
                }
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        releasedAtMs = nowMs();
    }

    private static long nowMs() {
        return TimeUnit.NANOSECONDS.toMillis(System.nanoTime());
    }
}
