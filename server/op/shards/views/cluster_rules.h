/* SPDX-License-Identifier: Apache-2.0
 *
 * Loads the access rules for a graph's views (scratch/readers/view_rules.h). If a view joins a Distributed
 * table, the policies of that cluster's servers count too. Our account may not read those, so we ask
 * the node beside each server. Where none tells, the log has a warning. If no replica of a shard tells,
 * and the cluster has a secret, the rules say so: that shard reads as two different users.
 *
 * Each node also tells whether a plain view or an ALIAS column that is read there asks who the user is,
 * and at which further servers its own reads. cluster_tell.h is that side.
 *
 * remote() logs in to another server with a user of its own, who reads the same rows for everybody.
 * Only its ALIAS columns are computed here.
 *
 * Threads: the loop's. The callback comes on a later turn, exactly once.
 */
#ifndef CHXA_OP_SHARDS_VIEWS_CLUSTER_RULES_H
#define CHXA_OP_SHARDS_VIEWS_CLUSTER_RULES_H

#include "op/coord.h"
#include "scratch/readers/view_rules.h"

void cluster_rules_load(struct coord *coord, struct view_graph *graph,
                        struct view_rules_wants wants, view_rules_cb *done, void *arg);

#endif
