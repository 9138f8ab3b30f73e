/* SPDX-License-Identifier: Apache-2.0
 *
 * The writes of a transaction: their tables, parts and disks.
 */
#ifndef CHXA_OP_TXN_TXN_WRITES_H
#define CHXA_OP_TXN_TXN_WRITES_H

#include "op/txn/txn.h"

/* Inserts a recorded write in seq order. Takes ownership of its contents. */
void txn_add_write(struct txn *txn, struct chxa_write *write);
/* Returns the target as this transaction last saw it in this process, or NULL. */
struct txn_target *txn_find_target(struct txn *txn, const struct chxa_target *named);
/* Returns a unique mark (part_mark.h) for a part that the operation stages, malloc'd; or NULL if the
 * table needs none. Any thread. */
char *txn_part_mark(const struct op *op, const struct ch_table *table, uint64_t number);
/* Removes staged parts of the target, durably. Missing is fine. Worker thread. */
int txn_remove_parts(const struct txn *txn, const struct chxa_target *target,
                     const struct chxa_part *parts, size_t n_parts, struct error *error);
/* Lists all parts of `record`, which must have its writes, as discarded in `next`. */
void record_discard_all(struct chxa_record *next, const struct chxa_record *record);

/* Returns the distinct targets in order of first use. Tables that only views write to come last, so
 * that no aggregate appears before its rows. The array points into the record; free() it. */
const struct chxa_target **txn_targets(const struct txn *txn, size_t *ret_n);
/* Returns the distinct roots of the disks that the transaction uses (with_node: and all other known
 * roots). The caller frees the strings and the array. */
char **txn_roots(const struct txn *txn, bool with_node, size_t *ret_n);
/* Returns shallow copies of the target's parts (NULL: all) in write order; free() the array. */
struct chxa_part *record_parts(const struct chxa_record *record, const struct chxa_target *target,
                               size_t *ret_n);
/* True if the record has this part. It compares the inode too, because part numbers start over with
 * a new store. */
bool record_names_part(const struct chxa_record *record, uint64_t number, uint64_t inode);
/* True if every write into the target that fed views was staged under this stamp (view_graph.stamp). With
 * NULL, true if none of them depends on views at all. */
bool record_views_hold(const struct chxa_record *record, const struct chxa_target *target,
                       const char *stamp);
int txn_check_schema(const struct txn *txn, const struct chxa_target *target,
                     const struct ch_table *now, struct error *error);
/* True if each schema under which rows were staged for this target passes the test with `now`. */
bool txn_schemas_pass(const struct txn *txn, const struct chxa_target *target,
                      bool (*test)(const char *staged, const char *now), const char *now);
char **table_paths_by_root(const struct ch_table *table, const struct chxa_target *target);

#endif
