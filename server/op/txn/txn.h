/* SPDX-License-Identifier: Apache-2.0
 *
 * A transaction in the coordinator's memory, and what the operations share. Private to server/op.
 *
 * A struct txn is created by recovery or by the first request for its xid, then loaded from the
 * store. It stays in memory while it is open and this node owns it. Otherwise it is freed once no
 * request waits for it and nothing runs on it.
 */
#ifndef CHXA_OP_TXN_H
#define CHXA_OP_TXN_H

#include "base/config.h"
#include "op/coord.h"
#include "op/txn/step.h"
#include "scratch/view_graph.h"
#include "staging/staging_lock.h"
#include "tables/replica_quorum.h"
#include "tables/table.h"

#include <sys/queue.h>

/* Part numbers start at 10^15, far above any table's own block numbers. Each node epoch gets 2^32
 * of them, so a node never reuses a number although it stores no counter. */
#define PART_NUMBER_FIRST      1000000000000000u
#define PART_NUMBERS_PER_EPOCH (UINT64_C(1) << 32)

/* Arguments: the xid, the transaction's user, the caller. */
#define TXN_OTHER_USER                                                                             \
    "transaction %s was begun by user %s: only that user and operators may do this, not %s"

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
    bool checked; /* see coord_rollback */
    enum waiter_role role;
    json_t *keep;               /* WAITER_KEEPS: an object with the shares' write ids as its keys */
    struct coord_stated stated; /* prepare, commit; see stated.h */
    enum coord_resolve resolve; /* the operator's action; event is then TXN_COMMIT */
    bool started;               /* it started the operation, so its answer is not a replay */
    bool joined;                /* it waits for an operation that another request started */
    bool told;       /* answered 202 while queued: it keeps its turn, but gets no second answer */
    bool overdue;    /* its 202 waits for the disk (promise.h) */
    bool unpromised; /* that disk has failed */
    coord_cb *done;
    void *arg;
    uv_timer_t timer;
    struct chxa_record begin;     /* begin: the requested fields */
    char *meta;                   /* prepare, commit; or NULL */
    char *given_reason;           /* commit, rollback; or NULL */
    uint64_t quorum;              /* commit; or 0 */
    struct access_caller *caller; /* a counted reference, or NULL */
};

/* A target as last seen by this transaction in this process. */
struct txn_target {
    TAILQ_ENTRY(txn_target) link;
    struct view_graph *alone; /* the table by itself */
    struct view_graph *graph; /* the table and its views' targets; NULL until needed */
    uint64_t *quorums; /* the largest that a write asked for, in the order of the graph's tables */
    size_t n_quorums;
    size_t fullest;   /* with `batch`: the most parts that its writes have put into one partition */
    char *quorum_key; /* describes the last write that asked ClickHouse for them; or NULL */
    bool has_guests;  /* its batches may have rows of users whose grants are checked on shards */
};

struct txn {
    TAILQ_ENTRY(txn) link;
    struct coord *coord;
    /* .xid is always set. .state is UNKNOWN until loaded, or if there is no record. While our
     * transaction is Initialized, its writes are only here and in its journal
     * (staging/staging_journal.h), not in the store. */
    struct chxa_record record;
    bool loaded, loading;
    bool stale;   /* the store may differ, as after a lost answer: reread before the next request */
    bool pumping; /* queued in coord->pumps */
    bool discard_asked; /* an operator asked to discard; not in the record yet */
    bool promised;      /* a client got 202, so the operation retries until it is recorded */
    /* A commit before its decision */
    bool commit_waits;  /* it is blocked, and sleeps until its retry */
    bool give_way;      /* a rollback arrived meanwhile and goes first */
    bool decide_anyway; /* an operator asked to discard: decide although it is blocked */
    bool deciding;      /* the decision was sent to the store; the outcome is not known yet */
    /* A commit that got 202 before its decision, see promise.h */
    struct op *promise; /* changes the note on the disk; or NULL */
    enum { REQUEST_NONE, REQUEST_NOTED, REQUEST_UNSURE } request_note;
    bool request_void; /* take the note back when `promise` has ended */
    char *request;     /* the note that recovery has found, or NULL */
    enum { DOUBT_NONE, DOUBT_DECIDED, DOUBT_GONE } doubt; /* see set_back.h */
    bool copied; /* its staged parts are copies, so its tables' folders have new inodes, too */
    /* Ended through another node while this one was down */
    bool obey;            /* as Committed: set the staged parts aside, attach nothing */
    bool ended_elsewhere; /* noticed on a reread: once idle, recovery cleans up its folder */
    struct error load_error;
    struct op *op;      /* the exclusive operation, or NULL */
    struct op *convert; /* a conversion, which the commit waits for; or NULL */
    bool convert_tries; /* that conversion is a dry run */
    size_t writes_in_flight;
    char *home;  /* root of the disk with the journal that lists its writes, or NULL */
    bool unread; /* recovery has not read that journal yet */
    char *newer; /* the message if its folder is of a newer format: nothing may change it then */
    /* The record that a prepare saved beside the rows (restore_text), or NULL. Kept after recovery
     * only if the store may have lost that prepare; it then disables the timeouts. */
    char *noted;
    bool announcing; /* the first write is creating the journal and setting has_writes */
    bool fenced;     /* Initialized, and its sink has a newer epoch */
    char *lost;      /* why acknowledged writes were lost, or NULL */
    /* The encoded writes, for the change that ends Initialized. Only txn->op and its worker threads
     * use them. */
    char *encoded;
    json_t *named;    /* the writes that the last prepare listed, see stated.h; or NULL */
    bool has_dropped; /* a prepare has dropped writes of the client */
    json_t *members;  /* by shard, see share_member.h; NULL until needed */
    /* Roots and branches, see branch.h */
    json_t *begun;    /* {node: xid} of the branches that this process has begun; or NULL */
    json_t *keep;     /* the last prepare's shares, as in struct waiter; or NULL */
    uint64_t look_ms; /* monotonic: when a branch next looks at its root */
    bool orphaned;    /* its last look found no root */
    /* Batching, see batch.h */
    int64_t begun_ms; /* created_ms of the record that this process created, or 0 */
    void *known;      /* tsearch tree of struct batch_known */
    size_t n_known;
    size_t n_batch_inserts; /* those of them that are the INSERT of a batch */
    uint64_t last_batch;
    TAILQ_HEAD(batch_list, batch) batches; /* in the order of their first write */
    char *note;         /* what the running operation waits for; shown as the reason, not stored */
    char *given_reason; /* from the request that started the operation; goes into the record */
    struct access_caller *ender; /* that request's caller; a counted reference */
    uint64_t read_epoch;         /* the node's epoch when the record was last read; 0: never */
    char *new_meta; /* that request's meta; stored with Initialized → Prepared or Committing */
    uint64_t new_quorum;             /* that request's quorum; stored with the next change */
    struct quorum_wait *quorum_wait; /* the commit has come to wait for other replicas; or NULL */
    char *waiver;                    /* an operator's reason for ending that wait; or NULL */
    uint64_t last_seq;               /* highest sequence number of a write */
    size_t n_parts;                  /* total over all writes */
    uint64_t touched_ms;             /* monotonic: last request or end of a write */
    uint64_t expires_ms; /* monotonic: end of the total time-out (core/txn_time.h), once known */
    TAILQ_HEAD(waiters, waiter) waiters;
    TAILQ_HEAD(, txn_target) targets;
    TAILQ_HEAD(, coord_write) writes;
    TAILQ_ENTRY(txn) pump_link;
};

struct coord {
    uv_loop_t *loop;
    const struct config *config;
    const char *url;       /* advertised */
    struct budget *memory; /* for request bodies in flight; or NULL */
    struct store *store;
    struct ch_client *client;
    struct peers *peers;
    struct scratch_pool *pool;
    struct table_cache *tables;
    struct caller_profiles *profiles;
    struct merge_wakes *wakes;
    json_t *types;                    /* those that an ATTACH accepts, see table_types.h */
    struct table_rooms *rooms;        /* made by the first prepare */
    struct replica_listings listings; /* for the commits that wait for a quorum */
    struct turn_line *turns;          /* made by the first write that has shares, see turn.h */
    struct share_grants *grants;      /* likewise, see share_access.h */
    json_t *joining; /* likewise: the tables whose members allow batches (write_forward.c) */
    struct ch_caps caps;
    char **roots; /* the roots of all known disks */
    size_t n_roots;
    int *locks; /* one staging area lock per root, see staging/staging_lock.h */
    size_t n_locks;
    uint64_t noted_epoch; /* the last epoch written to those lock files */
    struct staging_history history;
    /* This process found that the store has lost records, for example to an old backup. Later
     * processes rely on history_ms (store_history_get): no record begun after it was lost. */
    bool set_back;
    int64_t history_ms;
    uint64_t setbacks;  /* store_setbacks, as recovery last saw it */
    bool unsure_begins; /* the store may have records of ours that were never in memory */

    void *by_xid; /* tsearch tree of struct txn */
    TAILQ_HEAD(, txn) txns;
    size_t n_txns;
    TAILQ_HEAD(, txn) pumps;
    TAILQ_HEAD(, batch) batches; /* open batches, least recently used first */
    size_t n_batches;
    TAILQ_HEAD(, branch_round) rounds; /* requests of roots to their branches */
    json_t *awaited;                   /* {node: roots that wait for it}, for the metric; or NULL */
    uv_timer_t pump_timer;             /* fires on the next turn when `pumps` is not empty */
    uv_timer_t sweep_timer;            /* time-outs of batches and of Initialized transactions */
    uint64_t swept_ms;                 /* when that timer last fired; detects a suspended process */

    _Atomic uint64_t next_number; /* the next part number; worker threads take numbers too */
    uint64_t op_counter;
    uint64_t random_id; /* identifies this process in operation ids */

    char *store_trouble; /* why the store is reachable but accepts no changes; or NULL */
    bool store_ready, recovered, stopping;
    bool halted;               /* store and client are closing: no step runs, no waiter is served */
    struct op *recovery;       /* running, or NULL */
    bool recover_again;        /* rerun recovery when it ends: its inputs have changed */
    struct op *fsck;           /* running, or NULL */
    struct op *restore;        /* running, or NULL */
    bool self_testing;         /* the doctor's self-test is running */
    struct op *retention;      /* running, or NULL */
    uint64_t retention_due_ms; /* monotonic: start of the next round */
    char *not_ready;
    uint64_t seen_ms; /* monotonic: ClickHouse's last answer; 0: recovery waits for the first */
    bool asking;      /* a health check of ClickHouse is in flight */
    bool missed;      /* the last health check got no answer */
    char *clickhouse_down; /* the message after clickhouse_down_ms without an answer; or NULL */
    void (*on_ready)(void *arg);
    void (*on_outdated)(void *arg);
    void *on_ready_arg;
    void (*on_stopped)(void *arg);
    void *on_stopped_arg;
    uv_timer_t stop_timer;
    uint64_t stop_deadline_ms;
};

/* Calls op_next if code is 0. Otherwise takes over the error and ends the operation. */
void op_next_or_end(struct op *op, int code, struct error *error);
/* op_next_or_end with the result of op_blocking's `work`. */
void op_worked(struct op *op);
const char *txn_xid(const struct txn *txn);

/* ---- transactions in memory (txn.c, requests.c, coord.c) ---- */

struct txn *txn_find(struct coord *coord, const char *xid);
/* Finds the transaction, or creates it. */
struct txn *txn_ensure(struct coord *coord, const char *xid);
/* Frees the transaction in any state. No callback may be pending. */
void txn_free(struct txn *txn);
/* coord_finish. The caller may complete the waiter, which is served on a later turn. */
struct waiter *txn_request(struct coord *coord, struct access_caller *caller, const char *xid,
                           enum txn_event event, const char *reason, const char *meta,
                           uint64_t wait_ms, coord_cb *done, void *arg);
/* Serves the waiters on the next turn. */
void txn_pump(struct txn *txn);
/* Ends the waiter's wait_ms on the next turn. */
void txn_hurry(struct waiter *waiter);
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
/* Sets the record's ended_by and ended_from; NULL: the node decided. */
void record_ender(struct chxa_record *record, const struct access_caller *caller);
/* Lists all parts of `record`, which must have its writes, as discarded in `next`. */
void record_discard_all(struct chxa_record *next, const struct chxa_record *record);
/* Fails the operation because the sink belongs to another user. An operator may recover such a
 * sink, but not begin a transaction in it. */
void txn_refuse_sink(struct op *op, struct access_caller *caller, const char *sink);
/* The caller whose request the running operation carries out; NULL: the node. */
void txn_set_ender(struct txn *txn, struct access_caller *caller);
/* Fails an undecided operation so that a rollback can run. */
void txn_give_way(struct op *op);
/* Initialized or in doubt. */
bool txn_is_open(const struct txn *txn);
/* Sets (or with NULL clears) what the running operation waits for. */
void txn_note(struct txn *txn, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Returns the reason that clients see: what the running operation waits for, else why the
 * transaction is rollback-only, else the stored reason, else NULL. The caller frees it. */
char *txn_reason(const struct txn *txn);
/* Returns the state for a refusal's message, with the reason of a rollback. The caller frees it. */
char *txn_state_text(const struct txn *txn);
/* Sends the error to the waiters that started or joined that event. The operation continues. */
void txn_answer_error(struct txn *txn, enum txn_event event, const struct error *error);
/* Sends the error to the waiters of a failed conversion. txn->convert must still be set. */
void txn_answer_not_converted(struct txn *txn, const struct error *error);
/* Reports a successful dry run of a conversion to its waiters. */
void txn_answer_tried(struct txn *txn);
/* True if the operation must retry: the error is retryable, the node is not stopping, and a client
 * got 202 or the commit is blocked. */
bool txn_insists(const struct op *op, int code);
/* An exclusive operation calls this from its `finished`. */
void txn_op_finished(struct txn *txn, struct op *op, enum txn_event event, int code);

/* Sets why requests are refused. NULL: serve them. */
void coord_set_not_ready(struct coord *coord, const char *why);

/* Returns the code's text. For a store error, returns the specific cause if it is known. */
const char *coord_error_text(const struct coord *coord, int code);
uint64_t coord_number(struct coord *coord);
/* Return the query id prefix, or a new query id, for a statement of that kind ("write", "attach");
 * malloc'd. The prefix includes the xid's length, so "job" does not match "job:1". */
char *coord_query_prefix(const char *xid, const char *kind);
char *coord_query_id(struct coord *coord, const char *xid, const char *kind);

/* Sets changed_ms to now, but never back. A client that saw the later time could otherwise wrongly
 * conclude that history_starts_ms covers the transaction. */
void txn_stamp(struct chxa_record *record);

/*
 * Stores the record in `state`, with a new op id, owner URL, epoch and time. On success, updates
 * memory too. The change that ends Initialized also stores txn->encoded. The sink fences every
 * change from Initialized, except to Aborting. done gets a code as in store_settle.h:
 *   CONFLICT  Someone else changed or removed the record. If op is txn->op, memory now has the
 *             store's record, and all pointers into the old one are invalid. Otherwise the
 *             transaction is marked stale.
 *   UNKNOWN   The transaction is marked stale. Retrying is safe: the version check applies the
 *             change only once.
 */
typedef void txn_stored_cb(struct op *op, int code);
void txn_store_state(struct op *op, enum chxa_state state, const char *reason, bool blocked,
                     txn_stored_cb *done);
/* The same, but `amend` changes further fields first, such as given_reason, discarding, heuristic
 * or discarded. */
typedef void txn_amend(struct op *op, struct chxa_record *record);
void txn_store_amended(struct op *op, enum chxa_state state, const char *reason, bool blocked,
                       txn_amend *amend, txn_stored_cb *done);

/* Stops writes to this node's Initialized transactions that an older epoch of the sink began. */
void txn_fence_older(struct coord *coord, const char *sink, uint64_t epoch);

/* ---- operations ---- */

void begin_start(struct txn *txn, const struct waiter *waiter);
/* one_phase: check and make durable, without recording Prepared; then commit. */
void prepare_start(struct txn *txn, bool one_phase);
/* True while a prepare is running. It waits for the writes in flight. */
bool prepare_runs(const struct txn *txn);
/* True while it does wait for them, so that their shares may still be admitted. */
bool prepare_drains(const struct txn *txn);
/* recovering: the record already says Committing, so check the disk first. Or it says Committed
 * because an operator abandoned it: then attach nothing, and set the remaining parts aside. */
void commit_start(struct txn *txn, bool recovering);
/* Runs the checks of a prepared branch's commit, and ends like a prepare. */
void commit_start_check(struct txn *txn);
/* True while that runs. */
bool commit_only_checks(const struct txn *txn);
/* reason may be NULL. If the transaction is rollback-only, the cause is recorded too. */
void rollback_start(struct txn *txn, const char *reason);
/* Converts the rows of a blocked commit, which waits meanwhile. A failure is reported to the
 * waiters. reason may be NULL. tries: a dry run. */
void convert_start(struct txn *txn, const char *reason, bool tries);
/* Makes such a dry run on a prepared branch, and ends like a prepare. */
void convert_start_trial(struct txn *txn);
/* Saves the record, with its new meta, beside the staged rows, in case the store is lost
 * (restore.c). writes: encoded, or NULL for the record's own. Worker thread. */
int restore_note(const struct txn *txn, const char *writes, struct error *error);
/* Returns the text that restore_note saves, malloc'd. */
char *restore_text(const struct chxa_record *record, const char *writes);
/* The meta in the first line of that text, malloc'd; or NULL. */
char *restore_meta(const char *text);
/* Disposes of the folder of a transaction that is not open. Moves it to lost/ (*ret_kept) if it has
 * prepared rows that are in no table; otherwise removes it. ended: the store's finished record with
 * this xid, or NULL. On failure, *ret_kept says whether it may have such rows. Worker thread. */
int restore_put_away(const char *root, const char *xid, const struct chxa_record *ended,
                     bool *ret_kept, struct error *error);
/* Call it before restore_put_away. If the folder is from before the prepare, and its rows may have
 * been committed, saves a record beside them, so that they are kept. forgotten_ms: the store may have
 * dropped the records of transactions that began before that. Worker thread. */
int restore_note_unprepared(const struct coord *coord, const char *root, const char *xid,
                            const struct chxa_record *ended, int64_t forgotten_ms,
                            struct error *error);
/* True if the staging folder `name` may have prepared rows that are in no table. Worker thread. */
bool restore_has_parts(const char *root, const char *name);
/* Moves lost/<name> back to the staging area (*ret_done) if it belongs to the transaction in `text`
 * (restore_text). Worker thread. */
int restore_put_back(const char *root, const char *name, const char *text, bool *ret_done,
                     struct error *error);
/* restore_moves is true while the folder is being moved back from lost/. Poll at this interval. */
#define RESTORE_POLL_MS 20u
bool restore_moves(const struct coord *coord, const char *xid);
/* A restore made this record and did not finish: its rows are in lost/. */
bool restore_is_incomplete(const struct chxa_record *record);
/* Starts recovery now, or after the running one has ended. */
void recover_again(struct coord *coord);
/* Starts a retention round if one is due and none is running. */
void retention_start(struct coord *coord);
/* Inserts a recorded write in seq order. Takes ownership of its contents. */
void txn_add_write(struct txn *txn, struct chxa_write *write);
/* Returns the target as this transaction last saw it in this process, or NULL. */
struct txn_target *txn_find_target(struct txn *txn, const struct chxa_target *named);
/* Call before the body of a batch's INSERT ends: see forward_note_batch. */
void write_note_batch(struct coord_write *write, size_t n_writes, uint64_t partitions_max);
/* coord_write_fail that also ends a write whose body is complete, if that write has shares. */
void write_cancel(struct coord_write *write, int code, const char *message);
/* Cancels every write of the transaction (a rollback does not wait for bodies). */
void write_cancel_all(struct txn *txn);
/* The same for a prepare that lists its writes: those were answered, so they do not run. */
void write_cancel_unlisted(struct txn *txn);
/* Fails the running writes because the sink has a newer epoch. */
void write_fence_all(struct txn *txn);

/* Returns the distinct targets in order of first use. Tables that only views write to come last, so
 * that no aggregate appears before its rows. The array points into the record; free() it. */
const struct chxa_target **txn_targets(const struct txn *txn, size_t *ret_n);
/* Returns the distinct roots of the disks that the transaction uses (with_node: and all other known
 * roots). The caller frees the strings and the array. */
char **txn_roots(const struct txn *txn, bool with_node, size_t *ret_n);
/* Returns shallow copies of the target's parts (NULL: all) in write order; free() the array. */
struct chxa_part *record_parts(const struct chxa_record *record, const struct chxa_target *target,
                               size_t *ret_n);
/* Compares the inode too, because part numbers start over with a new store. */
bool record_names_part(const struct chxa_record *record, uint64_t number, uint64_t inode);
int txn_check_schema(const struct txn *txn, const struct chxa_target *target,
                     const struct ch_table *now, struct error *error);
char **table_paths_by_root(const struct ch_table *table, const struct chxa_target *target);
bool target_equal(const struct chxa_target *a, const struct chxa_target *b);

#endif
