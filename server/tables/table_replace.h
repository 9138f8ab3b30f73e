/* SPDX-License-Identifier: Apache-2.0
 *
 * What REPLACE PARTITION needs of a table, and what ClickHouse says about its partitions.
 *
 * Sets of partition ids are the keys of an object.
 */
#ifndef CHXA_TABLES_TABLE_REPLACE_H
#define CHXA_TABLES_TABLE_REPLACE_H

#include "staging/part_files.h"
#include "tables/replica.h"

/* Returns why the server or the table rules out an overwrite or a DELETE (static), or NULL. */
const char *table_replace_obstacle(const struct ch_caps *caps, const struct ch_table *table);
/* Fails with TARGET_UNSUPPORTED if the server or the table rules out an overwrite. */
int table_replace_check(const struct ch_caps *caps, const struct ch_table *table,
                        struct error *error);
/* Asks whether the table's database rules out an overwrite. The answer has no row, or one that says
 * why. */
void table_replace_ask(struct ch_client *client, const struct ch_caps *caps,
                       const struct ch_table *table, ch_answer_cb *done, void *arg);
/* Appends the same as a subquery with the column `why`. Ask again before the decision, because a
 * Replicated database can get another shard. */
void table_replace_put_why(const struct ch_caps *caps, const struct ch_table *table,
                           struct buf *sql);

/* ---- the caller's limit ---- */

#define TABLE_DROP_LIMIT     "max_partition_size_to_drop"
#define TABLE_TRUNCATE_LIMIT "max_table_size_to_drop"

/* Reads a value of these settings, such as 1000, 1e9 or 10Gi. False if it is none. */
bool table_drop_limit_parse(const char *value, uint64_t *ret_bytes);
/* Returns the smallest limit that the record's writes have for the table; 0: none. */
uint64_t table_drop_limit_of(const struct chxa_record *record, const struct chxa_target *table);

/* ---- the partitions ---- */

struct table_partitions {
    json_t *bytes;        /* {id: bytes of its active parts here}; it may have none */
    uint64_t bytes_max;   /* max_partition_size_to_drop; 0: none */
    bool guards_emptying; /* an empty source needs TABLE_REPLACE_EMPTY */
};
#define TABLE_REPLACE_EMPTY "allow_replace_partition_from_empty_source"

/* Asks for the table's partitions, their sizes and the limit on dropping one. replica: NULL for a
 * plain table. A replica also lists partitions that it has not fetched yet. */
void table_partitions_ask(struct ch_client *client, const struct ch_caps *caps,
                          const struct ch_table *table, const struct replica *replica,
                          ch_answer_cb *done, void *arg);
/* Returns from those rows what table_replace_ask would say of a replicated table now, or NULL. */
const char *table_partitions_obstacle(const json_t *rows);
/* Adds those rows, and the partitions of the table's folders, which also show a table that
 * ClickHouse has not loaded. Keeps only the wanted ones; NULL: all. The caller releases `bytes`. */
struct table_partitions table_partitions_read(const json_t *rows, const struct part_list *folders,
                                              const json_t *wanted);

/* ---- replaced parts ---- */

/* True if the table's replaced parts come back at a restart, as long as they have their folders. */
bool table_revives_parts(const struct ch_caps *caps, const struct ch_table *table);

/* What has become of them. A later one outweighs an earlier one. */
enum replaced_fate {
    REPLACED_GONE,
    REPLACED_DUE,  /* one still has its folder, until ClickHouse's next cleanup */
    REPLACED_AGES, /* … until old_parts_lifetime is over */
    REPLACED_HELD, /* … and somebody may be reading it */
    REPLACED_BACK, /* one is active again */
};
struct replaced_parts {
    enum replaced_fate fate;
    char *name; /* of such a part; NULL if all are gone */
    /* The names of the stale ones, as keys. A REPLACE ends the life of its partition's outdated parts,
     * but overlooks those that a mutation has made. Nobody reads them, and nobody can begin to. */
    json_t *stale;
    bool merges, mutates; /* in any partition of the table, right now */
};
/* Asks for the table's parts and merges. */
void table_replaced_ask(struct ch_client *client, const struct ch_table *table, ch_answer_cb *done,
                        void *arg);
/* Returns what has become of the replaced parts, by the rows of that query. The caller clears the
 * result. folders: listed before the query. ids: the replaced partitions. above: the table's
 * highest block before the REPLACE. */
struct replaced_parts table_replaced_judge(const json_t *rows, const struct part_list *folders,
                                           const json_t *ids, uint64_t above);
void table_replaced_clear(struct replaced_parts *parts);

/* Makes ClickHouse remove the outdated parts that are due now, which also cancels the table's
 * running merges and mutations. It sends a DETACH PARTITION for a partition that cannot exist. By
 * itself, ClickHouse looks for such parts about once a second; 26.3 only after 30 seconds or
 * more. */
void table_sweep(struct ch_client *client, const struct ch_table *table, ch_answer_cb *done,
                 void *arg);

#endif
