/* SPDX-License-Identifier: Apache-2.0
 *
 * overwrite=written goes by the partitions of the staged parts. But some engines combine the rows of
 * an INSERT, and leave no part if those cancel. So an INSERT that fills such a table stages all its
 * rows uncombined (op/write/write_written.c), and the prepare merges them (op/commit/compact.h).
 *
 * Pure. A record must have its writes.
 */
#ifndef CHXA_OP_TXN_UNCOMBINED_H
#define CHXA_OP_TXN_UNCOMBINED_H

#include "record/record.h"

/* True if the table's own rows say which partitions it loses. */
bool uncombined_rows_decide(const struct chxa_record *record, const struct chxa_target *table);

/* True if the table may have parts that its engine has yet to combine. */
bool uncombined_in(const struct chxa_record *record, const struct chxa_target *table);

#endif
