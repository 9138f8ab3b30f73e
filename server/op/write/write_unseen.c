/* SPDX-License-Identifier: Apache-2.0
 *
 * Refuses a write whose views or SELECT would miss rows that they see in a direct INSERT. They read
 * the real tables, which lack all that is staged.
 *
 * Only the root knows what its transaction has written, and where. So a member checks a share against
 * itself alone, and lists its *reads* in the answer. Each is an object:
 *   view            who reads; without it, the client's statement
 *   node            whose staged rows it would miss; without it, those of every node
 *   database        without it, any
 *   table, pattern  one of them
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "proto/text.h"
#include "record/record_branch.h"
#include "scratch/select_reads.h"
#include "sql/select_tables.h"

#include <stdlib.h>
#include <string.h>

/* ---- reads ---- */

/* Returns those of stored rows. view may be NULL. */
static json_t *list_reads(const struct coord_write *write, const struct view *view,
                          const struct view_reads *reads)
{
    json_t *list = mem_made(json_array());
    for (size_t i = 0; i < reads->n; i++) {
        const struct view_read *read = &reads->items[i];
        if (read->is_source || read->is_missing || !(read->table || read->pattern))
            continue;
        bool is_local = read->cluster == NULL && !read->is_on_all_shards;
        json_array_append_new(
            list, json_pack("{s:o*, s:s*, s:s*, s:s*, s:s*}", "view",
                            view ? json_sprintf("%s.%s", view->database, view->name) : NULL, "node",
                            is_local ? write->op.coord->config->node : NULL, "database",
                            read->database, "table", read->table, "pattern", read->pattern));
    }
    return list;
}

static bool allows(const json_t *read, const char *key, const char *value)
{
    return json_object_get(read, key) == NULL || strcmp(member_text(read, key), value) == 0;
}

static bool names(const json_t *read, const char *database, const char *table)
{
    const char *pattern = json_string_value(json_object_get(read, "pattern"));
    return allows(read, "database", database) && allows(read, "table", table) &&
           (pattern == NULL || view_read_matches(pattern, table));
}

/* ---- the write's own rows ---- */

static bool is_source(const struct view *view, const char *database, const char *table)
{
    return strcmp(view->from_table, table) == 0 && strcmp(view->from_database, database) == 0;
}

/* True if the rows pass through this table on their way to the view. */
static bool is_before(const struct view_graph *graph, size_t table, const struct view *view)
{
    size_t *reached = mem_array(graph->n_views + 1, sizeof *reached), n = 0;
    bool *is_fed = mem_array(graph->n_views, sizeof *is_fed);
    reached[n++] = table;
    for (size_t i = 0; i < n; i++)
        for (size_t j = 0; j < graph->n_views; j++) {
            const struct ch_table *from = &graph->tables[reached[i]];
            if (!is_fed[j] && is_source(&graph->views[j], from->database, from->table)) {
                is_fed[j] = true;
                reached[n++] = graph->views[j].target;
            }
        }
    bool feeds = is_fed[view - graph->views];
    free(is_fed);
    free(reached);
    return feeds;
}

static int check_own_rows(struct coord_write *write, const struct view *view, const json_t *read)
{
    const struct view_graph *graph = write->graph;
    bool replaces = write->overwrite.value && write->overwrite.views == COORD_VIEWS_OVERWRITE;
    for (size_t i = 0; i < graph->n_tables; i++) {
        const struct ch_table *table = &graph->tables[i];
        if (table->n_disks && names(read, table->database, table->table) &&
            (replaces || is_before(graph, i, view)))
            return error_set(
                &write->op.error, CHXA_E_TARGET_HAS_VIEWS,
                "the materialized view %s.%s reads the stored rows of %s.%s, and would "
                "miss what this write changes there: rewrite the view, or write with "
                "views=skip",
                view->database, view->name, table->database, table->table);
    }
    return 0;
}

/* ---- earlier writes ---- */

static int check_table(struct coord_write *write, const json_t *read, const char *database,
                       const char *table)
{
    const char *view = member_text(read, "view");
    if (!names(read, database, table))
        return 0;
    return error_set(&write->op.error, *view ? CHXA_E_TARGET_HAS_VIEWS : CHXA_E_INVALID_QUERY,
                     "%s%s reads %s.%s, and would miss what this transaction has written there: "
                     "commit that first, and send this write in another transaction",
                     *view ? "the materialized view " : "the statement", view, database, table);
}

/* The same for "database.table", where both names may have dots. */
static int check_path(struct coord_write *write, const json_t *read, const char *path)
{
    int code = 0;
    for (const char *dot = strchr(path, '.'); code == 0 && dot; dot = strchr(dot + 1, '.')) {
        char *database = mem_strndup(path, (size_t)(dot - path));
        code = check_table(write, read, database, dot + 1);
        free(database);
    }
    return code;
}

/* Spares most writes the parsing of all earlier shares. */
static bool may_name(const char *shares, const json_t *read)
{
    return shares && (strstr(shares, member_text(read, "table")) || strchr(shares, '\\'));
}

static int check_shares(struct coord_write *write, const json_t *read, const char *text)
{
    json_t *shares = may_name(text, read) ? json_loads(text, 0, NULL) : NULL, *partitions;
    int code = 0;
    for (size_t i = 0; code == 0 && i < json_array_size(shares); i++) {
        const json_t *share = json_array_get(shares, i);
        json_t *views = json_object_get(share, "views");
        const char *path;
        if (!allows(read, "node", member_text(share, "node")))
            continue;
        code = check_path(write, read, member_text(share, "table"));
        json_object_foreach (views, path, partitions)
            code = code ? code : check_path(write, read, path);
    }
    json_decref(shares);
    return code;
}

/* A statement may read the rows that an overwrite is going to replace. */
static int check_entry(struct coord_write *write, const json_t *read,
                       const struct chxa_write *entry)
{
    if (entry->rows == 0 && entry->overwrite && json_object_get(read, "view") == NULL)
        return 0;
    if ((entry->rows || changes_table(entry)) &&
        allows(read, "node", write->op.coord->config->node) &&
        check_table(write, read, entry->target.database, entry->target.table))
        return write->op.error.code;
    return check_shares(write, read, entry->shares);
}

/* A share counts only through the write that names it. */
int write_check_unseen(struct coord_write *write)
{
    const struct chxa_record *record = &write->op.txn->record;
    for (size_t i = 0; write->share.hop == 0 && i < json_array_size(write->reads); i++)
        for (size_t j = 0; j < record->n_writes; j++)
            if (!chxa_is_share(record, record->writes[j].write_id) &&
                check_entry(write, json_array_get(write->reads, i), &record->writes[j]))
                return write->op.error.code;
    return 0;
}

static int check_batches(struct coord_write *write, const json_t *read)
{
    const struct view_graph *graph;
    for (size_t i = 0; (graph = batch_graph(write->op.txn, i)) != NULL; i++)
        for (size_t j = 0; j < graph->n_tables; j++)
            if (check_table(write, read, graph->tables[j].database, graph->tables[j].table))
                return write->op.error.code;
    return 0;
}

/* The writes of a batch would miss each other's rows, too. */
int write_check_unseen_on_shards(struct coord_write *write)
{
    json_array_extend(write->reads, forward_reads(write->forward));
    for (size_t i = 0; forward_is_joined(write->forward) && i < json_array_size(write->reads); i++)
        for (size_t j = 0; j < n_filled(write); j++)
            if (check_entry(write, json_array_get(write->reads, i), filled_at(write, j).entry))
                return write->op.error.code;
    return write_check_unseen(write);
}

/* ---- finding the reads ---- */

static void reads_found(struct coord_write *write)
{
    int code = write_check_unseen(write);
    for (size_t i = 0; code == 0 && follows_batches(write) && i < json_array_size(write->reads);
         i++)
        code = check_batches(write, json_array_get(write->reads, i));
    if (code)
        op_end(&write->op, code);
    else
        op_next(&write->op);
}

/* An overwrite may make a table's new rows from its old ones, in several statements. */
static bool is_of_old_rows(const struct coord_write *write, const json_t *read)
{
    const struct chxa_record *record = &write->op.txn->record;
    const struct ch_table *table = &write->graph->tables[0];
    bool overwrites = write->overwrite.value != NULL;
    for (size_t i = 0; i < record->n_writes; i++)
        overwrites |= record->writes[i].overwrite &&
                      target_equal(&record->writes[i].target, &write->write.target);
    return overwrites &&
           (names(read, table->database, table->table) ||
            (table->route && names(read, table->route->database, table->route->table)));
}

static void select_read(void *arg, int code, struct error *error, const struct view_reads *reads)
{
    struct coord_write *write = arg;
    if (write_gave_up(write))
        return;
    if (code) {
        op_next_or_end(&write->op, code, error);
        return;
    }
    json_t *list = list_reads(write, NULL, reads);
    for (size_t i = 0; i < json_array_size(list); i++)
        if (!is_of_old_rows(write, json_array_get(list, i)))
            json_array_append(write->reads, json_array_get(list, i));
    json_decref(list);
    reads_found(write);
}

static const char *value_in(const struct ch_param *params, size_t n, const char *name)
{
    while (n-- > 0)
        if (chxa_has_prefix(params[n].name, "param_") &&
            strcmp(params[n].name + strlen("param_"), name) == 0)
            return params[n].value;
    return NULL;
}

static const char *find_parameter(void *arg, const char *name)
{
    const struct coord_write *write = arg;
    const char *value = value_in(write->own.params, write->own.n_params, name);
    return value ? value : value_in(write->settings, write->n_settings, name);
}

/* VALUES may have subqueries. */
static void read_select(struct coord_write *write)
{
    const struct coord *coord = write->op.coord;
    const char *database =
        write->client_database ? write->client_database : write->write.target.database;
    char *text = mem_printf("%s %s", write->query + write->head.source_begin,
                            insert_head_has_values(&write->head) ? buf_str(&write->kept) : "");
    char *select = select_tables_qualify(strcasestr(text, "SELECT") ? text : "", database,
                                         find_parameter, write);
    select_reads_load(coord->client, select, select_read, write);
    free(select);
    free(text);
}

void write_find_reads(struct coord_write *write)
{
    const struct txn *txn = write->op.txn;
    int code = 0;
    write->reads = mem_made(json_array());
    for (size_t i = 0; code == 0 && i < write->graph->n_views; i++) {
        const struct view *view = &write->graph->views[i];
        json_t *list = list_reads(write, view, &view->reads);
        for (size_t j = 0; code == 0 && j < json_array_size(list); j++)
            code = check_own_rows(write, view, json_array_get(list, j));
        json_array_extend(write->reads, list);
        json_decref(list);
    }
    if (code)
        op_end(&write->op, code);
    else if ((write->head.reads || write->inbox) && (txn->record.n_writes || batch_count(txn)))
        read_select(write);
    else
        reads_found(write);
}
