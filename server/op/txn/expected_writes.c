/* SPDX-License-Identifier: Apache-2.0
 *
 * See expected_writes.h.
 */
#include "op/txn/expected_writes.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "record/record_branch.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"

#define WRITE_AGAIN "roll back and write the rows again"

/* True for the first entry of a client's write that still counts. */
static bool is_answered(const struct chxa_record *record, const struct chxa_write *write)
{
    return write->view == NULL && !write->dropped && !chxa_is_share(record, write->write_id);
}

static size_t count_answered(const struct txn *txn)
{
    const struct chxa_record *record = &txn->record;
    size_t n = 0;
    if (record->batch)
        return txn->n_known - txn->n_batch_inserts;
    for (size_t i = 0; i < record->n_writes; i++)
        n += is_answered(record, &record->writes[i]);
    return n;
}

static int check_count(const struct txn *txn, uint64_t count, struct error *error)
{
    /* The record lists batches, and not the writes in them. */
    if (txn->record.batch &&
        (txn->record.state != CHXA_INITIALIZED || txn->begun_ms != txn->record.created_ms))
        return 0;
    size_t n = count_answered(txn);
    if (n >= count)
        return 0;
    return error_set(error, CHXA_E_PARTS_LOST,
                     "transaction %s has %zu writes, but its client got answers to %llu. The "
                     "node's disk may have gone back to an earlier state: " WRITE_AGAIN,
                     txn_xid(txn), n, (unsigned long long)count);
}

static int check_names(const struct txn *txn, const json_t *names, struct error *error)
{
    const struct chxa_record *record = &txn->record;
    if (record->batch)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "transaction %s joins its writes in batches, so a prepare cannot list "
                         "them: give their number",
                         record->xid);
    json_t *missing = mem_made(json_deep_copy(names));
    const char *other = NULL;
    const char *merged = NULL;
    int code = 0;
    for (size_t i = 0; i < record->n_writes; i++)
        if (is_answered(record, &record->writes[i]) &&
            json_object_del(missing, record->writes[i].write_id) != 0)
            other = record->writes[i].write_id;
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].merged && !chxa_is_share(record, record->writes[i].write_id) &&
            json_object_get(names, record->writes[i].write_id) == NULL)
            merged = record->writes[i].write_id;
    if (json_object_size(missing))
        code =
            error_set(error, CHXA_E_PARTS_LOST,
                      "transaction %s lacks %zu of the %zu listed writes, such as %s: " WRITE_AGAIN,
                      record->xid, json_object_size(missing), json_object_size(names),
                      json_object_iter_key(json_object_iter(missing)));
    else if (other && record->state == CHXA_PREPARED)
        code = error_set(error, CHXA_E_PARTS_LOST,
                         "transaction %s was prepared with more writes than are listed, such as "
                         "%s: " WRITE_AGAIN,
                         record->xid, other);
    else if (merged)
        code = error_set(error, CHXA_E_PARTS_LOST,
                         "an earlier prepare of transaction %s has merged write %s with others, "
                         "but this prepare does not list that write: " WRITE_AGAIN,
                         record->xid, merged);
    json_decref(missing);
    code = code ? code : delete_check_kept(record, names, error);
    return code ? code : overwrite_check_kept(record, names, error);
}

int expected_writes_check(const struct waiter *waiter, struct error *error)
{
    const struct txn *txn = waiter->txn;
    enum chxa_state state = txn->record.state;
    bool promises = (waiter->event == TXN_PREPARE || waiter->event == TXN_COMMIT) &&
                    waiter->role == WAITER_ORDINARY && !waiter->resolve;
    bool is_undecided = state == CHXA_INITIALIZED || (state == CHXA_PREPARED && !txn->deciding);
    bool has_writes = txn_is_ours(txn) || state == CHXA_PREPARED;
    /* If the writes are unread or known to be lost, batch_check has the better answer. */
    if (!promises || waiter->started || waiter->joined || !is_undecided || !has_writes ||
        txn->unread || txn->lost || txn->newer)
        return 0;
    if (waiter->stated.names)
        return check_names(txn, waiter->stated.names, error);
    if (txn->has_dropped && state == CHXA_INITIALIZED && txn->op == NULL)
        return error_set(error, CHXA_E_PARTS_LOST,
                         "an earlier prepare of transaction %s listed its writes, and has dropped "
                         "the others: prepare with that list, or roll back",
                         txn_xid(txn));
    return waiter->stated.count ? check_count(txn, waiter->stated.count, error) : 0;
}

void expected_writes_drop_others(struct txn *txn, const json_t *names)
{
    struct chxa_record *record = &txn->record;
    for (size_t i = 0; i < record->n_writes; i++) {
        struct chxa_write *write = &record->writes[i];
        if (chxa_is_share(record, write->write_id) || json_object_get(names, write->write_id))
            continue;
        write->dropped = txn->has_dropped = true;
        chxa_write_set_shares(write, NULL);
    }
}

int expected_writes_check_seen(const struct txn *txn, const struct view_graph *graph,
                               struct error *error)
{
    const struct chxa_record *record = &txn->record;
    const struct chxa_target source = {.database = graph->tables[0].database,
                                       .table = graph->tables[0].table};
    const struct chxa_write *seen = NULL;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        bool has_seen = seen && is_answered(record, write) && !write->repeats &&
                        target_equal(&write->target, &source);
        if (has_seen && seen->repeats)
            return error_set(
                error, CHXA_E_REPEATED,
                "write %s looks like a repeat of transaction %s. It cannot be dropped, "
                "because the materialized views of write %s may have read its rows in "
                "%s.%s twice: roll back, and leave it out",
                seen->write_id, seen->repeats, write->write_id, seen->target.database,
                seen->target.table);
        if (has_seen)
            return error_set(error, CHXA_E_PARTS_LOST,
                             "the prepare does not list write %s, but the materialized views of "
                             "write %s may have read its rows in %s.%s: " WRITE_AGAIN,
                             seen->write_id, write->write_id, seen->target.database,
                             seen->target.table);
        if ((write->dropped || chxa_write_was_emptied(write)) &&
            !chxa_is_share(record, write->write_id) &&
            view_graph_reads(graph, write->target.database, write->target.table))
            seen = write;
    }
    return 0;
}

bool expected_writes_leave(struct txn *txn, store_result_cb *done, void *arg)
{
    struct coord *coord = txn->coord;
    const struct chxa_record *now = &txn->record;
    if (now->state != CHXA_INITIALIZED || now->n_writes <= now->stopped_entries || now->batch ||
        txn->op || txn->stale || !txn_is_ours(txn) || !store_is_ready(coord->store))
        return false;
    struct chxa_record record;
    chxa_record_copy(now, &record);
    record.stopped_entries = now->n_writes;
    free(record.op_id);
    record.op_id = coord_op_id(coord);
    store_cas(coord->store, &record, NULL, false, done, arg);
    chxa_record_clear(&record);
    txn->stale = true;
    return true;
}

void expected_writes_resume(struct txn *txn)
{
    const struct chxa_record *record = &txn->record;
    if (txn->lost || record->n_writes >= record->stopped_entries)
        return;
    txn->lost = mem_strdup("the journal lists fewer writes than when the node was stopped, so its "
                           "disk has gone back to an earlier state: " WRITE_AGAIN);
    log_error("an open transaction has lost writes: the disk has gone back to an earlier state",
              "xid=%s entries=%zu before=%llu", txn_xid(txn), record->n_writes,
              (unsigned long long)record->stopped_entries);
}
