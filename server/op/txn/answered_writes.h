/* SPDX-License-Identifier: Apache-2.0
 *
 * The acknowledged writes of an Initialized transaction, batched or recorded, and whether any of them
 * may be lost.
 */
#ifndef CHXA_OP_ANSWERED_WRITES_H
#define CHXA_OP_ANSWERED_WRITES_H

#include "op/txn/txn.h"

/* Returns 0, ROLLBACK_ONLY if acknowledged writes (batched or not) may be lost, or NOT_READY until
 * recovery has read the journal. */
int batch_check(const struct txn *txn, struct error *error);

/* An acknowledged write of an Initialized transaction, batched or recorded, indexed to detect
 * retries quickly. Hashes as in struct chxa_write. batch_find returns NULL for a new write_id. */
struct batch_known {
    char *write_id;
    char query_hash[CHXA_HASH_HEX_BYTES + 1];
    char body_hash[CHXA_HASH_HEX_BYTES + 1];
    uint64_t body_bytes;
    uint64_t rows; /* of one that has joined unasked; else 0 */
};
const struct batch_known *batch_find(const struct txn *txn, const char *write_id);
/* Adds a copy to the index, unless the write_id is already there. */
void batch_remember(struct txn *txn, const struct batch_known *known);
/* Empties the index, and forgets that writes were lost. */
void answered_writes_clear(struct txn *txn);

#endif
