// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Json;
import chxa.client.Transaction;
import java.util.concurrent.TimeUnit;
import org.apache.flink.metrics.MetricGroup;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Commits a subtask's transactions, and reports one that is blocked while it waits. Use by one thread. */
final class Commits {
    private static final Logger LOG = LoggerFactory.getLogger(Commits.class);
    private static final long LOG_AGAIN_NANOS = TimeUnit.MINUTES.toNanos(1);

    private volatile boolean isBlocked;
    private long loggedAt; // as of System.nanoTime()

    Commits(MetricGroup metrics) {
        metrics.addGroup("chxa").gauge("blockedCommits", () -> isBlocked ? 1 : 0);
    }

    /** After an exception the metric stays as it is, until the job has restarted. */
    Json commit(Transaction transaction) throws ChxaException {
        Json record = transaction.commitReporting(error -> report(transaction.id(), error));
        if (isBlocked) {
            LOG.info("{}: the commit is no longer blocked", transaction.id());
        }
        isBlocked = false;
        return record;
    }

    private void report(String id, ChxaException error) {
        if (error.code() == ErrorCode.BLOCKED && (!isBlocked || System.nanoTime() - loggedAt > LOG_AGAIN_NANOS)) {
            LOG.error("The commit of {} is blocked, and no later row appears until it ends. `chxa show {}` says what "
                + "to do. Reason: {}", id, id, error.getMessage());
            loggedAt = System.nanoTime();
            isBlocked = true;
        }
    }
}
