// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Json;
import chxa.client.Transaction;
import java.sql.SQLException;
import java.sql.SQLNonTransientException;
import java.sql.SQLTransactionRollbackException;
import java.time.Duration;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicReference;

/** The transactions of a connection without a manager, one after the other. */
final class LocalTransaction {
    private static final Duration ROLLBACK_DEADLINE = Duration.ofSeconds(10);

    private final Configuration configuration;
    private final ChxaClient client;
    private final String prefix;
    private Work work; // null: nothing was done since the last end

    LocalTransaction(Configuration configuration) {
        this.configuration = configuration;
        client = configuration.client();
        prefix = configuration.txnPrefix;
    }

    synchronized Work work() {
        if (work == null) {
            work = new Work(configuration, client, prefix + "jdbc-" + UUID.randomUUID());
        }
        return work;
    }

    private synchronized Work take() {
        Work ended = work;
        work = null;
        if (ended != null) {
            ended.letIdle();
        }
        return ended;
    }

    void commit() throws SQLException {
        Work ended = take();
        if (ended == null || !ended.hasBegun()) {
            return;
        }
        String objection;
        try {
            objection = ended.objection();
        } catch (ChxaException e) {
            throw rolledBack(ended, e.getMessage(), e);
        }
        if (objection != null) {
            throw rolledBack(ended, objection, null);
        }
        AtomicReference<ChxaException> obstacle = new AtomicReference<>();
        try {
            Json record = ended.transaction().commitReporting(error -> {
                if (error.code() == ErrorCode.BLOCKED && removesRows(ended) && isRolledBack(ended, error)) {
                    obstacle.set(error);
                }
            });
            if (record.text("heuristic") != null) {
                throw new SQLException("an operator gave up rows of transaction " + ended.id + ": "
                    + record.text("given_reason") + ". Check with: chxa show " + ended.id, "08007");
            }
        } catch (ChxaException e) {
            ChxaException why = obstacle.get();
            throw why == null ? failedCommit(ended, e) : rolledBack(ended, why.getMessage(), why);
        }
    }

    /** Its blocked commit needs a rollback, which the program can no longer send. False if we cannot tell. */
    private static boolean removesRows(Work ended) {
        try {
            Json record = ended.record();
            return record.flag("deletes") || record.flag("overwrites");
        } catch (ChxaException e) {
            return false;
        }
    }

    private SQLException failedCommit(Work ended, ChxaException error) {
        if (error.code() == ErrorCode.WRONG_STATE && Work.isAborted(error.answer())) {
            try {
                return rolledBack(ended, ended.whyAborted(ended.record()), error);
            } catch (ChxaException e) {
                error.addSuppressed(e);
            }
        } else if (!error.isOutcomeKnown() && !endsInRollback(ended, error)) {
            return new SQLException("transaction " + ended.id + ": " + error.getMessage()
                + ". It may be committed. Check with: chxa show " + ended.id, "08007", error);
        }
        return rolledBack(ended, error.getMessage(), error);
    }

    /** A final refusal says nothing of an earlier attempt without an answer. A rollback settles that. */
    private boolean endsInRollback(Work ended, ChxaException error) {
        return !error.isRetryable() && error.code().isOutcomeKnown() && isRolledBack(ended, error);
    }

    /** Tries a rollback, which the node refuses once the commit is decided. */
    private boolean isRolledBack(Work ended, ChxaException error) {
        try {
            Transaction transaction = ended.transaction(client.impatient(ROLLBACK_DEADLINE));
            transaction.rollback();
            return Work.isAborted(transaction.get());
        } catch (ChxaException e) {
            error.addSuppressed(e);
            return false;
        }
    }

    private SQLException rolledBack(Work ended, String why, Exception cause) {
        discard(ended);
        String notUndone = ended.notUndone();
        return new SQLTransactionRollbackException((why.contains(ended.id) ? "" : "transaction " + ended.id + ": ")
            + why + (notUndone == null ? "" : ". " + notUndone), "40000", cause);
    }

    /**
     * Throws if somebody else has committed the transaction. Also if it has run a statement that stays in effect; its
     * rows are then gone all the same.
     */
    void rollback() throws SQLException {
        Work ended = take();
        if (ended == null) {
            return;
        }
        if (!discard(ended)) {
            throw new SQLNonTransientException("somebody else has committed transaction " + ended.id
                + ", so its rows stay. Check with: chxa show " + ended.id, "25000");
        }
        if (ended.notUndone() != null) {
            throw new SQLNonTransientException(ended.notUndone(), "25000");
        }
    }

    /** Returns false if it is too late: the commit is decided. */
    private boolean discard(Work ended) {
        try {
            if (ended.hasBegun()) {
                ended.transaction(client.impatient(ROLLBACK_DEADLINE)).rollback();
            }
        } catch (ChxaException e) {
            if (e.code() == ErrorCode.WRONG_STATE && !Work.isAborted(e.answer())) {
                return false;
            }
            // Nobody will commit it.
            ChxaConnection.LOG.log(System.Logger.Level.INFO, "cannot roll back " + ended.id + ": " + e.getMessage());
        }
        return true;
    }
}
