/* SPDX-License-Identifier: Apache-2.0
 *
 * Fills a *preview*: a scratch table that shows a table as it would be if a transaction committed now.
 * Statements (preview.h), the joins of views (../write_preview.c) and audits all get theirs this way.
 *
 * A preview has the table's engine, so ClickHouse reads it as it would read the table, also with FINAL.
 * It gets hard links of the committed parts, without the partitions that the transaction overwrites. The
 * transaction's DELETEs run there. Then it gets the staged parts, in the order of the writes.
 *
 * The committed parts are those of one moment. We link them ourselves, because a sealed table takes no
 * ATTACH PARTITION … FROM. The next fill keeps each partition that only lacks its last parts.
 *
 * The parts stay staged. After a crash, recovery finds a scratch table, and drops it.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_WRITE_PREVIEW_FILL_H
#define CHXA_OP_WRITE_PREVIEW_FILL_H

#include "op/txn/txn.h"

/* All but `record` and `overwrite` must live until the callback. */
struct fill_plan {
    const struct chxa_record *record;
    const struct ch_table *table;
    struct scratch *preview;            /* like that table. Nobody may read it meanwhile */
    const struct chxa_write *overwrite; /* says which partitions the table loses; or NULL */
    const json_t *repeats;              /* a set of writes that it leaves out; or NULL */
    bool is_staged_only;                /* it gets no committed rows */
    const json_t *partitions; /* a set: it may lack the committed rows of all others; or NULL */
    const char *on_fly;       /* SQL: true if its reader has apply_mutations_on_fly; or NULL */
    uint64_t files_max;       /* of committed parts, that it may link; 0: no limit */
    bool (*is_wanted)(const void *arg); /* false ends it early, with CANCELLED; or NULL */
};

/*
 * After an error, which may be moved out, retire the preview.
 *   TARGET_UNSUPPORTED      no preview can show the table now. The message begins with its name
 *   CLICKHOUSE_UNAVAILABLE  try again, with another preview
 * Also CLICKHOUSE_REJECTED, CANCELLED, and the errors of part_files.h and table_cache_load.
 */
typedef void fill_cb(void *arg, int code, struct error *error);
/* Brings the preview up to date, and checks it by its count of rows. The callback comes exactly once, on
 * a later turn. The transaction may end and be freed meanwhile. */
void fill_start(struct coord *coord, const struct fill_plan *plan, fill_cb *done, void *arg);

#endif
