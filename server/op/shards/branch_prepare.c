/* SPDX-License-Identifier: Apache-2.0
 *
 * See branch_prepare.h.
 *
 * It deletes only the parts of writes that the prepare does not name, which were never promised.
 */
#include "op/shards/branch_prepare.h"

#include "base/buf.h"
#include "base/mem.h"
#include "op/shards/peers.h"
#include "op/shards/shards_state.h"
#include "op/shards/share_overwrite.h"
#include "op/shards/share_replicas.h"
#include "op/txn/expected_writes.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

/* ---- the shares at this node ---- */

bool shares_matter(const struct txn *txn)
{
    bool matter = txn->record.token != NULL;
    for (size_t i = 0; !matter && i < txn->record.n_writes; i++)
        matter = txn->record.writes[i].shares != NULL;
    return matter;
}

/* Returns the token in the id of the first share, malloc'd; or NULL. */
static char *token_in_shares(const struct chxa_record *record)
{
    char *token = NULL;
    for (size_t i = 0; token == NULL && i < record->n_writes; i++) {
        const struct chxa_shares *shares = &record->writes[i].sent;
        const char *dot = shares->n ? strchr(shares->items[0].id, '.') : NULL;
        if (dot && strcspn(dot + 1, ".") == CHXA_TOKEN_BYTES)
            token = mem_strndup(dot + 1, CHXA_TOKEN_BYTES);
    }
    return token;
}

bool shares_know_token(const struct txn *txn)
{
    const struct chxa_record *record = &txn->record;
    bool is_lost = record->token == NULL && record->state == CHXA_INITIALIZED;
    char *token = is_lost ? token_in_shares(record) : NULL;
    bool knows = token != NULL;
    free(token);
    return knows;
}

void shares_amend_token(struct op *op, struct chxa_record *record)
{
    record->token = token_in_shares(&op->txn->record);
}

json_t *shares_parse(const char *keep)
{
    json_t *set = json_object();
    for (const char *at = keep + strspn(keep, " "); *at; at += strspn(at, " ")) {
        size_t len = strcspn(at, " ");
        size_t id_len = strcspn(at, " =");
        json_object_setn_new(set, at, id_len,
                             id_len < len ? json_stringn(at + id_len + 1, len - id_len - 1)
                                          : json_true());
        at += len;
    }
    return set;
}

static char *shares_text(const struct chxa_record *root, const char *node)
{
    json_t *ids = chxa_shares_at(root, node);
    struct buf text = {0};
    json_t *written = shares_written(root);
    for (size_t i = 0; i < json_array_size(ids); i++) {
        const char *partitions = json_string_value(json_object_get(written, member_at(ids, i)));
        buf_printf(&text, "%s%s%s ", member_at(ids, i), partitions ? "=" : "",
                   partitions ? partitions : "");
    }
    json_decref(written);
    json_decref(ids);
    char *joined = mem_strdup(buf_str(&text));
    buf_clear(&text);
    return joined;
}

/* True if the write must still be dropped, because `keep` does not name it. In a root, that applies
 * only to shares. In a branch, nothing counts but what the root names. */
static bool is_to_drop(const struct chxa_record *record, const json_t *keep,
                       const struct chxa_write *write)
{
    return !write->dropped && (record->parent || chxa_is_share(record, write->write_id)) &&
           json_object_get(keep, write->write_id) == NULL;
}

/* Returns the partitions that the root has named for this entry of a share, or NULL. */
static const char *written_for(const json_t *keep, const struct chxa_write *write)
{
    return write->view ? NULL : json_string_value(json_object_get(keep, write->write_id));
}

static bool has_other_partitions(const json_t *keep, const struct chxa_write *write)
{
    const char *written = written_for(keep, write);
    return written && (write->written == NULL || strcmp(written, write->written) != 0);
}

static int check_missing(const struct chxa_record *record, const json_t *keep, struct error *error)
{
    json_t *missing = json_deep_copy(keep);
    for (size_t i = 0; i < record->n_writes; i++)
        if (!record->writes[i].dropped)
            json_object_del(missing, record->writes[i].write_id);
    size_t n = json_object_size(missing);
    json_decref(missing);
    return n == 0 ? 0
                  : error_set(error, CHXA_E_PARTS_LOST,
                              "transaction %s lacks %zu of its %zu shares: roll back and write the "
                              "rows again",
                              record->xid, n, json_object_size(keep));
}

static int check_merged(const struct chxa_record *record, const json_t *keep, struct error *error)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].merged && is_to_drop(record, keep, &record->writes[i]))
            return error_set(error, CHXA_E_PARTS_LOST,
                             "an earlier prepare of transaction %s has merged the rows of a failed "
                             "write with other rows: roll back and write the rows again",
                             record->xid);
    return 0;
}

int shares_choose(struct txn *txn, struct error *error)
{
    struct chxa_record *record = &txn->record;
    if (txn->named)
        expected_writes_drop_others(txn, txn->named);
    if (!shares_matter(txn))
        return 0;
    if (record->token == NULL)
        return error_set(error, CHXA_E_PARTS_LOST,
                         "the store has lost the branches of transaction %s: roll back and write "
                         "the rows again",
                         record->xid);
    if (record->parent == NULL &&
        (shares_check_overwrites(record, error) || replicas_check(record, NULL, error)))
        return error->code;
    if (record->parent == NULL) {
        char *text = shares_text(record, record->owner);
        json_decref(txn->shards->keep);
        txn->shards->keep = shares_parse(text);
        free(text);
    }
    if (check_missing(record, txn->shards->keep, error) ||
        check_merged(record, txn->shards->keep, error))
        return error->code;
    for (size_t i = 0; i < record->n_writes; i++) {
        struct chxa_write *write = &record->writes[i];
        if (is_to_drop(record, txn->shards->keep, write))
            write->dropped = true;
        if (write->dropped)
            mem_replace(&write->condition, NULL);
        mem_replace(&write->written, written_for(txn->shards->keep, write));
    }
    return 0;
}

int shares_compare(const struct chxa_record *record, const json_t *keep, struct error *error)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if (is_to_drop(record, keep, &record->writes[i]) ||
            has_other_partitions(keep, &record->writes[i]))
            return error_set(error, CHXA_E_PARTS_LOST,
                             "transaction %s was prepared with other shares: roll back and write "
                             "the rows again",
                             record->xid);
    return check_missing(record, keep, error);
}

int shares_remove(const struct txn *txn, struct error *error)
{
    const struct chxa_record *record = &txn->record;
    int code = 0;
    for (size_t i = 0; code == 0 && i < record->n_writes; i++)
        if (record->writes[i].dropped)
            code = txn_remove_parts(txn, &record->writes[i].target, record->writes[i].parts,
                                    record->writes[i].n_parts, error);
    return code;
}

void shares_drop(struct txn *txn)
{
    for (size_t i = 0; i < txn->record.n_writes; i++) {
        struct chxa_write *write = &txn->record.writes[i];
        if (!write->dropped)
            continue;
        txn->n_parts -= write->n_parts;
        while (write->n_parts)
            chxa_part_clear(&write->parts[--write->n_parts]);
        write->rows = write->bytes = write->quorum = 0;
        write->awaits_active = false;
    }
}

/* ---- the root's branches ---- */

struct branch_round *branches_prepare(struct txn *txn)
{
    struct branch_round *round =
        branch_round_new(txn->coord, chxa_branches_elsewhere(&txn->record));
    if (round == NULL)
        return NULL;
    for (size_t i = 0; i < round->n_replies; i++)
        round->replies[i].keep = shares_text(&txn->record, round->replies[i].node);
    branches_prepare_again(round);
    return round;
}

void branches_prepare_again(struct branch_round *round)
{
    branch_round_send(
        round, &(struct branch_request){.action = "prepare", .wait_ms = BRANCH_PREPARE_WAIT_MS});
}

/* Turns a branch's TXN_NOT_FOUND or WRONG_STATE into PARTS_LOST. The client's transaction exists
 * and is Initialized, so these codes would mislead it. */
static void translate(struct branch_reply *reply)
{
    if (reply->error.code == CHXA_E_TXN_NOT_FOUND || reply->error.code == CHXA_E_WRONG_STATE)
        error_set(&reply->error, CHXA_E_PARTS_LOST,
                  "its rows are lost (%s): roll back and write the rows again",
                  error_message(&reply->error));
}

/* Turns a branch's error into PARTS_LOST if its node is gone. With copies, no client waits for a
 * machine that may never return. */
static void give_up_on_node(const struct branch_round *round, struct branch_reply *reply)
{
    if (reply->error.code && peers_is_gone(round->coord->peers, reply->node))
        error_set(&reply->error, CHXA_E_PARTS_LOST,
                  "it is gone, with rows that were not prepared: roll back and write the rows "
                  "again");
}

int branches_prepared(const struct txn *txn, struct branch_round *round, bool again,
                      bool *ret_pending, struct error *error)
{
    int code = 0;
    *ret_pending = false;
    for (size_t i = 0; i < round->n_replies; i++) {
        struct branch_reply *reply = &round->replies[i];
        if (reply->settled || branch_reply_pass_committed(reply) ||
            (again && reply->error.code == CHXA_E_TXN_NOT_FOUND)) {
            error_clear(&reply->error);
            reply->settled = true;
            continue;
        }
        translate(reply);
        if (txn->record.copies && !again)
            give_up_on_node(round, reply);
        if (reply->error.code && (code == 0 || chxa_error_retryable(code)))
            code = reply->error.code;
        reply->settled = reply->error.code == 0 && !reply->pending && reply->state == CHXA_PREPARED;
        *ret_pending = *ret_pending || !reply->settled;
    }
    if (code) {
        char *whom = branch_round_explain(round);
        error_set_caused(error, code, branch_round_causes(round), "cannot prepare %s", whom);
        free(whom);
    }
    return code;
}
