/* SPDX-License-Identifier: Apache-2.0
 *
 * Calls to libzookeeper and the runs they belong to; see store_zookeeper.h.
 *
 * The library completes a call exactly once, at the latest when its handle is closed. The completion
 * copies and decodes the result, then posts the call. A call that cannot be sent is also posted, with
 * `unsent` set, so `done` never runs inside the call. If the run was answered meanwhile, the call is
 * freed without running `done`.
 */
#include "store/store_zookeeper.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* ---- delivery on the loop ---- */

void zk_run_release(struct zk_run *run)
{
    if (run->op || run->n_calls)
        return;
    zk_get_free(run->get);
    zk_list_free(run->list);
    zk_old_writes_free(run->old_writes);
    free(run->owner_url);
    free(run->owner_about);
    free(run);
}

void zk_call_arrived(struct zk_call *call)
{
    struct zk_store *zk = call->zk;
    struct zk_run *run = call->run;
    for (int i = 0; i < call->n_results && call->failed < 0; i++)
        if (call->rc != ZOK && call->results[i].err == call->rc)
            call->failed = i;
    if (call->rc == ZK_OUT_OF_MEMORY)
        zk_sync_note_full(zk);
    if (call->sink)
        zk_sink_arrived(call);
    bool wanted = run               ? run->op != NULL
                  : call->is_shared ? true
                                    : call->attempt == zk->attempt && !zk->base.closing;
    if (wanted && call->done)
        call->done(call);
    zk->n_calls--;
    if (run) {
        assert(run->n_calls > 0);
        run->n_calls--;
        zk_run_release(run);
    }
    free(call->data);
    free(call->path);
    free(call->read_path);
    mem_free_texts(call->names, call->n_names);
    chxa_record_clear(&call->record);
    free(call->results);
    zk_multi_free(call->multi);
    free(call);
    zk_check_closed(zk);
}

static void call_mail(struct store_mail *mail)
{
    zk_call_arrived((struct zk_call *)mail);
}

struct zk_call *zk_call_new(struct zk_store *zk, struct zk_run *run,
                            void (*done)(struct zk_call *call))
{
    struct zk_call *call = mem_alloc(sizeof *call);
    call->mail.run = call_mail;
    call->zk = zk;
    call->run = run;
    call->attempt = zk->attempt;
    call->done = done;
    call->failed = -1;
    zk->n_calls++;
    if (run)
        run->n_calls++;
    return call;
}

/* ---- completions ---- */

static void call_post(struct zk_call *call, int rc)
{
    call->rc = rc;
    store_post(&call->zk->base, &call->mail);
}

static void call_stat(struct zk_call *call, const struct Stat *stat)
{
    if (stat) {
        call->version = stat->version;
        call->ephemeral_owner = stat->ephemeralOwner;
        call->made_zxid = stat->czxid;
        call->made_ms = stat->ctime;
        call->changed_zxid = stat->mzxid;
        call->n_children = stat->numChildren;
        call->children_version = stat->cversion;
        call->children_zxid = stat->pzxid;
    }
}

static void completed_void(int rc, const void *data)
{
    call_post((struct zk_call *)data, rc);
}

static void completed_string(int rc, const char *value, const void *data)
{
    (void)value;
    call_post((struct zk_call *)data, rc);
}

static void completed_stat(int rc, const struct Stat *stat, const void *data)
{
    call_stat((struct zk_call *)data, stat);
    call_post((struct zk_call *)data, rc);
}

static void call_decode(struct zk_call *call)
{
    if (call->want == ZK_WANT_RECORD) {
        call->decoded = chxa_record_decode(call->data, call->data_bytes, &call->record);
        call->record.version = call->version;
        if (call->decoded)
            return; /* the text may still tell its format and its sink */
    } else if (call->want == ZK_WANT_WRITES && call->data[0] == '[') {
        call->decoded = chxa_writes_decode(call->data, call->data_bytes, &call->record.writes,
                                           &call->record.n_writes);
    } else {
        return; /* plain text, or the header of writes stored in pieces */
    }
    free(call->data);
    call->data = NULL;
}

static void completed_data(int rc, const char *value, int value_bytes, const struct Stat *stat,
                           const void *data)
{
    struct zk_call *call = (struct zk_call *)data;
    call_stat(call, stat);
    if (rc == ZOK) {
        call->data_bytes = value && value_bytes > 0 ? (size_t)value_bytes : 0;
        call->data = mem_alloc(call->data_bytes + 1);
        if (call->data_bytes)
            memcpy(call->data, value, call->data_bytes);
        call_decode(call);
    }
    call_post(call, rc);
}

static void completed_strings(int rc, const struct String_vector *strings, const struct Stat *stat,
                              const void *data)
{
    struct zk_call *call = (struct zk_call *)data;
    call_stat(call, stat);
    if (rc == ZOK && strings && strings->count > 0) {
        call->names = mem_array((size_t)strings->count, sizeof *call->names);
        for (int i = 0; i < strings->count; i++)
            call->names[call->n_names++] = mem_strdup(strings->data[i]);
        qsort(call->names, call->n_names, sizeof *call->names, mem_compare_texts);
    }
    call_post(call, rc);
}

/* ---- making calls ---- */

/* Returns the handle, or NULL if it is disconnected or the run began on another one. */
static zhandle_t *call_handle(struct zk_call *call)
{
    struct zk_handle *handle = call->zk->handle;
    if (handle == NULL || !handle->connected || call->zk->base.closing)
        return NULL;
    if (call->run && call->run->generation != handle->generation)
        return NULL;
    call->handle = handle;
    return handle->zh;
}

/* On failure, nothing was sent, and the library will not complete the call. */
static void call_made(struct zk_call *call, int rc)
{
    if (rc == ZOK) {
        zk_wire_send(call->handle->wire);
        return;
    }
    call->handle = NULL;
    call->unsent = true;
    call->rc = rc;
    store_post(&call->zk->base, &call->mail);
}

void zk_call_read(struct zk_call *call)
{
    zhandle_t *zh = call_handle(call);
    const char *path = call->read_path;
    if (call->run)
        call->run->must_sync = false;
    if (zh == NULL)
        zk_call_unsent(call);
    else if (call->lists)
        call_made(call, zoo_aget_children2(zh, path, call->watches, completed_strings, call));
    else
        call_made(call, zoo_aget(zh, path, call->watches, completed_data, call));
}

void zk_call_get(struct zk_call *call, char *path)
{
    call->read_path = path;
    if (call->run && call->run->must_sync) {
        TAILQ_INSERT_TAIL(&call->zk->sync.waiting, call, wait_link);
        zk_sync_start(call->zk);
    } else {
        zk_call_read(call);
    }
}

void zk_call_children(struct zk_call *call, char *path)
{
    call->lists = true;
    zk_call_get(call, path);
}

void zk_call_sync(struct zk_call *call)
{
    zhandle_t *zh = call_handle(call);
    call_made(call,
              zh ? zoo_async(zh, call->zk->base_path, completed_string, call) : ZINVALIDSTATE);
}

void zk_call_touch(struct zk_call *call, char *path)
{
    zhandle_t *zh = call_handle(call);
    call_made(call, zh ? zoo_aset(zh, path, "", 0, -1, completed_stat, call) : ZINVALIDSTATE);
    free(path);
}

/* The ACL for new znodes. If a password is set, only clients that know it have access. */
static const struct ACL_vector *created_acl(const struct zk_store *zk)
{
    return *zk->base.config->zookeeper_auth ? &ZOO_CREATOR_ALL_ACL : &ZOO_OPEN_ACL_UNSAFE;
}

static void call_create(struct zk_call *call, char *path, const char *data,
                        const struct ACL_vector *acl)
{
    zhandle_t *zh = call_handle(call);
    call_made(call, zh ? zoo_acreate(zh, path, data, (int)strlen(data), acl, ZOO_PERSISTENT,
                                     completed_string, call)
                       : ZINVALIDSTATE);
    free(path);
}

void zk_call_create(struct zk_call *call, char *path, const char *data)
{
    call_create(call, path, data, created_acl(call->zk));
}

void zk_call_create_public(struct zk_call *call, char *path)
{
    call_create(call, path, "", &ZOO_OPEN_ACL_UNSAFE);
}

void zk_call_ops(struct zk_call *call, zoo_op_t *ops, int n_ops)
{
    zhandle_t *zh = call_handle(call);
    for (int i = 0; i < n_ops; i++)
        if (ops[i].type == ZOO_CREATE_OP)
            ops[i].create_op.acl = created_acl(call->zk);
    call->n_results = n_ops;
    call->results = mem_array((size_t)n_ops, sizeof *call->results);
    /* The library serializes the operations before it returns. Never call zoo_amulti (3.8) in an
     * expired session: it frees paths twice. The library may know of the expiry before us. */
    bool usable = zh && is_unrecoverable(zh) == ZOK;
    call_made(call, usable ? zoo_amulti(zh, n_ops, ops, call->results, completed_void, call)
                           : ZINVALIDSTATE);
}

void zk_call_unsent(struct zk_call *call)
{
    call_made(call, ZINVALIDSTATE);
}

/* ---- result codes ---- */

bool zk_rc_unknown(int rc)
{
    switch (rc) {
    case ZOK:
    case ZNONODE:
    case ZNOAUTH:
    case ZBADVERSION:
    case ZNOCHILDRENFOREPHEMERALS:
    case ZNODEEXISTS:
    case ZNOTEMPTY:
    case ZINVALIDACL:
    case ZBADARGUMENTS:
    case ZINVALIDSTATE:
    case ZUNIMPLEMENTED:
    case ZK_OUT_OF_MEMORY:
        return false;
    default:
        return true;
    }
}

/* ---- paths ---- */

char *zk_path_top(const struct zk_store *zk, const char *name)
{
    return mem_printf("%s/%s", zk->base_path, name);
}

char *zk_path(const struct zk_store *zk, const char *folder, const char *name)
{
    return mem_printf("%s/%s/%s", zk->base_path, folder, name);
}

char *zk_path_txn(const struct zk_store *zk, const char *xid)
{
    char hex[HASH_HEX_BYTES + 1];
    hash_of(xid, strlen(xid), hex);
    return mem_printf("%s/txns/%.2s/%s", zk->base_path, hex, xid);
}

char *zk_path_child(const struct zk_store *zk, const char *xid, const char *child)
{
    char hex[HASH_HEX_BYTES + 1];
    hash_of(xid, strlen(xid), hex);
    return mem_printf("%s/txns/%.2s/%s/%s", zk->base_path, hex, xid, child);
}

char *zk_path_piece(const struct zk_store *zk, const char *xid, size_t piece)
{
    char name[32];
    snprintf(name, sizeof name, "p-%zu", piece);
    return zk_path_child(zk, xid, name);
}

char *zk_path_open(const struct zk_store *zk, const char *owner, const char *xid)
{
    return mem_printf("%s/open/%s/%s", zk->base_path, owner, xid);
}

/* ---- runs ---- */

static void runs_watch(struct zk_store *zk);

static void runs_expire(uv_timer_t *timer)
{
    struct zk_store *zk = timer->data;
    uint64_t now_ms = clock_monotonic_ms();
    struct zk_run *run;
    while ((run = TAILQ_FIRST(&zk->runs)) != NULL && run->op->deadline_ms <= now_ms) {
        zk_run_finish(run, run->sent ? CHXA_E_STORE_UNKNOWN : CHXA_E_STORE_UNAVAILABLE);
        zk_run_release(run);
    }
    runs_watch(zk);
}

static void runs_watch(struct zk_store *zk)
{
    const struct zk_run *first = TAILQ_FIRST(&zk->runs);
    if (first == NULL || uv_is_active((uv_handle_t *)&zk->run_timer))
        return;
    uint64_t now_ms = clock_monotonic_ms(), deadline_ms = first->op->deadline_ms;
    uv_timer_start(&zk->run_timer, runs_expire, deadline_ms > now_ms ? deadline_ms - now_ms : 0, 0);
}

void zk_runs_cancel(struct zk_store *zk, int sent_code)
{
    struct zk_run *run;
    while ((run = TAILQ_FIRST(&zk->runs)) != NULL) {
        zk_run_finish(run, run->sent ? sent_code : CHXA_E_STORE_UNAVAILABLE);
        zk_run_release(run);
    }
}

static void (*const run_table[])(struct zk_run *) = {
    [STORE_OP_CREATE] = zk_create,     [STORE_OP_CAS] = zk_cas,
    [STORE_OP_GET] = zk_get,           [STORE_OP_REMOVE] = zk_remove,
    [STORE_OP_LIST] = zk_list,         [STORE_OP_NODES] = zk_nodes,
    [STORE_OP_SINK_GET] = zk_sink_get, [STORE_OP_SINK_RAISE] = zk_sink_change,
    [STORE_OP_ABANDON] = zk_abandon,   [STORE_OP_SINK_FORGET] = zk_sink_forget,
    [STORE_OP_SINKS] = zk_sinks,       [STORE_OP_COUNT] = zk_count,
    [STORE_OP_UPGRADE] = zk_cas,       [STORE_OP_UPGRADE_END] = zk_upgrade_end,
    [STORE_OP_PUBLISH] = zk_publish,   [STORE_OP_RETIRE] = zk_retire,
};

void zk_run_start(struct zk_store *zk, struct store_op *op)
{
    struct zk_run *run = mem_alloc(sizeof *run);
    run->zk = zk;
    run->generation = zk->generation;
    run->op = op;
    TAILQ_INSERT_TAIL(&zk->runs, run, link);
    run->n_calls++; /* keeps the run alive while it starts */
    run_table[op->kind](run);
    run->n_calls--;
    zk_run_release(run);
    runs_watch(zk);
}

void zk_run_finish(struct zk_run *run, int code)
{
    struct store_op *op = run->op;
    assert(op != NULL);
    run->op = NULL;
    TAILQ_REMOVE(&run->zk->runs, run, link);
    store_op_finish(op, code);
}

void zk_run_sync(struct zk_run *run)
{
    run->must_sync = true;
}

bool zk_run_gives_up(struct zk_run *run)
{
    if (++run->n_tries < ZK_TRIES_MAX)
        return false;
    zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
    return true;
}
