/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_skips.h.
 */
#include "load_skips.h"

#include <inttypes.h>

bool load_skips_take(struct load_skips *skips, const struct load_reading *reading,
                     struct load_fault *fault)
{
    if (!load_reading_allows_errors(reading))
        return false;
    if (skips->n++ == 0)
        skips->first = *fault;
    *fault = (struct load_fault){0};
    /* A ratio can be judged only at the end. */
    return reading->errors_ratio > 0 || skips->n <= reading->errors_max ||
           load_skips_end(skips, reading, UINT32_MAX, fault);
}

bool load_skips_end(const struct load_skips *skips, const struct load_reading *reading,
                    uint64_t good_rows, struct load_fault *fault)
{
    bool is_allowed = skips->n <= reading->errors_max ||
                      (double)skips->n <= reading->errors_ratio * (double)(skips->n + good_rows);
    if (skips->n == 0 || (good_rows && is_allowed))
        return true;
    return load_refuse(fault, skips->first.line, skips->first.advice, "%s; %s", skips->first.cause,
                       good_rows ? "more rows are bad than the settings allow" : "no row is good");
}

const char *load_skips_describe(const struct load_skips *skips)
{
    if (skips->n == 0)
        return NULL;
    return tool_printf("%" PRIu64 " bad row%s in line %" PRIu64 ": %s", skips->n,
                       skips->n == 1 ? " skipped," : "s skipped, the first", skips->first.line,
                       skips->first.cause);
}
