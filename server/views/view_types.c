/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_types.h.
 */
#include "views/view_types.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/batch/view_rows.h"
#include "sql/grants/view_columns.h"
#include "tables/schema/table_schema.h"
#include "views/clock_keys.h"

#include <stdlib.h>

struct types_load {
    struct ch_client *client;
    struct view_graph *graph;
    size_t at; /* the view that is asked about */
    bool for_groups, for_clocks;
    view_graph_cb *done;
    void *arg;
};

static bool takes_null(const char *type)
{
    return chxa_has_prefix(type, "Nullable(") ||
           chxa_has_prefix(type, "LowCardinality(Nullable(") || chxa_has_prefix(type, "Variant(") ||
           chxa_has_prefix(type, "Dynamic");
}

bool view_types_spare(const struct view_graph *graph, const struct view *view,
                      const struct lookup *lookup)
{
    const char *given = member_text(view->types, lookup->name);
    const char *own = ch_table_type(&graph->tables[lookup->table], lookup->name, &(size_t){0});
    return lookup->is_default && *given && (!takes_null(given) || (own && takes_null(own)));
}

/* True if the view may fill a column whose DEFAULT needs a grant. */
static bool may_spare_lookup(const struct view_graph *graph, const struct view *view)
{
    const struct view_read source = {.database = view->from_database, .table = view->from_table};
    const char *select = view->definition + view->select;
    for (size_t i = 0; i < graph->n_lookups; i++) {
        const struct lookup *lookup = &graph->lookups[i];
        if (lookup->table == view->target && lookup->is_default &&
            (view_columns_reads_all(select, &source) ||
             view_columns_names(select, &source, lookup->name)))
            return true;
    }
    return false;
}

static void described(void *arg, const struct ch_answer *answer);

/* Sends a DESCRIBE for the next view whose types are needed. Returns false if no view is left. */
static bool ask_next(struct types_load *load)
{
    for (; load->at < load->graph->n_views; load->at++) {
        const struct view *view = &load->graph->views[load->at];
        const char *select = view->definition + view->select;
        if (may_spare_lookup(load->graph, view) ||
            (load->for_groups && view_rows_of(select) == VIEW_ROWS_GROUPS) ||
            (load->for_clocks && clock_keys_need_types(load->graph, view))) {
            ch_select(load->client, CH_JSON_ROWS("tt"), described, load, "DESCRIBE (%s)", select);
            return true;
        }
    }
    return false;
}

static void load_free(struct types_load *load)
{
    view_graph_release(load->graph);
    free(load);
}

/* Stores one view's column types, and asks about the next. After the last, recomputes
 * clock_defaults, which depends on the types, and calls the callback. */
static void described(void *arg, const struct ch_answer *answer)
{
    struct types_load *load = arg;
    struct view *view = &load->graph->views[load->at++];
    json_decref(view->types);
    view->types = answer->code ? NULL : json_object();
    for (size_t i = 0; view->types && i < json_array_size(answer->rows); i++) {
        const json_t *row = json_array_get(answer->rows, i);
        json_object_set(view->types, member_at(row, 0), json_array_get(row, 1));
    }
    if (ask_next(load))
        return;
    json_decref(load->graph->clock_defaults);
    load->graph->clock_defaults = clock_keys_defaults(load->graph, NULL);
    load->done(load->arg, 0, &(struct error){0}, load->graph);
    load_free(load);
}

bool view_types_load(struct ch_client *client, struct view_graph *graph, bool for_groups,
                     bool for_clocks, view_graph_cb *done, void *arg)
{
    struct types_load *load = mem_alloc(sizeof *load);
    *load =
        (struct types_load){client, view_graph_hold(graph), 0, for_groups, for_clocks, done, arg};
    bool asks = ask_next(load);
    if (!asks)
        load_free(load);
    return asks;
}
