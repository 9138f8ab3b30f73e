/* SPDX-License-Identifier: Apache-2.0
 *
 * Wakes the task that merges a plain MergeTree table and applies its TTL. An INSERT does that, and
 * so does an ATTACH into a replica. An ATTACH into a plain table does not, and the task of an idle
 * table sleeps for up to ten minutes. ClickHouse limits that sleep with
 * background_processing_pool_task_sleep_seconds_when_no_work_max, and with the same setting of
 * background_move_processing_pool.
 *
 * The only statement that wakes it and changes no data is SYSTEM START MERGES. That would also undo
 * an operator's SYSTEM STOP MERGES, which no system table shows. But an OPTIMIZE of a partition that
 * cannot exist does: it fails while merges are stopped, and otherwise does nothing. So we send that
 * first. From 25.3 on we repeat it within the waking statement, which leaves a STOP only
 * microseconds to come between the two. SYSTEM STOP TTL MERGES is another switch, and stays as it is.
 *
 * A wake is a hint. No commit waits for it, and if it fails or the node stops, the task wakes by
 * itself later. Commits that follow each other share a wake. The OPTIMIZE looks at all of the table's
 * parts, so a large table is woken less often. Its task then still sleeps only for seconds.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_MERGE_WAKE_H
#define CHXA_CH_MERGE_WAKE_H

#include "tables/table.h"

struct merge_wakes;

/* Returns an empty list of wakes. It lives as long as the process, and so must the arguments. */
struct merge_wakes *merge_wakes_new(struct ch_client *client, const struct ch_caps *caps);

/* Notes that parts were attached to the table. */
void merge_wakes_add(struct merge_wakes *wakes, const struct ch_table *table);
/* Sends the wakes that are due, one after the other. Call it several times a second. */
void merge_wakes_send(struct merge_wakes *wakes);

#endif
