/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a sink's last commit, and recovers a sink at every node that owns one of its transactions.
 *
 * Recovery asks one node, which ends its own transactions and names the owners of the rest. It then
 * asks each owner, and repeats until an answer says "complete". An owner that fails gets one attempt
 * in each pass, because the first node stands in for it once its lock is gone. Recovery is
 * idempotent.
 */
#include "client/src/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LISTED_MAX    10000u
#define OWNERS_MAX    64u
#define NOT_ENDED     "the sink's transactions have not all ended"
#define PAUSE_MS      100u
#define PAUSE_MS_MAX  5000u
#define AWAY_PAUSE_MS 1000u

/* ---- last committed ---- */

static int read_checkpoint(const json_t *sink, struct chxa_checkpoint *ret_checkpoint,
                           struct chxa_error *error)
{
    const json_t *last = json_object_get(sink, "checkpoint");
    const char *xid = cx_json_text(last, "xid");
    bool failed = false;
    struct chxa_checkpoint checkpoint = {.epoch = cx_json_number(sink, "epoch")};
    if (xid && !chxa_xid_valid(xid))
        return cx_fail(error, CHXA_ERR_BAD_ANSWER, "the checkpoint's id is none");
    if (xid)
        snprintf(checkpoint.xid, sizeof checkpoint.xid, "%s", xid);
    checkpoint.meta = cx_json_dump(json_object_get(last, "meta"), &failed);
    if (failed)
        return cx_no_memory(error);
    *ret_checkpoint = checkpoint;
    return cx_done(error);
}

int chxa_sink_last_committed(struct chxa_client *client, const char *name,
                             struct chxa_checkpoint *ret_checkpoint, struct chxa_error *error)
{
    error = cx_error_start(error);
    int code = cx_check_id("the sink's name", name, error);
    if (code)
        return code;
    struct cx_call call = {.client = client, .method = "GET"};
    snprintf(call.path, sizeof call.path, "/v1/sinks/%s", name);
    code = cx_call_run(&call, error);
    if (code == 0)
        code = read_checkpoint(call.json, ret_checkpoint, error);
    cx_call_clear(&call);
    return code;
}

/* ---- recover ---- */

struct recovery {
    struct chxa_client *client;
    const char *name;
    struct cx_buf body;
    uint64_t deadline;
    char *owners[OWNERS_MAX]; /* owners named in this pass; owners[asked] is next */
    size_t n_owners, asked;
    bool complete;
    struct chxa_error away; /* why an owner could not serve this pass; code 0: all could */
};

static bool add_owner(struct recovery *recovery, const char *url)
{
    char origin[CHXA_URL_BYTES_MAX + 1];
    if (url == NULL || !cx_url_origin(url, origin))
        return true;
    for (size_t i = 0; i < recovery->n_owners; i++)
        if (strcmp(recovery->owners[i], origin) == 0)
            return true;
    if (recovery->n_owners == OWNERS_MAX)
        return true;
    recovery->owners[recovery->n_owners] = cx_strdup(origin);
    return recovery->owners[recovery->n_owners++] != NULL;
}

static void forget_owners(struct recovery *recovery)
{
    for (size_t i = 0; i < recovery->n_owners; i++)
        free(recovery->owners[i]);
    recovery->n_owners = recovery->asked = 0;
}

/* Checks one listed transaction for an error. */
static int judge_txn(struct recovery *recovery, const json_t *txn, struct chxa_error *error)
{
    const json_t *detail = json_object_get(txn, "error");
    const char *name = cx_json_text(detail, "code"), *xid = cx_json_text(txn, "xid");
    const char *action = cx_json_text(txn, "action"), *message = cx_json_text(detail, "message");
    int code = chxa_error_from_name(name);
    bool commits = action && strcmp(action, "commit") == 0;
    if (detail == NULL || xid == NULL)
        return 0;
    if (code == CHXA_ERR_NOT_OWNER)
        return add_owner(recovery, cx_json_text(txn, "owner_url")) ? 0 : cx_no_memory(error);
    enum chxa_txn_state state = cx_state_from_name(cx_json_text(txn, "state"));
    bool too_late = !commits && code == CHXA_ERR_WRONG_STATE && state == CHXA_STATE_COMMITTED;
    /* The node does not know whether it was committed: a person must look. */
    bool in_doubt = !commits && code == CHXA_ERR_WRONG_STATE &&
                    (state == CHXA_STATE_INITIALIZED || state == CHXA_STATE_PREPARED);
    bool ends = !commits && !too_late && !in_doubt &&
                (code == CHXA_ERR_WRONG_STATE || code == CHXA_ERR_TXN_NOT_FOUND);
    if (ends || json_is_true(json_object_get(detail, "retryable")))
        return 0; /* the next pass retries it */
    if (too_late)
        cx_fail(error, code, "%s is committed, but was to be rolled back", xid);
    else if (code == CHXA_ERR_WRONG_STATE && !in_doubt)
        cx_fail(error, CHXA_ERR_ROLLED_BACK, "%s is %s, but was to be committed", xid,
                chxa_state_name(state));
    else
        cx_fail(error, code ? code : CHXA_ERR_UNKNOWN_CODE, "%s: %.100s: %.3000s", xid, name,
                message ? message : "");
    error->state = state;
    return error->code;
}

static int judge_list(struct recovery *recovery, const json_t *json, struct chxa_error *error)
{
    const json_t *list = json_object_get(json, "transactions");
    if (!json_is_array(list))
        return cx_fail(error, CHXA_ERR_BAD_ANSWER, "the answer is no recovery's");
    recovery->complete = json_is_true(json_object_get(json, "complete"));
    int code = 0;
    for (size_t i = 0; code == 0 && !recovery->complete && i < json_array_size(list); i++)
        code = judge_txn(recovery, json_array_get(list, i), error);
    return code;
}

/* Sends the recover request to url, or to any node if url is NULL. */
static int ask(struct recovery *recovery, const char *url, struct chxa_error *error)
{
    struct cx_call call = {.client = recovery->client,
                           .method = "POST",
                           .origin = url,
                           .only_here = url != NULL,
                           .once = url != NULL,
                           .body = {.data = recovery->body.data,
                                    .len = recovery->body.len,
                                    .json = true,
                                    .there = true},
                           .deadline = recovery->deadline,
                           .waits = true};
    snprintf(call.path, sizeof call.path, "/v1/sinks/%s/recover", recovery->name);
    int code = cx_call_run(&call, error);
    if (code == 0)
        code = judge_list(recovery, call.json, error);
    else if (url && error->retryable) {
        recovery->away = *error;
        code = 0;
    }
    cx_call_clear(&call);
    return code;
}

/* Asks any node, then each owner that the answers name. */
static int pass(struct recovery *recovery, struct chxa_error *error)
{
    forget_owners(recovery);
    recovery->away.code = 0;
    int code = ask(recovery, NULL, error);
    while (code == 0 && !recovery->complete && recovery->asked < recovery->n_owners)
        code = ask(recovery, recovery->owners[recovery->asked++], error);
    return code;
}

static int run(struct recovery *recovery, struct chxa_error *error)
{
    uint64_t pause = PAUSE_MS;
    for (bool is_pending = false;; is_pending = recovery->away.code == 0) {
        int code = pass(recovery, error);
        uint64_t now = cx_now_ms();
        /* A last request that our own deadline cut short says nothing new. */
        bool is_cut =
            is_pending && code == CHXA_ERR_LOST && cx_deadline(now, PAUSE_MS) >= recovery->deadline;
        if (is_cut)
            return cx_fail(error, CHXA_ERR_PENDING, NOT_ENDED);
        if (code || recovery->complete)
            return code ? code : cx_done(error);
        pause = recovery->away.code ? AWAY_PAUSE_MS : pause;
        bool is_late = cx_deadline(now, pause) >= recovery->deadline;
        if (is_late && recovery->away.code) {
            *error = recovery->away;
            return error->code;
        }
        if (is_late)
            return cx_fail(error, CHXA_ERR_PENDING, NOT_ENDED);
        cx_sleep_until(now + pause, NULL);
        pause = 2 * pause < PAUSE_MS_MAX ? 2 * pause : PAUSE_MS_MAX;
    }
}

static int check_list(const char *const *xids, size_t n, struct chxa_error *error)
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < n; i++)
        code = cx_check_id("an id in the list", xids[i], error);
    return code;
}

static void put_list(struct cx_buf *body, const char *name, const char *const *xids, size_t n)
{
    cx_buf_printf(body, ",\"%s\":[", name);
    for (size_t i = 0; i < n; i++)
        cx_buf_printf(body, "%s\"%s\"", i ? "," : "", xids[i]);
    cx_buf_puts(body, "]");
}

int chxa_sink_recover(struct chxa_client *client, const char *name, uint64_t epoch,
                      const char *const *commit, size_t n_commit, const char *const *rollback,
                      size_t n_rollback, uint64_t deadline_ms, struct chxa_error *error)
{
    error = cx_error_start(error);
    bool listed = n_rollback != CHXA_ALL_OTHERS;
    n_rollback = listed ? n_rollback : 0;
    int code = cx_check_id("the sink's name", name, error);
    if (code == 0)
        code = check_list(commit, n_commit, error);
    if (code == 0)
        code = check_list(rollback, n_rollback, error);
    if (code == 0 && (n_commit > LISTED_MAX || n_rollback > LISTED_MAX || epoch > INT64_MAX))
        code =
            cx_fail(error, CHXA_ERR_INVALID_REQUEST,
                    "a list may have at most %u ids, and epoch must be at most 2^63-1", LISTED_MAX);
    if (code)
        return code;
    struct recovery recovery = {
        .client = client, .name = name, .deadline = cx_client_deadline(client, deadline_ms)};
    cx_buf_printf(&recovery.body, "{\"epoch\":%" PRIu64, epoch);
    put_list(&recovery.body, "commit", commit, n_commit);
    if (listed)
        put_list(&recovery.body, "rollback", rollback, n_rollback);
    cx_buf_puts(&recovery.body, "}");
    code = recovery.body.failed ? cx_no_memory(error) : run(&recovery, error);
    forget_owners(&recovery);
    cx_buf_clear(&recovery.body);
    return code;
}

/* ---- writers with the same epoch ---- */

int cx_roll_back_twins(const struct chxa_txn *own, struct chxa_error *error)
{
    char query[CHXA_XID_BYTES_MAX + 40];
    struct chxa_txn_record *records;
    size_t n;
    snprintf(query, sizeof query, "state=Initialized,Prepared&sink=%s", own->sink);
    int code = cx_records_list(own->client, query, NULL, &records, &n, error);
    if (code)
        return code;
    for (size_t i = 0; code == 0 && i < n; i++)
        if (records[i].epoch == own->epoch && strcmp(records[i].xid, own->xid) != 0)
            code = chxa_rollback(own->client, records[i].xid, NULL,
                                 "its sink was started again with the same epoch", 0, error);
    chxa_records_free(records, n);
    return code;
}
