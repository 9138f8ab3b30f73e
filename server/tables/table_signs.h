/* SPDX-License-Identifier: Apache-2.0
 *
 * Proves that the kept description of a table is current.
 *
 * Whichever replica got an ALTER, this one replaces its definition file when it applies it. So the
 * file's stamp (table_stamp.h) proves the columns, keys and settings, as for a plain table. All else
 * that a description says can change without that file, and then changes one of four *signs*:
 *
 *   sign        read from         changes when
 *   definition  system.tables     an ALTER is in memory, but not yet in the file; the table gets a
 *                                 disk, is detached, or is hidden from our account
 *   columns     system.columns    our account has lost its last grant on the table's columns
 *   replica     system.replicas   the replica has lost its session, or has not started
 *   renames     system.mutations  another replica has renamed a column, and this one lags
 *
 * A description is current if its stamp holds and its signs are as they were. One query reads any of
 * the signs for any number of tables. It interprets no change: the table is then described anew.
 *
 * Each read of system.mutations pays for all of the table's commands, and ClickHouse keeps the last
 * hundred. So once it has shown a long one, "renames" reads the version of the table's `metadata` in
 * ZooKeeper instead. If that is the replica's own, no ALTER is pending. For other tables that costs more.
 *
 * A plain table has only the first two signs, and needs them only after TABLE_CACHE_MS.
 *
 * A request must notice whatever happened before it arrived. So it takes a *moment* when it starts
 * (struct table_freshness), and accepts only signs that were asked for after that. Its steps thus
 * share one answer, but for no longer than SIGNS_KEPT_MS, in case one of them has had to wait.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_TABLES_TABLE_SIGNS_H
#define CHXA_TABLES_TABLE_SIGNS_H

#include "tables/table.h"

#define SIGNS_KEPT_MS  500U
#define SIGNS_OF_PLAIN (1U << SIGN_DEFINITION | 1U << SIGN_COLUMNS)

/* What "renames" and the full description select from system.mutations. */
#define SIGNS_RENAME    "concat(command, ', ', mutation_id)"
#define SIGNS_IS_RENAME "match(command, '^[(]?RENAME COLUMN ')"

/* The signs of one table. */
struct table_signs {
    json_t *expected; /* by enum table_sign; NULL: the table has none */
    struct {
        uint64_t moment;      /* of the last query that found it as expected */
        uint64_t answered_ms; /* monotonic */
    } seen[TABLE_SIGNS];
    bool has_long_mutations;
    bool lags; /* ZooKeeper has a later version, so only system.mutations can tell */
};

/* What the full description of a plain table or a writable replica has said. */
struct table_signs_told {
    int64_t metadata_version; /* or TABLE_VERSION_NONE */
    const char *engine, *engine_full, *zookeeper_path;
    const json_t *data_paths;
    const json_t *renames; /* [[text], …] */
};
/* Replaces the signs by those of a description that was asked for after `moment`. */
void table_signs_set(struct table_signs *signs, const struct table_signs_told *told,
                     uint64_t moment);
void table_signs_clear(struct table_signs *signs);

/* Returns the signs that were not seen since their moment, each as the bit 1 << sign. */
unsigned table_signs_unseen(const struct table_signs *signs, const struct table_freshness *fresh);
/* Returns the signs to ask for: the unseen ones, or all that are needed if one was seen too long
 * ago. */
unsigned table_signs_due(const struct table_signs *signs, const struct table_freshness *fresh);

/* Returns the table's entry for table_signs_ask. It is an array that begins with database and table. */
json_t *table_signs_name(const struct table_signs *signs, const struct ch_table *table);
/* True if the query for these signs and entries needs ZooKeeper. */
bool table_signs_need_zookeeper(unsigned asked, const json_t *names);
/* Asks for these signs of the entries in `names`. Errors as in ch_ask.h. */
void table_signs_ask(struct ch_client *client, const struct ch_caps *caps, unsigned asked,
                     const json_t *names, ch_answer_cb *done, void *arg);
/* Parses the rows of that answer for table_signs_confirm. The caller owns the result. NULL: a row
 * cannot be read, so nothing is proven. */
json_t *table_signs_parse(const json_t *rows);
/* Returns false if one of the signs differs. Otherwise notes them as seen at `moment`, and gives the
 * table what came with them: n_views, account_has_no_quorum and its place in ZooKeeper. */
bool table_signs_confirm(struct table_signs *signs, unsigned asked, uint64_t moment,
                         const json_t *name, const json_t *parsed, struct ch_table *table);

#endif
