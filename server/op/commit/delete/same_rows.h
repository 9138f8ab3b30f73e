/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks one removal on this server: the rows that it would take now must be those that were there when it
 * was sent, and when its job first read the table. The model is tests/model/same_rows.pml.
 *
 * The table's parts show which partitions may have changed (tables/delete/table_marks.h), and usually none
 * has. In the others, ClickHouse counts and hashes the matching rows (tables/delete/table_digest.h).
 * A small DELETE has done that when it was sent (op/write/delete/sight.h). For a large one, and for any other
 * moment, the rows come from the parts of that time (old_rows.h).
 *
 * After the decision, nobody can run the job again, so only rows that would be lost count.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_COMMIT_DELETE_SAME_ROWS_H
#define CHXA_OP_COMMIT_DELETE_SAME_ROWS_H

#include "op/commit/delete/added_rows.h"

/* All that it points to must live until the callback. It has a sight, a read, or both. */
struct removal {
    const struct chxa_record *record;
    const char *reader;             /* the xid whose folder has the sight */
    const struct chxa_write *entry; /* a DELETE, or one that overwrites the table */
    json_t *sight;                  /* or NULL */
    json_t *read;                   /* the table's note in op/write/job/noted_reads.h; or NULL */
    bool is_decided;
    json_t *own; /* as for table_marks_compare, if a REPLACE may have run already; or NULL */
    json_t
        *other_marks; /* of another replica at the read, to take the place of this one's; or NULL */
};

void same_rows_check(const struct op *user, const struct removal *removal, added_rows_cb *done,
                     void *arg);

#endif
