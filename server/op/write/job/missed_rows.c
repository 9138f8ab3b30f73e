/* SPDX-License-Identifier: Apache-2.0
 *
 * See missed_rows.h.
 */
#include "op/write/job/missed_rows.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/txn/txn_writes.h"
#include "op/write/batch.h"
#include "record/record_branch.h"

#include <stdlib.h>
#include <string.h>

#define ANY_TABLE "" /* in the place of a table that a share does not name */

struct search {
    struct coord *coord;
    struct query_tables tables;
    json_t *changed;
    char *database;
    missed_cb *done;
    void *arg;
};

/* ---- what the transaction has changed ---- */

static void add_path(json_t *changed, const char *path)
{
    json_object_set_new(changed, path, json_true());
}

static void add_table(json_t *changed, const struct chxa_target *table)
{
    char *path = mem_printf("%s.%s", table->database, table->table);
    add_path(changed, path);
    free(path);
}

/* Adds the tables that the shards' views have filled, and if asked, the shards' own. */
static void add_shares(json_t *changed, const struct chxa_shares *shares, bool with_own)
{
    for (size_t i = 0; i < shares->n; i++) {
        const struct chxa_share *share = &shares->items[i];
        json_t *views = share->views;
        if (with_own)
            add_path(changed, share->table ? share->table : ANY_TABLE);
        for (void *at = json_object_iter(views); at; at = json_object_iter_next(views, at))
            add_path(changed, json_object_iter_key(at));
    }
}

/* Adds the tables of the batches that are not recorded yet. */
static void add_batches(json_t *changed, const struct txn *txn, const struct chxa_target *own)
{
    const struct txn_target *target = NULL;
    TAILQ_FOREACH (target, &txn->targets, link) {
        const struct view_graph *graph = target->graph ? target->graph : target->alone;
        for (size_t i = 0; i < graph->n_tables; i++) {
            const struct chxa_target table = {.database = graph->tables[i].database,
                                              .table = graph->tables[i].table};
            if (batch_filled(txn, table.table) && !(own && target_equal(&table, own)))
                add_table(changed, &table);
        }
    }
}

json_t *missed_rows_changed(const struct txn *txn, const struct chxa_target *own)
{
    const struct chxa_record *record = &txn->record;
    json_t *changed = mem_made(json_object());
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        bool is_own = own && target_equal(&entry->target, own);
        if (chxa_is_share(record, entry->write_id))
            continue;
        bool removes = entry->condition || entry->truncates;
        if (removes || (!is_own && (entry->rows || entry->overwrite)))
            add_table(changed, &entry->target);
        add_shares(changed, &entry->sent, removes || !is_own);
    }
    add_batches(changed, txn, own);
    return changed;
}

/* ---- what the query reads ---- */

static void search_end(struct search *search, int code, struct error *error,
                       const struct missed *missed)
{
    search->done(search->arg, code, error, missed);
    query_tables_clear(&search->tables);
    json_decref(search->changed);
    free(search->database);
    free(search);
}

static void traced(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct search *search = arg;
    struct missed missed = {.reads = code ? (struct view_reads){0} : graph->views->reads};
    char *table = NULL;
    for (size_t i = 0; table == NULL && i < missed.reads.n; i++) {
        const struct view_read *read = &missed.reads.items[i];
        if (read->table == NULL || !view_read_gets_rows(read, search->database))
            continue;
        table =
            mem_printf("%s.%s", read->database ? read->database : search->database, read->table);
        missed.is_direct = read->is_direct;
        if (!json_object_get(search->changed, table) &&
            !json_object_get(search->changed, ANY_TABLE))
            mem_replace(&table, NULL);
    }
    missed.table = table;
    search_end(search, code, error, &missed);
    free(table);
}

/* Returns false if the query names no table. */
static bool trace(struct search *search)
{
    char *select = query_tables_select(&search->tables, search->database);
    if (select == NULL)
        return false;
    view_graph_trace(search->coord->client, &search->coord->caps, select, traced, search);
    free(select);
    return true;
}

static const char *no_parameter(void *arg, const char *name)
{
    (void)arg, (void)name;
    return NULL;
}

/* Adds what the called functions name, and those that they call in turn. */
static void functions_listed(void *arg, const struct ch_answer *answer)
{
    struct search *search = arg;
    json_t *called = search->tables.called;
    for (bool has_added = answer->code == 0; has_added;) {
        has_added = false;
        for (size_t i = 0; i < ch_row_count(answer->rows); i++) {
            const char *name = ch_text(answer->rows, i, 0);
            const char *create = ch_text(answer->rows, i, 1);
            if (!json_is_true(json_object_get(called, name)))
                continue;
            query_tables_add(&search->tables, create, strlen(create), no_parameter, NULL);
            json_object_set_new_nocheck(called, name, json_false());
            has_added = true;
        }
    }
    if (answer->code || !trace(search))
        search_end(search, answer->code, answer->error, &(struct missed){0});
}

bool missed_rows_find(struct coord *coord, const struct missed_question *question, missed_cb *done,
                      void *arg)
{
    const struct query_tables *tables = question->tables;
    bool calls = json_object_size(tables->called) && !coord->caps.lacks_sql_functions;
    if (!calls && json_object_size(tables->bare) + json_object_size(tables->others) == 0)
        return true;
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){
        .coord = coord,
        .tables = {mem_made(json_copy(tables->bare)), mem_made(json_copy(tables->others)),
                   mem_made(json_copy(tables->called)), mem_made(json_object())},
        .changed = json_incref(question->changed),
        .database = mem_strdup(question->database),
        .done = done,
        .arg = arg,
    };
    if (calls)
        ch_select(coord->client, CH_ROWS("tt"), functions_listed, search,
                  "SELECT name, create_query FROM system.functions WHERE create_query != ''");
    else
        trace(search);
    return false;
}
