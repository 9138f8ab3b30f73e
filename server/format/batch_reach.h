/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds values of text formats that ClickHouse would read beyond the end of their body. Pure.
 * Private to batch_body.c.
 *
 * ClickHouse does not split a row into fields first. It reads a date or a UUID by its usual length,
 * and an array up to its closing bracket, and takes newlines along. A body alone ends there, and is
 * refused. In a batch, the next body would complete the value.
 */
#ifndef CHXA_FORMAT_BATCH_REACH_H
#define CHXA_FORMAT_BATCH_REACH_H

#include "format/batch_body.h"

/* The most bytes that are read by their number: those of a UUID. */
#define REACH_BYTES_MAX 36U

/* Each is true if no value reaches beyond these rows, which end in a newline. Except in TSKV, the
 * columns are in the order of the fields. quote: what may open a field besides '"'. */
bool reach_tsv_stays(const struct batch_body *rows);
bool reach_tskv_stays(const struct batch_body *rows);
bool reach_csv_stays(const struct batch_body *rows, char quote);

/* Returns the column that a name in a body stands for. If there is none, ClickHouse refuses the
 * body or skips the field, so the result is a column of strings. */
const struct batch_column *reach_column(const struct batch_body *body, const char *name,
                                        size_t len);

#endif
