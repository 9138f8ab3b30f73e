/* SPDX-License-Identifier: Apache-2.0
 *
 * Tries a table's DELETE without changing the table, before the prepare and before the decision. A
 * mutation that fails would stay, and hold up all later ones of its table.
 *
 * A one-phase commit on shards makes it only in its prepare, where all nodes work side by side.
 *
 * After a crash, recovery finds a scratch table, and drops it.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_OP_COMMIT_DELETE_DRY_RUN_H
#define CHXA_OP_COMMIT_DELETE_DRY_RUN_H

#include "op/write/preview/carrier.h"

/* Starts the dry run. user: the transaction's operation, which waits. The target must live until
 * the callback. Errors: CLICKHOUSE_UNAVAILABLE if it may be temporary; else CLICKHOUSE_REJECTED,
 * ACCESS_DENIED, TARGET_UNSUPPORTED, or those of staging/delete/staging_delete.h. */
void dry_run_start(const struct op *user, const struct chxa_target *target,
                   const struct ch_table *now, carrier_cb *done, void *arg);

/* Notes that the prepare's dry run has passed with this definition of the table. */
void dry_run_note(struct txn *txn, const struct ch_table *table);
/* True if that was only seconds ago, and with the same definition. Each note serves once. */
bool dry_run_take_note(struct txn *txn, const struct ch_table *now);

/* Sets the error for a failed statement with the table's condition. ClickHouse's text may quote the
 * condition or a row. So once it can become a reason, which every user sees, only the log gets it. */
int delete_explain(const struct txn *txn, const struct chxa_target *target,
                   const struct ch_answer *answer, struct error *error);
/* Sets TARGET_UNSUPPORTED with a reason from tables/table_replace.h. */
int delete_refuse_table(const struct chxa_target *target, const char *why, struct error *error);

#endif
