/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds column types that an ATTACH would refuse. ClickHouse parses a part's types with the settings
 * of the ATTACH, and an aggregate function may be behind a setting. Neither CREATE … AS nor an INSERT
 * parses them. The ATTACH gets ch_caps.create_params.items, but a constraint may forbid one of those, or a
 * newer server may want another. So we have ClickHouse parse each such type once, with the same
 * settings.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_TABLE_TYPES_H
#define CHXA_CH_TABLE_TYPES_H

#include "tables/table.h"

#include <jansson.h>

/* TARGET_UNSUPPORTED with ClickHouse's reason; CLICKHOUSE_UNAVAILABLE. */
typedef void table_types_cb(void *arg, int code, struct error *error);
/* Checks that ClickHouse accepts the table's types. `accepted` is an object that remembers types
 * between calls. Returns true, without calling done, if it has all of the table's. Otherwise done
 * is called on a later turn; the arguments must live until then. */
bool table_types_check(json_t *accepted, struct ch_client *client, const struct ch_caps *caps,
                       const struct ch_table *table, table_types_cb *done, void *arg);

#endif
