/* SPDX-License-Identifier: Apache-2.0
 *
 * See equal_parts.h. A staged part is identified by a key, "<hash> <partition id>". The steps first
 * collect the earlier parts with such a key, and then rule out those that no longer count.
 */
#include "op/dedup/equal_parts.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/copies/replica_proof.h"
#include "op/dedup/dedup_step.h"
#include "op/dedup/expected_ids.h"
#include "op/dedup/part_claims.h"
#include "op/dedup/part_fate.h"
#include "op/dedup/rows_left.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "tables/table_window.h"

#include <stdlib.h>
#include <string.h>

#define ASKED_MAX 10000U /* the parts' hashes must fit into a query */

/* The columns of the query in list_parts. */
enum { PARTITION, IDENTITY, BLOCK, WRITTEN_S, PLAIN_HASH };
/* An element of `earlier` has the first three, so it is a part as part_fate.h takes it. Then come
 * the times between which it was written. */
enum { SINCE_S = BLOCK + 1, UNTIL_S };

struct search {
    struct op op;
    struct equal_parts_question question;
    const char *database, *table;
    json_t *staged;          /* the set of the staged parts' keys */
    json_t *matched;         /* those of them that an earlier part has too */
    json_t *earlier;         /* the array of those earlier parts */
    uint64_t since_s;        /* none of them was written before this */
    bool needs_all;          /* ClickHouse would drop all of the staged parts, or none */
    struct replica *replica; /* NULL: it has no parts to fetch */
    struct part_claims *claims;
    bool has_claimed;  /* an earlier part is known only from its claim */
    bool is_foreign;   /* … and another node has committed it */
    bool may_lag;      /* … and this replica may not have fetched it yet */
    bool is_undecided; /* the transaction of an earlier part may still commit */
    enum equal_parts found;
    equal_parts_cb *done;
    void *arg;
};

static op_step_run list_staged, read_lag, load_replica, check_fetches, list_parts, read_claims,
    read_window, find_fate, find_rows, take_claims;

static const struct op_step equal_parts_steps[] = {
    /* compute the keys of the staged parts; with a token, go on at "claims" */
    {"staged", list_staged, STEP_LEADS, FOR_DEDUP},
    /* ask whether this replica has parts to fetch */
    {"lag", read_lag, STEP_READS, FOR_DEDUP},
    /* if it has: find it in ZooKeeper */
    {"replica", load_replica, STEP_READS, FOR_DEDUP},
    /* … and fail with BUSY if one of those parts equals a staged one */
    {"fetches", check_fetches, STEP_READS, FOR_DEDUP},
    /* collect the equal parts that system.parts lists */
    {"parts", list_parts, STEP_READS, FOR_DEDUP},
    /* add those that only a claim remembers; if there are none at all, go on at "claim" */
    {"claims", read_claims, STEP_LEADS, FOR_DEDUP},
    /* rule out those that have left the deduplication window */
    {"window", read_window, STEP_READS, FOR_DEDUP},
    /* find out whether the others were dropped */
    {"fate", find_fate, STEP_READS, FOR_DEDUP},
    /* if the parts cannot tell: look for the rows themselves */
    {"rows", find_rows, STEP_LEADS, FOR_DEDUP},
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
                              .matched = json_object(),
                              .earlier = json_array(),
                              .since_s = UINT32_MAX,
                              .found = EQUAL_NONE,
                              .done = done,
                              .arg = arg};
    op_start(&search->op, &equal_parts_kind, coord, NULL, NULL);
}

static void end_with(struct search *search, enum equal_parts found)
{
    search->found = found;
    op_end(&search->op, 0);
}

/* ---- the staged parts ---- */

/* Returns the key of a part's values, malloc'd. An origin is mixed into the hash, so that the key
 * can only match a claim, and no part in system.parts. */
static char *key_of(const struct chxa_part *part, const char *origin)
{
    char digest[HASH_HEX_BYTES + 1];
    snprintf(digest, sizeof digest, "%0*llx", (int)CHXA_IDENTITY_DIGITS,
             (unsigned long long)part->plain_hash);
    if (origin) {
        struct hash *hash = hash_new();
        hash_text(hash, origin);
        hash_text(hash, digest);
        hash_final(hash, digest);
    }
    return mem_printf("%.*s %s", (int)CHXA_IDENTITY_DIGITS, digest, part->partition_id);
}

static const char *partition_of(const char *key)
{
    return key + CHXA_IDENTITY_DIGITS + 1;
}

/* True if the parts may all come from one block, which gives each partition at most one part. */
static bool is_one_block(const struct chxa_part *parts, size_t n_parts)
{
    json_t *partitions = json_object();
    for (size_t i = 0; i < n_parts; i++)
        json_object_set_new(partitions, parts[i].partition_id, json_true());
    bool is_one = json_object_size(partitions) == n_parts;
    json_decref(partitions);
    return is_one;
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

/* Adds the key of each part. Returns true if ClickHouse would drop one as a repeat of another. */
static bool add_part_keys(struct search *search, const struct chxa_part *parts, size_t n_parts)
{
    size_t n_asked = 0;
    for (; n_asked < n_parts && n_asked < ASKED_MAX; n_asked++) {
        char *key = key_of(&parts[n_asked], search->question.origin);
        json_object_set_new(search->staged, key, json_true());
        free(key);
    }
    bool hashes_blocks = expected_ids_hash_blocks(search->op.coord);
    search->needs_all = hashes_blocks && is_one_block(parts, n_parts);
    return !hashes_blocks && !search->question.origin && json_object_size(search->staged) < n_asked;
}

static void list_staged(struct op *op)
{
    struct search *search = (struct search *)op;
    const struct equal_parts_question *question = &search->question;
    const struct txn *txn = txn_find(op->coord, question->xid);
    size_t n_parts = 0;
    struct chxa_part *parts = txn ? record_parts(&txn->record, question->target, &n_parts) : NULL;
    bool repeats_itself = false;
    if (question->token)
        add_token_keys(search, parts, n_parts);
    else
        repeats_itself = add_part_keys(search, parts, n_parts);
    free(parts);
    if (n_parts == 0 || repeats_itself) {
        end_with(search, repeats_itself ? EQUAL_STAGED : EQUAL_NONE);
        return;
    }
    search->claims = part_claims_new(op->coord, &txn->record, question->window_name,
                                     question->target, search->staged, question->token != NULL);
    op_goto(op, question->token ? read_claims : read_lag);
}

/* ---- a replica that is behind ---- */

static void lag_read(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    if (!dedup_failure_ends_step(&search->op, answer->code, answer->error))
        op_goto(&search->op, ch_number(answer->rows, 0, 0) ? load_replica : list_parts);
}

static void read_lag(struct op *op)
{
    struct search *search = (struct search *)op;
    ch_select_tables(op->coord->client, CH_ROW("n"), lag_read, search,
                     "SELECT countIf(inserts_in_queue > 0 OR log_max_index >= greatest(log_pointer,"
                     " 1)) FROM system.replicas WHERE database = %q AND table = %q",
                     search->database, search->table);
}

static void replica_loaded(void *arg, int code, struct error *error, struct replica *replica)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    search->replica = replica;
    op_next(&search->op);
}

static void load_replica(struct op *op)
{
    struct search *search = (struct search *)op;
    replica_load(op->coord->client, &op->coord->caps, search->database, search->table,
                 replica_loaded, search);
}

static void fetches_checked(void *arg, int code, struct error *error,
                            const struct replica_parts_seen *seen)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    const char *key;
    json_t *unused;
    json_object_foreach (search->staged, key, unused) {
        char *hash = mem_strndup(key, CHXA_IDENTITY_DIGITS);
        bool is_awaited = replica_proof_awaits_part(seen, hash, partition_of(key));
        free(hash);
        if (is_awaited) {
            op_fail(&search->op, CHXA_E_BUSY, "This replica has yet to fetch an equal part");
            return;
        }
    }
    op_next(&search->op);
}

static void check_fetches(struct op *op)
{
    struct search *search = (struct search *)op;
    json_t *partitions = json_object(), *unused;
    const char *key;
    json_object_foreach (search->staged, key, unused)
        json_object_set_new(partitions, partition_of(key), json_true());
    replica_proof_load(op->coord->client, search->replica, partitions, true, fetches_checked,
                       search);
    json_decref(partitions);
}

/* ---- collecting the earlier parts ---- */

static void add_earlier(struct search *search, const char *key, const char *identity,
                        uint64_t block, uint64_t since_s, uint64_t until_s)
{
    json_object_set_new(search->matched, key, json_true());
    json_array_append_new(search->earlier,
                          json_pack("[s, s, I, I, I]", partition_of(key), identity,
                                    (json_int_t)block, (json_int_t)since_s, (json_int_t)until_s));
}

static void parts_listed(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    const json_t *rows = answer->rows;
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        char *key = mem_printf("%s %s", ch_text(rows, i, PLAIN_HASH), ch_text(rows, i, PARTITION));
        if (json_object_get(search->staged, key))
            add_earlier(search, key, ch_text(rows, i, IDENTITY), ch_number(rows, i, BLOCK),
                        ch_number(rows, i, WRITTEN_S), ch_number(rows, i, WRITTEN_S));
        free(key);
    }
    op_next_or_end(&search->op, answer->code, answer->error);
}

/* Asks for the parts with one of the hashes that an INSERT has made, and not a merge or
 * mutation. */
static void list_parts(struct op *op)
{
    struct search *search = (struct search *)op;
    struct buf sql = {0};
    const char *key;
    json_t *unused;
    buf_printf(&sql,
               "SELECT partition_id, substring(hash_of_all_files, 1, %u), min_block_number,"
               " toUInt32(modification_time), substring(uncompressed_hash_of_compressed_files, 1,"
               " %u) AS plain FROM system.parts WHERE plain IN (''",
               CHXA_IDENTITY_DIGITS, CHXA_IDENTITY_DIGITS);
    json_object_foreach (search->staged, key, unused)
        buf_printf(&sql, ", '%.*s'", (int)CHXA_IDENTITY_DIGITS, key);
    sql_put(&sql,
            ") AND level = 0 AND data_version = min_block_number AND database = %q AND table = %q",
            search->database, search->table);
    ch_select_tables(search->op.coord->client, CH_ROWS("ttnnt"), parts_listed, search, "%b", &sql);
}

/* Adds the part of a claim, unless system.parts has listed it. */
static void claim_found(void *arg, const char *key, const struct part_claimed *claimed)
{
    struct search *search = arg;
    search->is_undecided |= claimed->is_undecided;
    if (json_object_get(search->matched, key))
        return;
    search->has_claimed = true;
    search->is_foreign |= !claimed->is_ours;
    search->may_lag |= search->replica && !claimed->is_ours;
    add_earlier(search, key, "", claimed->block, claimed->since_s, claimed->until_s);
}

static void claims_read(void *arg, int code, const struct error *error)
{
    struct search *search = arg;
    bool has_all = json_object_size(search->matched) == json_object_size(search->staged);
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    if (json_array_size(search->earlier) == 0 || (search->needs_all && !has_all))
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

/* Returns the partition of an earlier part, or NULL if it has no rows here. */
static const struct window_partition *partition_in(const struct table_window *window,
                                                   const json_t *part)
{
    for (size_t i = 0; i < window->n_partitions; i++)
        if (strcmp(window->partitions[i].id, member_at(part, PARTITION)) == 0)
            return &window->partitions[i];
    return NULL;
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
            window->engine ? partition_in(window, part) : NULL;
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
    search->may_lag |= search->question.token && search->is_foreign && window->queued;
    search->may_lag &= !have_all_passed;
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

/* Decides by the parts' fate, or goes on to the rows. Those must tell after a DELETE, and for a
 * part that is known only from its claim, because another part may have its block number by now. */
static void fate_found(void *arg, int code, struct error *error, enum part_fate fate)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    if (fate == FATE_DROPPED)
        all_ruled_out(search);
    else if (!search->question.token && (fate == FATE_THINNED || search->has_claimed))
        op_next(&search->op);
    else
        end_with(search, EQUAL_STORED);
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

static void rows_found(void *arg, int code, struct error *error, enum rows_left left)
{
    struct search *search = arg;
    if (dedup_failure_ends_step(&search->op, code, error))
        return;
    if (left == LEFT_NONE)
        all_ruled_out(search);
    else
        end_with(search, EQUAL_STORED);
}

static void find_rows(struct op *op)
{
    struct search *search = (struct search *)op;
    rows_left_find(op->coord, op->xid, search->database, search->table, rows_found, search);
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
    json_decref(search->matched);
    json_decref(search->earlier);
    if (search->replica)
        replica_free(search->replica);
    free(search);
}
