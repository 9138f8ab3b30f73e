/* SPDX-License-Identifier: Apache-2.0
 *
 * When a commit's own conversion (commit_convert.c) starts, and starts again.
 *
 * A conversion fails if the next ALTER comes while it runs, and then starts over at once. Any other
 * failure gets a second try. After that the commit is blocked, and the tries have growing pauses.
 * Nothing here is stored: after a crash the commit finds the same tables, and converts again.
 */
#include "op/repair/repair.h"
#include "op/repair/repair_state.h"
#include "op/txn/upward.h"

#include "base/clock.h"
#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>

#define PAUSE_MAX_MS 600000U

enum conversion convert_by_itself(struct txn *txn, const char *schemas, bool tries,
                                  struct error *error)
{
    struct txn_repair *repair = txn->repair;
    if (repair->schemas == NULL || strcmp(repair->schemas, schemas) != 0) {
        mem_replace(&repair->schemas, schemas);
        repair->n_failures = 0;
    }
    if (tries && repair->has_worked)
        return CONVERSION_WORKS;
    if (repair->n_failures > 1 && clock_monotonic_ms() < repair->again_ms) {
        error_copy(error, &repair->failure);
        return CONVERSION_FAILS;
    }
    convert_start_lossless(txn, tries);
    return CONVERSION_RUNS;
}

void convert_note_end(struct txn *txn, const struct error *failure)
{
    struct txn_repair *repair = txn->repair;
    repair->has_worked = failure->code == 0;
    if (repair->has_worked)
        return;
    error_copy(&repair->failure, failure);
    repair->again_ms =
        clock_monotonic_ms() +
        op_backoff_ms(++repair->n_failures, txn->coord->config->commit_retry_ms, PAUSE_MAX_MS);
}

static void ignore_reply(void *arg, const struct coord_reply *reply)
{
    (void)arg;
    (void)reply;
}

void convert_drop_spare(const struct txn *txn)
{
    if (chxa_state_kind(txn->record.state) != CHXA_KIND_FINAL || txn->record.converted_to)
        return;
    char *xid = mem_printf("%s" CHXA_TAIL_CONVERTED, txn_xid(txn));
    const struct txn *other = txn_find(txn->coord, xid);
    json_t *meta = other && other->record.meta ? json_loads(other->record.meta, 0, NULL) : NULL;
    if (meta && strcmp(member_text(meta, "converts"), txn_xid(txn)) == 0 &&
        (other->record.state == CHXA_INITIALIZED || other->record.state == CHXA_PREPARED))
        coord_finish(txn->coord, NULL, xid, TXN_ROLLBACK,
                     "its transaction has ended without the conversion", NULL, 0, ignore_reply,
                     NULL);
    json_decref(meta);
    free(xid);
}
