/* SPDX-License-Identifier: Apache-2.0
 *
 * What REPLACE PARTITION needs of a table, and what ClickHouse says about its partitions.
 *
 * Sets of partition ids are the keys of an object. Everything here is pure.
 */
#ifndef CHXA_TABLES_TABLE_REPLACE_H
#define CHXA_TABLES_TABLE_REPLACE_H

#include "staging/part_files.h"
#include "tables/replica.h"

/* TARGET_UNSUPPORTED if the server or the table rules out an overwrite. */
int table_replace_check(const struct ch_caps *caps, const struct ch_table *table,
                        struct error *error);
/* Appends a query whose answer is empty, or says why the table's database rules it out. */
void table_replace_put_check(const struct ch_caps *caps, const struct ch_table *table,
                             struct buf *sql);

/* ---- the partitions ---- */

struct table_partitions {
    json_t *bytes;        /* {id: bytes of its active parts here}; it may have none */
    uint64_t bytes_max;   /* max_partition_size_to_drop; 0: none */
    bool guards_emptying; /* an empty source needs TABLE_REPLACE_EMPTY */
};
#define TABLE_REPLACE_EMPTY "allow_replace_partition_from_empty_source"

/* replica: NULL for a plain table. A replica also lists partitions that it has not fetched yet. */
void table_partitions_put_sql(const struct ch_table *table, const struct replica *replica,
                              struct buf *sql);
/* Adds the answer, and the partitions of the table's folders, which also show a table that
 * ClickHouse has not loaded. Keeps only the wanted ones; NULL: all. The caller releases `bytes`. */
struct table_partitions table_partitions_read(const char *answer, const struct part_list *folders,
                                              const json_t *wanted);

/* ---- replaced parts ---- */

/* True if the table's replaced parts come back at a restart, as long as they have their folders. */
bool table_revives_parts(const struct ch_caps *caps, const struct ch_table *table);

enum replaced_parts {
    REPLACED_GONE,
    REPLACED_LINGER, /* one still has its folder */
    REPLACED_BACK,   /* one is active again */
};
/* Appends the query for the table's active parts. */
void table_replaced_put_sql(const struct ch_table *table, struct buf *sql);
/* folders: listed before that query. ids: the replaced partitions. above: the table's highest block
 * before the REPLACE. Unless all are gone, *ret_name points to a folder's name. */
enum replaced_parts table_replaced_judge(const char *answer, const struct part_list *folders,
                                         const json_t *ids, uint64_t above, const char **ret_name);

/*
 * ClickHouse looks for parts to remove about once a second; 26.3 only after 30 seconds or more. A
 * DETACH PARTITION removes them at once, also if it names a partition that cannot exist. But it
 * cancels the table's running merges, so the query asks first: its answer is "1" if none is running
 * and nobody holds the replaced part.
 */
void table_sweep_put_check(const struct ch_table *table, const char *part, struct buf *sql);
void table_sweep_put_sql(const struct ch_table *table, struct buf *sql);

#endif
