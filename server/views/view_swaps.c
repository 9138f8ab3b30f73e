/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_swaps.h.
 */
#include "views/view_swaps.h"

#include "base/hash.h"
#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

bool view_swap_is_in(const struct view_swap *swap, const char *select)
{
    struct buf moved = {0};
    size_t reads = 0;
    view_text_move(select, swap->database, swap->name, swap->database, &moved, &reads);
    buf_clear(&moved);
    return reads > 0;
}

size_t view_swaps_previews(const struct view_graph *graph)
{
    size_t n = 0;
    while (n < graph->n_swaps && graph->swaps[n].view == NULL)
        n++;
    return n;
}

static struct view_swap *add_swap(struct view_graph *graph)
{
    graph->swaps = mem_grow(graph->swaps, graph->n_swaps, sizeof *graph->swaps);
    graph->swaps[graph->n_swaps] = (struct view_swap){0};
    return &graph->swaps[graph->n_swaps++];
}

/* True if the graph has a swap with the same database and name. */
static bool has_swap(const struct view_graph *graph, const struct view_swap *wanted)
{
    for (size_t i = 0; i < graph->n_swaps; i++)
        if (strcmp(graph->swaps[i].name, wanted->name) == 0 &&
            strcmp(graph->swaps[i].database, wanted->database) == 0)
            return true;
    return false;
}

static struct view_swap swap_of(const struct view_read *read)
{
    return (struct view_swap){.database = read->database, .name = read->table, .view = read};
}

/* True if the i-th read is a view that reads another view which is not handled yet (is_open). */
static bool reads_pending_view(const struct view_reads *reads, const bool *is_open, size_t i)
{
    for (size_t j = 0; j < reads->n; j++) {
        const struct view_swap other = swap_of(&reads->items[j]);
        if (is_open[j] && view_swap_is_in(&other, reads->items[i].behind))
            return true;
    }
    return false;
}

/* Makes the view behind `read` a swap too, if it reads one and is none yet. */
static void add_if_reading_swap(struct view_graph *graph, const struct view_read *read)
{
    const struct view_swap swap = swap_of(read);
    size_t i = 0;
    while (i < graph->n_swaps && !view_swap_is_in(&graph->swaps[i], read->behind))
        i++;
    if (i < graph->n_swaps && !has_swap(graph, &swap))
        *add_swap(graph) = swap;
}

/* Adds the views that stand between a materialized view and the previews, from the inside out. */
static void add_views_between(struct view_graph *graph, const struct view_reads *reads)
{
    bool *is_open = mem_array(reads->n, sizeof *is_open);
    for (size_t i = 0; i < reads->n; i++)
        is_open[i] = reads->items[i].behind != NULL;
    for (bool has_closed = true; has_closed;) {
        has_closed = false;
        for (size_t i = 0; i < reads->n; i++)
            if (is_open[i] && !reads_pending_view(reads, is_open, i)) {
                add_if_reading_swap(graph, &reads->items[i]);
                is_open[i] = false;
                has_closed = true;
            }
    }
    free(is_open);
}

/* Returns a hash of the base graph's shape and all swaps (malloc'd), so that graphs with different
 * swaps do not share a mirror. */
static char *shape_of(const struct view_graph *graph)
{
    struct hash *hash = hash_new();
    char *hex = mem_alloc(HASH_HEX_BYTES + 1);
    hash_text(hash, graph->base->shape);
    for (size_t i = 0; i < graph->n_swaps; i++) {
        const struct view_swap *swap = &graph->swaps[i];
        hash_text(hash, swap->database);
        hash_text(hash, swap->name);
        hash_text(hash, swap->view ? swap->view->behind : swap->table.shape);
        hash_text(hash, swap->view && swap->view->columns ? swap->view->columns : "");
    }
    hash_final(hash, hex);
    return hex;
}

/* Returns a shallow copy of `base` without swaps. It holds a reference to `base`. */
static struct view_graph *begin_graph(struct view_graph *base)
{
    struct view_graph *graph = mem_alloc(sizeof *graph);
    *graph = *base;
    graph->holders = 1;
    graph->base = view_graph_hold(base);
    graph->swaps = NULL;
    graph->n_swaps = 0;
    return graph;
}

static void add_preview(struct view_graph *graph, const struct ch_table *table)
{
    struct view_swap *swap = add_swap(graph);
    ch_table_copy(table, &swap->table);
    swap->database = swap->table.database;
    swap->name = swap->table.table;
}

/* Completes a graph that has its previews: adds the views that lead to them, and computes its
 * shape. */
static struct view_graph *end_graph(struct view_graph *graph)
{
    for (size_t i = 0; i < graph->n_views; i++)
        add_views_between(graph, &graph->views[i].reads);
    graph->shape = shape_of(graph);
    return graph;
}

struct view_graph *view_swaps_make(struct view_graph *graph, const struct ch_table *tables,
                                   size_t n_tables)
{
    struct view_graph *swapped = begin_graph(graph);
    for (size_t i = 0; i < n_tables; i++)
        add_preview(swapped, &tables[i]);
    return end_graph(swapped);
}

struct view_graph *view_swaps_again(const struct view_graph *swapped, struct view_graph *now)
{
    struct view_graph *again = begin_graph(now);
    for (size_t i = 0; i < view_swaps_previews(swapped); i++)
        add_preview(again, &swapped->swaps[i].table);
    return end_graph(again);
}
