/* SPDX-License-Identifier: Apache-2.0
 *
 * Write: one all-or-nothing INSERT in an Initialized transaction.
 *
 * After a crash      recovery finds
 *   before "link"    rows in a scratch table only, which is dropped at startup.
 *   before "record"  staged parts that no write lists. They are removed with the folder.
 *   after "record"   the whole write in the journal. After a power cut, it rolls back.
 *
 * Only the first write changes the store: it sets has_writes before anything is staged. If the
 * journal later goes missing (a lost disk, a manual cleanup), we know that writes were lost, and do
 * not mistake the transaction for an empty one.
 *
 * If the table has materialized views, the INSERT goes into a mirror (scratch/mirror.h) of the table and
 * the views' targets. Each table's parts are staged separately, and recorded in one journal line.
 *
 * If one of these tables is Distributed, its copy is an outbox. Its parts are not staged, but
 * forwarded to their shards (write_forward.h). Each of those shares is a write again, and the
 * journal's line names them all. A crash before that line leaves shares that the prepare drops.
 *
 * With `batch`, a small body is buffered and joined with others (batch.h). A body that is too large
 * or cannot be joined waits for the batches that it meets, then runs as its own INSERT.
 *
 * The body is streamed: coord_write_data passes it to the upload, and `flow` pauses the client
 * while the upload's buffer is full. We must detect a truncated body ourselves, because ClickHouse
 * answers 200 to it.
 */
#include "op/shards/branch.h"
#include "op/shards/share_take.h"
#include "op/shards/turn.h"
#include "op/shards/write_forward.h"
#include "op/txn/txn.h"
#include "op/txn/write_count.h"
#include "op/txn/write_limits.h"
#include "op/write/batch.h"
#include "op/write/write_settings.h"
#include "op/write/write_values.h"

#include "base/budget.h"
#include "base/buf.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "ch/ch_ask.h"
#include "scratch/mirror.h"
#include "scratch/outbox.h"
#include "sql/insert_head.h"
#include "sql/table_engine.h"
#include "tables/insert_quorum.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

struct coord_write {
    struct op op;
    TAILQ_ENTRY(coord_write) link; /* in txn->writes while it counts as in flight */
    coord_cb *done;
    void *arg;
    void (*flow)(void *arg, bool want);
    /* what the client asked for */
    char *query, *write_id, *client_database;
    bool names_epoch; /* the client gave an epoch: the next two fields apply */
    char *sink;       /* or NULL: the transaction's */
    uint64_t epoch;
    uint64_t body_bytes_told; /* declared by the client; 0: unknown */
    bool skip_views, is_trial;
    struct ch_param *settings; /* after "profile", also those of the caller's profile */
    size_t n_settings;
    struct insert_head head;
    struct access_caller *caller; /* a counted reference; NULL: the node itself */
    struct coord_share share;     /* its view is owned */
    /* progress */
    bool batches;     /* it is the INSERT of a batch */
    bool may_batch;   /* its statement, settings and tables allow batching */
    bool collects;    /* its body is kept in `kept`, to be batched */
    bool batched;     /* a batch has taken the body */
    struct buf kept;  /* body bytes buffered until their destination is known */
    size_t kept_held; /* bytes charged to the memory budget */
    uint64_t behind;  /* it waits for earlier batches up to this one; 0: not yet known */
    struct batch_item item;
    struct error abort; /* code: the body will not come, or the transaction is being rolled back */
    struct txn_target *target;
    struct view_graph *seen;  /* a counted reference: the definitions that it goes by */
    bool is_outdated;         /* one of them may have changed since it was loaded */
    unsigned n_aliases;       /* that it has followed to its target */
    struct view_graph *graph; /* a counted reference: the target and its views' targets */
    struct scratch *scratch;  /* a scratch table for each of them */
    bool retire;              /* the scratch tables' contents are unknown: do not reuse them */
    char *query_id;           /* of the INSERT */
    struct ch_request *upload;
    struct write_values *values; /* guards the uploaded rows; or NULL */
    bool body_ended, held_back;
    bool is_over; /* already failed; now checking whether the writer is fenced */
    struct hash *hash;
    struct hash *as_sent;     /* of the encoded body, only if it repeats a write of 8f42924 */
    bool is_encoded;          /* as_sent has been fed */
    struct chxa_write write;  /* what will be recorded */
    struct chxa_write *views; /* the same for the views' targets: graph->tables[1…] */
    bool replaying;           /* the write_id is known: only compare */
    bool recording;           /* it has passed the limits, and counts against them */
    uint64_t rows_written;    /* as ClickHouse says; or WRITE_COUNT_UNKNOWN */
    struct write_count rows_read;
    struct forward *forward; /* NULL: the graph has no outbox */
    struct turn turn;        /* for the outboxes */
    bool unready;            /* a shard may refuse its rows, so it is not batched */
};

static op_step_run write_fence, write_admit, write_compare, write_access, write_target, write_views,
    write_profile, write_quorum, write_shards, write_batch, write_journal, write_announce,
    write_turn, write_scratch, write_insert, write_link, write_forward, write_record;

static const struct op_step write_steps[] = {
    {"fence", write_fence},       /* (with an epoch: check that it is still the sink's newest) */
    {"admit", write_admit},       /* check that the transaction is ours and accepts writes */
    {"compare", write_compare},   /* (known write_id: check that statement and body are the same) */
    {"access", write_access},     /* check that the caller may insert into the table */
    {"target", write_target},     /* load the table's definition, unless it is as last seen */
    {"views", write_views},       /* (load its materialized views and their targets) */
    {"profile", write_profile},   /* (add the settings of the caller's profile) */
    {"quorum", write_quorum},     /* (replicated: find the quorum, check that it can be reached) */
    {"shards", write_shards},     /* (outbox: check the settings; for a batch, the members) */
    {"batch", write_batch},       /* (with `batch`: join a small write with others) */
    {"journal", write_journal},   /* (first write: create the transaction's journal) */
    {"announce", write_announce}, /* (first write: set has_writes in the store) */
    {"root", root_announce},      /* (outbox: store the token that names shares and branches) */
    {"turn", write_turn},         /* (outbox: wait until scratch tables are left for its shares) */
    {"scratch", write_scratch},   /* borrow empty copies of the table and its views' targets */
    {"insert", write_insert},     /* stream the body into the copy */
    {"link", write_link},         /* hard-link the new parts into the staging area */
    {"forward", write_forward},   /* (outbox: send each shard its rows) */
    {"record", write_record},     /* append a line to the journal: now the write exists */
};

OP_KIND(write);

/* ---- called by the HTTP layer ---- */

struct coord_write *coord_write_start(struct coord *coord, const struct coord_write_params *params,
                                      coord_cb *done, void *arg)
{
    struct coord_write *write = mem_alloc(sizeof *write);
    write->done = done;
    write->arg = arg;
    write->flow = params->flow;
    write->query = mem_strdup(params->query);
    write->write_id = params->write_id ? mem_strdup(params->write_id) : coord_op_id(coord);
    write->client_database = mem_strdup(params->database);
    if (params->writer) {
        write->names_epoch = true;
        write->sink = mem_strdup(params->writer->sink);
        write->epoch = params->writer->epoch;
    }
    write->body_bytes_told = params->body_bytes;
    write->skip_views = params->skip_views;
    write->caller = access_hold(params->caller);
    write->batches = params->batches;
    write->share = params->share;
    write->share.view = mem_strdup(params->share.view);
    write->is_trial = params->is_trial;
    write->settings = ch_params_copy(params->settings, params->n_settings);
    write->n_settings = params->n_settings;
    write->hash = hash_new_fingerprint(NULL);
    write->op.xid = mem_strdup(params->xid);
    op_start(&write->op, &write_kind, coord, NULL, write->names_epoch ? NULL : write_admit);
    return write;
}

static void hold_back(struct coord_write *write, bool hold)
{
    if (write->held_back == hold)
        return;
    write->held_back = hold;
    write->flow(write->arg, !hold);
}

/* Resumes the step that waits for the body, on a later turn. */
static void go_on(struct coord_write *write)
{
    op_retry(&write->op, NULL, 0);
}

bool coord_write_needs_body(const struct coord_write *write)
{
    const struct insert_head *head = &write->head;
    const char *rest = write->query + head->data_begin;
    return head->source != INSERT_SELECT && rest[strspn(rest, " \t\r\n")] == '\0';
}

static void drop_kept(struct coord_write *write)
{
    buf_clear(&write->kept);
    budget_hold(write->op.coord->memory, &write->kept_held, 0);
}

/* Appends to `kept`. Returns false if the body is now too large to batch, or memory is short. */
static bool keep(struct coord_write *write, const void *data, size_t len)
{
    const struct coord *coord = write->op.coord;
    /* Buffered bodies must leave enough memory for their INSERT to start. */
    size_t left = coord->memory ? coord->memory->bytes_max / 2 : 0;
    bool fits = write->kept.len + len <= coord->config->batch_body_bytes_max &&
                budget_take_leaving(coord->memory, len, left);
    if (!fits) /* the data is already here, and will be uploaded soon */
        budget_take_anyway(coord->memory, len);
    write->kept_held += len;
    buf_append(&write->kept, data, len);
    return fits;
}

/* Returns false if the upload's buffer is full. */
static bool upload(struct coord_write *write, const void *data, size_t len, bool is_last)
{
    if (write->abort.code)
        return true;
    if (write->values && write_values_put(write->values, &data, &len, is_last, &write->abort)) {
        ch_request_cancel(write->upload);
        return true;
    }
    bool has_room = len == 0 || ch_upload_write(write->upload, data, len);
    if (is_last)
        ch_upload_end(write->upload);
    return has_room;
}

void coord_write_data(struct coord_write *write, const void *data, size_t len)
{
    if (write->abort.code || write->op.over)
        return;
    hash_update(write->hash, data, len);
    write->write.body_bytes += len;
    if (write->collects || (write->kept.len && write->upload == NULL)) {
        if (!keep(write, data, len) && write->collects) {
            write->collects = false;
            hold_back(write, true);
            go_on(write);
        }
        return;
    }
    if (write->replaying || write->upload == NULL)
        return;
    if (write->head.source == INSERT_SELECT) {
        coord_write_fail(write, CHXA_E_INVALID_REQUEST, "an INSERT … SELECT takes no body");
        return;
    }
    if (!upload(write, data, len, false))
        hold_back(write, true);
}

void coord_write_encoded(struct coord_write *write, const void *data, size_t len)
{
    if (write->as_sent == NULL)
        return;
    write->is_encoded = true;
    hash_update(write->as_sent, data, len);
}

void coord_write_end(struct coord_write *write)
{
    if (write->abort.code || write->op.over)
        return;
    write->body_ended = true;
    if (write->replaying || write->collects)
        go_on(write);
    else if (write->upload)
        upload(write, "", 0, true);
}

void coord_write_fail(struct coord_write *write, int code, const char *message)
{
    if (write->abort.code || write->body_ended || write->op.over)
        return;
    error_set(&write->abort, code, "%s", message);
    if (write->upload)
        ch_request_cancel(write->upload);
    else if (write->replaying || write->collects)
        go_on(write);
}

void write_note_batch(struct coord_write *write, size_t n_writes, uint64_t partitions_max)
{
    if (write->forward)
        forward_note_batch(write->forward, n_writes, partitions_max);
}

void write_cancel(struct coord_write *write, int code, const char *message)
{
    coord_write_fail(write, code, message);
    if (write->forward == NULL)
        return;
    if (write->abort.code == 0)
        error_set(&write->abort, code, "%s", message);
    if (write->turn.line && !write->turn.held)
        op_wake(&write->op);
    forward_cancel(write->forward);
}

void write_cancel_all(struct txn *txn)
{
    struct coord_write *write;
    TAILQ_FOREACH (write, &txn->writes, link)
        write_cancel(write, CHXA_E_WRONG_STATE, "the transaction is being rolled back");
}

void write_cancel_unlisted(struct txn *txn)
{
    struct coord_write *write;
    TAILQ_FOREACH (write, &txn->writes, link)
        write_cancel(write, CHXA_E_WRONG_STATE, "the prepare of the transaction has begun");
}

void write_fence_all(struct txn *txn)
{
    struct coord_write *write;
    /* A batch is acknowledged already: the prepare reports the fence. Shares end with their write. */
    TAILQ_FOREACH (write, &txn->writes, link)
        if (!write->batches && write->share.hop == 0)
            write_cancel(write, CHXA_E_FENCED, "its sink has a newer epoch now");
}

/* Returns true, and ends the step, if the write was aborted. */
static bool write_gave_up(struct coord_write *write)
{
    if (write->abort.code == 0)
        return false;
    if (write->abort.code == CHXA_E_WRONG_STATE && write->names_epoch && !write->is_over) {
        write->is_over = true; /* the newer writer may have rolled it back: then say FENCED */
        op_goto(&write->op, write_fence);
        return true;
    }
    error_move(&write->op.error, &write->abort);
    write->abort.code = write->op.error.code;
    op_end(&write->op, write->op.error.code);
    return true;
}

/* ---- fence ---- */

static void fence_read(void *arg, const struct store_result *result)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    if (result->code == 0 && result->sink->epoch > write->epoch)
        op_fail(op, CHXA_E_FENCED, "sink %s has the newer epoch %llu: this write is of epoch %llu",
                write->sink, (unsigned long long)result->sink->epoch,
                (unsigned long long)write->epoch);
    else if (write_gave_up(write))
        return;
    else if (result->code)
        op_fail(op, result->code, "cannot read the epoch of sink %s from the store: %s",
                write->sink, coord_error_text(op->coord, result->code));
    else
        op_next(op);
}

static void fence_found(void *arg, const struct coord_reply *reply)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    if (reply->code) {
        op_fail(op, reply->code, "%s", error_message(reply->error));
    } else if (reply->record->sink == NULL) {
        op_fail(op, CHXA_E_INVALID_REQUEST,
                "transaction %s belongs to no sink, so its writes have no epoch", op->xid);
    } else {
        write->sink = mem_strdup(reply->record->sink);
        op_goto(op, write_fence);
    }
}

static void write_fence(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write->sink)
        store_sink_get(op->coord->store, write->sink, fence_read, write);
    else
        coord_get(op->coord, op->xid, fence_found, write);
}

/* True if this writer began the transaction, or gave no epoch. */
static bool is_writers(const struct coord_write *write, const struct chxa_record *record)
{
    return !write->names_epoch || (record->sink && strcmp(record->sink, write->sink) == 0 &&
                                   record->sink_epoch == write->epoch);
}

/* ---- admit ---- */

/* Finds the INSERT's own entry, not its views'. Searches backwards: it is usually the last. */
static const struct chxa_write *find_write(const struct txn *txn, const char *write_id)
{
    for (size_t i = txn->record.n_writes; i > 0; i--) {
        const struct chxa_write *write = &txn->record.writes[i - 1];
        if (write->view == NULL && !write->dropped && strcmp(write->write_id, write_id) == 0)
            return write;
    }
    return NULL;
}

/* A write that was answered before: recorded, or batched. */
struct known {
    const char *query_hash, *body_hash; /* NULL: it is not known */
};

static struct known find_known(const struct txn *txn, const char *write_id)
{
    if (txn->record.state == CHXA_INITIALIZED) {
        const struct batch_known *known = batch_find(txn, write_id);
        return known ? (struct known){known->query_hash, known->body_hash} : (struct known){0};
    }
    const struct chxa_write *write = find_write(txn, write_id);
    return write ? (struct known){write->query_hash, write->body_hash} : (struct known){0};
}

static bool write_id_in_flight(const struct txn *txn, const char *write_id)
{
    const struct coord_write *other;
    TAILQ_FOREACH (other, &txn->writes, link)
        if (strcmp(other->write_id, write_id) == 0)
            return true;
    return false;
}

/* True for a retry of a write after the prepare. It gets its original answer, unless the
 * transaction was rolled back. */
static bool repeats_kept(const struct txn *txn, const char *write_id)
{
    enum chxa_state state = txn->record.state;
    return (state == CHXA_PREPARED || state == CHXA_COMMITTING || state == CHXA_COMMITTED) &&
           find_write(txn, write_id) != NULL;
}

static void join(struct coord_write *write, struct txn *txn)
{
    write->op.txn = txn;
    txn->writes_in_flight++;
    txn->touched_ms = clock_monotonic_ms();
    TAILQ_INSERT_TAIL(&txn->writes, write, link);
}

static void refuse_for_state(struct op *op, const struct txn *txn, int code)
{
    char *state = txn_state_text(txn);
    op_fail(op, code, "cannot write: transaction %s is %s", op->xid, state);
    free(state);
}

/* The transaction is in memory and loaded. */
static void admit(struct coord_write *write, struct txn *txn)
{
    struct op *op = &write->op;
    struct coord *coord = op->coord;
    struct txn_cell cell = txn_next(txn->record.state, TXN_WRITE);
    const char *user = txn->record.user;
    bool is_share = write->share.hop > 0; /* it belongs to a write that was admitted */
    if (coord->stopping && !is_share) {
        op_fail(op, CHXA_E_NOT_READY, "the node is stopping");
    } else if (share_admit(txn, write->caller, write->write_id, &write->share, &op->error)) {
        op_end(op, op->error.code);
    } else if (!is_share && !access_owns(write->caller, user)) {
        op_fail(op, CHXA_E_ACCESS_DENIED, TXN_OTHER_USER, op->xid, user, write->caller->user);
    } else if (!txn_is_ours(txn) && chxa_state_kind(txn->record.state) != CHXA_KIND_FINAL) {
        op_fail(op, CHXA_E_NOT_OWNER, "transaction %s is owned by node %s at %s: write there",
                op->xid, txn->record.owner, txn->record.owner_url);
    } else if (!is_writers(write, &txn->record)) {
        op_fail(op, CHXA_E_WRONG_STATE,
                "transaction %s was begun by epoch %llu of sink %s, not by epoch %llu of %s",
                op->xid, (unsigned long long)txn->record.sink_epoch,
                txn->record.sink ? txn->record.sink : "none", (unsigned long long)write->epoch,
                write->sink);
    } else if (repeats_kept(txn, write->write_id)) {
        join(write, txn);
        op_next(op);
    } else if (cell.verdict != TXN_GO) {
        refuse_for_state(op, txn, cell.error);
    } else if (txn->op && find_known(txn, write->write_id).body_hash) {
        op_fail(op, CHXA_E_BUSY, "the %s of transaction %s is running; try write %s again",
                txn->op->kind->name, op->xid, write->write_id);
    } else if (txn->op && !(write->batches && prepare_runs(txn)) &&
               !(is_share && prepare_drains(txn))) {
        op_fail(op, CHXA_E_WRONG_STATE, "cannot write: the %s of transaction %s has begun",
                txn->op->kind->name, op->xid);
    } else if (txn->has_dropped) {
        op_fail(op, CHXA_E_WRONG_STATE,
                "cannot write: a prepare of transaction %s has listed its writes", op->xid);
    } else if (txn->fenced && !is_share) {
        op_fail(op, CHXA_E_FENCED,
                "transaction %s was begun by epoch %llu of sink %s, which has a newer epoch now",
                op->xid, (unsigned long long)txn->record.sink_epoch, txn->record.sink);
    } else if (batch_check(txn, &op->error)) {
        op_end(op, op->error.code);
    } else if (txn->stale) {
        /* Our last change has an unknown outcome, and may have ended Initialized. */
        op_fail(op, CHXA_E_STORE_UNAVAILABLE,
                "the store has not confirmed the last change of transaction %s yet: try again",
                op->xid);
    } else if (write_id_in_flight(txn, write->write_id)) {
        op_fail(op, CHXA_E_BUSY, "write %s is still running; try again", write->write_id);
    } else if (txn->n_known + txn->writes_in_flight >= coord->config->writes_per_transaction_max &&
               !write->batches && !is_share && !find_known(txn, write->write_id).body_hash) {
        op_fail(op, CHXA_E_TOO_MANY_PARTS,
                "transaction %s has %zu writes already (writes_per_transaction_max)", op->xid,
                txn->n_known);
    } else {
        join(write, txn);
        /* Parse after joining, so that a syntax error's reply includes the transaction. */
        if (insert_head_parse(write->query, strlen(write->query), &write->head, &op->error) != 0)
            op_end(op, op->error.code);
        else
            op_next(op);
    }
}

static void admit_loaded(void *arg, const struct coord_reply *reply)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    struct txn *txn = txn_find(op->coord, op->xid);
    if (write_gave_up(write))
        return;
    if (reply->code || txn == NULL)
        op_fail(op, reply->code ? reply->code : CHXA_E_TXN_NOT_FOUND, "%s",
                reply->error ? error_message(reply->error) : "no such transaction");
    else
        admit(write, txn);
}

static void write_admit(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    struct txn *txn = txn_find(op->coord, op->xid);
    if (txn && txn->loaded && !txn->loading && !txn->stale && txn->record.state != CHXA_UNKNOWN)
        admit(write, txn);
    else
        coord_get(op->coord, op->xid, admit_loaded, write);
}

/* ---- compare ---- */

/* The first release's REST interface fingerprinted a compressed body without decoding it. */
static bool is_same_as_sent(struct coord_write *write, const char *body_hash)
{
    char as_sent[HASH_HEX_BYTES + 1];
    if (!write->is_encoded)
        return false;
    hash_final(write->as_sent, as_sent);
    write->as_sent = NULL;
    return strcmp(body_hash, as_sent) == 0;
}

static void compare_body(struct coord_write *write)
{
    struct op *op = &write->op;
    char body_hash[HASH_HEX_BYTES + 1];
    hash_final(write->hash, body_hash);
    write->hash = NULL;
    struct known known = find_known(op->txn, write->write_id);
    if (known.body_hash == NULL) /* the record was removed while the body arrived */
        op_fail(op, CHXA_E_TXN_NOT_FOUND, "%s", chxa_error_text(CHXA_E_TXN_NOT_FOUND));
    else if (strcmp(known.body_hash, body_hash) != 0 && !is_same_as_sent(write, known.body_hash))
        op_fail(op, CHXA_E_WRITE_ID_REUSED, "write_id %s was used with another body",
                write->write_id);
    else
        op_end(op, 0);
}

static void name_target(struct coord_write *write)
{
    const char *database = write->head.database     ? write->head.database
                           : write->client_database ? write->client_database
                                                    : write->op.coord->caps.default_database;
    write->write.target.database = mem_strdup(database);
    write->write.target.table = mem_strdup(write->head.table);
}

/* The default database is part of a statement's meaning. */
static void hash_statement(struct coord_write *write)
{
    struct hash *hash = hash_new();
    hash_update(hash, write->query, strlen(write->query));
    if (write->client_database) {
        hash_update(hash, "\n", 1);
        hash_update(hash, write->client_database, strlen(write->client_database));
    }
    hash_final(hash, write->write.query_hash);
}

/* The first release hashed a statement without the default database. */
static bool is_same_statement(const struct coord_write *write, const char *query_hash)
{
    char bare[HASH_HEX_BYTES + 1];
    if (strcmp(query_hash, write->write.query_hash) == 0)
        return true;
    const struct chxa_write *earlier = find_write(write->op.txn, write->write_id);
    hash_of(write->query, strlen(write->query), bare);
    return earlier && earlier->bare_hash && strcmp(query_hash, bare) == 0;
}

static void write_compare(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    if (write->replaying) {
        compare_body(write);
        return;
    }
    hash_statement(write);
    struct known known = find_known(op->txn, write->write_id);
    if (known.body_hash == NULL && op->txn->record.state != CHXA_INITIALIZED) {
        refuse_for_state(op, op->txn, CHXA_E_WRONG_STATE);
    } else if (known.body_hash == NULL) {
        name_target(write);
        op_next(op);
    } else if (!is_same_statement(write, known.query_hash)) {
        op_fail(op, CHXA_E_WRITE_ID_REUSED, "write_id %s was used with another statement",
                write->write_id);
    } else {
        write->replaying = true;
        hash_free(write->hash);
        write->hash = hash_new_fingerprint(known.body_hash);
        const struct chxa_write *earlier = find_write(op->txn, write->write_id);
        if (earlier && earlier->bare_hash)
            write->as_sent = hash_new_fingerprint(known.body_hash);
        write->flow(write->arg, true);
    }
}

/* ---- access ---- */

static void access_told(void *arg, int code, struct error *error)
{
    struct coord_write *write = arg;
    if (!write_gave_up(write))
        op_next_or_end(&write->op, code, error);
}

static void write_access(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const struct insert_head *head = &write->head;
    if (write_gave_up(write))
        return;
    /* The INSERT runs as the node, which may read more than the caller. */
    if (write->caller && !write->caller->is_node && head->reads) {
        op_fail(
            op, CHXA_E_ACCESS_DENIED,
            "user %s%s may not read in a transaction: chxad runs its INSERTs with its own account, "
            "which may see more. Leave out SELECT, WITH and format_schema_source, and send the "
            "rows",
            write->caller->user, write->caller->n_roles ? ", with chosen roles," : "");
        return;
    }
    char *clauses =
        mem_strndup(write->query + head->target_end, head->source_begin - head->target_end);
    const struct access_insert insert = {
        .database = write->write.target.database,
        .table = write->write.target.table,
        .current_database = write->client_database,
        .clauses = clauses,
        .settings = write->settings,
        .n_settings = write->n_settings,
    };
    if (access_insert(write->caller, &insert, access_told, write))
        op_next(op);
    free(clauses);
}

/* ---- target ---- */

struct txn_target *txn_find_target(struct txn *txn, const struct chxa_target *named)
{
    struct txn_target *target;
    TAILQ_FOREACH (target, &txn->targets, link)
        if (strcmp(target->alone->tables[0].database, named->database) == 0 &&
            strcmp(target->alone->tables[0].table, named->table) == 0)
            return target;
    return NULL;
}

static void name_roots(struct chxa_target *recorded, const struct ch_table *table)
{
    recorded->roots = mem_array(table->n_disks, sizeof *recorded->roots);
    for (size_t i = 0; i < table->n_disks; i++)
        recorded->roots[recorded->n_roots++] = mem_strdup(table->disks[i].root);
}

#define ALIASES_MAX 16u

/* Starts over with the table behind the Alias, which the caller must be allowed to write to. */
static void follow_alias(struct coord_write *write, const struct ch_table *alias)
{
    struct chxa_target *named = &write->write.target;
    char *database, *table;
    if (++write->n_aliases > ALIASES_MAX ||
        !table_engine_alias(alias->engine_plain, alias->database, &database, &table)) {
        op_fail(&write->op, CHXA_E_TARGET_UNSUPPORTED,
                "the Alias %s.%s leads to no table: insert into the table itself", alias->database,
                alias->table);
        return;
    }
    free(named->database);
    free(named->table);
    named->database = database;
    named->table = table;
    op_goto(&write->op, write_access);
}

static void use_target(struct coord_write *write)
{
    struct op *op = &write->op;
    const struct ch_table *table = &write->seen->tables[0];
    bool feeds = table->n_views && !write->skip_views;
    if (!feeds && strcmp(table->engine, TABLE_ALIAS) == 0) {
        follow_alias(write, table);
        return;
    }
    if (!feeds && strcmp(table->engine, TABLE_NULL) == 0) {
        op_fail(op, CHXA_E_TARGET_UNSUPPORTED,
                "%s.%s keeps no rows, its engine is Null: only its materialized views get them",
                table->database, table->table);
        return;
    }
    if (outbox_check_columns(table, &op->coord->caps, &op->error) ||
        outbox_check_types(table, &op->coord->caps, write->query, &write->head, write->share.types,
                           &op->error)) {
        op_end(op, op->error.code);
        return;
    }
    name_roots(&write->write.target, table);
    if (feeds) {
        op_next(op);
    } else {
        write->graph = view_graph_hold(write->seen);
        op_goto(op, write_profile);
    }
}

static void target_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    if (write_gave_up(write))
        return;
    if (code) {
        op_next_or_end(op, code, error);
        return;
    }
    write->target = txn_find_target(op->txn, &write->write.target);
    if (write->target == NULL) {
        write->target = mem_alloc(sizeof *write->target);
        TAILQ_INSERT_TAIL(&op->txn->targets, write->target, link);
    }
    view_graph_release(write->target->alone);
    write->target->alone = view_graph_alone(table);
    view_graph_replace(&write->seen, write->target->alone);
    use_target(write);
}

static void load_target(struct coord_write *write)
{
    struct coord *coord = write->op.coord;
    table_cache_load(coord->tables, &coord->caps, TABLE_VIEWS, write->write.target.database,
                     write->write.target.table, NULL, coord->config->clickhouse_timeout_ms,
                     target_loaded, write);
}

/* With an old definition, a write would silently lose the values of a column that was added. */
static void check_seen_work(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    write->is_outdated = !view_graph_is_current(write->seen);
}

static void seen_checked(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    if (op->work_code || write->is_outdated)
        load_target(write);
    else
        use_target(write);
}

static void write_target(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    const char *database = write->write.target.database;
    if (strcmp(database, op->coord->config->database) == 0 ||
        mirror_owns(op->coord->config->database, database)) {
        /* Parts in a scratch table would be credited to the write that has borrowed it. */
        op_fail(op, CHXA_E_TARGET_UNSUPPORTED,
                "%s is a database that chxad stages rows in: choose another table", database);
        return;
    }
    struct txn_target *known = write->target = txn_find_target(op->txn, &write->write.target);
    if (known == NULL) {
        load_target(write);
        return;
    }
    bool feeds = known->alone->tables[0].n_views && !write->skip_views;
    view_graph_replace(&write->seen, feeds && known->graph ? known->graph : known->alone);
    op_blocking(op, check_seen_work, seen_checked);
}

/* ---- views ---- */

#define VIEW_NAMES_BYTES 200u

/* Returns the names of the views that write to the table, for the record. Shortens a long list. */
static char *views_into(const struct view_graph *graph, size_t table)
{
    struct buf names = {0};
    size_t more = 0;
    for (size_t i = 0; i < graph->n_views; i++) {
        const struct view *view = &graph->views[i];
        if (view->target != table)
            continue;
        if (names.len < VIEW_NAMES_BYTES)
            buf_printf(&names, "%s%s.%s", names.len ? ", " : "", view->database, view->name);
        else
            more++;
    }
    if (more)
        buf_printf(&names, " and %zu more", more);
    return buf_take(&names);
}

static void use_graph(struct coord_write *write, struct view_graph *graph)
{
    write->graph = view_graph_hold(graph);
    write->views = mem_array(graph->n_tables - 1, sizeof *write->views);
    for (size_t i = 1; i < graph->n_tables; i++) {
        struct chxa_write *entry = &write->views[i - 1];
        entry->view = views_into(graph, i);
        entry->target.database = mem_strdup(graph->tables[i].database);
        entry->target.table = mem_strdup(graph->tables[i].table);
        name_roots(&entry->target, &graph->tables[i]);
    }
    op_next(&write->op);
}

static void graph_loaded(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    if (write_gave_up(write))
        return;
    if (code) {
        op_next_or_end(op, code, error);
    } else {
        view_graph_replace(&write->target->graph, graph);
        use_graph(write, graph);
    }
}

static void write_views(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct coord *coord = op->coord;
    if (write->seen->n_views)
        use_graph(write, write->seen);
    else
        view_graph_load(coord->client, coord->tables, &coord->caps, &write->seen->tables[0],
                        write->target->graph, coord->config->clickhouse_timeout_ms, graph_loaded,
                        write);
}

/* ---- profile ---- */

/* True for a client's write in a transaction with `batch`. */
static bool follows_batches(const struct coord_write *write)
{
    return write->op.txn->record.batch && !write->batches && write->share.hop == 0;
}

static struct write_insert insert_of(const struct coord_write *write)
{
    return (struct write_insert){write->query,    &write->head,      write->graph,
                                 write->settings, write->n_settings, write->share.hop > 0};
}

/* profile: NULL if nothing needs it. */
static void use_profile(struct coord_write *write, const struct caller_profile *profile)
{
    struct op *op = &write->op;
    const struct config *config = op->coord->config;
    const char *user = write->share.hop ? op->txn->record.user
                       : write->caller  ? write->caller->user
                                        : NULL;
    if (profile)
        write_settings_merge(profile, &write->settings, &write->n_settings);
    const struct write_insert insert = insert_of(write);
    write->may_batch = profile && follows_batches(write) &&
                       write->body_bytes_told <= config->batch_body_bytes_max &&
                       batch_rules_allow(&insert, profile, config, &write->item.partitions_max);
    if (user && strcmp(user, config->clickhouse_user) == 0 &&
        !(write->caller && write->caller->n_roles))
        user = NULL;
    if (write_settings_check(&insert, profile, user, &op->error) ||
        write_settings_check_request(&insert, profile, write->caller, &op->error) ||
        outbox_check_zone(&write->graph->tables[0], write->query, &write->head, write->share.types,
                          write->settings, write->n_settings, &op->error))
        op_end(op, op->error.code);
    else
        op_next(op);
}

static void profile_told(void *arg, int code, struct error *error,
                         const struct caller_profile *profile)
{
    struct coord_write *write = arg;
    if (write_gave_up(write))
        return;
    if (code)
        op_next_or_end(&write->op, code, error);
    else
        use_profile(write, profile);
}

static void write_profile(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const struct write_insert insert = insert_of(write);
    const struct caller_profile *profile;
    struct caller_profile_key key;
    if (write->batches) /* its writes have brought their settings along */
        op_next(op);
    else if (!write_settings_key(&insert, write->caller, &key) && !follows_batches(write))
        use_profile(write, NULL);
    else if ((profile = caller_profile_get(op->coord->profiles, &key, profile_told, write)))
        use_profile(write, profile);
}

/* ---- quorum ---- */

static void quorum_checked(struct coord_write *write)
{
    op_goto(&write->op, outbox_in(write->graph) ? write_shards : write_batch);
}

static struct insert_quorum quorum_asked(const struct coord_write *write)
{
    const struct write_insert insert = insert_of(write);
    return (struct insert_quorum){
        .tables = write->graph->tables,
        .n_tables = write->graph->n_tables,
        .at_least = write->op.txn->record.quorum,
        .listed = write->share.copies,
        .quorum = write_setting(&insert, NULL, "insert_quorum"),
        .parallel = write_setting(&insert, NULL, "insert_quorum_parallel"),
    };
}

/* Writes with the same key have the same quorums. */
static char *quorum_key(const struct insert_quorum *asked)
{
    return mem_printf("%zu %llu\n%s\n%s", asked->n_tables, (unsigned long long)asked->listed,
                      asked->quorum ? asked->quorum : "\n",
                      asked->parallel ? asked->parallel : "\n");
}

/* The target keeps the quorums, so that the INSERT of a batch need not ask again. */
static void quorum_known(void *arg, int code, struct error *error, const uint64_t *quorums)
{
    struct coord_write *write = arg;
    struct txn_target *target = write->target;
    struct insert_quorum asked = quorum_asked(write);
    if (write_gave_up(write))
        return;
    for (size_t i = 0; code == 0 && i < asked.n_tables; i++) {
        if (i == target->n_quorums) {
            target->quorums = mem_grow(target->quorums, i, sizeof *target->quorums);
            target->quorums[target->n_quorums++] = 0;
        }
        if (quorums[i] > target->quorums[i])
            target->quorums[i] = quorums[i];
    }
    if (code == 0) {
        free(target->quorum_key);
        target->quorum_key = quorum_key(&asked);
        quorum_checked(write);
    } else {
        op_next_or_end(&write->op, code, error);
    }
}

static void write_quorum(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct insert_quorum asked = quorum_asked(write);
    bool asks = false;
    int code = outbox_check_copies(write->graph, write->share.copies, &op->error);
    for (size_t i = 0; code == 0 && i < asked.n_tables; i++) {
        code = ch_table_check_writable(&asked.tables[i], &op->error);
        if (asked.tables[i].replicated)
            asks = !write->batches;
        else if (code == 0 && asked.tables[i].route == NULL) /* else the members check it */
            code = insert_quorum_check(&asked.tables[i], asked.at_least, 0, &op->error);
    }
    if (asks && write->target->quorum_key) {
        char *key = quorum_key(&asked);
        asks = strcmp(key, write->target->quorum_key) != 0;
        free(key);
    }
    if (code)
        op_end(op, code);
    else if (asks)
        insert_quorum_load(op->coord->client, &op->coord->caps, &asked,
                           op->coord->config->clickhouse_timeout_ms, quorum_known, write);
    else
        quorum_checked(write);
}

/* ---- shards ---- */

static void shards_asked(void *arg, bool ready)
{
    struct coord_write *write = arg;
    write->unready = !ready;
    op_next(&write->op);
}

static void write_shards(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct share_origin origin = {
        .txn = op->txn,
        .caller = write->caller,
        .settings = write->settings,
        .n_settings = write->n_settings,
        .as_share = write->share,
        .skip_views = write->skip_views,
    };
    bool ready = true;
    origin.as_share.batched |= write->batches;
    write->forward = forward_new(&origin, &write->head, write->graph, write->target);
    if (forward_check(write->forward, &op->error))
        op_end(op, op->error.code);
    else if (!write->may_batch || forward_is_ready(write->forward, &ready, shards_asked, write))
        shards_asked(write, ready);
}

/* ---- batch ---- */

/* The end of an INSERT takes ClickHouse some milliseconds. */
#define BATCH_POLL_MS 2u

static void batch_taken(struct batch_item *item, int code, const struct error *error)
{
    struct coord_write *write =
        (struct coord_write *)((char *)item - offsetof(struct coord_write, item));
    struct op *op = &write->op;
    struct batch_known known = {.write_id = write->write_id, .body_bytes = write->write.body_bytes};
    drop_kept(write);
    if (code) {
        op_fail(op, code, "%s", error_message(error));
        return;
    }
    write->batched = true;
    memcpy(known.query_hash, write->write.query_hash, sizeof known.query_hash);
    hash_final(write->hash, known.body_hash);
    write->hash = NULL;
    batch_remember(op->txn, &known);
    op_end(op, 0);
}

/* Continues as a separate INSERT, after the batches that it meets have ended. */
static void batch_not(struct coord_write *write)
{
    struct op *op = &write->op;
    if (follows_batches(write) && batch_end_before(op->txn, write->graph, &write->behind))
        op_retry(op, NULL, BATCH_POLL_MS);
    else
        op_next(op);
}

static void write_batch(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    if (op->tries == 1) {
        write->collects = write->may_batch && !write->unready;
        if (write->collects) {
            write->flow(write->arg, true);
            return;
        }
    }
    bool whole = write->collects && write->body_ended;
    write->collects = false;
    const struct write_insert insert = insert_of(write);
    if (whole && !write_limits_are_near(op->txn, write->target) &&
        batch_rules_join(&insert, &op->coord->caps, &write->kept, &write->item.header)) {
        struct coord_write_params params = {
            .query = write->query,
            .database = write->client_database,
            .skip_views = write->skip_views,
            .settings = write->settings,
            .n_settings = write->n_settings,
        };
        write->item.data = write->kept.data;
        write->item.len = write->kept.len;
        write->item.graph = write->graph;
        write->item.taken = batch_taken;
        batch_put(op->txn, &params, &write->item);
    } else {
        batch_not(write);
    }
}

/* ---- journal, announce ---- */

#define ANNOUNCE_POLL_MS 2u

static void journal_work(struct op *op)
{
    const struct txn *txn = op->txn;
    op->work_code =
        staged_writes_begin(txn->home, op->xid, txn->record.created_ms, &op->work_error);
}

static void journal_made(struct op *op)
{
    if (op->work_code)
        op->txn->announcing = false;
    op_worked(op);
}

static op_step_run *after_announce(const struct coord_write *write)
{
    return write->forward ? root_announce : write_scratch;
}

static void write_journal(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct txn *txn = op->txn;
    if (write_gave_up(write))
        return;
    if (txn->record.has_writes) {
        op_goto(op, after_announce(write));
    } else if (txn->announcing) {
        op_retry(op, NULL, ANNOUNCE_POLL_MS);
    } else {
        txn->announcing = true;
        const struct ch_table *table = &write->graph->tables[0];
        if (txn->home == NULL)
            txn->home = mem_strdup(table->n_disks ? table->disks[0].root : op->coord->roots[0]);
        op_blocking(op, journal_work, journal_made);
        op_sent(op);
    }
}

/* Nothing is staged yet, so even an unknown outcome is a plain failure for the client. */
static void announced(struct op *op, int code)
{
    op->txn->announcing = false;
    if (code == 0)
        op_goto(op, after_announce((struct coord_write *)op));
    else if (code == CHXA_E_STORE_UNKNOWN || code == CHXA_E_STORE_CONFLICT)
        op_fail(op, CHXA_E_STORE_UNAVAILABLE,
                "the store has not confirmed the transaction's first write: try again");
    else
        op_end(op, code);
}

static void amend_has_writes(struct op *op, struct chxa_record *record)
{
    record->has_writes = true;
    if (((struct coord_write *)op)->forward)
        root_amend_token(op, record);
}

static void write_announce(struct op *op)
{
    txn_store_amended(op, CHXA_INITIALIZED, op->txn->record.reason, false, amend_has_writes,
                      announced);
}

/* ---- turn, scratch ---- */

/* How many tables the INSERT writes to. */
static size_t n_filled(const struct coord_write *write)
{
    return write->graph ? write->graph->n_tables : 1;
}

static void write_turn(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (!write_gave_up(write) && turn_take(&write->turn, op, TURN_OUTBOX, write->share.hop))
        op_next(op);
}

static void scratch_check_work(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    for (size_t i = 0; i < n_filled(write) && op->work_code == 0; i++)
        if (!scratch_is_untouched(op->coord->pool, &write->scratch[i]))
            op->work_code = scratch_tampered(&write->scratch[i], "changed", &op->work_error);
}

/* Nothing was sent yet, so other tables will do. A RESTORE may have spoiled the whole pool. */
static void scratch_checked(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (op->work_code) {
        scratch_retire(op->coord->pool, write->scratch, NULL);
        write->scratch = NULL;
    }
    if (op->work_code && op->tries <= op->coord->config->scratch_tables_max)
        op_retry(op, NULL, 0);
    else
        op_worked(op);
}

static void scratch_lent(void *arg, int code, struct error *error, struct scratch *scratch)
{
    struct coord_write *write = arg;
    if (code) {
        op_next_or_end(&write->op, code, error);
        return;
    }
    write->scratch = scratch;
    op_blocking(&write->op, scratch_check_work, scratch_checked);
}

static void write_scratch(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    scratch_acquire(op->coord->pool, write->graph, scratch_lent, write);
}

/* ---- insert ---- */

static void upload_drained(void *arg)
{
    hold_back(arg, false);
}

/* Skips the parts that a rejected INSERT left, so that the next write does not stage them. */
static void look_work(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    for (size_t i = 0; i < n_filled(write) && op->work_code == 0; i++) {
        struct part_list left = {0};
        op->work_code = scratch_list(&write->scratch[i], &left, &op->work_error);
        part_list_clear(&left);
    }
}

static void looked(struct op *op)
{
    ((struct coord_write *)op)->retire = op->work_code != 0;
    op_end(op, op->error.code);
}

static void inserted(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    write->upload = NULL;
    if (!ch_answer_count(answer, "written_rows", &write->rows_written))
        write->rows_written = WRITE_COUNT_UNKNOWN;
    bool missing = scratch_is_missing(write->scratch, answer);
    /* Retire the scratch table unless we learn what the INSERT left, or may still leave, in it. */
    write->retire = answer->code != CHXA_E_CLICKHOUSE_UNAVAILABLE;
    if (write_gave_up(write))
        return;
    if (missing) {
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                "somebody has dropped the scratch table %s.%s: try again", write->scratch->database,
                write->scratch->name);
        return;
    }
    if (answer->code == CHXA_E_CLICKHOUSE_UNKNOWN) {
        /* The rows may be in the scratch table, which is retired: for the client nothing has
         * happened. */
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", error_message(answer->error));
    } else if (answer->code == 0 && !write->body_ended) {
        /* ClickHouse reported success early. The rest of the body would be lost. */
        op_fail(op, CHXA_E_CLICKHOUSE_REJECTED, "ClickHouse answered before all rows were sent");
    } else if (answer->code == CHXA_E_CLICKHOUSE_REJECTED) {
        error_move(&op->error, answer->error);
        if (ch_is_overloaded(answer->ch_code, error_message(&op->error)))
            error_set(&op->error, CHXA_E_BUSY, "ClickHouse is overloaded: try again. %s",
                      error_message(&op->error));
        write_settings_explain(answer->ch_code, &op->error);
        if (write->values)
            write_values_explain(write->values, &op->error);
        op_blocking(op, look_work, looked);
    } else {
        op_next_or_end(op, answer->code, answer->error);
    }
}

/* ClickHouse gains nothing by splitting such a body among threads. */
#define SMALL_BODY_BYTES (1u << 20)

static bool needs_one_thread(const struct coord_write *write)
{
    uint64_t bytes = write->body_ended ? write->write.body_bytes : write->body_bytes_told;
    return bytes > 0 && bytes <= SMALL_BODY_BYTES && write->graph->n_views == 0 &&
           write->head.source != INSERT_SELECT;
}

static void write_insert(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    const struct write_insert insert = insert_of(write);
    struct buf sql = {0};
    write->values = write_values_new(&insert, write->caller);
    insert_head_rewrite(write->query, write->values ? write->head.data_begin : strlen(write->query),
                        &write->head, write->scratch->database, write->scratch->name, &sql);
    if (write->values && write_values_begin(write->values, &sql, &op->error)) {
        buf_clear(&sql);
        op_end(op, op->error.code);
        return;
    }
    write->query_id = coord_query_id(op->coord, op->xid, "write");
    const struct ch_caps *caps = &op->coord->caps;
    bool guest = write->caller && !write->caller->is_node;
    struct ch_param *params =
        mem_array(write->n_settings + caps->n_one_thread_params + caps->n_insert_params +
                      caps->n_guest_params + caps->n_share_params + 2,
                  sizeof *params);
    size_t n = 0;
    for (size_t i = 0; needs_one_thread(write) && i < caps->n_one_thread_params; i++)
        if (write_setting(&insert, NULL, caps->one_thread_params[i].name) == NULL)
            params[n++] = caps->one_thread_params[i];
    bool is_unlimited = caps->n_unlimited_params && outbox_has_all_partitions(write->graph);
    for (size_t i = 0; i < write->n_settings; i++)
        if (!is_unlimited || strcmp(write->settings[i].name, caps->unlimited_params->name) != 0)
            params[n++] = write->settings[i];
    if (is_unlimited)
        params[n++] = *caps->unlimited_params;
    for (size_t i = 0; guest && i < caps->n_guest_params; i++)
        if (!write->values || !chxa_has_prefix(caps->guest_params[i].name, "input_format_values_"))
            params[n++] = caps->guest_params[i];
    for (size_t i = 0; write->share.hop && i < caps->n_share_params; i++)
        params[n++] = caps->share_params[i];
    for (size_t i = 0; i < caps->n_insert_params; i++)
        params[n++] = caps->insert_params[i];
    if (write->client_database)
        params[n++] = (struct ch_param){"database", write->client_database};
    struct ch_statement statement = {
        .sql = buf_str(&sql),
        .query_id = write->query_id,
        .params = params,
        .n_params = n,
        .is_own = write->caller == NULL && write->head.source == INSERT_SELECT, /* a conversion */
        .timeout_ms = op->coord->config->clickhouse_timeout_ms,
    };
    write->upload = ch_upload(op->coord->client, &statement, upload_drained, inserted, write);
    op_sent(op);
    free(params);
    buf_clear(&sql);
    write->held_back = !ch_upload_takes(write->upload);
    if (write->kept.len) {
        upload(write, write->kept.data, write->kept.len, false);
        drop_kept(write);
    }
    if (write->body_ended)
        upload(write, "", 0, true);
    else if (!write->held_back)
        write->flow(write->arg, true);
}

/* ---- link ---- */

/* A table that the INSERT wrote to, and its entry. Index 0 is the target; views' targets follow. */
struct filled {
    struct scratch *scratch;
    const struct ch_table *table;
    struct chxa_write *entry;
};

static struct filled filled_at(struct coord_write *write, size_t i)
{
    return (struct filled){&write->scratch[i], &write->graph->tables[i],
                           i ? &write->views[i - 1] : &write->write};
}

static void unlink_parts(struct coord_write *write)
{
    struct error ignored = {0};
    for (size_t i = 0; i < n_filled(write); i++) {
        const struct chxa_write *entry = i ? &write->views[i - 1] : &write->write;
        for (size_t j = 0; j < entry->n_parts; j++)
            if (entry->parts[j].name)
                staged_remove_part(write->op.xid, entry->target.roots[entry->parts[j].disk],
                                   entry->parts[j].number, &ignored);
    }
    error_clear(&ignored);
}

/* Returns a unique mark for the part (part_mark.h), or NULL if none is needed. */
static char *mark_text(const struct coord_write *write, const struct filled *filled,
                       uint64_t number)
{
    const struct coord *coord = write->op.coord;
    const struct ch_table *table = filled->table;
    if (!(table->replicated || table->tiered || table->n_disks > 1) ||
        !coord->caps.may_drop_repeats)
        return NULL;
    /* Include the process: nodes with separate stores may use the same xid and number. */
    return mem_printf("chxa %s %llu %s-%016llx\n", write->op.xid, (unsigned long long)number,
                      coord->config->node, (unsigned long long)coord->random_id);
}

static int link_parts(struct coord_write *write, const struct filled *filled,
                      const struct part_list *fresh, struct error *error)
{
    const struct coord *coord = write->op.coord;
    const struct scratch *scratch = filled->scratch;
    struct chxa_write *entry = filled->entry;
    if (write_limits_of_insert(coord->config, fresh, scratch->old_syntax, error))
        return error->code;
    entry->parts = mem_array(fresh->n_entries, sizeof *entry->parts);
    for (size_t i = 0; i < fresh->n_entries; i++) {
        const struct part_entry *found = &fresh->entries[i];
        struct chxa_part *part = &entry->parts[entry->n_parts];
        uint64_t number = coord_number(write->op.coord);
        char *mark = mark_text(write, filled, number);
        int code = part_link(scratch->paths[found->disk], found->name, scratch->old_syntax,
                             entry->target.roots[found->disk], found->disk, write->op.xid, number,
                             mark, scratch->metadata_version, part, error);
        free(mark);
        if (code)
            return code;
        if (part->name == NULL)
            continue;
        entry->n_parts++;
        entry->rows += part->rows;
        entry->bytes += part->bytes;
    }
    return 0;
}

/* Links the new parts of one table. */
static int link_table(struct coord_write *write, const struct filled *filled, struct error *error)
{
    struct scratch *scratch = filled->scratch;
    struct part_list fresh = {0};
    int code = scratch_list(scratch, &fresh, error);
    if (code == 0)
        code = link_parts(write, filled, &fresh, error);
    /* A part that has moved may have lost files while they were being linked. */
    for (size_t i = 0; i < fresh.n_entries && code == 0; i++)
        if (!part_stands(&fresh.entries[i], scratch->paths))
            code = scratch_tampered(scratch, "moved or removed parts of", error);
    part_list_clear(&fresh);
    return code;
}

static int check_rows(struct coord_write *write, struct error *error)
{
    uint64_t *rows = mem_array(n_filled(write), sizeof *rows);
    for (size_t i = 0; i < n_filled(write); i++)
        rows[i] = filled_at(write, i).entry->rows;
    bool fit = write_count_rows(write->graph, rows, write->rows_written, &write->rows_read);
    free(rows);
    return fit ? 0 : scratch_tampered(write->scratch, "changed", error);
}

/* On a worker thread: touches only this write and its own scratch tables' directories. */
static void link_work(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    for (size_t i = 0; i < n_filled(write) && op->work_code == 0; i++) {
        struct filled filled = filled_at(write, i);
        const char *view = i ? filled.entry->view : write->share.view;
        op->work_code = filled.table->route ? forward_list(write->forward, i, filled.scratch, view,
                                                           &filled.entry->rows, &op->work_error)
                                            : link_table(write, &filled, &op->work_error);
    }
    if (op->work_code == 0)
        op->work_code = check_rows(write, &op->work_error);
    if (op->work_code)
        unlink_parts(write);
}

static void write_linked(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    write->retire = op->work_code != 0; /* possibly tampered with */
    if (op->work_code || write->forward)
        op_worked(op);
    else
        op_goto(op, write_record);
}

static void write_link(struct op *op)
{
    op_blocking(op, link_work, write_linked);
    op_sent(op);
}

/* ---- forward, record ---- */

static void unlink_work(struct op *op)
{
    unlink_parts((struct coord_write *)op);
}

static void unlinked(struct op *op)
{
    if (!write_gave_up((struct coord_write *)op))
        op_end(op, op->error.code);
}

static void forwarded(void *arg, struct error *error, bool spoiled, const json_t *shares)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    write->retire = spoiled;
    if (error->code) {
        error_move(&op->error, error);
        op_blocking(op, unlink_work, unlinked);
    } else {
        write->write.shares = mem_made(json_dumps(shares, JSON_COMPACT));
        op_next(op);
    }
}

static void write_forward(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write->abort.code)
        op_blocking(op, unlink_work, unlinked);
    else if (forward_start(write->forward, forwarded, write))
        op_sent(op);
    else
        op_next(op);
}

/* Worker thread. txn->home does not change while there are writes. */
static void record_work(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct chxa_write *entries = mem_array(n_filled(write), sizeof *entries); /* shallow */
    size_t n = 0;
    for (size_t i = 0; i < n_filled(write); i++) {
        const struct chxa_write *entry = filled_at(write, i).entry;
        if (i == 0 || entry->n_parts)
            entries[n++] = *entry;
    }
    op->work_code = staged_writes_add(op->txn->home, op->xid, entries, n, &op->work_error);
    free(entries);
}

static void write_recorded(struct op *op)
{
    if (op->work_code == 0) {
        op_next(op);
    } else {
        if (op->work_code == CHXA_E_ROLLBACK_ONLY && op->txn->lost == NULL)
            op->txn->lost = mem_strdup(error_message(&op->work_error));
        error_move(&op->error, &op->work_error);
        op_blocking(op, unlink_work, unlinked);
    }
}

/* True if an earlier write to the table recorded this schema (of_views: this view stamp). It can
 * differ after an ALTER. Entries from views and from clients count separately, because the first
 * of either kind may represent the table (txn_targets). */
static bool is_described(const struct txn *txn, const struct chxa_write *entry, bool of_views,
                         const char *text)
{
    for (size_t i = 0; i < txn->record.n_writes; i++) {
        const struct chxa_write *earlier = &txn->record.writes[i];
        const char *said = of_views ? earlier->target.views : earlier->target.schema;
        if (said && (earlier->view == NULL) == (entry->view == NULL) &&
            target_equal(&earlier->target, &entry->target) && strcmp(said, text) == 0)
            return true;
    }
    return false;
}

static void add_pending(struct write_pending *pending, struct coord_write *write)
{
    for (size_t i = 0; i < n_filled(write); i++) {
        pending->entries = mem_grow(pending->entries, pending->n, sizeof(struct chxa_write *));
        pending->entries[pending->n++] = filled_at(write, i).entry;
    }
}

static int check_limits(struct coord_write *write)
{
    struct txn *txn = write->op.txn;
    struct write_pending pending = {.n_own = n_filled(write),
                                    .answered = write->batches || write->share.batched,
                                    .is_share = write->share.hop > 0};
    struct coord_write *other;
    add_pending(&pending, write);
    TAILQ_FOREACH (other, &txn->writes, link)
        if (other->recording)
            add_pending(&pending, other);
    int code = write_limits_check(txn, write->target, &pending, &write->op.error);
    free(pending.entries);
    write->recording = code == 0;
    return code;
}

static void write_record(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct txn *txn = op->txn;
    if (check_limits(write)) {
        op_blocking(op, unlink_work, unlinked);
        return;
    }
    /* The views' entries share the INSERT's write_id and hashes. */
    struct chxa_write *own = &write->write;
    hash_final(write->hash, own->body_hash);
    write->hash = NULL;
    own->view = mem_strdup(write->share.view);
    const char *views = write->graph->stamp;
    if (!write->skip_views && !is_described(txn, own, true, views))
        own->target.views = mem_strdup(views);
    for (size_t i = 0; i < n_filled(write); i++) {
        struct filled filled = filled_at(write, i);
        struct chxa_write *entry = filled.entry;
        char *schema = table_schema_add_copies(filled.scratch->schema, write->share.copies);
        if (!is_described(txn, entry, false, schema))
            entry->target.schema = mem_strdup(schema);
        free(schema);
        entry->write_id = mem_strdup(write->write_id);
        entry->seq = ++txn->last_seq;
        entry->time_ms = clock_wall_ms();
        entry->quorum = i < write->target->n_quorums ? write->target->quorums[i] : 0;
        if (i) {
            memcpy(entry->query_hash, own->query_hash, sizeof entry->query_hash);
            memcpy(entry->body_hash, own->body_hash, sizeof entry->body_hash);
        }
    }
    op_blocking(op, record_work, write_recorded);
    op_sent(op);
}

/* ---- the end ---- */

static void give_scratch_back(struct coord_write *write)
{
    turn_leave(&write->turn);
    if (write->scratch == NULL)
        return;
    if (write->retire || write->is_trial)
        scratch_retire(write->op.coord->pool, write->scratch, write->query_id);
    else
        scratch_release(write->op.coord->pool, write->scratch);
    write->scratch = NULL;
}

static void log_failure(const struct coord_write *write, int code)
{
    const struct op *op = &write->op;
    if ((write->batches || write->share.hop) && write->abort.code)
        return; /* a batch or a share was cancelled: no client's write failed here */
    if (write->is_trial)
        return;
    log_warn("write failed", "xid=%s write_id=%s step=%s code=%s error=\"%s\"", op->xid,
             write->write_id, op->kind->steps[op->at].name, chxa_error_name(code),
             error_message(&op->error));
    metrics_error(code);
}

/* A client's write counts once, at the node that got it. A share adds only its parts. */
static void count_write(const struct coord_write *write)
{
    if (write->share.hop)
        metrics_count(METRIC_write_part_bytes_total, write->write.bytes, NULL, NULL);
    else
        metrics_write(write->write.rows, write->write.bytes, write->write.body_bytes);
}

/* shown: room for reply->write, if the recorded entry lacks what its shares have staged. */
static void reply_what(const struct coord_write *write, struct chxa_write *shown,
                       struct coord_reply *reply)
{
    const struct txn *txn = write->op.txn;
    if (write->share.hop) {
        reply->share = write->replaying
                           ? json_object()
                           : share_answer(txn, write->target, write->graph, write->write_id,
                                          batch_rules_graph_joins(write->graph) &&
                                              forward_joins(write->forward),
                                          write->rows_read);
        return;
    }
    reply->write = find_write(txn, write->write_id);
    if (reply->write && reply->write->shares) {
        *shown = *reply->write;
        forward_add_totals(shown);
        reply->write = shown;
    }
    const struct batch_known *known = reply->write ? NULL : batch_find(txn, write->write_id);
    if (known) {
        reply->batched = known->write_id;
        reply->body_bytes = known->body_bytes;
    }
}

static void write_finished(struct op *op, int code)
{
    struct coord_write *write = (struct coord_write *)op;
    struct txn *txn = op->txn;
    struct coord_reply reply = {.code = code, .error = &op->error, .replay = write->replaying};
    struct chxa_write shown;
    give_scratch_back(write);
    if (txn) {
        TAILQ_REMOVE(&txn->writes, write, link);
        txn->writes_in_flight--;
        txn->touched_ms = clock_monotonic_ms();
        reply.record = &txn->record;
    } else { /* it was not admitted */
        const struct txn *known = txn_find(op->coord, op->xid);
        if (known && known->loaded && known->record.state != CHXA_UNKNOWN)
            reply.record = &known->record;
    }
    if (code) {
        log_failure(write, code);
    } else {
        if (!write->replaying && !write->batched) {
            count_write(write);
            txn_add_write(txn, &write->write);
            for (size_t i = 1; i < n_filled(write); i++)
                if (write->views[i - 1].n_parts)
                    txn_add_write(txn, &write->views[i - 1]);
        }
        reply_what(write, &shown, &reply);
    }
    write->done(write->arg, &reply);
    json_decref(reply.share);
    if (txn && txn->op && txn->writes_in_flight == 0)
        op_wake(txn->op); /* it is draining the writes */
    if (txn)
        txn_pump(txn);
    op->txn = NULL;
}

static void write_release(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    ch_params_free(write->settings, write->n_settings);
    forward_free(write->forward);
    write_values_free(write->values);
    mem_free_text(write->share.view);
    drop_kept(write);
    for (size_t i = 1; i < n_filled(write); i++)
        chxa_write_clear(&write->views[i - 1]);
    free(write->views);
    view_graph_release(write->graph);
    view_graph_release(write->seen);
    chxa_write_clear(&write->write);
    insert_head_clear(&write->head);
    hash_free(write->hash);
    hash_free(write->as_sent);
    error_clear(&write->abort);
    free(write->query);
    free(write->query_id);
    free(write->write_id);
    free(write->client_database);
    access_release(write->caller);
    free(write->sink);
    free(write);
}
