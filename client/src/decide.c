/* SPDX-License-Identifier: Apache-2.0
 *
 * Prepare, commit, rollback and forget. Each needs only an id, and retries until it has an outcome.
 */
#include "client/src/internal.h"

#include <stdio.h>
#include <stdlib.h>

/* Sends a request for xid. The caller must clear `call`. */
static int ask(struct cx_call *call, const char *method, const char *xid, const char *verb,
               struct chxa_error *error)
{
    call->method = method;
    snprintf(call->path, sizeof call->path, "/v1/transactions/%s%s", xid, verb);
    return cx_call_run(call, error);
}

/* POSTs the verb and waits for completion. The body is {name: json}; none if json is NULL. */
static int decide(struct cx_call *call, const char *xid, const char *verb, const char *name,
                  const char *json, struct chxa_error *error)
{
    struct cx_buf body = {0};
    if (json) {
        cx_buf_printf(&body, "{\"%s\":", name);
        cx_buf_puts(&body, json);
        cx_buf_puts(&body, "}");
        call->body =
            (struct cx_body){.data = body.data, .len = body.len, .json = true, .there = true};
    }
    call->waits = call->to_end = true;
    int code = body.failed ? cx_no_memory(error) : ask(call, "POST", xid, verb, error);
    if (code == 0)
        cx_answered_close(call->client, xid);
    cx_buf_clear(&body);
    return code;
}

int cx_prepare(struct chxa_client *client, const char *xid, const char *owner_url, const char *meta,
               uint64_t deadline_ms, bool *ret_is_empty, struct chxa_error *error)
{
    int code = cx_check_id("the transaction's id", xid, error);
    if (code == 0 && meta)
        code = cx_json_check_meta(meta, error);
    if (code)
        return code;
    struct cx_call call = {
        .client = client, .origin = owner_url, .deadline = cx_client_deadline(client, deadline_ms)};
    call.n_writes = cx_answered_count(client, xid);
    call.moves = xid;
    code = decide(&call, xid, "/prepare", "meta", meta, error);
    /* Count parts, not rows: a table that stores no rows may still feed its views. */
    const json_t *parts = json_object_get(call.json, "parts");
    *ret_is_empty = json_is_integer(parts) && json_integer_value(parts) == 0 &&
                    !json_is_true(json_object_get(call.json, "overwrites")) &&
                    !json_is_true(json_object_get(call.json, "deletes"));
    cx_call_clear(&call);
    return code;
}

int chxa_prepare(struct chxa_client *client, const char *xid, const char *owner_url,
                 const char *meta, uint64_t deadline_ms, struct chxa_error *error)
{
    bool is_empty;
    return cx_prepare(client, xid, owner_url, meta, deadline_ms, &is_empty, cx_error_start(error));
}

/* ---- commit ---- */

/* Fails if the transaction is Committed, but an operator discarded some of its rows. */
static int check_heuristic(const struct cx_call *call, struct chxa_error *error)
{
    const char *how = cx_json_text(call->json, "heuristic");
    if (how == NULL)
        return 0;
    cx_fail(error, CHXA_ERR_HEURISTIC,
            "committed, but an operator gave up some of its rows: %.100s", how);
    error->xa_code = cx_heuristic_code(how);
    return error->code;
}

int chxa_commit_quorum(struct chxa_client *client, const char *xid, const char *owner_url,
                       bool one_phase, unsigned quorum, uint64_t deadline_ms,
                       struct chxa_error *error)
{
    char verb[sizeof "/commit?quorum=4294967295"] = "/commit";
    if (quorum)
        snprintf(verb, sizeof verb, "/commit?quorum=%u", quorum);
    error = cx_error_start(error);
    int code = cx_check_id("the transaction's id", xid, error);
    if (code)
        return code;
    struct cx_call call = {
        .client = client, .origin = owner_url, .deadline = cx_client_deadline(client, deadline_ms)};
    /* Check the state first: a node would commit an Initialized transaction in one phase. */
    if (!one_phase) {
        code = ask(&call, "GET", xid, "", error);
        cx_call_clear(&call);
        if (code == 0 && error->state == CHXA_STATE_INITIALIZED)
            code = cx_fail(error, CHXA_ERR_WRONG_STATE,
                           "the transaction is Initialized: prepare it first");
    }
    call.n_writes = cx_answered_count(client, xid);
    call.moves = one_phase ? xid : NULL;
    if (code == 0)
        code = decide(&call, xid, verb, NULL, NULL, error);
    if (code == 0)
        code = check_heuristic(&call, error);
    else if (code == CHXA_ERR_WRONG_STATE &&
             (error->state == CHXA_STATE_ABORTED || error->state == CHXA_STATE_ABORTING))
        code = cx_fail(error, CHXA_ERR_ROLLED_BACK, "%s was rolled back", xid);
    cx_call_clear(&call);
    return code;
}

int chxa_commit(struct chxa_client *client, const char *xid, const char *owner_url, bool one_phase,
                uint64_t deadline_ms, struct chxa_error *error)
{
    return chxa_commit_quorum(client, xid, owner_url, one_phase, 0, deadline_ms, error);
}

/* ---- rollback, forget ---- */

int chxa_rollback(struct chxa_client *client, const char *xid, const char *owner_url,
                  const char *reason, uint64_t deadline_ms, struct chxa_error *error)
{
    error = cx_error_start(error);
    int code = cx_check_id("the transaction's id", xid, error);
    if (code == 0 && reason && !chxa_reason_valid(reason))
        code = cx_fail(error, CHXA_ERR_INVALID_REQUEST,
                       "reason is not 1-%u bytes of UTF-8 without control characters",
                       CHXA_REASON_BYTES_MAX);
    if (code)
        return code;
    struct cx_call call = {
        .client = client, .origin = owner_url, .deadline = cx_client_deadline(client, deadline_ms)};
    json_t *text = reason ? json_string(reason) : NULL;
    char *quoted = json_dumps(text, JSON_ENCODE_ANY);
    code = reason && quoted == NULL ? cx_no_memory(error)
                                    : decide(&call, xid, "/rollback", "reason", quoted, error);
    json_decref(text);
    free(quoted);
    cx_call_clear(&call);
    /* An unknown transaction has nothing to roll back. */
    return code == CHXA_ERR_TXN_NOT_FOUND ? cx_done(error) : code;
}

int chxa_forget(struct chxa_client *client, const char *xid, struct chxa_error *error)
{
    error = cx_error_start(error);
    int code = cx_check_id("the transaction's id", xid, error);
    if (code)
        return code;
    struct cx_call call = {.client = client};
    code = ask(&call, "DELETE", xid, "", error);
    cx_call_clear(&call);
    return code == CHXA_ERR_TXN_NOT_FOUND ? cx_done(error) : code;
}
