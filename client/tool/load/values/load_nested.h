/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks the elements of arrays, maps and tuples by the rules for whole columns, in JSON and in
 * ClickHouse's own notation. The keys of a tuple are matched like those of a row (load_keys.h).
 *
 * A value whose brackets or commas are wrong is left to ClickHouse, which refuses it.
 */
#ifndef CHXA_TOOL_LOAD_NESTED_H
#define CHXA_TOOL_LOAD_NESTED_H

#include "client/tool/load/json/load_keys.h"
#include "load_value.h"

/* One for each file. Starts zeroed. */
struct load_nested {
    struct load_tuple *tuples; /* a list, with the keys that were seen for each type */
    uint64_t line;             /* of the value; the caller sets it */
};

/*
 * Like load_stamp_check, for a column of any kind. The text is sealed (load_bytes.h). A new spelling
 * may lie in `room`, until that is used again. Without `room` the spelling is missing.
 */
enum load_verdict load_nested_check(struct load_nested *nested,
                                    const struct load_notation *notation,
                                    const struct load_column *column, const char *at, size_t len,
                                    enum load_form form, struct load_bytes *room,
                                    struct load_value *ret_value);
/* Judges the keys that are no element, after the last row. */
bool load_nested_end(const struct load_nested *nested, struct load_fault *fault);
void load_nested_free(struct load_nested *nested);

#endif
