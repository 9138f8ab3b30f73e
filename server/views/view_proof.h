/* SPDX-License-Identifier: Apache-2.0
 *
 * Proves that a graph lacks nothing that ClickHouse hides from the node's account: no view
 * (view_count.h), and no table behind a Merge table, which would silently skip it (table_unseen.h).
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_VIEWS_VIEW_PROOF_H
#define CHXA_VIEWS_VIEW_PROOF_H

#include "views/view_graph.h"

/* Compares the graph with ClickHouse's count. Its tables need only their names. It and caps must live
 * until the callback. TARGET_HAS_VIEWS, with the grant to give: the counts differ, or there is none.
 * Other errors as in view_count.h. */
typedef void view_proof_cb(void *arg, int code, struct error *error);
void view_proof_check(struct ch_client *client, const struct ch_caps *caps,
                      const struct view_graph *graph, view_proof_cb *done, void *arg);

/* True if the read gets the rows of this server's tables that match a pattern. */
bool view_proof_is_pattern(const struct view_read *read);
/* TARGET_HAS_VIEWS, with the grant to give, if a view reads one of the `unseen` tables in that way. */
int view_proof_check_patterns(const struct ch_client *client, const struct view_graph *graph,
                              const json_t *unseen, struct error *error);

#endif
