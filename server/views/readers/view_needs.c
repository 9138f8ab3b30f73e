/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_needs.h.
 */
#include "views/readers/view_needs.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/grants/view_columns.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"
#include "sql/table_text.h"
#include "views/view_types.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Everybody may read these tables of `system`. */
#define OPEN_TABLES                                                                                \
    "one numbers numbers_mt zeros zeros_mt generate_series generateSeries time_zones collations "  \
    "formats functions databases tables columns settings"

/* ---- the list ---- */

struct listing {
    struct view_needs needs;
    const struct view_writer *writer;
};

static void add_need(struct listing *listing, struct view_need need)
{
    struct view_needs *needs = &listing->needs;
    needs->items = mem_grow(needs->items, needs->n, sizeof *needs->items);
    needs->items[needs->n++] = need;
}

/* True if every user may read this table. */
static bool needs_no_grant(const struct view_read *read)
{
    return strcasecmp(read->database, "information_schema") == 0 ||
           (strcmp(read->database, "system") == 0 &&
            chxa_has_word(OPEN_TABLES, read->table, strncmp));
}

static bool has_no_database(const struct view_need *need)
{
    return need->database == NULL || strcmp(need->database, VIEW_NO_DATABASE) == 0;
}

/* True if the current database has a dictionary for this bare name. Another read stands for that. */
static bool is_in_current(const struct view_reads *reads, const char *name, const char *current)
{
    for (size_t i = 0; i < reads->n; i++) {
        const struct view_read *read = &reads->items[i];
        if (read->is_dictionary && read->current && view_read_applies(read, current) &&
            strcmp(read->table, name) == 0)
            return true;
    }
    return false;
}

/* True if this user answers for the read. If a definer's view has sent the rows to this shard, the
 * writer answers for joined tables, and that definer for dictionaries and sources. */
static bool answers_for(const struct view_writer *writer, const struct view_need *need)
{
    bool is_table = need->right == VIEW_SELECT && !need->read->is_dictionary && !need->lookup;
    if (need->is_writer)
        return !need->read->is_source && (is_table || writer->definers == NULL);
    return !need->is_sender || !is_table;
}

/* Adds a need for each of the reads that requires a grant. `need` supplies the user and the
 * view. */
static void add_reads(struct listing *listing, struct view_need need,
                      const struct view_reads *reads)
{
    for (size_t i = 0; i < reads->n; i++) {
        const struct view_read *read = need.read = &reads->items[i];
        need.right = read->right;
        need.database = read->database;
        need.table = read->table;
        need.has_namesake = read->table && has_no_database(&need) && read->database &&
                            is_in_current(reads, read->table, listing->writer->current);
        if (read->right && read->table && view_read_applies(read, listing->writer->current) &&
            (read->database ? !needs_no_grant(read) : read->right == VIEW_SOURCE) &&
            (!read->is_looked_up || listing->writer->checks_join_get) &&
            (!read->is_set || listing->writer->checks_sets) && answers_for(listing->writer, &need))
            add_need(listing, need);
    }
}

/* Adds the needs for what a table's own expressions read, such as a DEFAULT with dictGet. */
static void add_lookups(struct listing *listing, struct view_need need, size_t table)
{
    const struct view_graph *graph = listing->needs.graph;
    for (size_t i = 0; i < graph->n_lookups; i++) {
        need.lookup = &graph->lookups[i];
        if (need.lookup->table == table && need.lookup->needs_grant &&
            (need.view ? !view_types_spare(graph, need.view, need.lookup)
                       : listing->writer->runs(listing->writer->arg, need.lookup)))
            add_reads(listing, need, &need.lookup->reads);
    }
}

/* Adds what one user needs for all views that run as that user. `first` is the view that names the
 * user as its definer, or NULL for the writer and a sender. A definer also needs INSERT on that
 * view's target. */
static void add_chain(struct listing *listing, const struct view *first, struct view_need need)
{
    const char *user = need.user;
    const struct view_graph *graph = listing->needs.graph;
    if (*user == '\0' || strcmp(user, listing->writer->account) == 0)
        return;
    struct view_chain chain = view_readers_chain(graph, first, false);
    const struct ch_table *target = first ? &graph->tables[first->target] : NULL;
    if (first && !chxa_has_prefix(target->table, ".inner"))
        add_need(listing, (struct view_need){user, false, VIEW_INSERT, target->database,
                                             target->table, NULL, first, NULL, false, false});
    if (first == NULL)
        add_lookups(listing, need, 0);
    for (size_t i = 0; i < chain.n; i++) {
        need.view = chain.views[i];
        add_reads(listing, need, &need.view->reads);
        add_lookups(listing, need, need.view->target);
    }
    free(chain.views);
}

struct view_needs view_needs_list(const struct view_writer *writer)
{
    const struct view_graph *graph = writer->graph;
    struct listing listing = {{.graph = graph, .senders = mem_strdup(writer->definers)}, writer};
    add_chain(&listing, NULL, (struct view_need){.user = writer->user.name, .is_writer = true});
    for (char *rest = listing.needs.senders; rest;)
        add_chain(&listing, NULL,
                  (struct view_need){.user = strsep(&rest, "\n"), .is_sender = true});
    for (size_t i = 0; i < graph->n_views; i++)
        if (graph->views[i].definer)
            add_chain(&listing, &graph->views[i],
                      (struct view_need){.user = graph->views[i].definer});
    return listing.needs;
}

void view_needs_clear(struct view_needs *needs)
{
    free(needs->items);
    free(needs->senders);
    *needs = (struct view_needs){0};
}

/* ---- one need ---- */

const char *view_need_right(const struct view_need *need)
{
    return need->right == VIEW_SOURCE     ? need->table
           : need->right == VIEW_INSERT   ? "INSERT"
           : need->right == VIEW_DICT_GET ? "dictGet"
                                          : "SELECT";
}

void view_need_put(const struct view_need *need, struct buf *out)
{
    if (has_no_database(need))
        sql_put(out, "%s ON *.*", view_need_right(need));
    else
        sql_put(out, "%s ON %t", view_need_right(need), need->database, need->table);
}

/* True if the SELECT names the column, or has a wildcard that may include it. */
static bool may_read_column(const char *select, const struct view_read *read, const char *column)
{
    return view_columns_reads_all(select, read) || view_columns_names(select, read, column);
}

static bool needs_column(const struct view_need *need, const char *column)
{
    const struct view *view = need->view;
    if (need->lookup)
        return may_read_column(need->lookup->rule, need->read, column);
    return may_read_column(view->definition + view->select, need->read, column) ||
           may_read_column(view->reached, need->read, column);
}

json_t *view_need_columns(const struct view_needs *needs, const struct view_need *need,
                          json_t **ret_all)
{
    json_t *needed = mem_made(json_array()), *all = mem_made(json_array());
    const struct view *view = need->view;
    const struct ch_table *target = need->read ? NULL : &needs->graph->tables[view->target];
    const char *list = need->read && need->right == VIEW_SELECT ? need->read->columns : NULL;
    const char *end = list ? list + strlen(list) : NULL, *next;
    for (size_t i = 0; target && i < target->n_columns; i++)
        json_array_append_new(needed, json_string_nocheck(target->columns[i]));
    json_array_extend(all, needed);
    for (const char *at = list; at && at < end && (next = table_text_element(at, end));
         at = next + 1) {
        struct insert_lexer lexer = {.text = at, .len = (size_t)(next - at)};
        struct token first = insert_lexer_next(&lexer);
        char *name = first.kind == TOKEN_QUOTED ? token_name(&lexer, &first) : NULL;
        if (name)
            json_array_append_new(all, json_string_nocheck(name));
        if (name && needs_column(need, name))
            json_array_append_new(needed, json_string_nocheck(name));
        free(name);
    }
    *ret_all = all;
    return needed;
}

/* Returns a sentence on how to do without the grant, or "". */
static const char *other_way(const struct view_need *need)
{
    if (*need->table == '\0')
        return "chxad cannot tell which dictionary it asks: you can also name that in a string. ";
    if (need->is_writer && need->view)
        return "You can also give the view a DEFINER. ";
    if (need->is_writer && need->lookup && need->lookup->is_default)
        return "If each row has that column, you can also write with "
               "input_format_defaults_for_omitted_fields=0. ";
    return "";
}

int view_need_refuse(const struct view_needs *needs, const struct view_need *need,
                     struct error *error)
{
    struct buf who = {0}, grant = {0};
    const struct ch_table *table = need->lookup ? &needs->graph->tables[need->lookup->table] : NULL;
    bool is_named = !has_no_database(need);
    if (table)
        buf_printf(&who, "rule of %s in %s.%s", need->lookup->name, table->database, table->table);
    else
        buf_printf(&who, "materialized view %s.%s", need->view->database, need->view->name);
    error_set(error, CHXA_E_ACCESS_DENIED,
              "the %s runs as %s %s, who lacks the grant %s%s%s%s%s, as in a direct INSERT. %s",
              buf_str(&who), need->is_writer ? "user" : "the DEFINER", need->user,
              view_need_right(need), is_named ? " on " : "", is_named ? need->database : "",
              is_named ? "." : "", is_named ? need->table : "", other_way(need));
    buf_puts(&grant, "GRANT ");
    view_need_put(need, &grant);
    sql_put(&grant, " TO %i", need->user);
    error_advise_grant(error, buf_str(&grant));
    buf_clear(&grant);
    buf_clear(&who);
    return error->code;
}
