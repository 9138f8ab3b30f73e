/* SPDX-License-Identifier: Apache-2.0
 *
 * Knows the lines that sqlcmd, psql, Markdown and their like draw around the rows of a table.
 */
#ifndef CHXA_TOOL_LOAD_FRAME_H
#define CHXA_TOOL_LOAD_FRAME_H

#include "load_split.h"

/* True for ----,---- and the like. Fewer than three dashes may be a value, unless they are as long
 * as the names in the header, which may be NULL. */
bool load_frame_is_rule(const struct load_record *record, const struct load_record *header);
/* True for the lower border, or for "(3 rows affected)" after that many rows. */
bool load_frame_is_end(const struct load_record *record, uint64_t rows);

#endif
