/* SPDX-License-Identifier: Apache-2.0
 *
 * The queue of a transaction's requests, and their answers.
 *
 * A request becomes a waiter on its transaction, and txn_pump schedules that transaction. On the next
 * turn, node/requests.c serves the waiters. So no callback runs inside the call that started it.
 */
#ifndef CHXA_OP_TXN_WAITERS_H
#define CHXA_OP_TXN_WAITERS_H

#include "op/txn/txn.h"

/* What a request asks of a branch (branch.h). */
enum waiter_role {
    WAITER_ORDINARY,
    WAITER_KEEPS,  /* TXN_PREPARE, with the shares that count */
    WAITER_CHECKS, /* TXN_PREPARE of a prepared branch: run the commit's first pass */
    WAITER_TRIES,  /* the same: make a dry run of a conversion */
    WAITER_OBEYS   /* TXN_COMMIT or TXN_ROLLBACK, as the root's record says */
};

/* A request that waits for its turn, or for the running operation to end. */
struct waiter {
    TAILQ_ENTRY(waiter) link;
    struct txn *txn;
    enum txn_event event;
    bool read_only; /* a GET or forget: answered as soon as the record is loaded */
    bool forget;
    unsigned n_pauses; /* forget: how often it has waited for the branches to roll back */
    bool fails_over;   /* see coord_begin */
    bool checked;      /* see coord_rollback */
    enum waiter_role role;
    json_t *keep;               /* WAITER_KEEPS: an object with the shares' write ids as its keys */
    struct coord_stated stated; /* prepare, commit; see expected_writes.h */
    enum coord_resolve resolve; /* the operator's action; event is then TXN_COMMIT */
    bool may_change_values;     /* a conversion, or WAITER_TRIES; see coord_convert */
    bool started;               /* it started the operation, so its answer is not a replay */
    bool joined;                /* it waits for an operation that another request started */
    bool told;        /* answered 202 while queued: it keeps its turn, but gets no second answer */
    bool has_woken;   /* a rollback: it has ended the sleep of the operation that it overtakes */
    bool overdue;     /* its 202 waits for the disk (promise.h) */
    bool unpromised;  /* that disk has failed */
    bool is_hurried;  /* by txn_hurry */
    uint64_t came_ms; /* monotonic */
    int64_t asked_ms; /* commit: see patience_now_ms */
    bool is_resumed;  /* commit: its client sent it to an earlier process (promise.h) */
    unsigned n_reads; /* the transaction's, when it came */
    coord_cb *done;
    void *arg;
    uv_timer_t timer;
    struct chxa_record begin;     /* begin: the requested fields */
    char *meta;                   /* prepare, commit; or NULL */
    char *given_reason;           /* commit, rollback; or NULL */
    uint64_t quorum;              /* commit; or 0 */
    struct access_caller *caller; /* a counted reference, or NULL */
};

/* Queues a request as coord_finish does, and returns its waiter. The caller may set more of its
 * fields, because it is served on a later turn. */
struct waiter *txn_request(struct coord *coord, struct access_caller *caller, const char *xid,
                           enum txn_event event, const char *reason, const char *meta,
                           uint64_t wait_ms, coord_cb *done, void *arg);
/* Serves the waiters on the next turn. */
void txn_pump(struct txn *txn);
/* Ends the waiter's wait_ms on the next turn. */
void txn_hurry(struct waiter *waiter);
/* Moves a rollback ahead of an undecided operation, if it may pass. */
void waiter_overtake(struct waiter *waiter);
/* True for a conversion and for its dry run. */
bool waiter_wants_convert(const struct waiter *waiter);

/* Answers with the transaction, and frees the waiter unless a 202 keeps it in its place. */
void waiter_answer_record(struct waiter *waiter, bool replay, bool pending);
/* Answers with an error, and frees the waiter. */
void waiter_answer_error(struct waiter *waiter, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Frees the waiter. Its request is now somebody else's to answer. */
void waiter_hand_over(struct waiter *waiter);
/* Sends the error to the waiters that started or joined that event. The operation continues. */
void txn_answer_error(struct txn *txn, enum txn_event event, const struct error *error);
/* Lets the queued repeats of a prepare or commit join it. Else each would start it again, and a
 * client that waits less long than it takes would never hear its refusal. */
void txn_join_repeats(struct txn *txn, enum txn_event event);
/* Sends the error to the waiters of a failed conversion. txn->convert must still be set. */
void txn_answer_not_converted(struct txn *txn, const struct error *error);
/* Reports a successful dry run of a conversion to its waiters. */
void txn_answer_tried(struct txn *txn);

#endif
