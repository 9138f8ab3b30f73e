/* SPDX-License-Identifier: Apache-2.0
 *
 * Adds up a column of a CSV or TSV file of any length. It is cheap enough for the fast path, and
 * picks the few lines that load_strays.h must look at.
 */
#ifndef CHXA_TOOL_LOAD_SUMS_H
#define CHXA_TOOL_LOAD_SUMS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The groups of rows that a line with their sum has closed. */
struct load_groups {
    double sum;         /* of their rows */
    double end_sum;     /* the column's sum after the last such line */
    uint64_t end_terms; /* … and its terms */
    uint64_t n;         /* those of several rows */
    uint64_t long_line; /* the first that has closed many rows; or 0 */
};

struct load_sum {
    size_t field;
    double number;    /* of the current row, which is not added yet */
    double sum, peak; /* the peak is the greatest absolute value */
    uint64_t terms;   /* numbers other than 0 */
    /* The last labelled line whose number towered, and the sum above it. */
    uint64_t lead_line;
    double lead, above_lead;
    struct load_groups groups;
    double group_peak; /* of the rows after those */
};

static inline bool load_sum_is_near(double number, double sum)
{
    double off = __builtin_fabs(number - sum);
    return off < 0.011 && off * 100 < __builtin_fabs(number);
}

/* Sets the number, to nine places. False if the text has more than a sign, digits and a point. */
static inline bool load_sum_read(struct load_sum *sum, const char *at, size_t len)
{
    const char *end = at + len;
    bool is_negative = len && *at == '-';
    uint64_t whole = 0;
    uint32_t fraction = 0, unit = 1;
    for (at += is_negative; at < end && *at >= '0' && *at <= '9'; at++)
        whole = whole * 10 + (uint64_t)(*at - '0');
    for (at += at < end && *at == '.'; at < end && *at >= '0' && *at <= '9'; at++)
        if (unit < 1000000000) {
            fraction = fraction * 10 + (uint32_t)(*at - '0');
            unit *= 10;
        }
    double size = fraction ? (double)whole + (double)fraction / unit : (double)whole;
    sum->number = is_negative ? -size : size;
    return at == end;
}

static inline bool load_sum_towers(const struct load_sum *sum)
{
    return __builtin_fabs(sum->number) > 2 * sum->peak;
}

/* True if the number is the sum of the open group or, right after a group's end, that of all groups. */
static inline bool load_sum_may_close(const struct load_sum *sum)
{
    const struct load_groups *groups = &sum->groups;
    return load_sum_is_near(sum->number, sum->terms > groups->end_terms ? sum->sum - groups->end_sum
                                                                        : groups->sum);
}

static inline bool load_sum_stands_out(const struct load_sum *sum)
{
    return load_sum_towers(sum) || load_sum_is_near(sum->number, sum->sum) ||
           (sum->groups.end_terms && load_sum_may_close(sum));
}

static inline void load_sum_add(struct load_sum *sum)
{
    double size = __builtin_fabs(sum->number);
    sum->sum += sum->number;
    sum->peak = size > sum->peak ? size : sum->peak;
    sum->group_peak = size > sum->group_peak ? size : sum->group_peak;
    sum->terms += size > 0;
}

#endif
