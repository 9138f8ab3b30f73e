/* SPDX-License-Identifier: Apache-2.0
 *
 * The coordinator: the interface that the HTTP layer calls. It keeps the node's open transactions
 * in memory, consults the state table, and starts the operations (begin.c, write.c, commit.c, …).
 *
 * Invariants
 *   - The store is the source of truth, and memory is a copy. While this process holds the node's
 *     lock, nobody else changes its open transactions.
 *   - A transaction runs one exclusive operation (begin, prepare, commit, rollback) at a time.
 *     Other requests queue in order. The state table then runs, replays, joins or refuses them.
 *   - A decided operation continues even if its client disconnects.
 *
 * Threads: the loop's only. Every callback runs exactly once, on a later turn.
 */
#ifndef CHXA_OP_COORD_H
#define CHXA_OP_COORD_H

#include "base/error.h"
#include "callers/access.h"
#include "callers/caller_profile.h"
#include "core/txn_state.h"
#include "format/batch_body.h"
#include "scratch/scratch.h"
#include "sql/options.h"
#include "store/store.h"

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

struct budget;
struct config;
struct coord;
struct dedup_insert;
struct peers;

/* The arguments and the store are borrowed and must outlive the coordinator. url: the advertised
 * URL. memory: the budget for request bodies, or NULL. The coordinator is never freed, because
 * worker threads may use it until the process exits. */
struct coord *coord_new(uv_loop_t *loop, const struct config *config, const char *url,
                        struct budget *memory, struct ch_client *client);
/* Call right after coord_new. It is separate because store_open needs the coordinator. */
void coord_set_store(struct coord *coord, struct store *store);
/* Likewise. Without peers, the coordinator can serve only local tables. */
void coord_set_peers(struct coord *coord, struct peers *peers);
struct peers *coord_peers(struct coord *coord);
/* Pass this to store_open, with the coord as arg. READY starts recovery; LOST stops all changes. */
void coord_store_event(void *coord, enum store_event event, const char *detail);
/* Refuses new requests and gives running operations deadline_ms to finish. Any that remain are
 * dropped and can be resumed. Saves the store's age. */
void coord_stop(struct coord *coord, uint64_t deadline_ms, void (*on_stopped)(void *arg),
                void *arg);
/* Call after on_stopped, right before closing the store. Nothing starts afterwards, so nothing uses
 * the store or the ClickHouse client once they are closed. */
void coord_halt(struct coord *coord);

/* Returns NULL if requests are served, else what is missing (store, ClickHouse, recovery). */
const char *coord_not_ready(const struct coord *coord);
enum causes coord_not_ready_causes(const struct coord *coord);
/* True if this node has stepped aside, and another one has a copy of its transaction. *ret_shown is
 * then a shallow copy of the record, with that node as the owner. It is valid until the next turn. */
bool coord_find_stand_in(struct coord *coord, const char *xid, struct chxa_record *ret_shown);
/* Like coord_not_ready, but also reports a store that rejects changes, and a ClickHouse that is away or loading.
 * Requests run into those anyway; this shows them on an idle node. Valid until the next turn. */
const char *coord_trouble(const struct coord *coord);
/* Says that the store is or will be too large, and what to do; malloc'd. NULL: it is not. */
char *coord_store_warning(const struct coord *coord);
/* ready: called once, after the first recovery. outdated: the process should exit at once and be
 * restarted. Either ClickHouse was upgraded, or another process took the node's lock in the store
 * while this one holds the staging areas, which is a deadlock. */
void coord_on_ready(struct coord *coord, void (*ready)(void *arg), void (*outdated)(void *arg),
                    void *arg);

/*
 * In the functions below, `caller` is the sender of the request. NULL is the node itself, which may
 * do everything. ACCESS_DENIED with caller->wants_operator means that the transaction or sink
 * belongs to another user: call access_operate, and retry if it grants access.
 */
struct coord_reply {
    int code;                         /* 0 or an error */
    const struct error *error;        /* when code is set */
    const struct chxa_record *record; /* the transaction, if known; or NULL */
    const struct chxa_write *write;   /* a successful write; NULL if it was batched */
    const char *batched; /* write_id of a batched write, which the prepare stages at the latest */
    uint64_t body_bytes; /* size of that batched write */
    uint64_t rows;       /* its rows, if it has joined unasked; else 0 */
    const char *not_batched;  /* with `batch`: why a write ran by itself; else NULL */
    const char *slow_parsing; /* why a large body was not parsed as plain strings; or NULL */
    bool replay;              /* an earlier request already did the work */
    bool pending;             /* still running after wait_ms: ask again */
    json_t *share; /* for a share, in place of `write`: the answer of op/shards/share.h */
    json_t *audit; /* for an audit, in place of `record`: as openapi.yaml describes it */
};
/* The reply and what it points to are valid during the call. */
typedef void coord_cb(void *arg, const struct coord_reply *reply);

#define COORD_QUORUM_MAX 1000u

struct coord_begin {
    int64_t timeout_ms; /* 0: the node's setting */
    const char *sink;   /* or NULL */
    uint64_t epoch;
    const char *meta; /* JSON text or NULL */
    struct txn_options options;
    bool checkpointed; /* the sink's checkpoint answers for it: see retention.c */
    uint64_t quorum;   /* replicas that must have the rows before the commit succeeds; 0: none */
    struct access_caller *caller;
    const char *user; /* the transaction's user if there is no caller; or NULL */
    bool fails_over;  /* its client knows other nodes, see op/copies/unfit.h */
    const struct chxa_record
        *moved; /* the record that it replaces, see op/copies/move.c; or NULL */
    /* A branch, as in record/record.def; else NULL */
    const char *token, *parent, *parent_owner, *copy_of;
};
void coord_begin(struct coord *coord, const char *xid, const struct coord_begin *params,
                 coord_cb *done, void *arg);
/* Why clients that know other nodes should begin there, or NULL. Valid until the next turn. */
const char *coord_unfit(struct coord *coord);
/* Makes this node the owner of a transaction that its owner has left without a write. Succeeds if it
 * takes writes here. gives_up: if the owner has no lock, roll back unprepared writes, too. */
void coord_move(struct coord *coord, struct access_caller *caller, const char *xid, bool gives_up,
                coord_cb *done, void *arg);
/* coord_finish with TXN_ROLLBACK. checked: a person has looked in its tables, so it ends although it
 * may have been committed (store_restored.h). */
void coord_rollback(struct coord *coord, struct access_caller *caller, const char *xid,
                    const char *reason, bool checked, uint64_t wait_ms, coord_cb *done, void *arg);

/* event: TXN_PREPARE, TXN_COMMIT or TXN_ROLLBACK.
 * reason: stored if this request decides the commit or rollback; or NULL.
 * meta: JSON that replaces the record's meta in a prepare or a one-phase commit; or NULL. A replay,
 * or the commit of a prepared transaction, keeps the stored meta.
 * On NOT_OWNER, reply->record names the owner. */
void coord_finish(struct coord *coord, struct access_caller *caller, const char *xid,
                  enum txn_event event, const char *reason, const char *meta, uint64_t wait_ms,
                  coord_cb *done, void *arg);
/* The writes that a client says were answered. PARTS_LOST: the transaction lacks some. */
struct coord_stated {
    uint64_t count; /* at least so many */
    json_t *names;  /* or exactly these, as the keys of an object: the others are dropped */
};
/* coord_finish for such a prepare. It takes a reference to the names. */
void coord_prepare(struct coord *coord, struct access_caller *caller, const char *xid,
                   struct coord_stated stated, const char *meta, uint64_t wait_ms, coord_cb *done,
                   void *arg);
/* Commits a transaction that has at least n_writes writes; see coord_finish for the rest. With a
 * `quorum` above 1, it succeeds only when so many replicas have the rows. SETTING_REFUSED: a table
 * has too few replicas. */
void coord_commit(struct coord *coord, struct access_caller *caller, const char *xid,
                  uint64_t quorum, uint64_t n_writes, const char *reason, const char *meta,
                  uint64_t wait_ms, coord_cb *done, void *arg);
/* Shows the caller, who must not be NULL, the rows of a prepared transaction (op/audit/audit.h). */
void coord_audit(struct coord *coord, struct access_caller *caller, const char *xid, coord_cb *done,
                 void *arg);
/* An operator's action on a blocked commit. */
enum coord_resolve {
    COORD_RESOLVE_NONE,
    COORD_RESOLVE_RETRY,   /* retry now */
    COORD_RESOLVE_DISCARD, /* give up the parts that cannot be attached; the outcome is heuristic */
    COORD_RESOLVE_WAIVE,   /* stop waiting for a quorum */
    COORD_RESOLVE_REPLACE, /* commit an overtaken run, although it replaces a later one */
    COORD_RESOLVE_CONVERT, /* rewrite the rows to fit the altered table */
    COORD_RESOLVE_TRY      /* dry run of CONVERT */
};
/* Waits for Committed, like a commit. WRONG_STATE: no commit is decided or blocked, or the action
 * needs a blocked commit (all but RETRY and WAIVE do). */
void coord_resolve(struct coord *coord, struct access_caller *caller, const char *xid,
                   enum coord_resolve action, const char *reason, uint64_t wait_ms, coord_cb *done,
                   void *arg);
/* coord_resolve with CONVERT, or with TRY. Without may_change_values, it is BLOCKED if a value does
 * not fit its new type. */
void coord_convert(struct coord *coord, struct access_caller *caller, const char *xid, bool tries,
                   bool may_change_values, const char *reason, uint64_t wait_ms, coord_cb *done,
                   void *arg);
/* Ends a transaction whose owner is gone. OWNER_ALIVE: the owner is running, or is this node. */
void coord_abandon(struct coord *coord, struct access_caller *caller, const char *xid,
                   const char *reason, coord_cb *done, void *arg);
/* Works on any node, not just the owner. */
void coord_get(struct coord *coord, const char *xid, coord_cb *done, void *arg);
/* Notes that the caller looks at the transaction. After a 202, that counts as waiting for its commit. */
void coord_note_poll(struct coord *coord, const struct access_caller *caller, const char *xid);
/* Whether the node of a holder or a copy has found its staged files. The record is as stored. */
enum coord_files { COORD_FILES_UNCHECKED, COORD_FILES_PRESENT, COORD_FILES_MISSING };
enum coord_files coord_files(const struct coord *coord, const struct chxa_record *stored);
/* True for a copy that waits for an operator, as its reason says. */
bool coord_copy_is_stuck(const struct chxa_record *stored);
/* Adds this node's live status to a listed record, such as what its commit waits for. Lists then
 * agree with coord_get. */
void coord_tell_reason(struct coord *coord, struct chxa_record *record);
/* Removes a finished record; WRONG_STATE for others. */
void coord_forget(struct coord *coord, struct access_caller *caller, const char *xid,
                  coord_cb *done, void *arg);
/* The same for a record that the caller has seen. TXN_NOT_FOUND: its id stands for another now. */
void coord_forget_seen(struct coord *coord, struct access_caller *caller, const char *xid,
                       int64_t created_ms, coord_cb *done, void *arg);
struct store *coord_store(struct coord *coord);
struct caller_profiles *coord_profiles(struct coord *coord);
/* The address never changes. The content is valid while the node is ready. */
const struct ch_caps *coord_caps(const struct coord *coord);
/* A new operation id, "<node>-<epoch>-<process>-<n>", for the caller to free. */
char *coord_op_id(struct coord *coord);

/* ---- branches (op/shards/branch.h); the HTTP layer admits operators only ---- */

/* Prepares a branch. keep: the write ids of the shares that count, with spaces between them. It drops
 * the others. PARTS_LOST: one is missing, or the branch was prepared with others. */
void coord_prepare_branch(struct coord *coord, const char *xid, const char *keep, uint64_t wait_ms,
                          coord_cb *done, void *arg);
/* Checks that a prepared branch could be committed now, with this quorum. Changes nothing. */
void coord_check_branch(struct coord *coord, const char *xid, uint64_t quorum, uint64_t wait_ms,
                        coord_cb *done, void *arg);
/* Makes a dry run of the conversion of a prepared branch's rows. BLOCKED: it fails. */
void coord_try_branch(struct coord *coord, const char *xid, bool may_change_values,
                      uint64_t wait_ms, coord_cb *done, void *arg);
/* Makes a branch read its root and obey it. Replies with the branch's record, in any state. */
void coord_look(struct coord *coord, const char *xid, uint64_t wait_ms, coord_cb *done, void *arg);
/* The same for a copy and its holder. With wait_ms, a stand-in waits for its end. */
void coord_look_copy(struct coord *coord, const char *xid, uint64_t wait_ms, coord_cb *done,
                     void *arg);
/* Succeeds if ClickHouse has other replicas of all these tables: [{"database", "table", "path",
 * "replica"}]. Else TARGET_UNSUPPORTED. The reply has no record. */
void coord_has_replicas(struct coord *coord, const json_t *tables, coord_cb *done, void *arg);

/* Runs op/commit/delete/added_rows.h for a prepared branch, with the notes of its root. */
void coord_check_added(struct coord *coord, const struct chxa_record *branch, json_t *notes,
                       void (*done)(void *arg, int code, struct error *error), void *arg);

/* ---- fsck ---- */

/* Adds "lost_folders" and "read_only_tables" to each entry of GET /v1/nodes; null where a node was not
 * asked, or cannot say. `nodes` is borrowed until done. */
void coord_check_up(struct coord *coord, json_t *nodes, bool asks_others, void (*done)(void *arg),
                    void *arg);

struct coord_fsck_reply {
    int code;
    const struct error *error;
    json_t *findings;                           /* as openapi.yaml describes them */
    bool truncated;                             /* a limit cut the check or the findings short */
    size_t n_transactions, n_folders, n_tables; /* how many were checked */
};
/* Valid during the call. */
typedef void coord_fsck_cb(void *arg, const struct coord_fsck_reply *reply);
/* Compares this node's disks with the store; changes nothing. One at a time (BUSY). */
void coord_fsck(struct coord *coord, size_t findings_max, coord_fsck_cb *done, void *arg);
/* Turns the rows in lost/<name> back into a prepared transaction, and replies with its record.
 * Idempotent. ROUTE_NOT_FOUND: no such folder. WRONG_STATE: the rows are in their tables, or were
 * never prepared. FENCED: the sink has restarted since, and has resent the rows. The rows of a
 * copy are WRONG_STATE without `force`. */
void coord_restore(struct coord *coord, const char *name, bool force, coord_cb *done, void *arg);
/* Removes lost/<name> from every disk. n: folders removed. ROUTE_NOT_FOUND: there was none. BUSY:
 * another clear or a restore is running. */
typedef void coord_clear_lost_cb(void *arg, int code, const struct error *error, size_t n);
void coord_clear_lost(struct coord *coord, const char *name, coord_clear_lost_cb *done, void *arg);

/* ---- space ---- */

struct coord_disk {
    char *path;
    bool has_store; /* true: holds the SQLite file; false: holds staged rows */
    uint64_t bytes, free_bytes;
    char *trouble; /* why statvfs failed, or NULL */
};
/* Reports the free space on ClickHouse's known disks and the store's. Valid during the call. */
typedef void coord_disks_cb(void *arg, const struct coord_disk *disks, size_t n_disks);
void coord_disks(struct coord *coord, coord_disks_cb *done, void *arg);

/* ---- sinks ---- */

struct coord_sink_recover {
    const char *sink;
    uint64_t epoch;
    const char *const *commit; /* xids; no xid appears twice across the two lists */
    size_t n_commit;
    const char *const *rollback; /* xids */
    size_t n_rollback;
    bool others_stay; /* roll back only the xids in `rollback` */
    struct access_caller *caller;
    uint64_t wait_ms;
};
struct coord_sink_txn {
    struct sink_recover *recover; /* private to the coordinator */
    char *xid;
    enum txn_event event;  /* TXN_COMMIT, TXN_ROLLBACK, or TXN_EVENT_COUNT: left alone */
    enum chxa_state state; /* UNKNOWN: there is no record */
    uint64_t sink_number;  /* of that record */
    char *owner, *owner_url;
    struct error error; /* why it was not ended. NOT_OWNER: ask its owner */
    bool pending;       /* still running after wait_ms, or behind such a commit */
};
struct coord_sink_reply {
    int code; /* the whole request failed: FENCED, ACCESS_DENIED or a store error */
    const struct error *error;
    const struct store_sink *sink;
    const struct coord_sink_txn *txns; /* the listed ones in order, then other open ones */
    size_t n_txns;
    bool complete; /* none failed and none is pending */
};
/* The reply and what it points to are valid during the call. */
typedef void coord_sink_cb(void *arg, const struct coord_sink_reply *reply);
/* Raises the sink's epoch, commits and rolls back the listed transactions, and waits. Also rolls
 * back the other undecided transactions of older epochs, unless others_stay is set. */
void coord_sink_recover(struct coord *coord, const struct coord_sink_recover *params,
                        coord_sink_cb *done, void *arg);

/* ---- writing ---- */

struct coord_write; /* lives from coord_write_start until its done callback */

struct coord_writer {
    bool is_given;
    const char *sink;
    uint64_t epoch;
};

#define COORD_HOPS_MAX 5u /* ClickHouse's default max_distributed_depth */

/* Marks a write as a share: rows that an outbox sends to their shard (op/shards/share.h). */
struct coord_share {
    unsigned hop;         /* the Distributed tables that the rows have passed; 0: it is no share */
    size_t n_replicas;    /* cluster_shard_n_replicas of the shard */
    uint64_t types;       /* outbox_types of the last of them; 0: its statement is no INSERT */
    const char *view;     /* the materialized view that made the rows, or NULL */
    const char *user;     /* the cluster's own, as whom a direct INSERT runs here; or NULL */
    bool batched;         /* the client has its answer already */
    bool may_merge;       /* its root has `batch`: see op/txn/write_limits.h */
    bool wants_claims;    /* the answer lists its claims (op/txn/claim.h) */
    bool is_foreign;      /* the rows' last connection would have no secret that we know of */
    const char *definers; /* as whom views may read here too: view_readers_definers */
    /* Who has sent the rows, as JSON: their `user`, the `roles` that they chose, and `has_left` once
     * the rows have taken a connection. NULL: not known. A batch has it too. */
    const char *writer;
    /* If a conversion repeats a write of the transaction's user: the only views' tables that get rows,
     * as keys "database.table". It outlives the write, and hop is 0. */
    const json_t *replayed;
    const char *tried_as;   /* the doctor's write stands for a share of this user; hop is 0 */
    size_t condition_bytes; /* its body begins with the frozen condition of a DELETE; or 0 */
    const char *zone;       /* … which a server in this time zone has frozen */
};

/* A caller that fills the inbox on a connection of its own. Only a batched write has none. */
struct coord_fill {
    const char *sql, *query_id;
    const struct ch_param *settings; /* they must override the caller's */
    size_t n_settings;
    /* Or NULL. If the blocks are small and have these columns, pass them to coord_write_blocks. */
    const struct batch_column *columns;
    size_t n_columns;
};
struct coord_collect {
    const char *key; /* ClickHouse would ask in the same way for the rows of writes with one key */
    const struct batch_column *columns; /* that each block must have; valid until the write ends */
    size_t n_columns;
};
struct coord_filler {
    /* Send this statement. Pass the rows to coord_write_data too, for their fingerprint. Call
     * coord_write_filled on a later turn. The argument is valid during the call. */
    void (*run)(void *arg, const struct coord_fill *fill);
    /* Take the rows without a statement, for a batch. Pass them to coord_write_data, and call
     * coord_write_collected on a later turn. `run` may still follow. False: not this time. */
    bool (*collect)(void *arg, const struct coord_collect *collect);
    /* End either soon. */
    void (*stop)(void *arg, const struct error *why);
};

/* Runs a SELECT of one string on a caller's native connection. */
typedef void coord_ask(void *arg, const struct coord_fill *select, ch_answer_cb *done,
                       void *done_arg);

/* For a statement that runs with its caller's own login (op/write/write_inbox.h). */
struct coord_own {
    const struct ch_param *params; /* all its settings, its session and its quota key */
    size_t n_params;
    bool reads;                        /* one of those settings reads data */
    const struct coord_filler *filler; /* static; NULL: the node sends the statement, over HTTP */
    coord_ask *ask;                    /* for the filler's connection; or NULL */
    bool has_tables; /* a DELETE's subquery must run there, because of its temporary tables */
    char *const *temporary; /* the names of its session's temporary tables */
    size_t n_temporary;
};

/* What a write says about its table's views. */
enum coord_views {
    COORD_VIEWS_UNSAID,
    COORD_VIEWS_KEEP,      /* apply or skip: their tables lose no rows */
    COORD_VIEWS_OVERWRITE, /* their tables are overwritten too */
};

/* The statement that an overwrite stands for. */
enum coord_statement {
    COORD_BY_OPTION,
    COORD_BY_TRUNCATE,
    COORD_BY_DROP,
};

struct coord_overwrite {
    const char
        *value; /* one that overwrite_parse accepts (record/record_overwrite.h); NULL: none */
    enum coord_views views;
    enum coord_statement by; /* only a share's or a conversion's is given */
};

/* What a client's options say about a reload. The node's own writes have none of it. */
struct coord_reload {
    bool by_option;    /* it has `overwrite` or `delete` */
    bool allows_empty; /* allow_empty=1 */
    bool needs_rows;   /* allow_empty=0 */
    bool names_views;  /* it has `views` */
    bool applies;      /* … and that is not skip */
};

struct coord_write_params {
    const char *xid;
    int64_t created_ms; /* of the transaction to which its session is bound; 0: it only names one */
    const char *query;  /* the INSERT */
    const char *write_id; /* NULL: generate one */
    const char *database; /* the client's default database, or NULL */
    /* A NULL sink means the transaction's. FENCED, before any
     * other error: the sink has a newer epoch. WRONG_STATE: another writer began the
     * transaction. */
    struct coord_writer writer;
    bool skip_views;          /* views=skip */
    bool committed_reads;     /* views may miss staged rows that cannot be shown to them */
    struct txn_options needs; /* INVALID_REQUEST unless the transaction has them */
    struct coord_overwrite overwrite;
    struct coord_reload reload;
    const char *condition;           /* of the rows that its table loses first; or NULL */
    uint64_t body_bytes;             /* as declared by the client; 0: unknown */
    const struct ch_param *settings; /* the client's settings */
    size_t n_settings;
    struct coord_own own;
    /* A client's write may be left out as a repeat: see op/write/job/write_repeat.c */
    const struct dedup_insert *dedup; /* or NULL; lives until the write ends */
    const char *token;                /* its insert_deduplication_token, or NULL */
    bool has_write_id;                /* its client has chosen one */
    struct access_caller *caller;     /* referenced until the write ends */
    bool batches;                     /* set by batch.c only: this is the INSERT of a batch */
    struct coord_share share;
    bool
        is_parts; /* a share whose body is a stream of parts (op/write/write_parts.h); query is "" */
    bool is_trial;   /* the doctor's: a failure is not logged, and no scratch table stays */
    bool only_plans; /* a trial that ends as CANCELLED before it borrows scratch tables */
    /* Flow control. true: send (more of) the body; false: pause. */
    void (*flow)(void *arg, bool want);
    /* Or NULL. Called every second while a statement that reads is running. If the client turns out
     * to be gone, call coord_write_fail. */
    void (*probe)(void *arg);
};
/* Fills in what a client's options say of the write. The params then point into them. */
void coord_write_take_options(struct coord_write_params *params, const struct options *options);
/* Never returns NULL. If done comes before any flow(true), the body is not needed. */
struct coord_write *coord_write_start(struct coord *coord, const struct coord_write_params *params,
                                      coord_cb *done, void *arg);
/* True if the statement expects its rows in the body. Valid from the first flow call. */
bool coord_write_needs_body(const struct coord_write *write);
void coord_write_data(struct coord_write *write, const void *data, size_t len);
/* Optional: all bytes of a compressed body, as they were sent. 8f42924 fingerprinted those. */
void coord_write_encoded(struct coord_write *write, const void *data, size_t len);
/* The body is complete. */
void coord_write_end(struct coord_write *write);
/* The body cannot be completed (BODY_TRUNCATED, REQUEST_TIMEOUT, …), or the client is gone: fails the
 * write. After the body's end, it only stops a statement that reads. */
void coord_write_fail(struct coord_write *write, int code, const char *message);
/* All rows that the filler has sent, in the format Native. They spare the write reading its inbox. */
void coord_write_blocks(struct coord_write *write, const void *rows, size_t len);
/* The filler's statement has ended. rows: as ClickHouse has reported them; 0: it has not. */
void coord_write_filled(struct coord_write *write, const struct ch_answer *answer, uint64_t rows);
/* Ends coord_filler.collect. rows: all of them, in the format Native; len is 0 if they must go into
 * an inbox. An error fails the write, and may be moved out. */
void coord_write_collected(struct coord_write *write, struct error *error, const void *rows,
                           size_t len);

struct coord_stats {
    size_t by_state[CHXA_STATE_COUNT]; /* counts our transactions in memory */
    size_t blocked;
    int64_t oldest_ms[CHXA_STATE_COUNT]; /* longest time spent in each state; 0: none */
    uint64_t staged_parts, staged_bytes; /* totals over open transactions */
    size_t writes_in_flight;
    struct scratch_stats scratch;
};
void coord_stats(struct coord *coord, struct coord_stats *ret_stats);

#endif
