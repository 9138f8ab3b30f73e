// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import static javax.transaction.xa.XAException.XAER_DUPID;
import static javax.transaction.xa.XAException.XAER_NOTA;
import static javax.transaction.xa.XAException.XAER_PROTO;
import static javax.transaction.xa.XAException.XAER_RMERR;
import static javax.transaction.xa.XAException.XAER_RMFAIL;
import static javax.transaction.xa.XAException.XA_HEURCOM;
import static javax.transaction.xa.XAException.XA_HEURHAZ;
import static javax.transaction.xa.XAException.XA_HEURMIX;
import static javax.transaction.xa.XAException.XA_HEURRB;
import static javax.transaction.xa.XAException.XA_RBBASE;
import static javax.transaction.xa.XAException.XA_RBEND;
import static javax.transaction.xa.XAException.XA_RBROLLBACK;
import static javax.transaction.xa.XAException.XA_RBTIMEOUT;
import static javax.transaction.xa.XAResource.XA_OK;

import chxa.client.ErrorCode;
import java.util.Map;

/**
 * The XA code for each answer of a node: the same as libchxa's.
 *
 * <p>A manager never retries after a final code. So we return one only if the outcome is certain, and otherwise
 * {@code XAER_RMFAIL}.
 */
final class XaTable {
    /** The calls that reach a node, split by the flags that change them. */
    enum Event { START, JOIN, PREPARE, COMMIT, COMMIT_ONE, ROLLBACK, FORGET }

    private static final int HEUR = -100; // depends on what the operator did
    private static final int RB = -101; // XA_RBTIMEOUT or XA_RBROLLBACK
    private static final int NEVER = -102; // not refused in that state

    private static final Map<String, int[]> BY_STATE = Map.of(
        //                 start       join        prepare     commit       one phase    rollback     forget
        "Unknown",     row(NEVER,      XAER_NOTA,  XAER_NOTA,  XAER_NOTA,   XAER_NOTA,   XA_OK,       XAER_NOTA),
        "Initialized", row(XAER_DUPID, NEVER,      NEVER,      XAER_PROTO,  NEVER,       NEVER,       XAER_PROTO),
        "Prepared",    row(XAER_DUPID, XAER_PROTO, NEVER,      NEVER,       XAER_PROTO,  NEVER,       XAER_PROTO),
        "Committing",  row(XAER_DUPID, XAER_PROTO, XAER_PROTO, XAER_RMFAIL, XAER_RMFAIL, XAER_RMFAIL, XAER_PROTO),
        "Committed",   row(XAER_DUPID, XAER_PROTO, XAER_PROTO, HEUR,        HEUR,        HEUR,        XA_OK),
        "Aborting",    row(XAER_DUPID, RB,         RB,         XA_HEURRB,   RB,          XAER_RMFAIL, XAER_RMFAIL),
        "Aborted",     row(XAER_DUPID, RB,         RB,         XA_HEURRB,   RB,          XA_OK,       XA_OK));

    private XaTable() {
    }

    private static int[] row(int... codes) {
        return codes;
    }

    /** For a call that was refused, or done already, because of the branch's state. The heuristic may be null. */
    static int ofState(Event event, String state, String heuristic, boolean hasTimedOut) {
        int code = BY_STATE.containsKey(state) ? BY_STATE.get(state)[event.ordinal()] : NEVER;
        switch (code) {
        case HEUR:
            if (heuristic == null) {
                return event == Event.ROLLBACK ? XA_HEURCOM : XA_OK;
            }
            return heuristic.equals("rolled_back") ? XA_HEURRB : heuristic.equals("mixed") ? XA_HEURMIX : XA_HEURHAZ;
        case RB:
            return hasTimedOut ? XA_RBTIMEOUT : XA_RBROLLBACK;
        case NEVER: // the answer contradicts itself
            return XAER_RMFAIL;
        default:
            return code;
        }
    }

    /** For an error that is not about the branch's state. */
    static int ofError(Event event, ErrorCode error, boolean isOutcomeKnown) {
        if (!isOutcomeKnown || error.xaCode() == XAER_RMFAIL) {
            return XAER_RMFAIL;
        }
        boolean isUndecided = event == Event.START || event == Event.JOIN || event == Event.PREPARE;
        if (isRollback(error.xaCode()) && (isUndecided || event == Event.COMMIT_ONE)) {
            return error.xaCode();
        }
        return isUndecided ? XAER_RMERR : XAER_RMFAIL;
    }

    static boolean isRollback(int code) {
        return code >= XA_RBBASE && code <= XA_RBEND;
    }
}
