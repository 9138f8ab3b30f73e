// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Transaction;
import java.time.Duration;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** Keeps an open transaction from the node's idle time-out, until it is stopped or the transaction has ended. */
final class KeepAlive {
    /** For a node that does not tell its time-out. */
    private static final Duration USUAL_PAUSE = Duration.ofSeconds(10);
    private static final ScheduledThreadPoolExecutor TIMER = new ScheduledThreadPoolExecutor(1, KeepAlive::daemon);
    /** A node that hangs must not hold up the transactions of others. */
    private static final Executor SENDERS = Executors.newCachedThreadPool(KeepAlive::daemon);

    static {
        TIMER.setRemoveOnCancelPolicy(true);
        TIMER.setKeepAliveTime(1, TimeUnit.MINUTES);
        TIMER.allowCoreThreadTimeOut(true);
    }

    private final Transaction transaction;
    private Future<?> next;
    private boolean stopped;

    KeepAlive(Transaction transaction) {
        this.transaction = transaction;
        schedule();
    }

    private static Thread daemon(Runnable task) {
        Thread thread = new Thread(task, "chxa-keep-alive");
        thread.setDaemon(true);
        return thread;
    }

    synchronized void stop() {
        stopped = true;
        next.cancel(false);
    }

    synchronized boolean isStopped() {
        return stopped;
    }

    private synchronized void schedule() {
        if (!stopped) {
            Duration pause = transaction.idleTimeout().map(timeout -> timeout.dividedBy(4)).orElse(USUAL_PAUSE);
            next = TIMER.schedule(() -> SENDERS.execute(this::send), pause.toMillis(), TimeUnit.MILLISECONDS);
        }
    }

    private void send() {
        try {
            // It repeats the begin, which would open an empty transaction if the record were gone.
            if ("Initialized".equals(transaction.get().text("state")) && !isStopped()) {
                transaction.keepAlive();
            } else {
                stop();
            }
        } catch (ChxaException e) {
            if (e.code() == ErrorCode.TXN_NOT_FOUND) {
                stop();
            }
        }
        schedule();
    }
}
