/* SPDX-License-Identifier: Apache-2.0
 *
 * See equal_parts.h. The last two questions are asked only if the one before has left a twin:
 *
 *   parts to fetch ──> equal parts ──> the window ──> claims ──> their fate ──> their rows
 *
 * The functions stand in the reverse order of their calls.
 */
#include "op/dedup/equal_parts.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "op/copies/replica_proof.h"
#include "op/dedup/part_claims.h"
#include "op/dedup/part_fate.h"
#include "op/dedup/rows_left.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "tables/table_window.h"

#include <stdlib.h>
#include <string.h>

#define ASKED_MAX 10000U /* their hashes must fit into a query */

/* A twin: as a part in part_fate.h, and when it was written. */
enum { PARTITION, IDENTITY, BLOCK, WRITTEN_S, PLAIN_HASH };

struct search {
    struct coord *coord;
    const char *xid, *database, *table;
    json_t *staged;  /* "<hash> <partition id>" of each staged part, as keys */
    json_t *matched; /* those that have a twin */
    json_t *twins;
    bool needs_all; /* ClickHouse would drop all of the parts, or none */
    struct part_claims *claims;
    bool has_token, is_foreign; /* the second: another node has committed its twin */
    bool has_claimed;           /* only a claim tells of one of the twins */
    bool may_lag;               /* … and this replica may have yet to fetch it */
    bool is_undecided;          /* the commit of a twin is */
    equal_parts_cb *done;
    void *arg;
    struct replica *replica; /* NULL: it has no parts to fetch */
};

static const char *partition_of(const char *key)
{
    return key + CHXA_IDENTITY_DIGITS + 1;
}

static void search_end(struct search *search, int code, const struct error *error,
                       enum equal_parts found)
{
    search->done(search->arg, code, error, found);
    if (search->claims)
        part_claims_free(search->claims);
    json_decref(search->staged);
    json_decref(search->matched);
    json_decref(search->twins);
    if (search->replica)
        replica_free(search->replica);
    free(search);
}

static void search_wait(struct search *search, const char *cause)
{
    struct error error = {0};
    search_end(search, error_set(&error, CHXA_E_BUSY, "%s", cause), &error, EQUAL_NONE);
    error_clear(&error);
}

static void claims_taken(void *arg, int code, const struct error *error)
{
    search_end(arg, code, error, EQUAL_NONE);
}

/* The table has no rows of the twins. */
static void none_left(struct search *search)
{
    if (search->may_lag)
        search_wait(search, "This replica may have yet to fetch an equal part");
    else
        part_claims_take(search->claims, claims_taken, search);
}

static void rows_found(void *arg, int code, struct error *error, enum rows_left left)
{
    if (code || left != LEFT_NONE)
        search_end(arg, code, error, EQUAL_STORED);
    else
        none_left(arg);
}

/* Another part may have the block of a claim by now, so only the rows tell. */
static void fate_found(void *arg, int code, struct error *error, enum part_fate fate)
{
    struct search *search = arg;
    if (code == 0 && fate == FATE_DROPPED)
        none_left(search);
    else if (code == 0 && !search->has_token && (fate == FATE_THINNED || search->has_claimed))
        rows_left_find(search->coord, search->xid, search->database, search->table, rows_found,
                       search);
    else
        search_end(search, code, error, EQUAL_STORED);
}

static uint64_t number_at(const json_t *twin, size_t i)
{
    return (uint64_t)json_integer_value(json_array_get(twin, i));
}

/* NULL: the twin's partition has no rows here. */
static const struct window_partition *partition_in(const struct table_window *window,
                                                   const json_t *twin)
{
    for (size_t i = 0; i < window->n_partitions; i++)
        if (strcmp(window->partitions[i].id, member_at(twin, PARTITION)) == 0)
            return &window->partitions[i];
    return NULL;
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct search *search = arg;
    struct fate_question question = {.database = search->database,
                                     .table = search->table,
                                     .parts = search->twins,
                                     .since_s = UINT32_MAX};
    bool have_all_passed = true;
    for (size_t i = json_array_size(search->twins); i-- > 0;) {
        json_t *twin = json_array_get(search->twins, i);
        const struct window_partition *partition =
            window->engine ? partition_in(window, twin) : NULL;
        uint64_t block = number_at(twin, BLOCK), written_s = number_at(twin, WRITTEN_S);
        bool has_passed = partition && table_window_has_passed(window, partition, block, written_s);
        have_all_passed &= has_passed;
        if (block == INT64_MAX)
            json_array_set_new(twin, BLOCK, json_null());
        if (partition == NULL || has_passed)
            json_array_remove(search->twins, i);
        else if (written_s < question.since_s)
            question.since_s = written_s;
    }
    search->may_lag |= search->has_token && search->is_foreign && window->queued;
    search->may_lag &= !have_all_passed;
    if (code)
        search_end(search, code, error, EQUAL_NONE);
    else if (json_array_size(search->twins))
        part_fate_find(search->coord->client, &question, fate_found, search);
    else
        none_left(search);
}

static void add_twin(struct search *search, const char *key, const char *identity, uint64_t block,
                     uint64_t written_s)
{
    json_object_set_new(search->matched, key, json_true());
    json_array_append_new(search->twins, json_pack("[s, s, I, I]", partition_of(key), identity,
                                                   (json_int_t)block, (json_int_t)written_s));
}

static void claim_found(void *arg, const char *key, const struct part_claimed *claimed)
{
    struct search *search = arg;
    search->is_undecided |= claimed->is_undecided;
    if (json_object_get(search->matched, key))
        return;
    search->has_claimed = true;
    search->is_foreign |= !claimed->is_ours;
    search->may_lag |= search->replica && !claimed->is_ours;
    add_twin(search, key, "", claimed->block, claimed->written_s);
}

static void claims_read(void *arg, int code, const struct error *error)
{
    struct search *search = arg;
    size_t n = json_array_size(search->twins);
    bool has_all = json_object_size(search->matched) == json_object_size(search->staged);
    if (code) {
        search_end(search, code, error, EQUAL_NONE);
    } else if (n == 0 || (search->needs_all && !has_all)) {
        part_claims_take(search->claims, claims_taken, search);
    } else if (search->is_undecided) {
        search_wait(search, "Another INSERT is storing an equal part");
    } else {
        const char **partitions = mem_array(n, sizeof *partitions);
        for (size_t i = 0; i < n; i++)
            partitions[i] = member_at(json_array_get(search->twins, i), PARTITION);
        table_window_load(search->coord->client, &search->coord->caps, search->database,
                          search->table, partitions, n, window_read, search);
        free(partitions);
    }
}

static void parts_listed(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    const json_t *rows = answer->rows;
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        char *key = mem_printf("%s %s", ch_text(rows, i, PLAIN_HASH), ch_text(rows, i, PARTITION));
        if (json_object_get(search->staged, key))
            add_twin(search, key, ch_text(rows, i, IDENTITY), ch_number(rows, i, BLOCK),
                     ch_number(rows, i, WRITTEN_S));
        free(key);
    }
    if (answer->code)
        search_end(search, answer->code, answer->error, EQUAL_NONE);
    else
        part_claims_read(search->claims, claim_found, claims_read, search);
}

static void list_parts(struct search *search)
{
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
    ch_select_tables(search->coord->client, CH_ROWS("ttnnt"), parts_listed, search, "%b", &sql);
}

/* ---- a replica that is behind ---- */

static void replicas_read(void *arg, int code, struct error *error,
                          const struct replica_parts_seen *seen)
{
    struct search *search = arg;
    struct error behind = {0};
    const char *key;
    json_t *unused;
    json_object_foreach (search->staged, key, unused) {
        char *hash = mem_strndup(key, CHXA_IDENTITY_DIGITS);
        if (code == 0 && replica_proof_awaits_part(seen, hash, partition_of(key))) {
            code = error_set(&behind, CHXA_E_BUSY, "This replica has yet to fetch an equal part");
            error = &behind;
        }
        free(hash);
    }
    if (code)
        search_end(search, code, error, EQUAL_NONE);
    else
        list_parts(search);
    error_clear(&behind);
}

static void replica_loaded(void *arg, int code, struct error *error, struct replica *replica)
{
    struct search *search = arg;
    if (code) {
        search_end(search, code, error, EQUAL_NONE);
        return;
    }
    json_t *partitions = json_object(), *unused;
    const char *key;
    json_object_foreach (search->staged, key, unused)
        json_object_set_new(partitions, partition_of(key), json_true());
    search->replica = replica;
    replica_proof_load(search->coord->client, replica, partitions, true, replicas_read, search);
    json_decref(partitions);
}

static void lag_read(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    if (answer->code)
        search_end(search, answer->code, answer->error, EQUAL_NONE);
    else if (ch_number(answer->rows, 0, 0) && json_object_size(search->staged))
        replica_load(search->coord->client, &search->coord->caps, search->database, search->table,
                     replica_loaded, search);
    else
        list_parts(search);
}

/* ---- the start ---- */

/* A block gives each partition one part. */
static bool is_one_block(const struct chxa_part *parts, size_t n_parts)
{
    json_t *partitions = json_object();
    for (size_t i = 0; i < n_parts; i++)
        json_object_set_new(partitions, parts[i].partition_id, json_true());
    bool is_one = json_object_size(partitions) == n_parts;
    json_decref(partitions);
    return is_one;
}

/* ClickHouse knows a token in each partition, whatever the rows are. */
static void find_token(struct search *search, const struct equal_parts_question *question,
                       const struct chxa_record *own, const struct chxa_part *parts, size_t n_parts)
{
    char digest[HASH_HEX_BYTES + 1];
    hash_of(question->token, strlen(question->token), digest);
    for (size_t i = 0; i < n_parts; i++) {
        char *key = mem_printf("%.*s %s", (int)CHXA_IDENTITY_DIGITS, digest, parts[i].partition_id);
        json_object_set_new(search->staged, key, json_true());
        free(key);
    }
    search->has_token = true;
    search->claims = part_claims_new(search->coord, own, question->window_name, question->target,
                                     search->staged, true);
    part_claims_read(search->claims, claim_found, claims_read, search);
}

/* With an origin, it matches no part of system.parts, but only a claim. */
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

void equal_parts_find(struct coord *coord, const struct equal_parts_question *question,
                      equal_parts_cb *done, void *arg)
{
    const struct txn *txn = txn_find(coord, question->xid);
    const struct chxa_target *target = question->target;
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.coord = coord,
                              .xid = question->xid,
                              .database = target->database,
                              .table = target->table,
                              .staged = json_object(),
                              .matched = json_object(),
                              .twins = json_array(),
                              .done = done,
                              .arg = arg};
    size_t n_parts = 0, n_asked = 0;
    struct chxa_part *parts = txn ? record_parts(&txn->record, target, &n_parts) : NULL;
    if (question->token && n_parts) {
        find_token(search, question, &txn->record, parts, n_parts);
        free(parts);
        return;
    }
    for (; n_asked < n_parts && n_asked < ASKED_MAX; n_asked++) {
        char *key = key_of(&parts[n_asked], question->origin);
        json_object_set_new(search->staged, key, json_true());
        free(key);
    }
    bool hashes_blocks = ch_version_compare(coord->caps.version, "26.7") >= 0;
    search->needs_all = hashes_blocks && is_one_block(parts, n_parts);
    free(parts);
    if (n_parts == 0 ||
        (!hashes_blocks && !question->origin && json_object_size(search->staged) < n_asked)) {
        search_end(search, 0, NULL, n_parts ? EQUAL_STAGED : EQUAL_NONE);
        return;
    }
    search->claims =
        part_claims_new(coord, &txn->record, question->window_name, target, search->staged, false);
    ch_select_tables(coord->client, CH_ROW("n"), lag_read, search,
                     "SELECT countIf(inserts_in_queue > 0 OR log_max_index >= greatest(log_pointer,"
                     " 1)) FROM system.replicas WHERE database = %q AND table = %q",
                     target->database, target->table);
}
