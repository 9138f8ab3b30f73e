/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_rows.h.
 */
#include "load_rows.h"

#define PLACES_BYTES_MAX ((size_t)8 << 20)

void load_rows_mark(struct load_rows *rows, uint64_t line)
{
    struct load_place place = {rows->n, rows->places.len < PLACES_BYTES_MAX ? line : 0};
    if (rows->places.len <= PLACES_BYTES_MAX)
        load_bytes_add(&rows->places, (const char *)&place, sizeof place);
}

uint64_t load_rows_line(const struct load_rows *rows, uint64_t row)
{
    struct load_place place;
    for (size_t at = rows->places.len; at > 0 && row <= rows->n; at -= sizeof place) {
        memcpy(&place, rows->places.data + at - sizeof place, sizeof place);
        if (place.row <= row)
            return place.line ? place.line + row - place.row : 0;
    }
    return 0;
}

void load_rows_free(struct load_rows *rows)
{
    load_bytes_free(&rows->out);
    load_bytes_free(&rows->places);
    *rows = (struct load_rows){0};
}
