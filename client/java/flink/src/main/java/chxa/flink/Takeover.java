// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaClient;
import chxa.client.Json;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.OptionalLong;
import java.util.stream.Stream;
import org.apache.flink.api.connector.sink2.WriterInitContext;
import org.apache.flink.metrics.Counter;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * What a writer does when it starts from checkpoint R, for its own sink and for those of subtasks that no longer exist.
 * {@link Lineage} explains the names.
 *
 * <ol>
 * <li>It fails if any subtask has decided to commit a transaction with AFTER ≥ R, because those rows would double.
 * A writer without state also fails if another lineage has prepared rows, because it cannot know whether their
 * checkpoint is complete.
 * <li>It takes the next epoch. Whatever an older instance still sends is refused from then on.
 * <li>It repeats step 1. That came first so that a refused start leaves a running job alone.
 * <li>It rolls back what was never prepared, and what has AFTER ≥ R: the source will send those rows again. What was
 * prepared before R is in the state of some committer, which commits it. After a change of the parallelism, that may be
 * any of them. It does not start while rows with AFTER ≥ R may still appear: a later restore would take them for a
 * committer's.
 * </ol>
 *
 * <p>So every parallelism may follow every other one, and a crash during this start is an ordinary one.
 */
final class Takeover {
    private static final Logger LOG = LoggerFactory.getLogger(Takeover.class);

    final String lineage;
    final String ownSink;
    private final ChxaSink.Builder<?> options;
    private final JobKind job;
    private final ChxaClient client;
    private final Collection<String> saved; // the lineages in the writer's state
    private final OptionalLong restored;
    private final int subtask;
    private final int parallelism;
    private final Counter rolledBack;

    Takeover(ChxaSink<?> sink, ChxaClient client, WriterInitContext context, Collection<String> saved) {
        options = sink.options;
        job = sink.job;
        this.client = client;
        this.saved = new HashSet<>(saved);
        restored = context.getRestoredCheckpointId();
        subtask = context.getTaskInfo().getIndexOfThisSubtask();
        parallelism = context.getTaskInfo().getNumberOfParallelSubtasks();
        rolledBack = context.metricGroup().addGroup("chxa").counter("rolledBackAtRestore");
        lineage = saved.isEmpty() ? job.newLineage(context) : saved.iterator().next();
        ownSink = Lineage.prefix(options.sinkName, lineage) + subtask;
    }

    /** Returns the new epoch of the writer's own sink. */
    long run() throws IOException {
        List<String> others = new ArrayList<>();
        String prefix = job.isOneOff ? Lineage.prefix(options.sinkName, lineage) : options.sinkName + ".";
        if (!saved.isEmpty() && job.hasCheckpoints()) { // before the sinks, which show a commit once it has ended
            client.list("state=Committing&sink=" + prefix + "*").forEach(this::requireNoLaterCommit);
        }
        for (Json known : client.sinks(prefix)) {
            String sink = known.text("sink");
            int number = Lineage.subtaskOf(options.sinkName, sink);
            if (number < 0) {
                continue;
            }
            boolean isMine = number % parallelism == subtask;
            boolean isThisJobs = Stream.concat(saved.stream(), Stream.of(lineage))
                .anyMatch(one -> sink.equals(Lineage.prefix(options.sinkName, one) + number));
            if (isMine || job.hasCheckpoints()) { // without checkpoints, another subtask may have ended by now
                requireLatest(known);
            }
            // A restored job may have been a one-off job before, and only its lost state knew that.
            if (isMine && saved.isEmpty() && (isThisJobs || job.isRestored)) {
                requireClaimed(client.sink(sink));
            }
            if (isMine && isThisJobs && !sink.equals(ownSink)) {
                others.add(sink);
            }
        }
        long epoch = take(ownSink);
        for (String sink : others) {
            take(sink);
        }
        return epoch;
    }

    private long take(String sink) throws IOException {
        long epoch = client.fence(sink);
        Json state = client.sink(sink);
        if (requireLatest(state)) {
            LOG.warn("{} has committed rows after checkpoint {}. They will be there twice", sink, restored.getAsLong());
        }
        state.objects("open").forEach(this::requireNoLaterCommit);
        requireClaimed(state);
        for (Json open : state.objects("open")) {
            String id = open.text("xid");
            if (isBeforeRestored(id) && !"Initialized".equals(open.text("state"))) {
                LOG.info("{} is {} and part of checkpoint {}: left to its committer", id, open.text("state"),
                    restored.getAsLong());
            } else if ("Prepared".equals(open.text("state"))) {
                Leftovers.rollBack(client, open);
                rolledBack.inc();
            } else if (Leftovers.tryRollBack(client, open)) {
                rolledBack.inc();
            }
        }
        return epoch;
    }

    private boolean isBeforeRestored(String xid) {
        return restored.isPresent() && Lineage.afterOf(xid) < restored.getAsLong();
    }

    /** Fails if the sink has committed rows after the restored checkpoint, or returns true if the user accepts that. */
    private boolean requireLatest(Json sink) {
        return requireLatest(sink.text("sink"), sink.object("checkpoint").text("xid"));
    }

    private boolean requireLatest(String sink, String last) {
        boolean isOlder = last != null && options.exactlyOnce && saved.contains(Lineage.of(last))
            && !isBeforeRestored(last);
        if (isOlder && !options.restoreOlder) {
            throw refusal("checkpoint " + restored.getAsLong() + " is older than what " + sink
                + " has committed: " + last + ". Its rows since then would be there twice. Restore the latest "
                + "checkpoint, or accept this with sink.restore-older");
        }
        return isOlder;
    }

    /** A decided commit is never undone, so it counts even while its node is away. */
    private void requireNoLaterCommit(Json open) {
        String id = open.text("xid");
        String sink = open.text("sink");
        if ("Committing".equals(open.text("state")) && Lineage.subtaskOf(options.sinkName, sink) >= 0) {
            requireLatest(sink, id);
        }
    }

    /** Fails if the sink has prepared rows that may belong to a checkpoint which this writer did not get. */
    private void requireClaimed(Json sink) {
        boolean startsAnew = restored.isEmpty() && !job.isRestored;
        if (!saved.isEmpty() || startsAnew && options.rollsBackUnclaimed) {
            return;
        }
        for (Json open : sink.objects("open")) {
            String id = open.text("xid");
            if ("Prepared".equals(open.text("state")) && !lineage.equals(Lineage.of(id))
                && (restored.isEmpty() || isBeforeRestored(id))) {
                String all = Leftovers.listed(Lineage.prefix(options.sinkName, Lineage.of(id)));
                throw refusal(id + " has " + open.number("rows") + " prepared rows of an earlier job, and this sink "
                    + "has no state that says what to do with them. Restore that job from its last checkpoint, with "
                    + "the same query. Or, if this job's source continues after those rows, run: chxa commit " + all
                    + ". If it reads them again, run: chxa rollback --force " + all
                    + (startsAnew ? ", or set 'sink.unclaimed-rows' = 'rollback'" : ""));
            }
        }
    }

    private static SuppressRestartsException refusal(String why) {
        return new SuppressRestartsException(new IllegalStateException(why));
    }
}
