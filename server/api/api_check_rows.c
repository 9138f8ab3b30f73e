/* SPDX-License-Identifier: Apache-2.0
 *
 * /v1/transactions/{xid}/check-rows: tells the replay of a named load whether the load's rows are
 * gone (op/dedup/kept_rows.h). It changes nothing.
 *
 * With `repeats`, the path names the open transaction that has staged the same rows again. So the
 * request reaches the node that has them.
 */
#include "api/api_private.h"

#include "api/seen.h"
#include "base/mem.h"
#include "op/dedup/kept_rows.h"
#include "proto/member.h"
#include "sql/sql.h"

#include <string.h>

static const char *const answers[KEPT_N_VERDICTS] = {
    [KEPT_ALL] = "kept",          [KEPT_NONE] = "gone",     [KEPT_SOME] = "unsure",
    [KEPT_UNSTAGED] = "unstaged", [KEPT_UNSEEN] = "unsure",
};

/* Returns the id of the earlier load that the request names in `repeats`, or NULL. */
static const char *repeated_xid(const struct api_call *call)
{
    return json_string_value(json_object_get(call->body, "repeats"));
}

static bool is_withheld(struct api_call *call, const struct coord_reply *reply)
{
    return reply->code == 0 && seen_is_withheld(call, reply->record->user, "transaction",
                                                reply->record->xid, api_check_rows);
}

static void judged(void *arg, int code, struct error *error, enum kept_rows_verdict verdict)
{
    if (code)
        api_answer_error(arg, code, "%s", error_message(error));
    else
        api_answer_json(arg, 200, json_pack("{s:s}", "rows", answers[verdict]));
}

/* Checks whether the committed load's rows are still there. A repeat by another user gets "unsure",
 * because a comparison would let that user test guesses about the rows. */
static void load_read(void *arg, const struct coord_reply *reply)
{
    struct api_call *call = arg;
    const struct chxa_record *record = reply->record;
    const struct kept_rows_question question = {
        .record = record,
        .repeat = repeated_xid(call) ? call->xid : NULL,
        .has_same_bytes = repeated_xid(call) && member_true(call->body, "same_bytes"),
    };
    if (is_withheld(call, reply))
        return;
    if (reply->code)
        api_answered(call, reply);
    else if (record->state != CHXA_COMMITTED)
        api_answer_error(call, CHXA_E_WRONG_STATE, "%s is not committed", record->xid);
    else if (record->attached == NULL || record->deletes)
        judged(call, 0, NULL, KEPT_ALL);
    else if (question.repeat && !access_is_owner(call->caller, record->user))
        judged(call, 0, NULL, KEPT_SOME);
    else
        kept_rows_judge(call->api->coord, &question, judged, call);
}

static void access_told(void *arg, int code, struct error *error)
{
    struct api_call *call = arg;
    if (code && chxa_error_retryable(code)) {
        api_answer_error(call, code, "%s", error_message(error));
        return;
    }
    if (code)
        json_object_del(call->body, "same_bytes");
    coord_get(call->api->coord, repeated_xid(call), load_read, call);
}

/* Appends a SELECT without rows that needs all columns of the tables that the load has written to. */
static void put_select(const struct chxa_record *record, struct buf *sql)
{
    json_t *listed = mem_made(json_object());
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        struct buf name = {0};
        sql_table(&name, write->target.database, write->target.table);
        if (write->view == NULL && !member_true(listed, buf_str(&name))) {
            json_object_set_new_nocheck(listed, buf_str(&name), json_true());
            buf_printf(sql, "%s(SELECT toString(tuple(*)) FROM %s LIMIT 0)",
                       sql->len ? " UNION ALL " : "", buf_str(&name));
        }
        buf_clear(&name);
    }
    json_decref(listed);
}

/* Believes same_bytes only if the caller may read the load's tables. Anybody else could stage a guess,
 * and learn whether a table has that row. */
static void check_reader(void *arg, const struct coord_reply *reply)
{
    struct api_call *call = arg;
    struct buf sql = {0};
    if (is_withheld(call, reply))
        return;
    if (reply->code == 0 && member_true(call->body, "same_bytes"))
        put_select(reply->record, &sql);
    if (sql.len == 0)
        json_object_del(call->body, "same_bytes");
    if (sql.len == 0 || access_select(call->caller, buf_str(&sql), access_told, call))
        load_read(call, reply);
    buf_clear(&sql);
}

/* Checks that the repeating transaction is open at this node, and then reads the earlier load. */
static void repeat_read(void *arg, const struct coord_reply *reply)
{
    struct api_call *call = arg;
    const struct chxa_record *record = reply->record;
    if (is_withheld(call, reply))
        return;
    if (reply->code)
        api_answered(call, reply);
    else if (record->state != CHXA_INITIALIZED)
        api_answer_error(call, CHXA_E_WRONG_STATE, "%s is not open", call->xid);
    else if (strcmp(record->owner, call->api->config->node) != 0)
        api_answered(call, &(struct coord_reply){.code = CHXA_E_NOT_OWNER, .record = record});
    else
        coord_get(call->api->coord, repeated_xid(call), check_reader, call);
}

/* Reads the transaction in the path, which is the load itself or, with `repeats`, its repeat. */
void api_check_rows(struct api_call *call)
{
    if (json_object_get(call->body, "repeats") == NULL)
        coord_get(call->api->coord, call->xid, load_read, call);
    else if (chxa_xid_valid(repeated_xid(call)))
        coord_get(call->api->coord, call->xid, repeat_read, call);
    else
        api_answer_error(call, CHXA_E_INVALID_REQUEST, "repeats must be the id of a transaction");
}
