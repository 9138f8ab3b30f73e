/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes in ZooKeeper: create, cas, abandon, remove, sink_raise, sink_forget. One multi decides
 * each change, and its operation 0 checks our epoch. A refused multi reports which operation
 * failed, and the *_sent functions interpret that.
 *
 * An entry in the index of unfinished records is created with its record. It is deleted by the
 * change that finishes or removes the record. A finished record never becomes unfinished again.
 */
#include "store/store_zookeeper.h"

#include "base/mem.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define OP_EPOCH  0 /* the first operation of every multi */
#define OP_RECORD 1
#define OP_INDEX  2 /* in a create */
#define OP_PIECE  2

/* ---- shared ---- */

/* Maps an impossible version to one that never matches; -1 would match any. */
static int32_t version_of(int64_t version)
{
    return version < 0 || version > INT32_MAX ? INT32_MAX : (int32_t)version;
}

static struct zk_multi *multi_new(struct zk_run *run)
{
    struct zk_multi *multi = zk_multi_new();
    struct zk_store *zk = run->zk;
    zk_multi_check(multi, zk_path(zk, "epochs", zk->base.config->node),
                   version_of((int64_t)zk->lock_epoch));
    return multi;
}

/* Deletes the index entry, for a change that finishes or removes the record. */
static void multi_end_index(struct zk_run *run, struct zk_multi *multi)
{
    run->index_op = run->indexed ? 0 : multi->n_ops;
    if (run->index_op)
        zk_multi_delete(multi, zk_path_open(run->zk, run->op->owner, run->op->xid), -1);
}

/* Adds the sink's operation and sends the multi. zk_sink_ready must have returned true. */
static void multi_send_with_sink(struct zk_run *run, struct zk_multi *multi,
                                 void (*done)(struct zk_call *call))
{
    struct zk_call *call = zk_call_new(run->zk, run, done);
    zk_sink_add(run, call, multi);
    zk_change_send(call, multi, true);
}

/* Returns true if the run has ended (answer lost, never sent, or fenced), or is retrying because
 * its sink changed. Otherwise the outcome is known, and the caller handles it. */
static bool multi_ended(struct zk_run *run, const struct zk_call *call)
{
    run->sent = false;
    if (call->unsent)
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
    else if (zk_rc_unknown(call->rc))
        zk_run_finish(run, CHXA_E_STORE_UNKNOWN);
    else if (call->rc != ZOK && call->failed == OP_EPOCH)
        zk_run_finish(run, CHXA_E_STORE_CONFLICT);
    else
        return zk_sink_refused(run, call);
    if (!call->unsent && call->rc != ZOK && call->failed == OP_EPOCH && !zk_rc_unknown(call->rc))
        zk_fenced(run->zk, run->generation);
    return true;
}

static void again(struct zk_run *run, void (*start)(struct zk_run *run))
{
    if (!zk_run_gives_up(run))
        start(run);
}

/* If the record was already finished and has no index entry, retries without it and returns
 * true. */
static bool index_refused(struct zk_run *run, const struct zk_call *call,
                          void (*start)(struct zk_run *run))
{
    if (call->rc != ZNONODE || run->index_op == 0 || call->failed != run->index_op)
        return false;
    run->indexed = true;
    again(run, start);
    return true;
}

/* Maps a refused check or set of the record to our error code. */
static int record_code(int rc)
{
    switch (rc) {
    case ZNONODE:
        return CHXA_E_TXN_NOT_FOUND;
    case ZBADVERSION:
        return CHXA_E_STORE_CONFLICT;
    default:
        return CHXA_E_STORE_UNAVAILABLE; /* refused by the server: not done */
    }
}

/* ---- create ---- */

static void create_again(struct zk_run *run)
{
    again(run, zk_create);
}

static void owner_folder_made(struct zk_call *call)
{
    if (call->rc != ZOK && call->rc != ZNODEEXISTS)
        zk_run_finish(call->run, CHXA_E_STORE_UNAVAILABLE);
    else
        create_again(call->run);
}

static void create_sent(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (multi_ended(run, call))
        return;
    if (call->rc == ZOK) {
        run->op->ret.version = 0;
        zk_run_finish(run, 0);
    } else if (call->failed == OP_RECORD && call->rc == ZNODEEXISTS) {
        zk_get_for(run, CHXA_E_STORE_CONFLICT, create_again);
    } else if (call->failed == OP_INDEX && call->rc == ZNONODE) { /* no index folder yet */
        zk_call_create(zk_call_new(run->zk, run, owner_folder_made),
                       zk_path(run->zk, "open", run->op->owner), "");
    } else if (call->failed == OP_INDEX && call->rc == ZNODEEXISTS) {
        run->indexed = true; /* reuse the leftover index entry */
        create_again(run);
    } else {
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
    }
}

void zk_create(struct zk_run *run)
{
    struct store_op *op = run->op;
    if (!zk_sink_ready(run, zk_create))
        return;
    zk_sink_number(run);
    struct zk_multi *multi = multi_new(run);
    zk_multi_create(multi, zk_path_txn(run->zk, op->xid), op->text, op->text_bytes, ZOO_PERSISTENT);
    if (store_state_unfinished(op->state) && !run->indexed)
        zk_multi_create(multi, zk_path_open(run->zk, op->owner, op->xid), "", 0, ZOO_PERSISTENT);
    multi_send_with_sink(run, multi, create_sent);
}

/* ---- cas ----
 * The same multi stores the writes in the record's child "writes". A request must stay below 1 MiB,
 * so large writes are first stored in pieces, one multi each. Pieces are ignored until "writes"
 * refers to them. Those of a failed attempt are overwritten, or removed with the record. */

static void cas_send(struct zk_run *run);

static void cas_sent(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (multi_ended(run, call) || index_refused(run, call, cas_send))
        return;
    if (call->rc == ZOK)
        run->op->ret.version = run->op->version + 1;
    zk_run_finish(run, call->rc == ZOK ? 0 : record_code(call->rc));
}

static void cas_send(struct zk_run *run)
{
    struct store_op *op = run->op;
    if (!zk_sink_ready(run, cas_send))
        return;
    struct zk_multi *multi = multi_new(run);
    zk_multi_set(multi, zk_path_txn(run->zk, op->xid), op->text, op->text_bytes,
                 version_of(op->version));
    if (!store_state_unfinished(op->state))
        multi_end_index(run, multi);
    if (op->writes)
        zk_multi_create(multi, zk_path_child(run->zk, op->xid, ZK_WRITES),
                        run->piece ? run->pieces : op->writes,
                        run->piece ? strlen(run->pieces) : op->writes_bytes, ZOO_PERSISTENT);
    multi_send_with_sink(run, multi, cas_sent);
}

static struct zk_multi *multi_with_record(struct zk_run *run)
{
    struct zk_multi *multi = multi_new(run);
    zk_multi_check(multi, zk_path_txn(run->zk, run->op->xid), version_of(run->op->version));
    return multi;
}

static void piece_send(struct zk_run *run);

static void piece_sent(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (!call->unsent && zk_rc_unknown(call->rc)) {
        /* a piece alone has no effect: not done */
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
    } else if (multi_ended(run, call)) {
        return;
    } else if (call->failed == OP_PIECE && (call->rc == ZNODEEXISTS || call->rc == ZNONODE)) {
        run->sets_piece = !run->sets_piece;
        again(run, piece_send);
    } else if (call->rc != ZOK) {
        zk_run_finish(run, record_code(call->rc));
    } else if (++run->piece * ZK_PIECE_BYTES < run->op->writes_bytes) {
        piece_send(run);
    } else {
        snprintf(run->pieces, sizeof run->pieces, "pieces:%zu", run->op->writes_bytes);
        cas_send(run);
    }
}

static void piece_send(struct zk_run *run)
{
    struct store_op *op = run->op;
    const char *piece = op->writes + run->piece * ZK_PIECE_BYTES;
    size_t len = strnlen(piece, ZK_PIECE_BYTES);
    struct zk_multi *multi = multi_with_record(run);
    char *path = zk_path_piece(run->zk, op->xid, run->piece);
    if (run->sets_piece)
        zk_multi_set(multi, path, piece, len, -1);
    else
        zk_multi_create(multi, path, piece, len, ZOO_PERSISTENT);
    zk_change_send(zk_call_new(run->zk, run, piece_sent), multi, false);
}

void zk_cas(struct zk_run *run)
{
    const struct store_op *op = run->op;
    if (op->writes && op->text_bytes + op->writes_bytes > ZK_PIECE_BYTES)
        piece_send(run);
    else
        cas_send(run);
}

/* ---- abandon ----
 * A cas that also creates and deletes the owner's lock, to prove that nobody holds it. It also sets
 * the owner's epoch znode, which raises the epoch. */

#define OP_LOCK        2
#define OP_OWNER_EPOCH 4

static void abandon_sent(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (multi_ended(run, call) || index_refused(run, call, zk_abandon))
        return;
    if (call->rc == ZOK) {
        run->op->ret.version = run->op->version + 1;
        zk_run_finish(run, 0);
    } else if (call->failed == OP_LOCK && call->rc == ZNODEEXISTS) {
        zk_run_finish(run, CHXA_E_OWNER_ALIVE);
    } else if (call->failed == OP_OWNER_EPOCH) {
        again(run, zk_abandon); /* the epoch changed after we read it */
    } else {
        zk_run_finish(run, record_code(call->rc));
    }
}

static void abandon_send(struct zk_run *run)
{
    struct store_op *op = run->op;
    struct zk_store *zk = run->zk;
    if (!zk_sink_ready(run, abandon_send))
        return;
    struct zk_multi *multi = multi_new(run);
    zk_multi_set(multi, zk_path_txn(zk, op->xid), op->text, op->text_bytes,
                 version_of(op->version));
    zk_multi_create(multi, zk_path(zk, "nodes", op->owner), "{}", 2, ZOO_EPHEMERAL);
    zk_multi_delete(multi, zk_path(zk, "nodes", op->owner), -1);
    char *epoch = zk_path(zk, "epochs", op->owner);
    if (run->owner_epoch < 0)
        zk_multi_create(multi, epoch, "", 0, ZOO_PERSISTENT);
    else
        zk_multi_set(multi, epoch, run->owner_url, strlen(run->owner_url), run->owner_epoch);
    multi_end_index(run, multi);
    multi_send_with_sink(run, multi, abandon_sent);
}

static void abandon_epoch_read(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (call->rc != ZOK && call->rc != ZNONODE) {
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
        return;
    }
    run->owner_epoch = call->rc == ZOK ? call->version : -1;
    mem_replace(&run->owner_url, call->rc == ZOK ? call->data : NULL);
    abandon_send(run);
}

void zk_abandon(struct zk_run *run)
{
    zk_call_get(zk_call_new(run->zk, run, abandon_epoch_read),
                zk_path(run->zk, "epochs", run->op->owner));
}

/* ---- remove ----
 * Reads the record, lists its children, then deletes the children and the record. */

static void remove_sent(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (multi_ended(run, call) || index_refused(run, call, zk_remove))
        return;
    if (call->rc == ZOK) {
        run->op->ret.version = run->op->version;
        zk_run_finish(run, 0);
    } else if (call->failed == OP_RECORD) {
        zk_run_finish(run, record_code(call->rc));
    } else if (call->rc == ZNONODE || call->rc == ZNOTEMPTY || call->rc == ZBADVERSION) {
        again(run, zk_remove); /* the record changed after we read it */
    } else {
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
    }
}

static void remove_listed(struct zk_call *call)
{
    struct zk_run *run = call->run;
    struct store_op *op = run->op;
    if (call->rc != ZOK) {
        zk_run_finish(run, call->rc == ZNONODE ? CHXA_E_TXN_NOT_FOUND : CHXA_E_STORE_UNAVAILABLE);
        return;
    }
    struct zk_multi *multi = multi_with_record(run);
    for (size_t i = 0; i < call->n_names && i < ZK_CHILDREN_MAX; i++) /* we never create more */
        zk_multi_delete(multi, zk_path_child(run->zk, op->xid, call->names[i]), -1);
    zk_multi_delete(multi, zk_path_txn(run->zk, op->xid), version_of(op->version));
    if (store_state_unfinished(op->state))
        multi_end_index(run, multi);
    zk_change_send(zk_call_new(run->zk, run, remove_sent), multi, true);
}

static void remove_looked(struct zk_call *call)
{
    struct zk_run *run = call->run;
    struct store_op *op = run->op;
    if (call->rc != ZOK) {
        zk_run_finish(run, call->rc == ZNONODE ? CHXA_E_TXN_NOT_FOUND : CHXA_E_STORE_UNAVAILABLE);
        return;
    }
    int code = call->version != version_of(op->version) ? CHXA_E_STORE_CONFLICT : call->decoded;
    if (code) {
        zk_run_finish(run, code);
        return;
    }
    op->state = call->record.state;
    mem_replace(&op->owner, call->record.owner);
    zk_call_children(zk_call_new(run->zk, run, remove_listed), zk_path_txn(run->zk, op->xid));
}

void zk_remove(struct zk_run *run)
{
    struct zk_call *call = zk_call_new(run->zk, run, remove_looked);
    call->want = ZK_WANT_RECORD;
    zk_call_get(call, zk_path_txn(run->zk, run->op->xid));
}

/* ---- sink_raise, sink_forget ---- */

static void sink_sent(struct zk_call *call)
{
    if (!multi_ended(call->run, call))
        zk_run_finish(call->run, call->rc == ZOK ? 0 : CHXA_E_STORE_UNAVAILABLE);
}

void zk_sink_change(struct zk_run *run)
{
    if (zk_sink_ready(run, zk_sink_change))
        multi_send_with_sink(run, multi_new(run), sink_sent);
}
