/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out what has become of parts that were attached a short while ago.
 *
 * Block numbers prove nothing, because a merge spans the gap that a DROP PART has left. But
 * system.parts lists a part for old_parts_lifetime after it was merged or mutated. A drop ends that
 * time early, or covers the part with an empty one, which stays at least as long.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_PART_FATE_H
#define CHXA_OP_DEDUP_PART_FATE_H

#include "tables/table.h"

#include <jansson.h>

/* Matches the command of a mutation that deletes rows. */
#define PART_FATE_DELETES "'^[(]?(DELETE|UPDATE .?_row_exists)'"

enum part_fate {
    FATE_KEPT,
    FATE_DROPPED,
    FATE_THINNED, /* a DELETE may have taken some of the rows, or all */
    FATE_SPLIT,   /* some of the parts were dropped, and the others may be there */
    FATE_UNKNOWN, /* there is no evidence either way */
};

struct fate_question {
    const char *database, *table;
    const json_t *parts;  /* [[partition id, the part's identity or "", its block if known]] */
    const json_t *blocks; /* {partition id: their block number or a higher one}, or NULL */
    uint64_t since_s;     /* a time before they were written */
    bool has_marks;       /* no other part has their identity */
    bool may_cancel;      /* a merge may leave no rows */
    bool may_be_lazy;     /* after a restart, the table may list no parts until its first use */
};

/* Errors as in ch_ask.h; BUSY: a lazy table is not loaded. */
typedef void part_fate_cb(void *arg, int code, struct error *error, enum part_fate fate);
/* Finds the parts' fate with one query. What the question points to must live until the
 * callback. */
void part_fate_find(struct ch_client *client, const struct fate_question *question,
                    part_fate_cb *done, void *arg);

#endif
