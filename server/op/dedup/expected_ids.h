/* SPDX-License-Identifier: Apache-2.0
 *
 * Computes the block ids that ClickHouse would give a staged batch if it were inserted directly. An
 * id is "<partition id>_<ending>"; block_ids.h says what the ending is a hash of.
 */
#ifndef CHXA_OP_DEDUP_EXPECTED_IDS_H
#define CHXA_OP_DEDUP_EXPECTED_IDS_H

#include "op/dedup/block_ids.h"
#include "op/txn/txn.h"

/* The JSON objects are sets: only their keys count. */
struct expected_ids {
    json_t *wanted; /* the partition id of each staged part */
    /* As in struct ids_question */
    json_t *endings, *candidates;
    const char *folder;
};

/* Computes the ids for the parts that txn has staged for the table. */
void expected_ids_compute(struct txn *txn, const struct block_ids_question *question,
                          const struct ch_table *table, struct expected_ids *ret_ids);
void expected_ids_clear(struct expected_ids *ids);

#endif
