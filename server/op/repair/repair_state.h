/* SPDX-License-Identifier: Apache-2.0
 *
 * What only repair/ knows of the node and of a transaction.
 */
#ifndef CHXA_OP_REPAIR_REPAIR_STATE_H
#define CHXA_OP_REPAIR_REPAIR_STATE_H

#include "op/txn/txn.h"

struct coord_repair {
    struct op *fsck;    /* running, or NULL */
    struct op *restore; /* running, or NULL */
};

struct txn_repair {
    bool convert_tries; /* txn->convert is a dry run */
    /* convert_auto.c */
    char *schemas;        /* of its tables, at the last try; or NULL */
    unsigned n_failures;  /* with these schemas */
    struct error failure; /* the last one */
    uint64_t again_ms;    /* monotonic: the earliest time for the next try */
    bool has_worked;
};

/* Starts the commit's own conversion, which fails unless all changes are lossless. */
void convert_start_lossless(struct txn *txn, bool tries);
/* Notes how that has ended. */
void convert_note_end(struct txn *txn, const struct error *failure);

#endif
