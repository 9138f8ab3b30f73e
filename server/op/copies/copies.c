/* SPDX-License-Identifier: Apache-2.0
 *
 * Who may have copies, the state of this folder, and its metrics. See copies.h.
 */
#include "op/copies/copies.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "op/copies/copies_state.h"
#include "op/copies/cover.h"
#include "op/shards/branch.h"
#include "op/shards/peers.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

#define WAY_OUT "begin the transaction with copies = 1"

/* ---- who may have copies ---- */

int copies_check_node(const struct coord *coord, struct error *error)
{
    if (strcmp(store_kind(coord->store), "sqlite") == 0)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "copies need a second node, and a node with the SQLite store works alone: "
                         "give the nodes one ZooKeeper store, or " WAY_OUT);
    if (!coord->caps.may_drop_repeats)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "copies need ClickHouse 23.8 or newer, and this is %s: " WAY_OUT,
                         coord->caps.version);
    return 0;
}

int copies_begin(const struct coord *coord, struct chxa_record *record, struct error *error)
{
    const struct config *config = coord->config;
    uint64_t copies = record->copies ? record->copies : record->parent ? 1 : config->copies;
    uint64_t least = record->copies_min ? record->copies_min : config->copies_min;
    if (record->copies_min > copies)
        return error_set(error, CHXA_E_INVALID_REQUEST, "copies_min cannot be above copies (%llu)",
                         (unsigned long long)copies);
    record->copies = record->copies_min = 0;
    if (copies <= 1)
        return record->copy_of ? copies_check_node(coord, error) : 0;
    record->copies = copies;
    record->copies_min = least ? least : copies;
    root_amend_token(NULL, record);
    return copies_check_node(coord, error);
}

void copies_begun(struct txn *txn)
{
    txn->copies->is_new = txn->copies->has_two = true;
}

int copies_check_engine(const struct ch_table *table, struct error *error)
{
    if (table->n_disks == 0)
        return 0;
    const char *why = !table->replicated  ? "it is not replicated. Make it a Replicated…MergeTree"
                      : table->old_syntax ? "it has the old MergeTree syntax. Create it anew"
                      : table_schema_nests_projection(table->schema)
                          ? "a projection has a slash in its name. Add it under another name"
                          : NULL;
    if (why == NULL)
        return 0;
    return error_set(error, CHXA_E_TARGET_UNSUPPORTED, "%s.%s cannot have copies: %s, or " WAY_OUT,
                     table->database, table->table, why);
}

int copies_check_table(const struct txn *txn, const struct ch_table *table, struct error *error)
{
    return txn->record.copies ? copies_check_engine(table, error) : 0;
}

static uint64_t number_of(const char *xid)
{
    const char *dot = strrchr(xid, '.');
    return dot ? strtoull(dot + 1, NULL, 10) : 0;
}

bool copy_is_newer(const char *xid, const char *other_xid)
{
    return number_of(xid) > number_of(other_xid);
}

/* True if the holder has no more use for a copy that it does not name. While the holder is
 * undecided, only a newer copy shows that, because a Prepared holder may be about to name a new
 * copy (copy_audit.c). */
bool copy_is_spare(const struct chxa_record *copy, const struct chxa_record *holder)
{
    if (holder->state == CHXA_COMMITTING || holder->state == CHXA_COMMITTED)
        return holder->copy || copy->state == CHXA_INITIALIZED || cover_is_published(holder);
    json_t *named = chxa_copy_read(holder);
    bool is_replaced = copy_is_newer(member_text(named, "id"), copy->xid);
    json_decref(named);
    return is_replaced;
}

bool copies_verify(const struct chxa_record *record)
{
    char *token = chxa_copy_token(record->xid);
    bool is_of_copy = token != NULL;
    free(token);
    return is_of_copy || record->copy;
}

bool copy_is_spent(const struct txn *txn)
{
    return txn->copies->spent;
}

/* ---- metrics ---- */

static bool has_running_copy(const struct txn *txn)
{
    json_t *copy = chxa_copy_read(&txn->record);
    bool has =
        copy && txn->copies->has_two && peers_is_live(txn->coord->peers, member_text(copy, "node"));
    json_decref(copy);
    return has;
}

static uint64_t count_own_rows(const struct chxa_record *record)
{
    uint64_t rows = 0;
    for (size_t i = 0; i < record->n_writes; i++)
        for (size_t j = 0; record->writes[i].view == NULL && j < record->writes[i].n_parts; j++)
            rows += record->writes[i].parts[j].rows;
    return rows;
}

void copies_collect_metrics(const struct coord *coord)
{
    uint64_t rows = 0, now_ms = clock_monotonic_ms(), oldest_ms = now_ms;
    const struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link) {
        const struct chxa_record *record = &txn->record;
        if (!txn_is_ours(txn) ||
            (record->state != CHXA_PREPARED && record->state != CHXA_COMMITTING))
            continue;
        if (record->copy_of == NULL && !has_running_copy(txn))
            rows += count_own_rows(record);
        if (txn->copies->uncovered_ms && txn->copies->uncovered_ms < oldest_ms)
            oldest_ms = txn->copies->uncovered_ms;
    }
    metrics_set(METRIC_prepared_rows_one_copy, (double)rows, NULL);
    metrics_set(METRIC_copy_oldest_uncovered_seconds, (double)(now_ms - oldest_ms) / 1000.0, NULL);
}

/* ---- state ---- */

void copies_open(struct coord *coord)
{
    coord->copies = mem_alloc(sizeof *coord->copies);
    coord->copies->places = mem_made(json_object());
    coord->copies->due = mem_made(json_object());
}

void copies_txn_new(struct txn *txn)
{
    txn->copies = mem_alloc(sizeof *txn->copies);
}

void copies_txn_free(struct txn *txn)
{
    cover_free(txn->copies->cover);
    free(txn->copies->stuck);
    free(txn->copies);
}
