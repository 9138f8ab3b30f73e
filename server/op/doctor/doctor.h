/* SPDX-License-Identifier: Apache-2.0
 *
 * The node's side of `chxa doctor`: checks of the node, of one table, and the self-test.
 *
 * Each answers with JSON, as openapi.yaml describes it. What it finds is part of the answer, not an
 * error. A caller learns only of tables that ClickHouse shows to that caller.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_OP_DOCTOR_H
#define CHXA_OP_DOCTOR_H

#include "op/coord.h"

/* The callback owns the answer. */
typedef void doctor_cb(void *arg, json_t *answer);

struct doctor_request {
    struct coord *coord;
    struct access_caller *caller; /* NULL: the node. These three must live until the callback */
    const char *database, *table; /* NULL: all */
    unsigned hop;                 /* the Distributed tables that lead to this table */
    struct coord_share share;     /* what those hops would tell; its texts must live as long */
    bool avoids_local;            /* the writer has prefer_localhost_replica = 0 */
    bool is_brief; /* leave out what the check of a table that feeds this one would repeat */
    doctor_cb *done;
    void *arg;
};

/* Checks the node, also one that is not ready, and lists the tables to check. Changes nothing. */
void doctor_node(const struct doctor_request *request);

/* Checks one table, at last with a write of no rows in a transaction that it then removes.
 * The shards of a Distributed table are checked by their nodes. */
void doctor_table(const struct doctor_request *request);

/* Creates a table as the caller (database NULL: in the default one), commits and rolls back in it,
 * and drops it. Returns false, without calling done, while another self-test is running. */
bool doctor_self_test(const struct doctor_request *request, bool replicated);

#endif
