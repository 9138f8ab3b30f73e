/* SPDX-License-Identifier: Apache-2.0
 *
 * Describes the rows that an implicit INSERT has staged, for retried_batch.c and earlier_batch.c.
 * It holds copies, because the record with the INSERT's writes is valid only during one callback.
 */
#ifndef CHXA_OP_DEDUP_STAGED_BATCH_H
#define CHXA_OP_DEDUP_STAGED_BATCH_H

#include "base/hash.h"
#include "op/dedup/dedup.h"

struct staged_batch {
    struct chxa_record record; /* of its open transaction, without the writes */
    struct chxa_totals totals;
    bool selects;                  /* it is an INSERT … SELECT */
    enum dedup_scope needed_scope; /* with a smaller one, ClickHouse would store every repeat */
    const char *doubt; /* why a repeat of it can only be refused, never dropped; or NULL */
    json_t *parts;     /* from dedup_list_parts */

    /* What identifies it: a token, or else two hashes */
    char *token;
    char sent[HASH_HEX_BYTES + 1]; /* of the statement and its data */
    struct hash *rows; /* of its user and rows; unfinished, so that the table can be added */

    /* The first table on this server that gets rows */
    char *database, *table;         /* NULL: all rows go to other shards */
    uint64_t own_rows;              /* how many it gets */
    bool is_by_view;                /* it gets them from a view */
    bool is_alone;                  /* the INSERT involves no other table, shard or replica */
    bool is_sharded;                /* the rows go through a Distributed table */
    struct chxa_target distributed; /* the names of that one, if it fills `table` directly */

    /* The views that have made rows on this server */
    json_t *views;         /* their names, as keys */
    json_t *view_tables;   /* [[database, table], …] that they fill */
    json_int_t views_hash; /* of those rows */
};

/* Describes the batch, and frees `sent` (see retried_batch_commit). Returns false if there is
 * nothing to check: nothing identifies the batch, it appends no rows, or its commit has begun. */
bool staged_batch_describe(const struct dedup_insert *insert, struct hash *sent,
                           const struct chxa_record *record, struct staged_batch *ret_batch);
void staged_batch_clear(struct staged_batch *batch);

/* Returns the meta for the batch's claim, malloc'd. note: from dedup_note, or NULL. */
char *staged_batch_claim_meta(const struct staged_batch *batch, json_t *note);
/* True if the record belongs to the batch's user. */
bool staged_batch_has_user_of(const struct staged_batch *batch, const struct chxa_record *record);

#endif
