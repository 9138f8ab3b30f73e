/* SPDX-License-Identifier: Apache-2.0
 *
 * The common layer of both stores: checks and encodes each request, passes it to the
 * implementation, and delivers the result on the loop's thread. See store_impl.h.
 */
#include "store/store_impl.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "record/record_delete.h"
#include "record/record_summary.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* ---- opening ---- */

static bool is_sqlite(const struct config *config)
{
    return strncmp(config->store, "sqlite:", strlen("sqlite:")) == 0;
}

int store_open(uv_loop_t *loop, const struct config *config, const char *url,
               store_event_cb *on_event, void *arg, struct store **ret_store, struct error *error)
{
    if (is_sqlite(config))
        return store_sqlite_open(loop, config, url, on_event, arg, ret_store, error);
    *ret_store = store_zookeeper_open(loop, config, url, on_event, arg);
    return 0;
}

static void mail_arrived(uv_async_t *wake);

void store_base_init(struct store *store, const struct store_impl *impl, uv_loop_t *loop,
                     const struct config *config, const char *url, store_event_cb *on_event,
                     void *arg)
{
    store->impl = impl;
    store->loop = loop;
    store->on_event = on_event;
    store->event_arg = arg;
    store->age_since_ms = clock_monotonic_ms();
    store->config = config;
    store->url = url;
    int rc = uv_mutex_init(&store->mail_mutex);
    assert(rc == 0);
    rc = uv_async_init(loop, &store->wake, mail_arrived);
    assert(rc == 0);
    store->wake.data = store;
}

void store_base_clear(struct store *store)
{
    free(store->outdated);
    assert(store->mail_head == NULL && store->n_ops == 0 && store->n_settles == 0);
    store_nodes_free(store->directory, store->n_directory);
    uv_mutex_destroy(&store->mail_mutex);
}

/* ---- mailbox ---- */

void store_post(struct store *store, struct store_mail *mail)
{
    mail->next = NULL;
    uv_mutex_lock(&store->mail_mutex);
    if (store->mail_tail)
        store->mail_tail->next = mail;
    else
        store->mail_head = mail;
    store->mail_tail = mail;
    /* Send under the lock: the handle cannot be closed until this mail is dequeued. */
    uv_async_send(&store->wake);
    uv_mutex_unlock(&store->mail_mutex);
}

static void mail_arrived(uv_async_t *wake)
{
    struct store *store = wake->data;
    uv_mutex_lock(&store->mail_mutex);
    struct store_mail *mail = store->mail_head;
    store->mail_head = store->mail_tail = NULL;
    uv_mutex_unlock(&store->mail_mutex);
    while (mail) {
        struct store_mail *next = mail->next;
        mail->run(mail);
        mail = next;
    }
    store_check_closed(store);
}

/* ---- events and closing ---- */

void store_emit(struct store *store, enum store_event event, uint64_t epoch, const char *detail)
{
    if (event != STORE_STUCK && event != STORE_WORKS)
        store->ready = event == STORE_READY;
    if (event == STORE_READY) {
        assert(epoch >= store->epoch && epoch > 0);
        store->epoch = epoch;
    }
    bool said = store->said == event + 1u;
    store->said = event + 1u;
    if (!store->closing && !said)
        store->on_event(store->event_arg, event, detail);
}

static void base_closed(uv_handle_t *wake)
{
    struct store *store = wake->data;
    void (*on_closed)(void *) = store->on_closed;
    void *arg = store->closed_arg;
    store->impl->destroy(store);
    if (on_closed)
        on_closed(arg);
}

void store_check_closed(struct store *store)
{
    if (!store->closing || !store->impl_closed || store->wake_closing)
        return;
    if (store->n_ops || store->n_settles)
        return;
    uv_mutex_lock(&store->mail_mutex);
    bool empty = store->mail_head == NULL;
    uv_mutex_unlock(&store->mail_mutex);
    if (!empty)
        return;
    store->wake_closing = true;
    uv_close((uv_handle_t *)&store->wake, base_closed);
}

void store_impl_closed(struct store *store)
{
    assert(store->closing && !store->impl_closed);
    store->impl_closed = true;
    uv_async_send(&store->wake); /* runs store_check_closed on a later turn */
}

void store_close(struct store *store, void (*on_closed)(void *arg), void *arg)
{
    assert(!store->closing);
    store->closing = true;
    store->ready = false;
    store->on_closed = on_closed;
    store->closed_arg = arg;
    store_settle_cancel_all(store);
    store->impl->close(store);
}

uint64_t store_epoch(const struct store *store)
{
    return store->epoch;
}

bool store_is_ready(const struct store *store)
{
    return store->ready;
}

const char *store_kind(const struct store *store)
{
    return is_sqlite(store->config) ? "sqlite" : "zookeeper";
}

uint64_t store_losses(const struct store *store)
{
    return store->losses;
}

uint64_t store_setbacks(const struct store *store)
{
    return store->setbacks;
}

const char *store_id(const struct store *store)
{
    return store->id;
}

/* ---- one request ---- */

void store_nodes_free(struct store_node *nodes, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        free(nodes[i].name);
        free(nodes[i].url);
        free(nodes[i].version);
        free(nodes[i].addresses);
    }
    free(nodes);
}

void store_result_clear_page(struct store_result *page)
{
    for (size_t i = 0; i < page->n_records; i++)
        chxa_record_clear(&page->records[i]);
    for (size_t i = 0; i < page->n_sinks; i++) {
        free(page->sinks[i].name);
        store_sink_clear(&page->sinks[i].sink);
    }
    free(page->records);
    free(page->sinks);
    free(page->next);
}

void store_op_clear_results(struct store_op *op)
{
    struct store_result *ret = &op->ret;
    chxa_record_clear(&op->ret_record);
    store_sink_clear(&op->ret_sink);
    store_result_clear_page(ret);
    store_nodes_free(ret->nodes, ret->n_nodes);
    free(ret->removals);
    *ret = (struct store_result){0};
}

static void op_free(struct store_op *op)
{
    store_op_clear_results(op);
    for (size_t i = 0; i < op->n_claims; i++) {
        free(op->claims[i].xid);
        free(op->claims[i].text);
        free(op->claims[i].owner);
    }
    free(op->claims);
    free(op->xid);
    free(op->text);
    free(op->writes);
    free(op->removals);
    free(op->plain_text);
    free(op->owner);
    free(op->sink);
    free(op->sink_user);
    free(op->checkpoint.xid);
    free(op->checkpoint.meta);
    free(op->after);
    free(op->prefix);
    free(op->user);
    free(op);
}

/* A finished record has a znode, an entry in an index, and perhaps one for its writes. */
static uint64_t room_for(const struct store_op *op)
{
    uint64_t n_znodes = is_sqlite(op->store->config) ? 0 : op->writes ? 3 : 2;
    return op->text_bytes + op->writes_bytes + n_znodes * STORE_ZNODE_BYTES;
}

static void op_deliver(struct store_mail *mail)
{
    static const char *const kinds[] = {
        [STORE_OP_CREATE] = "create",     [STORE_OP_CAS] = "cas",
        [STORE_OP_GET] = "get",           [STORE_OP_REMOVE] = "remove",
        [STORE_OP_LIST] = "list",         [STORE_OP_NODES] = "nodes",
        [STORE_OP_SINK_GET] = "sink_get", [STORE_OP_SINK_RAISE] = "sink_raise",
        [STORE_OP_ABANDON] = "abandon",   [STORE_OP_SINK_FORGET] = "sink_forget",
        [STORE_OP_SINKS] = "sinks",       [STORE_OP_COUNT] = "count",
        [STORE_OP_UPGRADE] = "upgrade",   [STORE_OP_UPGRADE_END] = "upgrade_end",
        [STORE_OP_PUBLISH] = "publish",   [STORE_OP_RETIRE] = "retire",
    };
    struct store_op *op = (struct store_op *)mail;
    struct store_result *ret = &op->ret;
    assert(op->store->n_ops > 0);
    if (fault_loses(op->end)) {
        store_op_clear_results(op);
        ret->code = CHXA_E_STORE_UNKNOWN;
    }
    if (ret->code == CHXA_E_STORE_UNKNOWN && !store_op_changes(op))
        ret->code = CHXA_E_STORE_UNAVAILABLE;
    metrics_store(op->is_head ? "get_head" : kinds[op->kind], ret->code,
                  clock_monotonic_us() - op->started_us);
    if (op->commits)
        metrics_count(METRIC_store_commits_total, 1, NULL, NULL);
    if (op->is_counter)
        ret->version = (int64_t)op->ret_sink.epoch;
    if (op->kind == STORE_OP_UPGRADE_END && ret->code == 0 && store_upgrade_due(op->store))
        op->store->upgraded = true;
    if (op->kind == STORE_OP_CAS && ret->code == 0 && op->finished_age_ms && !op->checkpointed)
        op->store->finished_bytes += room_for(op);
    for (size_t i = 0; ret->code == 0 && i < op->n_claims; i++)
        op->store->finished_bytes += room_for(&op->claims[i]);
    if (ret->record)
        ret->record->version = ret->version;
    ret->sink = ret->code ? NULL : &op->ret_sink;
    ret->sink_number = op->sink_number;
    op->done(op->arg, ret);
    op->store->n_ops--;
    op_free(op);
}

void store_op_finish(struct store_op *op, int code)
{
    assert(op->mail.run == NULL); /* exactly once */
    unsigned format = op->ret.format;
    if (code != 0 && code != CHXA_E_STORE_CONFLICT)
        store_op_clear_results(op);
    op->ret.format = format;
    op->ret.code = code;
    op->mail.run = op_deliver;
    store_post(op->store, &op->mail);
}

/* code: the result of validation. An error is delivered through the callback like any other. */
static void op_start(struct store_op *op, int code)
{
    struct store *store = op->store;
    store->n_ops++;
    if (code == 0 &&
        (store->closing || !store->ready || store->n_ops > store->config->store_queue_max))
        code = CHXA_E_STORE_UNAVAILABLE;
    op->end = fault_effect_starts(FAULT_STORE);
    if (fault_prevents(op->end) || op->end == FAULT_REFUSED)
        code = CHXA_E_STORE_UNAVAILABLE;
    if (code)
        store_op_finish(op, code);
    else
        store->impl->start(store, op);
}

static struct store_op *op_new(struct store *store, enum store_op_kind kind, store_result_cb *done,
                               void *arg)
{
    struct store_op *op = mem_alloc(sizeof *op);
    op->store = store;
    op->kind = kind;
    op->done = done;
    op->arg = arg;
    op->started_us = clock_monotonic_us();
    op->deadline_ms = clock_monotonic_ms() + store->config->store_timeout_ms;
    return op;
}

static struct store_op *op_new_for(struct store *store, enum store_op_kind kind, const char *xid,
                                   store_result_cb *done, void *arg, int *ret_code)
{
    struct store_op *op = op_new(store, kind, done, arg);
    op->xid = mem_strdup(xid);
    *ret_code = xid && chxa_xid_valid(xid) ? 0 : CHXA_E_INVALID_XID;
    return op;
}

/* A checkpoint says that everything before it was committed. So it cannot answer for a transaction
 * that a client may hold as prepared, and that is not wholly in its tables. */
static bool checkpoint_answers_for(const struct chxa_record *record)
{
    return record->checkpointed && chxa_record_ended_normally(record) &&
           (record->state == CHXA_COMMITTED || record->prepared_ms == 0);
}

static int op_encode(struct store_op *op, const struct chxa_record *record)
{
    struct chxa_record stored = *record;
    if (!store_state_unfinished(record->state)) {
        stored.placed = false;
        if (stored.finished_age_ms == 0)
            stored.finished_age_ms = store_age_ms(op->store);
        stored.checkpointed = op->checkpointed = checkpoint_answers_for(record);
        op->finished_age_ms = stored.finished_age_ms;
    }
    if (record->old_writes && op->kind == STORE_OP_ABANDON)
        stored.has_writes = false; /* they stay in their old entries */
    else
        op->old_writes = record->old_writes;
    int code = chxa_record_encode(&stored, &op->text);
    op->text_bytes = code ? 0 : strlen(op->text);
    return code;
}

static int op_take_record(struct store_op *op, const struct chxa_record *record, bool fenced)
{
    if (!chxa_name_valid(record->owner))
        return CHXA_E_INVALID_RECORD; /* the owner names a folder of the index */
    bool only_indexes = op->kind == STORE_OP_UPGRADE && store_state_unfinished(record->state);
    int code = only_indexes ? 0 : op_encode(op, record);
    if (code)
        return code;
    op->state = record->state;
    op->owner = mem_strdup(record->owner);
    op->sink = mem_strdup(record->sink);
    op->sink_epoch = record->sink_epoch;
    op->sink_fence = fenced && record->sink;
    if (record->sink && record->state == CHXA_COMMITTED && op->kind != STORE_OP_CREATE &&
        op->kind != STORE_OP_UPGRADE)
        op->checkpoint = (struct store_checkpoint){.xid = mem_strdup(record->xid),
                                                   .meta = mem_strdup(record->meta),
                                                   .epoch = record->sink_epoch,
                                                   .number = record->sink_number,
                                                   .created_ms = record->created_ms,
                                                   .committed_ms = record->changed_ms};
    return 0;
}

void store_create(struct store *store, const struct chxa_record *record, store_result_cb *done,
                  void *arg)
{
    int code;
    struct store_op *op = op_new_for(store, STORE_OP_CREATE, record->xid, done, arg, &code);
    op->version = record->replaces;
    op->sink_number = record->sink_number;
    op->numbered = record->sink_number != 0;
    op->sink_user = mem_strdup(record->user);
    if (store_has_writes(record))
        code = CHXA_E_INVALID_RECORD;
    if (code == 0)
        code = op_take_record(op, record, true);
    op_start(op, code);
}

static int op_take_claims(struct store_op *op, const struct chxa_record *record)
{
    json_t *claims = json_loads(record->claims, 0, NULL), *wanted;
    const char *xid;
    int code = 0;
    op->claims = mem_array(json_object_size(claims), sizeof *op->claims);
    json_object_foreach (claims, xid, wanted) {
        const json_t *replaces = json_object_get(wanted, "replaces");
        struct store_op *claim = &op->claims[op->n_claims++];
        *claim = (struct store_op){.store = op->store,
                                   .kind = replaces ? STORE_OP_CAS : STORE_OP_CREATE,
                                   .xid = mem_strdup(xid),
                                   .version = json_integer_value(replaces)};
        const struct chxa_record empty = {
            .xid = claim->xid,
            .state = CHXA_COMMITTED,
            .owner = record->owner,
            .owner_url = record->owner_url,
            .node_epoch = record->node_epoch,
            .op_id = record->op_id,
            .created_ms = record->changed_ms,
            .changed_ms = record->changed_ms,
            .meta = json_dumps(json_object_get(wanted, "meta"), JSON_COMPACT)};
        code = code ? code : op_take_record(claim, &empty, false);
        free(empty.meta);
    }
    json_decref(claims);
    return code;
}

void store_cas(struct store *store, const struct chxa_record *record, const char *writes,
               bool fenced, store_result_cb *done, void *arg)
{
    int code;
    struct store_op *op = op_new_for(store, STORE_OP_CAS, record->xid, done, arg, &code);
    op->version = record->version;
    op->serial = record->serial;
    op->removals = mem_strdup(record->removals ? record->removals : "");
    op->writes = mem_strdup(writes);
    op->writes_bytes = writes ? strlen(writes) : 0;
    if (writes && !store_has_writes(record))
        code = CHXA_E_INVALID_RECORD;
    if (code == 0)
        code = op_take_record(op, record, fenced);
    if (code == 0 && record->claims)
        code = op_take_claims(op, record);
    op_start(op, code);
}

char *store_summary(const struct chxa_record *record, const struct chxa_record *whole)
{
    if (!record->has_writes || !chxa_record_ended_normally(record))
        return NULL;
    return chxa_summary_encode(whole->writes, whole->n_writes, !record->checkpointed);
}

void store_abandon(struct store *store, const struct chxa_record *record, store_result_cb *done,
                   void *arg)
{
    int code;
    struct store_op *op = op_new_for(store, STORE_OP_ABANDON, record->xid, done, arg, &code);
    op->version = record->version;
    if (code == 0)
        code = op_take_record(op, record, false);
    bool is_commit =
        op->state == CHXA_COMMITTING || (op->state == CHXA_PREPARED && record->blocked);
    if (code == 0 && store_state_unfinished(op->state) && !is_commit)
        code = CHXA_E_INVALID_RECORD;
    op_start(op, code);
}

void store_get(struct store *store, const char *xid, store_result_cb *done, void *arg)
{
    int code;
    struct store_op *op = op_new_for(store, STORE_OP_GET, xid, done, arg, &code);
    op_start(op, code);
}

void store_get_head(struct store *store, const char *xid, store_result_cb *done, void *arg)
{
    int code;
    struct store_op *op = op_new_for(store, STORE_OP_GET, xid, done, arg, &code);
    op->is_head = true;
    op_start(op, code);
}

void store_get_ours(struct store *store, const char *xid, store_result_cb *done, void *arg)
{
    int code;
    struct store_op *op = op_new_for(store, STORE_OP_GET, xid, done, arg, &code);
    op->ours = true;
    op_start(op, code);
}

void store_remove(struct store *store, const char *xid, int64_t version, store_result_cb *done,
                  void *arg)
{
    int code;
    struct store_op *op = op_new_for(store, STORE_OP_REMOVE, xid, done, arg, &code);
    op->version = version;
    op_start(op, code);
}

void store_count(struct store *store, store_result_cb *done, void *arg)
{
    op_start(op_new(store, STORE_OP_COUNT, done, arg), 0);
}

uint64_t store_finished_bytes(const struct store *store)
{
    return store->finished_bytes;
}

/* ---- formats ---- */

char *store_outdated(const struct store *store, const char *node)
{
    for (size_t i = 0; i < store->n_directory; i++) {
        const struct store_node *other = &store->directory[i];
        const char *version = other->version ? other->version : "0.1.0";
        bool is_meant =
            node ? strcmp(other->name, node) == 0 : strcmp(other->name, store->config->node) != 0;
        if (is_meant && other->live && !other->retired &&
            strverscmp(version, STORE_PREVIOUS_RELEASE) < 0)
            return mem_printf("node %s runs chxad %s, but " CHXA_VERSION
                              " works only beside " STORE_PREVIOUS_RELEASE
                              " or newer: stop that node, and upgrade it",
                              other->name, version);
    }
    return NULL;
}

bool store_is_upgraded(const struct store *store)
{
    return store->upgraded;
}

bool store_upgrade_due(const struct store *store)
{
    return !store->upgraded && store->outdated == NULL;
}

void store_upgrade_record(struct store *store, const struct chxa_record *record,
                          store_result_cb *done, void *arg)
{
    int code;
    struct store_op *op = op_new_for(store, STORE_OP_UPGRADE, record->xid, done, arg, &code);
    op->version = record->version;
    op->writes = store_summary(record, record);
    if (code == 0 && op->writes == NULL && record->old_writes &&
        !store_state_unfinished(record->state))
        code = chxa_writes_encode(record->writes, record->n_writes, &op->writes);
    op->writes_bytes = op->writes ? strlen(op->writes) : 0;
    if (code == 0)
        code = op_take_record(op, record, false);
    op_start(op, code);
}

void store_upgrade_end(struct store *store, store_result_cb *done, void *arg)
{
    struct store_op *op = op_new(store, STORE_OP_UPGRADE_END, done, arg);
    op_start(op, store->outdated ? CHXA_E_STORE_CONFLICT : 0);
}

/* ---- sinks ---- */

void store_sink_get(struct store *store, const char *sink, store_result_cb *done, void *arg)
{
    struct store_op *op = op_new(store, STORE_OP_SINK_GET, done, arg);
    op->sink = mem_strdup(sink);
    op_start(op, chxa_xid_valid(sink) ? 0 : CHXA_E_INVALID_REQUEST);
}

void store_sink_raise(struct store *store, const char *sink, const char *user, uint64_t epoch,
                      store_result_cb *done, void *arg)
{
    struct store_op *op = op_new(store, STORE_OP_SINK_RAISE, done, arg);
    op->sink = mem_strdup(sink);
    op->sink_user = mem_strdup(user);
    op->sink_epoch = epoch;
    op->sink_fence = true;
    op_start(op, chxa_xid_valid(sink) && epoch <= INT64_MAX ? 0 : CHXA_E_INVALID_REQUEST);
}

void store_sink_forget(struct store *store, const char *sink, const struct store_sink *seen,
                       store_result_cb *done, void *arg)
{
    struct store_op *op = op_new(store, STORE_OP_SINK_FORGET, done, arg);
    op->sink = mem_strdup(sink);
    op->seen = (struct store_sink){
        .epoch = seen->epoch, .begun = seen->begun, .forgotten_age_ms = seen->forgotten_age_ms};
    op->forget_age_ms = store_age_ms(store) + 1; /* 0 means not forgotten */
    op_start(op, chxa_xid_valid(sink) ? 0 : CHXA_E_INVALID_REQUEST);
}

/* ---- history, age: stored as epochs of sinks with reserved names (see chxa_xid_valid) ---- */

#define HISTORY_SINK "~history"
#define AGE_SINK     "~age"

static void counter_raise(struct store *store, const char *name, uint64_t value,
                          store_result_cb *done, void *arg)
{
    struct store_op *op = op_new(store, STORE_OP_SINK_RAISE, done, arg);
    op->is_counter = true;
    op->sink = mem_strdup(name);
    op->sink_epoch = value;
    op->sink_fence = true;
    op_start(op, 0);
}

void store_history_get(struct store *store, store_result_cb *done, void *arg)
{
    struct store_op *op = op_new(store, STORE_OP_SINK_GET, done, arg);
    op->is_counter = true;
    op->sink = mem_strdup(HISTORY_SINK);
    op_start(op, 0);
}

void store_history_raise(struct store *store, int64_t starts_ms, store_result_cb *done, void *arg)
{
    counter_raise(store, HISTORY_SINK, starts_ms > 0 ? (uint64_t)starts_ms : 0, done, arg);
}

uint64_t store_age_ms(const struct store *store)
{
    return store->age_ms + clock_monotonic_ms() - store->age_since_ms;
}

struct age_keep {
    struct store *store;
    store_result_cb *done;
    void *arg;
};

/* Adopts the stored age if it is higher: another node or an earlier process saved it. */
static void age_read(void *arg, const struct store_result *result)
{
    struct age_keep keep = *(struct age_keep *)arg;
    free(arg);
    if (result->code == 0 && (uint64_t)result->version > store_age_ms(keep.store)) {
        keep.store->age_ms = (uint64_t)result->version;
        keep.store->age_since_ms = clock_monotonic_ms();
    }
    keep.done(keep.arg, result);
}

void store_age_keep(struct store *store, store_result_cb *done, void *arg)
{
    struct age_keep *keep = mem_alloc(sizeof *keep);
    *keep = (struct age_keep){store, done, arg};
    counter_raise(store, AGE_SINK, store_age_ms(store), age_read, keep);
}

static void op_take_filter(struct store_op *op, const struct store_filter *filter)
{
    op->filter = *filter;
    op->filter.prefix = op->prefix = mem_strdup(filter->prefix);
    op->filter.owner = op->owner = mem_strdup(filter->owner);
    op->filter.sink = op->sink = mem_strdup(filter->sink);
    op->filter.user = op->user = mem_strdup(filter->user);
    op->filter.after = op->after = mem_strdup(filter->after);
    if (op->filter.limit == 0)
        op->filter.limit = 1;
    if (op->filter.limit > 1000)
        op->filter.limit = 1000;
}

void store_sinks(struct store *store, const char *prefix, const char *after, size_t limit,
                 store_result_cb *done, void *arg)
{
    struct store_op *op = op_new(store, STORE_OP_SINKS, done, arg);
    op_take_filter(op, &(struct store_filter){.prefix = prefix, .after = after, .limit = limit});
    op_start(op, after == NULL || chxa_xid_valid(after) ? 0 : CHXA_E_INVALID_REQUEST);
}

void store_sinks_forgotten(struct store *store, uint64_t before_age_ms, const char *after,
                           size_t limit, store_result_cb *done, void *arg)
{
    assert(before_age_ms > 0);
    struct store_op *op = op_new(store, STORE_OP_SINKS, done, arg);
    op_take_filter(op, &(struct store_filter){.finished_before_age_ms = before_age_ms,
                                              .after = after,
                                              .limit = limit});
    op_start(op, 0);
}

void store_list(struct store *store, const struct store_filter *filter, store_result_cb *done,
                void *arg)
{
    struct store_op *op = op_new(store, STORE_OP_LIST, done, arg);
    op_take_filter(op, filter);
    bool owner_ok = filter->owner == NULL || chxa_name_valid(filter->owner);
    op_start(op, owner_ok ? 0 : CHXA_E_INVALID_REQUEST);
}

void store_nodes(struct store *store, store_result_cb *done, void *arg)
{
    struct store_op *op = op_new(store, STORE_OP_NODES, done, arg);
    op_start(op, 0);
}

const struct store_node *store_directory(const struct store *store, size_t *ret_n)
{
    *ret_n = store->n_directory;
    return store->directory;
}

void store_publish(struct store *store, const char *addresses, store_result_cb *done, void *arg)
{
    struct store_op *op = op_new(store, STORE_OP_PUBLISH, done, arg);
    op->text = mem_strdup(addresses);
    op_start(op, is_sqlite(store->config) ? CHXA_E_INVALID_REQUEST : 0);
}

void store_retire(struct store *store, const char *node, store_result_cb *done, void *arg)
{
    struct store_op *op = op_new(store, STORE_OP_RETIRE, done, arg);
    op->owner = mem_strdup(node);
    op_start(op, is_sqlite(store->config) || !chxa_name_valid(node) ? CHXA_E_INVALID_REQUEST : 0);
}

/* ---- for the implementations ---- */

/* pattern: a name, or a prefix followed by "*", which no name contains. */
static bool sink_matches(const char *pattern, const char *name)
{
    size_t len = strlen(pattern);
    if (len && pattern[len - 1] == '*')
        return strncmp(pattern, name, len - 1) == 0;
    return strcmp(pattern, name) == 0;
}

bool store_filter_matches(const struct store_filter *filter, const struct chxa_record *record)
{
    if (!store_filter_wants(filter, record->xid))
        return false;
    if (filter->states && !(filter->states & (1u << record->state)))
        return false;
    if (filter->owner && strcmp(filter->owner, record->owner) != 0)
        return false;
    if (filter->sink && (record->sink == NULL || !sink_matches(filter->sink, record->sink)))
        return false;
    if (filter->user &&
        (record->user ? strcmp(filter->user, record->user) != 0 : chxa_record_is_claim(record)))
        return false;
    if (filter->skip_branches && record->parent)
        return false;
    if (filter->blocked && !record->blocked)
        return false;
    if (filter->checkpointed && !record->checkpointed)
        return false;
    if (filter->created_before_ms && record->created_ms >= filter->created_before_ms)
        return false;
    if (filter->finished_before_age_ms &&
        (store_state_unfinished(record->state) ||
         record->finished_age_ms < filter->finished_since_age_ms ||
         record->finished_age_ms >= filter->finished_before_age_ms))
        return false;
    return !filter->unfinished || store_state_unfinished(record->state);
}

/* Whatever its format or its damage, a sink's record is taken to have the sink's name in quotes. */
bool store_filter_misses(const struct store_filter *filter, const char *text, size_t text_bytes)
{
    if (filter->skip_unreadable || filter->sink == NULL)
        return !filter->skip_unreadable;
    int len = (int)strcspn(filter->sink, "*");
    char *quoted = mem_printf("\"%.*s%s", len, filter->sink, filter->sink[len] ? "" : "\"");
    bool names_it = memmem(text, text_bytes, quoted, strlen(quoted)) != NULL;
    free(quoted);
    return names_it;
}

void store_op_add_record(struct store_op *op, struct chxa_record *record)
{
    assert(op->ret.n_records < op->filter.limit);
    if (op->ret.records == NULL)
        op->ret.records = mem_array(op->filter.limit, sizeof *op->ret.records);
    op->ret.records[op->ret.n_records++] = *record;
    *record = (struct chxa_record){0};
}
