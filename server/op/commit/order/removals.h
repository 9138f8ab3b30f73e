/* SPDX-License-Identifier: Apache-2.0
 *
 * The *removals*: what the cluster's last decided commits have replaced, and when each was asked for.
 * The store keeps this text with the serial, so "rivals" reads it, and the decision changes it, at no
 * further request.
 *
 *   {"format": 1, "forgotten_ms": 0, "commits": [[asked_ms, footprint], …]}
 *
 * The text is bounded. forgotten_ms is the latest time of the commits that it had to drop. Any other text
 * counts as empty, such as the "" that a decision of 0.5.0 leaves.
 *
 * Pure. `text` may be NULL, and `replaced` is from footprint_replaced.
 */
#ifndef CHXA_OP_COMMIT_REMOVALS_H
#define CHXA_OP_COMMIT_REMOVALS_H

#include <jansson.h>
#include <stdint.h>

#define REMOVALS_BYTES_MAX 16384U

/* Returns the text with one more commit, malloc'd. */
char *removals_add(const char *text, json_t *replaced, int64_t asked_ms);
/* Returns the latest time of a commit that may have replaced one of these partitions, or 0. */
int64_t removals_latest_ms(const char *text, json_t *replaced);

#endif
