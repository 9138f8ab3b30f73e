/* SPDX-License-Identifier: Apache-2.0
 *
 * The ZooKeeper store's session, node lock, epoch and shutdown. See store_zookeeper.h for the
 * layout and the other files.
 *
 *   resolve, open a handle ─> connected ─> tree, survey ─> read epoch ─> lock and bump ─> READY
 *        ^                      │ ^                            ^             │ held by another:
 *        │ expired, fenced,     │ │ same session: READY again  └─── retry ───┘ wait or REFUSED
 *        └ or offline too long ─┴─┘ (LOST in between)
 *
 * One multi takes the lock and the new epoch: it creates an ephemeral znode and sets the epoch's
 * znode. If the answer is lost, we recognise our lock by its session. Every change checks the epoch
 * (store_zookeeper_change.c).
 *
 * Another session's lock may belong to a process that has just died. We report REFUSED only after
 * that session would have expired. The lock of our own previous session is replaced at once:
 * ClickHouse Keeper never continues a session, so each dropped connection leaves one.
 */
#include "store/store_zookeeper.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RETRY_MS       250u
#define REOPEN_MS      1000u
#define LOGIN_RETRY_MS 5000u /* each try costs the server a session */
/* Whoever has deleted our lock may want another process to take it. */
#define RETAKE_MS 3000u

static void session_drop(struct zk_store *zk, uint64_t reopen_ms);
static void lock_begin(struct zk_store *zk);
static void lock_look(struct zk_store *zk);
static void lock_read_epoch(struct zk_store *zk);
static void retry_fired(uv_timer_t *timer);

/* ---- events ---- */

static void lost(struct zk_store *zk, const char *detail)
{
    store_emit(&zk->base, STORE_LOST, zk->lock_epoch, detail);
}

/* Like lost, but a new cause is reported even if the store was lost before. */
static void refused(struct zk_store *zk, const char *cause)
{
    if (zk->refusal != cause)
        zk->base.said = 0;
    zk->refusal = cause;
    lost(zk, cause);
}

static void ready(struct zk_store *zk)
{
    zk->refusal = NULL;
    char *detail = mem_printf("zookeeper %s%s: node %s, epoch %" PRIu64 ", session %" PRIx64,
                              zk->hosts, zk->base_path, zk->base.config->node, zk->lock_epoch,
                              (uint64_t)zk->lock_session);
    store_emit(&zk->base, STORE_READY, zk->lock_epoch, detail);
    free(detail);
}

static void retry_in(struct zk_store *zk, uint64_t ms)
{
    if (!zk->base.closing)
        uv_timer_start(&zk->retry_timer, retry_fired, ms, 0);
}

static bool is_listed_as_live(const struct store *store)
{
    for (size_t i = 0; i < store->n_directory; i++)
        if (strcmp(store->directory[i].name, store->config->node) == 0)
            return store->directory[i].live;
    return false;
}

/* A node that cannot tell the store's format must not write. */
static void resurveyed(struct zk_store *zk, bool good)
{
    bool is_gone = good && !is_listed_as_live(&zk->base) && !zk->base.closing;
    uint64_t now_ms = clock_monotonic_ms();
    zk->retake_ms = !is_gone ? 0 : zk->retake_ms ? zk->retake_ms : now_ms + RETAKE_MS;
    if (is_gone && zk->base.ready && now_ms < zk->retake_ms) {
        retry_in(zk, zk->retake_ms - now_ms);
    } else if (is_gone) {
        lost(zk, "somebody has deleted this node's lock: taking it again");
        session_drop(zk, 0);
    } else if (good && !zk->base.ready) {
        ready(zk);
    } else if (!good && zk->handle->connected) {
        lost(zk, "cannot read which formats the store and its nodes have");
        zk->base.said = 0; /* the next attempt tells why */
        retry_in(zk, RETRY_MS);
    }
}

/* ---- opening and closing handles ---- */

static void library_log(const char *message)
{
    log_debug("zookeeper client", "text=\"%s\"", message);
}

struct zk_event {
    struct store_mail mail;
    struct zk_handle *handle;
    int state;
    int64_t session_id;
};

static void handle_event(struct store_mail *mail);

/* Only surveys set watches. A node that is not ready surveys before it is. */
static void watch_fired(struct store_mail *mail)
{
    struct zk_event *event = (struct zk_event *)mail;
    struct zk_store *zk = event->handle->zk;
    if (event->handle == zk->handle && !zk_survey_repeat(zk) && zk->base.ready)
        zk_survey(zk, resurveyed);
    free(event);
}

static void handle_watch(zhandle_t *zh, int type, int state, const char *path, void *context)
{
    (void)path;
    struct zk_event *event = mem_alloc(sizeof *event);
    event->mail.run = type == ZOO_SESSION_EVENT ? handle_event : watch_fired;
    event->handle = context;
    event->state = state;
    if (state == ZOO_CONNECTED_STATE)
        event->session_id = zoo_client_id(zh)->client_id;
    store_post(&event->handle->zk->base, &event->mail);
}

static void handle_open(struct zk_store *zk, const char *address)
{
    const struct config *config = zk->base.config;
    struct zk_handle *handle = mem_alloc(sizeof *handle);
    /* For its log, the library would look our user up, which may block. */
    handle->zh = zookeeper_init2(address, handle_watch, (int)config->session_timeout_ms, NULL,
                                 handle, ZOO_NO_LOG_CLIENTENV, library_log);
    if (handle->zh == NULL) {
        zk_servers_advance(zk->servers);
        char *detail = mem_printf("cannot connect to %s", zk->hosts);
        lost(zk, detail);
        free(detail);
        free(handle);
        return;
    }
    zoo_set_servers_resolution_delay(handle->zh, -1);
    if (*config->zookeeper_auth) /* the library sends it first on every connection */
        zoo_add_auth(handle->zh, "digest", config->zookeeper_auth,
                     (int)strlen(config->zookeeper_auth), NULL, NULL);
    handle->zk = zk;
    handle->wire = zk_wire_open(zk->base.loop, handle->zh, zk->servers);
    handle->generation = ++zk->generation;
    zk->handle = handle;
    zk->lost_since_ms = clock_monotonic_ms();
}

static void handle_free(struct store_mail *mail)
{
    struct zk_handle *handle = (struct zk_handle *)mail;
    struct zk_store *zk = handle->zk;
    free(handle);
    zk->n_closing--;
    zk_check_closed(zk);
}

/* The handle's events and completions were posted earlier, so this mail is its last. */
static void handle_closed(void *arg)
{
    struct zk_handle *handle = arg;
    handle->mail.run = handle_free;
    store_post(&handle->zk->base, &handle->mail);
}

/* ---- the session ---- */

/* When all names are resolved, or have had REOPEN_MS for it. */
static void session_open(struct zk_store *zk)
{
    const char *address = zk_servers_current(zk->servers);
    zk->resolves = false;
    if (address)
        handle_open(zk, address);
    else
        refused(zk, "no host in the setting `store` can be resolved: check the names, and DNS");
    retry_in(zk, REOPEN_MS);
}

static void resolved(struct store *store)
{
    struct zk_store *zk = (struct zk_store *)store;
    if (zk->resolves)
        session_open(zk);
}

static void session_connected(struct zk_store *zk)
{
    struct zk_handle *handle = zk->handle;
    uv_timer_stop(&zk->retry_timer);
    if (zk->lock_session == handle->session_id) {
        zk_survey(zk, resurveyed); /* the same session: the lock is still ours */
        return;
    }
    zk->base.said = 0; /* connected again: report the next obstacle even if it repeats */
    lock_begin(zk);
}

static void session_disconnected(struct zk_store *zk)
{
    zk->attempt++; /* invalidates the steps in flight */
    if (zk->lost_since_ms == 0)
        zk->lost_since_ms = clock_monotonic_ms();
    lost(zk, "the connection to ZooKeeper is lost");
    retry_in(zk, REOPEN_MS);
}

static void handle_event(struct store_mail *mail)
{
    struct zk_event *event = (struct zk_event *)mail;
    struct zk_handle *handle = event->handle;
    struct zk_store *zk = handle->zk;
    bool was_connected = handle->connected;
    int state = event->state;
    handle->connected = state == ZOO_CONNECTED_STATE;
    if (handle->connected)
        handle->session_id = event->session_id;
    free(event);
    if (handle != zk->handle || zk->base.closing)
        return;
    if (state == ZOO_AUTH_FAILED_STATE) {
        refused(zk,
                "the server refuses the user:password in zookeeper_auth_file. ClickHouse Keeper "
                "allows no colon in the password: change the file, and restart chxad");
        session_drop(zk, LOGIN_RETRY_MS);
    } else if (state == ZOO_EXPIRED_SESSION_STATE) {
        lost(zk, "the ZooKeeper session has expired");
        session_drop(zk, 0);
    } else if (handle->connected) {
        zk->lost_since_ms = 0;
        session_connected(zk);
    } else if (was_connected) {
        session_disconnected(zk);
    }
}

/* Closes the current handle, and opens a new one after reopen_ms. */
static void session_drop(struct zk_store *zk, uint64_t reopen_ms)
{
    struct zk_handle *handle = zk->handle;
    zk->handle = NULL;
    zk->attempt++;
    zk->lock_session = 0;
    zk->last_session = handle->session_id ? handle->session_id : zk->last_session;
    zk->sync.barrier = 0; /* a guess must never be too high: the store may be another one */
    zk->base.ready = false;
    zk_sinks_forget(zk);
    zk_changes_flush(zk);
    zk->n_closing++;
    zk_wire_close(handle->wire, handle_closed, handle);
    retry_in(zk, reopen_ms);
}

/* After this long offline, the session has expired. */
static bool session_is_stale(const struct zk_store *zk)
{
    uint64_t limit_ms = zk->base.config->session_timeout_ms * 2;
    if (limit_ms < 10000)
        limit_ms = 10000;
    return clock_monotonic_ms() - zk->lost_since_ms > limit_ms;
}

static void retry_fired(uv_timer_t *timer)
{
    struct zk_store *zk = timer->data;
    struct zk_handle *handle = zk->handle;
    if (zk->resigned)
        return;
    if (zk->resolves) {
        session_open(zk);
    } else if (handle == NULL) {
        zk->resolves = true;
        zk_servers_resolve(zk->servers);
        retry_in(zk, REOPEN_MS);
    } else if (handle->connected) {
        if (!zk->base.ready && zk->wait_session)
            lock_look(zk); /* only a read; even a refused create would cost a write */
        else if (!zk->base.ready)
            lock_begin(zk);
        else if (zk->retake_ms && !zk_survey_repeat(zk))
            zk_survey(zk, resurveyed);
    } else if (session_is_stale(zk)) {
        session_drop(zk, 0);
    } else {
        zk_servers_resolve(zk->servers);
        if (zk_wire_lacks_leader(handle->wire))
            refused(zk, "ClickHouse Keeper has no leader: most of its servers must run, and reach "
                        "each other");
        else
            lost(zk, "ZooKeeper does not answer");
        retry_in(zk, REOPEN_MS);
    }
}

void zk_fenced(struct zk_store *zk, uint64_t generation)
{
    if (zk->handle == NULL || zk->handle->generation != generation || zk->base.closing)
        return;
    /* Answers come in order and epochs only grow, so the changes in flight will be refused too. */
    zk_runs_cancel(zk, CHXA_E_STORE_CONFLICT);
    lost(zk, "another process now runs as this node");
    session_drop(zk, REOPEN_MS);
}

/* Closing the session removes its lock at once. */
void store_resign(struct store *store)
{
    struct zk_store *zk = (struct zk_store *)store;
    assert(store->ready && strcmp(store_kind(store), "zookeeper") == 0);
    zk->resigned = true;
    lost(zk, "this node has given up its lock");
    session_drop(zk, 0);
}

void store_rejoin(struct store *store)
{
    struct zk_store *zk = (struct zk_store *)store;
    assert(zk->resigned);
    zk->resigned = false;
    retry_in(zk, 0);
}

/* ---- taking the lock: folders, epoch, lock ---- */

static struct zk_call *step(struct zk_store *zk, void (*done)(struct zk_call *call))
{
    return zk_call_new(zk, NULL, done);
}

static void step_failed(struct zk_call *call, const char *what)
{
    struct zk_store *zk = call->zk;
    log_debug("zookeeper lock", "step=%s rc=%d error=\"%s\"", what, call->rc, zerror(call->rc));
    if (call->rc == ZK_OUT_OF_MEMORY) {
        refused(zk, ZK_FULL_TEXT);
        retry_in(zk, REOPEN_MS);
        return;
    }
    if (call->rc == ZNOAUTH || call->rc == ZBADARGUMENTS) {
        char *detail = mem_printf("ZooKeeper refuses to %s: %s", what, zerror(call->rc));
        lost(zk, detail);
        free(detail);
    }
    retry_in(zk, RETRY_MS);
}

static void lock_take(struct zk_store *zk, int32_t epoch_version, bool replaces);

/* A store that was wiped or restored gives an epoch that we have had. Then we take the next one,
 * until it is new to us. */
static void lock_held(struct zk_store *zk, uint64_t epoch)
{
    if (zk->lock_session != zk->handle->session_id && epoch <= zk->base.epoch) {
        zk->base.setbacks++;
        zk->lock_epoch = epoch;
        zk->has_about = true;
        lock_take(zk, (int32_t)epoch, true);
        return;
    }
    zk->lock_session = zk->handle->session_id;
    zk->lock_epoch = epoch;
    zk->wait_session = 0;
    zk_survey(zk, resurveyed);
}

/* ---- finding the holder of an existing lock ---- */

static void lock_is_foreign(struct zk_store *zk, const char *url, int64_t session)
{
    uint64_t now_ms = clock_monotonic_ms();
    if (zk->wait_session != session) {
        zk->wait_session = session;
        zk->wait_since_ms = now_ms;
    }
    uint64_t asked_ms = zk->base.config->session_timeout_ms;
    uint64_t granted_ms = (uint64_t)zoo_recv_timeout(zk->handle->zh);
    uint64_t may_live_ms = (granted_ms > asked_ms ? granted_ms : asked_ms) * 5 / 4 + 1000;
    if (now_ms - zk->wait_since_ms > may_live_ms) {
        char *detail = mem_printf("another process holds the lock of node %s:%s, session %" PRIx64,
                                  zk->base.config->node, url, (uint64_t)session);
        store_emit(&zk->base, STORE_REFUSED, zk->lock_epoch, detail);
        free(detail);
    }
    retry_in(zk, RETRY_MS);
}

/* A new lock comes after all our changes, unless the store has forgotten some. */
static void lock_is_ours(struct zk_store *zk, uint64_t epoch, int64_t made_zxid)
{
    bool went_back = made_zxid <= zk->written_zxid || epoch <= zk->base.epoch;
    if (zk->lock_session != zk->handle->session_id && zk->written_zxid && went_back) {
        log_error("hazard: the store has lost records: it is older than this node's last change",
                  "store=%s", zk->base.config->store);
        zk->base.losses++;
        zk->written_zxid = 0;
    }
    lock_held(zk, epoch);
}

/* The epoch in a lock identifies its holder, because each epoch is taken only once. */
static void lock_looked(struct zk_call *call)
{
    struct zk_store *zk = call->zk;
    if (call->rc == ZNONODE) {
        zk->wait_session = 0;
        lock_begin(zk); /* its holder may have been another release */
        return;
    }
    if (call->rc != ZOK) {
        step_failed(call, "read the node lock");
        return;
    }
    char *url;
    uint64_t epoch = strtoull(call->data, &url, 10);
    /* We may have lost the answer together with the session. */
    bool was_ours =
        call->ephemeral_owner == zk->last_session && *url && strcmp(url + 1, zk->base.url) == 0;
    if (call->ephemeral_owner == zk->handle->session_id && epoch > 0)
        lock_is_ours(zk, epoch, call->made_zxid);
    else if (epoch > 0 && (epoch == zk->lock_epoch || was_ours))
        lock_take(zk, (int32_t)epoch, true);
    else
        lock_is_foreign(zk, url, call->ephemeral_owner);
}

static void lock_look(struct zk_store *zk)
{
    zk->attempt++;
    zk_call_get(step(zk, lock_looked), zk_path(zk, "nodes", zk->base.config->node));
}

/* ---- lock and epoch ---- */

static void lock_taken(struct zk_call *call)
{
    struct zk_store *zk = call->zk;
    if (call->rc == ZOK && zk->written_zxid == 0)
        lock_held(zk, call->index);
    else if (call->rc == ZOK || call->rc == ZNODEEXISTS)
        lock_look(zk);
    else
        step_failed(call, "take the node lock");
}

/* A lock that we replace is still our old one if the epoch is. */
static void lock_take(struct zk_store *zk, int32_t epoch_version, bool replaces)
{
    const char *node = zk->base.config->node;
    char *about = zk_about_text(zk, NULL);
    uint64_t epoch = (uint64_t)epoch_version + 1;
    char *text = mem_printf("%" PRIu64 " %s", epoch, zk->base.url);
    struct zk_multi *multi = zk_multi_new();
    if (replaces)
        zk_multi_delete(multi, zk_path(zk, "nodes", node), -1);
    zk_multi_create(multi, zk_path(zk, "nodes", node), text, strlen(text), ZOO_EPHEMERAL);
    zk_multi_set(multi, zk_path(zk, "epochs", node), zk->base.url, strlen(zk->base.url),
                 epoch_version);
    if (zk->has_about)
        zk_multi_set(multi, zk_path(zk, "about", node), about, strlen(about), -1);
    else
        zk_multi_create(multi, zk_path(zk, "about", node), about, strlen(about), ZOO_PERSISTENT);
    struct zk_call *call = step(zk, lock_taken);
    call->index = epoch;
    zk_call_multi(call, multi);
    free(about);
    free(text);
}

static void epoch_made(struct zk_call *call)
{
    if (call->rc == ZOK || call->rc == ZNODEEXISTS)
        lock_read_epoch(call->zk);
    else
        step_failed(call, "make the node's epoch");
}

static void epoch_read(struct zk_call *call)
{
    struct zk_store *zk = call->zk;
    if (call->rc == ZOK) {
        lock_take(zk, call->version, false);
    } else if (call->rc == ZNONODE) {
        /* Also create the node's index folder, so that the first create does not have to. */
        zk_call_create(step(zk, NULL), zk_path(zk, "open", zk->base.config->node), "");
        zk_call_create(step(zk, epoch_made), zk_path(zk, "epochs", zk->base.config->node),
                       zk->base.url);
    } else {
        step_failed(call, "read the node's epoch");
    }
}

static void lock_read_epoch(struct zk_store *zk)
{
    zk_call_get(step(zk, epoch_read), zk_path(zk, "epochs", zk->base.config->node));
}

/* ---- folders ---- */

/* We do not join an outdated node. If that one has joined us, we go on, also in a new session. */
static void surveyed(struct zk_store *zk, bool good)
{
    if (!good) {
        retry_in(zk, RETRY_MS);
    } else if (zk->base.outdated && zk->base.epoch == 0) {
        lost(zk, zk->base.outdated);
        retry_in(zk, REOPEN_MS);
    } else {
        lock_read_epoch(zk);
    }
}

static void format_read(struct zk_store *zk);

static void multi_add_folders(struct zk_multi *multi, const struct zk_store *zk, const char *format)
{
    static const char *const folders[] = {"about", "by-sink", "done"};
    for (size_t i = 0; i < sizeof folders / sizeof folders[0]; i++)
        zk_multi_create(multi, zk_path_top(zk, folders[i]), "", 0, ZOO_PERSISTENT);
    zk_multi_create(multi, zk_path_top(zk, ZK_FORMAT), format, strlen(format), ZOO_PERSISTENT);
}

static void tree_extended(struct zk_call *call)
{
    if (call->rc == ZOK)
        format_read(call->zk);
    else
        step_failed(call, "make the folders");
}

/* One multi creates all the folders. So if one exists, 0.1.0 has made its own. */
static void tree_made(struct zk_call *call)
{
    if (call->rc != ZNODEEXISTS) {
        tree_extended(call);
        return;
    }
    struct zk_multi *multi = zk_multi_new();
    multi_add_folders(multi, call->zk, "1");
    zk_call_multi(step(call->zk, tree_extended), multi);
}

static void tree_make(struct zk_store *zk)
{
    struct zk_multi *multi = zk_multi_new();
    static const char *const folders[] = {"nodes", "epochs", "txns", "open", "sinks"};
    for (size_t i = 0; i < sizeof folders / sizeof folders[0]; i++)
        zk_multi_create(multi, zk_path_top(zk, folders[i]), "", 0, ZOO_PERSISTENT);
    for (unsigned i = 0; i < 256; i++)
        zk_multi_create(multi, mem_printf("%s/txns/%02x", zk->base_path, i), "", 0, ZOO_PERSISTENT);
    multi_add_folders(multi, zk, ZK_TREE_FORMAT_TEXT);
    zk_call_multi(step(zk, tree_made), multi);
}

static void format_got(struct zk_call *call)
{
    struct zk_store *zk = call->zk;
    if (call->rc == ZNONODE) {
        tree_make(zk);
    } else if (call->rc != ZOK) {
        step_failed(call, "read the store's format");
    } else if (zk_tree_format(call) > ZK_TREE_FORMAT) {
        char *detail = mem_printf("the store %s has format %lu, but this chxad reads formats up to "
                                  "%u: run the newer chxad that upgraded it",
                                  zk->base_path, zk_tree_format(call), ZK_TREE_FORMAT);
        lost(zk, detail);
        free(detail);
        retry_in(zk, REOPEN_MS);
    } else {
        zk_survey(zk, surveyed);
    }
}

static void format_read(struct zk_store *zk)
{
    zk_call_get(step(zk, format_got), zk_path_top(zk, ZK_FORMAT));
}

/* The creation of the cluster's znode identifies the store. */
static void base_looked(struct zk_call *call)
{
    struct zk_store *zk = call->zk;
    if (call->rc != ZOK) {
        step_failed(call, "look at the cluster's folder");
        return;
    }
    char id[sizeof zk->base.id];
    snprintf(id, sizeof id, "%" PRIx64 "-%" PRIx64, (uint64_t)call->made_zxid,
             (uint64_t)call->made_ms);
    if (zk->base.epoch && strcmp(id, zk->base.id) != 0) {
        zk->base.setbacks++;
        zk->written_zxid = 0;
    }
    memcpy(zk->base.id, id, sizeof id);
    format_read(zk);
}

static void folder_made(struct zk_call *call)
{
    struct zk_store *zk = call->zk;
    /* The server may answer ZNOAUTH for an existing parent. A missing one fails a later step. */
    if (call->rc != ZOK && call->rc != ZNODEEXISTS && call->rc != ZNOAUTH) {
        zk->attempt++;
        step_failed(call, "make the cluster's folder");
        return;
    }
    if (--zk->n_steps == 0)
        zk_call_get(step(zk, base_looked), mem_strdup(zk->base_path));
}

/* The password protects the store's path, which is the parent of the cluster's folder. What lies
 * above may be shared, for example with ClickHouse. */
static void lock_begin(struct zk_store *zk)
{
    const char *cluster = strrchr(zk->base_path, '/');
    zk->attempt++;
    zk->n_steps = 1;
    for (const char *at = strchr(zk->base_path + 1, '/'); at; at = strchr(at + 1, '/')) {
        char *path = mem_strndup(zk->base_path, (size_t)(at - zk->base_path));
        zk->n_steps++;
        if (at == cluster)
            zk_call_create(step(zk, folder_made), path, "");
        else
            zk_call_create_public(step(zk, folder_made), path);
    }
    zk_call_create(step(zk, folder_made), mem_strdup(zk->base_path), "");
}

/* ---- struct store_impl ---- */

static void zk_start(struct store *base, struct store_op *op)
{
    zk_run_start((struct zk_store *)base, op);
}

static void timer_closed(uv_handle_t *timer)
{
    struct zk_store *zk = timer->data;
    zk->n_timers--;
    zk_check_closed(zk);
}

void zk_check_closed(struct zk_store *zk)
{
    if (!zk->base.closing || zk->base.impl_closed)
        return;
    if (zk->handle || zk->n_closing || zk->n_timers || zk->n_calls)
        return;
    store_impl_closed(&zk->base);
}

static void zk_close(struct store *base)
{
    struct zk_store *zk = (struct zk_store *)base;
    zk_runs_cancel(zk, CHXA_E_STORE_UNKNOWN);
    uv_close((uv_handle_t *)&zk->retry_timer, timer_closed);
    uv_close((uv_handle_t *)&zk->run_timer, timer_closed);
    uv_close((uv_handle_t *)&zk->sync.full_timer, timer_closed);
    if (zk->handle)
        session_drop(zk, 0);
    zk_servers_free(zk->servers);
}

static void zk_destroy(struct store *base)
{
    struct zk_store *zk = (struct zk_store *)base;
    store_base_clear(base);
    zk_sinks_free(zk);
    zk_folders_drop(zk, true);
    zk_spans_free(zk);
    zk_survey_free(zk->survey);
    free(zk->done_folders[0]);
    free(zk->done_folders[1]);
    free(zk->hosts);
    free(zk->base_path);
    free(zk);
}

static const struct store_impl zk_impl = {zk_start, zk_close, zk_destroy};

/* Turns "host[:port],…/path" into "host:port,…". */
static char *hosts_of(const char *location)
{
    struct buf hosts = {0};
    size_t len;
    for (const char *at = location;; at += len + 1) {
        len = strcspn(at, ",/");
        buf_printf(&hosts, "%.*s%s", (int)len, at, memchr(at, ':', len) ? "" : ":2181");
        if (at[len] != ',')
            return buf_take(&hosts);
        buf_puts(&hosts, ",");
    }
}

struct store *store_zookeeper_open(uv_loop_t *loop, const struct config *config, const char *url,
                                   store_event_cb *on_event, void *arg)
{
    struct zk_store *zk = mem_alloc(sizeof *zk);
    const char *location = config->store + strlen("zookeeper:"), *path = strchr(location, '/');
    zk->hosts = hosts_of(location);
    zk->base_path = mem_printf("%s/%s", path ? path : "/chxa", config->cluster);
    TAILQ_INIT(&zk->sinks);
    TAILQ_INIT(&zk->changes);
    TAILQ_INIT(&zk->sync.served);
    TAILQ_INIT(&zk->sync.waiting);
    TAILQ_INIT(&zk->runs);
    store_base_init(&zk->base, &zk_impl, loop, config, url, on_event, arg);
    uv_timer_t *timers[] = {&zk->retry_timer, &zk->run_timer, &zk->sync.full_timer};
    for (size_t i = 0; i < sizeof timers / sizeof timers[0]; i++) {
        uv_timer_init(loop, timers[i]);
        timers[i]->data = zk;
        zk->n_timers++;
    }
    zoo_set_debug_level(log_enabled(LOG_LEVEL_DEBUG) ? ZOO_LOG_LEVEL_INFO : ZOO_LOG_LEVEL_ERROR);
    zk->servers = zk_servers_new(&zk->base, zk->hosts, resolved);
    retry_in(zk, 0);
    return &zk->base;
}
