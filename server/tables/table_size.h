/* SPDX-License-Identifier: Apache-2.0
 *
 * Says whether staged parts fit a table's size limits: max_table_size_rows and its relatives.
 *
 * ClickHouse refuses a part, even in an ATTACH, while the table is over a limit. The part that
 * takes it over the limit is still accepted. Transactions commit in any order, so the table and all
 * promised parts but the smallest must stay within the limit.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_TABLE_SIZE_H
#define CHXA_CH_TABLE_SIZE_H

#include "record/record.h"
#include "tables/table.h"

/* The parts that are going to be attached to a table. */
struct table_size;

/* Returns NULL if the table has no limit. The table must live until the check's callback. */
struct table_size *table_size_new(const struct ch_caps *caps, const struct ch_table *table);

/* Adds the write's parts. is_own: of the transaction that asks, and not of another one. */
void table_size_add(struct table_size *size, const char *xid, const struct chxa_write *write,
                    bool is_own);

/* Frees `size`. CLICKHOUSE_REJECTED: the own parts do not fit. BUSY: they would, without the
 * others. Other errors as in ch_ask.h. */
typedef void table_size_cb(void *arg, int code, struct error *error);
void table_size_check(struct table_size *size, struct ch_client *client, table_size_cb *done,
                      void *arg);

#endif
