/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers another node's question about a remote read (remote_reads.h) for the node's own server.
 * The answer is an object:
 *
 *   reads     the tables that give rows here: see RULES_FAR in views/readers/view_rules.h
 *   further   the remote reads that these lead to, as through a second Distributed table
 *   asks      if anything read asks for the `user` or the `roles`; `alias`: a named table's column does
 *   policies  with any, also roles, functions and views
 *
 * Threads: the loop's. The callback comes on a later turn, exactly once, and owns the answer.
 */
#ifndef CHXA_OP_SHARDS_VIEWS_CLUSTER_TELL_H
#define CHXA_OP_SHARDS_VIEWS_CLUSTER_TELL_H

#include "op/coord.h"
#include "views/readers/view_rules.h"

/* Reports what reading these tables involves on this server. `reads` is that member of a remote
 * read. ACCESS_DENIED, with the grant to give: the account may not see all tables, or the rules. */
void cluster_tell(struct coord *coord, const char *reads, view_rules_cb *done, void *arg);

#endif
