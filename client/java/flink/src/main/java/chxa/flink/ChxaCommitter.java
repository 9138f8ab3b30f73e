// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Json;
import java.util.Collection;
import java.util.List;
import java.util.stream.Collectors;
import org.apache.flink.api.connector.sink2.Committer;
import org.apache.flink.api.connector.sink2.CommitterInitContext;
import org.apache.flink.metrics.Counter;
import org.apache.flink.metrics.groups.SinkCommitterMetricGroup;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Commits what a complete checkpoint names, or carries out a {@link FinalCommit}.
 *
 * <p>A commit may be repeated at any time, so a crash before, during or after it does no harm: Flink restores the checkpoint and
 * asks for the same commits again.
 */
final class ChxaCommitter implements Committer<Committable> {
    private static final Logger LOG = LoggerFactory.getLogger(ChxaCommitter.class);

    private final ChxaSink.Builder<?> options;
    private final ChxaClient client;
    private final long restored; // the checkpoint; 0: none
    private final FinalCommit end; // null: the job has none, or another subtask carries it out
    private final Commits commits;
    private final Counter heuristic;
    private boolean abandonsAtClose;
    private volatile long commitMillis;

    ChxaCommitter(ChxaSink<?> sink, CommitterInitContext context) {
        options = sink.options;
        client = options.client(options.deadline);
        restored = context.getRestoredCheckpointId().orElse(0);
        end = sink.job.commitsAtEnd && context.getTaskInfo().getIndexOfThisSubtask() == 0
            ? new FinalCommit(client, options.sinkName, sink.job.newLineage(context)) : null;
        abandonsAtClose = end != null && sink.job.isPipelined;
        SinkCommitterMetricGroup metrics = context.metricGroup();
        commits = new Commits(metrics);
        heuristic = metrics.addGroup("chxa").counter("heuristic");
        metrics.addGroup("chxa").gauge("commitMillis", () -> commitMillis);
    }

    @Override
    public void commit(Collection<CommitRequest<Committable>> requests) throws ChxaException {
        if (end == null) {
            commitEach(requests);
            return;
        }
        List<Committable> all = requests.stream().map(CommitRequest::getCommittable).collect(Collectors.toList());
        end.decide(all);
        abandonsAtClose = false;
        commitEach(requests);
        end.retire(all);
    }

    private void commitEach(Collection<CommitRequest<Committable>> requests) {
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
                request.signalFailedWithUnknownReason(explained(committable, e));
            }
            commitMillis = (System.nanoTime() - started) / 1_000_000;
            Pacer.blockedSince(started);
        }
    }

    /** No restart brings back lost rows or a lost record. It would only take the sink's name away from the job that has it now. */
    private Exception explained(Committable committable, ChxaException e) {
        String why;
        if (e.code() == ErrorCode.WRONG_STATE) {
            why = " is in the checkpoint, and was rolled back. Either another job with the sink name " + options.sinkName
                + " has started, or an operator did it";
        } else if (e.code() == ErrorCode.TXN_NOT_FOUND && isRestored(committable)) {
            why = " is in the checkpoint, and chxad no longer knows whether it was committed. Since then, another job has used the sink "
                + "name " + options.sinkName + ", or the sink was retired. If the table has these " + committable.rows
                + " rows, as it does after `flink stop`, accept this state with 'sink.restore-older' = 'allow'";
        } else {
            return end == null ? e : end.unfinished("This job", e);
        }
        return new SuppressRestartsException(new IllegalStateException(committable.id + why, e));
    }

    private boolean isRestored(Committable committable) {
        return Lineage.afterOf(committable.id) < restored;
    }

    /** chxad removes a record an hour after the commit, and Flink asks for that commit again whenever it restores this state. */
    private Json commit(Committable committable) throws ChxaException {
        try {
            return commits.commit(client.transaction(committable.id, committable.ownerUrl));
        } catch (ChxaException e) {
            if (e.code() == ErrorCode.TXN_NOT_FOUND && (options.restoreOlder && isRestored(committable) || hasCommitted(committable.id))) {
                return Json.parse("{\"replay\": true}");
            }
            throw e;
        }
    }

    /** Whether what its sink has committed last is this transaction or a later one: Flink commits them in their order. */
    private boolean hasCommitted(String id) throws ChxaException {
        String last = client.sink(Lineage.sinkOf(id)).object("checkpoint").text("xid");
        return last != null && Lineage.of(last).equals(Lineage.of(id)) && Lineage.afterOf(last) >= Lineage.afterOf(id);
    }

    @Override
    public void close() {
        if (abandonsAtClose) {
            end.abandon();
        }
    }
}
