/* SPDX-License-Identifier: Apache-2.0
 *
 * Rounds a number to the scale of its Decimal column. ClickHouse would cut the other digits off, and
 * store 1.0999999999999999 as 1.09.
 */
#ifndef CHXA_TOOL_LOAD_DECIMAL_H
#define CHXA_TOOL_LOAD_DECIMAL_H

#include "load_value.h"

/* Rounds half away from zero, into value->text. Returns false, and writes nothing, if cutting gives
 * the same. The text has the form [sign] digits [. digits] [exponent], and may be value->text. */
bool load_decimal_round(const struct load_column *column, const char *at, size_t len,
                        struct load_value *value);

#endif
