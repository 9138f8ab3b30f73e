/* SPDX-License-Identifier: Apache-2.0
 *
 * See kept_writes.h.
 */
#include "op/txn/kept_writes.h"

#include "base/clock.h"
#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#define KEPT_MS     10000U
#define RECORDS_MAX 64U
/* Writes and parts, of under 1 kB each. The newest record is kept whatever its size, because each
 * request would have it in memory anyway. */
#define ENTRIES_MAX 50000U

struct kept_writes {
    struct kept_writes *next;
    struct chxa_record record;
    json_t *places;
    size_t n_parts;
    uint64_t until_ms; /* monotonic */
};

void kept_writes_index(struct txn *txn)
{
    if (txn->places)
        return;
    txn->places = mem_made(json_object());
    for (size_t i = 0; i < txn->record.n_writes; i++)
        if (txn->record.writes[i].view == NULL)
            json_object_set_new(txn->places, txn->record.writes[i].write_id,
                                json_integer((json_int_t)i));
}

/* Returns the link to the transaction's entry, or the NULL at the end of the list. */
static struct kept_writes **link_of(struct coord *coord, const char *xid)
{
    struct kept_writes **link = &coord->kept;
    while (*link && strcmp((*link)->record.xid, xid) != 0)
        link = &(*link)->next;
    return link;
}

static void drop(struct kept_writes **link)
{
    struct kept_writes *kept = *link;
    if (kept == NULL)
        return;
    *link = kept->next;
    chxa_record_clear(&kept->record);
    json_decref(kept->places);
    free(kept);
}

void kept_writes_put(struct txn *txn)
{
    struct coord *coord = txn->coord;
    if (txn->places == NULL || txn->record.state != CHXA_COMMITTED || txn->record.old_writes)
        return;
    drop(link_of(coord, txn_xid(txn)));
    struct kept_writes *kept = mem_alloc(sizeof *kept);
    *kept = (struct kept_writes){coord->kept, txn->record, json_incref(txn->places), txn->n_parts,
                                 clock_monotonic_ms() + KEPT_MS};
    txn->record = (struct chxa_record){0};
    coord->kept = kept;
    kept_writes_trim(coord);
}

bool kept_writes_exist(struct coord *coord, const char *xid)
{
    return *link_of(coord, xid) != NULL;
}

bool kept_writes_take(struct txn *txn, struct chxa_record *head)
{
    struct kept_writes **link = link_of(txn->coord, txn_xid(txn)), *kept = *link;
    bool is_same = kept && kept->record.version == head->version &&
                   strcmp(kept->record.op_id, head->op_id) == 0;
    if (is_same) {
        txn_take_record(txn, head);
        txn->record.writes = kept->record.writes;
        txn->record.n_writes = kept->record.n_writes;
        txn->n_parts = kept->n_parts;
        txn->places = json_incref(kept->places);
        kept->record.writes = NULL;
        kept->record.n_writes = 0;
    }
    drop(link);
    return is_same;
}

void kept_writes_trim(struct coord *coord)
{
    struct kept_writes **link = &coord->kept;
    uint64_t now_ms = clock_monotonic_ms();
    size_t entries = 0;
    for (size_t n = 0; *link && n < RECORDS_MAX; n++, link = &(*link)->next) {
        entries += (*link)->record.n_writes + (*link)->n_parts;
        if ((*link)->until_ms <= now_ms || (n > 0 && entries > ENTRIES_MAX))
            break;
    }
    while (*link)
        drop(link);
}
