/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the servers at which a graph's views read, and what they read there, so that their nodes
 * can check the row policies. Each such *remote read* is an object, which nodes also send to each
 * other:
 *
 *   view                    its index in the graph
 *   cluster, has_addresses  as in struct view_read, and `definer` if that has one
 *   address                 of one server of the cluster; with is_call, the first one of remote()
 *   shard                   the same for the replicas of one shard
 *   reads                   the tables, as in a FROM, and then the names that may be their columns
 *   has_secret              that server reads as the same user as this one
 *   user                    or else as this one
 *   is_local                this server knows that the address is its own
 *   is_call                 it reads as the user of remote()
 *   is_elsewhere            none of that call's addresses is this server's
 *
 * Threads: the loop's. The callback borrows the remote reads. It comes at once if there are none.
 */
#ifndef CHXA_OP_SHARDS_VIEWS_REMOTE_READS_H
#define CHXA_OP_SHARDS_VIEWS_REMOTE_READS_H

#include "views/view_graph.h"

typedef void remote_reads_cb(void *arg, int code, struct error *error, json_t *remote_reads);
/* Lists the graph's remote reads, one for each server. The graph must live until the callback. */
void remote_reads_list(struct ch_client *client, const struct view_graph *graph,
                       remote_reads_cb *done, void *arg);

#endif
