/* SPDX-License-Identifier: Apache-2.0
 *
 * Shared by store_zookeeper*.c, the only files that use ZooKeeper.
 *
 *   store_zookeeper.c         session, node lock and epoch, close
 *   store_zookeeper_servers.h their addresses, and which one to try
 *   store_zookeeper_wire.h    the library's connection, on our loop
 *   store_zookeeper_order.h   one answer for each request, in order, whatever the server sends
 *   store_zookeeper_sync.c    syncs for reads; the barrier that stops lost changes
 *   store_zookeeper_call.c    calls (one async library call) and runs (one store request)
 *   store_zookeeper_multi.c   multis, and bundles (several changes in one multi)
 *   store_zookeeper_change.c  create, cas, abandon, remove, sink_raise, sink_forget
 *   store_zookeeper_index.c   the entries that a change adds to the indexes, or drops
 *   store_zookeeper_read.c    get, list, nodes
 *   store_zookeeper_folder.c  the names in large folders, kept from page to page
 *   store_zookeeper_size.c    count, with the estimate of the store's size
 *   store_zookeeper_retired.c the index of forgotten sinks
 *   store_zookeeper_sink.c    the sink cache, sink_get, sinks
 *   store_zookeeper_sweep.c   removes znodes that are no longer needed
 *   store_zookeeper_formats.c which releases the other nodes run; the directory
 *   store_zookeeper_upgrade.c what older releases left
 *
 * Layout, below <chroot>/<cluster> (zk->base_path):
 *   format                   the number of this layout
 *   nodes/<node>             ephemeral: "<epoch> <url>"
 *   epochs/<node>            persistent: the URL last published; its data version is the epoch
 *   about/<node>             its release, the newest formats that it reads, and the addresses of
 *                            its ClickHouse; set with the epoch, and when the addresses change.
 *                            Of a retired node it says only that
 *   txns/<00..ff>/<xid>      the record; bucket: first two hex digits of SHA-256 of the xid
 *   txns/…/<xid>/writes      all its writes, their summary, or "pieces:<bytes>"
 *   txns/…/<xid>/p-<i>       a piece of the writes; ignored unless "writes" says "pieces:"
 *   open                     its data version is the last serial that store_cas took, and its data
 *                            the `removals` of that change
 *   open/<owner>/<xid>       index of unfinished records; the folder's version is the barrier
 *   by-sink/<sink>/<xid>     index of those that have a sink
 *   done/<span>/<age>:<xid>  index of finished records, by the store's age at their end, in hex.
 *                            The span of a `checkpointed` record is followed by ".<owner>"
 *   sinks/<sink>             epoch and last committed checkpoint (store_sink.h)
 *   retired/<span>/<age>:<sink>  index of forgotten sinks. The data of `retired` is the number of
 *                            this index's format, once it is complete
 *
 * Threads: the loop's. The library's completions and watcher (store_zookeeper_call.c, handle_watch)
 * may run inside any call to it. So they only copy their arguments, and post them.
 */
#ifndef CHXA_STORE_STORE_ZOOKEEPER_H
#define CHXA_STORE_STORE_ZOOKEEPER_H

#include "store/store_sink.h"
#include "store/store_zookeeper_order.h"
#include "store/store_zookeeper_wire.h"

#include <sys/queue.h>
#include <zookeeper/zookeeper.h>

/* Limit for a record with its writes, or for one piece. A request may have 1 MiB. */
#define ZK_PIECE_BYTES  (512u << 10)
#define ZK_CHILDREN_MAX (CHXA_WRITES_TEXT_MAX / ZK_PIECE_BYTES + 1) /* per record */
#define ZK_MULTI_MAX    ((int)ZK_CHILDREN_MAX + 16)                 /* operations in one multi */
#define ZK_MULTIS_OUT   4u   /* multis in flight; further changes wait and are bundled */
#define ZK_CLAIMS_MAX   100u /* in one multi */
#define ZK_CLAIMS_BYTES (128u << 10)
#define ZK_TRIES_MAX    6u       /* tries of a request that keeps losing races */
#define ZK_WINDOW       32u      /* reads in flight per request */
#define ZK_LIST_SCAN    2000u    /* records scanned per page */
#define ZK_WRITES       "writes" /* the record's child znode for its writes */
#define ZK_PIECES       "pieces:"
#define ZK_FORMAT       "format"

#define ZK_SPAN_SHIFT 18u /* a folder of done/ spans 4.4 minutes: 2300 folders in 7 days */
#define ZK_SPAN_MS    (UINT64_C(1) << ZK_SPAN_SHIFT)
#define ZK_BUCKETS    256u /* folders of txns/ */

#define ZK_TREE_FORMAT      2u /* 1: a tree of 0.1.0, whose indexes are not complete */
#define ZK_TREE_FORMAT_TEXT "2"

#define ZK_FULL_TEXT                                                                               \
    "ClickHouse Keeper has reached its max_memory_usage_soft_limit: give it more memory"

struct zk_store;
struct zk_run;
struct zk_sink;
struct zk_bundle;
struct zk_survey;

/* One connection to the ensemble: the library's handle and its last reported state. */
struct zk_handle {
    struct store_mail mail; /* frees it */
    struct zk_store *zk;
    zhandle_t *zh;
    struct zk_wire *wire; /* it owns zh */
    uint64_t generation;
    bool connected;
    int64_t session_id;
    unsigned n_multis; /* multis with changes, sent but not answered */
};

TAILQ_HEAD(zk_calls, zk_call);

/* See store_zookeeper_sync.c. */
struct zk_sync {
    enum { ZK_SYNC_NONE, ZK_SYNC_PLAIN, ZK_SYNC_RAISE } running;
    struct zk_calls served, waiting; /* reads: for the running sync, and for the next one */
    int32_t barrier;                 /* its version, as far as we know */
    bool must_raise;                 /* a change was lost, or had another version */
    bool had_to_raise;               /* must_raise, when the running one was sent */
    uv_timer_t full_timer;           /* active while Keeper lacks memory */
};

/* The sorted names in a folder, as it was last listed. */
struct zk_folder {
    char *path; /* NULL: none are kept */
    char **names;
    size_t n_names;
    uint64_t generation;
    int64_t children_zxid;
    int32_t children_version;
    bool was_used; /* since the last zk_folders_drop */
};
/* One folder of each kind is kept: sinks/, done/, and a span of an index. */
enum zk_folder_kind { ZK_FOLDER_SINKS, ZK_FOLDER_DONE, ZK_FOLDER_SPAN, ZK_FOLDER_KINDS };
/* The folder is valid during the call. */
typedef void zk_folder_cb(struct zk_run *run, const struct zk_folder *folder);

struct zk_store {
    struct store base;
    char *hosts;
    struct zk_servers *servers; /* until the close */
    char *base_path;

    struct zk_handle *handle; /* the current one, or NULL */
    uint64_t generation;
    bool resolves;        /* the next handle waits for the lookups */
    unsigned n_closing;   /* handles */
    uint64_t attempt;     /* numbers the lock attempts; answers to older ones are ignored */
    int64_t lock_session; /* the session that holds the lock; 0: none */
    uint64_t lock_epoch;
    int64_t written_zxid; /* of our last change to a record in this store; 0: none */
    int64_t last_session; /* the one that we dropped last */
    const char *refusal;  /* the last one that was reported; a constant */
    int64_t wait_session; /* the session whose lock we wait for */
    uint64_t wait_since_ms;
    uint64_t lost_since_ms;
    bool resigned;    /* no handle is opened: see store_resign */
    unsigned n_steps; /* folder creates in flight while taking the lock */

    struct zk_survey *survey; /* the last one, until it has ended */
    int32_t format_version;   /* of the znode `format`, at the last survey */
    bool has_about;           /* our `about` existed then */
    uint64_t retake_ms;       /* monotonic: when to take our deleted lock again; else 0 */
    char *done_folders[2];    /* the last ones used, by `checkpointed` */

    struct zk_folder folders[ZK_FOLDER_KINDS];
    struct zk_span *spans; /* see store_zookeeper_size.c */
    size_t n_spans;
    uint64_t n_counts;

    uv_timer_t retry_timer; /* open or lock again */
    uv_timer_t run_timer;   /* the first run's deadline */
    unsigned n_timers;
    size_t n_calls;            /* not delivered yet */
    TAILQ_HEAD(, zk_run) runs; /* by deadline */
    void *sinks_by_name;       /* tsearch tree of struct zk_sink */
    TAILQ_HEAD(, zk_sink) sinks;
    size_t n_sinks;

    struct zk_sync sync;
    struct zk_calls changes; /* waiting to be sent */
    bool collecting;         /* delay sending until the current answer is handled */
    uint64_t n_groups;       /* counter for zk_call.group */
};

/* ---- store_zookeeper_call.c ---- */

enum zk_want { ZK_WANT_TEXT, ZK_WANT_RECORD, ZK_WANT_WRITES };

/* One library call. The results are valid during done, which may take ownership of them. */
struct zk_call {
    struct store_mail mail;
    struct zk_store *zk;
    struct zk_handle *handle; /* the handle used; NULL: not sent */
    struct zk_run *run;       /* NULL: a call for the session or a bundle */
    uint64_t attempt;
    void (*done)(struct zk_call *call);
    bool is_shared;  /* a bundle or a sync: runs wait for it, so done always runs */
    char *read_path; /* get, children */
    bool lists;      /* children */
    enum zk_want want;
    bool watches;         /* get, children: a change starts a survey */
    size_t index;         /* for the caller's use */
    char *path;           /* the same; owned */
    struct zk_sink *sink; /* the sink that this call reads, checks or changes */
    bool sets_sink;
    /* Set if this is a change: its operations. Another call sends them in a bundle. */
    struct zk_multi *multi;
    bool decides;   /* sending it sets run->sent */
    uint64_t group; /* after another change failed its multi: bundle only within this group */
    TAILQ_ENTRY(zk_call) wait_link; /* in zk->changes; a read: in zk->sync */
    struct zk_bundle *bundle;       /* the changes that this call carries */

    int rc;
    bool unsent; /* rc was known before anything was sent */
    char *data;  /* NUL-terminated; NULL once decoded */
    size_t data_bytes;
    int32_t version;
    int64_t ephemeral_owner;
    int64_t made_zxid, made_ms; /* get: when the znode was created */
    int64_t changed_zxid;
    int32_t n_children, children_version;
    int64_t children_zxid;
    char **names;
    size_t n_names;
    int decoded;               /* result of decoding for `want`: 0 or an error */
    struct chxa_record record; /* the decoded record, or only its writes */
    int failed; /* index of the failed operation in the multi, or within the change; or -1 */
    int n_results;
    zoo_op_result_t *results;
};

/* Operations of one multi, with the strings they point to. Every change begins with the check of
 * our epoch, as operation 0. */
struct zk_multi {
    zoo_op_t *ops;
    char **paths;
    int n_ops;
    int cap;
    size_t bytes;    /* approximate request size */
    char *sink_text; /* or NULL */
};

struct zk_call *zk_call_new(struct zk_store *zk, struct zk_run *run,
                            void (*done)(struct zk_call *call));
/* These take ownership of path. */
void zk_call_get(struct zk_call *call, char *path);
void zk_call_children(struct zk_call *call, char *path);
void zk_call_create(struct zk_call *call, char *path, const char *data);
/* The same, but open to all, even if the store has a password. */
void zk_call_create_public(struct zk_call *call, char *path);
/* Empties the znode, which raises its version. */
void zk_call_touch(struct zk_call *call, char *path);
void zk_call_sync(struct zk_call *call);
/* Sends a get or children that has waited for its sync. */
void zk_call_read(struct zk_call *call);
/* Sends a multi. The caller keeps ops; the call owns the results. */
void zk_call_ops(struct zk_call *call, zoo_op_t *ops, int n_ops);
/* Fails the call without sending it. done runs on a later turn, with `unsent` set. */
void zk_call_unsent(struct zk_call *call);
/* Delivers the answer: runs done, then frees the call. */
void zk_call_arrived(struct zk_call *call);

/* ---- store_zookeeper_sync.c ---- */

/* Sends a sync or a raise, if somebody waits for one and none is running. */
void zk_sync_start(struct zk_store *zk);
/* False while a lost change may still be made. */
bool zk_sync_is_sure(const struct zk_store *zk);
/* Reports STORE_STUCK, and later STORE_WORKS. */
void zk_sync_note_full(struct zk_store *zk);
char *zk_path_barrier(const struct zk_store *zk);

/* ---- store_zookeeper_multi.c ---- */

struct zk_multi *zk_multi_new(void);
void zk_multi_free(struct zk_multi *multi);
/* Sends a multi for the session itself, unbundled. Frees multi. */
void zk_call_multi(struct zk_call *call, struct zk_multi *multi);
/*
 * Sends a run's change at once, or later in a bundle if ZK_MULTIS_OUT are in flight. Takes
 * ownership of multi. The data of its operations must live as long as the run has its op.
 */
void zk_change_send(struct zk_call *call, struct zk_multi *multi, bool decides);
/* Sends waiting changes, up to ZK_MULTIS_OUT multis. Without a connection, all fail as unsent. */
void zk_changes_flush(struct zk_store *zk);

/* These take ownership of path. data must live until the multi is sent. */
void zk_multi_create(struct zk_multi *multi, char *path, const char *data, size_t data_bytes,
                     int flags);
void zk_multi_set(struct zk_multi *multi, char *path, const char *data, size_t data_bytes,
                  int32_t version);
void zk_multi_delete(struct zk_multi *multi, char *path, int32_t version);
void zk_multi_check(struct zk_multi *multi, char *path, int32_t version);

/* True if rc leaves the request's outcome unknown. */
bool zk_rc_unknown(int rc);

char *zk_path_top(const struct zk_store *zk, const char *name);
char *zk_path(const struct zk_store *zk, const char *folder, const char *name);
char *zk_path_txn(const struct zk_store *zk, const char *xid);
char *zk_path_child(const struct zk_store *zk, const char *xid, const char *child);
char *zk_path_piece(const struct zk_store *zk, const char *xid, size_t piece);
char *zk_path_open(const struct zk_store *zk, const char *owner, const char *xid);

/* ---- runs: one request (struct store_op) on its way through several calls ---- */

struct zk_get;
struct zk_list;
struct zk_old_writes;

enum zk_index { ZK_INDEX_OPEN, ZK_INDEX_SINK, ZK_INDEX_DONE, ZK_INDEX_COUNT };

struct zk_run {
    TAILQ_ENTRY(zk_run) link; /* in zk->runs until answered */
    struct zk_store *zk;
    uint64_t generation; /* the handle it started on; a run never moves to another */
    struct store_op *op; /* NULL once answered; calls may remain (deadline, close) */
    size_t n_calls;
    bool sent;      /* the deciding change is in flight */
    bool must_sync; /* see zk_run_sync */
    unsigned n_tries;
    struct {
        int op;        /* its operation in the multi; 0: none */
        bool is_right; /* already: the multi skips it */
    } entries[ZK_INDEX_COUNT];
    void (*index_then)(struct zk_run *run);

    int serial_op;    /* cas: the operation that takes the serial; 0: none */
    int claims_op;    /* cas: the first of two operations for each claim */
    size_t n_claimed; /* cas: the claims that earlier multis have made */
    int writes_op;    /* cas: the operation that stores the writes; 0: none */
    bool sets_writes; /* their znode exists */
    struct Stat stat; /* cas: the record's, after the multi */

    size_t piece;    /* the next piece of large writes; nodes, sinks: answers received */
    bool sets_piece; /* the piece exists: overwrite it */
    char pieces[32]; /* "pieces:<bytes>", once all pieces are stored */

    char *owner_url;     /* abandon: the data of the owner's epoch znode */
    int32_t owner_epoch; /* abandon: its version; -1: there is none */
    char *owner_about;   /* abandon: the data of the owner's `about`; NULL: there is none */
    int32_t about_version;

    int sink_op; /* the sink's operation in the multi; 0: none */
    void (*sink_then)(struct zk_run *run);
    TAILQ_ENTRY(zk_run) sink_link; /* while it waits for a sink */

    enum zk_folder_kind folder_kind;
    zk_folder_cb *folder_then;
    void (*sinks_then)(struct zk_run *run); /* see zk_sinks_read */
    uint64_t count;                         /* count: its number in zk->n_counts */

    struct zk_get *get;
    struct zk_list *list;
    struct zk_old_writes *old_writes;
};

void zk_run_start(struct zk_store *zk, struct store_op *op);
/* Answers the op; the run is freed when its last call has come back. */
void zk_run_finish(struct zk_run *run, int code);
/* Answers every op: with sent_code if its change is in flight, else UNAVAILABLE. */
void zk_runs_cancel(struct zk_store *zk, int sent_code);
/* Makes the following reads see every change acknowledged to any client so far. They wait for a
 * sync, and fail as unsent if it fails. */
void zk_run_sync(struct zk_run *run);
/* Counts a try. At ZK_TRIES_MAX, answers UNAVAILABLE and returns true. */
bool zk_run_gives_up(struct zk_run *run);
/* Frees the run if it is answered and no call remains. */
void zk_run_release(struct zk_run *run);

/* ---- store_zookeeper_change.c, store_zookeeper_read.c: start a run ---- */

void zk_create(struct zk_run *run);
void zk_cas(struct zk_run *run);
void zk_abandon(struct zk_run *run);
void zk_remove(struct zk_run *run);
void zk_get(struct zk_run *run);
/* Like zk_get, but answers with `code` if the record exists, and calls `gone` if it does not. */
void zk_get_for(struct zk_run *run, int code, void (*gone)(struct zk_run *run));
void zk_list(struct zk_run *run);
void zk_count(struct zk_run *run);
void zk_nodes(struct zk_run *run);
void zk_sink_change(struct zk_run *run);
void zk_sink_get(struct zk_run *run);
void zk_sinks(struct zk_run *run);
void zk_get_free(struct zk_get *get);
void zk_list_free(struct zk_list *list);

/* A change's multi, with the check of our epoch. */
struct zk_multi *zk_change_new(struct zk_run *run);
/* Returns true if the run has ended (answer lost, never sent, or fenced), or is retrying because
 * its sink changed. Otherwise the outcome is known, and the caller handles it. */
bool zk_change_ended(struct zk_run *run, const struct zk_call *call);

/* ---- store_zookeeper_index.c ---- */

/* Adds the entries for the state of the op's record. open/ is only added to by a create. */
void zk_index_add(struct zk_run *run, struct zk_multi *multi);
/* Adds the entry of one of the change's claims. zk_index_refused does not know it. */
void zk_index_add_claim(struct zk_run *run, struct zk_multi *multi, const struct store_op *claim);
/* Creates the folder of the entry that the multi could not create, and then calls `again`. */
void zk_index_make_folder(struct zk_run *run, const struct zk_call *call,
                          void (*again)(struct zk_run *run));
/* Deletes the entries of an unfinished record, or of a finished one. */
void zk_index_drop(struct zk_run *run, struct zk_multi *multi, bool was_open);
/* If the multi failed at an entry, sees to it, then calls `again`, and returns true. */
bool zk_index_refused(struct zk_run *run, const struct zk_call *call,
                      void (*again)(struct zk_run *run));
/* For the folders of done/: it may have records that the filter wants; it gets no new entries. */
bool zk_done_folder_is_due(const char *folder, const struct store_filter *filter);
bool zk_done_folder_is_past(const struct zk_store *zk, const char *folder);
/* Returns the store's age at which a folder of done/ begins. */
uint64_t zk_done_folder_starts_ms(const char *folder);
/* Returns the xid within an entry's name, or NULL. */
const char *zk_done_entry_xid(const char *name, uint64_t *ret_age_ms);

/* ---- store_zookeeper_folder.c ---- */

/* Calls `then` with a folder's names, maybe at once, or fails the run. A missing span has none.
 * Takes ownership of path. resumes: the previous page has read this folder, and those names will do. */
void zk_folder_read(struct zk_run *run, enum zk_folder_kind kind, char *path, bool resumes,
                    zk_folder_cb *then);
/* Returns the index of the first name that is not below `name`. */
size_t zk_folder_find(const struct zk_folder *folder, const char *name);
/* Frees the folders that were not used since the last call, or all. */
void zk_folders_drop(struct zk_store *zk, bool all);

/* ---- store_zookeeper_size.c ---- */

void zk_spans_free(struct zk_store *zk);

/* ---- store_zookeeper_retired.c ---- */

void zk_sink_forget(struct zk_run *run);
void zk_sinks_forgotten(struct zk_run *run);

/* ---- store_zookeeper_sweep.c ---- */

/* Deletes a load's folder in by-sink/ if it is empty. A stream keeps its own. sink may be NULL. */
void zk_sweep_load(struct zk_store *zk, const char *sink);

/* Deletes a znode if it has no children. Takes ownership of path. */
void zk_sweep_one(struct zk_store *zk, char *path);
/* Deletes the children that a record of this version does not refer to. */
void zk_sweep(struct zk_store *zk, const char *xid, int32_t version, bool has_pieces);

/* ---- store_zookeeper_formats.c ---- */

/* Sets the directory and what follows from it. Not good: ZooKeeper failed, or the tree is newer. It
 * starts a new zk->attempt, and never ends if another one starts. */
void zk_survey(struct zk_store *zk, void (*then)(struct zk_store *zk, bool good));
/* If a survey runs, makes it start over before it ends, and returns true. */
bool zk_survey_repeat(struct zk_store *zk);
void zk_survey_free(struct zk_survey *survey);
/* The number in a successful get of `format`. */
unsigned long zk_tree_format(const struct zk_call *call);
/* Our `about`, for the caller to free. addresses NULL: those that we published last. */
char *zk_about_text(const struct zk_store *zk, const char *addresses);
/* Sets the node's version and addresses from its `about`. */
void zk_about_read(const char *text, struct store_node *node);
void zk_publish(struct zk_run *run);
void zk_retire(struct zk_run *run);

/* ---- store_zookeeper_upgrade.c ---- */

/* Reads the writes of 8f42924 into the record, if it has any. STORE_CONFLICT: read it again. */
void zk_old_writes_read(struct zk_run *run, struct chxa_record *record,
                        void (*done)(struct zk_run *run, int code));
void zk_old_writes_free(struct zk_old_writes *old);
void zk_upgrade_end(struct zk_run *run);

/* ---- store_zookeeper_sink.c ---- */

/* True: the change has no sink, or the cached sink allows it, so build the multi now. False: `then`
 * runs once the sink is loaded and idle, or the run was refused (store_sink_check). */
bool zk_sink_ready(struct zk_run *run, void (*then)(struct zk_run *run));
/* Inserts the sink_number into a create's record. Call right after zk_sink_ready. */
void zk_sink_number(struct zk_run *run);
/* Appends the sink's operation as the multi's last. Call right after zk_sink_ready. */
void zk_sink_add(struct zk_run *run, struct zk_call *call, struct zk_multi *multi);
/* If the multi failed at the sink's operation, retries or fails the run, and returns true. */
bool zk_sink_refused(struct zk_run *run, const struct zk_call *call);
void zk_sink_arrived(struct zk_call *call);
/* Puts the names of the page that the op asks for into its result. */
void zk_sinks_name(struct store_op *op, const struct zk_folder *folder);
/* Reads the sinks that the op's result names. Then calls `then`, maybe at once, or fails the run. */
void zk_sinks_read(struct zk_run *run, void (*then)(struct zk_run *run));
/* Invalidates the sink cache, for a new session. */
void zk_sinks_forget(struct zk_store *zk);
void zk_sinks_free(struct zk_store *zk);

/* ---- store_zookeeper.c ---- */

/* Drops the session of that generation, because a change found our epoch outdated. */
void zk_fenced(struct zk_store *zk, uint64_t generation);
/* Calls store_impl_closed once a closing store has nothing left to wait for. */
void zk_check_closed(struct zk_store *zk);

#endif
