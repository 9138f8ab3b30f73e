/* SPDX-License-Identifier: Apache-2.0
 *
 * Sinks in ZooKeeper: the operation that a change adds to its multi for the sink's znode, and the
 * requests sink_get and sinks.
 *
 * The store caches recently used entries with their versions, so a change needs no read. Its multi
 * checks or sets the entry at the cached version. If another node has changed the entry, the multi
 * fails. We then reread the entry and plan the change again, until the request's deadline.
 *
 * Invariants
 *   - A cached entry comes from a read or a successful multi. Epochs only grow, so a newer cached
 *     epoch fences without a read. Any other refusal needs an entry read after the request arrived.
 *   - A version identifies one text. But a recreated entry restarts at version 0. So the cache
 *     expires after KNOWN_MS, and an entry stays forgotten (itself a new version) for much longer
 *     before it is removed.
 *   - While an entry is being set or read (busy), this store's other changes to that sink wait.
 *     They would be refused anyway.
 *   - A waiting run counts as one call in n_calls, so it is not freed when it is answered.
 */
#include "store/store_zookeeper.h"

#include "base/clock.h"
#include "base/mem.h"

#include <assert.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

#define SINKS_MAX 4096u /* cache entries */
#define KNOWN_MS  (STORE_SINK_KEPT_MS / 6)

struct zk_sink {
    TAILQ_ENTRY(zk_sink) link; /* in zk->sinks, least recently used first */
    struct zk_store *zk;
    char *name;
    bool known;
    uint64_t known_ms; /* monotonic */
    bool busy;
    size_t n_calls;  /* calls that point to this entry */
    int32_t version; /* when known; -1: there is no entry */
    int32_t next_version;
    struct store_sink sink;
    /* The new value, if the multi in flight succeeds. */
    struct store_sink next;
    TAILQ_HEAD(, zk_run) waiting;
};

/* ---- the cache ---- */

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct zk_sink *)a)->name, ((const struct zk_sink *)b)->name);
}

static void sink_free(struct zk_sink *sink)
{
    assert(TAILQ_EMPTY(&sink->waiting) && sink->n_calls == 0);
    tdelete(sink, &sink->zk->sinks_by_name, by_name);
    TAILQ_REMOVE(&sink->zk->sinks, sink, link);
    sink->zk->n_sinks--;
    store_sink_clear(&sink->sink);
    store_sink_clear(&sink->next);
    free(sink->name);
    free(sink);
}

static void make_room(struct zk_store *zk)
{
    struct zk_sink *sink, *next;
    for (sink = TAILQ_FIRST(&zk->sinks); sink && zk->n_sinks >= SINKS_MAX; sink = next) {
        next = TAILQ_NEXT(sink, link);
        if (sink->n_calls == 0 && TAILQ_EMPTY(&sink->waiting))
            sink_free(sink);
    }
}

static struct zk_sink *sink_ensure(struct zk_store *zk, const char *name)
{
    struct zk_sink probe = {.name = (char *)(uintptr_t)name};
    void *node = tfind(&probe, &zk->sinks_by_name, by_name);
    struct zk_sink *sink = node ? *(struct zk_sink **)node : NULL;
    if (sink) {
        TAILQ_REMOVE(&zk->sinks, sink, link);
    } else {
        make_room(zk);
        sink = mem_alloc(sizeof *sink);
        sink->zk = zk;
        sink->name = mem_strdup(name);
        TAILQ_INIT(&sink->waiting);
        mem_made(tsearch(sink, &zk->sinks_by_name, by_name));
        zk->n_sinks++;
    }
    TAILQ_INSERT_TAIL(&zk->sinks, sink, link);
    return sink;
}

void zk_sinks_forget(struct zk_store *zk)
{
    struct zk_sink *sink;
    TAILQ_FOREACH (sink, &zk->sinks, link)
        sink->known = false;
}

void zk_sinks_free(struct zk_store *zk)
{
    while (!TAILQ_EMPTY(&zk->sinks))
        sink_free(TAILQ_FIRST(&zk->sinks));
}

/* ---- answers ---- */

static void sink_know(struct zk_sink *sink, int32_t version, struct store_sink *now)
{
    sink->known = true;
    sink->known_ms = clock_monotonic_ms();
    sink->version = version;
    store_sink_clear(&sink->sink);
    sink->sink = *now;
    *now = (struct store_sink){0};
}

static void sink_was_read(struct zk_sink *sink, struct zk_call *call)
{
    struct store_sink now = {0};
    if (call->rc == ZOK)
        call->decoded = store_sink_decode(call->data, call->data_bytes, &now);
    if (call->rc == ZNONODE || (call->rc == ZOK && call->decoded == 0))
        sink_know(sink, call->rc == ZOK ? call->version : -1, &now);
}

/* True if the multi may have changed the entry, or the cached entry was stale. */
static bool multi_moved_it(const struct zk_call *call)
{
    if (call->unsent || call->rc == ZOK)
        return false;
    return zk_rc_unknown(call->rc) || call->failed == call->run->sink_op;
}

/* Runs before the call's `done`, even if the run was already answered. */
void zk_sink_arrived(struct zk_call *call)
{
    struct zk_sink *sink = call->sink;
    /* An older session's result is not cached, but still wakes the waiting runs. */
    bool current = call->handle && call->handle == sink->zk->handle;
    if (call->multi == NULL) {
        sink->known = false;
        if (current)
            sink_was_read(sink, call);
    } else if (call->sets_sink && call->rc == ZOK && current) {
        sink_know(sink, sink->next_version, &sink->next);
    } else if (multi_moved_it(call)) {
        sink->known = false;
    }
    assert(sink->n_calls > 0);
    sink->n_calls--;
    if (call->multi && !call->sets_sink)
        return; /* the multi only checked the version */
    store_sink_clear(&sink->next);
    sink->busy = false;
    TAILQ_HEAD(, zk_run) runs;
    TAILQ_INIT(&runs);
    TAILQ_CONCAT(&runs, &sink->waiting, sink_link);
    struct zk_run *run;
    while ((run = TAILQ_FIRST(&runs)) != NULL) {
        TAILQ_REMOVE(&runs, run, sink_link);
        assert(run->n_calls > 0);
        if (run->op)
            run->sink_then(run);
        run->n_calls--;
        zk_run_release(run);
    }
}

/* ---- planning a change ---- */

static void sink_read(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (call->rc != ZOK && call->rc != ZNONODE)
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
    else if (call->decoded)
        zk_run_finish(run, call->decoded);
    else
        run->sink_then(run);
}

static void sink_read_first(struct zk_run *run, struct zk_sink *sink)
{
    sink->busy = true;
    zk_run_sync(run);
    struct zk_call *call = zk_call_new(run->zk, run, sink_read);
    call->sink = sink;
    sink->n_calls++;
    zk_call_get(call, zk_path(run->zk, "sinks", sink->name));
}

bool zk_sink_ready(struct zk_run *run, void (*then)(struct zk_run *run))
{
    run->sink_op = 0;
    if (!store_op_has_sink(run->op))
        return true;
    struct zk_sink *sink = sink_ensure(run->zk, run->op->sink);
    run->sink_then = then;
    if (sink->busy) {
        run->n_calls++;
        TAILQ_INSERT_TAIL(&sink->waiting, run, sink_link);
        return false;
    }
    if (!sink->known || clock_monotonic_ms() - sink->known_ms > KNOWN_MS) {
        sink->known = false;
        sink_read_first(run, sink);
        return false;
    }
    int code = store_sink_check(run->op, &sink->sink);
    if (code && code != CHXA_E_FENCED && sink->known_ms <= run->op->started_us / 1000) {
        sink_read_first(run, sink);
        return false;
    }
    if (code)
        zk_run_finish(run, code);
    return code == 0;
}

void zk_sink_number(struct zk_run *run)
{
    if (store_op_has_sink(run->op))
        store_sink_number(run->op, &sink_ensure(run->zk, run->op->sink)->sink);
}

void zk_sink_add(struct zk_run *run, struct zk_call *call, struct zk_multi *multi)
{
    if (!store_op_has_sink(run->op))
        return;
    struct zk_sink *sink = sink_ensure(run->zk, run->op->sink);
    assert(sink->known && !sink->busy);
    struct store_sink next = store_sink_copy(&sink->sink);
    enum store_sink_change change = store_sink_apply(run->op, &next);
    char *path = zk_path(run->zk, "sinks", sink->name);
    call->sink = sink;
    sink->n_calls++;
    run->sink_op = multi->n_ops;
    if (run->op->kind == STORE_OP_SINK_RAISE || run->op->kind == STORE_OP_SINK_FORGET) {
        store_sink_clear(&run->op->ret_sink);
        run->op->ret_sink = store_sink_copy(&next);
    }
    if (change == SINK_SAME && sink->version >= 0) {
        zk_multi_check(multi, path, sink->version);
        store_sink_clear(&next);
        return;
    }
    call->sets_sink = true;
    sink->busy = true;
    sink->next = next;
    sink->next_version = sink->version + 1;
    if (change == SINK_GONE) {
        sink->next_version = -1;
        zk_multi_delete(multi, path, sink->version);
        return;
    }
    char *text = store_sink_encode(&next);
    if (sink->version < 0)
        zk_multi_create(multi, path, text, strlen(text), ZOO_PERSISTENT);
    else
        zk_multi_set(multi, path, text, strlen(text), sink->version);
    multi->sink_text = text;
}

bool zk_sink_refused(struct zk_run *run, const struct zk_call *call)
{
    if (call->rc == ZOK || run->sink_op == 0 || call->failed != run->sink_op)
        return false;
    if (call->rc == ZBADVERSION || call->rc == ZNODEEXISTS || call->rc == ZNONODE)
        run->sink_then(run); /* rereads the entry first */
    else
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
    return true;
}

/* ---- sink_get, sinks ---- */

static void sink_got(struct zk_call *call)
{
    struct zk_run *run = call->run;
    int code = 0;
    if (call->rc == ZOK)
        code = store_sink_decode(call->data, call->data_bytes, &run->op->ret_sink);
    else if (call->rc != ZNONODE)
        code = CHXA_E_STORE_UNAVAILABLE;
    zk_run_finish(run, code);
}

void zk_sink_get(struct zk_run *run)
{
    zk_run_sync(run);
    zk_call_get(zk_call_new(run->zk, run, sink_got), zk_path(run->zk, "sinks", run->op->sink));
}

/* An entry that was removed after the listing looks like one that was never used. */
static void entry_got(struct zk_call *call)
{
    struct zk_run *run = call->run;
    struct store_op *op = run->op;
    int code = 0;
    if (call->rc == ZOK)
        code = store_sink_decode(call->data, call->data_bytes, &op->ret.sinks[call->index].sink);
    else if (call->rc != ZNONODE)
        code = CHXA_E_STORE_UNAVAILABLE;
    if (code)
        zk_run_finish(run, code);
    else if (++run->piece == op->ret.n_sinks)
        run->sinks_then(run);
}

void zk_sinks_read(struct zk_run *run, void (*then)(struct zk_run *run))
{
    const struct store_result *ret = &run->op->ret;
    run->sinks_then = then;
    for (size_t i = 0; i < ret->n_sinks; i++) {
        struct zk_call *get = zk_call_new(run->zk, run, entry_got);
        get->index = i;
        zk_call_get(get, zk_path(run->zk, "sinks", ret->sinks[i].name));
    }
    if (ret->n_sinks == 0)
        then(run);
}

void zk_sinks_name(struct store_op *op, const struct zk_folder *folder)
{
    const struct store_filter *filter = &op->filter;
    op->ret.sinks = mem_array(filter->limit, sizeof *op->ret.sinks);
    for (size_t i = zk_folder_find(folder, store_page_begin(filter));
         i < folder->n_names && op->ret.next == NULL &&
         store_has_prefix(folder->names[i], filter->prefix);
         i++) {
        const char *name = folder->names[i];
        if (!chxa_xid_valid(name) || (filter->after && strcmp(name, filter->after) == 0))
            continue;
        if (op->ret.n_sinks == filter->limit)
            op->ret.next = mem_strdup(op->ret.sinks[op->ret.n_sinks - 1].name);
        else
            op->ret.sinks[op->ret.n_sinks++].name = mem_strdup(name);
    }
}

static void entries_read(struct zk_run *run)
{
    zk_run_finish(run, 0);
}

static void entries_named(struct zk_run *run, const struct zk_folder *folder)
{
    zk_sinks_name(run->op, folder);
    zk_sinks_read(run, entries_read);
}

void zk_sinks(struct zk_run *run)
{
    zk_run_sync(run);
    if (run->op->filter.finished_before_age_ms)
        zk_sinks_forgotten(run);
    else
        zk_folder_read(run, ZK_FOLDER_SINKS, zk_path_top(run->zk, "sinks"), false, entries_named);
}
