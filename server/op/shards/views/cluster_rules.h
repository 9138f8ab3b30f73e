/* SPDX-License-Identifier: Apache-2.0
 *
 * Loads the access rules for a graph's views (views/readers/view_rules.h). If a view joins a Distributed
 * table, the policies of that cluster's servers count too. Our account may not read those, so we ask
 * the node beside each server.
 *
 * No answer is not an empty answer. If a node gives none, that of another replica counts. Without one, the
 * rules say that the server is `untold`, or `nodeless` if its shard has no node at all and does not read as
 * our user.
 *
 * Each node also tells whether a plain view or an ALIAS column that is read there asks who the user is,
 * and from which further servers its server reads. cluster_tell.h is the answering side.
 *
 * remote() logs in to another server with a user of its own, who reads the same rows for everybody.
 * Only its ALIAS columns are computed here, so its node is asked about those.
 *
 * Threads: the loop's. The callback comes on a later turn, exactly once.
 */
#ifndef CHXA_OP_SHARDS_VIEWS_CLUSTER_RULES_H
#define CHXA_OP_SHARDS_VIEWS_CLUSTER_RULES_H

#include "op/coord.h"
#include "views/readers/view_rules.h"

/* Like view_rules_load, but first asks the other nodes, and puts their answers into RULES_FAR. */
void cluster_rules_load(struct coord *coord, struct view_graph *graph,
                        struct view_rules_wants wants, view_rules_cb *done, void *arg);

#endif
