// SPDX-License-Identifier: Apache-2.0
package chxa.flink;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Json;
import java.time.Duration;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Removes transactions and sinks that no job needs any more. It does not wait for a node that is away. */
final class Leftovers {
    static final Duration DEADLINE = Duration.ofSeconds(5);
    private static final Logger LOG = LoggerFactory.getLogger(Leftovers.class);

    private Leftovers() {
    }

    /** For a message: the shell's words for the prepared transactions of the sinks with this prefix. */
    static String listed(String prefix) {
        return "$(chxa list -q --state Prepared --sink '" + prefix + "*')";
    }

    /** Returns whether the transaction of this record could be rolled back now. */
    static boolean rollBack(ChxaClient client, Json open) throws ChxaException {
        String id = open.text("xid");
        try {
            client.impatient(DEADLINE).transaction(id, open.text("owner_url")).rollback();
            LOG.info("{} was {}: rolled back, {} rows", id, open.text("state"), open.number("rows"));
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
