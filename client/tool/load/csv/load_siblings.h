/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares a CSV or TSV file without a header with the last file before it that has one. Alone, it
 * would be read in the table's order. After that file, it may as well be its continuation, or have
 * a header in other words.
 */
#ifndef CHXA_TOOL_LOAD_SIBLINGS_H
#define CHXA_TOOL_LOAD_SIBLINGS_H

#include "client/tool/load/load_input.h"

/* Remembers the file's header, or refuses a file without one if that could be misread. Call it
 * after load_input_start, and again if the file is started again. `headers` is an array that starts
 * empty; `number` is the file's place in the load. */
bool load_siblings_check(json_t *headers, size_t number, const struct load_input *input,
                         struct load_fault *fault);

#endif
