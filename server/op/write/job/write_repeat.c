/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the repeats that need no claim in the store, by the write's own claims (write_claims.h):
 *
 *   "repeat"  of an earlier write of its transaction. It is left out, and its client gets the response of a
 *             replay. A write with a write_id is never one. Only a repeat costs a query.
 *   "direct"  of an INSERT that went straight to ClickHouse. It is recorded without rows.
 *
 * If ClickHouse may store some of it all the same, it is refused. Its shares are staged by now, and the
 * prepare drops those.
 */
#include "op/write/job/write_claims.h"

#include "base/mem.h"
#include "op/txn/txn_claims.h"
#include "op/write/delete/write_delete.h"
#include "op/write/write_state.h"
#include "proto/member.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"
#include "tables/insert_quorum.h"
#include "tables/table_window.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr uint64_t TWIN_POLL_MS = 5;

/* ---- earlier writes ---- */

constexpr size_t KEY_BYTES = sizeof "-9223372036854775808";

static const char *key_text(int64_t key, char ret_text[static KEY_BYTES])
{
    snprintf(ret_text, KEY_BYTES, "%lld", (long long)key);
    return ret_text;
}

/* Within a transaction, a job may send one token with all its INSERTs. So a write with a token is known
 * only by its whole request. This returns that as a claim. */
static struct claim claim_of_key(int64_t key, const char *write_id, bool is_sure)
{
    struct claim claim = claim_of_meta(nullptr);
    claim.name = key;
    claim.write_id = write_id;
    claim.n_blocks = 1;
    claim.is_sure = is_sure;
    return claim;
}

/* Returns the claims by which the transaction's other writes know this one. */
static struct claims compared(struct write_repeat *repeat)
{
    return repeat->token ? (struct claims){.items = &repeat->key, .n = 1} : repeat->claims;
}

/* end: the transaction's entries up to and with this write's. */
static void remember(struct txn *txn, const struct claims *claims, size_t end)
{
    char text[KEY_BYTES];
    for (size_t i = 0; i < claims->n; i++) {
        json_t *meta = json_pack("{s:I, s:I}", "end", (json_int_t)end, "of",
                                 (json_int_t)txn->record.created_ms);
        claim_put_meta(&claims->items[i], meta);
        json_object_set_new(txn->write->keys, key_text(claims->items[i].name, text), meta);
    }
}

/* Remembers a write that an earlier process has recorded. */
static void recall_entry(struct txn *txn, size_t at)
{
    const struct chxa_write *entry = &txn->record.writes[at];
    json_t *stored = json_loads(entry->claim, 0, nullptr);
    struct claims claims = {};
    while (at < txn->record.n_writes &&
           strcmp(txn->record.writes[at].write_id, entry->write_id) == 0)
        at++;
    struct claim key = claim_of_key(member_number(stored, "key"), entry->write_id, true);
    if (key.name)
        claims_add(&claims, &key);
    else if (!member_true(stored, "has_write_id"))
        claims_of_entry(entry, &claims);
    remember(txn, &claims, at);
    claims_clear(&claims);
    json_decref(stored);
}

static void recall(struct txn *txn)
{
    if (txn->write->keys)
        return;
    txn->write->keys = mem_made(json_object());
    for (size_t i = 0; i < txn->record.n_writes; i++)
        if (txn->record.writes[i].claim)
            recall_entry(txn, i);
}

struct earlier {
    const json_t *last; /* of the remembered claims that the write has too; or NULL */
    bool is_same;       /* the write repeats the one that has it, and no other */
};

static struct earlier find_earlier(struct coord_write *write)
{
    struct txn *txn = write->op.txn;
    const struct claims claims = compared(&write->repeat);
    struct earlier found = {};
    uint64_t n_same = 0;
    bool has_several = false;
    char text[KEY_BYTES];
    recall(txn);
    for (const struct claim *claim = claims.items; claim < claims.items + claims.n; claim++) {
        const json_t *meta = json_object_get(txn->write->keys, key_text(claim->name, text));
        const struct claim theirs = claim_of_meta(meta);
        enum claim_match match = claim_compare(claim, &theirs);
        /* The id may have stood for another transaction. */
        if (member_number(meta, "of") != txn->record.created_ms || match == CLAIM_OTHER)
            continue;
        has_several |= found.last && member_number(meta, "end") != member_number(found.last, "end");
        if (member_number(meta, "end") >= member_number(found.last, "end"))
            found.last = meta;
        n_same += match == CLAIM_SAME && claim->block == n_same; /* they are in order */
        found.is_same = !has_several && n_same == claim->n_blocks;
    }
    return found;
}

static bool shares_name(const struct claims *one, const struct claims *other)
{
    for (size_t i = 0; i < one->n; i++)
        for (size_t j = 0; j < other->n; j++)
            if (one->items[i].name == other->items[j].name)
                return true;
    return false;
}

/* True if a write with one of its claims is about to be recorded. */
static bool has_twin(struct coord_write *write)
{
    const struct claims ours = compared(&write->repeat);
    struct coord_write *other = nullptr;
    TAILQ_FOREACH (other, &write->op.txn->write->writes, link) {
        const struct claims theirs = compared(&other->repeat);
        if (other != write && other->repeat.is_first && shares_name(&ours, &theirs))
            return true;
    }
    return false;
}

bool write_repeat_bars_batch(struct coord_write *write)
{
    struct write_repeat *repeat = &write->repeat;
    if (repeat->token == nullptr || !write_may_repeat(write))
        return false;
    repeat->key = claim_of_key(write_claims_token_key(write), write->write_id, true);
    repeat->is_first =
        !write_claims_are_needed(write) && !has_twin(write) && find_earlier(write).last == nullptr;
    return !repeat->is_first;
}

void write_repeat_remember(struct coord_write *write)
{
    const struct claims claims = compared(&write->repeat);
    if (write->repeat.is_first)
        remember(write->op.txn, &claims, write->op.txn->record.n_writes);
}

/* ---- the step "repeat" ---- */

static void fail(struct coord_write *write, struct error *error)
{
    error_move(&write->op.error, error);
    write_unstage(write);
}

/* Counts the parts that the table has got after that write. We cannot see those of shards. */
static size_t count_parts_since(const struct txn *txn, const json_t *earlier,
                                const struct ch_table *witness)
{
    const struct chxa_target table = {.database = witness->database, .table = witness->table};
    size_t n = 0;
    for (size_t i = (size_t)member_number(earlier, "end"); i < txn->record.n_writes; i++)
        if (target_equal(&txn->record.writes[i].target, &table))
            n += txn->record.writes[i].n_parts;
    return n;
}

/* True unless the write may remove rows that the earlier one does not. The statement's hash covers that. */
static bool removes_the_same(const struct coord_write *write, const json_t *earlier)
{
    const struct chxa_write *entry = write_find(write->op.txn, member_text(earlier, "write_id"));
    return !write_removes(write) ||
           (entry && strcmp(entry->query_hash, write->write.query_hash) == 0);
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct coord_write *write = arg;
    struct write_repeat *repeat = &write->repeat;
    const struct earlier earlier = find_earlier(write);
    const struct ch_table *witness = &write->graph->tables[repeat->witness];
    if (code) {
        fail(write, error);
        return;
    }
    /* This server's table stands for those of all shards, unless they have answered with claims. */
    bool is_seen = window->engine && (window->blocks || !witness->route ||
                                      (repeat->witness && !table_window_passes_on(window)));
    if (is_seen && count_parts_since(write->op.txn, earlier.last, witness) >= window->blocks) {
        repeat->is_first = true;
        op_next(&write->op);
    } else if (earlier.is_same && (is_seen || repeat->witness == 0) &&
               removes_the_same(write, earlier.last)) {
        mem_replace(&write->write_id, member_text(earlier.last, "write_id"));
        write->replaying = true;
        write_unstage(write);
    } else {
        error_set(&write->op.error, CHXA_E_REPEATED,
                  "this INSERT looks like a repeat of an earlier one in its transaction. chxad "
                  "cannot tell whether ClickHouse would drop all of it, because of %s.%s, so "
                  "nothing of it was inserted. To make retries safe, give each INSERT a write_id, "
                  "or in SQL the setting chxa_write_id, from its first attempt on. " REPEAT_ADVICE,
                  witness->database, witness->table);
        write_unstage(write);
    }
}

/* Gives the write's entry its claims. A share's are its root's. */
static void store_claims(struct coord_write *write)
{
    const struct write_repeat *repeat = &write->repeat;
    json_t *stored =
        mem_made(json_pack("{s:i, s:o}", "format", 2, "claims", claims_encode(&repeat->claims)));
    if (repeat->has_write_id)
        json_object_set_new(stored, "has_write_id", json_true());
    else if (repeat->token)
        json_object_set_new(stored, "key", json_integer(repeat->key.name));
    free(write->write.claim);
    write->write.claim = mem_made(json_dumps(stored, JSON_COMPACT));
    json_decref(stored);
}

void write_repeat(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct write_repeat *repeat = &write->repeat;
    write_claims_make(write);
    if (repeat->claims.n == 0 || write->share.hop) {
        op_next(op);
        return;
    }
    const struct claim *first = repeat->claims.items;
    bool is_sure = false;
    for (size_t i = 0; i < repeat->claims.n; i++)
        is_sure |= first[i].is_sure;
    if (repeat->token)
        repeat->key = claim_of_key(write_claims_token_key(write), write->write_id, is_sure);
    store_claims(write);
    if (repeat->has_write_id) {
        op_next(op);
    } else if (has_twin(write)) {
        op_retry(op, nullptr, TWIN_POLL_MS);
    } else if (find_earlier(write).last) {
        table_window_load(op->coord->client, &op->coord->caps, first->database, first->table,
                          nullptr, 0, window_read, write);
    } else {
        repeat->is_first = true;
        op_next(op);
    }
}

/* ---- the step "direct" ---- */

/* True if no other table, shard or replica could lack the rows that the write's own table has. */
static bool is_alone(struct coord_write *write)
{
    const struct txn_target *target = write->target;
    for (size_t i = 1; i < n_filled(write); i++)
        if (filled_at(write, i).entry->rows)
            return false;
    return write->share.hop == 0 && write->write.shares == nullptr &&
           write->op.txn->record.quorum <= 1 &&
           (target->n_quorums == 0 || target->quorums[0].replicas <= 1);
}

static void direct_judged(void *arg, int code, struct error *error, enum direct_verdict verdict)
{
    struct coord_write *write = arg;
    if (code) {
        error_set(&write->op.error, CHXA_E_BUSY,
                  "chxad cannot tell yet whether these rows repeat an INSERT: try again. %s",
                  error_message(error));
        write_unstage(write);
    } else if (verdict == DIRECT_NEW) {
        op_next(&write->op);
    } else if (verdict == DIRECT_STORED && is_alone(write)) {
        write->repeat.is_first = false;
        mem_replace(&write->write.claim, nullptr);
        write_drop_rows(write);
    } else {
        error_set(
            &write->op.error, CHXA_E_REPEATED,
            "this INSERT looks like a repeat of one that went directly to ClickHouse, or that "
            "had its token. chxad cannot tell whether ClickHouse would drop all of it, because "
            "%s. Nothing of it was inserted. " REPEAT_ADVICE,
            verdict == DIRECT_STORED
                ? "the table has its rows, but its views, other shards or other replicas may not"
                : "the table may not have all of its rows, or may forget them first");
        write_unstage(write);
    }
}

/* True if the transaction removes rows of the write's table, which may be those of the earlier INSERT. */
static bool replaces_rows(const struct coord_write *write)
{
    const struct chxa_record *record = &write->op.txn->record;
    return write->condition || write->overwrite.value ||
           delete_find(record, &write->write.target) ||
           overwrite_find(record, &write->write.target);
}

void write_direct(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const struct write_repeat *repeat = &write->repeat;
    const struct chxa_record *record = &op->txn->record;
    bool is_implicit =
        chxa_has_prefix(record->parent ? record->parent : op->xid, INSERT_XID_PREFIX);
    /* A job's INSERTs go astray if its BEGIN is lost. Those of a shipper do not, so it pays only for a token. */
    bool has_ids =
        repeat->use == SCRATCH_IDS && repeat->witness == 0 && (repeat->token || !is_implicit);
    const struct direct_question question = {
        .xid = op->xid,
        .table = &write->graph->tables[0],
        .entry = &write->write,
        .claims = has_ids ? &repeat->claims : nullptr,
        .token = repeat->token,
        .is_queued = repeat->queue == DEDUP_BY_INSERT,
        .asks_old_token = repeat->token && is_implicit && write->share.hop == 0,
    };
    mem_replace(&write->write.write_id, write->write_id);
    if (repeat->claims.n && (has_ids || question.asks_old_token) &&
        write_claims_are_needed(write) && !replaces_rows(write))
        direct_insert_find(op->coord, &question, direct_judged, write);
    else
        op_next(op);
}
