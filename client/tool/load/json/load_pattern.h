/* SPDX-License-Identifier: Apache-2.0
 *
 * The fast path for clean JSON: most objects differ from the one before only in their values.
 *
 * A pattern is the text between the values of an object that needed no change. It decides nothing:
 * an object that does not follow it, or has a doubtful value, is left to load_json.c.
 */
#ifndef CHXA_TOOL_LOAD_PATTERN_H
#define CHXA_TOOL_LOAD_PATTERN_H

#include "client/tool/load/values/load_nested.h"

/* Starts zeroed. */
struct load_pattern {
    struct load_bytes text;  /* all gaps, sealed */
    struct load_bytes steps; /* for each gap its length, and the column of the value after it */
};

/* Learns from an object on one line, which begins at `at`. Its line end is a part of the pattern. */
void load_pattern_learn(struct load_pattern *pattern, const char *at,
                        const struct load_object *object, const struct load_key *keys);
/* Returns the end of the clean lines that [at, end) begins with, and their number. The text is
 * sealed (load_bytes.h). nested->line is that of `at`, and advances. */
const char *load_pattern_follow(const struct load_pattern *pattern, struct load_nested *nested,
                                const struct load_notation *notation, const char *at,
                                const char *end, size_t *ret_n);
void load_pattern_free(struct load_pattern *pattern);

#endif
