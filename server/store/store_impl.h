/* SPDX-License-Identifier: Apache-2.0
 *
 * The internals that both stores share: the function table, a request (struct store_op), and the
 * mailbox that passes results from other threads to the loop. Private to server/store.
 *
 * A request: store.c checks, encodes and counts it, then passes it to impl->start. The
 * implementation calls store_op_finish exactly once, from any thread. The op travels through the
 * mailbox, and its callback runs on a later turn of the loop.
 *
 * Closing: store_close calls impl->close, which ends all its ops and then calls store_impl_closed.
 * After that, the store is freed once no op and no settling change (store_settle.c) remains and the
 * mailbox's handle is closed. Requests started during closing get UNAVAILABLE.
 */
#ifndef CHXA_STORE_STORE_IMPL_H
#define CHXA_STORE_STORE_IMPL_H

#include "store/store.h"

#include "base/fault.h"

#include <string.h>

#define STORE_ID_BYTES_MAX 40u
/* A list page scans at most this many records, so that it cannot hold up other requests. */
#define STORE_LIST_SCAN_MAX 5000u
/* The heap that ZooKeeper needs for a znode, besides its data. */
#define STORE_ZNODE_BYTES UINT64_C(390)

/* A task for the loop's thread. Embed it; it belongs to the store until it has run. */
struct store_mail {
    struct store_mail *next;
    void (*run)(struct store_mail *mail);
};

enum store_op_kind {
    STORE_OP_GET,
    STORE_OP_LIST,
    STORE_OP_NODES,
    STORE_OP_SINK_GET,
    STORE_OP_SINKS, /* with filter.finished_before_age_ms: store_sinks_forgotten */
    STORE_OP_COUNT,
    STORE_OP_CREATE, /* this and the following kinds are changes */
    STORE_OP_CAS,
    STORE_OP_REMOVE,
    STORE_OP_SINK_RAISE,
    STORE_OP_SINK_FORGET,
    STORE_OP_ABANDON,
    STORE_OP_UPGRADE, /* a cas; without text if the record only needs its index entries */
    STORE_OP_UPGRADE_END,
    STORE_OP_PUBLISH, /* text: the addresses */
    STORE_OP_RETIRE,  /* owner: the node */
};

/* One request. An implementation may use next; it fills the ret fields before store_op_finish. */
struct store_op {
    struct store_mail mail;
    struct store_op *next;
    struct store *store;
    enum store_op_kind kind;
    uint64_t started_us, deadline_ms;

    char *xid;
    int64_t version;
    int64_t serial; /* cas */
    char *removals; /* cas */
    struct store_op
        *claims; /* cas: a create or a cas for each; only their record's fields are set */
    size_t n_claims;
    char *text; /* the encoded record */
    size_t text_bytes;
    char *writes; /* cas: the encoded writes, or NULL */
    size_t writes_bytes;
    char *plain_text; /* create: the text before the sink_number was inserted */
    uint64_t sink_number;
    bool numbered; /* the caller supplied the sink_number */
    /* The record's fields that are indexed (create, cas). */
    enum chxa_state state;
    uint64_t finished_age_ms;
    bool checkpointed;
    bool old_writes; /* cas: the entries of 8f42924 are converted now, and can go */
    char *owner;
    char *sink;      /* list: the filter; sink_*: the sink's name; changes: see store_sink.h */
    char *sink_user; /* create, sink_raise: the caller; NULL: may use any sink */
    uint64_t sink_epoch;
    bool sink_fence;
    struct store_sink seen; /* sink_forget: the sink as the caller read it; numbers only */
    uint64_t forget_age_ms; /* sink_forget: the store's age */
    bool ours;              /* get: see store_get_ours */
    bool is_head;           /* get: see store_get_head */
    bool is_counter;        /* sink_get, sink_raise: the entry is the history or the age */
    struct store_checkpoint checkpoint; /* if .xid is set: the sink's new checkpoint, if newer */
    struct store_filter filter;         /* list, sinks; its texts are members of the op */
    char *after, *prefix, *user;

    /* The result. ret.record and ret.sink, if set, point to the next two fields. */
    struct store_result ret;
    struct chxa_record ret_record;
    struct store_sink ret_sink;

    bool commits; /* this op counts its group commit in the metrics */
    enum fault_end end;
    store_result_cb *done;
    void *arg;
};

static inline bool store_op_changes(const struct store_op *op)
{
    return op->kind >= STORE_OP_CREATE;
}

struct store_impl {
    /* Called only while the store is ready. Must end the op with store_op_finish. */
    void (*start)(struct store *store, struct store_op *op);
    /* Ends every op, then calls store_impl_closed. */
    void (*close)(struct store *store);
    /* Frees the implementation and the struct itself, after store_base_clear. */
    void (*destroy)(struct store *store);
};

/* The part that all implementations have; they embed it as their first member. */
struct store {
    const struct store_impl *impl;
    uv_loop_t *loop;
    store_event_cb *on_event;
    void *event_arg;
    const struct config *config;
    const char *url;
    char id[STORE_ID_BYTES_MAX + 1]; /* set by the implementation before the first READY */

    /* Loop's thread only. */
    bool ready;
    bool closing;
    bool impl_closed;
    bool wake_closing;
    unsigned said; /* the last event + 1; 0: none yet */
    uint64_t epoch;
    uint64_t setbacks; /* see store_setbacks */
    uint64_t losses;   /* see store_losses */
    /* See "formats" in store.h. Set by the implementation before READY. */
    char *outdated; /* store_outdated of any node, at the last look */
    bool upgraded;
    uint64_t age_ms; /* at age_since_ms, which is monotonic */
    uint64_t age_since_ms;
    uint64_t finished_bytes;      /* see store_finished_bytes */
    struct store_node *directory; /* see store_directory */
    size_t n_directory;
    size_t n_ops;
    size_t n_settles;
    struct store_settle *settles;
    void (*on_closed)(void *arg);
    void *closed_arg;

    uv_async_t wake;
    uv_mutex_t mail_mutex;
    struct store_mail *mail_head; /* under mail_mutex */
    struct store_mail *mail_tail; /* under mail_mutex */
};

/* Fills the common part. On the loop's thread. */
void store_base_init(struct store *store, const struct store_impl *impl, uv_loop_t *loop,
                     const struct config *config, const char *url, store_event_cb *on_event,
                     void *arg);
void store_base_clear(struct store *store);

/* Any thread. */
void store_post(struct store *store, struct store_mail *mail);
void store_op_finish(struct store_op *op, int code);
/* Clears the op's results, so that it can run again. */
void store_op_clear_results(struct store_op *op);

void store_nodes_free(struct store_node *nodes, size_t n);

/* Sets `ready` and reports the event, unless it repeats the previous one. Loop's thread. */
void store_emit(struct store *store, enum store_event event, uint64_t epoch, const char *detail);
void store_impl_closed(struct store *store);
/* Frees the store if it is closing and nothing is left. Call it last. */
void store_check_closed(struct store *store);

/* Helpers shared by the implementations; any thread. */
bool store_filter_matches(const struct store_filter *filter, const struct chxa_record *record);
/* True if a list must fail because this text of a record cannot be decoded. */
bool store_filter_misses(const struct store_filter *filter, const char *text, size_t text_bytes);
/* True if the filter asks for the unfinished records of exactly one sink. */
static inline bool store_filter_is_of_sink(const struct store_filter *filter)
{
    return filter->unfinished && filter->sink && strchr(filter->sink, '*') == NULL;
}
void store_op_add_record(struct store_op *op, struct chxa_record *record);
/* A NULL prefix matches every name. */
static inline bool store_has_prefix(const char *name, const char *prefix)
{
    return prefix == NULL || strncmp(name, prefix, strlen(prefix)) == 0;
}
static inline bool store_filter_wants(const struct store_filter *filter, const char *xid)
{
    return store_has_prefix(xid, filter->prefix) && (filter->wants == NULL || filter->wants(xid));
}
/* Returns the lower bound of a page in name order. The caller skips a name equal to `after`. */
static inline const char *store_page_begin(const struct store_filter *filter)
{
    const char *after = filter->after ? filter->after : "";
    return filter->prefix && strcmp(filter->prefix, after) > 0 ? filter->prefix : after;
}
static inline bool store_state_unfinished(enum chxa_state state)
{
    return chxa_state_kind(state) != CHXA_KIND_FINAL;
}
/* True if the record's writes are in the store. */
static inline bool store_has_writes(const struct chxa_record *record)
{
    return record->has_writes && record->state != CHXA_INITIALIZED;
}

/* Wakes every settling change so that it ends (store_settle.c). */
void store_settle_cancel_all(struct store *store);

int store_sqlite_open(uv_loop_t *loop, const struct config *config, const char *url,
                      store_event_cb *on_event, void *arg, struct store **ret_store,
                      struct error *error);
struct store *store_zookeeper_open(uv_loop_t *loop, const struct config *config, const char *url,
                                   store_event_cb *on_event, void *arg);

#endif
