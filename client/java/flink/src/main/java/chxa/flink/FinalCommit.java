// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.Json;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.List;
import org.apache.flink.runtime.execution.SuppressRestartsException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The end of a job without checkpoints: one committer gets the transactions of all writers, and commits them.
 *
 * <p>Before the first commit, it <em>decides</em>: it gives the sink NAME.LINEAGE an epoch. Until then, a failure has
 * changed nothing, and Flink may run the writers again. After that, they would double rows, and so they fail the job.
 * After the last commit, it retires the job's sinks. chxad shows a retired sink's epoch for at least another hour.
 */
final class FinalCommit {
    private static final Logger LOG = LoggerFactory.getLogger(FinalCommit.class);
    private static final long POLL_MS = 200;

    private final ChxaClient client;
    private final String decision;
    private final String prefix;

    FinalCommit(ChxaClient client, String name, String lineage) {
        this.client = client;
        decision = name + "." + lineage;
        prefix = Lineage.prefix(name, lineage);
    }

    /** Waits for other jobs of this name to finish their commits. If one does not, this job may be its rerun. */
    static void awaitOthers(ChxaClient client, ChxaSink.Builder<?> options) throws IOException {
        long end = System.nanoTime() + options.deadline.toNanos();
        for (Json open : prepared(client, Lineage.oneOffPrefix(options.sinkName))) {
            if (Lineage.subtaskOf(options.sinkName, open.text("sink")) < 0) {
                continue;
            }
            FinalCommit other = new FinalCommit(client, options.sinkName, Lineage.of(open.text("xid")));
            while (other.isDecided() && !prepared(client, other.prefix).isEmpty()) {
                if (System.nanoTime() - end > 0) {
                    throw new SuppressRestartsException(other.unfinished("An earlier job", null));
                }
                pause();
            }
        }
    }

    private static void pause() throws InterruptedIOException {
        try {
            Thread.sleep(POLL_MS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new InterruptedIOException();
        }
    }

    private boolean isDecided() throws ChxaException {
        return client.sink(decision).number("epoch") > 0;
    }

    private static List<Json> prepared(ChxaClient client, String prefix) throws ChxaException {
        return client.list("state=Prepared,Committing&sink=" + prefix + "*");
    }

    /** For a writer, before and after it rolls back the rows of its earlier attempt. */
    void requireUndecided() throws ChxaException {
        if (isDecided()) {
            throw new SuppressRestartsException(unfinished("This job", null));
        }
    }

    /** Fails, and commits nothing, if somebody has rolled back one of these. */
    void decide(List<Committable> all) throws ChxaException {
        for (Committable one : all) {
            if (client.transaction(one.id, one.ownerUrl).get().text("state").startsWith("Abort")) {
                throw new SuppressRestartsException(new IllegalStateException(one.id + " was rolled back, so this job "
                    + "cannot commit. Run it again"));
            }
        }
        client.recover(decision, 1, List.of(), List.of());
    }

    /** The error of a job that has decided, and has not seen all its commits succeed. */
    IllegalStateException unfinished(String job, Exception cause) {
        return new IllegalStateException(job + " has written all its rows, and was interrupted while it committed "
            + "them. A rerun would store some twice. Commit the rest, if any, with: chxa commit "
            + Leftovers.listed(prefix), cause);
    }

    /** After the last commit. */
    void retire(List<Committable> all) {
        all.stream().map(one -> Lineage.sinkOf(one.id)).distinct().forEach(sink -> Leftovers.retire(client, sink));
        Leftovers.retire(client, decision);
    }

    /** The job has failed, or was cancelled. Removes the rows of the writers that had ended, unless it has decided. */
    void abandon() {
        try {
            if (isDecided()) {
                return;
            }
            for (Json open : prepared(client, prefix)) {
                Leftovers.tryRollBack(client, open);
                Leftovers.retire(client, open.text("sink"));
            }
        } catch (ChxaException e) {
            LOG.warn("The job may leave prepared rows, which `chxa list` shows as {}*: {}", prefix, e.getMessage());
        }
    }
}
