/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges the claims (op/txn/txn_claims.h) that have kept a transaction from its prepare or decision.
 * The *claimant* is the transaction that a claim names. If its rows still count, ours is refused.
 * Otherwise the next try replaces that version of the claim.
 *
 * A job may have thousands of claims, so we first ask about all that the claimant has in the table.
 * If none of it counts, as after a TRUNCATE, its other claims cost no query.
 *
 * It changes nothing outside the process, so a crash leaves an open transaction.
 */
#include "op/dedup/dedup.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "op/commit/commit_note.h"
#include "op/dedup/dedup_step.h"
#include "op/dedup/filled_tables.h"
#include "op/dedup/kept_rows.h"
#include "op/session/outcome.h"
#include "op/txn/txn_claims.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "record/record_overwrite.h"
#include "sql/sql.h"
#include "tables/table_window.h"

#include <stdlib.h>
#include <string.h>

/* How long to wait for a fetch or for another commit. These seldom take longer, and many clients
 * would not retry after an error. */
#define PAUSE_MS   100U
#define PAUSES_MAX 20U

#define THROUGH_SHARDS "the rows go through a Distributed table"

struct taken_claims {
    struct op op;
    struct txn *txn; /* its own operation waits for this one */
    json_t *claims;  /* from txn_claims_list; those that are not judged yet */
    json_t *gone;    /* {claimant_key: none of its rows counts}; NULL for a single claim */
    unsigned n_pauses;
    /* About the first of them */
    const char *xid;
    const json_t *claim;
    json_t *meta; /* of the stored one */
    int64_t version;
    char *claimant_key;          /* its claimant and table, and how the rows are compared */
    bool is_behind;              /* this replica has not read all of its log */
    struct chxa_record claimant; /* without its writes */
    const char *doubt;           /* why ours cannot simply be dropped; or NULL */
    bool has_several;            /* see has_several; ours is then never dropped */
    claims_judged_cb *done;
    void *arg;
};

static op_step_run read_claim, read_window, read_lag, judge_claimant;

static const struct op_step taken_claims_steps[] = {
    /* for each of the transaction's claims: read the stored one */
    {"claim", read_claim, STEP_READS, FOR_DEDUP},
    /* check that its table deduplicates */
    {"window", read_window, STEP_READS, FOR_DEDUP},
    /* a replica: ask whether it knows of all parts */
    {"lag", read_lag, STEP_READS, FOR_DEDUP},
    /* read the claimant; if it is committed, find out whether its rows still count */
    {"judge", judge_claimant, STEP_LEADS, FOR_DEDUP},
};

OP_KIND(taken_claims);

void taken_claims_judge(struct txn *txn, claims_judged_cb *done, void *arg)
{
    struct taken_claims *taken = mem_alloc(sizeof *taken);
    *taken = (struct taken_claims){.op.xid = mem_strdup(txn_xid(txn)),
                                   .txn = txn,
                                   .claims = txn_claims_list(&txn->record),
                                   .done = done,
                                   .arg = arg};
    if (json_object_size(taken->claims) > 1)
        taken->gone = mem_made(json_object());
    json_decref(txn->stale_claims);
    txn->stale_claims = mem_made(json_object());
    mem_replace(&txn->repeated, NULL);
    op_start(&taken->op, &taken_claims_kind, txn->coord, NULL, NULL);
}

/* ---- how a claim's turn ends ---- */

/* stale: its entry in txn->stale_claims, or NULL for none. */
static void next_claim(struct taken_claims *taken, json_t *stale)
{
    if (stale)
        json_object_set_new(taken->txn->stale_claims, taken->xid, stale);
    json_object_del(taken->claims, taken->xid);
    op_goto(&taken->op, read_claim);
}

static void replace_claim(struct taken_claims *taken)
{
    next_claim(taken, json_integer(taken->version));
}

static void replace_all(struct taken_claims *taken)
{
    json_object_set_new(taken->gone, taken->claimant_key, json_true());
    replace_claim(taken);
}

/* True while the question is about all of the claimant's rows in the table. */
static bool asks_all(const struct taken_claims *taken)
{
    return taken->gone && json_object_get(taken->gone, taken->claimant_key) == NULL;
}

/* Looks again after a pause. Returns false if it has waited long enough. */
[[nodiscard]] static bool pause_ends_step(struct taken_claims *taken)
{
    if (taken->n_pauses++ >= PAUSES_MAX)
        return false;
    op_retry(&taken->op, read_claim, PAUSE_MS);
    return true;
}

static void end_busy(struct taken_claims *taken, const char *cause)
{
    op_fail(&taken->op, CHXA_E_BUSY,
            "chxad cannot tell yet whether these rows repeat an INSERT: try again. %s", cause);
}

static void pause_or_end(struct taken_claims *taken, const char *cause)
{
    if (!pause_ends_step(taken))
        end_busy(taken, cause);
}

static void refuse(struct taken_claims *taken, const char *doubt)
{
    const struct chxa_target table = txn_claims_table(taken->claim);
    const char *write_id = member_text(taken->claim, "write_id");
    if (doubt == NULL && !taken->has_several)
        mem_replace(&taken->txn->repeated, taken->claimant.xid);
    op_fail(&taken->op, CHXA_E_TARGET_UNSUPPORTED,
            "this looks like a repeat of transaction %s, which is %s and has the same rows for "
            "%s.%s%s%s. %s%s. Nothing was stored. " REPEAT_ADVICE
            ", or give each run an id or name of its own. To add only new rows, leave out all that "
            "were stored before",
            taken->claimant.xid, chxa_state_name(taken->claimant.state), table.database,
            table.table, *write_id ? " as the write " : "", write_id,
            doubt ? "chxad cannot tell whether ClickHouse would drop all of them, because "
                  : "ClickHouse would drop them",
            doubt ? doubt : "");
}

/* ---- the claim and its table ---- */

/* True if the two INSERTs are only known to have one equal part, or the same text. */
static bool is_partial(const struct taken_claims *taken)
{
    return member_true(taken->claim, "is_part") || member_true(taken->meta, "is_part");
}

static const char *what_is_equal(const struct taken_claims *taken)
{
    return member_true(taken->claim, "has_token")
               ? "only their " INSERT_TOKEN " is known to be the same. New rows need a new one"
               : "only some rows or columns of the two INSERTs are the same";
}

/* True if the rows that views have made of the claimant's count too. */
static bool asks_views(const struct taken_claims *taken)
{
    return member_true(taken->claim, "views_too") &&
           (asks_all(taken) || !is_partial(taken) || member_true(taken->claim, "by_view"));
}

static enum dedup_likeness likeness_of(const struct taken_claims *taken)
{
    bool is_text = member_true(taken->claim, "is_text");
    if (strcmp(member_text(taken->claim, "content"), member_text(taken->meta, "content")) == 0)
        return LIKE_IN_ALL;
    if (is_partial(taken) && member_true(taken->claim, "has_token"))
        return LIKE_IN_NOTHING;
    if (member_true(taken->claim, "is_literal") ||
        (is_text && !member_true(taken->claim, "by_view")))
        return LIKE_BUT_DEFAULTS;
    return is_partial(taken) && !is_text ? LIKE_IN_ALL : LIKE_IN_NOTHING;
}

static void meta_read(struct taken_claims *taken)
{
    const struct chxa_target table = txn_claims_table(taken->claim);
    const char *xid = member_text(taken->meta, "xid");
    int64_t created_ms = member_number(taken->meta, "created_ms");
    struct buf key = {0};
    buf_printf(&key, "%s %lld %d %d ", xid, (long long)created_ms, (int)likeness_of(taken),
               member_true(taken->claim, "views_too"));
    sql_table(&key, table.database, table.table);
    free(taken->claimant_key);
    taken->claimant_key = buf_take(&key);
    if (strcmp(xid, taken->op.xid) == 0 && created_ms == taken->txn->record.created_ms)
        next_claim(taken, json_null()); /* an earlier try has made it */
    else if (member_true(taken->gone, taken->claimant_key))
        replace_claim(taken);
    else
        op_next(&taken->op);
}

static void claim_read(void *arg, const struct store_result *result)
{
    struct taken_claims *taken = arg;
    const struct chxa_record *record = result->record;
    if (result->code == CHXA_E_TXN_NOT_FOUND) {
        next_claim(taken, NULL);
    } else if (result->code) {
        end_busy(taken, coord_error_text(taken->op.coord, result->code));
    } else if (!chxa_record_is_claim(record) || record->state != CHXA_COMMITTED ||
               record->has_writes || record->meta == NULL) {
        next_claim(taken, json_null()); /* a client has chosen that id */
    } else {
        json_decref(taken->meta);
        taken->meta = json_loads(record->meta, 0, NULL);
        taken->version = result->version;
        meta_read(taken);
    }
}

static void read_claim(struct op *op)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    void *first = json_object_iter(taken->claims);
    if (first == NULL) {
        op_end(op, 0);
        return;
    }
    taken->xid = json_object_iter_key(first);
    taken->claim = json_object_iter_value(first);
    taken->is_behind = false;
    store_get(op->coord->store, taken->xid, claim_read, taken);
}

/* True if the two claims are known to have no partition in common. A shard's default can do that. */
static bool are_apart(const struct taken_claims *taken)
{
    json_t *ours = mem_made(json_object()), *theirs = mem_made(json_object());
    overwrite_ids_add(ours, member_text(taken->claim, "partitions"));
    overwrite_ids_add(theirs, member_text(taken->meta, "partitions"));
    size_t n_ours = json_object_size(ours), n_theirs = json_object_size(theirs);
    json_object_update_new(ours, theirs);
    bool are = n_ours && n_theirs && json_object_size(ours) == n_ours + n_theirs;
    json_decref(ours);
    return are;
}

/* This server's table stands for those of all shards. If it has none, they may deduplicate. */
static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct taken_claims *taken = arg;
    bool on_shards = member_true(taken->claim, "on_shards");
    bool is_last =
        !code && window->engine &&
        !(on_shards && table_window_passes_on(window, member_true(taken->claim, "views_too")));
    if (code)
        end_busy(taken, error_message(error));
    else if (is_last && (window->blocks == 0 || (on_shards && !window->n_views &&
                                                 strstr(window->engine, "ReplacingMergeTree"))))
        replace_all(taken);
    else if (is_last && on_shards && are_apart(taken))
        replace_claim(taken);
    else
        op_goto(&taken->op, *window->path && !on_shards ? read_lag : judge_claimant);
}

static void read_window(struct op *op)
{
    const struct chxa_target table = txn_claims_table(((struct taken_claims *)op)->claim);
    table_window_load(op->coord->client, &op->coord->caps, table.database, table.table, NULL, 0,
                      window_read, op);
}

static void lag_read(void *arg, const struct ch_answer *answer)
{
    struct taken_claims *taken = arg;
    if (answer->code) {
        end_busy(taken, error_message(answer->error));
        return;
    }
    taken->is_behind = ch_number(answer->rows, 0, 0) != 0;
    op_next(&taken->op);
}

static void read_lag(struct op *op)
{
    const struct chxa_target table = txn_claims_table(((struct taken_claims *)op)->claim);
    ch_select_tables(op->coord->client, CH_ROW("n"), lag_read, op,
                     "SELECT countIf(inserts_in_queue > 0 OR log_max_index >= greatest(log_pointer,"
                     " 1)) FROM system.replicas WHERE database = %q AND table = %q",
                     table.database, table.table);
}

/* ---- the claimant ---- */

/* True if the claimant's rows went to another replica, or may have. */
static bool is_foreign(const struct taken_claims *taken)
{
    const struct chxa_target ours = txn_claims_table(taken->claim),
                             theirs = txn_claims_table(taken->meta);
    return strcmp(taken->claimant.owner, taken->op.coord->config->node) != 0 ||
           taken->claimant.picked || !target_equal(&ours, &theirs);
}

static void ask_about_own(struct taken_claims *taken)
{
    json_object_set_new(taken->gone, taken->claimant_key, json_false());
    op_goto(&taken->op, judge_claimant);
}

static void all_judged(void *arg, int code, struct error *error, enum dedup_verdict verdict,
                       bool is_unpartitioned, bool has_window)
{
    struct taken_claims *taken = arg;
    (void)is_unpartitioned, (void)has_window;
    if (code)
        end_busy(taken, error_message(error));
    else if (verdict == DEDUP_STORES && !(taken->is_behind && is_foreign(taken)))
        replace_all(taken);
    else
        ask_about_own(taken);
}

static void table_judged(void *arg, int code, struct error *error, enum dedup_verdict verdict,
                         bool is_unpartitioned, bool has_window)
{
    struct taken_claims *taken = arg;
    (void)is_unpartitioned, (void)has_window;
    bool may_lag = taken->is_behind && is_foreign(taken);
    if (code)
        end_busy(taken, error_message(error));
    else if (verdict == DEDUP_DROPS)
        refuse(taken, taken->doubt);
    else if (verdict == DEDUP_LAGS || (verdict == DEDUP_STORES && may_lag))
        pause_or_end(taken, "This replica may not have its rows yet");
    else if (verdict == DEDUP_STORES)
        replace_claim(taken);
    else if (!may_lag || !pause_ends_step(taken))
        refuse(taken, "only some of the earlier rows may be left in the table, in its views or in "
                      "its deduplication window");
}

/* We cannot see the windows of shards, so the earlier rows count until all of them are gone. */
static void shards_judged(void *arg, int code, struct error *error, enum kept_rows_verdict verdict)
{
    struct taken_claims *taken = arg;
    if (code)
        end_busy(taken, error_message(error));
    else if (verdict == KEPT_NONE && asks_all(taken))
        replace_all(taken);
    else if (verdict == KEPT_NONE)
        replace_claim(taken);
    else if (asks_all(taken))
        ask_about_own(taken);
    else if (is_partial(taken))
        refuse(taken, what_is_equal(taken));
    else if (verdict == KEPT_ALL && chxa_has_prefix(taken->op.xid, INSERT_XID_PREFIX))
        refuse(taken, THROUGH_SHARDS ". If this is a retry, the first attempt has succeeded");
    else
        refuse(taken, THROUGH_SHARDS);
}

/* True if a view has made rows in our transaction, but none in that one. */
static bool has_new_view(const struct chxa_record *ours, const struct chxa_record *theirs)
{
    json_t *fired = json_object();
    bool has_new = false;
    for (size_t i = 0; i < theirs->n_writes; i++)
        if (theirs->writes[i].view)
            json_object_set_new(fired, theirs->writes[i].view, json_true());
    for (size_t i = 0; i < ours->n_writes; i++)
        has_new |= ours->writes[i].view && !json_object_get(fired, ours->writes[i].view);
    json_decref(fired);
    return has_new;
}

/* True if the claimant has several INSERTs into the table. Its note has only the last block of each
 * partition, so we cannot tell when the others leave the window. */
static bool has_several(const struct taken_claims *taken, const struct chxa_record *record)
{
    const struct chxa_target table = txn_claims_table(taken->meta);
    const char *first = NULL;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (!target_equal(&write->target, &table))
            continue;
        if (first && strcmp(first, write->write_id) != 0)
            return true;
        first = write->write_id;
    }
    return false;
}

static const char *doubt_about(const struct taken_claims *taken, const struct chxa_record *record)
{
    struct error incomplete = {0};
    int code = outcome_check(record, &incomplete);
    error_clear(&incomplete);
    if (code)
        return "its tables may lack some of what it wrote. Run chxa show for it first";
    if (!taken->op.coord->caps.has_uuid)
        return "this version shows no hashes of its parts";
    if (is_partial(taken))
        return what_is_equal(taken);
    if (strcmp(member_text(taken->claim, "sent"), member_text(taken->meta, "sent")) != 0)
        return "they were sent in another order or format, with other columns or settings, or "
               "come from another query";
    if (!member_true(taken->claim, "is_sure"))
        return "only a view's table may drop them, or they may be made of other values";
    return member_true(taken->claim, "views_too") && has_new_view(&taken->txn->record, record)
               ? "it gives the table the same rows, but its views other ones"
               : NULL;
}

/* Gives a commit's note the block numbers that dedup_judge wants. Returns its parts by table. */
static json_t *add_blocks(json_t *note)
{
    json_t *tables = json_object(), *noted, *part;
    const char *key;
    json_object_foreach (note, key, noted) {
        json_t *blocks = json_object(), *parts = json_object_get(noted, "parts");
        size_t i = 0;
        bool has_all = parts != NULL;
        json_array_foreach (parts, i, part) {
            json_t *block = json_array_get(part, 2);
            has_all &= json_is_integer(block);
            if (has_all && json_integer_value(block) >= member_number(blocks, member_at(part, 0)))
                json_object_set(blocks, member_at(part, 0), block);
        }
        if (has_all)
            json_object_set(noted, "blocks", blocks);
        if (*member_text(noted, "identity") == '\0') /* the table has no UUID */
            json_object_del(noted, "identity");
        json_object_set(tables, key, parts);
        json_decref(blocks);
    }
    return tables;
}

/* Returns the stored claim, or while asks_all only its table. */
static json_t *what_is_asked(const struct taken_claims *taken)
{
    const struct chxa_target theirs = txn_claims_table(taken->meta);
    if (!asks_all(taken))
        return json_incref(taken->meta);
    return json_pack("{s:s, s:s}", "database", theirs.database, "table", theirs.table);
}

/* Returns those of a stored claim, with commas, malloc'd; "" if it does not say. */
static char *partitions_of(const json_t *meta)
{
    const json_t *parts = json_object_get(meta, "parts");
    json_t *ids = mem_made(json_object());
    overwrite_ids_add(ids, member_text(meta, "partitions"));
    for (size_t i = 0; i < json_array_size(parts); i++)
        overwrite_ids_add(ids, member_at(json_array_get(parts, i), 0));
    char *text = overwrite_ids_text(ids);
    json_decref(ids);
    return text;
}

/* On shards, only a claim with partitions is sure to have the name of the table that stores its rows. */
static void judge_shards(struct taken_claims *taken, const struct chxa_record *record)
{
    json_t *about = what_is_asked(taken), *note = commit_note_read(record), *only = NULL;
    struct chxa_record own =
        txn_claims_narrow(record, about, member_true(taken->claim, "views_too"));
    char *partitions = partitions_of(about);
    bool has_same_data =
        !member_true(taken->claim, "has_token") && !member_true(taken->claim, "is_text");
    if (!asks_all(taken) && (*partitions || !member_true(about, "on_shards")))
        only =
            json_pack("{s:s, s:s, s:b, s:b}", "table", member_text(about, "table"), "partitions",
                      partitions, "with_views", asks_views(taken), "has_same_data", has_same_data);
    const struct kept_rows_question question = {
        .record = &own, .note = note, .repeat = taken->op.xid, .only = only};
    kept_rows_judge(taken->op.coord, &question, shards_judged, taken);
    free(partitions);
    json_decref(only);
    json_decref(about);
    json_decref(note);
    free(own.writes);
}

static void judge_table(struct taken_claims *taken, const struct chxa_record *record)
{
    const struct chxa_target table = txn_claims_table(taken->claim),
                             theirs = txn_claims_table(taken->meta);
    bool is_all = asks_all(taken), views_too = asks_views(taken);
    json_t *about = what_is_asked(taken);
    struct chxa_record own = txn_claims_narrow(record, about, views_too);
    json_t *note = commit_note_read(record), *parts = add_blocks(note);
    json_t *listed = json_object_get(about, "parts");
    char *key = filled_tables_key(&(struct chxa_write){.target = theirs});
    if (listed && record->created_ms == member_number(taken->meta, "created_ms"))
        json_object_set(parts, key, listed);
    const struct dedup_question question = {
        .record = &own,
        .note = note,
        .scope = views_too ? DEDUP_VIEWS_TOO : DEDUP_TABLE,
        .parts = taken->op.coord->caps.has_uuid ? parts : NULL,
        .repeat = taken->op.xid,
        .database = table.database,
        .table = table.table,
        .write_id = is_all ? NULL : json_string_value(json_object_get(taken->claim, "write_id")),
        .partition = member_true(about, "is_part") && !member_true(about, "is_text")
                         ? json_string_value(json_object_get(about, "partitions"))
                         : NULL,
        .likeness = likeness_of(taken)};
    taken->doubt = doubt_about(taken, record);
    taken->has_several = has_several(taken, record);
    dedup_judge(taken->op.coord, &question, is_all ? all_judged : table_judged, taken);
    free(key);
    json_decref(about);
    json_decref(parts);
    json_decref(note);
    free(own.writes);
}

static void wait_for_claimant(struct taken_claims *taken)
{
    char *cause = mem_printf("Its transaction %s has not ended", taken->claimant.xid);
    pause_or_end(taken, cause);
    free(cause);
}

static void claimant_read(void *arg, const struct coord_reply *reply)
{
    struct taken_claims *taken = arg;
    const struct chxa_record *record = reply->record;
    if (reply->code && reply->code != CHXA_E_TXN_NOT_FOUND) {
        end_busy(taken, error_message(reply->error));
        return;
    }
    /* A transaction outlasts its claims, so one that is gone was forgotten on purpose. */
    bool is_gone = reply->code || (strcmp(record->xid, member_text(taken->meta, "xid")) == 0 &&
                                   record->created_ms != member_number(taken->meta, "created_ms"));
    if (is_gone || record->state == CHXA_ABORTING || record->state == CHXA_ABORTED ||
        (record->heuristic == CHXA_HEURISTIC_ROLLED_BACK && !record->converted_to)) {
        replace_all(taken);
        return;
    }
    chxa_record_clear(&taken->claimant);
    chxa_record_copy(record, &taken->claimant);
    if (record->converted_to) { /* that transaction has other writes */
        json_object_del(taken->meta, "write_id");
        if (!member_true(taken->meta, "is_part"))
            json_object_del(taken->meta, "partitions");
    }
    if (record->state == CHXA_PREPARED)
        refuse(taken, "that transaction has not ended. If its job has failed, end it with chxa "
                      "commit or chxa rollback");
    else if (record->state != CHXA_COMMITTED)
        wait_for_claimant(taken);
    else if (member_true(taken->claim, "on_shards") || member_true(taken->meta, "on_shards"))
        judge_shards(taken, record);
    else if (record->converted_to)
        coord_get(taken->op.coord, record->converted_to, claimant_read, taken);
    else
        judge_table(taken, record);
}

static void judge_claimant(struct op *op)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    const char *xid = member_text(taken->meta, "xid");
    if (chxa_xid_valid(xid) && strcmp(xid, op->xid) != 0)
        coord_get(op->coord, xid, claimant_read, taken);
    else
        replace_claim(taken);
}

static void taken_claims_finished(struct op *op, int code)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    taken->done(taken->arg, code, &op->error);
}

static void taken_claims_release(struct op *op)
{
    struct taken_claims *taken = (struct taken_claims *)op;
    json_decref(taken->claims);
    json_decref(taken->gone);
    free(taken->claimant_key);
    json_decref(taken->meta);
    chxa_record_clear(&taken->claimant);
    free(taken);
}
