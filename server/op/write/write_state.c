/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_state.h.
 */
#include "op/write/write_state.h"

#include "base/mem.h"
#include "op/write/batch.h"
#include "op/write/write.h"

#include <stdlib.h>

void write_open(struct coord *coord)
{
    coord->writes = mem_alloc(sizeof *coord->writes);
    coord->writes->inboxes = mem_made(json_object());
    coord->writes->unfed = mem_made(json_object());
    TAILQ_INIT(&coord->writes->batches);
    TAILQ_INIT(&coord->writes->previews);
}

void write_txn_new(struct txn *txn)
{
    txn->write = mem_alloc(sizeof *txn->write);
    txn->write->kept_reads = mem_made(json_object());
    TAILQ_INIT(&txn->write->writes);
    TAILQ_INIT(&txn->write->batches);
}

void txn_reads_clear(struct txn_reads *reads)
{
    json_decref(reads->notes);
    json_decref(reads->traced);
}

void write_txn_free(struct txn *txn)
{
    txn_reads_clear(&txn->write->reads);
    json_decref(txn->write->kept_reads);
    batch_clear(txn);
    json_decref(txn->write->pasts);
    json_decref(txn->write->keys);
    free(txn->write);
}
