/* SPDX-License-Identifier: Apache-2.0
 *
 * See implicit_reused_id.h.
 */
#include "api/clickhouse/implicit_reused_id.h"

#include "base/mem.h"
#include "op/dedup/kept_rows.h"
#include "op/dedup/token_upgrade.h"
#include "proto/member.h"
#include "record/record_branch.h"

#include <stdlib.h>
#include <string.h>

#define RERUN_PREFIX "rerun:"

void implicit_reused_id_clear(struct implicit_reused_id *rerun)
{
    chxa_record_clear(&rerun->earlier);
}

/* Returns the meta for a branch of an implicit transaction, or NULL. It goes by the root's id. */
const char *implicit_reused_id_branch_meta(const char *root)
{
    bool is_implicit = chxa_has_prefix(root, IMPLICIT_PREFIX) ||
                       chxa_has_prefix(root, RERUN_PREFIX) ||
                       chxa_has_prefix(root, IMPLICIT_TOKEN_PREFIX);
    return is_implicit ? kept_rows_meta : NULL;
}

static struct coord *coord_of(const struct implicit_reused_id *rerun)
{
    return rerun->in->call->api->coord;
}

/* Passes the result to the callback, and clears the error. */
static void call_back(struct implicit_reused_id *rerun, struct error *error)
{
    rerun->done(rerun->arg, &(struct coord_reply){.code = error->code, .error = error});
    error_clear(error);
}

/* Fails with BUSY, so that the client tries again. `cause` may be NULL. */
static void end_busy(struct implicit_reused_id *rerun, const struct error *cause)
{
    struct error error = {0};
    error_set(&error, CHXA_E_BUSY,
              "chxad cannot tell yet whether this INSERT repeats one with its query id: try "
              "again. %s",
              cause ? error_message(cause) : "Another one is running");
    call_back(rerun, &error);
}

/* Fails with the check's own error or, without one, with the refusal of a reused id. */
static void end_refused(struct implicit_reused_id *rerun, int code, const struct error *cause)
{
    struct error error = {0};
    if (code)
        error_set(&error, code, "%s", error_message(cause));
    else
        kept_rows_refuse_id(rerun->earlier.xid, &error);
    call_back(rerun, &error);
}

/* True if the record is still the earlier run, and not a later transaction with the same id. */
static bool is_earlier(const struct implicit_reused_id *rerun, const struct chxa_record *record)
{
    return strcmp(record->xid, rerun->earlier.xid) == 0 &&
           record->created_ms == rerun->earlier.created_ms;
}

/* ---- the pointer ---- */

/* Copies the id of the run that a pointer names. Returns false if the record is no pointer. */
static bool read_pointer(const struct chxa_record *record, char ret_xid[CHXA_XID_BYTES_MAX + 1])
{
    json_t *meta = record->meta && !record->has_writes ? json_loads(record->meta, 0, NULL) : NULL;
    const char *xid = member_text(meta, "run");
    bool is_pointer = chxa_has_prefix(xid, RERUN_PREFIX) && chxa_xid_valid(xid);
    if (is_pointer)
        snprintf(ret_xid, CHXA_XID_BYTES_MAX + 1, "%s", xid);
    json_decref(meta);
    return is_pointer;
}

/* Reports success if the pointer is committed, and else asks the client to try again. */
static void pointer_committed(void *arg, const struct coord_reply *reply)
{
    struct implicit_reused_id *rerun = arg;
    if (reply->code || reply->pending) {
        end_busy(rerun, reply->code ? reply->error : NULL);
        return;
    }
    rerun->is_new = false;
    call_back(rerun, &(struct error){0});
}

static void commit_pointer(struct implicit_reused_id *rerun)
{
    const struct api_call *call = rerun->in->call;
    coord_finish(coord_of(rerun), call->caller, rerun->named, TXN_COMMIT, NULL, NULL,
                 call->api->config->wait_ms_default, pointer_committed, rerun);
}

/* Commits the pointer if it names our run. Otherwise another INSERT came first, and the client must
 * retry. */
static void pointer_begun(void *arg, const struct coord_reply *reply)
{
    struct implicit_reused_id *rerun = arg;
    char xid[CHXA_XID_BYTES_MAX + 1];
    if (reply->record && read_pointer(reply->record, xid) && strcmp(xid, rerun->xid) == 0)
        commit_pointer(rerun);
    else
        end_busy(rerun, reply->code ? reply->error : NULL);
}

/* Begins the pointer to the new run, under the id that the query id names. */
static void named_forgotten(void *arg, const struct coord_reply *reply)
{
    struct implicit_reused_id *rerun = arg;
    (void)reply; /* the begin finds what is left */
    char *meta = mem_printf("{\"run\":\"%s\"}", rerun->xid);
    const struct coord_begin params = {
        .caller = rerun->in->call->caller, .meta = meta, .options.copies = 1};
    coord_begin(coord_of(rerun), rerun->named, &params, pointer_begun, rerun);
    free(meta);
}

/* Forgets the transaction that the query id names, if it is still the earlier run or points to it.
 * Then begins the new pointer. */
static void named_read(void *arg, const struct coord_reply *reply)
{
    struct implicit_reused_id *rerun = arg;
    char xid[CHXA_XID_BYTES_MAX + 1];
    if (reply->code == 0 &&
        (is_earlier(rerun, reply->record) ||
         (read_pointer(reply->record, xid) && strcmp(xid, rerun->earlier.xid) == 0)))
        coord_forget(coord_of(rerun), rerun->in->call->caller, rerun->named, named_forgotten,
                     rerun);
    else
        named_forgotten(rerun, reply);
}

/* ---- after the write ---- */

static void end_with_other_rows(struct implicit_reused_id *rerun)
{
    struct error error = {0};
    error_set(&error, CHXA_E_WRITE_ID_REUSED, QUERY_ID_PROVES_NOTHING, rerun->in->params.write_id,
              "its rows were stored");
    call_back(rerun, &error);
}

/* Acts on the verdict for the staged rows: a new run gets its pointer, a retry is answered as a
 * replay, and anything else is refused. */
static void judged_again(void *arg, int code, struct error *error, enum kept_rows_verdict verdict)
{
    struct implicit_reused_id *rerun = arg;
    if (code == 0 && verdict == KEPT_NONE)
        coord_get(coord_of(rerun), rerun->named, named_read, rerun);
    else if (code == 0 && verdict == KEPT_ALL && rerun->may_differ)
        end_with_other_rows(rerun);
    else if (code == 0 && verdict == KEPT_ALL)
        rerun->done(rerun->arg, &(struct coord_reply){.record = &rerun->earlier, .replay = true});
    else
        end_refused(rerun, code, error);
}

/* Compares the staged rows with the earlier run's, unless that has been replaced meanwhile. */
static void earlier_read_again(void *arg, const struct coord_reply *reply)
{
    struct implicit_reused_id *rerun = arg;
    const struct kept_rows_question question = {.record = reply->record, .repeat = rerun->xid};
    if (reply->code == 0 && is_earlier(rerun, reply->record))
        kept_rows_judge(coord_of(rerun), &question, judged_again, rerun);
    else
        end_busy(rerun, reply->code ? reply->error : NULL);
}

/* Returns the entry of the client's INSERT, or NULL. */
static const struct chxa_write *insert_in(const struct implicit_reused_id *rerun,
                                          const struct chxa_record *record)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].view == NULL &&
            strcmp(record->writes[i].write_id, rerun->in->params.write_id) == 0)
            return &record->writes[i];
    return NULL;
}

bool implicit_reused_id_staged(struct implicit_reused_id *rerun, const struct chxa_record *staged,
                               coord_cb *done, void *arg)
{
    char body_hash[HASH_HEX_BYTES + 1];
    struct error error = {0};
    if (!rerun->is_new || staged->state != CHXA_INITIALIZED)
        return false;
    const struct chxa_write *insert = insert_in(rerun, staged);
    rerun->done = done;
    rerun->arg = arg;
    hash_final(rerun->in->compared, body_hash);
    rerun->in->compared = NULL;
    if (insert && strcmp(insert->query_hash, rerun->query_hash) == 0 &&
        strcmp(body_hash, rerun->body_hash) == 0) {
        rerun->may_differ = rerun->needs_equal_rows && !kept_rows_has_rows(&rerun->earlier, staged);
        coord_get(coord_of(rerun), rerun->earlier.xid, earlier_read_again, rerun);
        return true;
    }
    error_set(&error, CHXA_E_WRITE_ID_REUSED, IMPLICIT_ID_REUSED, rerun->in->params.write_id,
              rerun->earlier.xid);
    call_back(rerun, &error);
    return true;
}

/* ---- before the write ---- */

/* Chooses the new run's id, and starts hashing its body. The id derives from the earlier run, so
 * two nodes that get the same INSERT choose the same. */
static void name_new_run(struct implicit_reused_id *rerun)
{
    char digest[HASH_HEX_BYTES + 1];
    struct hash *hash = hash_new();
    hash_text(hash, rerun->earlier.xid);
    hash_update(hash, &rerun->earlier.created_ms, sizeof rerun->earlier.created_ms);
    hash_final(hash, digest);
    snprintf(rerun->xid, sizeof rerun->xid, RERUN_PREFIX "%s", digest);
    hash_free(rerun->in->compared);
    rerun->in->compared = hash_new_fingerprint(rerun->body_hash);
    rerun->is_new = true;
}

/* Acts on the verdict before the write: refuses the INSERT, treats it as a retry, or stages it
 * as a new run. */
static void judged(void *arg, int code, struct error *error, enum kept_rows_verdict verdict)
{
    struct implicit_reused_id *rerun = arg;
    if (code || verdict == KEPT_SOME) {
        end_refused(rerun, code, error);
        return;
    }
    if (verdict != KEPT_ALL || rerun->needs_equal_rows)
        name_new_run(rerun);
    call_back(rerun, &(struct error){0});
}

/* Keeps the earlier run's hashes, and asks whether its rows are still there. If it stored none and
 * the INSERT reads no table, this is simply a retry. */
static void earlier_read(void *arg, const struct coord_reply *reply)
{
    struct implicit_reused_id *rerun = arg;
    if (reply->code || reply->record->state != CHXA_COMMITTED) {
        end_busy(rerun, reply->code ? reply->error : NULL);
        return;
    }
    const struct chxa_write *insert = insert_in(rerun, reply->record);
    bool has_rows = reply->record->total_parts || chxa_record_is_root(reply->record);
    if (insert == NULL || (!has_rows && !rerun->in->taken.head.reads)) {
        call_back(rerun, &(struct error){0});
        return;
    }
    chxa_record_clear(&rerun->earlier);
    chxa_record_copy(reply->record, &rerun->earlier);
    memcpy(rerun->query_hash, insert->query_hash, sizeof rerun->query_hash);
    memcpy(rerun->body_hash, insert->body_hash, sizeof rerun->body_hash);
    kept_rows_judge(coord_of(rerun), &(struct kept_rows_question){.record = reply->record}, judged,
                    rerun);
}

bool implicit_reused_id_find(struct implicit_reused_id *rerun, const struct chxa_record *found,
                             coord_cb *done, void *arg)
{
    if (found->state == CHXA_ABORTING || found->state == CHXA_ABORTED ||
        !access_owns(rerun->in->call->caller, found->user))
        return false;
    rerun->done = done;
    rerun->arg = arg;
    if (strcmp(found->xid, rerun->named) == 0 && read_pointer(found, rerun->xid)) {
        commit_pointer(rerun); /* a crash may have left it open */
        return true;
    }
    if (found->state != CHXA_COMMITTED)
        return false;
    rerun->is_new = false;
    snprintf(rerun->xid, sizeof rerun->xid, "%s", found->xid);
    coord_get(coord_of(rerun), found->xid, earlier_read, rerun);
    return true;
}
