/* SPDX-License-Identifier: Apache-2.0
 *
 * Notes which rows a DELETE, a TRUNCATE or a DROP PARTITION is meant for: those that its table has when it
 * is sent. The commit checks that they are still the same (op/commit/delete/added_rows.h). Private to the
 * files with a write's steps.
 *
 * A hash reads all columns, and is needed only if somebody changes those partitions before the commit. So
 * unless it is cheap, a DELETE only counts its rows, and keeps links of the partitions' parts.
 *
 * The *sight* is saved before the write is recorded. On shards, each share has its own. It has
 *
 *   table         "database.table"
 *   uuid          of that table
 *   marks         see tables/delete/table_marks.h. They are taken last
 *   drops         a TRUNCATE's or DROP PARTITION's `overwrite` (record/record_overwrite.h)
 *   number        a DELETE's `condition_number`
 *   digests       of the rows that it matches (tables/delete/table_digest.h), unless ClickHouse refuses that
 *   columns       … which they cover
 *   is_large      a hash of them is not cheap
 *   is_kept       the digests lack it, and staging/delete/staging_kept.h has the parts
 *   is_unsettled  an unfinished mutation changes those rows, so a SELECT still shows others
 *
 * After a crash, recovery may find a sight whose write is missing. The commit ignores that of a DELETE, and
 * any other only makes its check stricter.
 */
#ifndef CHXA_OP_WRITE_DELETE_SIGHT_H
#define CHXA_OP_WRITE_DELETE_SIGHT_H

#include "op/write/write_private.h"

/* True if the step "sight" is due. It sets write->sight. */
bool write_lacks_sight(const struct coord_write *write);
op_step_run write_sight;

#endif
