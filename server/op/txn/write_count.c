/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_count.h.
 */
#include "op/txn/write_count.h"

#include <string.h>

/* True if the table's scratch table combines no rows. That of a Distributed table is a plain
 * MergeTree, too. */
static bool keeps_each_row(const struct ch_table *table)
{
    return table->route || strcmp(table->engine, "MergeTree") == 0;
}

/* Adds up the rows of the views' tables. Returns false if they may have got more. */
static bool count_views(const struct view_graph *graph, const uint64_t *rows, uint64_t *ret_rows)
{
    bool are_exact = true;
    *ret_rows = 0;
    for (size_t i = 1; i < graph->n_tables; i++) {
        are_exact = are_exact && keeps_each_row(&graph->tables[i]);
        *ret_rows += rows[i];
    }
    return are_exact;
}

bool write_count_leave_out_funnel(const struct view_graph *graph, const uint64_t *rows,
                                  uint64_t *written)
{
    uint64_t of_views;
    bool views_are_exact = count_views(graph, rows, &of_views);
    if (*written < 2 * rows[0] + of_views)
        return false;
    uint64_t twice = *written - of_views;
    *written -= views_are_exact ? twice / 2 : rows[0];
    return !views_are_exact ||
           (keeps_each_row(&graph->tables[0]) ? twice == 2 * rows[0] : twice % 2 == 0);
}

bool write_count_rows(const struct view_graph *graph, const uint64_t *rows, uint64_t written,
                      struct write_count *ret_read)
{
    uint64_t of_views;
    bool views_are_exact = count_views(graph, rows, &of_views);
    bool own_is_exact = keeps_each_row(&graph->tables[0]);
    struct write_count read = {rows[0], own_is_exact ? rows[0] : WRITE_COUNT_UNKNOWN};
    if (written != WRITE_COUNT_UNKNOWN) {
        if (rows[0] + of_views > written ||
            (own_is_exact && views_are_exact && rows[0] + of_views != written))
            return false;
        read.most = own_is_exact ? rows[0] : written - of_views;
        read.least = views_are_exact ? read.most : rows[0];
    }
    *ret_read = read;
    return true;
}
