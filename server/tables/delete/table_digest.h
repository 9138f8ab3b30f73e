/* SPDX-License-Identifier: Apache-2.0
 *
 * Has ClickHouse count and hash the rows that match a condition. The *digests* are
 *
 *     {partition id: [rows, hash]}
 *
 * for the partitions that have such rows. Merges do not change them: the hash ignores the order of the
 * rows, and an engine that combines rows is read with FINAL. But where that would hide a new row from a
 * condition, as in a CollapsingMergeTree, it is not. There, a merge that combines matching rows is a change.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_TABLES_DELETE_TABLE_DIGEST_H
#define CHXA_TABLES_DELETE_TABLE_DIGEST_H

#include "tables/table.h"

/* Returns a new object with the types of the columns that an INSERT stores, by name. Pure. */
json_t *table_digest_columns(const struct ch_table *table);

/* Nothing must outlive the call. */
struct digest_question {
    const struct ch_table *table;
    const char *database, *name; /* of a carrier that is read in its place; or NULL */
    const char *condition; /* frozen (sql/delete/condition.h); NULL: all rows, where none is new */
    json_t *partitions;    /* their ids as keys; NULL: all */
    /* From table_digest_columns, perhaps before an ALTER. If the table has lost one, there are no hashes. */
    json_t *columns;
    bool is_mutating; /* so it takes a second query */
};

struct digest_answer {
    json_t *digests; /* as they will be after the unfinished mutations */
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

/* True if both have the same rows in that partition. Pure. */
bool table_digests_agree(const json_t *one, const json_t *other, const char *id);

#endif
