/* SPDX-License-Identifier: Apache-2.0
 *
 * See retried_batch.h. The functions stand in the reverse order of their calls.
 */
#include "op/dedup/retried_batch.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/dedup/dedup_state.h"
#include "op/dedup/part_claims.h"
#include "op/dedup/partial_repeat.h"
#include "op/dedup/reused_id.h"
#include "op/dedup/rows_left.h"
#include "op/session/outcome.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "scratch/outbox.h"
#include "tables/table_window.h"

#include <stdlib.h>
#include <string.h>

/* Many clients do not retry, and a fetch or another node's commit seldom takes longer. */
#define PAUSE_MS   100U
#define PAUSES_MAX 20U

struct once {
    TAILQ_ENTRY(once) link; /* once it has the name of its claim */
    struct coord *coord;
    struct access_caller *caller;
    struct chxa_record own, committed; /* without their writes; the second has the rows */
    char *database, *table;            /* the first that has got rows */
    bool is_by_view;                   /* that table has them from a view */
    struct chxa_totals totals;
    struct hash *rows;
    char sent[HASH_HEX_BYTES + 1]; /* of the statement and its data */
    json_int_t viewed;             /* the rows of its views */
    bool selects;
    enum dedup_scope scope, needed_scope;
    char *claim;
    json_t *earlier;   /* the meta of the claim that it has found */
    json_t *parts;     /* dedup_list_parts */
    json_t *fired;     /* the views that have made rows, as keys */
    const char *doubt; /* why an equal batch cannot be dropped; or NULL */
    bool is_sharded;   /* then the table is that of this node's shard, or NULL */
    bool is_alone;     /* its success promises no more than the rows of that table */
    struct chxa_target
        router;        /* the names of its Distributed table, if that fills `table` itself */
    uint64_t own_rows; /* of that share */
    bool is_repeat;
    enum partial_repeat overlap;
    struct error unanswered; /* why that is not known */
    char *token;             /* or NULL. With one, only the overlap counts: there is no claim */
    bool is_async;
    json_t *views; /* [database, table] of those here that views fill, and that are not read yet */
    bool has_window, view_has_window; /* the first table has; one of those has, and may use it */
    uv_timer_t pause;
    unsigned n_pauses;
    coord_cb *done;
    void *arg;
};

static coord_cb claim_read, dropped;
static void find_overlap(struct once *once);

static const char *user_of(const struct chxa_record *record)
{
    return record->user ? record->user : "";
}

static void finish(struct once *once, const char *xid, enum txn_event event, const char *meta,
                   coord_cb *done)
{
    coord_finish(once->coord, once->caller, xid, event, NULL, meta,
                 once->coord->config->wait_ms_default, done, once);
}

/* Equal batches take turns. */
static struct once *first_of(const struct coord *coord, const char *claim)
{
    struct once *once;
    TAILQ_FOREACH (once, &coord->dedup->batches, link)
        if (strcmp(once->claim, claim) == 0)
            break;
    return once;
}

/* ---- the end ---- */

static void pause_closed(uv_handle_t *pause)
{
    free(pause->data);
}

static void once_end(void *arg, const struct coord_reply *reply)
{
    struct once *once = arg;
    once->done(once->arg, reply);
    if (once->claim) {
        TAILQ_REMOVE(&once->coord->dedup->batches, once, link);
        struct once *next = first_of(once->coord, once->claim);
        if (next)
            coord_get(next->coord, next->claim, claim_read, next);
    }
    chxa_record_clear(&once->own);
    chxa_record_clear(&once->committed);
    hash_free(once->rows);
    json_decref(once->earlier);
    json_decref(once->parts);
    json_decref(once->views);
    json_decref(once->fired);
    free(once->database);
    free(once->table);
    chxa_target_clear(&once->router);
    free(once->claim);
    free(once->token);
    error_clear(&once->unanswered);
    uv_close((uv_handle_t *)&once->pause, pause_closed);
}

static void look_again(uv_timer_t *pause)
{
    struct once *once = pause->data;
    json_decref(once->earlier);
    once->earlier = NULL;
    once->overlap = REPEAT_NONE;
    error_clear(&once->unanswered);
    if (once->claim)
        coord_get(once->coord, once->claim, claim_read, once);
    else
        find_overlap(once);
}

/* False if it has waited long enough. */
static bool has_paused(struct once *once)
{
    if (once->n_pauses++ >= PAUSES_MAX)
        return false;
    uv_timer_start(&once->pause, look_again, PAUSE_MS, 0);
    return true;
}

/* Its own transaction is still open. */
static void once_fail(struct once *once, int code, const char *cause)
{
    struct error error = {0};
    bool may_pass = code == CHXA_E_BUSY || code == CHXA_E_NOT_OWNER || code == CHXA_E_WRONG_STATE;
    if (may_pass && (once->claim || once->unanswered.code) && has_paused(once))
        return;
    error_set(&error, CHXA_E_BUSY,
              "chxad cannot tell yet whether these rows repeat an INSERT: try again. %s", cause);
    once_end(once,
             &(struct coord_reply){.code = error.code, .error = &error, .record = &once->own});
    error_clear(&error);
}

static void once_refuse(struct once *once, const char *cause)
{
    struct error error = {0};
    char *earlier = once->overlap != REPEAT_NONE
                        ? mem_strdup(once->overlap == REPEAT_ITSELF ? "itself" : "an earlier one")
                        : mem_printf("transaction %s, which was committed", once->committed.xid);
    error_set(&error, CHXA_E_TARGET_UNSUPPORTED,
              "this INSERT looks like a repeat of %s. chxad cannot "
              "tell whether ClickHouse would drop all of it, because %s. Nothing was inserted. To "
              "store the rows again, set insert_deduplicate = 0, or deduplicate_insert = 'disable' "
              "if ClickHouse has that setting",
              earlier, cause);
    free(earlier);
    once_end(once,
             &(struct coord_reply){.code = error.code, .error = &error, .record = &once->own});
    error_clear(&error);
}

static bool has_failed(struct once *once, const struct coord_reply *reply)
{
    if (reply->code || reply->pending)
        once_fail(once, reply->code,
                  reply->code ? error_message(reply->error) : "That INSERT has not ended");
    return reply->code || reply->pending;
}

/* The table has the rows. If the last request has failed, its transaction times out. */
static void succeed(void *arg, const struct coord_reply *last)
{
    struct once *once = arg;
    (void)last;
    once_end(once, &(struct coord_reply){.record = &once->committed, .replay = once->is_repeat});
}

/* ---- a new batch ---- */

static char *claim_meta(const struct once *once, json_t *note)
{
    json_t *meta =
        json_pack("{s:s, s:I, s:s, s:I, s:O, s:O, s:O*}", "xid", once->own.xid, "created_ms",
                  (json_int_t)once->own.created_ms, "sent", once->sent, "viewed", once->viewed,
                  "fired", once->fired, "parts", once->parts, "note", note);
    char *text = mem_made(json_dumps(meta, JSON_COMPACT));
    json_decref(meta);
    return text;
}

static void noted(void *arg, int code, struct error *error, json_t *note)
{
    struct once *once = arg;
    (void)error;
    char *meta = claim_meta(once, code ? NULL : note);
    finish(once, once->claim, TXN_COMMIT, meta, succeed);
    free(meta);
}

static void ignored(void *arg, const struct coord_reply *reply)
{
    (void)arg, (void)reply;
}

static void committed(void *arg, const struct coord_reply *reply)
{
    struct once *once = arg;
    if (reply->code || reply->pending) {
        coord_finish(once->coord, once->caller, once->claim, TXN_COMMIT, NULL, NULL,
                     once->coord->config->wait_ms_default, ignored, NULL);
        once_end(once, reply);
        return;
    }
    chxa_record_clear(&once->committed);
    chxa_record_copy(reply->record, &once->committed);
    dedup_note(once->coord, reply->record, noted, once);
}

static void commit(struct coord *coord, struct access_caller *caller, const char *xid,
                   coord_cb *done, void *arg)
{
    coord_commit_quorum(coord, caller, xid, 0, 1, NULL, NULL, coord->config->wait_ms_default, done,
                        arg);
}

/* The direct INSERT has no transaction, so the answer is made of the repeat's own. */
static void drop_as_directly(struct once *once)
{
    chxa_record_clear(&once->committed);
    chxa_record_copy(&once->own, &once->committed);
    once->committed.total_rows = once->totals.rows;
    once->committed.total_bytes = once->totals.bytes;
    once->is_repeat = true;
    finish(once, once->own.xid, TXN_ROLLBACK, NULL, dropped);
}

/* Its claim stays, and names a transaction that was not committed. */
static void store_nothing(void *arg, const struct coord_reply *claim_ended)
{
    struct once *once = arg;
    (void)claim_ended;
    if (once->unanswered.code)
        once_fail(once, once->unanswered.code, error_message(&once->unanswered));
    else if (once->overlap == REPEAT_ALL && once->is_alone)
        drop_as_directly(once);
    else if (once->overlap == REPEAT_ALL)
        once_refuse(once, "a table has its rows from a direct INSERT, but its views, other shards "
                          "or other replicas may not");
    else if (once->overlap == REPEAT_SOME)
        once_refuse(once, once->token ? "a direct INSERT had its token, but the table may not have "
                                        "all of its rows"
                                      : "the table has some of its rows from a direct INSERT");
    else if (once->token)
        once_refuse(once, "its token has reached this table or its views before, under another "
                          "table's name or through another node");
    else if (once->overlap == REPEAT_ITSELF)
        once_refuse(once, "its rows make several equal parts, of which ClickHouse keeps one");
    else
        once_refuse(once, "the table has an equal part from another batch, another user or a "
                          "direct INSERT");
}

static void overlap_found(void *arg, int code, const struct error *error, enum partial_repeat found)
{
    struct once *once = arg;
    once->overlap = found;
    if (code)
        error_set(&once->unanswered, code, "%s", error_message(error));
    if (code == 0 && found == REPEAT_NONE)
        commit(once->coord, once->caller, once->own.xid, once->claim ? committed : once_end, once);
    else if (once->claim)
        finish(once, once->claim, TXN_COMMIT, NULL, store_nothing);
    else
        store_nothing(once, NULL);
}

static void find_overlap(struct once *once)
{
    const struct partial_repeat_question question = {once->own.xid, once->token, once->is_async,
                                                     once->scope == DEDUP_VIEWS_TOO,
                                                     *once->sent ? once->sent : NULL};
    partial_repeat_find(once->coord, &question, overlap_found, once);
}

static void claimed(void *arg, const struct coord_reply *reply)
{
    struct once *once = arg;
    if (has_failed(once, reply))
        return;
    if (strcmp(reply->record->owner, once->coord->config->node) != 0)
        once_fail(once, CHXA_E_BUSY, "Another node is storing equal rows");
    else
        find_overlap(once);
}

/* It comes before the claims of its parts, so the repeat after a crash rolls their claimant back. */
static void claim(struct once *once)
{
    char *meta = claim_meta(once, NULL);
    const struct coord_begin params = {.caller = once->caller, .meta = meta, .options.copies = 1};
    coord_begin(once->coord, once->claim, &params, claimed, once);
    free(meta);
}

static void claim_forgotten(void *arg, const struct coord_reply *reply)
{
    if (reply->code == CHXA_E_TXN_NOT_FOUND || !has_failed(arg, reply))
        claim(arg);
}

static void claim_anew(struct once *once)
{
    coord_forget(once->coord, once->caller, once->claim, claim_forgotten, once);
}

/* ---- a batch that was claimed before ---- */

static void dropped(void *arg, const struct coord_reply *reply)
{
    struct once *once = arg;
    (void)reply;
    log_info("a repeated INSERT is not stored again", "xid=%s earlier=%s", once->own.xid,
             once->overlap == REPEAT_ALL ? "direct" : once->committed.xid);
    coord_forget(once->coord, once->caller, once->own.xid, succeed, once);
}

/* An engine that sums or replaces can make equal parts of different batches, but views get each row.
 * Their rows alone do not tell, because a view may have now(). */
static bool is_new_to_views(const struct once *once)
{
    const char *sent = json_string_value(json_object_get(once->earlier, "sent"));
    return sent && (once->selects || strcmp(sent, once->sent) != 0) &&
           json_integer_value(json_object_get(once->earlier, "viewed")) != once->viewed;
}

/* Views that deduplicate by themselves would take the repeat if they have missed the first try. */
static bool has_new_view(const struct once *once)
{
    const json_t *earlier = json_object_get(once->earlier, "fired");
    const char *view;
    json_t *unused;
    json_object_foreach (once->fired, view, unused)
        if (once->scope == DEDUP_VIEWS_TOO && json_object_get(earlier, view) == NULL)
            return true;
    return false;
}

static void judged(void *arg, int code, struct error *error, enum dedup_verdict verdict,
                   bool is_unpartitioned, bool has_window)
{
    struct once *once = arg;
    (void)is_unpartitioned, (void)has_window;
    once->is_repeat = verdict == DEDUP_DROPS;
    /* A replica that has yet to read its log has no tasks, and so does not seem to lag. */
    bool is_foreign = strcmp(once->committed.owner, once->coord->config->node) != 0;
    if (code == 0 && verdict == DEDUP_UNKNOWN && is_foreign && has_paused(once))
        return;
    if (code)
        once_fail(once, code, error_message(error));
    else if (verdict == DEDUP_LAGS)
        once_fail(once, CHXA_E_BUSY, "This replica may not have its rows yet");
    else if (verdict == DEDUP_UNKNOWN)
        once_refuse(once, "only some of the earlier rows may be left in the table, or in its "
                          "deduplication window");
    else if (once->is_repeat && once->doubt)
        once_refuse(once, once->doubt);
    else if (once->is_repeat && (is_new_to_views(once) || has_new_view(once)))
        once_refuse(once, "it gives the table the same rows, but its views other ones");
    else if (once->is_repeat)
        finish(once, once->own.xid, TXN_ROLLBACK, NULL, dropped);
    else
        claim_anew(once);
}

static void own_rows_found(void *arg, int code, struct error *error, enum rows_left left)
{
    struct once *once = arg;
    if (code)
        once_fail(once, code, error_message(error));
    else if (left == LEFT_NONE)
        claim_anew(once);
    else
        once_refuse(once, once->doubt);
}

/* True if the first try of an equal batch has given our shard some of its present rows. With rand(),
 * the chance against that must be below exp(-64): less than that of two equal hashes. */
static bool meets_first_try(const struct once *once, const char *key)
{
    double rows = (double)once->own_rows;
    return outbox_key_is_steady(key) ||
           (strcmp(key, "rand()") == 0 && rows * rows >= 64 * (double)once->totals.rows);
}

/* An equal statement may make other rows, as a SELECT does. Our own shard can tell. */
static void router_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct once *once = arg;
    if (code == 0 && table->route && meets_first_try(once, table->route->key))
        rows_left_find(once->coord, once->own.xid, once->database, once->table, own_rows_found,
                       once);
    else
        own_rows_found(once, code, error, LEFT_SOME);
}

/* We see no window of another shard, so only the end of all its rows frees an equal batch. */
static void shards_judged(void *arg, int code, struct error *error, enum reused_id_verdict verdict)
{
    struct once *once = arg;
    if (code)
        once_fail(once, code, error_message(error));
    else if (verdict == REUSED_NEW)
        claim_anew(once);
    else if (verdict == REUSED_SPLIT && once->view_has_window && !once->selects)
        once_refuse(once, "its views' tables may still have the earlier rows");
    else if (once->router.table)
        table_cache_load(once->coord->tables, &once->coord->caps, TABLE_KNOWN,
                         once->router.database, once->router.table, NULL, router_loaded, once);
    else
        once_refuse(once, once->doubt);
}

static void judge_shards(struct once *once, const struct chxa_record *earlier)
{
    const struct reused_id_question question = {
        .record = earlier,
        .note = earlier->meta ? NULL : json_object_get(once->earlier, "note"),
        .repeat = once->own.xid};
    reused_id_judge(once->coord, &question, shards_judged, once);
}

static bool is_earlier(const struct once *once, const struct chxa_record *record)
{
    return record->created_ms == json_integer_value(json_object_get(once->earlier, "created_ms")) &&
           strcmp(record->xid, once->own.xid) != 0;
}

static void earlier_read(void *arg, const struct coord_reply *reply)
{
    struct once *once = arg;
    const struct chxa_record *record = reply->record;
    struct error error = {0};
    if (reply->code != CHXA_E_TXN_NOT_FOUND && has_failed(once, reply))
        return;
    if (reply->code || !is_earlier(once, record) ||
        record->heuristic == CHXA_HEURISTIC_ROLLED_BACK || record->state == CHXA_ABORTING ||
        record->state == CHXA_ABORTED) {
        claim_anew(once);
    } else if (outcome_check(record, &error)) {
        once_end(once,
                 &(struct coord_reply){.code = error.code, .error = &error, .record = &once->own});
        error_clear(&error);
    } else if (record->state != CHXA_COMMITTED) {
        finish(once, record->xid, record->state == CHXA_INITIALIZED ? TXN_ROLLBACK : TXN_COMMIT,
               NULL, earlier_read);
    } else {
        const struct dedup_question question = {.record = record,
                                                .note = json_object_get(once->earlier, "note"),
                                                .scope = once->scope,
                                                .repeat = once->own.xid,
                                                .database = once->database,
                                                .table = once->table,
                                                .parts = json_object_get(once->earlier, "parts")};
        chxa_record_clear(&once->committed);
        chxa_record_copy(record, &once->committed);
        if (once->is_sharded)
            judge_shards(once, record);
        else
            dedup_judge(once->coord, &question, judged, once);
    }
}

static void claim_read(void *arg, const struct coord_reply *reply)
{
    struct once *once = arg;
    const struct chxa_record *record = reply->record;
    if (reply->code == CHXA_E_TXN_NOT_FOUND) {
        claim(once);
        return;
    }
    if (has_failed(once, reply))
        return;
    if (strcmp(user_of(record), user_of(&once->own)) != 0) { /* it is a forgery */
        commit(once->coord, once->caller, once->own.xid, once_end, once);
        return;
    }
    if (record->state == CHXA_INITIALIZED &&
        strcmp(record->owner, once->coord->config->node) == 0) {
        finish(once, once->claim, TXN_COMMIT, NULL, claim_read); /* a crash has left it open */
        return;
    }
    once->earlier = record->meta ? json_loads(record->meta, 0, NULL) : NULL;
    const char *xid = json_string_value(json_object_get(once->earlier, "xid"));
    if (xid && chxa_xid_valid(xid))
        coord_get(once->coord, xid, earlier_read, once);
    else
        claim_anew(once);
}

/* ---- whether the table deduplicates ---- */

static void find_claim(struct once *once)
{
    char digest[HASH_HEX_BYTES + 1];
    hash_final(once->rows, digest);
    once->rows = NULL;
    once->claim = mem_printf("rows:%s", digest);
    TAILQ_INSERT_TAIL(&once->coord->dedup->batches, once, link);
    if (first_of(once->coord, once->claim) == once)
        coord_get(once->coord, once->claim, claim_read, once);
}

static table_window_cb view_window_read;

/* The table of a view may drop a repeat that the first table stores. */
static void read_views(struct once *once)
{
    struct coord *coord = once->coord;
    const json_t *view = json_array_get(once->views, 0);
    if (view && once->scope == DEDUP_VIEWS_TOO && !once->view_has_window &&
        (once->is_sharded || !once->has_window))
        table_window_load(coord->client, &coord->caps, member_at(view, 0), member_at(view, 1), NULL,
                          0, view_window_read, once);
    else if (once->has_window || once->view_has_window)
        find_claim(once);
    else if (once->is_sharded)
        find_overlap(once);
    else
        commit(coord, once->caller, once->own.xid, once_end, once);
}

static void view_window_read(void *arg, int code, struct error *error,
                             const struct table_window *window)
{
    struct once *once = arg;
    if (code) {
        once_fail(once, code, error_message(error));
        return;
    }
    const json_t *view = json_array_get(once->views, 0);
    char name[HASH_HEX_BYTES + 1];
    once->view_has_window = window->blocks != 0;
    if (once->view_has_window && !once->is_sharded) { /* other shards may get equal batches */
        part_claims_window_name(once->coord, window, member_at(view, 0), member_at(view, 1), name);
        hash_text(once->rows, name);
    }
    json_array_remove(once->views, 0);
    read_views(once);
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct once *once = arg;
    char name[HASH_HEX_BYTES + 1];
    if (code) {
        once_fail(once, code, error_message(error));
        return;
    }
    once->has_window = window->blocks && (!once->is_by_view || once->scope == DEDUP_VIEWS_TOO);
    if (!once->is_sharded && once->has_window) {
        part_claims_window_name(once->coord, window, once->database, once->table, name);
        hash_text(once->rows, name);
    } else if (!once->is_sharded) {
        hash_text(once->rows, once->database);
        hash_text(once->rows, once->table);
    }
    read_views(once);
}

static void scope_found(void *arg, int code, struct error *error, enum dedup_scope scope,
                        bool is_async)
{
    struct once *once = arg;
    struct coord *coord = once->coord;
    once->scope = scope;
    once->is_async = is_async;
    if (code)
        once_fail(once, code, error_message(error));
    else if (scope < once->needed_scope)
        commit(coord, once->caller, once->own.xid, once_end, once);
    else if (once->token)
        find_overlap(once);
    else if (once->table == NULL)
        find_claim(once);
    else
        table_window_load(coord->client, &coord->caps, once->database, once->table, NULL, 0,
                          window_read, once);
}

static bool appends_to_shards(const struct chxa_write *write)
{
    json_t *shares = json_loads(write->shares, 0, NULL);
    const json_t *first = json_array_get(shares, 0);
    bool appends = first && json_object_get(first, "overwrites") == NULL;
    json_decref(shares);
    return appends;
}

/* Returns the entry whose parts or shares name the batch: the target's, or behind a Null table a
 * view's. NULL: there is none, or an earlier process has staged it. */
static const struct chxa_write *first_filled(const struct chxa_record *record)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (chxa_is_share(record, write->write_id))
            continue;
        if (write->overwrite || write->condition)
            break;
        if (write->n_parts)
            return write->parts[0].content ? write : NULL;
        if (write->shares)
            return appends_to_shards(write) ? write : NULL;
    }
    return NULL;
}

static const struct chxa_write *own_share(const struct chxa_record *record)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].n_parts && chxa_is_share(record, record->writes[i].write_id))
            return &record->writes[i];
    return NULL;
}

/* False if rows go on through another Distributed table. */
static bool has_one_hop(const struct chxa_write *write)
{
    json_t *shares = json_loads(write->shares, 0, NULL);
    bool has_one = true;
    for (size_t i = 1; i < json_array_size(shares); i++)
        has_one &= strcmp(member_text(json_array_get(shares, i), "table"),
                          member_text(json_array_get(shares, 0), "table")) == 0;
    json_decref(shares);
    return has_one;
}

static const char *doubt_about(const struct dedup_insert *insert, const struct chxa_write *filled)
{
    if (filled->n_parts == 0)
        return "the rows go through a Distributed table";
    return filled->view && insert->head->source == INSERT_SELECT
               ? "only views keep the rows of its SELECT"
               : NULL;
}

static struct hash *hash_rows(const struct chxa_record *record, const struct chxa_write *filled,
                              const char *sent)
{
    struct hash *hash = hash_new();
    uint64_t sum = 0; /* the order of the parts does not matter */
    hash_text(hash, user_of(record));
    /* A view may make the same rows of another batch, and the parts of shards are not here. */
    if (filled->view || filled->n_parts == 0) {
        hash_text(hash, filled->target.database);
        hash_text(hash, filled->target.table);
        hash_text(hash, sent);
    }
    for (size_t i = 0; i < filled->n_parts; i++)
        sum += filled->parts[i].content;
    sum += filled->n_parts ? filled->rows : chxa_record_totals(record).rows;
    hash_update(hash, &sum, sizeof sum);
    return hash;
}

static json_t *list_views(const struct chxa_record *record)
{
    json_t *views = json_array();
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (write->view && write->n_parts)
            json_array_append_new(views,
                                  json_pack("[s, s]", write->target.database, write->target.table));
    }
    return views;
}

static json_t *list_fired(const struct chxa_record *record)
{
    json_t *fired = json_object();
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].view && record->writes[i].n_parts)
            json_object_set_new(fired, record->writes[i].view, json_true());
    return fired;
}

static json_int_t sum_of_views(const struct chxa_record *record)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < record->n_writes; i++)
        for (size_t j = 0; record->writes[i].view && j < record->writes[i].n_parts; j++)
            sum += record->writes[i].parts[j].content;
    return (json_int_t)(sum >> 1U);
}

void dedup_open(struct coord *coord)
{
    coord->dedup = mem_alloc(sizeof *coord->dedup);
    TAILQ_INIT(&coord->dedup->batches);
}

/* The write's own fingerprint has a random key. */
struct hash *retried_batch_hash_new(const struct config *config)
{
    return config->implicit_deduplication ? hash_new() : NULL;
}

/* The claims of its parts need their block numbers. */
const char *retried_batch_meta(const struct config *config)
{
    return config->implicit_deduplication ? reused_id_meta : NULL;
}

void retried_batch_commit(struct coord *coord, const struct dedup_insert *insert, struct hash *sent,
                          const struct chxa_record *record, coord_cb *done, void *arg)
{
    const char *token = insert->setting(insert->arg, INSERT_TOKEN);
    const struct chxa_write *filled = first_filled(record);
    const struct chxa_write *stored = filled && filled->n_parts == 0 ? own_share(record) : filled;
    bool has_token = token && *token;
    if (record->state != CHXA_INITIALIZED || filled == NULL || (!has_token && sent == NULL)) {
        hash_free(sent);
        commit(coord, insert->caller, record->xid, done, arg);
        return;
    }
    struct once *once = mem_alloc(sizeof *once);
    *once = (struct once){
        .coord = coord,
        .caller = insert->caller,
        .database = stored ? mem_strdup(stored->target.database) : NULL,
        .table = stored ? mem_strdup(stored->target.table) : NULL,
        .is_by_view = stored && stored->view,
        .views = list_views(record),
        .fired = list_fired(record),
        .parts = dedup_list_parts(record),
        .doubt = doubt_about(insert, filled),
        .is_sharded = filled->n_parts == 0,
        .is_alone = record->n_writes == 1 && filled->n_parts && !filled->shares &&
                    filled->quorum <= 1 && record->quorum <= 1,
        .token = has_token ? mem_strdup(token) : NULL,
        .totals = chxa_record_totals(record),
        .own_rows = stored ? stored->rows : 0,
        .viewed = sum_of_views(record),
        .selects = insert->head->source == INSERT_SELECT,
        .needed_scope = filled->view ? DEDUP_VIEWS_TOO : DEDUP_TABLE,
        .done = done,
        .arg = arg,
    };
    if (once->is_sharded && stored && !stored->view && !filled->view && has_one_hop(filled))
        once->router = (struct chxa_target){.database = mem_strdup(filled->target.database),
                                            .table = mem_strdup(filled->target.table)};
    uv_timer_init(coord->loop, &once->pause);
    once->pause.data = once;
    if (has_token) {
        hash_free(sent);
    } else {
        hash_text(sent, filled->query_hash);
        hash_final(sent, once->sent);
        once->rows = hash_rows(record, filled, once->sent);
    }
    chxa_record_copy(record, &once->own);
    dedup_find_scope(coord, insert, scope_found, once);
}
