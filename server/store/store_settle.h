/* SPDX-License-Identifier: Apache-2.0
 *
 * The changes of store.h, with lost answers resolved ("settled").
 *
 * After STORE_UNKNOWN, these functions read the record back. If it has our record->op_id, the
 * change succeeded; if it is unchanged, they retry. They also wait while the store is not ready. At
 * deadline_ms (monotonic, clock.h) they report UNKNOWN if the change was sent, else UNAVAILABLE.
 *
 * CONFLICT from a create, cas or abandon includes the current record. FENCED is definite: every
 * earlier attempt with a lost answer was read back and not found.
 */
#ifndef CHXA_STORE_STORE_SETTLE_H
#define CHXA_STORE_STORE_SETTLE_H

#include "store/store.h"

void store_settle_create(struct store *store, const struct chxa_record *record,
                         uint64_t deadline_ms, store_result_cb *done, void *arg);
void store_settle_cas(struct store *store, const struct chxa_record *record, const char *writes,
                      bool fenced, uint64_t deadline_ms, store_result_cb *done, void *arg);
/* Like cas. OWNER_ALIVE is definite, like FENCED. */
void store_settle_abandon(struct store *store, const struct chxa_record *record,
                          uint64_t deadline_ms, store_result_cb *done, void *arg);
/* After a lost answer, the removal has succeeded if the record is gone. */
void store_settle_remove(struct store *store, const char *xid, int64_t version,
                         uint64_t deadline_ms, store_result_cb *done, void *arg);
/* Raising is idempotent, so a lost answer just repeats the request. */
void store_settle_sink_raise(struct store *store, const char *sink, const char *user,
                             uint64_t epoch, uint64_t deadline_ms, store_result_cb *done,
                             void *arg);

#endif
