/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out how this ClickHouse runs materialized views, by creating some and inserting a row:
 * ch_caps.views_… of table.h.
 * Threads: the loop's.
 */
#ifndef CHXA_CH_VIEW_PROBE_H
#define CHXA_CH_VIEW_PROBE_H

#include "tables/table.h"

/* Creates this database for the test, and drops it afterwards; it must not exist. A refused
 * statement is not an error; the reason goes into caps->views_trouble. Errors:
 * CLICKHOUSE_UNAVAILABLE, CLICKHOUSE_UNKNOWN, CANCELLED; the database may remain. */
typedef void view_probe_cb(void *arg, int code, struct error *error);
void view_probe(struct ch_client *client, const char *database, struct ch_caps *caps,
                view_probe_cb *done, void *arg);

#endif
