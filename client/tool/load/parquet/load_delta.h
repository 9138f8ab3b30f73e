/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads integers in Parquet's encoding DELTA_BINARY_PACKED. The input is not trusted.
 */
#ifndef CHXA_TOOL_LOAD_DELTA_H
#define CHXA_TOOL_LOAD_DELTA_H

#include <stdbool.h>
#include <stdint.h>

struct load_delta {
    const unsigned char *at, *end; /* after the last value, `at` is where other data may follow */
    bool is_bad;
    uint64_t value; /* it wraps around, so its low half is right for 32 bits */
    uint64_t n_values, n_read;
    uint64_t n_runs, run_values;        /* a block has so many runs, each with one width */
    uint64_t least;                     /* of the block's deltas */
    const unsigned char *widths, *bits; /* of the block, and of the run */
};

/* most: the number of values that the page's header allows. */
struct load_delta load_delta_open(const unsigned char *at, const unsigned char *end, uint64_t most);
/* Sets `value`. False at the end, or if is_bad. */
bool load_delta_next(struct load_delta *delta);
/* Where the data after the last value begins. */
const unsigned char *load_delta_end(struct load_delta delta);

#endif
