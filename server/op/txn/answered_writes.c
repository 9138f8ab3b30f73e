/* SPDX-License-Identifier: Apache-2.0
 *
 * See answered_writes.h.
 */
#include "op/txn/answered_writes.h"

#include "base/mem.h"
#include "record/record_branch.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

/* ---- lost writes ---- */

int batch_check(const struct txn *txn, struct error *error)
{
    if (txn->newer)
        return error_set(error, CHXA_E_INVALID_RECORD, "%s", txn->newer);
    if (txn->lost)
        return error_set(error, CHXA_E_ROLLBACK_ONLY, "%s", txn->lost);
    if (txn->unread)
        return error_set(error, CHXA_E_NOT_READY, "the journal of transaction %s is being read",
                         txn_xid(txn));
    if (!txn->record.batch)
        return 0;
    if (txn->begun_ms != txn->record.created_ms)
        return error_set(error, CHXA_E_ROLLBACK_ONLY,
                         "the node restarted after transaction %s began, so rows of batched writes "
                         "may be lost: roll back and write the rows again",
                         txn_xid(txn));
    return 0;
}

/* ---- known writes ---- */

static int by_write_id(const void *a, const void *b)
{
    return strcmp(((const struct batch_known *)a)->write_id,
                  ((const struct batch_known *)b)->write_id);
}

const struct batch_known *batch_find(const struct txn *txn, const char *write_id)
{
    struct batch_known probe = {.write_id = (char *)(uintptr_t)write_id};
    void *node = tfind(&probe, &txn->known, by_write_id);
    return node ? *(struct batch_known **)node : NULL;
}

void batch_remember(struct txn *txn, const struct batch_known *known)
{
    if (batch_find(txn, known->write_id))
        return;
    struct batch_known *copy = mem_alloc(sizeof *copy);
    *copy = *known;
    copy->write_id = mem_strdup(known->write_id);
    mem_made(tsearch(copy, &txn->known, by_write_id));
    txn->n_known += !chxa_is_share(&txn->record, known->write_id);
}

static void known_free(void *item)
{
    struct batch_known *known = item;
    free(known->write_id);
    free(known);
}

void answered_writes_clear(struct txn *txn)
{
    tdestroy(txn->known, known_free);
    txn->known = NULL;
    txn->n_known = txn->n_batch_inserts = 0;
    free(txn->lost);
    txn->lost = NULL;
}
