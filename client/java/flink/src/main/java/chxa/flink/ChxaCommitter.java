// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Json;
import java.util.Collection;
import org.apache.flink.api.connector.sink2.Committer;
import org.apache.flink.metrics.Counter;
import org.apache.flink.metrics.groups.SinkCommitterMetricGroup;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Commits what a complete checkpoint names.
 *
 * <p>A commit may be repeated at any time, so a crash before, during or after it does no harm: Flink restores the checkpoint and
 * asks for the same commits again.
 */
final class ChxaCommitter implements Committer<Committable> {
    private static final Logger LOG = LoggerFactory.getLogger(ChxaCommitter.class);

    private final ChxaClient client;
    private final Commits commits;
    private final Counter heuristic;
    private volatile long commitMillis;

    ChxaCommitter(ChxaClient client, SinkCommitterMetricGroup metrics) {
        this.client = client;
        commits = new Commits(metrics);
        heuristic = metrics.addGroup("chxa").counter("heuristic");
        metrics.addGroup("chxa").gauge("commitMillis", () -> commitMillis);
    }

    @Override
    public void commit(Collection<CommitRequest<Committable>> requests) {
        for (CommitRequest<Committable> request : requests) {
            Committable committable = request.getCommittable();
            long started = System.nanoTime();
            try {
                Json record = commit(committable);
                if (record.text("heuristic") != null) {
                    heuristic.inc();
                    LOG.error("{}: an operator gave up some or all of its {} rows ({}): {}", committable.id, committable.rows,
                        record.text("heuristic"), record.text("given_reason"));
                }
                if (record.flag("replay")) {
                    request.signalAlreadyCommitted();
                }
            } catch (ChxaException e) {
                if (e.isRetryable()) {
                    // The client has tried for the whole deadline. With retryLater, Flink would wait that long many times over.
                    LOG.warn("{}: not committed yet; the job restarts, and tries again: {}", committable.id, e.getMessage());
                } else {
                    LOG.error("{}: its {} rows are in the checkpoint, and cannot be committed: {}", committable.id, committable.rows,
                        e.getMessage());
                }
                request.signalFailedWithUnknownReason(e.code() == ErrorCode.WRONG_STATE ? rolledBack(committable, e) : e);
            }
            commitMillis = (System.nanoTime() - started) / 1_000_000;
            Pacer.blockedSince(started);
        }
    }

    /** No restart brings the rows back. It would only take the sink's name away from the job that has it now. */
    private static SuppressRestartsException rolledBack(Committable committable, ChxaException e) {
        String name = committable.id.split(":")[0].replaceFirst("[.][0-9]+$", "");
        return new SuppressRestartsException(new IllegalStateException(committable.id + " is in the checkpoint, and was rolled back. "
            + "Either another job with the sink name " + name + " has started, or an operator did it", e));
    }

    /** chxad removes a record an hour after the commit, and Flink asks for that commit again whenever it restores this state. */
    private Json commit(Committable committable) throws ChxaException {
        try {
            return commits.commit(client.transaction(committable.id, committable.ownerUrl));
        } catch (ChxaException e) {
            if (e.code() == ErrorCode.TXN_NOT_FOUND && hasCommitted(committable.id)) {
                return Json.parse("{\"replay\": true}");
            }
            throw e;
        }
    }

    /** Whether what its sink has committed last is this transaction or a later one: Flink commits them in their order. */
    private boolean hasCommitted(String id) throws ChxaException {
        String last = client.sink(id.split(":")[0]).object("checkpoint").text("xid");
        return last != null && ChxaWriter.lineageOf(last).equals(ChxaWriter.lineageOf(id))
            && ChxaWriter.afterOf(last) >= ChxaWriter.afterOf(id);
    }

    @Override
    public void close() {
    }
}
