/* SPDX-License-Identifier: Apache-2.0
 *
 * See copy_make.h.
 */
#include "op/copies/copy_make.h"

#include "base/buf.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "op/copies/copies_state.h"
#include "op/copies/copy_place.h"
#include "op/copies/copy_send.h"
#include "op/copies/replica_view.h"
#include "op/shards/branch_round.h"
#include "op/shards/peers.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

#define POLL_MS    100u  /* for a rollback, while the parts are sent */
#define PLACES_MAX 1000u /* sets of tables whose node is remembered */

struct copy_make {
    struct op op;
    copy_made_cb *done;
    void *arg;
    json_t *tables;          /* as the holder's record notes them */
    json_t *replicas;        /* the same tables for copy_place.h, as far as they are noted */
    char *key;               /* of those, in coord_copies.places */
    struct replica *replica; /* of the table that is being noted */
    json_t *failed;          /* nodes, as keys. op.error has their errors */
    char *node, *xid;        /* of this attempt */
    struct copy_send *send;  /* while it runs */
    struct error sent;
};

static op_step_run copy_make_note, copy_make_place, copy_make_begin, copy_make_send,
    copy_make_prepare;

static const struct op_step copy_make_steps[] = {
    /* per table: read what a takeover will compare with */
    {"note", copy_make_note, STEP_READS, FOR_COPIES},
    /* choose a node; each failure there leads back here */
    {"place", copy_make_place, STEP_READS | STEP_CACHED, FOR_COPIES},
    /* begin a new copy at that node */
    {"begin", copy_make_begin, STEP_SENDS, FOR_COPIES},
    /* stream the parts into it */
    {"send", copy_make_send, STEP_LEADS, FOR_COPIES},
    /* have it check and sync them */
    {"prepare", copy_make_prepare, STEP_SENDS, FOR_COPIES},
};

OP_KIND(copy_make);

void copy_make_add(json_t *tables, const struct ch_table *table)
{
    json_array_append_new(tables,
                          json_pack("{s:s,s:s,s:I}", "database", table->database, "table",
                                    table->table, "version", (json_int_t)table->metadata_version));
}

void copy_make(struct txn *txn, json_t *tables, copy_made_cb *done, void *arg)
{
    struct copy_make *make = mem_alloc(sizeof *make);
    make->done = done;
    make->arg = arg;
    make->tables = json_incref(tables);
    make->replicas = mem_made(json_array());
    make->failed = mem_made(json_object());
    op_start(&make->op, &copy_make_kind, txn->coord, txn, NULL);
}

/* ---- note ---- */

static json_t *current_table(const struct copy_make *make)
{
    return json_array_get(make->tables, json_array_size(make->replicas));
}

static void note_number(const struct copy_make *make, const char *name, uint64_t number)
{
    json_object_set_new(current_table(make), name, json_integer((json_int_t)number));
}

static void fail(struct copy_make *make, const struct error *error)
{
    op_fail(&make->op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "cannot make a copy: %s",
            error_message(error));
}

[[nodiscard]] static bool failure_ends_step(struct copy_make *make, int code,
                                            const struct error *error)
{
    if (code)
        fail(make, error);
    return code != 0;
}

static void view_known(void *arg, int code, struct error *error, const struct replica_view *view)
{
    struct copy_make *make = arg;
    const struct replica *replica = make->replica;
    if (code == 0 && (view->readonly || view->born == 0))
        code = error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s.%s is read-only",
                         replica->database, replica->table);
    if (failure_ends_step(make, code, error))
        return;
    json_object_set_new(current_table(make), "replica", json_string(replica_name(replica)));
    note_number(make, "born", view->born);
    note_number(make, "lost", view->lost);
    json_array_append_new(make->replicas, copy_place_table(replica));
    op_goto(&make->op, current_table(make) ? copy_make_note : copy_make_place);
}

static void lists_known(void *arg, int code, struct error *error, const struct replica_lists *lists)
{
    struct copy_make *make = arg;
    if (failure_ends_step(make, code, error))
        return;
    note_number(make, "log", lists->now.log);
    note_number(make, "ids", lists->now.ids);
    replica_view_load(make->op.coord, make->replica, replica_name(make->replica), view_known, make);
}

static void replica_known(void *arg, int code, struct error *error, struct replica *replica)
{
    struct copy_make *make = arg;
    const struct coord *coord = make->op.coord;
    if (failure_ends_step(make, code, error))
        return;
    replica_free(make->replica);
    make->replica = replica;
    replica_lists_load(coord->client, replica, false, lists_known, make);
}

static void copy_make_note(struct op *op)
{
    struct copy_make *make = (struct copy_make *)op;
    const json_t *table = current_table(make);
    replica_load(op->coord->client, &op->coord->caps, member_text(table, "database"),
                 member_text(table, "table"), replica_known, make);
}

/* ---- place ---- */

/* Appends a failure to the operation's error, which keeps what happened at the nodes that were
 * tried before. */
static void add_failure(struct copy_make *make, int code, const struct error *failure)
{
    struct error *all = &make->op.error;
    if (all->code)
        error_set(all, code, "%s; %s", error_message(all), error_message(failure));
    else
        error_set(all, code, "cannot make a copy: %s", error_message(failure));
}

static void tell_no_node(struct copy_make *make, const struct error *why)
{
    struct buf names = {0};
    for (size_t i = 0; i < json_array_size(make->tables); i++) {
        const json_t *table = json_array_get(make->tables, i);
        buf_printf(&names, "%s%s.%s", i ? ", " : "", member_text(table, "database"),
                   member_text(table, "table"));
    }
    if (why)
        buf_printf(&names, " (%s)", error_message(why));
    error_set(&make->op.error, CHXA_E_MEMBER_UNAVAILABLE,
              "cannot make a copy: no running node is on the machine of another replica of %s. "
              "Start one, or begin the transaction with copies_min = 1. If one runs, each of these "
              "tables needs the same name and ZooKeeper there, and a view without TO the same UUID",
              buf_str(&names));
    buf_clear(&names);
}

/* Goes on with the chosen node. Without one, the operation fails, unless the prepare may do without
 * a second copy. why: NULL if no node was asked. */
static void place_known(void *arg, const char *node, const struct error *why)
{
    struct copy_make *make = arg;
    struct op *op = &make->op;
    mem_replace(&make->node, node);
    if (node) {
        op_next(op);
        return;
    }
    if (why && why->code == CHXA_E_CLICKHOUSE_UNAVAILABLE) { /* no reason to do with one copy */
        fail(make, why);
        return;
    }
    if (op->error.code == 0 && (why == NULL || why->code == CHXA_E_TARGET_UNSUPPORTED))
        tell_no_node(make, why);
    else if (why)
        add_failure(make, op->error.code ? op->error.code : why->code, why);
    /* Nobody could commit the only copy at a node that has stepped aside. */
    if (op->txn->record.copies_min > 1 || op->txn->record.state == CHXA_PREPARED ||
        op->coord->silence) {
        op_end(op, op->error.code);
        return;
    }
    log_warn("prepared with one copy", "xid=%s reason=\"%s\"", op->xid, error_message(&op->error));
    metrics_count(METRIC_prepares_with_one_copy_total, 1, NULL, NULL);
    op_end(op, 0);
}

/* Returns the key (malloc'd) under which the node for these tables is remembered. It includes the
 * nodes' epochs, so that a restarted node is asked again: its tables may be in another ZooKeeper
 * now. */
static char *place_key(const struct copy_make *make)
{
    size_t n;
    const struct store_node *nodes = store_directory(make->op.coord->store, &n);
    unsigned long long epochs = 0;
    for (size_t i = 0; i < n; i++)
        epochs += nodes[i].epoch;
    char *tables = mem_made(json_dumps(make->replicas, JSON_COMPACT));
    char *key = mem_printf("%llu %s", epochs, tables);
    free(tables);
    return key;
}

static void copy_make_place(struct op *op)
{
    struct copy_make *make = (struct copy_make *)op;
    struct coord *coord = op->coord;
    if (make->key == NULL)
        make->key = place_key(make);
    const char *last = json_string_value(json_object_get(coord->copies->places, make->key));
    if (op->txn->give_way)
        op_fail(op, CHXA_E_CANCELLED, "a rollback was asked for");
    else if (last && peers_is_live(coord->peers, last) && !json_object_get(make->failed, last))
        place_known(make, last, NULL);
    else if (!copy_place_find(coord, make->replicas, make->failed, place_known, make))
        place_known(make, NULL, NULL);
}

/* True if this code from the copy's node would mislead the client, whose own transaction and tables
 * are in order. */
static bool misleads(int code)
{
    return code == CHXA_E_TARGET_UNSUPPORTED || code == CHXA_E_TARGET_NOT_FOUND ||
           code == CHXA_E_TXN_NOT_FOUND || code == CHXA_E_WRONG_STATE ||
           code == CHXA_E_PARTS_LOST || code == CHXA_E_ROLLBACK_ONLY ||
           code == CHXA_E_STORE_UNKNOWN;
}

static void try_elsewhere(struct copy_make *make, const struct error *error)
{
    struct op *op = &make->op;
    add_failure(make, misleads(error->code) ? CHXA_E_MEMBER_UNAVAILABLE : error->code, error);
    json_object_set_new(make->failed, make->node, json_true());
    json_object_del(op->coord->copies->places, make->key);
    op_goto(op, copy_make_place);
}

/* ---- begin ---- */

static void begun(void *arg, const struct peer_answer *answer)
{
    struct copy_make *make = arg;
    branch_count_request("begin", answer->code);
    if (answer->code)
        try_elsewhere(make, answer->error);
    else
        op_next(&make->op);
}

static void copy_make_begin(struct op *op)
{
    struct copy_make *make = (struct copy_make *)op;
    const struct chxa_record *record = &op->txn->record;
    free(make->xid);
    make->xid = chxa_copy_xid(record, coord_number(op->coord));
    char *path = mem_printf("/v1/branches/%s", make->xid);
    json_t *body = branch_begin_body(record);
    json_object_set_new(body, "copy_of", json_string(record->xid));
    json_object_set_new(body, "checkpointed", json_true()); /* no client asks for it later */
    const struct peer_request request = {
        .node = make->node,
        .method = "PUT",
        .path = path,
        .body = body,
        .timeout_ms = op->coord->config->store_timeout_ms + BRANCH_GRACE_MS,
    };
    peers_ask(op->coord->peers, &request, begun, make);
    op_sent(op);
    json_decref(body);
    free(path);
}

/* ---- send ---- */

static void sent(void *arg, int code, struct error *error)
{
    struct copy_make *make = arg;
    make->send = NULL;
    error_clear(&make->sent);
    if (code)
        error_move(&make->sent, error);
    op_wake(&make->op);
}

static void copy_make_send(struct op *op)
{
    struct copy_make *make = (struct copy_make *)op;
    if (op->tries == 1) {
        make->send = copy_send(op->txn, make->node, make->xid, sent, make);
        op_sent(op);
    }
    if (make->send && op->txn->give_way)
        copy_send_cancel(make->send);
    if (make->send)
        op_retry(op, NULL, POLL_MS);
    else if (make->sent.code == 0 || make->sent.code == CHXA_E_PARTS_LOST) /* ours are damaged */
        op_next_or_end(op, make->sent.code, &make->sent);
    else if (make->sent.code == CHXA_E_CLICKHOUSE_UNAVAILABLE ||
             make->sent.code == CHXA_E_CLICKHOUSE_UNKNOWN) /* no reason to do with one copy */
        fail(make, &make->sent);
    else
        try_elsewhere(make, &make->sent);
}

/* ---- prepare ---- */

static void name_copy(struct copy_make *make)
{
    struct op *op = &make->op;
    json_t *places = op->coord->copies->places;
    json_t *copy = mem_made(
        json_pack("{s:s,s:s,s:O}", "id", make->xid, "node", make->node, "tables", make->tables));
    free(op->txn->new_copy);
    op->txn->new_copy = mem_made(json_dumps(copy, JSON_COMPACT));
    json_decref(copy);
    if (json_object_size(places) >= PLACES_MAX)
        json_object_clear(places);
    json_object_set_new(places, make->key, json_string(make->node));
}

static void prepared(void *arg, const struct peer_answer *answer)
{
    struct copy_make *make = arg;
    struct op *op = &make->op;
    branch_count_request("prepare", answer->code);
    if (answer->code) {
        try_elsewhere(make, answer->error);
    } else if (chxa_state_from_name(member_text(answer->body, "state")) == CHXA_PREPARED) {
        name_copy(make);
        op_next(op);
    } else if (op->txn->give_way) {
        op_fail(op, CHXA_E_CANCELLED, "a rollback was asked for");
    } else if (chxa_state_from_name(member_text(answer->body, "state")) == CHXA_INITIALIZED) {
        const char *reason = member_text(answer->body, "reason");
        txn_note(op->txn, "waiting for its copy (node %s)%s%s", make->node, *reason ? ": " : "",
                 reason);
        op_retry(op, NULL, POLL_MS);
    } else {
        error_set(answer->error, CHXA_E_MEMBER_UNAVAILABLE, "node %s has rolled it back",
                  make->node);
        try_elsewhere(make, answer->error);
    }
}

static void copy_make_prepare(struct op *op)
{
    struct copy_make *make = (struct copy_make *)op;
    json_t *ids = copy_send_ids(op->txn);
    struct buf keep = {0};
    for (size_t i = 0; i < json_array_size(ids); i++)
        buf_printf(&keep, "%s ", member_at(ids, i));
    char *path = mem_printf("/v1/branches/%s/prepare", make->xid);
    char *wait_ms = mem_printf("%u", BRANCH_PREPARE_WAIT_MS);
    json_t *body = mem_made(json_pack("{s:s}", "keep", buf_str(&keep)));
    const struct peer_request request = {
        .node = make->node,
        .method = "POST",
        .path = path,
        .params = &(struct ch_param){"wait_ms", wait_ms},
        .n_params = 1,
        .body = body,
        .timeout_ms = BRANCH_PREPARE_WAIT_MS + BRANCH_GRACE_MS,
    };
    peers_ask(op->coord->peers, &request, prepared, make);
    op_sent(op);
    json_decref(body);
    free(wait_ms);
    free(path);
    buf_clear(&keep);
    json_decref(ids);
}

/* ---- the end ---- */

static void copy_make_finished(struct op *op, int code)
{
    struct copy_make *make = (struct copy_make *)op;
    make->done(make->arg, code, &op->error);
}

static void copy_make_release(struct op *op)
{
    struct copy_make *make = (struct copy_make *)op;
    json_decref(make->tables);
    json_decref(make->replicas);
    json_decref(make->failed);
    replica_free(make->replica);
    error_clear(&make->sent);
    free(make->key);
    free(make->node);
    free(make->xid);
    free(make);
}
