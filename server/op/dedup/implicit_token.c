/* SPDX-License-Identifier: Apache-2.0
 *
 * See implicit_token.h.
 */
#include "op/dedup/implicit_token.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/dedup/kept_rows.h"
#include "op/txn/coordinator.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "tables/table_window.h"

#include <stdlib.h>
#include <string.h>

/* ---- the note ---- */

/* Beside the tables that have got rows, of which a Null table is none. */
#define OWN_VIEWS "views"

const char *implicit_token_note_xid(const struct chxa_record *record,
                                    char xid[CHXA_XID_BYTES_MAX + 1])
{
    snprintf(xid, CHXA_XID_BYTES_MAX + 1, "%.200s:%lld", record->xid,
             (long long)record->created_ms);
    return xid;
}

struct noting {
    uint64_t n_views;
    struct coord *coord;
    struct access_caller *caller;
    char xid[CHXA_XID_BYTES_MAX + 1];
    void (*done)(void *arg);
    void *arg;
};

/* Calls back and frees the state. A failure is only logged, because the rows are committed
 * already. */
static void noting_end(struct noting *noting, int code, const struct error *error)
{
    if (code)
        log_warn("cannot note the blocks of a deduplication token", "xid=%s error=\"%s\"",
                 noting->xid, error_message(error));
    noting->done(noting->arg);
    free(noting);
}

static void note_committed(void *arg, const struct coord_reply *reply)
{
    noting_end(arg, reply->code, reply->error);
}

/* Commits the empty transaction that holds the note. */
static void note_begun(void *arg, const struct coord_reply *reply)
{
    struct noting *noting = arg;
    if (reply->code)
        noting_end(noting, reply->code, reply->error);
    else
        coord_finish(noting->coord, noting->caller, noting->xid, TXN_COMMIT, NULL, NULL,
                     noting->coord->config->wait_ms_default, note_committed, noting);
}

/* Begins an empty transaction with the note as its meta, unless there is nothing to note. */
static void note_made(void *arg, int code, struct error *error, json_t *note)
{
    struct noting *noting = arg;
    if (code || json_object_size(note) == 0) {
        noting_end(noting, code, error);
        return;
    }
    json_object_set_new(note, OWN_VIEWS, json_integer((json_int_t)noting->n_views));
    char *meta = mem_made(json_dumps(note, JSON_COMPACT));
    coord_begin(noting->coord, noting->xid,
                &(struct coord_begin){.caller = noting->caller, .meta = meta, .options.copies = 1},
                note_begun, noting);
    free(meta);
}

void implicit_token_note(struct coord *coord, struct access_caller *caller,
                         const struct implicit_token *token, const struct chxa_record *record,
                         void (*done)(void *arg), void *arg)
{
    struct noting *noting = mem_alloc(sizeof *noting);
    *noting = (struct noting){
        .coord = coord, .caller = caller, .n_views = token->n_views, .done = done, .arg = arg};
    implicit_token_note_xid(record, noting->xid);
    dedup_note(coord, record, note_made, noting);
}

/* ---- the search ---- */

struct search {
    struct coord *coord;
    const struct dedup_insert *insert;
    const char *database; /* of the target */
    struct implicit_token *token;
    const char *query_xid;
    enum dedup_scope scope;
    bool is_retry; /* the earlier INSERT had the same query id */
    bool is_plain; /* the target keeps its rows itself */
    char *path;    /* of a replicated target, while the token has its first name */
    char shard_xid[CHXA_XID_BYTES_MAX + 1]; /* its second name */
    struct chxa_record record;              /* of the token's earlier INSERT, without its writes */
    json_t *note;
    enum dedup_verdict verdict; /* on this node's tables */
    access_cb *done;
    void *arg;
};

static void search_end(struct search *search, int code, const struct error *cause)
{
    struct error error = {0};
    if (code)
        error_set(&error, code, "%s", error_message(cause));
    search->done(search->arg, code, &error);
    error_clear(&error);
    chxa_record_clear(&search->record);
    json_decref(search->note);
    free(search->path);
    free(search);
}

static coord_cb earlier_read;

/* Starts the search over with the token's second id, which includes the table's path in ZooKeeper.
 * The first id may belong to another shard's table of the same name. */
static void take_second_name(struct search *search)
{
    memcpy(search->token->xid, search->shard_xid, sizeof search->token->xid);
    mem_replace(&search->path, NULL);
    chxa_record_clear(&search->record);
    json_decref(search->note);
    search->note = NULL;
    coord_get(search->coord, search->token->xid, earlier_read, search);
}

/* Ends the search with the reply's code. A transaction that does not exist is no error. */
static void forgotten(void *arg, const struct coord_reply *reply)
{
    search_end(arg, reply->code == CHXA_E_TXN_NOT_FOUND ? 0 : reply->code, reply->error);
}

/* Forgets the token's old transaction, so that this INSERT can take its id. Does not if another
 * repeat has taken its place meanwhile. */
static void read_again(void *arg, const struct coord_reply *reply)
{
    struct search *search = arg;
    if (reply->code == 0 && reply->record->created_ms == search->record.created_ms)
        coord_forget(search->coord, NULL, search->token->xid, forgotten, search);
    else
        forgotten(search, reply);
}

/* Frees the token's id if ClickHouse would store the INSERT, and leaves it taken if ClickHouse
 * would drop it. Fails if that cannot be known. */
static void act_on_verdict(struct search *search, enum dedup_verdict verdict)
{
    const struct chxa_record *record = &search->record;
    struct error error = {0};
    switch (verdict) {
    case DEDUP_STORES:
        if (search->path && search->note == NULL) /* it may be another shard's */
            take_second_name(search);
        else
            coord_get(search->coord, search->token->xid, read_again, search);
        return;
    case DEDUP_DROPS:
        break;
    case DEDUP_LAGS:
        error_set(&error, CHXA_E_BUSY,
                  "an INSERT with this " INSERT_TOKEN " was committed at node %s, and this replica "
                  "may not have its rows yet: try again",
                  record->owner);
        break;
    case DEDUP_UNKNOWN:
        error_set(&error, CHXA_E_WRITE_ID_REUSED,
                  "an INSERT with this " INSERT_TOKEN
                  " was committed before (transaction %s), and chxad cannot tell whether "
                  "ClickHouse would drop all of this one; nothing of it was inserted. If these are "
                  "new rows, give it another token. If it is a retry, and the table lacks some of "
                  "its rows, "
                  "delete or overwrite them in one transaction with this INSERT, without the token",
                  record->xid);
        break;
    }
    search_end(search, error.code, &error);
    error_clear(&error);
}

/* Acts on this node's verdict, unless only some of the earlier rows are left on the shards. If it has
 * none, the absence of all rows decides. */
static void shards_judged(void *arg, int code, struct error *cause, enum kept_rows_verdict verdict)
{
    struct search *search = arg;
    bool may_be_other_shard =
        search->note == NULL && strcmp(search->record.owner, search->coord->config->node) != 0;
    if (code)
        search_end(search, code, cause);
    else if (search->verdict == DEDUP_UNKNOWN || may_be_other_shard)
        act_on_verdict(search, verdict == KEPT_NONE ? DEDUP_STORES : DEDUP_UNKNOWN);
    else
        act_on_verdict(search, verdict == KEPT_SOME ? DEDUP_UNKNOWN : search->verdict);
}

/* Asks whether the earlier INSERT's rows are still on all its shards. */
static void root_read(void *arg, const struct coord_reply *reply)
{
    struct search *search = arg;
    const struct kept_rows_question question = {.record = reply->record, .note = search->note};
    if (reply->code || reply->record->created_ms != search->record.created_ms)
        forgotten(search, reply);
    else
        kept_rows_judge(search->coord, &question, shards_judged, search);
}

/* Takes the verdict for this node's tables, and checks the shards too if the earlier INSERT had
 * any. Each shard has its own window, so a drop on only some of them makes only those forget the
 * token. */
static void judged(void *arg, int code, struct error *cause, enum dedup_verdict verdict,
                   bool is_unpartitioned, bool has_window)
{
    struct search *search = arg;
    const json_t *n_views = json_object_get(search->note, OWN_VIEWS);
    if (verdict == DEDUP_DROPS && search->scope == DEDUP_VIEWS_TOO && n_views &&
        search->token->n_views > (uint64_t)json_integer_value(n_views))
        verdict = DEDUP_UNKNOWN; /* the new view would take the repeat */
    search->verdict = verdict;
    search->token->drops_any = verdict == DEDUP_DROPS && search->is_plain && is_unpartitioned;
    if (code)
        search_end(search, code, cause);
    else if (chxa_record_is_root(&search->record) &&
             (verdict == DEDUP_UNKNOWN || (has_window && verdict != DEDUP_LAGS)))
        coord_get(search->coord, search->token->xid, root_read, search);
    else
        act_on_verdict(search, verdict);
}

/* Handles an INSERT with the same token and query id as the earlier one. Frees the token's id if
 * the rows were dropped, and refuses if only some were. */
static void retry_judged(void *arg, int code, struct error *cause, enum kept_rows_verdict verdict)
{
    struct search *search = arg;
    struct error error = {0};
    if (code == 0 && verdict == KEPT_NONE)
        coord_get(search->coord, search->token->xid, read_again, search);
    else if (code == 0 && verdict == KEPT_SOME)
        search_end(search, kept_rows_refuse_id(search->record.xid, &error), &error);
    else /* after a DELETE, ClickHouse still knows the token */
        search_end(search, code, cause);
    error_clear(&error);
}

/* Starts judging the earlier INSERT: by its rows if the query id is the same, and else by the
 * tables' windows. */
static void writes_read(void *arg, const struct coord_reply *reply)
{
    struct search *search = arg;
    const struct dedup_question question = {
        .record = reply->record, .note = search->note, .scope = search->scope};
    const struct kept_rows_question retry = {.record = reply->record, .note = search->note};
    if (reply->code || reply->record->created_ms != search->record.created_ms)
        forgotten(search, reply);
    else if (search->is_retry)
        kept_rows_judge(search->coord, &retry, retry_judged, search);
    else
        dedup_judge(search->coord, &question, judged, search);
}

/* True if there is a note, and none of its tables has our target's path in ZooKeeper. */
static bool is_of_another_shard(const struct search *search)
{
    const char *table;
    json_t *noted;
    json_object_foreach (search->note, table, noted)
        if (strcmp(member_text(noted, "path"), search->path) == 0)
            return false;
    return search->note != NULL;
}

/* Keeps the earlier INSERT's note, if any. Then reads its writes, or tries the second id if it went
 * to another shard. */
static void note_read(void *arg, const struct coord_reply *reply)
{
    struct search *search = arg;
    if (reply->code && reply->code != CHXA_E_TXN_NOT_FOUND) {
        search_end(search, reply->code, reply->error);
        return;
    }
    if (reply->code == 0 && reply->record->meta)
        search->note = json_loads(reply->record->meta, 0, NULL);
    if (search->path && is_of_another_shard(search))
        take_second_name(search);
    else
        coord_get(search->coord, search->token->xid, writes_read, search);
}

/* Keeps the token's earlier transaction, and reads its note. Ends the search if none is
 * committed. */
static void earlier_read(void *arg, const struct coord_reply *reply)
{
    struct search *search = arg;
    const struct chxa_record *record = reply->record;
    const char *meta = search->token->meta;
    char xid[CHXA_XID_BYTES_MAX + 1];
    if (reply->code || record->state != CHXA_COMMITTED) {
        forgotten(search, reply);
        return;
    }
    search->is_retry = meta && record->meta && strcmp(meta, record->meta) == 0;
    chxa_record_copy(record, &search->record);
    coord_get(search->coord, implicit_token_note_xid(record, xid), note_read, search);
}

/* Derives a transaction id from the token and its table. `place` is the node's name, the table's
 * path in ZooKeeper, or "" for all nodes. */
static void name_token(const struct search *search, const char *place,
                       char ret_xid[CHXA_XID_BYTES_MAX + 1])
{
    char digest[HASH_HEX_BYTES + 1];
    struct hash *hash = hash_new();
    hash_text(hash, place);
    hash_text(hash, search->database);
    hash_text(hash, search->insert->head->table);
    hash_text(hash, search->insert->setting(search->insert->arg, INSERT_TOKEN));
    hash_final(hash, digest);
    snprintf(ret_xid, CHXA_XID_BYTES_MAX + 1, IMPLICIT_TOKEN_PREFIX "%s", digest);
}

/* Goes on with the token's first id only if no transaction has the second. */
static void second_name_read(void *arg, const struct coord_reply *reply)
{
    struct search *search = arg;
    if (reply->code == CHXA_E_TXN_NOT_FOUND)
        coord_get(search->coord, search->token->xid, earlier_read, search);
    else
        take_second_name(search);
}

/* Derives the token's ids from the target, and looks for an earlier transaction. Ends the search
 * without an id if the table does not deduplicate, and has no views. */
static void target_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct search *search = arg;
    search->token->n_views = window->n_views;
    search->is_plain = window->engine && strstr(window->engine, "MergeTree");
    if (code || window->engine == NULL ||
        (search->is_plain && !window->blocks && !window->n_views)) {
        search_end(search, code, error);
        return;
    }
    bool is_shared = chxa_has_prefix(window->engine, "Replicated") ||
                     strcmp(window->engine, TABLE_DISTRIBUTED) == 0;
    name_token(search, is_shared ? "" : search->coord->config->node, search->token->xid);
    if (search->query_xid)
        search->token->meta = mem_printf("\"%s\"", search->query_xid);
    if (*window->path == '\0') {
        coord_get(search->coord, search->token->xid, earlier_read, search);
        return;
    }
    search->path = mem_strdup(window->path);
    name_token(search, window->path, search->shard_xid);
    coord_get(search->coord, search->shard_xid, second_name_read, search);
}

static void read_target(struct search *search)
{
    table_window_load(search->coord->client, &search->coord->caps, search->database,
                      search->insert->head->table, NULL, 0, target_read, search);
}

/* Goes on with the token only if the query id is new. One that names a transaction decides
 * alone. */
static void query_id_read(void *arg, const struct coord_reply *reply)
{
    if (reply->code == CHXA_E_TXN_NOT_FOUND)
        read_target(arg);
    else
        search_end(arg, reply->code, reply->error);
}

/* Ends the search if the INSERT's settings turn deduplication off. Otherwise looks up its query id,
 * if it has one, and then its target. */
static void scope_found(void *arg, int code, struct error *error, enum dedup_scope scope,
                        bool is_async)
{
    struct search *search = arg;
    (void)is_async;
    search->scope = scope;
    if (scope == DEDUP_NOWHERE)
        search_end(search, code, error);
    else if (search->query_xid)
        coord_get(search->coord, search->query_xid, query_id_read, search);
    else
        read_target(search);
}

bool implicit_token_find(struct coord *coord, const struct dedup_insert *insert,
                         const char *database, const char *query_xid,
                         struct implicit_token *ret_token, access_cb *done, void *arg)
{
    const char *token = insert->setting(insert->arg, INSERT_TOKEN);
    if (insert->head->table == NULL || token == NULL || *token == '\0')
        return true;
    if (insert->head->database)
        database = insert->head->database;
    struct search *search = mem_alloc(sizeof *search);
    *search = (struct search){.coord = coord,
                              .insert = insert,
                              .database = database ? database : coord->caps.default_database,
                              .token = ret_token,
                              .query_xid = query_xid,
                              .done = done,
                              .arg = arg};
    dedup_find_scope(coord, insert, scope_found, search);
    return false;
}
