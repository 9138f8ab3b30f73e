/* SPDX-License-Identifier: Apache-2.0
 *
 * See twins.h. After the first two, each question is asked only if the one before has left a twin:
 *
 *   parts to fetch ──> equal parts ──> the window ──> their fate ──> after a DELETE, their rows
 *
 * The functions stand in the reverse order of their calls.
 */
#include "op/session/twins.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "op/copies/replica_proof.h"
#include "op/session/part_fate.h"
#include "op/session/rows_left.h"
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
    json_t *staged; /* "<hash> <partition id>" of each staged part, as keys */
    json_t *twins;
    bool needs_all; /* ClickHouse would drop all of the parts, or none */
    twins_cb *done;
    void *arg;
    struct replica *replica; /* or NULL */
};

static void search_end(struct search *search, int code, struct error *error, bool found)
{
    search->done(search->arg, code, error, found);
    json_decref(search->staged);
    json_decref(search->twins);
    if (search->replica)
        replica_free(search->replica);
    free(search);
}

static void rows_found(void *arg, int code, struct error *error, enum rows_left left)
{
    search_end(arg, code, error, left != LEFT_NONE);
}

static void fate_found(void *arg, int code, struct error *error, enum part_fate fate)
{
    struct search *search = arg;
    if (code == 0 && fate == FATE_THINNED)
        rows_left_find(search->coord, search->xid, search->database, search->table, rows_found,
                       search);
    else
        search_end(search, code, error, fate != FATE_DROPPED);
}

static uint64_t number_at(const json_t *twin, size_t i)
{
    return (uint64_t)json_integer_value(json_array_get(twin, i));
}

static bool is_remembered(const struct table_window *window, const json_t *twin)
{
    for (size_t i = 0; i < window->n_partitions; i++)
        if (strcmp(window->partitions[i].id, member_at(twin, PARTITION)) == 0)
            return !table_window_has_passed(window, &window->partitions[i], number_at(twin, BLOCK),
                                            number_at(twin, WRITTEN_S));
    return false;
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct search *search = arg;
    struct fate_question question = {.database = search->database,
                                     .table = search->table,
                                     .parts = search->twins,
                                     .since_s = UINT32_MAX};
    for (size_t i = json_array_size(search->twins); i-- > 0;) {
        const json_t *twin = json_array_get(search->twins, i);
        if (code || window->engine == NULL || !is_remembered(window, twin))
            json_array_remove(search->twins, i);
        else if (number_at(twin, WRITTEN_S) < question.since_s)
            question.since_s = number_at(twin, WRITTEN_S);
    }
    if (json_array_size(search->twins))
        part_fate_find(search->coord->client, &question, fate_found, search);
    else
        search_end(search, code, error, false);
}

static void parts_listed(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    const json_t *rows = answer->rows;
    const char **partitions = mem_array(ch_row_count(rows) + 1, sizeof *partitions);
    size_t n = 0;
    json_t *matched = json_object();
    for (size_t i = 0; i < ch_row_count(rows); i++) {
        char *key = mem_printf("%s %s", ch_text(rows, i, PLAIN_HASH), ch_text(rows, i, PARTITION));
        if (json_object_get(search->staged, key)) {
            json_object_set_new(matched, key, json_true());
            partitions[n++] = ch_text(rows, i, PARTITION);
            json_array_append_new(search->twins,
                                  json_pack("[s, s, I, I]", ch_text(rows, i, PARTITION),
                                            ch_text(rows, i, IDENTITY),
                                            (json_int_t)ch_number(rows, i, BLOCK),
                                            (json_int_t)ch_number(rows, i, WRITTEN_S)));
        }
        free(key);
    }
    bool has_all = json_object_size(matched) == json_object_size(search->staged);
    json_decref(matched);
    if (n && (has_all || !search->needs_all))
        table_window_load(search->coord->client, &search->coord->caps, search->database,
                          search->table, partitions, n, window_read, search);
    else
        search_end(search, answer->code, answer->error, false);
    free(partitions);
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

static const char *partition_of(const char *key)
{
    return key + CHXA_IDENTITY_DIGITS + 1;
}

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
        search_end(search, code, error, false);
    else
        list_parts(search);
    error_clear(&behind);
}

static void replica_loaded(void *arg, int code, struct error *error, struct replica *replica)
{
    struct search *search = arg;
    if (code) {
        search_end(search, code, error, false);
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
        search_end(search, answer->code, answer->error, false);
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

void twins_find(struct coord *coord, const char *xid, const char *database, const char *table,
                twins_cb *done, void *arg)
{
    const struct txn *txn = txn_find(coord, xid);
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){coord,        xid,   database, table, json_object(),
                              json_array(), false, done,     arg,   NULL};
    struct chxa_target target = {.database = mem_strdup(database), .table = mem_strdup(table)};
    size_t n_parts = 0;
    struct chxa_part *parts = txn ? record_parts(&txn->record, &target, &n_parts) : NULL;
    for (size_t i = 0; i < n_parts && i < ASKED_MAX; i++) {
        char *key = mem_printf("%0*llx %s", (int)CHXA_IDENTITY_DIGITS,
                               (unsigned long long)parts[i].plain_hash, parts[i].partition_id);
        json_object_set_new(search->staged, key, json_true());
        free(key);
    }
    search->needs_all =
        ch_version_compare(coord->caps.version, "26.7") >= 0 && is_one_block(parts, n_parts);
    free(parts);
    free(target.database);
    free(target.table);
    ch_select_tables(coord->client, CH_ROW("n"), lag_read, search,
                     "SELECT countIf(inserts_in_queue > 0 OR log_max_index >= greatest(log_pointer,"
                     " 1)) FROM system.replicas WHERE database = %q AND table = %q",
                     database, table);
}
