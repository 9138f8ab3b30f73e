/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the disks that a table's rows can be staged on: the plain local ones of its storage policy.
 * Internal to the table files. Pure; any thread.
 *
 * A part in object storage is a folder of stubs that count their own links. If two tables shared
 * such a part, dropping one would delete the other's data. So no copy of a table may ever write to
 * such a disk. If a policy has one, the table is tiered: its copy gets a single local disk, and
 * ClickHouse moves the parts after the commit.
 */
#ifndef CHXA_CH_TABLE_DISKS_H
#define CHXA_CH_TABLE_DISKS_H

#include "tables/table.h"

#include <jansson.h>

/* What ClickHouse has answered. */
struct table_disks_told {
    const json_t *paths;   /* system.tables.data_paths */
    const char *policy;    /* "": unknown, as for a table that was loaded lazily */
    const json_t *disks;   /* the texts of each row 'disk' */
    const json_t *volumes; /* the texts of each row 'volume' */
};

/* Appends the rows 'disk' and 'volume' to a UNION of (kind, texts, database, table). */
void table_disks_put_sql(const struct ch_caps *caps, struct buf *sql);

/* Fills in the table's disks, hot and cold. TARGET_UNSUPPORTED: it has no plain disk. */
int table_disks_read(const struct ch_caps *caps, const struct table_disks_told *told,
                     struct ch_table *table, struct error *error);

/* Returns ClickHouse's own path (malloc'd): that of the disk "default", whichever disks the table
 * uses. NULL: unknown. */
char *table_disks_server_path(const struct ch_caps *caps, const struct table_disks_told *told);

/* Sets TARGET_UNSUPPORTED: `what` is wrong with the disk at `where`. */
int table_disks_refuse(const struct ch_table *table, const char *where, const char *what,
                       struct error *error);

#endif
