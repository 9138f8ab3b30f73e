/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_delta.h. The head has the first value. Each block then has its least delta, the width of
 * each run, and the runs: what each delta has above the least, in so many bits.
 */
#include "load_delta.h"

static const unsigned char *take(struct load_delta *delta, uint64_t n)
{
    const unsigned char *at = delta->at;
    delta->is_bad |= n > (uint64_t)(delta->end - at);
    delta->at = delta->is_bad ? delta->end : at + n;
    return at;
}

static uint64_t take_unsigned(struct load_delta *delta)
{
    uint64_t number = 0;
    for (unsigned shift = 0; shift < 64 && delta->at < delta->end; shift += 7) {
        number |= (uint64_t)(*delta->at & 0x7f) << shift;
        if (*delta->at++ < 0x80)
            return number;
    }
    delta->is_bad = true;
    return 0;
}

static uint64_t take_signed(struct load_delta *delta)
{
    uint64_t zigzag = take_unsigned(delta);
    return zigzag & 1 ? ~(zigzag >> 1) : zigzag >> 1;
}

struct load_delta load_delta_open(const unsigned char *at, const unsigned char *end, uint64_t most)
{
    struct load_delta delta = {.at = at, .end = end};
    uint64_t block_values = take_unsigned(&delta);
    delta.n_runs = take_unsigned(&delta);
    delta.n_values = take_unsigned(&delta);
    delta.value = take_signed(&delta);
    delta.run_values = delta.n_runs ? block_values / delta.n_runs : 0;
    delta.is_bad |= block_values > INT32_MAX || delta.run_values == 0 || delta.run_values % 8 ||
                    delta.n_values > most;
    return delta;
}

bool load_delta_next(struct load_delta *delta)
{
    if (delta->is_bad || delta->n_read == delta->n_values)
        return false;
    if (delta->n_read++ == 0)
        return true;
    uint64_t nth = delta->n_read - 2, place = nth % delta->run_values;
    uint64_t run = nth / delta->run_values % delta->n_runs;
    if (place == 0 && run == 0) {
        delta->least = take_signed(delta);
        delta->widths = take(delta, delta->n_runs);
    }
    uint64_t width = delta->is_bad ? 0 : delta->widths[run];
    if (place == 0) { /* some writers do not pad the last run */
        uint64_t bytes = delta->run_values * width / 8, left = (uint64_t)(delta->end - delta->at);
        delta->bits = take(delta, bytes < left ? bytes : left);
    }
    delta->is_bad |= width > 64 || (place + 1) * width > 8 * (uint64_t)(delta->at - delta->bits);
    if (delta->is_bad)
        return false;
    delta->value += delta->least;
    for (uint64_t i = 0, bit = place * width; i < width; i++, bit++)
        delta->value += (uint64_t)(delta->bits[bit / 8] >> bit % 8 & 1) << i;
    return true;
}

const unsigned char *load_delta_end(struct load_delta delta)
{
    while (load_delta_next(&delta))
        continue;
    return delta.at;
}
