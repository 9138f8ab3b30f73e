/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which writes can share an INSERT and still store the rows that they would store alone. A
 * doubt means "no", which only costs time. format/batch_body.h has the rules for the bytes. Pure.
 * Private to server/op.
 */
#ifndef CHXA_OP_BATCH_RULES_H
#define CHXA_OP_BATCH_RULES_H

#include "format/batch_body.h"
#include "op/txn/write_limits.h"
#include "op/write/write_settings.h"

/*
 * True if the statement, its settings, its tables and their views allow batching.
 *
 * Writes that each keep to max_partitions_per_insert_block may exceed it together. So a batch runs
 * without that limit, and checks its parts afterwards. *ret_partitions_max: the limit for each
 * write; 0: nothing to lift.
 */
bool batch_rules_allow(const struct write_insert *insert, const struct caller_profile *profile,
                       const struct config *config, uint64_t *ret_partitions_max);

/* The part of that which concerns tables and views. */
bool batch_rules_graph_joins(const struct view_graph *graph);

/* True if this complete body of an allowed write can be joined. */
bool batch_rules_join(const struct write_insert *insert, const struct ch_caps *caps,
                      const struct buf *body, struct batch_header *ret_header);

/* True if the order of two writes, with these graphs, could matter. */
bool batch_rules_meet(const struct view_graph *a, const struct view_graph *b);

#endif
