/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the views of a member that runs 0.3.0 or earlier. Private to server/op.
 *
 * Such a node tells neither what its views read, nor which tables they fill. So we walk its graph
 * ourselves, with queries through its proxy.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_OP_SHARDS_SHARE_SURVEY_H
#define CHXA_OP_SHARDS_SHARE_SURVEY_H

#include "op/shards/share_upgrade.h"

struct surveyed {
    json_t *share;    /* as in record/record_branch.h; it gets its "views" */
    const char *node; /* the share's */
    char *database, *table;
    struct view_graph *graph; /* as from view_graph_survey; NULL if unknown */
};

/* Starts as {0}. */
struct survey {
    struct surveyed *items;
    size_t n, at;
    const struct share_origin *origin;
    old_members_cb *done;
    void *arg;
    ch_answer_cb *answered; /* of the query that runs */
    void *answered_arg;
};

/* Adds a share to the survey, unless it lists its views already. `route` says where it went, and is
 * NULL for a share of a later hop. */
void survey_add(struct survey *survey, json_t *share, const struct cluster_route *route);
/* Loads the views of each share's table. Returns false, and does not call back, if there is nothing
 * to ask. Errors as for view_graph_load. A node without a proxy gets a warning. */
bool survey_start(struct survey *survey, const struct share_origin *origin, old_members_cb *done,
                  void *arg);
void survey_clear(struct survey *survey);

#endif
