/* SPDX-License-Identifier: Apache-2.0
 *
 * Back-pressure: says whether a table has room for more parts.
 *
 * ClickHouse slows and refuses INSERTs while merges are behind, but never an ATTACH. So we apply
 * its rules ourselves, with the table's settings: parts_to_delay_insert, parts_to_throw_insert,
 * max_parts_in_total and their relatives. As for an INSERT, only the parts that the table already
 * has count.
 *
 * Most checks need no query: the table's folder has too few subfolders to reach a limit, or the last
 * query found more room than parts have arrived since (arrivals.h). Checks that overlap share a query.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_TABLE_ROOM_H
#define CHXA_CH_TABLE_ROOM_H

#include "tables/table.h"

/* What earlier queries have found. */
struct table_rooms;

struct table_rooms *table_rooms_new(void);

/* delay_ms: how long an INSERT would wait. BUSY: an INSERT would be refused. Other errors as in
 * ch_ask.h. */
typedef void table_room_cb(void *arg, int code, struct error *error, uint64_t delay_ms);
/* Returns true, without calling done, if the table is known to have room. Otherwise done is called
 * on a later turn, and the table must live until then. It must be freshly loaded. n_parts: how many
 * the caller is going to add. */
bool table_room_check(struct table_rooms *rooms, struct ch_client *client,
                      const struct ch_caps *caps, const struct ch_table *table, size_t n_parts,
                      table_room_cb *done, void *arg);

#endif
