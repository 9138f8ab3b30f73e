// SPDX-License-Identifier: Apache-2.0
package chxa.connect;

import chxa.client.BatchWriter;
import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Json;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.kafka.common.TopicPartition;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * What chxad knows of one partition: the epoch of its writer, and the position that was committed last.
 *
 * <p>A new owner raises the epoch by a large step. An owner that recovers from a failure raises its own epoch by one.
 * That fences its own requests that are still on their way, and never takes the partition from a newer owner.
 *
 * <p>Use by one thread at a time.
 */
final class Sink {
    private static final Logger LOG = LoggerFactory.getLogger(Sink.class);
    private static final int NAME_LENGTH_MAX = 280;
    private static final int OWNER_STEP = 1 << 20;

    final String name;
    private final ChxaClient client;
    private final Metrics metrics;
    private long epoch; // the last one that we asked for; 0: none
    private String checkedXid; // the last commit whose outcome we have seen; null: none

    /** Another task has taken the partition over. */
    static final class TakenOver extends IOException {
        private static final long serialVersionUID = 1;

        TakenOver() {
            super("another task has taken the partition over");
        }
    }

    /** A decided commit of the partition cannot finish. Its node keeps trying. */
    static final class Blocked extends IOException {
        private static final long serialVersionUID = 1;

        Blocked(String xid, String reason) {
            super("the commit of " + xid + " is blocked, and no later record is written until it ends. `chxa show "
                + xid + "` says what to do. Reason: " + reason);
        }
    }

    Sink(ChxaClient client, String name, Metrics metrics) {
        this.client = client;
        this.metrics = metrics;
        this.name = name;
    }

    /** CONNECTOR:TOPIC:PARTITION; neither name may have a colon. If that is too long, the topic ends in a hash. */
    static String name(String connector, TopicPartition id) {
        String name = connector + ":" + id.topic() + ":" + id.partition();
        if (name.length() <= NAME_LENGTH_MAX) {
            return name;
        }
        UUID hash = UUID.nameUUIDFromBytes(id.topic().getBytes(StandardCharsets.UTF_8));
        return connector + ":" + id.topic().substring(0, 100) + ":" + hash + ":" + id.partition();
    }

    /** Fences all earlier writers, ends what they left open, and returns the position that can no longer change. */
    Position recover() throws IOException {
        fence();
        for (Json open : client.sink(name).objects("open")) {
            settle(open);
        }
        // Read it after the list: a commit may have finished meanwhile.
        Json checkpoint = client.sink(name).object("checkpoint");
        checkLastCommit(checkpoint.text("xid"));
        return Position.of(checkpoint.object("meta"));
    }

    /** Reports a commit whose rows may be missing. Its position holds, because writing them again could double them. */
    void checkOutcome(Json record) {
        checkedXid = record.text("xid");
        if (record.text("heuristic") != null) {
            metrics.heuristic.increment();
            LOG.error("{}: some or all rows of {} may be missing ({}), and its records are not read again. "
                + "`chxa show {}` says more. Reason: {}", name, checkedXid, record.text("heuristic"), checkedXid,
                record.text(record.text("given_reason") == null ? "reason" : "given_reason"));
        }
    }

    /** A blocked commit ends without us, and the checkpoint does not say how. */
    private void checkLastCommit(String xid) throws ChxaException {
        if (xid == null || xid.equals(checkedXid)) {
            return;
        }
        try {
            checkOutcome(client.transaction(xid, null).get());
        } catch (ChxaException e) {
            if (e.isRetryable()) {
                throw e;
            }
            // Its record has expired, or belongs to the user who had the sink before.
            LOG.debug("{}: cannot read the outcome of {}: {}", name, xid, e.getMessage());
        }
    }

    /** The next recover takes the partition from whoever has it. */
    void disown() {
        epoch = 0;
    }

    BatchWriter writer() {
        return new BatchWriter(client, name, epoch).releaseRecords();
    }

    /** Commits a position without rows. */
    void moveTo(Position position) throws IOException {
        recover();
        try (BatchWriter writer = writer()) {
            writer.begin("moved");
            writer.end().commit(position.meta());
        }
    }

    private void fence() throws IOException {
        long newest = client.sink(name).number("epoch");
        if (epoch != 0 && newest > epoch) {
            throw new TakenOver();
        }
        boolean isNewOwner = epoch == 0;
        // At random: two who start at once read the same epoch, and only one of them may go on.
        epoch = isNewOwner ? newest + OWNER_STEP + ThreadLocalRandom.current().nextInt(OWNER_STEP) : epoch + 1;
        try {
            client.recover(name, epoch, List.of(), List.of());
        } catch (ChxaException e) {
            if (!isNewOwner || e.code() != ErrorCode.FENCED) {
                throw e;
            }
            disown();
            fence();
        }
    }

    private void settle(Json open) throws IOException {
        String xid = open.text("xid");
        String state = open.text("state");
        if (open.number("epoch") > epoch) {
            throw new TakenOver();
        }
        if (state.equals("Committing") && open.flag("blocked")) {
            throw new Blocked(xid, open.text("reason"));
        }
        if (state.equals("Committing")) {
            // Its node finishes it without us.
            throw new IOException("waiting for the commit of " + xid + " at " + open.text("owner_url")
                + (open.text("reason") == null ? "" : ": " + open.text("reason")));
        }
        try {
            client.transaction(xid, open.text("owner_url")).rollback();
        } catch (ChxaException e) {
            // The fence does not stop the commit of a prepared transaction.
            if (!e.isRetryable() || state.equals("Prepared")) {
                throw e;
            }
            LOG.info("{}: cannot roll it back now; a time-out will: {}", xid, e.getMessage());
        }
    }
}
