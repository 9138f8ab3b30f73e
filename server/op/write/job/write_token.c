/* SPDX-License-Identifier: Apache-2.0
 *
 * Leaves out a write that repeats an earlier one of its transaction: with the same
 * insert_deduplication_token, statement and rows, into a table that would drop it. Its client gets
 * the response of a replay. Only such a repeat costs a query.
 *
 * It also looks beyond a transaction that has no id of its client's: see token_claim.h.
 *
 * The tokens are in memory. A restart rolls back a session's transaction anyway.
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "op/txn/upward.h"
#include "op/write/job/token_claim.h"
#include "op/write/write_state.h"
#include "proto/member.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"
#include "tables/cluster.h"

#include <string.h>

#define TWIN_POLL_MS 5U

/* Returns the name of the token and the rows, once the body has ended. A query has no body, but
 * ClickHouse drops it if it fills the same partitions. */
static const char *digest_of(struct coord_write *write)
{
    struct write_token *token = &write->token;
    if (token->hash) {
        hash_text(token->hash, write->write.query_hash);
        for (size_t i = 0; write->head.reads && i < write->write.n_parts; i++)
            hash_text(token->hash, write->write.parts[i].partition_id);
        hash_final(token->hash, token->digest);
        token->hash = NULL;
    }
    return token->digest;
}

static const json_t *find_earlier(struct coord_write *write)
{
    const struct txn *txn = write->op.txn;
    const json_t *earlier = json_object_get(txn->write->tokens, digest_of(write));
    /* The id may have stood for another transaction. */
    return json_integer_value(json_object_get(earlier, "of")) == txn->record.created_ms ? earlier
                                                                                        : NULL;
}

/* True if an equal write is about to be staged. */
static bool has_twin(struct coord_write *write)
{
    const struct coord_write *other = NULL;
    TAILQ_FOREACH (other, &write->op.txn->write->writes, link)
        if (other != write && other->token.is_first &&
            strcmp(other->token.digest, digest_of(write)) == 0)
            return true;
    return false;
}

/* True if nothing but the token keeps a second run of the job from doubling these rows. */
static bool relies_on_token(const struct coord_write *write)
{
    const struct chxa_record *record = &write->op.txn->record;
    return chxa_has_prefix(record->xid, SQL_XID_PREFIX) && write->condition == NULL &&
           write->overwrite.value == NULL && !delete_find(record, &write->write.target) &&
           !overwrite_covers(record, &write->write);
}

bool write_token_may_repeat(struct coord_write *write)
{
    /* Only the shards would know which partitions a query has filled. */
    if (write->token.insert == NULL || (write->head.reads && write->graph->tables[0].route))
        return false;
    write->token.is_first = !has_twin(write) && find_earlier(write) == NULL;
    return !write->token.is_first || relies_on_token(write);
}

void write_token_remember(struct coord_write *write)
{
    struct txn *txn = write->op.txn;
    if (*write->token.digest == '\0' || write->replaying)
        return;
    if (txn->write->tokens == NULL)
        txn->write->tokens = mem_made(json_object());
    json_object_set_new(txn->write->tokens, digest_of(write),
                        json_pack("{s:s, s:I, s:I}", "write_id", write->write_id, "parts",
                                  (json_int_t)txn->n_parts, "of",
                                  (json_int_t)txn->record.created_ms));
}

static void go_on(struct coord_write *write)
{
    op_goto(&write->op, write->forward ? write_forward : write_record);
}

static void go_on_or_fail(void *arg, int code, struct error *error)
{
    struct coord_write *write = arg;
    if (code == 0) {
        go_on(write);
        return;
    }
    error_move(&write->op.error, error);
    write_unstage(write);
}

static void window_known(void *arg, int code, struct error *error, uint64_t blocks)
{
    struct coord_write *write = arg;
    const struct txn *txn = write->op.txn;
    const json_t *earlier = find_earlier(write);
    if (code || blocks == 0) {
        go_on_or_fail(write, code, error);
    } else if (earlier == NULL) {
        token_claim(txn, write->caller, digest_of(write), go_on_or_fail, write);
    } else if (txn->n_parts - (size_t)member_number(earlier, "parts") < blocks) {
        mem_replace(&write->write_id, member_text(earlier, "write_id"));
        write->replaying = true;
        write_unstage(write);
    } else {
        go_on(write);
    }
}

void write_repeat(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const struct cluster_route *route = write->graph->tables[0].route;
    /* This server's table stands for those of all shards. */
    const struct chxa_target table =
        route ? (struct chxa_target){.database = route->database, .table = route->table}
              : write->write.target;
    if (has_twin(write))
        op_retry(op, NULL, TWIN_POLL_MS);
    else if (write_token_may_repeat(write))
        dedup_find_window(op->coord, write->token.insert, &table, window_known, write);
    else
        go_on(write);
}
