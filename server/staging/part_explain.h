/* SPDX-License-Identifier: Apache-2.0
 *
 * Staged parts that a transaction's record does not name.
 *
 * A write that fails or dies can leave such parts, and nobody was promised their rows. The journal
 * explains them: it has their line "link", and no list of writes has them. Any other such part may
 * have promised rows, which the record has lost.
 *
 * Threads: any worker; it blocks.
 */
#ifndef CHXA_STAGING_PART_EXPLAIN_H
#define CHXA_STAGING_PART_EXPLAIN_H

#include "base/error.h"
#include "record/record.h"

struct part_numbers {
    uint64_t *numbers; /* sorted; free() it */
    size_t n;
};
bool part_numbers_has(const struct part_numbers *set, uint64_t number);
void part_numbers_add_writes(struct part_numbers *set, const struct chxa_write *writes,
                             size_t n_writes);

/* Finds the parts in the transaction's folder on this root that neither the record, with its
 * writes, nor the journal explains. A missing folder has none. Errors as in part_files.h. */
int staged_unexplained(const char *root, const struct chxa_record *record,
                       struct part_numbers *ret_parts, struct error *error);

#endif
