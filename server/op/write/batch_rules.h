/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which writes can share an INSERT and still store the rows that they would store alone. A
 * doubt means "no", which only costs time (op/txn/write_limits.h). format/batch_body.h has the rules for the bytes. Pure.
 * Private to server/op.
 *
 * A check returns NULL, or the reason why the write is not batched. The caller frees that.
 */
#ifndef CHXA_OP_BATCH_RULES_H
#define CHXA_OP_BATCH_RULES_H

#include "format/batch_body.h"
#include "op/txn/write_limits.h"
#include "op/write/write_settings.h"

/*
 * Checks that the statement, its settings, its tables and their views allow batching.
 *
 * Writes that each keep to max_partitions_per_insert_block may exceed it together. So a batch runs
 * without that limit, and checks its parts afterwards. *ret_partitions_max: the limit for each
 * write; 0: nothing to lift.
 */
char *batch_rules_check(const struct write_insert *insert, const struct caller_profile *profile,
                        const struct config *config, uint64_t *ret_partitions_max);

/* Checks what a batch needs besides if nobody has asked for it: it must not matter that the defaults and views
 * run later, and for more rows at once. Adds the columns that each row must have to the object `sent`. */
char *batch_rules_check_unasked(const struct write_insert *insert,
                                const struct caller_profile *profile, json_t *sent);

/* Checks that the complete body of such a write can be joined. clock_defaults: the columns that each
 * row must have (views/clock_keys.h). */
char *batch_rules_check_body(const struct write_insert *insert, const struct ch_caps *caps,
                             json_t *clock_defaults, const struct buf *body,
                             struct batch_header *ret_header);

/* True if a share's tables and views would allow a batch. clock_defaults: NULL if no column helps. */
bool batch_rules_share_joins(const struct write_insert *share, json_t *clock_defaults);

/* True if the views, and the tables from `first` on, get the same rows wherever an INSERT's blocks
 * end. */
bool batch_rules_ignore_blocks(const struct view_graph *graph, size_t first);

/* True if the order of two writes, with these graphs, could matter. */
bool batch_rules_meet(const struct view_graph *a, const struct view_graph *b);

/* True if the order of rows may matter to one of the tables, or to those on its shards. */
bool batch_rules_need_order(const struct view_graph *graph);

#endif
