/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of advice.h that is about the second copy of a transaction's rows. Pure.
 *
 * A "holder" has rows of its own, and may name a `copy` of them: a record, or a line of a root's
 * `branches`. Which nodes run is known only in a record that advice_add has completed.
 */
#ifndef CHXA_PROTO_ADVICE_COPIES_H
#define CHXA_PROTO_ADVICE_COPIES_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

/* Adds in_doubt, copy and files to the root's lines, because only a branch's own record has them.
 * Call this before advice_add. branches: records by xid. is_whole: it has all that are in doubt. */
void advice_copies_add_lines(json_t *root, const json_t *branches, bool is_whole);
/* Adds node_live to each `copy`: true, false, or null if `live` is. For advice.c. */
void advice_copies_add_live(json_t *record, const json_t *live);

/* The node of the holder's copy, or "". */
const char *advice_copies_node(const json_t *holder);
/* True if the node of this holder or `copy` has found its files gone. */
bool advice_copies_files_gone(const json_t *holder);
/* True if the holder has a copy, and neither its node nor its files are known to be gone. */
bool advice_copies_at_hand(const json_t *holder);
/* True if nothing of this record in doubt waits for its owner, should that be down. */
bool advice_copies_spare_owner(const json_t *record);

/* The rows of a Prepared transaction whose files were not found on two running machines; else 0.
 * A root counts for its branches. */
int64_t advice_copies_single_rows(const json_t *record);

/* Where the copy is, such as "on node n2"; "" without copies. The caller frees it. */
char *advice_copies_place(const json_t *record);
/* Who has taken over from the owner, as a sentence; or "". The caller frees it. */
char *advice_copies_takeover(const json_t *record);

#endif
