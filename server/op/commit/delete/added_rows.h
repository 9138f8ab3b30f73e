/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks the rule for removals: a DELETE, a TRUNCATE or a DROP PARTITION takes the rows that were there when
 * it was sent, or when the job first read the table (op/write/job/noted_reads.h). If others have since added,
 * changed or removed such rows, the commit fails. An overwrite and chxa_delete are checked only after a read.
 * This lists a transaction's removals, and same_rows.h checks each.
 *
 * It runs before the decision, and again before a removal that was delayed, as by a crash or an outage.
 * For that, a branch saves the notes that it gets from its root. Nothing else is changed.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_COMMIT_DELETE_ADDED_ROWS_H
#define CHXA_OP_COMMIT_DELETE_ADDED_ROWS_H

#include "op/txn/txn.h"

/* BLOCKED if there are such rows, or if that cannot be ruled out. */
typedef void added_rows_cb(void *arg, int code, struct error *error);

/* Checks an undecided transaction of this node, with its branches. The
 * record must not change meanwhile. Each branch answers with coord_check_added. */
void added_rows_check(const struct txn *txn, added_rows_cb *done, void *arg);
/* Checks one table of a decided transaction or branch, on this node alone. own: as for
 * table_marks_compare, if the commit may have replaced those partitions already; it is taken. */
void added_rows_check_table(const struct txn *txn, const struct chxa_target *target, json_t *own,
                            added_rows_cb *done, void *arg);

#endif
