/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes in ZooKeeper: create, cas, abandon, remove, sink_raise, sink_forget. One multi decides
 * each change, and its operation 0 checks our epoch. A refused multi reports which operation
 * failed, and the *_sent functions interpret that.
 *
 * A record's index entries (store_zookeeper_index.c) come with it, move with the change that
 * finishes it, and go with it. Only a create or a claim can replace a finished record. It leaves
 * the entry in done/ to the list that meets it.
 */
#include "store/store_zookeeper.h"

#include "base/mem.h"
#include "record/record_summary.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define OP_EPOCH  0 /* the first operation of every multi */
#define OP_RECORD 1
#define OP_PIECE  2

/* ---- shared ---- */

/* Maps an impossible version to one that never matches; -1 would match any. */
static int32_t version_of(int64_t version)
{
    return version < 0 || version > INT32_MAX ? INT32_MAX : (int32_t)version;
}

struct zk_multi *zk_change_new(struct zk_run *run)
{
    struct zk_multi *multi = zk_multi_new();
    struct zk_store *zk = run->zk;
    for (size_t i = 0; i < ZK_INDEX_COUNT; i++)
        run->entries[i].op = 0;
    zk_multi_check(multi, zk_path(zk, "epochs", zk->base.config->node),
                   version_of((int64_t)zk->lock_epoch));
    return multi;
}

/* Adds the sink's operation and sends the multi. zk_sink_ready must have returned true. */
static void multi_send_with_sink(struct zk_run *run, struct zk_multi *multi,
                                 void (*done)(struct zk_call *call))
{
    struct zk_call *call = zk_call_new(run->zk, run, done);
    zk_sink_add(run, call, multi);
    zk_change_send(call, multi, true);
}

bool zk_change_ended(struct zk_run *run, const struct zk_call *call)
{
    run->sent = false;
    if (call->unsent || call->rc == ZK_OUT_OF_MEMORY) {
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE);
    } else if (zk_rc_unknown(call->rc)) {
        zk_run_finish(run, CHXA_E_STORE_UNKNOWN);
    } else if (call->rc != ZOK && call->failed == OP_EPOCH) {
        zk_run_finish(run, CHXA_E_STORE_CONFLICT);
        zk_fenced(run->zk, run->generation);
    } else {
        return zk_sink_refused(run, call);
    }
    return true;
}

static void again(struct zk_run *run, void (*start)(struct zk_run *run))
{
    if (!zk_run_gives_up(run))
        start(run);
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

static void create_sent(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (zk_change_ended(run, call) || zk_index_refused(run, call, zk_create))
        return;
    if (call->rc == ZOK) {
        run->op->ret.version = run->op->version ? run->op->version + 1 : 0;
        zk_run_finish(run, 0);
    } else if (call->failed == OP_RECORD && (call->rc == ZNODEEXISTS || call->rc == ZBADVERSION)) {
        zk_get_for(run, CHXA_E_STORE_CONFLICT, create_again);
    } else if (call->failed == OP_RECORD && run->op->version) {
        zk_run_finish(run, record_code(call->rc));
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
    struct zk_multi *multi = zk_change_new(run);
    char *path = zk_path_txn(run->zk, op->xid);
    if (op->version)
        zk_multi_set(multi, path, op->text, op->text_bytes, version_of(op->version));
    else
        zk_multi_create(multi, path, op->text, op->text_bytes, ZOO_PERSISTENT);
    zk_index_add(run, multi);
    multi_send_with_sink(run, multi, create_sent);
}

/* ---- cas ----
 * The same multi stores the writes in the record's child "writes". A request must stay below 1 MiB,
 * so large writes are first stored in pieces, one multi each. Pieces are ignored until "writes"
 * refers to them. Those of a failed attempt are overwritten, or removed with the record. A summary
 * replaces "writes", and is never large. */

static void cas_send(struct zk_run *run);

static void cas_done(struct zk_run *run)
{
    struct store_op *op = run->op;
    bool replaced_pieces = op->writes && run->sets_writes && run->stat.numChildren > 1;
    op->ret.version = op->version + (op->text != NULL);
    if (op->text)
        run->zk->written_zxid = run->stat.mzxid;
    if (op->old_writes || replaced_pieces)
        zk_sweep(run->zk, op->xid, version_of(op->ret.version), run->piece > 0);
    if (!store_state_unfinished(op->state))
        zk_sweep_load(run->zk, op->sink);
    zk_run_finish(run, 0);
}

/* Returns how many of the claims that are left fit into one multi. */
static size_t next_claims(const struct zk_run *run)
{
    size_t n = 0, bytes = 0;
    while (run->n_claimed + n < run->op->n_claims && n < ZK_CLAIMS_MAX && bytes < ZK_CLAIMS_BYTES)
        bytes += run->op->claims[run->n_claimed + n++].text_bytes;
    return n;
}

/* True if the multi has failed at a claim, or at its entry in the index. `send` repeats it. */
static bool claim_refused(struct zk_run *run, const struct zk_call *call,
                          void (*send)(struct zk_run *run))
{
    int place = call->failed - run->claims_op;
    if (call->rc == ZOK || place < 0 || (size_t)place >= 2 * next_claims(run))
        return false;
    bool is_taken = call->rc == ZNODEEXISTS || call->rc == ZBADVERSION || call->rc == ZNONODE;
    if (place % 2 && call->rc == ZNONODE)
        zk_index_make_folder(run, call, send);
    else
        zk_run_finish(run, is_taken ? CHXA_E_WRITE_ID_REUSED : CHXA_E_STORE_UNAVAILABLE);
    return true;
}

static void cas_sent(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (zk_change_ended(run, call) || zk_index_refused(run, call, cas_send) ||
        claim_refused(run, call, cas_send))
        return;
    if (call->rc == ZOK) {
        cas_done(run);
    } else if (run->serial_op && call->failed == run->serial_op) {
        zk_run_finish(run, call->rc == ZBADVERSION ? CHXA_E_BUSY : CHXA_E_STORE_UNAVAILABLE);
    } else if (run->writes_op && call->failed == run->writes_op &&
               (call->rc == ZNONODE || (call->rc == ZNODEEXISTS && run->op->old_writes))) {
        run->sets_writes = !run->sets_writes;
        again(run, cas_send);
    } else {
        zk_run_finish(run, record_code(call->rc));
    }
}

static void multi_put_writes(struct zk_run *run, struct zk_multi *multi)
{
    const struct store_op *op = run->op;
    char *path = zk_path_child(run->zk, op->xid, ZK_WRITES);
    const char *text = run->piece ? run->pieces : op->writes;
    run->writes_op = multi->n_ops;
    if (run->sets_writes)
        zk_multi_set(multi, path, text, strlen(text), -1);
    else
        zk_multi_create(multi, path, text, strlen(text), ZOO_PERSISTENT);
}

static void multi_put_claims(struct zk_run *run, struct zk_multi *multi)
{
    run->claims_op = multi->n_ops;
    for (size_t i = 0, n = next_claims(run); i < n; i++) {
        const struct store_op *claim = &run->op->claims[run->n_claimed + i];
        char *path = zk_path_txn(run->zk, claim->xid);
        if (claim->kind == STORE_OP_CAS)
            zk_multi_set(multi, path, claim->text, claim->text_bytes, version_of(claim->version));
        else
            zk_multi_create(multi, path, claim->text, claim->text_bytes, ZOO_PERSISTENT);
        zk_index_add_claim(run, multi, claim);
    }
}

static void cas_send(struct zk_run *run)
{
    struct store_op *op = run->op;
    if (!zk_sink_ready(run, cas_send))
        return;
    struct zk_multi *multi = zk_change_new(run);
    char *path = zk_path_txn(run->zk, op->xid);
    bool finishes = op->kind == STORE_OP_CAS && !store_state_unfinished(op->state);
    if (op->text) {
        zk_multi_set(multi, path, op->text, op->text_bytes, version_of(op->version));
        multi->ops[OP_RECORD].set_op.stat = &run->stat;
    } else {
        zk_multi_check(multi, path, version_of(op->version));
    }
    if (op->serial) {
        run->serial_op = multi->n_ops;
        zk_multi_set(multi, zk_path_top(run->zk, "open"), op->removals, strlen(op->removals),
                     version_of(op->serial - 1));
    }
    if (finishes)
        zk_index_drop(run, multi, true);
    if (finishes || op->kind == STORE_OP_UPGRADE)
        zk_index_add(run, multi);
    if (op->writes)
        multi_put_writes(run, multi);
    multi_put_claims(run, multi);
    multi_send_with_sink(run, multi, cas_sent);
}

static struct zk_multi *multi_with_record(struct zk_run *run)
{
    struct zk_multi *multi = zk_change_new(run);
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
    } else if (zk_change_ended(run, call)) {
        return;
    } else if (call->failed == OP_PIECE && (call->rc == ZNODEEXISTS || call->rc == ZNONODE)) {
        run->sets_piece = !run->sets_piece;
        again(run, piece_send);
    } else if (call->rc != ZOK) {
        zk_run_finish(run, record_code(call->rc));
    } else if (++run->piece * ZK_PIECE_BYTES < run->op->writes_bytes) {
        piece_send(run);
    } else {
        snprintf(run->pieces, sizeof run->pieces, ZK_PIECES "%zu", run->op->writes_bytes);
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

static void claims_sent(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (!call->unsent && zk_rc_unknown(call->rc)) {
        zk_run_finish(run, CHXA_E_STORE_UNAVAILABLE); /* the record is unchanged */
    } else if (zk_change_ended(run, call) || claim_refused(run, call, zk_cas)) {
        return;
    } else if (call->rc != ZOK) {
        zk_run_finish(run, record_code(call->rc));
    } else {
        run->n_claimed += next_claims(run);
        zk_cas(run);
    }
}

/* Sends first what does not fit into the record's multi: claims, and then pieces of the writes. */
void zk_cas(struct zk_run *run)
{
    const struct store_op *op = run->op;
    if (run->n_claimed + next_claims(run) < op->n_claims) {
        struct zk_multi *multi = multi_with_record(run);
        multi_put_claims(run, multi);
        zk_change_send(zk_call_new(run->zk, run, claims_sent), multi, false);
        return;
    }
    bool is_summary = op->writes && chxa_summary_is(op->writes);
    run->sets_writes = is_summary && !op->old_writes;
    if (op->writes && !is_summary && op->text_bytes + op->writes_bytes > ZK_PIECE_BYTES)
        piece_send(run);
    else
        cas_send(run);
}

/* ---- abandon ----
 * A cas that also creates and deletes the owner's lock, to prove that nobody holds it. It also sets
 * the owner's epoch znode, which raises the epoch, and its `about`, so that this does not look like
 * the start of a node of 0.1.0. Both keep their data. */

#define OP_LOCK        2
#define OP_OWNER_EPOCH 4
#define OP_OWNER_ABOUT 5

static void abandon_sent(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (zk_change_ended(run, call) || zk_index_refused(run, call, zk_abandon))
        return;
    if (call->rc == ZOK) {
        run->op->ret.version = run->op->version + 1;
        zk_run_finish(run, 0);
    } else if (call->failed == OP_LOCK && call->rc == ZNODEEXISTS) {
        zk_run_finish(run, CHXA_E_OWNER_ALIVE);
    } else if (call->failed == OP_OWNER_EPOCH || call->failed == OP_OWNER_ABOUT) {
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
    struct zk_multi *multi = zk_change_new(run);
    zk_multi_set(multi, zk_path_txn(zk, op->xid), op->text, op->text_bytes,
                 version_of(op->version));
    zk_multi_create(multi, zk_path(zk, "nodes", op->owner), "{}", 2, ZOO_EPHEMERAL);
    zk_multi_delete(multi, zk_path(zk, "nodes", op->owner), -1);
    char *epoch = zk_path(zk, "epochs", op->owner);
    if (run->owner_epoch < 0)
        zk_multi_create(multi, epoch, "", 0, ZOO_PERSISTENT);
    else
        zk_multi_set(multi, epoch, run->owner_url, strlen(run->owner_url), run->owner_epoch);
    if (run->owner_about)
        zk_multi_set(multi, zk_path(zk, "about", op->owner), run->owner_about,
                     strlen(run->owner_about), run->about_version);
    else
        zk_multi_create(multi, zk_path(zk, "about", op->owner), "{}", 2, ZOO_PERSISTENT);
    if (!store_state_unfinished(op->state)) {
        zk_index_drop(run, multi, true);
        zk_index_add(run, multi);
    }
    multi_send_with_sink(run, multi, abandon_sent);
}

static void abandon_about_read(struct zk_call *call)
{
    /* If that is wrong, the multi says so. */
    mem_replace(&call->run->owner_about, call->rc == ZOK ? call->data : NULL);
    call->run->about_version = call->version;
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
    zk_call_get(zk_call_new(run->zk, run, abandon_about_read),
                zk_path(run->zk, "about", run->op->owner));
    zk_call_get(zk_call_new(run->zk, run, abandon_epoch_read),
                zk_path(run->zk, "epochs", run->op->owner));
}

/* ---- remove ----
 * Reads the record, lists its children, then deletes the children and the record. */

static void remove_sent(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (zk_change_ended(run, call) || zk_index_refused(run, call, zk_remove))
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

static void children_removed(struct zk_call *call)
{
    if (call->rc == ZOK)
        zk_remove(call->run);
    else
        remove_sent(call);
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
    for (size_t i = 0; i < call->n_names && i < ZK_CHILDREN_MAX; i++)
        zk_multi_delete(multi, zk_path_child(run->zk, op->xid, call->names[i]), -1);
    if (call->n_names > ZK_CHILDREN_MAX) { /* only 8f42924 made so many */
        zk_change_send(zk_call_new(run->zk, run, children_removed), multi, false);
        return;
    }
    zk_multi_delete(multi, zk_path_txn(run->zk, op->xid), version_of(op->version));
    zk_index_drop(run, multi, store_state_unfinished(op->state));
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
    op->finished_age_ms = call->record.finished_age_ms;
    op->checkpointed = call->record.checkpointed;
    mem_replace(&op->owner, call->record.owner);
    mem_replace(&op->sink, call->record.sink);
    zk_call_children(zk_call_new(run->zk, run, remove_listed), zk_path_txn(run->zk, op->xid));
}

void zk_remove(struct zk_run *run)
{
    struct zk_call *call = zk_call_new(run->zk, run, remove_looked);
    call->want = ZK_WANT_RECORD;
    zk_run_sync(run);
    zk_call_get(call, zk_path_txn(run->zk, run->op->xid));
}

/* ---- sink_raise, sink_forget ---- */

static void sink_sent(struct zk_call *call)
{
    struct zk_run *run = call->run;
    if (zk_change_ended(run, call))
        return;
    if (call->rc == ZOK && run->op->kind == STORE_OP_SINK_FORGET)
        zk_sweep_one(run->zk, zk_path(run->zk, "by-sink", run->op->sink));
    zk_run_finish(run, call->rc == ZOK ? 0 : CHXA_E_STORE_UNAVAILABLE);
}

void zk_sink_change(struct zk_run *run)
{
    if (zk_sink_ready(run, zk_sink_change))
        multi_send_with_sink(run, zk_change_new(run), sink_sent);
}
