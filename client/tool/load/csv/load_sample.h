/* SPDX-License-Identifier: Apache-2.0
 *
 * Walks through the records at the start of a CSV or TSV file, in a dialect that is being tried.
 * Consumes nothing.
 */
#ifndef CHXA_TOOL_LOAD_SAMPLE_H
#define CHXA_TOOL_LOAD_SAMPLE_H

#include "client/tool/load/input/load_text.h"
#include "client/tool/load/load_reading.h"
#include "load_split.h"

struct load_sample {
    const struct load_text *text;
    struct load_dialect dialect;
    struct load_record record; /* the current one */
    const char *begin;         /* of the current record */
    const char *next;
    size_t n;      /* records so far */
    size_t broken; /* lines that were passed over because of their quotes */
};

struct load_sample load_sample_start(const struct load_text *text, struct load_dialect dialect);
/* Moves to the next record that is not blank. False at the end, or after `most` records. */
bool load_sample_next(struct load_sample *sample, size_t most);
void load_sample_end(struct load_sample *sample);

enum load_fit {
    LOAD_MISFIT,    /* another width, or a value that its column cannot hold */
    LOAD_FITS_TEXT, /* it fits, but only text columns have values */
    LOAD_FITS_TYPES /* it fits, with a number or a date */
};

/* Whether the record could be a row. `columns` has one index or LOAD_NO_COLUMN for each of `width`
 * fields; NULL: the table's order. A value that only lacks an option fits. */
enum load_fit load_record_fit(const struct load_reading *reading, const struct load_record *record,
                              const size_t *columns, size_t width);
/* The name that a field of a header stands for: `name` for p.name, [name] or People[name], if the
 * whole header is written so. `is_qualified` is from the next function. The result is kept (tool.h). */
const char *load_field_meaning(const struct load_field *field, bool is_qualified);
bool load_record_is_qualified(const struct load_reading *reading, const struct load_record *record);
/* The number of fields that name a column. */
size_t load_record_names(const struct load_reading *reading, const struct load_record *record);

#endif
