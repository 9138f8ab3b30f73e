/* SPDX-License-Identifier: Apache-2.0
 *
 * Text for the terminal. Strings from a node, a file name or the command line may contain control
 * sequences, so print them only through these functions. They keep printable characters, and escape
 * the rest as \n, \x1b, \u{202e}. Widths are terminal columns in the locale (text_init).
 */
#ifndef CHXA_TOOL_TEXT_H
#define CHXA_TOOL_TEXT_H

#include "proto/human.h"
#include "tool.h"

#include <stddef.h>
#include <stdio.h>

/* Selects the environment's character set, or UTF-8. Call it once, at startup. */
void text_init(void);

/* Returns an escaped copy; NULL gives "". Like all strings made here, it is kept (tool.h). */
char *text_safe(const char *text);
/* Columns of a string that text_safe returned. */
size_t text_width(const char *safe);
/* Length in bytes of the longest prefix of `safe` that fits in `width` columns. */
size_t text_fit(const char *safe, size_t width);

/* Reads one name, which may be in backticks, and moves *text behind it. NULL: it is malformed. */
const char *text_read_name(const char **text, const char *ends);

/* Prints `label` and then text, wrapped at spaces to `width` columns (0: no wrapping); further
 * lines are indented to the width of the label. A newline in the text begins a line. The numbered
 * choices of advice.h are indented further. Ends with a newline. */
void text_wrap(FILE *file, const char *label, const char *text, unsigned width);

/* The formats of proto/human.h, as kept strings. */
#define text_duration(ms) tool_strdup(human_duration(HUMAN_ROOM, (int64_t)(ms)))
#define text_count(n)     tool_strdup(human_count(HUMAN_ROOM, (uint64_t)(n)))
#define text_bytes(n)     tool_strdup(human_size(HUMAN_ROOM, (uint64_t)(n)))
#define text_time(ms)     tool_strdup(human_time(HUMAN_ROOM, (int64_t)(ms)))

#endif
