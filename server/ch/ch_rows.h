/* SPDX-License-Identifier: Apache-2.0
 *
 * The rows of an answer. A query says which shape it expects, and ch_http.c makes any other answer
 * an error. So a callback that gets no error can read each cell without a check.
 *
 * Pure; any thread.
 */
#ifndef CHXA_CH_CH_ROWS_H
#define CHXA_CH_CH_ROWS_H

#include "base/error.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

struct ch_shape {
    /* A letter for each column: t is a text, n a number, i a number that may be negative, and a
     * an array. NULL: the answer is not read as rows. */
    const char *columns;
    bool is_one_row;
    bool is_json;
};

/* Exactly one row, or any number of them, as TSV. Texts keep all their bytes. The first column must
 * not start with a name that users choose: see ch_http.h. */
#define CH_ROW(letters)  ((struct ch_shape){.columns = (letters), .is_one_row = true})
#define CH_ROWS(letters) ((struct ch_shape){.columns = (letters)})
/* The same as JSON, which has arrays, and takes any first column. Texts lose the bytes
 * that are not UTF-8: see ch_bytes.h. Further columns may follow, and are not checked. */
#define CH_JSON_ROW(letters)                                                                       \
    ((struct ch_shape){.columns = (letters), .is_one_row = true, .is_json = true})
#define CH_JSON_ROWS(letters) ((struct ch_shape){.columns = (letters), .is_json = true})
/* No FORMAT clause, and no rows. */
#define CH_UNREAD ((struct ch_shape){0})

/* Returns the FORMAT clause that ends such a query, with a space before it; or "". */
const char *ch_shape_format(struct ch_shape shape);
/* Makes an array of rows, each an array of cells, for the caller to decref. CLICKHOUSE_UNAVAILABLE if
 * the body has another shape, or ends within a row. */
int ch_rows_read(struct ch_shape shape, const char *body, size_t body_bytes, json_t **ret_rows,
                 struct error *error);

/* These take answer->rows. After an error that is NULL, and has no rows. */
size_t ch_row_count(const json_t *rows);
/* The cell must exist, and have that type. A negative number wraps around. */
const char *ch_text(const json_t *rows, size_t row, size_t column);
uint64_t ch_number(const json_t *rows, size_t row, size_t column);
/* Makes {text: number} of rows with the columns "tn", for the caller to decref. */
json_t *ch_numbers_by_name(const json_t *rows);

#endif
