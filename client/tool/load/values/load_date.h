/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of load_value_check that knows dates and times.
 */
#ifndef CHXA_TOOL_LOAD_DATE_H
#define CHXA_TOOL_LOAD_DATE_H

#include "load_value.h"

/* Checks a date or a time, as load_value_check does. The value is trimmed and not empty. */
enum load_verdict load_date_check(const struct load_notation *notation,
                                  const struct load_column *column, const char *at, size_t len,
                                  bool is_json_number, struct load_value *ret_value);

#endif
