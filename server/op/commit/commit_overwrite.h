/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit of tables that are overwritten: commit_overwrite.c, and order/.
 */
#ifndef CHXA_OP_COMMIT_COMMIT_OVERWRITE_H
#define CHXA_OP_COMMIT_COMMIT_OVERWRITE_H

#include "op/commit/commit_private.h"

/* Returns the state for overwriting the table, or NULL if the table loses no rows. The result
 * points into the record. */
struct commit_overwrite *commit_overwrite_new(const struct chxa_record *record,
                                              const struct chxa_target *target);
/* Moves the parts of the replaced partitions to the front, and returns their number. The others keep
 * their order. */
size_t commit_overwrite_sort(const struct commit_overwrite *overwrite, struct chxa_part *parts,
                             size_t n_parts);
/* Frees the state. NULL is fine. */
void commit_overwrite_free(struct commit_overwrite *overwrite);

/* Returns `own` for table_marks_compare if the current table's REPLACE may have been sent, else NULL. */
json_t *commit_parts_sent(const struct commit *commit);

op_step_run commit_survey, commit_list, commit_unload, commit_carry, commit_count, commit_mark,
    commit_replace, commit_outlive, commit_shed, commit_flush, commit_seal, commit_rivals;

/* True if the table's partitions are replaced, and the steps from "unload" on must finish it. */
bool commit_is_replaced(const struct commit_table *table);
/* True if the table has a carrier, and its journal does not forbid a REPLACE. */
bool commit_can_replace(const struct commit_table *table);
/* For the end of the commit: drops the carriers that are left, and does not wait. */
void commit_drop_carriers(struct commit *commit);

/* Returns true, and ends the step, if another commit of this node must go first, or if the tables
 * must be checked again after such a wait. Call it right before the decision. */
[[nodiscard]] bool commit_hold_ends_step(struct commit *commit);
/* True if the step "rivals" must run before the decision. */
bool commit_may_have_rivals(const struct commit *commit);

#endif
