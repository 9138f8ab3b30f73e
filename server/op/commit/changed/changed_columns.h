/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the columns that only seem to be those of the staged rows: one was dropped and added again, or
 * two have swapped their names, and ClickHouse has forgotten that. The table's structure shows neither.
 *
 * Both replace the table's definition file. So system.mutations is read only for a table whose file is
 * newer than its first write. A list that may lack a mutation proves nothing, and counts as a change.
 * 18.16 lists no DROP COLUMN at all, so there each newer file does, even that of a RENAME or an ATTACH.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_OP_COMMIT_CHANGED_CHANGED_COLUMNS_H
#define CHXA_OP_COMMIT_CHANGED_CHANGED_COLUMNS_H

#include "op/commit/changed/changed_views.h"

/* Call it in a step; the record must not change until done. It leaves out the tables that the parts
 * evidently do not fit, and those that a replay for `views` replaces. Errors, which may be moved out:
 * SCHEMA_CHANGED, with the way out; those of ClickHouse. */
typedef void changed_columns_cb(struct op *op, int code, struct error *error);
void changed_columns_find(struct op *op, const struct changed_views *views,
                          changed_columns_cb *done);

#endif
