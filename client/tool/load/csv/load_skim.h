/* SPDX-License-Identifier: Apache-2.0
 *
 * The fast path for clean CSV and TSV: passes over many rows at once, and checks them by column.
 *
 * It decides nothing. It accepts only rows that load_csv.c would copy unchanged, and leaves all
 * others to that file, as well as the last rows of the window. The tests compare both paths.
 */
#ifndef CHXA_TOOL_LOAD_SKIM_H
#define CHXA_TOOL_LOAD_SKIM_H

#include "load_csv.h"

/* Returns how many rows from the text's position on are clean, and their bytes. Each is one line.
 * Consumes nothing. It does not look for NUL bytes: a window that has some is not for it. */
size_t load_skim(struct load_csv *csv, size_t *ret_bytes);

#endif
