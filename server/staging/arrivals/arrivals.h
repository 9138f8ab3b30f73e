/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows the parts that arrive in a target table's folders, so that a transaction need not read all
 * the others. A busy table has thousands, because ClickHouse keeps merged parts for minutes.
 *
 * A folder is watched with inotify from the first question about it. The kernel may refuse that, lose
 * events, or report none, as on a network filesystem. That costs only time: the answer then says that
 * nothing is known, or comes from a listing.
 *
 * Threads: any worker. The watches belong to the process.
 */
#ifndef CHXA_STAGING_ARRIVALS_ARRIVALS_H
#define CHXA_STAGING_ARRIVALS_ARRIVALS_H

#include "base/error.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* How many parts had arrived in some folders at one time, by INSERT, ATTACH, merge or any other way. */
struct arrivals {
    uint64_t series; /* only counts of one series can be compared; 0: unknown */
    uint64_t count;
};
struct arrivals arrivals_count(char *const *paths, size_t n_paths);
/* Returns how many have arrived between two counts of the same folders. UINT64_MAX: unknown. Pure. */
uint64_t arrivals_between(struct arrivals earlier, struct arrivals later);

/* Returns the names of the last arrivals, newest first, for mem_free_texts. They are only hints. A
 * small folder has none, because it is cheap to list. */
char **arrivals_latest(const char *path, size_t *ret_n);

/* Works like table_highest_block, but lists a large folder only once. The result is always the block of
 * a part that exists. In a race it may be too low, which only makes table_room_for find more room. */
int arrivals_highest_block(char *const *paths, size_t n_paths, bool old_syntax, uint64_t *ret_block,
                           struct error *error);

#endif
