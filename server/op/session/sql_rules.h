/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of transactions in SQL, for any port: what a statement does in a session. No I/O.
 *
 * A session is *bound* from its BEGIN until COMMIT, ROLLBACK or PREPARE TRANSACTION frees it.
 * Nothing else does, so the rest of a script never goes straight into a table. A second BEGIN is
 * refused, unless the transaction is rolled back and its client may have ended it at another node.
 *
 *   FREE ──BEGIN──> OPEN ──COMMIT, PREPARE──> ENDING ──its outcome──> COMMITTED or FREE
 *     │               ├──a statement fails──> FAILED ───┐
 *     │               └──the node restarts──> RESTORED ─┼──COMMIT, ROLLBACK, PREPARE──> FREE
 *     └──BEGIN fails────────────────────────> REFUSED ──┘
 *
 * Invariants
 *   - A bound session passes only reads, SET, USE, statements on temporary tables and harmless DDL
 *     (sql/job/harmless_ddl.h) on to ClickHouse.
 *   - It commits or prepares an Initialized transaction only if every INSERT since its BEGIN was
 *     staged.
 *   - Only ROLLBACK and ROLLBACK PREPARED roll back a transaction that is not Initialized.
 *
 * The caller asks sql_rules_decide, takes the ruling's state, and does its action. After an action
 * on a transaction it asks sql_rules_conclude, and treats that ruling in the same way.
 */
#ifndef CHXA_OP_SESSION_SQL_RULES_H
#define CHXA_OP_SESSION_SQL_RULES_H

#include "proto/states.h"
#include "sql/txn_statement.h"

enum sql_state {
    SQL_FREE,
    SQL_COMMITTED, /* free, and its last statement was a COMMIT that succeeded */
    SQL_REFUSED,   /* bound, but to no transaction */
    SQL_OPEN,
    SQL_ENDING,   /* the outcome of its COMMIT or PREPARE is not known yet */
    SQL_FAILED,   /* its transaction lacks a statement */
    SQL_RESTORED, /* it was one of the last three in an earlier process */
    SQL_STATE_COUNT
};

struct sql_facts {
    enum txn_verb verb;
    bool is_malformed;
    bool has_failed; /* the statement has met an error outside of these rules; any verb */
    bool is_second;  /* another statement of the session was running when it came */
    bool has_waited; /* a ROLLBACK that has waited for such a statement */
    bool has_session;
    bool names_own;   /* the id in the statement is that of the session's transaction */
    bool names_other; /* a header or parameter names another transaction */
    bool has_moved; /* the session has begun or rolled back elsewhere, and nothing names its own */
    bool is_restored; /* its transaction is from before a restart, so news of a move may be lost */
    bool may_stray;   /* a later INSERT could miss the session, and go straight into its table */
    bool is_clickhouses; /* ClickHouse's own transactions are on, and the statement may be theirs */
    bool has_changed;    /* the session has, unseen, so an INSERT may have meant something else */
    bool only_appends;   /* its BEGIN had chxa_overwrite, but none of its INSERTs */
    bool is_rerun;       /* the subject is open, and has taken the id of a rolled-back attempt */
    /* The state of the transaction that sql_rules_subject names. UNKNOWN: there is none. */
    enum chxa_state record;
    bool is_unread; /* the node cannot tell that state now, or cannot change it */
};

enum sql_action {
    SQL_ANSWER, /* with the refusal, or else with success */
    SQL_PASS,   /* the statement takes its way as if there were no session */
    SQL_STAGE,  /* write into the session's transaction. If that fails, decide with has_failed */
    SQL_BEGIN,
    SQL_PREPARE,
    SQL_AUDIT,
    SQL_COMMIT,
    SQL_ROLLBACK, /* with a refusal: the rollback comes before that answer */
};

enum sql_refusal {
    SQL_ACCEPTED,
    SQL_CAUSE, /* the error behind has_failed, is_unread or the outcome */
    SQL_LOCKED,
    SQL_MALFORMED,
    SQL_NO_SESSION,
    SQL_MAY_STRAY,
    SQL_NAMES_OTHER,
    SQL_NO_TRANSACTION,
    SQL_NESTED,
    SQL_IRREVERSIBLE,
    SQL_NOT_OPEN,
    SQL_OTHER_ID,
    SQL_NOT_PREPARED,
    SQL_CHANGED,
    SQL_MOVED,
    SQL_ONLY_APPENDS,
    SQL_TOO_LATE,
    SQL_AUDIT_INSIDE,
};

struct sql_ruling {
    enum sql_state state;
    enum sql_action action;
    enum sql_refusal refusal;
};

enum sql_outcome {
    SQL_DONE,
    SQL_UNSURE, /* it is still running, its outcome is unknown, or it may be tried again */
    SQL_NOT_DONE,
};

/* The transaction that a statement is about. */
enum sql_subject { SQL_ABOUT_NONE, SQL_ABOUT_OWN, SQL_ABOUT_NAMED };

bool sql_state_is_bound(enum sql_state state);
enum sql_subject sql_rules_subject(enum sql_state state, enum txn_verb verb);
/* True if the statement is instead about the transaction that its header or parameter names. */
bool sql_rules_may_repeat(enum sql_state state, const struct sql_facts *facts);
/* True if the statement stops a running one, and waits for it instead of being refused. */
bool sql_rules_interrupts(const struct sql_facts *facts);
/* Returns what the statement does in a session of that state. */
struct sql_ruling sql_rules_decide(enum sql_state state, const struct sql_facts *facts);
/* Returns the ruling that follows an action. done: the ruling whose action has ended. record: the
 * transaction's state afterwards. */
struct sql_ruling sql_rules_conclude(struct sql_ruling done, enum sql_outcome outcome,
                                     enum chxa_state record);
/* True if the end of the session, such as a closed connection, rolls back its transaction. */
bool sql_rules_close(enum sql_state state, enum chxa_state record);

#endif
