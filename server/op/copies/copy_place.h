/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds a node for a copy: one whose ClickHouse has other replicas of all its tables, under the same
 * names and in the same ZooKeeper. No directory knows that, so all running nodes are asked at once, and
 * the first yes counts. coord_has_replicas (op/coord.h) is their side.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_COPIES_COPY_PLACE_H
#define CHXA_OP_COPIES_COPY_PLACE_H

#include "op/txn/txn.h"
#include "tables/replica.h"

/* Returns a new entry for the `tables` of copy_place_find. */
json_t *copy_place_table(const struct replica *replica);

/* node: NULL if there is none. `why` then names each node that was asked, and what happened:
 *   TARGET_UNSUPPORTED  all said no
 *   MEMBER_UNAVAILABLE  some could not say
 * or, with CLICKHOUSE_UNAVAILABLE, why this node could not ask them. */
typedef void copy_place_cb(void *arg, const char *node, const struct error *why);
/* Asks the running nodes for one that can hold a copy of these tables. Returns false, without
 * calling done, if there is no node to ask. unwanted: nodes, as the keys of an object; or NULL. */
bool copy_place_find(struct coord *coord, json_t *tables, const json_t *unwanted,
                     copy_place_cb *done, void *arg);

#endif
