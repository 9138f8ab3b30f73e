/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a transaction a root, and begins its branches. See branch.h.
 *
 * After a crash in "announce", recovery finds the root with or without a token, and no branch. A
 * branch whose begin was not answered is empty. No root lists it, so it is rolled back.
 */
#include "op/shards/branch.h"

#include "base/mem.h"
#include "base/metrics.h"
#include "op/shards/peers.h"
#include "op/shards/shards_state.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#define ANNOUNCE_POLL_MS 2u

/* ---- the token ---- */

void root_amend_token(struct op *op, struct chxa_record *record)
{
    unsigned long long bits[2];
    (void)op;
    if (record->token)
        return;
    if (getrandom(bits, sizeof bits, 0) != sizeof bits)
        abort();
    record->token = mem_printf("%016llx%016llx", bits[0], bits[1]);
}

/* Ends the step that stores the token. An unknown outcome becomes STORE_UNAVAILABLE: no share was
 * sent yet, so it is a plain failure for the client. */
static void announced(struct op *op, int code)
{
    op->txn->announcing = false;
    if (code == 0)
        op_next(op);
    else if (code == CHXA_E_STORE_UNKNOWN || code == CHXA_E_STORE_CONFLICT)
        op_fail(op, CHXA_E_STORE_UNAVAILABLE,
                "the store has not confirmed the transaction's first write to shards: try again");
    else
        op_end(op, code);
}

void root_announce(struct op *op)
{
    struct txn *txn = op->txn;
    if (txn->record.token) {
        op_next(op);
    } else if (txn->announcing) {
        op_retry(op, NULL, ANNOUNCE_POLL_MS);
    } else {
        txn->announcing = true;
        txn_store_amended(op, CHXA_INITIALIZED, chxa_record_reason(&txn->record), false,
                          root_amend_token, announced);
    }
}

/* ---- branches ---- */

static const char *root_xid(const struct chxa_record *record)
{
    return record->parent ? record->parent : record->xid;
}

static const char *root_owner(const struct chxa_record *record)
{
    return record->parent ? record->parent_owner : record->owner;
}

char *branch_xid(const struct txn *txn, const char *node)
{
    const struct chxa_record *record = &txn->record;
    return strcmp(node, root_owner(record)) == 0 ? mem_strdup(root_xid(record))
                                                 : chxa_branch_xid(record->token, node);
}

struct beginning {
    struct txn *txn;
    char *node, *xid;
    branch_begun_cb *done;
    void *arg;
    struct error error;
};

static void begun(void *arg, const struct peer_answer *answer)
{
    struct beginning *beginning = arg;
    struct txn *txn = beginning->txn;
    enum chxa_state state = chxa_state_from_name(member_text(answer->body, "state"));
    branch_count_request("begin", answer->code);
    if (answer->code == 0) {
        txn->shards->begun = txn->shards->begun ? txn->shards->begun : json_object();
        json_object_set_new(txn->shards->begun, beginning->node, json_string(beginning->xid));
    } else if (state == CHXA_ABORTING || state == CHXA_ABORTED) {
        error_set(&beginning->error, CHXA_E_ROLLBACK_ONLY,
                  "node %s has rolled back its branch %s: roll back and write the rows again",
                  beginning->node, beginning->xid);
    } else if (state == CHXA_PREPARED) {
        error_set(&beginning->error, CHXA_E_WRONG_STATE,
                  "cannot write: an earlier request has prepared the branch at node %s. Repeat "
                  "that request, or roll back",
                  beginning->node);
    } else {
        error_move(&beginning->error, answer->error);
    }
    beginning->done(beginning->arg, beginning->error.code, &beginning->error);
    error_clear(&beginning->error);
    free(beginning->node);
    free(beginning->xid);
    free(beginning);
}

json_t *branch_begin_body(const struct chxa_record *record)
{
    return mem_made(json_pack("{s:s,s:s,s:s*,s:I,s:I,s:b}", "parent", root_xid(record),
                              "parent_owner", root_owner(record), "user", record->user,
                              "timeout_ms", (json_int_t)record->timeout_ms, "quorum",
                              (json_int_t)record->quorum, "checkpointed", record->checkpointed));
}

static void send_begin(struct beginning *beginning)
{
    const struct chxa_record *record = &beginning->txn->record;
    struct coord *coord = beginning->txn->coord;
    char *path = mem_printf("/v1/branches/%s", beginning->xid);
    json_t *body = branch_begin_body(record);
    if (record->compact)
        json_object_set_new(body, "compact", json_true());
    if (record->copies) {
        json_object_set_new(body, "copies", json_integer((json_int_t)record->copies));
        json_object_set_new(body, "copies_min", json_integer((json_int_t)record->copies_min));
    }
    struct peer_request request = {
        .node = beginning->node,
        .method = "PUT",
        .path = path,
        .body = body,
        .timeout_ms = coord->config->store_timeout_ms + BRANCH_GRACE_MS,
    };
    peers_ask(coord->peers, &request, begun, beginning);
    json_decref(body);
    free(path);
}

bool branch_begin(struct txn *txn, const char *node, branch_begun_cb *done, void *arg)
{
    if (strcmp(node, txn->record.owner) == 0 || strcmp(node, root_owner(&txn->record)) == 0 ||
        json_object_get(txn->shards->begun, node))
        return true;
    struct beginning *beginning = mem_alloc(sizeof *beginning);
    beginning->txn = txn;
    beginning->node = mem_strdup(node);
    beginning->xid = branch_xid(txn, node);
    beginning->done = done;
    beginning->arg = arg;
    send_begin(beginning);
    return false;
}
