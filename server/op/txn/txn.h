/* SPDX-License-Identifier: Apache-2.0
 *
 * A transaction in the coordinator's memory: what the folders of op/ share about it.
 *
 * A struct txn is created by recovery or by the first request for its xid, then loaded from the
 * store. It stays in memory while it is open and this node owns it. Otherwise it is freed once no
 * request waits for it and nothing runs on it.
 */
#ifndef CHXA_OP_TXN_H
#define CHXA_OP_TXN_H

#include "op/txn/coordinator.h"
#include "op/txn/step.h"
#include "tables/table.h"
#include "views/view_graph.h"

#include <sys/queue.h>

/* Arguments: the xid, the transaction's user, the caller. */
#define TXN_OTHER_USER                                                                             \
    "transaction %s belongs to another user: only that user and operators may do this, not %s"

/* The id of the doctor's self-test is this, and the node's name. */
#define TXN_SELF_TEST_PREFIX "chxa-self-test:"

/* See op/write/job/write_join.c. Both are about the INSERTs of the transaction's session. */
struct txn_joining {
    bool is_on; /* its BEGIN had no chxa_batch */
    uint64_t n_inserts;
    enum { QUOTA_UNKNOWN, QUOTA_NONE, QUOTA_MAY_APPLY } quota;
};
struct target_joining {
    uint64_t n_inserts;
    bool has_types;  /* its views' have been asked for */
    bool has_groups; /* at least those of the views that aggregate */
};

/* A target as last seen by this transaction in this process. */
struct txn_target {
    TAILQ_ENTRY(txn_target) link;
    struct view_graph *alone;     /* the table by itself */
    struct view_graph *graph;     /* the table and its views' targets; NULL until needed */
    struct json_t *rules;         /* of `graph`: views/readers/view_rules.h; or NULL */
    uint64_t rules_until_ms;      /* monotonic */
    struct table_quorum *quorums; /* the most that a write asked for, for each table of the graph */
    size_t n_quorums;
    size_t fullest;   /* with `batch`: the most parts that its writes have put into one partition */
    char *quorum_key; /* describes the last write that asked ClickHouse for them; or NULL */
    bool has_guests;  /* its batches may have rows of users whose grants are checked on shards */
    struct target_joining joining;
};

struct txn {
    TAILQ_ENTRY(txn) link;
    struct coord *coord;
    /* .xid is always set. .state is UNKNOWN until loaded, or if there is no record. While our
     * transaction is Initialized, its writes are only here and in its journal
     * (staging/staging_journal.h), not in the store. */
    struct chxa_record record;
    bool loaded, loading;
    unsigned n_reads; /* of the record, begun so far */
    bool stale;   /* the store may differ, as after a lost answer: reread before the next request */
    bool pumping; /* queued in coord->pumps */
    bool discard_asked; /* an operator asked to discard; not in the record yet */
    bool promised;      /* a client got 202, so the operation retries until it is recorded */
    /* A commit before its decision */
    bool commit_waits; /* it is blocked, and sleeps until its retry */
    bool give_way;     /* a rollback arrived meanwhile and goes first */
    bool storing;      /* a new state is on its way to the store */
    bool deciding;     /* the decision was sent to the store; the outcome is not known yet */
    /* Its client, see patience.h. The times are those of patience_now_ms. */
    int64_t asked_ms; /* when it asked for the running commit; 0: none is running */
    int64_t heard_ms; /* when it last got a 202 for that, or polled; 0: never */
    /* A commit that got 202 before its decision, see promise.h */
    struct op *promise; /* changes the note on the disk; or NULL */
    enum { REQUEST_NONE, REQUEST_NOTED, REQUEST_UNSURE } request_note;
    bool request_void; /* take the note back when `promise` has ended */
    char *request;     /* the note that recovery has found, or NULL */
    enum txn_doubt {
        DOUBT_NONE,
        DOUBT_DECIDED,
        DOUBT_GONE,
        DOUBT_BRANCH
    } doubt;        /* store_restored.h */
    bool lost_disk; /* its folder went with the node's disk, and it has copies: there is no doubt */
    bool is_from_backup;  /* restored from files, so its tables' folders have new inodes, too */
    bool ended_elsewhere; /* through another node, as a reread showed: recovery cleans its folder */
    struct error load_error;
    struct op *op;          /* the exclusive operation, or NULL */
    op_step_run *drain;     /* if that is a prepare: its step that waits for the writes */
    struct op *convert;     /* a conversion, which the commit waits for; or NULL */
    bool may_change_values; /* as the last conversion was asked for; it goes for the branches too */
    struct ch_request
        *merge; /* the running merge of a prepare, which a rollback cancels; or NULL */
    size_t writes_in_flight;
    char *home;  /* root of the disk with the journal that lists its writes, or NULL */
    bool unread; /* recovery has not read that journal yet */
    char *newer; /* the message if its folder is of a newer format: nothing may change it then */
    /* The record that a prepare saved beside the rows (saved_text), or NULL. Kept after recovery
     * only if the store may have lost that prepare; it then disables the timeouts. */
    char *noted;
    bool announcing; /* the first write is creating the journal and setting has_writes */
    bool fenced;     /* Initialized, and its sink has a newer epoch */
    char *lost;      /* why acknowledged writes were lost, or NULL */
    struct txn_joining joining;
    /* The encoded writes, for the change that ends Initialized. Only txn->op and its worker threads
     * use them. */
    char *encoded;
    json_t *named;    /* the writes that the last prepare listed, see expected_writes.h; or NULL */
    bool has_dropped; /* a prepare has dropped writes of the client */
    /* The record's created_ms, if a session has begun it in the place of a rolled-back attempt. Only
     * that session may write then, because the id alone does not tell the attempts apart. */
    int64_t rerun_ms;
    /* See op/copies/unfit.h */
    bool fails_over; /* its client knows other nodes */
    char *unfit;     /* why it is to be rolled back, until that has ended; or NULL */
    /* Acknowledged writes, see answered_writes.h */
    char *read_beside; /* a blocked commit that was to remove rows which it has read; or NULL */
    uint64_t
        unadded_ms;   /* when the last check of added_rows.h that passed began (monotonic), or 0 */
    int64_t begun_ms; /* created_ms of the record that this process created, or 0 */
    void *known;      /* tsearch tree of struct batch_known */
    size_t n_known;
    json_t *places;         /* see kept_writes_index; or NULL */
    size_t n_batch_inserts; /* those of them that are the INSERT of a batch */
    char *note; /* what the running operation waits for; shown as the reason, not stored */
    enum causes note_causes;
    char *progress;     /* of its long writes; shown, not stored */
    char *given_reason; /* from the request that started the operation; goes into the record */
    struct access_caller *ender; /* that request's caller; a counted reference */
    uint64_t read_epoch;         /* the node's epoch when the record was last read; 0: never */
    char *new_meta; /* that request's meta; stored with Initialized → Prepared or Committing */
    char *new_copy; /* the `copy` that its prepare has made; stored likewise */
    /* See txn_claims.h */
    json_t *stale_claims; /* {xid: the version to replace; null: make no such claim}, or NULL */
    char *repeated;       /* the transaction that it was refused for, if it repeats that exactly */
    uint64_t new_quorum;  /* that request's quorum; stored with the next change */
    uint64_t last_seq;    /* highest sequence number of a write */
    size_t n_parts;       /* total over all writes */
    uint64_t touched_ms;  /* monotonic: last request or end of a write */
    uint64_t expires_ms;  /* monotonic: end of the total time-out (core/txn_time.h), once known */
    TAILQ_HEAD(waiters, waiter) waiters;
    TAILQ_HEAD(, txn_target) targets;
    TAILQ_ENTRY(txn) pump_link;
    /* Each is defined in that folder's *_state.h. */
    struct txn_node *node;
    struct txn_repair *repair;
    struct txn_commit *commit;
    struct txn_write *write;
    struct txn_copies *copies;
    struct txn_shards *shards;
};

const char *txn_xid(const struct txn *txn);

struct txn *txn_find(struct coord *coord, const char *xid);
/* Finds the transaction, or creates it. */
struct txn *txn_ensure(struct coord *coord, const char *xid);
/* Frees the transaction in any state. No callback may be pending. */
void txn_free(struct txn *txn);
/* The one setter of a record's state in memory: asserts the edge, traces it. */
void txn_set_state(struct txn *txn, enum chxa_state state);
/* Replaces the record in memory with one from the store. Takes ownership of its contents. */
void txn_take_record(struct txn *txn, struct chxa_record *record);
/* The same for a store result, including "not found". False: the result says neither. */
bool txn_take_answer(struct txn *txn, const struct store_result *result);
/*
 * Rereads the record for recovery. Meanwhile the transaction stays in memory and nothing starts on
 * it, so the result cannot be older than memory. done also gets 0 if the record is gone. Returns
 * false without calling done if an operation, write or read is running: that one has newer data.
 */
typedef void txn_refreshed_cb(void *arg, struct txn *txn, int code);
bool txn_refresh(struct txn *txn, txn_refreshed_cb *done, void *arg);
/* Reads the record, then serves the waiters. */
void txn_load(struct txn *txn);
bool txn_is_ours(const struct txn *txn);
/* Fails the operation because the sink belongs to another user. An operator may recover such a
 * sink, but not begin a transaction in it. */
void txn_refuse_sink(struct op *op, struct access_caller *caller, const char *sink);
/* The caller whose request the running operation carries out; NULL: the node. */
void txn_set_ender(struct txn *txn, struct access_caller *caller);
/* Fails an undecided operation so that a rollback can run. */
void txn_give_way(struct op *op);
/* Initialized or in doubt. */
bool txn_is_open(const struct txn *txn);
/* True while a prepare is running. It waits for the writes in flight. */
bool prepare_runs(const struct txn *txn);
/* True while it does wait for them, so that their shares may still be admitted. */
bool prepare_drains(const struct txn *txn);
/* Sets (or with NULL clears) what the running operation waits for. */
void txn_note(struct txn *txn, const char *format, ...) __attribute__((format(printf, 2, 3)));
void txn_note_caused(struct txn *txn, enum causes causes, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Returns the reason that clients see: what the running operation waits for, else why the
 * transaction is rollback-only, else the stored reason, else NULL. The caller frees it. */
char *txn_reason(const struct txn *txn);
/* The causes that clients see. A note hides no hazard. */
enum causes txn_causes(const struct txn *txn);
/* Returns the state for a refusal's message, with the reason of a rollback. The caller frees it. */
char *txn_state_text(const struct txn *txn);
/* Sets the error for a request that the record's state does not allow. */
int record_refuses(const struct chxa_record *record, enum txn_event event, struct error *error);
/* Sets NOT_OWNER. */
int record_is_elsewhere(const struct chxa_record *record, struct error *error);
/* True if the operation must retry: the error is retryable, the node is not stopping, and a client
 * got 202 or the commit is blocked. */
bool txn_insists(const struct op *op, int code);
/* False if the transaction only carries rows that another one has promised: it is a copy, a restore,
 * or the conversion of a prepared transaction. */
bool txn_has_new_rows(const struct txn *txn);
/* An exclusive operation calls this from its `finished`. */
void txn_op_finished(struct txn *txn, struct op *op, enum txn_event event, int code);

#endif
