/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts and hashes the rows that a condition matched at an earlier moment.
 *
 * ClickHouse keeps a part on disk for old_parts_lifetime after a merge or mutation has replaced it. So a
 * carrier (op/write/preview/carrier.h) can get links of the parts that the table had then. If a crash or an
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
    enum digest_effort effort;
    const json_t *marks; /* of the earlier moment */
    json_t *partitions;  /* their ids as keys */
    const char
        *folder; /* that has those parts (staging/delete/staging_kept.h); NULL: the table's */
};

/* `digests` is NULL if the parts are gone, and valid during the call. The only error is
 * CLICKHOUSE_UNAVAILABLE. The callback comes on a later turn. */
typedef void old_rows_cb(void *arg, int code, struct error *error, json_t *digests);
void old_rows_digest(const struct op *user, const struct old_rows_question *question,
                     old_rows_cb *done, void *arg);

#endif
