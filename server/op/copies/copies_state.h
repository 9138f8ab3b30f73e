/* SPDX-License-Identifier: Apache-2.0
 *
 * What only copies/ knows of the node and of a transaction.
 */
#ifndef CHXA_OP_COPIES_COPIES_STATE_H
#define CHXA_OP_COPIES_COPIES_STATE_H

#include "op/txn/txn.h"

struct coord_copies {
    struct suspect *suspects; /* tables, for unfit.c; NULL before the first */
    json_t *places;           /* {place_key: the node that took the last copy} */
    json_t *due; /* {node without a lock: {since, next: when its records are listed}}, monotonic */
    bool changing; /* a stand-in is changing a record; all such changes set the owner's epoch */
};

struct txn_copies {
    /* For copy_audit.c. Times are monotonic. */
    uint64_t audit_ms, renew_ms; /* when the next audit is due, and the next try of a new copy */
    uint64_t verify_ms;          /* when an audit reads the files again */
    bool damaged;                /* by the last one that did */
    unsigned renewals;           /* such tries that have failed in a row */
    bool has_two;                /* a holder: its own files and its copy's were there */
    /* Of a copy */
    bool has_looked;     /* a look has come to a verdict */
    char *stuck;         /* why it waits for an operator since; or NULL */
    struct cover *cover; /* NULL before the first look, and while a look has it */
    bool looking;
    bool is_new;           /* this process has begun it, so no earlier one has made offers */
    bool spent;            /* see copy_is_spent */
    const char *found;     /* by the last look: CHXA_COVER_…, or NULL */
    uint64_t uncovered_ms; /* monotonic: since when its replica lacks decided rows; or 0 */
};

/* Has the sweep look at that node's records soon (stand_in_sweep.c). */
void copies_sweep_soon(struct coord *coord, const char *node);

#endif
