/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of load_value_check that knows gaps: places where a file has no value.
 *
 * Files write a gap as nothing, "", \N, null, or the date 0000-00-00. ClickHouse reads some of these
 * as 0, depending on format and version. Here one rule holds for all columns but strings: a gap is
 * NULL if the column allows that, and else its default.
 */
#ifndef CHXA_TOOL_LOAD_GAP_H
#define CHXA_TOOL_LOAD_GAP_H

#include "load_value.h"

enum load_gap {
    LOAD_NO_GAP,
    LOAD_GAP_EMPTY,
    LOAD_GAP_MARK, /* what the format, or the user's setting, has for NULL */
    LOAD_GAP_WORD, /* NULL; it counts only in a Nullable column */
    LOAD_GAP_ZERO  /* MySQL's 0000-00-00; in other columns it is the type's first day */
};

/* Returns the kind of gap that the value is, or LOAD_NO_GAP. The value is trimmed. */
enum load_gap load_gap_of(const struct load_notation *notation, const struct load_column *column,
                          const char *at, size_t len, enum load_form form);
/* Says what to send for a gap. value->form is the gap's own. */
enum load_verdict load_gap_fill(const struct load_notation *notation,
                                const struct load_column *column, enum load_gap gap, const char *at,
                                size_t len, struct load_value *value);
/* Returns advice on how to declare a word a gap, if it stands in the place of a number or the like.
 * May return NULL. */
const char *load_gap_advice(const struct load_notation *notation, const struct load_column *column,
                            const char *at, size_t len);

#endif
