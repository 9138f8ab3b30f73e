/* SPDX-License-Identifier: Apache-2.0
 *
 * Integers that ClickHouse refuses or wraps around, beyond what fits into 64 bits and plain digits.
 */
#ifndef CHXA_TOOL_LOAD_INTEGER_H
#define CHXA_TOOL_LOAD_INTEGER_H

#include "load_value.h"

/* Writes 03242, +7 and R's 1e+05 as plain digits. GOOD: the value needs none of this, or is no whole
 * number. The range is not checked. The value is trimmed and not empty. */
enum load_verdict load_integer_respell(const struct load_notation *notation, const char *at,
                                       size_t len, struct load_value *value);
/* True if these digits fit a column of 128 or 256 bits. */
bool load_integer_fits_wide(const struct load_column *column, const char *at, const char *end,
                            bool is_negative);

#endif
