/* SPDX-License-Identifier: Apache-2.0
 *
 * See equal_parts.h. A staged part is identified by a key, "<hash of the token> <partition id>". The
 * steps first collect the earlier parts with such a key, and then rule out those that no longer count.
 */
#include "op/dedup/equal_parts.h"

#include "base/mem.h"
#include "op/dedup/dedup_step.h"
#include "op/dedup/part_claims.h"
#include "op/dedup/part_fate.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "tables/table_window.h"

#include <stdlib.h>
#include <string.h>

/* An element of `earlier` is a part as part_fate.h takes it. Then come the times between which it
 * was written. */
enum { PARTITION, IDENTITY, BLOCK, SINCE_S, UNTIL_S };

struct search {
    struct op op;
    struct equal_parts_question question;
    const char *database, *table;
    json_t *staged;   /* the set of the staged parts' keys */
    json_t *earlier;  /* the array of those earlier parts */
    uint64_t since_s; /* none of them was written before this */
    struct part_claims *claims;
    bool is_foreign;   /* another node has committed an earlier part */
    bool may_lag;      /* … and this replica may not have fetched it yet */
    bool is_undecided; /* the transaction of an earlier part may still commit */
    bool found;
    equal_parts_cb *done;
    void *arg;
};

static op_step_run list_staged, read_claims, read_window, find_fate, take_claims;

static const struct op_step equal_parts_steps[] = {
    /* compute the keys of the staged parts */
    {"staged", list_staged, STEP_LEADS, FOR_DEDUP},
    /* collect the earlier parts from their claims; if there are none, go on at "claim" */
    {"claims", read_claims, STEP_LEADS, FOR_DEDUP},
    /* rule out those that have left the deduplication window */
    {"window", read_window, STEP_READS, FOR_DEDUP},
    /* find out whether the others were dropped */
    {"fate", find_fate, STEP_READS, FOR_DEDUP},
    /* no equal part counts: claim the staged ones, so that later INSERTs find them */
    {"claim", take_claims, STEP_LEADS, FOR_DEDUP},
};

OP_KIND(equal_parts);

void equal_parts_find(struct coord *coord, const struct equal_parts_question *question,
                      equal_parts_cb *done, void *arg)
{
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.op.xid = mem_strdup(question->xid),
                              .question = *question,
                              .database = question->target->database,
                              .table = question->target->table,
                              .staged = json_object(),
                              .earlier = json_array(),
                              .since_s = UINT32_MAX,
                              .done = done,
                              .arg = arg};
    op_start(&search->op, &equal_parts_kind, coord, NULL, NULL);
}

/* ---- the staged parts ---- */

static const char *partition_of(const char *key)
{
    return key + CHXA_IDENTITY_DIGITS + 1;
}

/* Adds the token's key for each partition, because ClickHouse remembers a token in each partition,
 * whatever the rows are. */
static void add_token_keys(struct search *search, const struct chxa_part *parts, size_t n_parts)
{
    char digest[HASH_HEX_BYTES + 1];
    hash_of(search->question.token, strlen(search->question.token), digest);
    for (size_t i = 0; i < n_parts; i++) {
        char *key = mem_printf("%.*s %s", (int)CHXA_IDENTITY_DIGITS, digest, parts[i].partition_id);
        json_object_set_new(search->staged, key, json_true());
        free(key);
    }
}

static void list_staged(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct equal_parts_question *question = &search->question;
    const struct txn *txn = txn_find(op->coord, question->xid);
    size_t n_parts = 0;
    struct chxa_part *parts = txn ? record_parts(&txn->record, question->target, &n_parts) : NULL;
    add_token_keys(search, parts, n_parts);
    free(parts);
    if (n_parts == 0) {
        op_end(op, 0);
        return;
    }
    search->claims = part_claims_new(op->coord, &txn->record, question->window_name,
                                     question->target, search->staged);
    op_next(op);
}

/* ---- collecting the earlier parts ---- */

static void claim_found(void *arg, const char *key, const struct part_claimed *claimed)
{
    struct search *search = arg;
    search->is_undecided |= claimed->is_undecided;
    search->is_foreign |= !claimed->is_ours;
    json_array_append_new(search->earlier,
                          json_pack("[s, s, I, I, I]", partition_of(key), "",
                                    (json_int_t)claimed->block, (json_int_t)claimed->since_s,
                                    (json_int_t)claimed->until_s));
}

static void claims_read(void *arg, int code, const struct error *error)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    if (json_array_size(search->earlier) == 0)
        op_goto(&search->op, take_claims);
    else if (search->is_undecided)
        op_fail(&search->op, CHXA_E_BUSY, "Another INSERT is storing an equal part");
    else
        op_next(&search->op);
}

static void read_claims(struct op *op)
{
    struct search *search = (struct search *)op;
    part_claims_read(search->claims, claim_found, claims_read, search);
}

/* ---- ruling them out ---- */

/* Goes on to claim the staged parts, unless the earlier ones may only be missing because this
 * replica is behind. */
static void all_ruled_out(struct search *search)
{
    if (search->may_lag)
        op_fail(&search->op, CHXA_E_BUSY, "This replica may have yet to fetch an equal part");
    else
        op_goto(&search->op, take_claims);
}

static uint64_t number_at(const json_t *part, size_t i)
{
    return (uint64_t)json_integer_value(json_array_get(part, i));
}

/* Removes the earlier parts whose partition is empty, or that have left the window. */
static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    bool have_all_passed = true;
    for (size_t i = json_array_size(search->earlier); i-- > 0;) {
        json_t *part = json_array_get(search->earlier, i);
        const struct window_partition *partition =
            window->engine ? table_window_partition(window, member_at(part, PARTITION)) : NULL;
        uint64_t block = number_at(part, BLOCK), since_s = number_at(part, SINCE_S);
        bool has_passed = partition && table_window_has_passed(window, partition, block,
                                                               number_at(part, UNTIL_S));
        have_all_passed &= has_passed;
        if (block == INT64_MAX)
            json_array_set_new(part, BLOCK, json_null());
        if (partition == NULL || has_passed)
            json_array_remove(search->earlier, i);
        else if (since_s < search->since_s)
            search->since_s = since_s;
    }
    search->may_lag = search->is_foreign && window->queued && !have_all_passed;
    if (json_array_size(search->earlier))
        op_next(&search->op);
    else
        all_ruled_out(search);
}

static void read_window(struct op *op)
{
    struct search *search = (struct search *)op;
    size_t n = json_array_size(search->earlier);
    const char **partitions = mem_array(n, sizeof *partitions);
    for (size_t i = 0; i < n; i++)
        partitions[i] = member_at(json_array_get(search->earlier, i), PARTITION);
    table_window_load(op->coord->client, &op->coord->caps, search->database, search->table,
                      partitions, n, window_read, search);
    free(partitions);
}

static void fate_found(void *arg, int code, struct error *error, enum part_fate fate)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    search->found = fate != FATE_DROPPED;
    if (search->found)
        op_end(&search->op, 0);
    else
        all_ruled_out(search);
}

static void find_fate(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct fate_question question = {.database = search->database,
                                           .table = search->table,
                                           .parts = search->earlier,
                                           .since_s = search->since_s};
    part_fate_find(op->coord->client, &question, fate_found, search);
}

/* ---- the end ---- */

static void claims_taken(void *arg, int code, const struct error *error)
{
    struct search *search = arg;
    if (!dedup_failure_ends_step(&search->op, code, error))
        op_next(&search->op);
}

static void take_claims(struct op *op)
{
    struct search *search = (struct search *)op;
    part_claims_take(search->claims, claims_taken, search);
}

static void equal_parts_finished(struct op *op, int code)
{
    struct search *search = (struct search *)op;
    search->done(search->arg, code, &op->error, search->found);
}

static void equal_parts_release(struct op *op)
{
    struct search *search = (struct search *)op;
    if (search->claims)
        part_claims_free(search->claims);
    json_decref(search->staged);
    json_decref(search->earlier);
    free(search);
}
