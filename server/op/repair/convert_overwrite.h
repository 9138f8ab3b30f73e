/* SPDX-License-Identifier: Apache-2.0
 *
 * Passes a table's unfinished overwrite on to <xid>:converted (convert.c). That must get all parts of
 * the replaced partitions, whatever an earlier REPLACE has done. An overwrite without such parts stays
 * with its commit.
 */
#ifndef CHXA_OP_REPAIR_CONVERT_OVERWRITE_H
#define CHXA_OP_REPAIR_CONVERT_OVERWRITE_H

#include "op/txn/txn.h"

struct convert_overwrite {
    char *value;  /* "all", or the partitions' ids; NULL: the table has none left to replace */
    bool is_drop; /* its rows for other partitions are appended */
    bool has_parts;
};

/* Fills a zeroed struct from the record and the journal. Errors: IO_FAILED; BLOCKED if the journal is
 * gone, or the ids mean other partitions in `now`. Worker thread. */
int convert_overwrite_read(const struct chxa_record *record, const struct chxa_target *target,
                           const struct ch_table *now, struct convert_overwrite *overwrite,
                           struct error *error);
/* Returns true, and notes it, if the part's partition is still to be replaced. */
bool convert_overwrite_take(struct convert_overwrite *overwrite, const struct chxa_part *part);
/* Returns the option for the table's first write, and adds the settings that it needs. */
struct coord_overwrite convert_overwrite_option(const struct convert_overwrite *overwrite,
                                                struct ch_params *settings);
void convert_overwrite_clear(struct convert_overwrite *overwrite);

#endif
