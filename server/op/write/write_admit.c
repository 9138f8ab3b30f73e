/* SPDX-License-Identifier: Apache-2.0
 *
 * Admits a write: its writer, its transaction, its write_id, and its caller.
 */
#include "op/write/write_private.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/copies/stand_in.h"
#include "op/shards/share_take.h"
#include "op/txn/answered_writes.h"
#include "op/txn/kept_writes.h"
#include "op/txn/txn_claims.h"
#include "op/write/delete/write_delete.h"
#include "op/write/write_state.h"
#include "tables/hidden/account_grants.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* ---- fence ---- */

static void fence_read(void *arg, const struct store_result *result)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    if (result->code == 0 && result->sink->epoch > write->epoch)
        op_fail(op, CHXA_E_FENCED, "sink %s has the newer epoch %llu: this write is of epoch %llu",
                write->sink, (unsigned long long)result->sink->epoch,
                (unsigned long long)write->epoch);
    else if (write_gave_up(write))
        return;
    else if (result->code)
        op_fail(op, result->code, "cannot read the epoch of sink %s from the store: %s",
                write->sink, coord_error_text(op->coord, result->code));
    else
        op_next(op);
}

static void fence_found(void *arg, const struct coord_reply *reply)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    if (reply->code) {
        op_fail(op, reply->code, "%s", error_message(reply->error));
    } else if (reply->record->sink == NULL) {
        op_fail(op, CHXA_E_INVALID_REQUEST,
                "transaction %s belongs to no sink, so its writes have no epoch", op->xid);
    } else {
        write->sink = mem_strdup(reply->record->sink);
        op_goto(op, write_fence);
    }
}

void write_fence(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write->sink)
        store_sink_get(op->coord->store, write->sink, fence_read, write);
    else
        coord_get(op->coord, op->xid, fence_found, write);
}

/* True if this writer began the transaction, or gave no epoch. */
static bool is_writers(const struct coord_write *write, const struct chxa_record *record)
{
    return !write->names_epoch || (record->sink && strcmp(record->sink, write->sink) == 0 &&
                                   record->sink_epoch == write->epoch);
}

/* ---- admit ---- */

static bool is_own_entry(const struct chxa_write *write, const char *write_id)
{
    return write->view == NULL && !write->dropped && strcmp(write->write_id, write_id) == 0;
}

/* Returns the write's own entry, or NULL. Without a hint it searches backwards, because that is
 * usually the last. */
const struct chxa_write *write_find(const struct txn *txn, const char *write_id)
{
    const struct chxa_write *writes = txn->record.writes;
    size_t hint = (size_t)json_integer_value(json_object_get(txn->places, write_id));
    if (hint < txn->record.n_writes && is_own_entry(&writes[hint], write_id))
        return &writes[hint];
    for (size_t i = txn->record.n_writes; i > 0; i--)
        if (is_own_entry(&writes[i - 1], write_id))
            return &writes[i - 1];
    return NULL;
}

/* A write that was answered before: recorded, or batched. */
struct known {
    const char *query_hash, *body_hash; /* NULL: it is not known */
};

static struct known find_known(const struct txn *txn, const char *write_id)
{
    if (txn->record.state == CHXA_INITIALIZED) {
        const struct batch_known *known = batch_find(txn, write_id);
        return known ? (struct known){known->query_hash, known->body_hash} : (struct known){0};
    }
    const struct chxa_write *write = write_find(txn, write_id);
    return write ? (struct known){write->query_hash, write->body_hash} : (struct known){0};
}

static bool write_id_in_flight(const struct txn *txn, const char *write_id)
{
    const struct coord_write *other;
    TAILQ_FOREACH (other, &txn->write->writes, link)
        if (strcmp(other->write_id, write_id) == 0)
            return true;
    return false;
}

/* True for a retry of a write after the prepare. It gets its original answer, unless the
 * transaction was rolled back. */
static bool repeats_kept(const struct txn *txn, const char *write_id)
{
    enum chxa_state state = txn->record.state;
    return (state == CHXA_PREPARED || state == CHXA_COMMITTING || state == CHXA_COMMITTED) &&
           write_find(txn, write_id) != NULL;
}

static void join(struct coord_write *write, struct txn *txn)
{
    write->op.txn = txn;
    txn->writes_in_flight++;
    txn->touched_ms = clock_monotonic_ms();
    TAILQ_INSERT_TAIL(&txn->write->writes, write, link);
}

static void refuse_for_state(struct op *op, const struct txn *txn, int code)
{
    char *state = txn_state_text(txn);
    op_fail(op, code, "cannot write: transaction %s is %s", op->xid, state);
    free(state);
}

static void refuse_option(struct coord_write *write, const struct option_row *row)
{
    unsigned long long value = txn_options_get(&write->needs, row);
    op_fail(&write->op, CHXA_E_INVALID_REQUEST,
            "transaction %s was begun %s, and a write cannot change that. Ask for it at the begin: "
            "BEGIN TRANSACTION SETTINGS %s = %llu, or --param_%s=%llu for clickhouse-client",
            write->op.xid, row->lacking, row->setting, value, row->setting, value);
}

/* Parses the statement, or goes to the head of a stream of parts. Call it after the join, so that a
 * syntax error's reply includes the transaction. */
static void parse(struct coord_write *write)
{
    struct op *op = &write->op;
    if (write->parts)
        op_goto(op, write_parts_head);
    else if (insert_head_parse(write->query, strlen(write->query), &write->head, &op->error) != 0)
        op_end(op, op->error.code);
    else
        op_goto(op, write_compare);
}

/* Makes the last checks, and joins the write to a transaction that takes this caller's writes. */
static void admit_open(struct coord_write *write, struct txn *txn)
{
    struct op *op = &write->op;
    const struct coord *coord = op->coord;
    bool is_share = write->share.hop > 0;
    if (batch_check(txn, &op->error)) {
        op_end(op, op->error.code);
    } else if (txn->stale) {
        /* Our last change has an unknown outcome, and may have ended Initialized. */
        op_fail(op, CHXA_E_STORE_UNAVAILABLE,
                "the store has not confirmed the last change of transaction %s yet: try again",
                op->xid);
    } else if (write_id_in_flight(txn, write->write_id)) {
        op_fail(op, CHXA_E_BUSY, "write %s is still running; try again", write->write_id);
    } else if (txn->n_known + txn->writes_in_flight >= coord->config->writes_per_transaction_max &&
               !write->batches && !is_share && !find_known(txn, write->write_id).body_hash) {
        op_fail(op, CHXA_E_TOO_MANY_PARTS,
                "transaction %s has %zu writes already (writes_per_transaction_max)", op->xid,
                txn->n_known);
    } else {
        join(write, txn);
        parse(write);
    }
}

static void stood_in(void *arg, const struct coord_reply *reply)
{
    struct coord_write *write = arg;
    struct txn *txn = txn_find(write->op.coord, write->op.xid);
    if (txn && !txn_is_ours(txn))
        txn->stale = true;
    if (write_gave_up(write))
        return;
    if (reply->code && reply->code != CHXA_E_WRONG_STATE && reply->code != CHXA_E_NOT_OWNER)
        op_fail(&write->op, reply->code, "%s", error_message(reply->error));
    else
        op_retry(&write->op, NULL, 0); /* with the record as it is now, which the answer shows */
}

/* Refuses a client's write that may belong to an earlier attempt under the transaction's id. */
static int check_attempt(const struct coord_write *write, const struct txn *txn,
                         struct error *error)
{
    int64_t created_ms = txn->record.created_ms;
    if (write->created_ms == created_ms || write->caller == NULL || write->share.hop ||
        txn->record.state != CHXA_INITIALIZED ||
        (write->created_ms == 0 && txn->rerun_ms != created_ms))
        return 0;
    return error_set(error, CHXA_E_WRONG_STATE,
                     "transaction %s was rolled back and begun again, so it takes writes only from "
                     "the session of that BEGIN. To write from elsewhere, stop the earlier "
                     "attempt, and free the id with chxa forget before the BEGIN",
                     txn_xid(txn));
}

/* Admits the write, or fails it with the reason. The transaction must be in memory and loaded. */
static void admit(struct coord_write *write, struct txn *txn)
{
    struct op *op = &write->op;
    struct coord *coord = op->coord;
    struct txn_cell cell = txn_next(txn->record.state, TXN_WRITE);
    const struct option_row *lacking = txn_options_lacking(write->needs, &txn->record);
    const char *user = txn->record.user;
    bool is_share = write->share.hop > 0; /* it belongs to a write that was admitted */
    if (coord->stopping && !is_share) {
        op_fail(op, CHXA_E_NOT_READY, "the node is stopping");
    } else if (share_admit(txn, write->caller, write->write_id, &write->share, &op->error) ||
               check_attempt(write, txn, &op->error)) {
        op_end(op, op->error.code);
    } else if (!is_share && !access_owns(write->caller, user)) {
        op_fail(op, CHXA_E_ACCESS_DENIED, TXN_OTHER_USER, op->xid, write->caller->user);
    } else if (op->tries == 1 && txn->record.state == CHXA_INITIALIZED &&
               stand_in_is_due(coord, &txn->record, TXN_WRITE)) {
        stand_in(coord, &(struct stand_in_request){.xid = op->xid, .event = TXN_WRITE}, stood_in,
                 write);
    } else if (!txn_is_ours(txn) && chxa_state_kind(txn->record.state) != CHXA_KIND_FINAL) {
        op_fail(op, CHXA_E_NOT_OWNER, "transaction %s is owned by node %s at %s: write there",
                op->xid, txn->record.owner, txn->record.owner_url);
    } else if (!is_writers(write, &txn->record)) {
        op_fail(op, CHXA_E_WRONG_STATE,
                "transaction %s was begun by epoch %llu of sink %s, not by epoch %llu of %s",
                op->xid, (unsigned long long)txn->record.sink_epoch,
                txn->record.sink ? txn->record.sink : "none", (unsigned long long)write->epoch,
                write->sink);
    } else if (write->parts == NULL && repeats_kept(txn, write->write_id)) {
        join(write, txn);
        if (write->own.filler) /* see repeats_into_inbox */
            parse(write);
        else
            op_goto(op, write_compare);
    } else if (txn->unfit) { /* its client can move it only when the rollback has ended */
        op_fail(op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s", txn->unfit);
    } else if (cell.verdict != TXN_GO) {
        refuse_for_state(op, txn, cell.error);
    } else if (txn->op && find_known(txn, write->write_id).body_hash) {
        op_fail(op, CHXA_E_BUSY, "the %s of transaction %s is running; try write %s again",
                txn->op->kind->name, op->xid, write->write_id);
    } else if (txn->op && !(write->batches && prepare_runs(txn)) &&
               !(is_share && prepare_drains(txn))) {
        op_fail(op, CHXA_E_WRONG_STATE, "cannot write: the %s of transaction %s has begun",
                txn->op->kind->name, op->xid);
    } else if (lacking) {
        refuse_option(write, lacking);
    } else if (txn->has_dropped || (txn_claims_are_needed(&txn->record, false) &&
                                    chxa_record_has_repeats(&txn->record))) {
        op_fail(op, CHXA_E_WRONG_STATE,
                "transaction %s takes no more writes, because its prepare has begun: use a new "
                "transaction",
                op->xid);
    } else if (txn->fenced && !is_share) {
        op_fail(op, CHXA_E_FENCED,
                "transaction %s was begun by epoch %llu of sink %s, which has a newer epoch now",
                op->xid, (unsigned long long)txn->record.sink_epoch, txn->record.sink);
    } else {
        admit_open(write, txn);
    }
}

static void admit_loaded(void *arg, const struct coord_reply *reply)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    struct txn *txn = txn_find(op->coord, op->xid);
    if (write_gave_up(write))
        return;
    if (reply->code || txn == NULL)
        op_fail(op, reply->code ? reply->code : CHXA_E_TXN_NOT_FOUND, "%s",
                reply->error ? error_message(reply->error) : "no such transaction");
    else
        admit(write, txn);
}

void write_admit(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    struct txn *txn = txn_find(op->coord, op->xid);
    if (txn && txn->loaded && !txn->loading && !txn->stale && txn->record.state != CHXA_UNKNOWN)
        admit(write, txn);
    else
        coord_get(op->coord, op->xid, admit_loaded, write);
}

/* ---- compare ---- */

/* True if body_hash is that of the body as it was sent, before decoding. The first release's REST
 * interface fingerprinted a compressed body that way. */
static bool is_same_as_sent(struct coord_write *write, const char *body_hash)
{
    char as_sent[HASH_HEX_BYTES + 1];
    if (!write->is_encoded)
        return false;
    hash_final(write->as_sent, as_sent);
    write->as_sent = NULL;
    return strcmp(body_hash, as_sent) == 0;
}

static void compare_body(struct coord_write *write)
{
    struct op *op = &write->op;
    char body_hash[HASH_HEX_BYTES + 1];
    hash_final(write->hash, body_hash);
    write->hash = NULL;
    struct known known = find_known(op->txn, write->write_id);
    if (known.body_hash == NULL) /* the record was removed while the body arrived */
        op_fail(op, CHXA_E_TXN_NOT_FOUND, "%s", chxa_error_text(CHXA_E_TXN_NOT_FOUND));
    else if (strcmp(known.body_hash, body_hash) != 0 && !is_same_as_sent(write, known.body_hash))
        op_fail(op, CHXA_E_WRITE_ID_REUSED, "write_id %s was used with another body",
                write->write_id);
    else
        op_end(op, 0);
}

static void name_target(struct coord_write *write)
{
    const char *database = write->head.database     ? write->head.database
                           : write->client_database ? write->client_database
                                                    : write->op.coord->caps.default_database;
    write->write.target.database = mem_strdup(database);
    write->write.target.table = mem_strdup(write->head.table);
}

/* Hashes the statement with all that is part of its meaning: the default database, what it
 * overwrites or deletes, and, if asked, its query parameters. */
static void hash_statement(const struct coord_write *write, bool with_parameters,
                           char ret_hash[HASH_HEX_BYTES + 1])
{
    struct hash *hash = hash_new();
    hash_update(hash, write->query, strlen(write->query));
    if (write->client_database) {
        hash_update(hash, "\n", 1);
        hash_update(hash, write->client_database, strlen(write->client_database));
    }
    for (size_t i = 0; with_parameters && i < write->settings.n; i++) {
        if (chxa_has_prefix(write->settings.items[i].name, "param_")) {
            hash_text(hash, write->settings.items[i].name);
            hash_text(hash, write->settings.items[i].value);
        }
    }
    if (write->overwrite.value) { /* no statement has a NUL */
        hash_update(hash, "", 1);
        hash_text(hash, write->overwrite.value);
        hash_text(hash, write->overwrite.views == COORD_VIEWS_OVERWRITE ? "views" : "");
    }
    if (write->condition) {
        hash_update(hash, "\0delete", sizeof "\0delete");
        hash_text(hash, write->condition);
    }
    hash_final(hash, ret_hash);
}

/* True if query_hash is that of the write's statement. It also accepts the hashes of earlier
 * releases, which left out the parameters; the first one also left out the default database. */
static bool is_same_statement(const struct coord_write *write, const char *query_hash)
{
    char bare[HASH_HEX_BYTES + 1];
    hash_statement(write, false, bare);
    if (strcmp(query_hash, write->write.query_hash) == 0 || strcmp(query_hash, bare) == 0)
        return true;
    const struct chxa_write *earlier = write_find(write->op.txn, write->write_id);
    hash_of(write->query, strlen(write->query), bare);
    return earlier && earlier->bare_hash && write->overwrite.value == NULL &&
           write->condition == NULL && strcmp(query_hash, bare) == 0;
}

void write_compare(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    if (write->replaying) {
        compare_body(write);
        return;
    }
    hash_statement(write, true, write->write.query_hash);
    struct known known = find_known(op->txn, write->write_id);
    if (known.body_hash == NULL && op->txn->record.state != CHXA_INITIALIZED) {
        refuse_for_state(op, op->txn, CHXA_E_WRONG_STATE);
    } else if (known.body_hash == NULL) {
        if (write_condition_ends_step(write))
            return;
        name_target(write);
        if (write_take_removal(write))
            op_end(op, op->error.code);
        else
            op_next(op);
    } else if (!is_same_statement(write, known.query_hash)) {
        op_fail(op, CHXA_E_WRITE_ID_REUSED, "write_id %s was used with another statement",
                write->write_id);
    } else {
        write->replaying = true;
        kept_writes_index(op->txn);
        hash_free(write->hash);
        write->hash = hash_new_fingerprint(known.body_hash);
        const struct chxa_write *earlier = write_find(op->txn, write->write_id);
        if (earlier && earlier->bare_hash)
            write->as_sent = hash_new_fingerprint(known.body_hash);
        if (repeats_into_inbox(write)) {
            name_target(write);
            op_next(op);
        } else {
            write->flow(write->flow_arg, true);
        }
    }
}

/* ---- access ---- */

/* True if the error says that the table takes no INSERT from anybody. ClickHouse has then accepted
 * the caller's grants. */
static bool is_unwritable(const struct error *error)
{
    static const char *const heads[] = {
        "Code: 48. DB::Exception: Method write is not supported by storage ",
        "Code: 55. DB::Exception: Method write is not supported by storage Distributed ",
        "Code: 60. DB::Exception: Target table '",
    };
    for (size_t i = 0; i < sizeof heads / sizeof *heads; i++)
        if (strncmp(error_message(error), heads[i], strlen(heads[i])) == 0)
            return true;
    return false;
}

static void access_granted(struct coord_write *write)
{
    op_goto(&write->op, write_after_access(write));
}

static void access_told(void *arg, int code, struct error *error)
{
    struct coord_write *write = arg;
    if (write_gave_up(write))
        return;
    const struct chxa_target *target = &write->write.target;
    if (code == CHXA_E_TARGET_NOT_FOUND &&
        write_finds_unfit(write, target->database, target->table))
        return;
    bool may_be_unfit = code == CHXA_E_CLICKHOUSE_UNAVAILABLE && write->op.txn->fails_over &&
                        (error->causes & CAUSE_TABLE_READ_ONLY);
    if (may_be_unfit || (code && is_unwritable(error))) { /* the next steps may know what to do */
        error_move(&write->unwritable, error);
        code = 0;
    }
    if (code)
        op_next_or_end(&write->op, code, error);
    else
        access_granted(write);
}

/* Returns the settings for the access check, which the caller clears. The check is an INSERT
 * without the query, so this adds the query's one setting that decides which columns it may
 * list. */
static struct ch_params access_settings(const struct coord_write *write)
{
    const struct insert_head *head = &write->head;
    struct ch_params settings = {0};
    ch_params_append(&settings, &write->settings);
    for (size_t i = 0; i < head->n_settings; i++) {
        const struct insert_setting *setting = &head->settings[i];
        if (setting->of_query && !setting->is_local && strcasecmp(setting->value, "DEFAULT") != 0 &&
            strcmp(setting->name, "insert_allow_materialized_columns") == 0)
            ch_params_add(&settings, setting->name, setting->value);
    }
    return settings;
}

static void sight_told(void *arg, int code, struct error *error)
{
    struct coord_write *write = arg;
    if (write_gave_up(write))
        return;
    write->has_asked_sight = true;
    if (code)
        op_next_or_end(&write->op, code, error);
    else
        op_goto(&write->op, write_access);
}

void write_access(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const struct insert_head *head = &write->head;
    if (write_gave_up(write))
        return;
    if (!op->coord->caps.sees_all_tables && !write->has_asked_sight && !write->replaying &&
        txn_has_new_rows(op->txn)) {
        account_grants_ask(op->coord->client, &op->coord->caps, sight_told, write);
        return;
    }
    if (write->verb == HEAD_DELETE) {
        if (access_delete(write->caller, write->write.target.database, write->write.target.table,
                          access_told, write))
            access_granted(write);
        return;
    }
    char *clauses =
        mem_strndup(write->query + head->target_end, head->source_begin - head->target_end);
    struct ch_params settings = access_settings(write);
    const struct access_insert insert = {
        .database = write->write.target.database,
        .table = write->write.target.table,
        .current_database = write->client_database,
        .clauses = clauses,
        .settings = settings.items,
        .n_settings = settings.n,
    };
    if (access_insert(write->caller, &insert, access_told, write))
        access_granted(write);
    ch_params_clear(&settings);
    free(clauses);
}
