/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes the audit tables of a prepared transaction: see audit.h.
 *
 * It runs beside the transaction's queue. Staged parts go only after the transaction has left Prepared,
 * so a preview is whole if the transaction is still Prepared once that is filled. Only then does it get
 * the name of an audit table.
 *
 * After a crash     recovery finds, and drops (scratch/scratch.h)
 *   before "name"   an inbox.
 *   after "name"    an audit table.
 */
#include "op/audit/audit_private.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "ch/ch_ask.h"
#include "op/txn/txn_writes.h"
#include "op/write/preview/carrier.h"
#include "op/write/preview/fill.h"
#include "proto/text.h"
#include "record/record_branch.h"
#include "scratch/audit_name.h"
#include "scratch/privacy.h"

#include <stdlib.h>
#include <string.h>

#define TURN_PAUSE_MS 50U

static op_step_run audit_look, audit_turn, audit_database, audit_load, audit_create, audit_fill,
    audit_clear, audit_rename;

static const struct op_step audit_steps[] = {
    /* read the record, and check its state and its user */
    {"look", audit_look, STEP_LEADS, FOR_AUDIT},
    /* wait for the caller's other audits, and list the targets */
    {"turn", audit_turn, STEP_LEADS, FOR_AUDIT},
    /* add the tables that their views have given no rows */
    {"views", audit_views, STEP_READS, FOR_AUDIT},
    /* check that the caller may read their own database */
    {"allow", audit_allow, STEP_READS, FOR_AUDIT},
    /* and that nobody gains by mutating a table there */
    {"mutators", audit_mutators, STEP_READS, FOR_AUDIT},
    /* leave out the targets on which they lack SELECT, */
    {"grants", audit_grants, STEP_READS, FOR_AUDIT},
    /* those that their profile filters, */
    {"filters", audit_filters, STEP_READS, FOR_AUDIT},
    /* and those with a row policy */
    {"policies", audit_policies, STEP_READS, FOR_AUDIT},
    /* check the names, and create and close the caller's database */
    {"database", audit_database, STEP_SENDS, FOR_AUDIT},
    /* for each target from here on: check that its parts still fit it */
    {"load", audit_load, STEP_LEADS | STEP_CACHED, FOR_AUDIT},
    /* make a sealed table like it */
    {"create", audit_create, STEP_CHANGES, FOR_AUDIT},
    /* fill that with them */
    {"fill", audit_fill, STEP_LEADS, FOR_AUDIT},
    /* drop the table of an earlier audit */
    {"clear", audit_clear, STEP_SENDS, FOR_AUDIT},
    /* RENAME the new one */
    {"name", audit_rename, STEP_SENDS, FOR_AUDIT},
};

OP_KIND(audit);

static const char *user_of(const struct coord *coord, const struct access_caller *caller)
{
    return caller->login ? caller->login : coord->config->clickhouse_user;
}

void coord_audit(struct coord *coord, struct access_caller *caller, const char *xid, coord_cb *done,
                 void *arg)
{
    struct audit *audit = mem_alloc(sizeof *audit);
    audit->caller = access_hold(caller);
    audit->database = inbox_database(coord->config->database, user_of(coord, caller));
    audit->done = done;
    audit->arg = arg;
    audit->op.xid = mem_strdup(xid);
    op_start(&audit->op, &audit_kind, coord, NULL, NULL);
}

/* Returns the transaction if it is still Prepared. Otherwise ends the audit, and returns NULL. */
static const struct txn *prepared_or_end(struct audit *audit)
{
    struct op *op = &audit->op;
    const struct txn *txn = audit_find_prepared(op->coord, op->xid, audit->record.created_ms);
    if (op->coord->stopping)
        op_fail(op, CHXA_E_NOT_READY, "the node is stopping");
    else if (txn == NULL)
        op_fail(op, CHXA_E_WRONG_STATE,
                "transaction %s was committed or rolled back during its audit", op->xid);
    else if (txn->newer)
        op_fail(op, CHXA_E_INVALID_RECORD, "%s", txn->newer);
    else
        return txn;
    return NULL;
}

/* Goes on or fails according to the code, unless the transaction has ended meanwhile. */
static void next_or_end(void *arg, int code, struct error *error)
{
    if (prepared_or_end(arg))
        op_next_or_end(arg, code, error);
}

static void answered(void *arg, const struct ch_answer *answer)
{
    next_or_end(arg, answer->code, answer->error);
}

/* ---- look, turn ---- */

/* True if the transaction is a branch, or has branches on other nodes. */
static bool spans_nodes(const struct chxa_record *record)
{
    json_t *branches = chxa_branches_elsewhere(record);
    bool spans = record->parent || json_array_size(branches);
    json_decref(branches);
    return spans;
}

/* Checks that the transaction is the caller's, is Prepared, and has all its rows at this node. */
static void record_read(void *arg, const struct coord_reply *reply)
{
    struct audit *audit = arg;
    struct op *op = &audit->op;
    const struct chxa_record *record = reply->record;
    if (reply->code) {
        op_end(op, error_copy(&op->error, reply->error));
        return;
    }
    chxa_record_copy(record, &audit->record);
    if (!access_owns(audit->caller, record->user))
        op_fail(op, CHXA_E_ACCESS_DENIED, TXN_OTHER_USER, op->xid, audit->caller->user);
    else if (record->state != CHXA_PREPARED)
        op_fail(op, CHXA_E_WRONG_STATE,
                "only a prepared transaction can be audited: transaction %s is %s", op->xid,
                chxa_state_name(record->state));
    else if (spans_nodes(record))
        op_fail(op, CHXA_E_TARGET_UNSUPPORTED,
                "transaction %s has rows on other nodes, and an audit cannot show those of other "
                "shards. Check the rows before you write them",
                op->xid);
    else if (strcmp(record->owner, op->coord->config->node) != 0)
        op_end(op, record_is_elsewhere(record, &op->error));
    else
        op_next(op);
}

static void audit_look(struct op *op)
{
    coord_get(op->coord, op->xid, record_read, op);
}

/* Waits until nothing else works on this user's audit tables, and then lists the targets. */
static void audit_turn(struct op *op)
{
    struct audit *audit = (struct audit *)op;
    const struct txn *txn = prepared_or_end(audit);
    if (txn == NULL)
        return;
    audit->auditor = auditor_take(op->coord, audit->database);
    if (audit->auditor == NULL) {
        op_retry(op, NULL, TURN_PAUSE_MS);
        return;
    }
    /* The tables of an earlier audit go in any case: the caller may have lost a grant since. */
    struct audit_table *table = NULL;
    TAILQ_FOREACH (table, &audit->auditor->tables, link)
        table->is_shown = table->is_shown && strcmp(table->xid, op->xid) != 0;
    audit_list_targets(audit, txn);
    op_next(op);
}

/* ---- database ---- */

/* Makes the first target from `at` on that is not left out the current one. False if there is none. */
static bool seek_target(struct audit *audit, size_t at)
{
    while (at < audit->n_targets && audit->targets[at].left_out)
        at++;
    audit->at = at;
    return at < audit->n_targets;
}

/* Refuses an audit table's name if it is too long, reserved, or taken by another transaction or target. */
static int check_name(const struct audit *audit, const struct audit_target *one,
                      struct error *error)
{
    const struct audit_table *taken = auditor_find(audit->auditor, one->name);
    size_t excess = audit_name_excess(audit->database, one->name);
    if (excess)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "the name of the audit table %s is too long for ClickHouse: use a "
                         "transaction id that is shorter by %zu",
                         one->name, excess);
    if (chxa_has_prefix(one->name, DRY_RUN_PREFIX))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "the name of an audit table cannot begin with " DRY_RUN_PREFIX
                         ": use another transaction id");
    if (taken && audit_table_is_needed(audit->op.coord, taken))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "the audit table %s belongs to transaction %s: end that one first",
                         one->name, taken->xid);
    for (const struct audit_target *other = audit->targets; other < one; other++)
        if (other->left_out == NULL && strcmp(other->name, one->name) == 0)
            return error_set(error, CHXA_E_INVALID_REQUEST,
                             "two tables would have the audit table %s: write them in separate "
                             "transactions",
                             one->name);
    return 0;
}

/* Sends the next statement that closes the caller's database. Each audit does, because the user may
 * have been created again. */
static void close_database(void *arg, const struct ch_answer *answer)
{
    struct audit *audit = arg;
    const struct coord *coord = audit->op.coord;
    const struct privacy privacy = {&audit->database, 1, ch_client_user(coord->client),
                                    .user = audit->caller->login};
    struct buf sql = {0};
    if (answer->code == 0 && !coord->stopping && scratch_pool_is_private(coord->pool) &&
        privacy_put_close(&privacy, audit->n_closing++, &sql))
        ch_run(coord->client, NULL, close_database, audit, "%b", &sql);
    else
        answered(audit, answer);
}

/* Checks the tables' names, and creates and closes the caller's database. Fails if the caller may see none of
 * the targets. */
static void audit_database(struct op *op)
{
    struct audit *audit = (struct audit *)op;
    const struct audit_target *first = audit->targets;
    int code = 0;
    for (size_t i = 0; code == 0 && i < audit->n_targets; i++)
        if (audit->targets[i].left_out == NULL)
            code = check_name(audit, &audit->targets[i], &op->error);
    if (code || audit->n_targets == 0) {
        op_end(op, code);
    } else if (!seek_target(audit, 0)) {
        op_fail(op, CHXA_E_ACCESS_DENIED, "cannot audit %s.%s: %s", first->target.database,
                first->target.table, first->left_out);
    } else {
        ch_run(op->coord->client, NULL, close_database, audit, "CREATE DATABASE IF NOT EXISTS %i",
               audit->database);
        op_sent(op);
    }
}

/* ---- load, create, fill ---- */

/* Checks that the staged parts still fit the table. A copy of a tiered one must be on their disk. */
static void target_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct audit *audit = arg;
    const struct chxa_target *target = &audit->targets[audit->at].target;
    const struct txn *txn = prepared_or_end(audit);
    if (txn == NULL)
        return;
    if (code == 0)
        code = txn_check_schema(txn, target, table, error);
    for (size_t i = txn->record.n_writes; code == 0 && i-- > 0;) {
        const struct chxa_write *entry = &txn->record.writes[i];
        if (entry->n_parts && target_equal(&entry->target, target)) {
            char *disk = mem_strdup(carrier_disk(table, &entry->target, entry->parts));
            free(table->hot_disk);
            table->hot_disk = disk;
        }
    }
    if (code == 0) {
        view_graph_release(audit->table);
        audit->table = view_graph_alone(table);
    }
    op_next_or_end(&audit->op, code, error);
}

static void audit_load(struct op *op)
{
    struct audit *audit = (struct audit *)op;
    const struct chxa_target *target = &audit->targets[audit->at].target;
    table_cache_load(op->coord->tables, &op->coord->caps, TABLE_KNOWN, target->database,
                     target->table, target->schema, target_loaded, audit);
}

static void created(void *arg, int code, struct error *error, struct scratch *scratch)
{
    ((struct audit *)arg)->preview = code ? nullptr : scratch;
    next_or_end(arg, code, error);
}

static void audit_create(struct op *op)
{
    static const struct inbox_columns all = {};
    struct audit *audit = (struct audit *)op;
    scratch_acquire_inbox(op->coord->pool, audit->table, user_of(op->coord, audit->caller), &all,
                          SCRATCH_PREVIEW, created, audit);
}

static void audit_fill(struct op *op)
{
    struct audit *audit = (struct audit *)op;
    const struct txn *txn = prepared_or_end(audit);
    if (txn == NULL)
        return;
    const struct fill_plan plan = {.record = &txn->record,
                                   .table = audit->table->tables,
                                   .preview = audit->preview,
                                   .is_staged_only = true};
    fill_start(op->coord, &plan, next_or_end, audit);
}

/* ---- clear, name ---- */

/* Gives the preview back to the pool, which drops it unless it was renamed. */
static void retire_preview(struct audit *audit)
{
    if (audit->preview)
        scratch_retire(audit->op.coord->pool, audit->preview, nullptr);
    audit->preview = nullptr;
}

/* Drops a table with the same name that an earlier audit may have left. */
static void audit_clear(struct op *op)
{
    struct audit *audit = (struct audit *)op;
    scratch_drop_in_use(op->coord->client, &op->coord->caps, audit->database,
                        audit->targets[audit->at].name, answered, audit);
    op_sent(op);
}

/* Goes on to the next target, or ends the audit. After a failure both names stay listed, so that they
 * are dropped. */
static void renamed(void *arg, const struct ch_answer *answer)
{
    struct audit *audit = arg;
    if (answer->code == 0)
        auditor_remove(audit->auditor, auditor_find(audit->auditor, audit->preview->name));
    retire_preview(audit);
    if (answer->code == 0 && seek_target(audit, audit->at + 1))
        op_goto(&audit->op, audit_load);
    else
        answered(audit, answer);
}

/* Both names are listed first, so that the table is dropped even if the answer is lost. */
static void audit_rename(struct op *op)
{
    struct audit *audit = (struct audit *)op;
    const char *name = audit->targets[audit->at].name;
    auditor_add(audit->auditor, audit->preview->name, &audit->record);
    auditor_add(audit->auditor, name, &audit->record);
    ch_run(op->coord->client, NULL, renamed, audit, "RENAME TABLE %t TO %t", audit->database,
           audit->preview->name, audit->database, name);
    op_sent(op);
}

/* ---- the reply ---- */

/* Keeps the tables that the audit has made, and returns the answer that lists them. */
static json_t *show_tables(const struct audit *audit)
{
    json_t *tables = mem_made(json_array());
    json_t *left_out = mem_made(json_array());
    for (size_t i = 0; i < audit->n_targets; i++) {
        const struct audit_target *one = &audit->targets[i];
        json_t *entry =
            json_pack("{s:s,s:s}", "database", one->target.database, "table", one->target.table);
        if (one->left_out) {
            json_object_set_new(entry, "reason", json_string(one->left_out));
        } else {
            auditor_find(audit->auditor, one->name)->is_shown = true;
            json_object_set_new(entry, "audit_database", json_string(audit->database));
            json_object_set_new(entry, "audit_table", json_string(one->name));
        }
        json_array_append_new(one->left_out ? left_out : tables, entry);
    }
    log_info("transaction audited", "xid=%s database=\"%s\" tables=%zu left_out=%zu", audit->op.xid,
             audit->database, json_array_size(tables), json_array_size(left_out));
    return mem_made(json_pack("{s:o,s:o}", "tables", tables, "left_out", left_out));
}

/* Replies with the audit's tables or its error, and lets the user's next audit start. */
static void audit_finished(struct op *op, int code)
{
    struct audit *audit = (struct audit *)op;
    /* The transaction is as it was, so no outcome is unknown, and nothing is blocked. */
    if (code == CHXA_E_CLICKHOUSE_UNKNOWN)
        code = op->error.code = CHXA_E_CLICKHOUSE_UNAVAILABLE;
    else if (code == CHXA_E_BLOCKED)
        code = op->error.code = CHXA_E_TARGET_UNSUPPORTED;
    const struct coord_reply reply = {
        .code = code,
        .error = &op->error,
        .record = code == CHXA_E_NOT_OWNER ? &audit->record : NULL,
        .audit = code ? NULL : show_tables(audit),
    };
    if (code && audit->record.xid) /* coord_get counts its own errors */
        metrics_error(code);
    retire_preview(audit);
    if (audit->auditor)
        auditor_leave(op->coord, audit->auditor);
    audit->done(audit->arg, &reply);
    json_decref(reply.audit);
}

static void audit_release(struct op *op)
{
    struct audit *audit = (struct audit *)op;
    for (size_t i = 0; i < audit->n_targets; i++) {
        struct audit_target *one = &audit->targets[i];
        chxa_target_clear(&one->target);
        free(one->name);
        free(one->left_out);
    }
    access_release(audit->caller);
    chxa_record_clear(&audit->record);
    json_decref(audit->sources);
    view_graph_release(audit->table);
    free(audit->targets);
    free(audit->database);
    free(audit);
}
