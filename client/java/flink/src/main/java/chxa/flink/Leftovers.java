// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Json;
import java.io.IOException;
import java.time.Duration;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Removes transactions and sinks that no job needs any more. */
final class Leftovers {
    static final Duration DEADLINE = Duration.ofSeconds(5);
    private static final Logger LOG = LoggerFactory.getLogger(Leftovers.class);

    private Leftovers() {
    }

    /** For a message: the shell's words for the prepared transactions of the sinks with this prefix. */
    static String listed(String prefix) {
        return "$(chxa list -q --state Prepared --sink '" + prefix + "*')";
    }

    /** Rolls back the transaction of this record. It waits for a node that is away, until the client's deadline. */
    static void rollBack(ChxaClient client, Json open) throws IOException {
        try {
            decide(client.impatient(DEADLINE), open); // a patient client would also wait for the removal of the files
        } catch (ChxaException e) {
            if (!e.isRetryable()) {
                throw e;
            }
            decidePatiently(client, open);
        }
    }

    /** The same without waiting. Returns whether it could be rolled back now. */
    static boolean tryRollBack(ChxaClient client, Json open) throws ChxaException {
        String id = open.text("xid");
        try {
            decide(client.impatient(DEADLINE), open);
            return true;
        } catch (ChxaException e) {
            if (!e.isRetryable()) {
                throw e;
            }
            LOG.warn("{} is {} at {} and could not be rolled back now. If it is Prepared, do it later with: "
                + "chxa rollback {}", id, open.text("state"), open.text("owner_url"), id, e);
            return false;
        }
    }

    private static void decidePatiently(ChxaClient client, Json open) throws IOException {
        try {
            decide(client, open);
        } catch (ChxaException e) {
            if (!e.isRetryable()) {
                throw e;
            }
            String id = open.text("xid");
            throw new IOException("this job cannot start while the " + open.number("rows") + " rows of " + id
                + " may still appear, because it writes them again. So do not commit, load or restore them yourself."
                + " If node " + open.text("owner") + " is down, start it. If it is lost, see: chxa show " + id, e);
        }
    }

    /** Returns once its rows can no longer appear. */
    private static void decide(ChxaClient client, Json open) throws ChxaException {
        String id = open.text("xid");
        try {
            client.transaction(id, open.text("owner_url")).rollback();
        } catch (ChxaException e) {
            if (e.code() != ErrorCode.PENDING || !"Aborting".equals(e.answer().text("state"))) {
                throw e;
            }
        }
        LOG.info("{} was {}: rolled back, {} rows", id, open.text("state"), open.number("rows"));
    }

    /** Makes chxad forget a sink of a one-off job, unless that still has open transactions. */
    static void retire(ChxaClient client, String sink) {
        try {
            client.impatient(DEADLINE).forgetSink(sink);
        } catch (ChxaException e) {
            if (e.code() != ErrorCode.WRONG_STATE) {
                LOG.info("{} stays in the list of sinks: {}", sink, e.getMessage());
            }
        }
    }
}
