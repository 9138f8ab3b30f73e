/* SPDX-License-Identifier: Apache-2.0
 *
 * See missed_rows.h.
 */
#include "op/write/job/missed_rows.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/txn/txn_writes.h"
#include "op/write/batch.h"
#include "proto/member.h"
#include "record/record_branch.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#define ANY_TABLE "" /* in the place of a table that a share does not name */

struct search {
    struct coord *coord;
    struct query_tables tables;
    json_t *changed;
    /* {name of a function: true, SELECT of a trace: {"asked_ms": …, "files": {path: "database.table"}}} */
    json_t *kept;
    char *database;
    char *select; /* that is traced */
    int64_t asked_ms;
    json_t *files; /* of a kept trace; a worker thread reads them */
    bool is_current;
    uv_work_t work;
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
    json_decref(search->kept);
    json_decref(search->files);
    free(search->database);
    free(search->select);
    free(search);
}

/* Keeps a trace if each of its tables is on this server, and has a name. */
static void keep_trace(const struct search *search, const struct view_reads *reads)
{
    json_t *files = mem_made(json_object());
    const struct view_read *read = reads->items;
    for (; read < reads->items + reads->n && read->database && read->table && !read->cluster;
         read++) {
        char *name = mem_printf("%s.%s", read->database, read->table);
        char *path =
            table_definition_path(search->coord->caps.roots[0], read->database, read->table);
        json_object_set_new_nocheck(files, path, json_string_nocheck(name));
        /* RENAME DATABASE touches only the database's own file. */
        memcpy(strrchr(path, '/'), ".sql", sizeof ".sql");
        json_object_set_new_nocheck(files, path, json_string_nocheck(name));
        free(path);
        free(name);
    }
    if (read == reads->items + reads->n)
        json_object_set_new_nocheck(
            search->kept, search->select,
            json_pack("{s:I, s:O}", "asked_ms", (json_int_t)search->asked_ms, "files", files));
    json_decref(files);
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
    if (code == 0 && search->kept)
        keep_trace(search, &missed.reads);
    missed.table = table;
    search_end(search, code, error, &missed);
    free(table);
}

static void ask_for_trace(struct search *search)
{
    search->asked_ms = clock_wall_ms();
    view_graph_trace(search->coord->client, &search->coord->caps, search->select, traced, search);
}

static void look_at_files(uv_work_t *work)
{
    struct search *search = work->data;
    search->is_current = true;
    for (void *at = json_object_iter(search->files); at && search->is_current;
         at = json_object_iter_next(search->files, at))
        search->is_current =
            table_stamp_precedes(AT_FDCWD, json_object_iter_key(at), search->asked_ms);
}

static void files_seen(uv_work_t *work, int)
{
    struct search *search = work->data;
    if (search->is_current)
        search_end(search, 0, &(struct error){}, &(struct missed){});
    else
        ask_for_trace(search);
}

/* Returns false if the query names no table. */
static bool trace(struct search *search)
{
    search->select = query_tables_select(&search->tables, search->database);
    if (search->select == NULL)
        return false;
    const json_t *kept = json_object_get(search->kept, search->select);
    bool must_ask = kept == NULL || json_object_get(search->changed, ANY_TABLE);
    search->files = json_incref(json_object_get(kept, "files"));
    search->asked_ms = member_number(kept, "asked_ms");
    for (void *at = json_object_iter(search->files); at;
         at = json_object_iter_next(search->files, at))
        must_ask = must_ask ||
                   json_object_get(search->changed, json_string_value(json_object_iter_value(at)));
    search->work.data = search;
    if (must_ask)
        ask_for_trace(search);
    else
        uv_queue_work(search->coord->loop, &search->work, look_at_files, files_seen);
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
    for (void *at = json_object_iter(called); at && answer->code == 0 && search->kept;
         at = json_object_iter_next(called, at))
        if (json_is_true(json_object_iter_value(at)))
            json_object_set_new_nocheck(search->kept, json_object_iter_key(at), json_true());
    if (answer->code || !trace(search))
        search_end(search, answer->code, answer->error, &(struct missed){0});
}

bool missed_rows_find(struct coord *coord, const struct missed_question *question, missed_cb *done,
                      void *arg)
{
    const struct query_tables *tables = question->tables;
    bool calls = false;
    for (void *at = json_object_iter(tables->called); at && !coord->caps.lacks_sql_functions;
         at = json_object_iter_next(tables->called, at))
        calls |= !member_true(question->kept, json_object_iter_key(at));
    if (!calls && json_object_size(tables->bare) + json_object_size(tables->others) == 0)
        return true;
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){
        .coord = coord,
        .tables = {mem_made(json_copy(tables->bare)), mem_made(json_copy(tables->others)),
                   mem_made(json_copy(tables->called)), mem_made(json_object())},
        .changed = json_incref(question->changed),
        .kept = json_incref(question->kept),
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
