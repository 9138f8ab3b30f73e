/* SPDX-License-Identifier: Apache-2.0
 *
 * See changed_columns.h.
 */
#include "op/commit/changed/changed_columns.h"

#include "base/fault.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/txn/txn_writes.h"
#include "record/record_delete.h"
#include "tables/schema/table_convert.h"
#include "tables/schema/table_drops.h"
#include "tables/schema/table_lossless.h"

#include <fcntl.h>
#include <stdlib.h>

constexpr int64_t TICK_MS = 10; /* the margin of table_stamp_precedes */

/* A table that has parts, or a DELETE. */
struct suspect {
    const struct chxa_target *target;
    int64_t since_ms; /* the time of its first write */
};

struct search {
    uv_work_t work;
    struct op *op;
    changed_columns_cb *done;
    char *fault_step; /* the calling step, for fault injection */
    char *server_path;
    struct suspect *suspects;
    size_t n_suspects, at;
    struct ch_table now; /* the current one */
    struct error error;
};

/* True for 18.16. A DROP COLUMN became a mutation before tables got UUIDs. */
static bool hides_drops(const struct search *search)
{
    return !search->op->coord->caps.has_uuid;
}

/* Ends with search->error. */
static void search_end(struct search *search)
{
    search->done(search->op, search->error.code, &search->error);
    error_clear(&search->error);
    ch_table_clear(&search->now);
    free(search->server_path);
    free(search->suspects);
    free(search);
}

static void tell_change(struct search *search, const char *why)
{
    const struct chxa_record *record = &search->op->txn->record;
    bool can_convert =
        record->state == CHXA_COMMITTING || (record->state == CHXA_PREPARED && !removal_in(record));
    error_set_caused(
        &search->error, CHXA_E_SCHEMA_CHANGED, CAUSE_TABLE_ALTERED,
        "%s.%s was altered after rows were staged: %s%s%s", search->now.database, search->now.table,
        why, record->state == CHXA_COMMITTING ? "" : ". Roll back and write the rows again",
        can_convert ? ". To put each staged value into the column that now has its name, use chxa "
                      "resolve --convert"
                    : "");
}

static void ask_next(struct search *search);

static void mutations_listed(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    const struct chxa_record *record = &search->op->txn->record;
    const struct chxa_target *target = search->suspects[search->at++].target;
    char *why = NULL;
    if (answer->code)
        error_move(&search->error, answer->error);
    for (size_t i = 0; answer->code == 0 && why == NULL && i < record->n_writes; i++) {
        const struct chxa_target *staged = &record->writes[i].target;
        if (staged->schema && target_equal(staged, target))
            why = table_drops_replaced(answer->rows, staged->schema, &search->now);
    }
    if (why)
        tell_change(search, why);
    free(why);
    ask_next(search);
}

/* True if the table has every staged column, and would get the rows without an operator. */
static bool seems_to_fit(const char *staged, const char *now)
{
    char *why = NULL;
    json_t *gone = table_schema_gone(staged, now);
    bool seems = json_array_size(gone) == 0 && (table_schema_compatible(staged, now, &why) ||
                                                table_schema_is_lossless(staged, now));
    json_decref(gone);
    free(why);
    return seems;
}

/* Any other trouble with the table is for the check of its structure, which follows. */
static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct search *search = arg;
    const struct suspect *suspect = &search->suspects[search->at];
    struct coord *coord = search->op->coord;
    if (code == CHXA_E_CLICKHOUSE_UNAVAILABLE || code == CHXA_E_CLICKHOUSE_REJECTED)
        error_move(&search->error, error);
    if (code || !txn_schemas_pass(search->op->txn, suspect->target, seems_to_fit, table->schema)) {
        search->at++;
        ask_next(search);
        return;
    }
    struct buf sql = {0};
    ch_table_clear(&search->now);
    ch_table_copy(table, &search->now);
    if (hides_drops(search)) {
        tell_change(search, "its definition was written anew, and this ClickHouse does not show "
                            "whether a column was dropped and added again");
        search_end(search);
        return;
    }
    table_drops_put_query(&coord->caps, table, suspect->since_ms, &sql);
    ch_select_tables(coord->client, TABLE_DROPS_SHAPE, mutations_listed, search, "%b", &sql);
}

static void ask_next(struct search *search)
{
    struct coord *coord = search->op->coord;
    if (search->error.code || search->at == search->n_suspects) {
        search_end(search);
        return;
    }
    const struct chxa_target *target = search->suspects[search->at].target;
    table_cache_load(coord->tables, &coord->caps, TABLE_ANEW, target->database, target->table,
                     target->schema, table_loaded, search);
}

/* Keeps the suspects whose files may have changed. Where the file alone blocks a commit, one from just before
 * the write must not count. */
static void look(uv_work_t *work)
{
    struct search *search = (struct search *)work;
    int64_t later_ms = hides_drops(search) ? TICK_MS : 0;
    size_t n = 0;
    for (size_t i = 0; i < search->n_suspects; i++) {
        const struct suspect *suspect = &search->suspects[i];
        char *path = table_definition_path(search->server_path, suspect->target->database,
                                           suspect->target->table);
        if (!table_stamp_precedes(AT_FDCWD, path, suspect->since_ms + later_ms))
            search->suspects[n++] = *suspect;
        free(path);
    }
    search->n_suspects = n;
}

static void looked(uv_work_t *work, int status)
{
    (void)status; /* without the files, ClickHouse is asked */
    fault_step_resume(((struct search *)work)->fault_step);
    ask_next((struct search *)work);
    fault_step(NULL, NULL);
}

/* Adds the table, if it has parts or a condition. */
static void add_suspect(struct search *search, const struct chxa_target *target)
{
    const struct chxa_record *record = &search->op->txn->record;
    struct suspect suspect = {target, record->copy_of ? record->created_ms : INT64_MAX};
    bool uses_columns = false;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        if (!target_equal(&entry->target, target))
            continue;
        uses_columns |= entry->n_parts || (entry->condition && entry->target.n_roots);
        if (entry->time_ms < suspect.since_ms)
            suspect.since_ms = entry->time_ms;
    }
    if (uses_columns)
        search->suspects[search->n_suspects++] = suspect;
}

void changed_columns_find(struct op *op, const struct changed_views *views,
                          changed_columns_cb *done)
{
    size_t n_targets = 0;
    const struct chxa_target **targets = txn_targets(op->txn, &n_targets);
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.op = op,
                              .done = done,
                              .fault_step = fault_step_take(),
                              .server_path = mem_strdup(op->coord->caps.roots[0]),
                              .suspects = mem_array(n_targets, sizeof *search->suspects)};
    for (size_t i = 0; op->coord->caps.has_mutations && i < n_targets; i++)
        if (!replay_replaces_table(views, &op->txn->record, targets[i]))
            add_suspect(search, targets[i]);
    free(targets);
    uv_queue_work(op->coord->loop, &search->work, look, looked);
}
