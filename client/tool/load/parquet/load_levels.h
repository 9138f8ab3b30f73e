/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the definition levels of a Parquet page. A level counts the optional and repeated fields that
 * are there on the way to a leaf, so only the greatest one stands for a value. The input is not trusted.
 */
#ifndef CHXA_TOOL_LOAD_LEVELS_H
#define CHXA_TOOL_LOAD_LEVELS_H

#include "load_footer.h"

struct load_levels {
    unsigned most;    /* 0: the pages have no levels */
    unsigned in_list; /* a lower level is an empty list; 0: the leaf is in none */
    uint64_t n_values, n_nulls;
};

struct load_levels load_levels_of(const struct load_footer *footer, size_t leaf);
/* Adds the values and the NULLs among n levels. False if the bytes have fewer. */
bool load_levels_count(struct load_levels *levels, const unsigned char *at, size_t len, uint64_t n);

#endif
