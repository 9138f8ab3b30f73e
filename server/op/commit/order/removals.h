/* SPDX-License-Identifier: Apache-2.0
 *
 * The *removals*: what the cluster's last decided commits have replaced, and when each was asked for.
 * The store keeps this text with the serial, so "rivals" reads it, and the decision changes it, at no
 * further request.
 *
 *   {"format": 1, "forgotten_ms": 0, "commits": [[asked_ms, footprint, began_ms, xid, serial], …],
 *    "began": {"": began_ms, table: {"": began_ms, partition: began_ms, …}, …}}
 *
 * `commits` and `began` are bounded. Of the commits that were dropped, forgotten_ms is the latest request, and
 * `began` has the latest begin for each partition. Beyond some 600 of these, the oldest count for "", which is
 * any partition of their table, or any table.
 *
 * Any other text counts as empty, such as the "" that a decision of 0.5.0 leaves. Releases up to 0.9.0 ignore a
 * commit's last three members, and write none. They drop `began`, and forgotten_ms then stands for it.
 *
 * Pure. `text` may be NULL, and `replaced` is from footprint_replaced.
 */
#ifndef CHXA_OP_COMMIT_REMOVALS_H
#define CHXA_OP_COMMIT_REMOVALS_H

#include <jansson.h>
#include <stdint.h>

#define REMOVALS_BYTES_MAX 16384U

/* Returns the text with one more commit, malloc'd. */
char *removals_add(const char *text, json_t *replaced, int64_t asked_ms, int64_t began_ms,
                   const char *xid, int64_t serial);
/* True if a commit that took this serial, or a later one, may have replaced one of these partitions. */
bool removals_any_since(const char *text, json_t *replaced, int64_t serial);
/* Returns the latest time of a commit that may have replaced one of these partitions, or 0. */
int64_t removals_latest_ms(const char *text, json_t *replaced);

struct later_run {
    char *xid;         /* malloc'd; NULL: the text does not name it */
    const char *table; /* that both replace; it points into `replaced` */
};
/* True if a commit that began after this time may have replaced one of these partitions. */
bool removals_find_later(const char *text, json_t *replaced, int64_t after_ms,
                         struct later_run *ret_run);

#endif
