/* SPDX-License-Identifier: Apache-2.0
 *
 * Has ClickHouse count and hash the rows that match a condition. The *digests* are
 *
 *     {partition id: {"stored": sums, "final": sums, "merges": …}}
 *
 * for the partitions that have such rows. *Sums* are [rows, hash, {column: hash}], and ignore the order of
 * the rows. A column whose default is computed has a hash of its own (table_defaults.h).
 *
 * A DELETE tests the rows as they are stored. If the engine combines rows, a later one can also change a
 * matching row without matching itself, which only FINAL shows. So both must stay the same, unless a merge
 * provably explains why fewer are stored.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_TABLES_DELETE_TABLE_DIGEST_H
#define CHXA_TABLES_DELETE_TABLE_DIGEST_H

#include "tables/table.h"

/* Returns a new object that describes the columns which an INSERT stores, by name. Pure. */
json_t *table_digest_columns(const struct ch_table *table);

enum digest_effort {
    DIGEST_USUAL,
    DIGEST_IF_CHEAP, /* give up after a few granules */
    DIGEST_COUNT,    /* only count the stored rows, which reads only the condition's columns */
    DIGEST_LONG,     /* allow it hours */
};

/* Nothing must outlive the call. */
struct digest_question {
    const struct ch_table *table;
    const char *database, *name; /* of a carrier that is read in its place; or NULL */
    const char *condition; /* frozen (sql/delete/condition.h); NULL: all rows, where none is new */
    json_t *partitions;    /* their ids as keys; NULL: all */
    /* From table_digest_columns, perhaps before an ALTER. If the table has lost one, there are no hashes. */
    json_t *columns;
    enum digest_effort effort;
    bool is_mutating; /* so it takes a second query */
};

struct digest_answer {
    json_t *digests; /* as they will be after the unfinished mutations. NULL: not cheap */
    enum {
        MUTATIONS_MISS,    /* these leave the rows as they are */
        MUTATIONS_HIT,     /* they do not */
        MUTATIONS_UNKNOWN, /* ClickHouse cannot apply them to a SELECT, so the digests lack them */
    } mutations;
};

/* `last` has the error, if any. Its message may quote the condition. */
typedef void table_digest_cb(void *arg, const struct ch_answer *last,
                             const struct digest_answer *answer);
void table_digest_take(struct ch_client *client, const struct ch_caps *caps,
                       const struct digest_question *question, table_digest_cb *done, void *arg);

/* True if digests without a condition have only the rows that FINAL shows. Pure. */
bool table_digest_is_only_final(const struct ch_table *table);

/* True if the partition has the same rows at both moments, but for the columns with hashes of their own.
 * Those that differ are added to `columns`, as keys. Without allows_merges, no stored row may be missing. Pure. */
bool table_digests_agree(const json_t *then, const json_t *now, const char *id, bool allows_merges,
                         json_t *columns);

#endif
