/* SPDX-License-Identifier: Apache-2.0
 *
 * One audit, as its steps share it.
 */
#ifndef CHXA_OP_AUDIT_AUDIT_PRIVATE_H
#define CHXA_OP_AUDIT_AUDIT_PRIVATE_H

#include "op/audit/audit_state.h"

/* It owns copies, because the transaction may end and be freed during any step. */
struct audit_target {
    struct chxa_target target; /* without its roots */
    char *name;                /* of its audit table */
    char *left_out;            /* why the caller gets none, or NULL */
};

struct audit {
    struct op op; /* it has an xid, but no txn */
    struct access_caller *caller;
    char *database;            /* the caller's */
    size_t n_closing;          /* statements of privacy_put_close that were sent */
    struct chxa_record record; /* without its writes */
    struct auditor *auditor;   /* from "turn" on */
    struct audit_target *targets;
    size_t n_targets;
    json_t *sources;          /* [[database, table], …] whose views have yet to be followed */
    size_t at;                /* the target that the step is about */
    struct view_graph *table; /* that target, alone */
    struct scratch *preview;  /* of that target, until it is renamed; or NULL */
    coord_cb *done;
    void *arg;
};

/* Fills `targets` and `sources` from the writes. */
void audit_list_targets(struct audit *audit, const struct txn *txn);

op_step_run audit_views, audit_allow, audit_mutators, audit_grants, audit_filters, audit_policies;

#endif
