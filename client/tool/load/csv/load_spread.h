/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks CSV in which a Tuple is spread over several fields. Such a file is sent unchanged, so this
 * is a pass of its own, and it refuses only what ClickHouse is sure to store wrongly: a gap for an
 * Enum that has no value for it, and a number or date that is out of range.
 */
#ifndef CHXA_TOOL_LOAD_SPREAD_H
#define CHXA_TOOL_LOAD_SPREAD_H

#include "client/tool/load/input/load_source.h"
#include "client/tool/load/load_plan.h"

/* Reads the whole source, and refuses a value that ClickHouse would store wrongly. The source is a
 * file, and must be rewound afterwards. What cannot be read is left to ClickHouse. */
bool load_spread_check(const struct load_reading *reading, const struct load_file *file,
                       struct load_source *source, struct load_fault *fault);

#endif
