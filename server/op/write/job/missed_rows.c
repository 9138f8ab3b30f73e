/* SPDX-License-Identifier: Apache-2.0
 *
 * See missed_rows.h.
 */
#include "op/write/job/missed_rows.h"

#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "op/write/batch.h"
#include "proto/member.h"
#include "record/record_branch.h"

#include <stdlib.h>

/* What has happened to a table. The greater sum weighs more. */
enum change { CHANGED = 1, HAS_ROWS = 2 };

#define ANY_TABLE "" /* in the place of a table that a share does not name */

struct search {
    json_t *changed; /* {"database.table": its changes} */
    char *database;
    missed_cb *done;
    void *arg;
};

/* ---- what the transaction has changed ---- */

static void add_path(json_t *changed, const char *path, json_int_t changes)
{
    json_object_set_new(changed, path,
                        json_integer(member_number(changed, path) | changes | CHANGED));
}

static void add_table(json_t *changed, const struct chxa_target *table, json_int_t changes)
{
    char *path = mem_printf("%s.%s", table->database, table->table);
    add_path(changed, path, changes);
    free(path);
}

/* Adds the shards' tables with these changes, if there are any, and the tables that their views have
 * filled. */
static void add_shares(json_t *changed, const struct chxa_shares *shares, json_int_t changes)
{
    for (size_t i = 0; i < shares->n; i++) {
        const struct chxa_share *share = &shares->items[i];
        json_t *views = share->views;
        if (changes)
            add_path(changed, share->table ? share->table : ANY_TABLE, changes);
        for (void *at = json_object_iter(views); at; at = json_object_iter_next(views, at))
            add_path(changed, json_object_iter_key(at), HAS_ROWS);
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
                add_table(changed, &table, HAS_ROWS);
        }
    }
}

static json_t *list_changed(const struct txn *txn, const struct chxa_target *own)
{
    const struct chxa_record *record = &txn->record;
    json_t *changed = mem_made(json_object());
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        bool is_own = own && target_equal(&entry->target, own);
        if (chxa_is_share(record, entry->write_id))
            continue;
        bool removes = entry->condition || entry->truncates;
        json_int_t filled = is_own ? 0 : HAS_ROWS;
        if (removes || (!is_own && (entry->rows || entry->overwrite)))
            add_table(changed, &entry->target, entry->rows ? filled : 0);
        add_shares(changed, &entry->sent, (removes ? CHANGED : 0) | filled);
    }
    add_batches(changed, txn, own);
    return changed;
}

/* ---- what the query reads ---- */

static void traced(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct search *search = arg;
    char *table = NULL;
    json_int_t worst = 0;
    for (size_t i = 0; code == 0 && i < graph->views->reads.n; i++) {
        const struct view_read *read = &graph->views->reads.items[i];
        if (read->table == NULL || !view_read_gets_rows(read, search->database))
            continue;
        char *path =
            mem_printf("%s.%s", read->database ? read->database : search->database, read->table);
        json_int_t changes =
            member_number(search->changed, path) | member_number(search->changed, ANY_TABLE);
        if (changes > worst) {
            worst = changes;
            mem_replace(&table, path);
        }
        free(path);
    }
    const struct missed missed = {.table = table, .has_rows = worst & HAS_ROWS};
    search->done(search->arg, code, error, &missed);
    free(table);
    json_decref(search->changed);
    free(search->database);
    free(search);
}

bool missed_rows_find(const struct txn *txn, const struct missed_question *question,
                      missed_cb *done, void *arg)
{
    char *select = query_tables_select(question->tables, question->database);
    json_t *changed = select ? list_changed(txn, question->own) : NULL;
    bool is_clear = json_object_size(changed) == 0;
    if (is_clear) {
        json_decref(changed);
    } else {
        struct search *search = mem_alloc(sizeof *search);
        *search = (struct search){changed, mem_strdup(question->database), done, arg};
        view_graph_trace(txn->coord->client, &txn->coord->caps, select, traced, search);
    }
    free(select);
    return is_clear;
}
