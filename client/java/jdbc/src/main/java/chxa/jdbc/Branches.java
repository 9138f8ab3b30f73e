// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.Causes;
import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Json;
import chxa.client.Transaction;
import chxa.jdbc.XaTable.Event;
import java.math.BigInteger;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.stream.Collectors;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/**
 * The branches of one XA connection. chxad keeps them, so any connection may end them.
 *
 * <p>Flink's JDBC connector expects more than the specification says: it ends and rolls back branches that this connection never
 * started, and it retries only {@code XAER_RMFAIL} and {@code XA_RBTRANSIENT}.
 */
final class Branches implements XAResource {
    private static final Duration COMMIT_ROUND = Duration.ofSeconds(5);
    private static final Duration COMMIT_DEADLINE = Duration.ofMinutes(2);

    private final Configuration configuration;
    private final ChxaClient client;
    private final String prefix;
    private final HeldBranches held;
    private volatile Work current; // null: not in a branch
    private int timeoutSeconds;

    Branches(Configuration configuration) {
        this.configuration = configuration;
        client = configuration.client();
        prefix = configuration.txnPrefix;
        held = new HeldBranches(configuration.nodes);
    }

    /** A branch's name, as libchxa writes it: {@code xa<format id>:<global id in hex>:<branch qualifier in hex>}. */
    private static final class BranchId implements Xid {
        private final int formatId;
        private final byte[] globalId;
        private final byte[] qualifier;

        BranchId(String id) {
            String[] words = id.substring(2).split(":", -1);
            formatId = Integer.parseInt(words[0]);
            globalId = bytes(words[1]);
            qualifier = bytes(words[2]);
        }

        static String text(Xid xid) {
            return "xa" + xid.getFormatId() + ":" + hex(xid.getGlobalTransactionId()) + ":" + hex(xid.getBranchQualifier());
        }

        private static String hex(byte[] bytes) {
            StringBuilder out = new StringBuilder();
            for (byte b : bytes) {
                out.append(String.format("%02x", b));
            }
            return out.toString();
        }

        private static byte[] bytes(String hex) {
            byte[] bytes = new byte[hex.length() / 2];
            for (int i = 0; i < bytes.length; i++) {
                bytes[i] = (byte) Integer.parseInt(hex.substring(2 * i, 2 * i + 2), 16);
            }
            return bytes;
        }

        @Override
        public int getFormatId() {
            return formatId;
        }

        @Override
        public byte[] getGlobalTransactionId() {
            return globalId.clone();
        }

        @Override
        public byte[] getBranchQualifier() {
            return qualifier.clone();
        }

        @Override
        public boolean equals(Object other) {
            return other instanceof Xid && text(this).equals(text((Xid) other));
        }

        @Override
        public int hashCode() {
            return Objects.hash(formatId, Arrays.hashCode(globalId), Arrays.hashCode(qualifier));
        }

        @Override
        public String toString() {
            return text(this);
        }
    }

    /** The branch that the connection's statements belong to; null: none. */
    Work current() {
        return current;
    }

    void close() {
        current = null;
        held.releaseAll();
    }

    private Work branch(Xid xid) {
        String id = prefix + BranchId.text(xid);
        Work known = held.find(id);
        return known != null ? known : new Work(configuration, client, id);
    }

    // ---- start, end ----

    @Override
    public void start(Xid xid, int flags) throws XAException {
        Work work = branch(xid);
        Event event = flags == TMNOFLAGS ? Event.START : Event.JOIN;
        try {
            current = event == Event.START ? begin(work) : join(work);
        } catch (ChxaException e) {
            throw failed(event, work, e);
        }
    }

    /**
     * A program that restarts from its last state may use an XID again, if nothing of the earlier attempt was prepared or is still
     * worked on. What that attempt wrote must not be in the new one.
     */
    private Work begin(Work earlier) throws ChxaException, XAException {
        Json record = earlier.record();
        if (!record.isEmpty()) {
            if (!(state(record).equals("Aborted") || state(record).equals("Initialized") && !earlier.isKeptAlive())) {
                require(Event.START, earlier, record);
            }
            earlier.transaction().rollback();
            forgetRecord(earlier);
        }
        Work work = new Work(configuration, client, earlier.id);
        work.opened(client.begin(work.id, configuration.beginOptions(timeoutSeconds)));
        held.hold(work);
        return work;
    }

    private Work join(Work work) throws ChxaException, XAException {
        Json record = work.record();
        if (!state(record).equals("Initialized")) {
            require(Event.JOIN, work, record);
        }
        if (!work.isKeptAlive()) {
            Transaction transaction = work.transaction();
            transaction.keepAlive(); // tells the idle time-out
            work.opened(transaction);
        }
        held.hold(work);
        return work;
    }

    /** Succeeds for every branch, also for one that was never here. */
    @Override
    public void end(Xid xid, int flags) {
        Work work = leave(xid);
        if (flags != TMFAIL) {
            return;
        }
        work.fail("the manager ended it with TMFAIL");
        try { // now, so that no other process can commit it
            Transaction transaction = work.transaction(client.impatient(COMMIT_ROUND));
            if (state(transaction.get()).equals("Initialized")) {
                transaction.rollback();
            }
        } catch (ChxaException e) { // the manager's rollback follows
            ChxaConnection.LOG.log(System.Logger.Level.DEBUG, "cannot roll back " + work.id + " now: " + e.getMessage());
        }
    }

    private Work leave(Xid xid) {
        Work work = branch(xid);
        if (current != null && current.id.equals(work.id)) {
            current = null;
        }
        return work;
    }

    // ---- prepare, commit, rollback, forget ----

    @Override
    public int prepare(Xid xid) throws XAException {
        Work work = leave(xid);
        try {
            requireNoObjection(work);
            // Not its rows: a table that keeps none gives them to its views.
            Json prepared = work.transaction().prepare();
            if (prepared.number("parts") > 0 || prepared.flag("overwrites") || prepared.flag("deletes")
                || work.notUndone() != null) {
                work.prepared();
                return XA_OK;
            }
        } catch (ChxaException e) {
            throw refused(Event.PREPARE, work, failed(Event.PREPARE, work, e));
        } catch (XAException e) {
            throw refused(Event.PREPARE, work, e);
        }
        try {
            work.transaction().rollback();
        } catch (ChxaException e) {
            throw failed(XAException.XAER_RMFAIL, e.getMessage(), e);
        }
        held.release(work);
        return XA_RDONLY;
    }

    private static void requireNoObjection(Work work) throws ChxaException, XAException {
        String objection = work.objection();
        if (objection != null) {
            throw failed(XAException.XA_RBROLLBACK, "branch " + work.id + " is rolled back: " + objection, null);
        }
    }

    @Override
    public void commit(Xid xid, boolean onePhase) throws XAException {
        Work work = leave(xid);
        Event event = onePhase ? Event.COMMIT_ONE : Event.COMMIT;
        try {
            // A node would take either commit in either state.
            Json record = work.record();
            if (state(record).equals("Initialized") && !onePhase && work.isPrepared()) { // the node was restored from a backup
                throw failed(XAException.XAER_RMFAIL, "branch " + work.id + " is no longer prepared at its node", null);
            }
            if (state(record).equals(onePhase ? "Prepared" : "Initialized")) {
                require(event, work, record);
            }
            if (onePhase && state(record).equals("Initialized")) {
                requireNoObjection(work);
            }
            require(event, work, commitUnlessBlocked(work));
            held.release(work);
        } catch (ChxaException e) {
            throw refused(event, work, failed(event, work, e));
        } catch (XAException e) {
            throw refused(event, work, e);
        }
    }

    /**
     * The node repeats a blocked commit by itself, and the manager's recovery asks again. So we do not hold the manager's thread
     * for that, but we wait for a node that restarts.
     */
    private Json commitUnlessBlocked(Work work) throws ChxaException {
        for (long end = System.nanoTime() + COMMIT_DEADLINE.toNanos();;) {
            try {
                return work.transaction(client.withDeadline(COMMIT_ROUND)).commit();
            } catch (ChxaException e) {
                if (e.code() == ErrorCode.BLOCKED || !e.isRetryable() || System.nanoTime() - end > 0 || Thread.currentThread().isInterrupted()) {
                    throw e;
                }
            }
        }
    }

    @Override
    public void rollback(Xid xid) throws XAException {
        Work work = leave(xid);
        work.letIdle();
        try {
            work.transaction().rollback();
        } catch (ChxaException e) {
            throw failed(Event.ROLLBACK, work, e);
        }
        if (work.notUndone() != null) {
            throw failed(heuristic(work), "branch " + work.id + ": " + work.notUndone(), null);
        }
        held.release(work);
    }

    @Override
    public void forget(Xid xid) throws XAException {
        Work work = branch(xid);
        try {
            Json record = work.record();
            if (record.isEmpty()) {
                held.release(work);
                require(Event.FORGET, work, record);
            }
            forgetRecord(work);
        } catch (ChxaException e) {
            throw failed(Event.FORGET, work, e);
        }
    }

    private void forgetRecord(Work work) throws ChxaException {
        work.transaction().forget();
        held.release(work);
    }

    // ---- codes ----

    private static String state(Json record) {
        return record.text("state") == null ? "Unknown" : record.text("state");
    }

    /** Throws unless the table has XA_OK for the call in the record's state. */
    private static void require(Event event, Work work, Json record) throws XAException {
        XAException refusal = ofRecord(event, work, record, null);
        if (refusal.errorCode != XA_OK) {
            throw refusal;
        }
    }

    private static XAException ofRecord(Event event, Work work, Json record, Exception cause) {
        String heuristic = record.text("heuristic");
        String message = Work.isAborted(record) ? work.whyAborted(record)
            : heuristic != null ? "an operator gave up rows of " + work.id + ": " + record.text("given_reason")
            : "branch " + work.id + " is " + state(record);
        return failed(XaTable.ofState(event, state(record), heuristic, Causes.hasTimedOut(record)), message, cause);
    }

    private static XAException failed(Event event, Work work, ChxaException error) {
        XAException failure = failed(XaTable.ofError(event, error.code(), error.isOutcomeKnown()), error.getMessage(), error);
        try {
            if (error.code() == ErrorCode.TXN_NOT_FOUND || error.code() == ErrorCode.WRONG_STATE) {
                failure = ofRecord(event, work, error.code() == ErrorCode.WRONG_STATE ? work.record() : Work.NO_RECORD, error);
            }
        } catch (ChxaException e) {
            failure = failed(XAException.XAER_RMFAIL, e.getMessage(), error);
        }
        // The state has changed since the refusal: the manager will ask again.
        return failure.errorCode == XA_OK ? failed(XAException.XAER_RMFAIL, error.getMessage(), error) : failure;
    }

    private static XAException failed(int code, String message, Exception cause) {
        XAException e = new XAException(message);
        e.errorCode = code;
        e.initCause(cause);
        return e;
    }

    /** After a code of a rollback, the manager does not call rollback. So the rows are removed here. */
    private XAException refused(Event event, Work work, XAException failure) {
        if (failure.errorCode != XAException.XAER_PROTO) {
            work.letIdle();
        }
        if (!XaTable.isRollback(failure.errorCode)) {
            return failure;
        }
        try {
            work.transaction(client.impatient(COMMIT_ROUND)).rollback();
        } catch (ChxaException e) { // a time-out or the manager's recovery ends it
            failure.addSuppressed(e);
        }
        if (work.notUndone() == null) {
            held.release(work);
            return failure;
        }
        // A prepare has no heuristic outcome. After XAER_RMERR the manager calls rollback, which has.
        return failed(event == Event.PREPARE ? XAException.XAER_RMERR : heuristic(work), failure.getMessage() + ". " + work.notUndone(), failure);
    }

    /** Of a rollback that leaves statements in effect. */
    private static int heuristic(Work work) {
        return work.hasWrites() ? XAException.XA_HEURMIX : XAException.XA_HEURCOM;
    }

    // ---- recover ----

    /** All at the start of a scan, and nothing after that. */
    @Override
    public Xid[] recover(int flags) throws XAException {
        if ((flags & TMSTARTRSCAN) == 0) {
            return new Xid[0];
        }
        try {
            List<Xid> found = client.list("in_doubt=1").stream().map(record -> record.text("xid"))
                .filter(id -> id.startsWith(prefix)).map(id -> id.substring(prefix.length()))
                .filter(id -> id.matches("xa-?[0-9]{1,10}:([0-9a-f]{2})*:([0-9a-f]{2})*"))
                .filter(id -> new BigInteger(id.substring(2, id.indexOf(':'))).bitLength() < 32) // C's format ids may be larger than ours
                .map(BranchId::new).collect(Collectors.toList());
            return found.toArray(new Xid[0]);
        } catch (ChxaException e) {
            throw failed(e.code().xaCode() == XAException.XAER_RMFAIL ? XAException.XAER_RMFAIL : XAException.XAER_RMERR, e.getMessage(), e);
        }
    }

    @Override
    public boolean isSameRM(XAResource other) {
        return other == this;
    }

    @Override
    public int getTransactionTimeout() {
        return timeoutSeconds;
    }

    @Override
    public boolean setTransactionTimeout(int seconds) {
        timeoutSeconds = seconds;
        return true;
    }
}
