/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the rows in an INSERT's parts with the number that ClickHouse reports, and finds out how
 * many rows the INSERT has read. Private to server/op. Pure.
 *
 * ClickHouse reports one number for all tables of the INSERT. It counts before an engine combines
 * rows, and also those for a Null table. So parts never have more, and often have as many.
 */
#ifndef CHXA_OP_WRITE_COUNT_H
#define CHXA_OP_WRITE_COUNT_H

#include "views/view_graph.h"

#define WRITE_COUNT_UNKNOWN ((uint64_t)INT64_MAX)

/* Bounds on the rows that an INSERT has read. */
struct write_count {
    uint64_t least, most;
};

/* Sets bounds on the rows that the INSERT has read. Returns false if `rows` and `written` do not
 * fit. rows: those in the parts, for each table of the graph. written: ClickHouse's number, or
 * WRITE_COUNT_UNKNOWN. */
bool write_count_rows(const struct view_graph *graph, const uint64_t *rows, uint64_t written,
                      struct write_count *ret_read);

/* Turns the number of an INSERT through a funnel (scratch/funnel.h), which counts its rows too, into
 * that of one without, or else an upper bound. Returns false if the table has got other rows than the
 * funnel. */
bool write_count_leave_out_funnel(const struct view_graph *graph, const uint64_t *rows,
                                  uint64_t *written);

#endif
