// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Json;
import chxa.client.Transaction;
import java.sql.SQLException;
import java.sql.SQLTransactionRollbackException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * What this JVM has done in one transaction or branch. Thread-safe: connections that join a branch share it.
 *
 * <p>A write is <em>in doubt</em> if the program got an error, but the node may have staged the rows. The program may
 * have sent them again, so the transaction commits only if the node does not have that write.
 */
final class Work {
    /** The official driver's option for the header with a write's id. */
    static final String WRITE_ID = "http_header_X-CHXA-WRITE-ID";
    static final Json NO_RECORD = Json.parse("{}");
    private static final int STATEMENTS_NAMED = 5;
    private static final int STATEMENT_CHARS = 200;
    private static final long MOVE_PAUSE_MS = 500;
    private static final Duration MOVE_DEADLINE = Duration.ofSeconds(15);
    private static final Set<String> OPEN_OR_LEAVING = Set.of("Initialized", "Aborting");

    final String id;
    private final ChxaClient client;
    private final Configuration configuration;
    private String ownerUrl; // null: not known
    private KeepAlive keepAlive; // null: neither begun nor joined here
    private boolean isPrepared;
    private long writes;
    private boolean hasUnseenQuery;
    private final Set<String> writesInDoubt = new HashSet<>();
    private final List<String> irreversible = new ArrayList<>();
    private long irreversibleCount;
    private String failure; // why it must not commit; null: it may

    Work(Configuration configuration, ChxaClient client, String id) {
        this.configuration = configuration;
        this.client = client;
        this.id = id;
    }

    // ---- begin ----

    /** Begins the transaction, if it has not begun. Returns its owner's address. */
    synchronized String begin() throws SQLException {
        if (!hasBegun()) {
            try {
                opened(client.begin(id, configuration.beginOptions(0)));
            } catch (ChxaException e) {
                throw new SQLException("cannot begin a transaction: " + e.getMessage(), "08000", e);
            }
        }
        return ownerUrl;
    }

    /** The transaction was begun or joined. */
    synchronized void opened(Transaction transaction) throws ChxaException {
        ownerUrl = transaction.ownerUrl();
        letIdle();
        keepAlive = new KeepAlive(transaction);
    }

    synchronized boolean hasBegun() {
        return keepAlive != null;
    }

    synchronized boolean isKeptAlive() {
        return hasBegun() && !keepAlive.isStopped();
    }

    synchronized void letIdle() {
        if (hasBegun()) {
            keepAlive.stop();
        }
    }

    /**
     * After its first write has failed: waits for another node to take the transaction. Returns whether the write may
     * be sent again, which it may also be to an owner that is still there.
     */
    boolean move() {
        try {
            Thread.sleep(MOVE_PAUSE_MS);
            Transaction transaction = transaction(client.impatient(MOVE_DEADLINE));
            boolean mayMoveLater = OPEN_OR_LEAVING.contains(transaction.get().text("state"));
            boolean hasOwner = transaction.move();
            synchronized (this) {
                ownerUrl = transaction.ownerUrl();
            }
            return hasOwner || mayMoveLater;
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return false;
        } catch (ChxaException e) {
            return false; // the program gets the error of its write
        }
    }

    // ---- statements ----

    boolean batches() {
        return configuration.batch;
    }

    synchronized void wrote() {
        writes++;
    }

    /** A query has run that the owner knows nothing of, as before the first write. */
    synchronized void queriedUnseen() {
        hasUnseenQuery = true;
    }

    synchronized boolean hasUnseenQuery() {
        return hasUnseenQuery;
    }

    synchronized boolean hasWrites() {
        return writes > 0;
    }

    /** Returns the exception for the program: if the transaction has ended, one that says why. */
    SQLException writeFailed(String writeId, SQLException error) {
        // Even "busy" may be the answer to the driver's second attempt, while its first one is still running.
        if (!Failures.isRefusal(error) || !Failures.isFinal(error)) {
            synchronized (this) {
                writesInDoubt.add(writeId);
            }
        }
        try {
            Json record = Failures.isFinal(error) ? transaction().get() : NO_RECORD;
            return isAborted(record) ? new SQLTransactionRollbackException(whyAborted(record), "40000", error) : error;
        } catch (ChxaException e) {
            error.addSuppressed(e);
            return error;
        }
    }

    /**
     * After a write in RowBinary, which names no types. Unless the table is known to be unchanged, it must not commit.
     *
     * @param change says what has changed, or null
     */
    void requireUnaltered(ChxaConnection.Call<String> change) throws SQLException {
        try {
            String what = change.run();
            if (what != null) {
                throw new SQLException("a table was altered during an INSERT: " + what, "40001");
            }
        } catch (SQLException | RuntimeException e) {
            fail(String.valueOf(e.getMessage()));
            throw e;
        }
    }

    synchronized void fail(String why) {
        failure = failure == null ? why : failure;
    }

    synchronized void ranIrreversible(String sql) {
        if (irreversibleCount++ < STATEMENTS_NAMED) {
            irreversible.add(shortened(sql));
        }
    }

    static String shortened(String sql) {
        String text = sql.substring(new Tokens(sql, 0).begin()).strip();
        // The rest of CREATE USER and its like is no text for a log.
        text = text.split("(?i)\\s+IDENTIFIED\\b", 2)[0];
        return text.length() > STATEMENT_CHARS ? text.substring(0, STATEMENT_CHARS) + "..." : text;
    }

    /** A sentence on the statements that a rollback leaves in effect; null: there are none. */
    synchronized String notUndone() {
        long more = irreversibleCount - irreversible.size();
        return irreversible.isEmpty() ? null : "The rollback did not undo: " + String.join("; ", irreversible)
            + (more > 0 ? "; and " + more + " more" : "");
    }

    // ---- end ----

    synchronized void prepared() {
        isPrepared = true;
        letIdle();
    }

    synchronized boolean isPrepared() {
        return isPrepared;
    }

    Transaction transaction() {
        return transaction(client);
    }

    /** Its prepare and commit state the number of writes. */
    synchronized Transaction transaction(ChxaClient through) {
        Transaction transaction = through.transaction(id, ownerUrl);
        transaction.countWrites(writes);
        return transaction;
    }

    /** Why the transaction must not commit; null: it may. With writes in doubt, this prepares it to find out. */
    String objection() throws ChxaException {
        Set<String> inDoubt;
        synchronized (this) {
            if (failure != null || writesInDoubt.isEmpty()) {
                return failure;
            }
            inDoubt = Set.copyOf(writesInDoubt);
        }
        transaction().prepare(); // waits for a write that is still running
        Json record = transaction().get();
        if (record.flag("batch")) { // its record lists batches, and not the writes in them
            return "an INSERT reported an error, but the node may have batched its rows";
        }
        boolean isStaged = record.objects("writes").stream()
            .anyMatch(write -> inDoubt.contains(write.text("write_id")));
        return isStaged ? "an INSERT reported an error, but the node had staged its rows" : null;
    }

    /** The record; empty if the node does not know the transaction. */
    Json record() throws ChxaException {
        try {
            return transaction().get();
        } catch (ChxaException e) {
            if (e.code() != ErrorCode.TXN_NOT_FOUND) {
                throw e;
            }
            return NO_RECORD;
        }
    }

    static boolean isAborted(Json record) {
        return "Aborting".equals(record.text("state")) || "Aborted".equals(record.text("state"));
    }

    String whyAborted(Json record) {
        String reason = record.text("reason");
        String by = record.text("ended_by");
        return "transaction " + id + " was rolled back" + (by == null ? "" : " by " + by)
            + (reason == null ? "" : ": " + reason);
    }
}
