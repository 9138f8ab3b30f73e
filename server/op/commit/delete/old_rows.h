/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether a condition matched the same rows at an earlier moment, when it was not known yet.
 *
 * ClickHouse keeps a part on disk for old_parts_lifetime after a merge or mutation has replaced it. So a
 * carrier (op/commit/carrier.h) can get links of the parts that the table had then. If a crash or an
 * error leaves it behind, the next start drops it.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_COMMIT_DELETE_OLD_ROWS_H
#define CHXA_OP_COMMIT_DELETE_OLD_ROWS_H

#include "op/txn/txn.h"
#include "tables/delete/table_digest.h"

/* All that it points to must live until the callback. */
struct old_rows_question {
    const struct chxa_target *target;
    const struct ch_table *table;
    const char *condition; /* or NULL, as in table_digest.h */
    json_t *columns;
    const json_t *marks;   /* of the earlier moment */
    json_t *changes;       /* from table_marks_add_changes, until the later moment */
    const json_t *digests; /* of the later moment */
};

enum old_rows { OLD_ROWS_SAME, OLD_ROWS_DIFFER, OLD_ROWS_GONE };

/* The only error is CLICKHOUSE_UNAVAILABLE. The callback comes on a later turn. */
typedef void old_rows_cb(void *arg, int code, struct error *error, enum old_rows verdict);
void old_rows_compare(const struct op *user, const struct old_rows_question *question,
                      old_rows_cb *done, void *arg);

#endif
