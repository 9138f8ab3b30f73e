/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks a value in JSON or in brackets, where a number without quotes may stand for a date.
 *
 * ClickHouse takes such a number for days, seconds or the ticks of a DateTime64, whatever it looks
 * like. One that was probably meant in another way is refused.
 */
#ifndef CHXA_TOOL_LOAD_STAMP_H
#define CHXA_TOOL_LOAD_STAMP_H

#include "load_value.h"

/* Checks a value as load_value_check does, and also refuses a doubtful number for a date or a
 * time. */
enum load_verdict load_stamp_check(const struct load_notation *notation,
                                   const struct load_column *column, const char *at, size_t len,
                                   enum load_form form, struct load_value *ret_value);

#endif
