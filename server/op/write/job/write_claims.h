/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives a write its claims (op/txn/claim.h): one for each thing by which ClickHouse would know one of its
 * blocks again. We compute no id. What a claim is named after depends on what the server compares:
 *
 *   the rows as they were sent   the ids that the scratch table has written down (scratch/scratch.h)
 *   the parts                    each part's checksum. A scratch table with a window would drop the
 *                                second of two equal blocks there, so it has none
 *   a token                      the token and each part's partition. The scratch table's id tells
 *                                blocks apart that have both in common
 *
 * If only the tables of views deduplicate, they know the blocks of the INSERT's own table. For a Null
 * table, a MergeTree is the substitute. A Distributed table has the claims that its shards answer with.
 *
 * Equal parts do not prove equal rows if the table combines rows, or does not store a column. Such a claim
 * has the request's fingerprint as its `proof`.
 *
 * Threads: the loop's, unless a function says otherwise.
 */
#ifndef CHXA_OP_WRITE_CLAIMS_H
#define CHXA_OP_WRITE_CLAIMS_H

#include "op/write/write_private.h"

/* True if the write's claims go into the store, so that later transactions are compared with it. */
bool write_claims_are_needed(const struct coord_write *write);
/* True if one of its tables would drop a repeat, in the scope that dedup_find_scope has found. */
bool write_claims_apply(const struct coord_write *write, enum dedup_scope scope);

/* Returns the use of the write's inbox. A plain one keeps ids only if the later ids may include a default, such as
 * now(), that those of a direct INSERT would not: the inbox adds columns, or each shard may run the query. */
enum scratch_use write_claims_of_inbox(const struct coord_write *write);
/* Turns the settings of a staged INSERT into those for this table, if it keeps ids. */
void write_claims_ask_ids(const struct coord_write *write, const struct scratch *scratch,
                          struct ch_params *settings);
/* Notes a part that the INSERT has left in the copy of its own table. part: as it was staged; NULL in a
 * substitute. Worker thread. */
int write_claims_note(struct coord_write *write, const struct part_entry *found,
                      const struct chxa_part *part, struct error *error);

/* Fills repeat.claims, once the write is staged. It gets none if no table would know its rows. */
void write_claims_make(struct coord_write *write);
/* Returns the name by which later writes of its transaction know a write with a token. The body must
 * have ended, and a query must have its claims. */
int64_t write_claims_token_key(struct coord_write *write);

#endif
