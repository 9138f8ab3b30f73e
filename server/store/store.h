/* SPDX-License-Identifier: Apache-2.0
 *
 * The coordination store. ZooKeeper and SQLite implement this interface, and one test suite
 * (tests/contract) checks both.
 *
 * Threads: all functions and callbacks run on the loop's thread. A callback runs exactly once,
 * never inside the call that started it. That holds when the store is closed too: an unsent request
 * gets CHXA_E_STORE_UNAVAILABLE, a sent one CHXA_E_STORE_UNKNOWN.
 *
 * Callbacks get 0 or one of these errors. If two apply, either may be reported. Every error except
 * STORE_UNKNOWN means that the change was not made.
 *
 *   CHXA_E_STORE_CONFLICT     the xid exists, or the version or our epoch has changed
 *   CHXA_E_TXN_NOT_FOUND      no such record
 *   CHXA_E_FENCED             the sink has a newer epoch
 *   CHXA_E_ACCESS_DENIED      the sink belongs to another user
 *   CHXA_E_BUSY               cas: another change has taken the serial
 *   CHXA_E_WRITE_ID_REUSED    cas: one of its claims exists, or is not the version to replace
 *   CHXA_E_OWNER_ALIVE        abandon: the owner's lock is held
 *   CHXA_E_STORE_UNAVAILABLE  not connected, the node lock is not held, or the queue is full
 *   CHXA_E_STORE_UNKNOWN      connection loss or timeout after sending. This is not a failure: read
 *                             the record back, or use store_settle.h. Reads get UNAVAILABLE instead
 *   CHXA_E_INVALID_RECORD     a record cannot be decoded or encoded
 *   CHXA_E_INVALID_XID        a bad xid
 *   CHXA_E_INVALID_REQUEST    a bad sink name, owner or page token
 *
 * Node fencing: a process gets an epoch with the node's lock, and every change checks that this
 * epoch is still the newest. A process that lost its lock and was replaced cannot change anything.
 *
 * Writer fencing: each sink has an entry with its epoch. A fenced change fails with FENCED if that
 * epoch is newer than the writer's. Otherwise it raises or creates the entry, atomically. An epoch
 * never decreases. An entry is removed only long after its sink was forgotten (store_sink_forget).
 */
#ifndef CHXA_STORE_STORE_H
#define CHXA_STORE_STORE_H

#include "base/config.h"
#include "base/error.h"
#include "record/record.h"

#include <uv.h>

struct store;

enum store_event {
    /* The node lock is held, store_epoch is valid, requests are served. */
    STORE_READY,
    /* Connection or lock lost: requests answer UNAVAILABLE until the next READY. */
    STORE_LOST,
    /* Another live process holds this node's lock; keeps trying until it is released. */
    STORE_REFUSED,
    /* Changes fail (the store is full); the lock is held, and reads are served. */
    STORE_STUCK,
    /* Changes succeed again. */
    STORE_WORKS,
};

/* detail is a sentence for the log, valid during the call. */
typedef void store_event_cb(void *arg, enum store_event event, const char *detail);

/*
 * Opens the store and starts taking the node's lock, which bumps its persistent epoch. The outcome
 * arrives as an event. After a quick restart, it waits for the old ephemeral lock to expire.
 * url: this node's address, published with the lock. url and config must outlive the store.
 * Immediate error: CHXA_E_STORE_UNAVAILABLE if the SQLite file cannot be opened or created; *error
 * says why. Release *ret_store with store_close.
 */
int store_open(uv_loop_t *loop, const struct config *config, const char *url,
               store_event_cb *on_event, void *arg, struct store **ret_store, struct error *error);

/* Releases the lock, cancels pending requests (their callbacks run), frees the store, then calls
 * on_closed. Never blocks the loop. No event is delivered after this call. */
void store_close(struct store *store, void (*on_closed)(void *arg), void *arg);

/* Releases the lock, and stays away from the store until store_rejoin. It is a lost session in all
 * else: STORE_LOST comes within this call. Only with ZooKeeper, and while the store is ready. */
void store_resign(struct store *store);
/* Takes the lock again, with a new epoch. */
void store_rejoin(struct store *store);

/* The epoch taken with the lock; 0 before the first READY. Grows by at least 1 at each start. */
uint64_t store_epoch(const struct store *store);
/* Grows when the store turns out to be another one, or to have forgotten this process's epoch. That
 * is before the next READY, whose epoch is higher all the same. */
uint64_t store_setbacks(const struct store *store);
/* Grows before a READY, on proof that the same store has forgotten changes of this process. */
uint64_t store_losses(const struct store *store);
bool store_is_ready(const struct store *store);
/* "sqlite" or "zookeeper". */
const char *store_kind(const struct store *store);
/* Identifies the store for its whole life, even if its address changes. "" before READY. */
const char *store_id(const struct store *store);

/* The recent past, by which growth is measured. It is a day, because many jobs run at night. */
#define STORE_RECENT_MS 86400000u

/* The room that the store takes. For ZooKeeper, these are estimates of its heap. SQLite has only
 * `bytes`: the pages in use. */
struct store_size {
    uint64_t bytes;
    uint64_t name_bytes;         /* of those, the sinks and loads' names */
    uint64_t checkpointed_bytes; /* … the `checkpointed` records of the last hour */
    uint64_t recent_bytes;       /* … the other records that finished within STORE_RECENT_MS */
};

/*
 * A request's result. The store owns it, and it is valid during the callback. To keep a record or a
 * sink, move the struct out: `mine = *record; *record = (struct chxa_record){0};`.
 */
struct store_result {
    int code;
    int64_t version;
    unsigned format; /* get, INVALID_RECORD: the format that the record claims, or 0 */
    /* The record with its writes: from get, or from a create whose xid exists. Else NULL. */
    struct chxa_record *record;
    uint64_t sink_number;        /* successful create: the record's sink_number */
    struct chxa_record *records; /* list: without writes */
    size_t n_records;
    struct store_sink *sink; /* successful store_sink_…: the sink after the request */
    struct store_sink_entry *sinks;
    size_t n_sinks;
    struct store_node *nodes;
    size_t n_nodes;
    struct store_size size; /* count */
    char *next;             /* list, sinks: the next page's `after`; NULL: this is the last one */
    char *removals; /* list, with_serial: those of the change that took the last serial; or NULL */
};
/* Frees a result's `records`, `sinks` and `next`. */
void store_result_clear_page(struct store_result *page);
typedef void store_result_cb(void *arg, const struct store_result *result);

/* Adds an Initialized record, without writes. The record is encoded before the call returns, and
 * its version is ignored. If it has a sink, the change is fenced, and the record gets the next
 * sink_number unless it has one. ACCESS_DENIED: the sink and the record have different users.
 * With record->replaces, it takes the place of that version, which must be a finished record without
 * writes. Only ZooKeeper can do that. */
void store_create(struct store *store, const struct chxa_record *record, store_result_cb *done,
                  void *arg);

/* Replaces the record if its stored version is record->version. The same atomic change
 *   - updates the index of unfinished transactions. It is keyed by owner, which must not change;
 *   - stores `writes` (all of them, from chxa_writes_encode), unless NULL. Pass them once, with the
 *     change that ends Initialized, and keep has_writes set from then on. The change that finishes
 *     the record may replace them by their summary (store_summary);
 *   - checks the record's sink_epoch, if `fenced` is set and the record has a sink;
 *   - takes record->serial, unless that is 0. Only one change can take each serial. So nobody has
 *     taken one since the list that returned it (`with_serial`) began. record->removals is kept
 *     with it;
 *   - makes record->claims, {xid: {"meta": …, "replaces": a version}}: empty Committed records without
 *     a user. One without "replaces" must not exist. Of over 100, or of large ones, the first may be
 *     made earlier, and stay although the change fails;
 *   - makes a Committed record its sink's last checkpoint, unless the current checkpoint has a
 *     newer epoch, or the same epoch and a higher sink_number. */
void store_cas(struct store *store, const struct chxa_record *record, const char *writes,
               bool fenced, store_result_cb *done, void *arg);

/* Returns the `writes` for the change that stores this record, for the caller to free. NULL: the
 * stored ones stay. whole: the same transaction's record with its writes. */
char *store_summary(const struct chxa_record *record, const struct chxa_record *whole);

/* Ends, decides or blocks a transaction whose owner is gone: like store_cas, with a record that is
 * finished, Committing, or Prepared and blocked. The same atomic change proves that nobody holds the
 * owner's lock, and raises the owner's epoch to fence a process that was only suspended.
 * OWNER_ALIVE: the lock is held, possibly by this node. */
void store_abandon(struct store *store, const struct chxa_record *record, store_result_cb *done,
                   void *arg);

void store_get(struct store *store, const char *xid, store_result_cb *done, void *arg);
/* The same without the record's writes. */
void store_get_head(struct store *store, const char *xid, store_result_cb *done, void *arg);
/* A cheaper store_get for our own unfinished records, which nobody else changes while we hold the
 * lock. Falls back to store_get for any other record. */
void store_get_ours(struct store *store, const char *xid, store_result_cb *done, void *arg);

/* Removes a record of that version with its writes and index entries. */
void store_remove(struct store *store, const char *xid, int64_t version, store_result_cb *done,
                  void *arg);

/* Returns the number of records in result->version, and result->size. */
void store_count(struct store *store, store_result_cb *done, void *arg);
/* The room for all records that this process has finished, except `checkpointed` ones. */
uint64_t store_finished_bytes(const struct store *store);

/* ---- formats ---- */

/* The oldest release that may run beside this one. It reads every format that we write. */
#define STORE_PREVIOUS_RELEASE "0.9.0"
/* Says that this node of the directory runs an older release than that, and what to do; malloc'd.
 * NULL: it does not. node NULL: any other node. We do not join such a node, but it may start later. */
char *store_outdated(const struct store *store, const char *node);

/* True if the records of 0.1.0 are converted. Only then the indexes are complete, and lists use them.
 * It becomes false again if a node of 0.1.0 starts. */
bool store_is_upgraded(const struct store *store);
/* True if they are not, and no outdated node runs. */
bool store_upgrade_due(const struct store *store);
/* Indexes a record from store_get, of any owner. A finished one is also rewritten in today's
 * format. No sink's entry changes. Idempotent. STORE_CONFLICT: its version has changed. */
void store_upgrade_record(struct store *store, const struct chxa_record *record,
                          store_result_cb *done, void *arg);
/* Ends the upgrade. STORE_CONFLICT: an outdated node runs, or another node was faster. */
void store_upgrade_end(struct store *store, store_result_cb *done, void *arg);

/* ---- sinks ---- */

/* The transaction that a sink committed last. */
struct store_checkpoint {
    char *xid;  /* NULL: none yet */
    char *meta; /* JSON text, or NULL */
    uint64_t epoch;
    uint64_t number; /* the record's sink_number */
    int64_t created_ms;
    int64_t committed_ms;
};
struct store_sink {
    char *user; /* the owner, see changes_user in store_sink.c; or NULL */
    uint64_t epoch;
    uint64_t begun;            /* transactions ever begun; at least the highest sink_number */
    uint64_t forgotten_age_ms; /* the store's age when it was forgotten; 0: it is in use */
    struct store_checkpoint checkpoint;
};
void store_sink_clear(struct store_sink *sink);

/* An unused sink has epoch 0 and no checkpoint. */
void store_sink_get(struct store *store, const char *sink, store_result_cb *done, void *arg);
/* Raises the sink's epoch and returns the sink. Idempotent. FENCED: the epoch is already newer.
 * ACCESS_DENIED: the sink belongs to another user. A NULL user may raise any sink, and a newer
 * epoch then clears the sink's user. */
void store_sink_raise(struct store *store, const char *sink, const char *user, uint64_t epoch,
                      store_result_cb *done, void *arg);

/* Nodes cache sink entries, so an entry must stay forgotten this long before it is removed. */
#define STORE_SINK_KEPT_MS 3600000u
/*
 * Forgets a sink and returns it. The epoch stays, so older writers stay fenced, and the next begin
 * revives the sink. Forgetting a forgotten sink removes its entry: see STORE_SINK_KEPT_MS.
 * seen: the sink as the caller read it. STORE_CONFLICT: its epoch has changed or a transaction has
 * begun since. So it is safe to read the sink, check that no transaction is open, then forget it.
 */
void store_sink_forget(struct store *store, const char *sink, const struct store_sink *seen,
                       store_result_cb *done, void *arg);

struct store_sink_entry {
    char *name;
    struct store_sink sink;
};
/* Lists the sinks whose names start with prefix (NULL: all), by name, including forgotten ones.
 * after: the previous page's `next`, or NULL. limit: 1-1000. */
void store_sinks(struct store *store, const char *prefix, const char *after, size_t limit,
                 store_result_cb *done, void *arg);
/* Lists the sinks that were forgotten before this age of the store, which is above 0, without
 * reading the others. It may list some others all the same, and a page may be empty although `next`
 * is set. Only one such list may run at a time. */
void store_sinks_forgotten(struct store *store, uint64_t before_age_ms, const char *after,
                           size_t limit, store_result_cb *done, void *arg);

/* ---- history ---- */

/*
 * The start of history is a cluster-wide wall time. Finished records that last changed before it
 * may have been removed, so raise it before removing any. It is 0 until set, and never decreases.
 * It is stored as the epoch of a sink with a reserved name.
 */
/* Returns the time in result->version. */
void store_history_get(struct store *store, store_result_cb *done, void *arg);
/* Also succeeds if the stored time is already later. */
void store_history_raise(struct store *store, int64_t starts_ms, store_result_cb *done, void *arg);

/* ---- age ---- */

/*
 * The store's age: how long nodes have run on this store. It is counted on monotonic clocks, so a
 * wall clock jump cannot expire records early. It grows while this process runs. Growth since the
 * last store_age_keep is lost when the process exits.
 */
uint64_t store_age_ms(const struct store *store);
/* Sets both our age and the stored age to the higher of the two. */
void store_age_keep(struct store *store, store_result_cb *done, void *arg);

struct store_filter {
    unsigned states;           /* bit per enum chxa_state; 0: all */
    const char *prefix;        /* xid prefix; NULL: any */
    const char *owner;         /* NULL: any */
    const char *user;          /* only records of this user or of none, and no claims; NULL: any */
    const char *sink;          /* NULL: any; "job.*": all that begin with "job." */
    int64_t created_before_ms; /* 0: any */
    /* Only records that finished before this store age; 0: any. An upgraded store does not scan the
     * others, nor the unfinished records of other sinks than the one named. */
    uint64_t finished_before_age_ms;
    uint64_t finished_since_age_ms; /* with that age: and not before this one */
    bool (*wants)(
        const char *xid); /* only records for which it is true, on any thread; NULL: all */
    bool checkpointed;    /* with that age and an owner: only records with this flag */
    bool blocked;         /* only blocked commits */
    bool unfinished;      /* only unfinished records (indexed, fast) */
    bool skip_unreadable; /* else they are INVALID_RECORD, unless they cannot be of `sink` */
    bool skip_branches;   /* only records without a parent */
    /* Return the next serial in result->version; SQLite has one node, and says 0. */
    bool with_serial;
    /* With finished_before_age_ms: the latest first. One page only; it may lack the records of older
     * releases. */
    bool latest_first;
    bool xids_only;    /* xids are enough; combine only with `unfinished` and `owner` */
    const char *after; /* page token of the previous answer, NULL: first page */
    size_t limit;      /* 1-1000 */
};

/* Lists records without their writes. The order depends on the store, and is stable while nothing
 * changes. A page scans a bounded number of records. With a narrow filter it may be short, or even
 * empty, although `next` is set. That token names the last record scanned. */
void store_list(struct store *store, const struct store_filter *filter, store_result_cb *done,
                void *arg);

struct store_node {
    char *name;
    char *url;       /* last published */
    char *version;   /* the release that it ran last; NULL: it did not say */
    char *addresses; /* of its ClickHouse, as last published; or NULL */
    uint64_t epoch;
    bool live;    /* its lock is held now */
    bool retired; /* see store_retire */
};
/* Every node the cluster has seen. */
void store_nodes(struct store *store, store_result_cb *done, void *arg);
/* The same nodes without a request, from a copy that ZooKeeper's watches keep up to date. Valid until
 * the next turn. Empty with SQLite. */
const struct store_node *store_directory(const struct store *store, size_t *ret_n);
/* Publishes the addresses of this node's ClickHouse: "host:port,host:port". They stay until the next
 * call, also across restarts. ZooKeeper only. */
void store_publish(struct store *store, const char *addresses, store_result_cb *done, void *arg);
/* Marks a known node as retired, and withdraws its addresses. Its epoch stays, and its next start
 * ends the mark. OWNER_ALIVE: it holds its lock. ZooKeeper only. */
void store_retire(struct store *store, const char *node, store_result_cb *done, void *arg);

#endif
