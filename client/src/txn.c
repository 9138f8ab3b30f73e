/* SPDX-License-Identifier: Apache-2.0
 *
 * Transaction handles: start, join, write, end. A handle knows its owner; the node keeps the state.
 *
 * A write always has a write_id, so retries are harmless. If an answer is lost and the body cannot
 * be resent, we look for that write_id in the record.
 */
#include "client/src/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define QUERY_BYTES_MAX        ((size_t)1 << 20)
#define SETTING_NAME_BYTES_MAX 200u
#define SETTING_NAME_CHARS     "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"

int cx_check_id(const char *what, const char *id, struct chxa_error *error)
{
    if (chxa_xid_valid(id))
        return 0;
    return cx_fail(error, CHXA_ERR_INVALID_XID, "%s is not 1-280 of A-Z a-z 0-9 . _ : -", what);
}

/* ---- start, join ---- */

static void make_begin(const struct chxa_start_options *options, struct cx_buf *body)
{
    if (options->timeout_ms)
        cx_buf_printf(body, ",\"timeout_ms\":%" PRIu64, options->timeout_ms);
    if (options->sink)
        cx_buf_printf(body, ",\"sink\":\"%s\",\"epoch\":%" PRIu64, options->sink, options->epoch);
    if (options->quorum)
        cx_buf_printf(body, ",\"quorum\":%u", options->quorum);
    if (options->copies)
        cx_buf_printf(body, ",\"copies\":%u", options->copies);
    if (options->copies_min)
        cx_buf_printf(body, ",\"copies_min\":%u", options->copies_min);
    if (options->compact)
        cx_buf_puts(body, ",\"compact\":true");
    if (options->meta) {
        cx_buf_puts(body, ",\"meta\":");
        cx_buf_puts(body, options->meta);
    }
    cx_buf_puts(body, options->batch ? ",\"batch\":true}" : body->len ? "}" : "{}");
    if (!body->failed)
        body->data[0] = '{';
}

static int check_start(const char *xid, const struct chxa_start_options *options,
                       struct chxa_error *error)
{
    int code = xid ? cx_check_id("the transaction's id", xid, error) : 0;
    if (code == 0 && options->sink)
        code = cx_check_id("the sink's name", options->sink, error);
    if (code == 0 && (options->epoch > INT64_MAX || options->timeout_ms > INT64_MAX))
        code =
            cx_fail(error, CHXA_ERR_INVALID_REQUEST, "epoch and timeout_ms must be at most 2^63-1");
    if (code == 0 && options->meta)
        code = cx_json_check_meta(options->meta, error);
    return code;
}

/* A repeated begin gets the record that exists, which may promise less than the options ask for. */
static int check_copies(const struct chxa_start_options *options, const json_t *record,
                        struct chxa_error *error)
{
    if ((options->copies < 2 || cx_json_number(record, "copies") >= options->copies) &&
        (options->copies_min < 2 || cx_json_number(record, "copies_min") >= options->copies_min))
        return 0;
    return cx_fail(error, CHXA_ERR_WRONG_STATE,
                   "the transaction was begun with fewer copies than were asked for");
}

static struct chxa_txn *txn_new(struct chxa_client *client, const char *xid)
{
    struct chxa_txn *txn = cx_alloc(sizeof *txn);
    if (txn == NULL)
        return NULL;
    txn->client = client;
    if (xid)
        snprintf(txn->xid, sizeof txn->xid, "%s", xid);
    else
        cx_random_id(txn->xid, sizeof txn->xid);
    return txn;
}

/* Hands out the new handle if the call succeeded (`code`); otherwise frees it. */
static int give_txn(struct chxa_txn *txn, int code, const struct cx_call *call,
                    struct chxa_txn **ret_txn, struct chxa_error *error)
{
    if (code == 0 && error->state != CHXA_STATE_INITIALIZED)
        code = cx_fail(error, CHXA_ERR_WRONG_STATE, "the transaction is %s",
                       chxa_state_name(error->state));
    if (code) {
        free(txn);
        return code;
    }
    /* If a node behind TLS advertises its plain http address, use the address that answered. */
    const char *owner = error->owner_url;
    if (owner[0] == '\0' || (txn->client->only_https && !cx_url_is_https(owner)))
        owner = call->answered_by;
    snprintf(txn->owner_url, sizeof txn->owner_url, "%s", owner);
    cx_answered_open(txn, cx_json_number(call->json, "created_ms"));
    *ret_txn = txn;
    return cx_done(error);
}

int cx_start(struct chxa_client *client, const char *origin, bool checkpointed, const char *xid,
             const struct chxa_start_options *options, struct chxa_txn **ret_txn,
             struct chxa_error *error)
{
    static const struct chxa_start_options none;
    options = options ? options : &none;
    int code = check_start(xid, options, error);
    if (code)
        return code;
    struct chxa_txn *txn = txn_new(client, xid);
    struct cx_buf body = {0};
    if (txn && options->sink) {
        snprintf(txn->sink, sizeof txn->sink, "%s", options->sink);
        txn->epoch = options->epoch;
    }
    make_begin(options, &body);
    if (txn == NULL || body.failed) {
        free(txn);
        cx_buf_clear(&body);
        return cx_no_memory(error);
    }
    struct cx_call call = {
        .client = client,
        .method = "PUT",
        .origin = origin,
        .only_here = origin != NULL,
        .body = {.data = body.data, .len = body.len, .json = true, .there = true},
        .begins = true,
        .checkpointed = checkpointed};
    snprintf(call.path, sizeof call.path, "/v1/transactions/%s", txn->xid);
    code = cx_call_run(&call, error);
    if (code == 0)
        code = check_copies(options, call.json, error);
    code = give_txn(txn, code, &call, ret_txn, error);
    cx_call_clear(&call);
    cx_buf_clear(&body);
    return code;
}

static int look_and_give(struct chxa_client *client, const char *xid, bool past_writing,
                         struct chxa_txn **ret_txn, struct chxa_error *error)
{
    int code = cx_check_id("the transaction's id", xid, error);
    if (code)
        return code;
    struct chxa_txn *txn = txn_new(client, xid);
    if (txn == NULL)
        return cx_no_memory(error);
    struct cx_call call;
    code = cx_call_get_txn(client, xid, 0, &call, error);
    enum chxa_txn_state state = error->state;
    if (code == 0 && past_writing) {
        /* Any node can answer for a committed transaction, even if its owner is gone. */
        if (error->state == CHXA_STATE_COMMITTED)
            error->owner_url[0] = '\0';
        error->state = CHXA_STATE_INITIALIZED;
    }
    code = give_txn(txn, code, &call, ret_txn, error);
    error->state = state;
    cx_call_clear(&call);
    return code;
}

int chxa_join(struct chxa_client *client, const char *xid, struct chxa_txn **ret_txn,
              struct chxa_error *error)
{
    return look_and_give(client, xid, false, ret_txn, cx_error_start(error));
}

int chxa_replay(struct chxa_client *client, const char *xid, struct chxa_txn **ret_txn,
                struct chxa_error *error)
{
    return look_and_give(client, xid, true, ret_txn, cx_error_start(error));
}

const char *chxa_txn_xid(const struct chxa_txn *txn)
{
    return txn->xid;
}

const char *chxa_txn_owner_url(const struct chxa_txn *txn)
{
    return txn->owner_url;
}

void chxa_txn_free(struct chxa_txn *txn)
{
    if (txn)
        free(txn->settings);
    free(txn);
}

int chxa_end(struct chxa_txn *txn, struct chxa_error *error)
{
    error = cx_error_start(error);
    if (txn->streams)
        return cx_fail(error, CHXA_ERR_MISUSE, "%u streams of this transaction are open",
                       txn->streams);
    if (txn->ended)
        return cx_fail(error, CHXA_ERR_MISUSE, "the handle was ended before");
    txn->ended = true;
    return cx_done(error);
}

/* ---- settings ---- */

/* Appends "name=value" as a URL parameter. */
static int put_setting(struct cx_buf *params, const char *setting, struct chxa_error *error)
{
    char name[SETTING_NAME_BYTES_MAX + 1];
    size_t len = setting ? strspn(setting, SETTING_NAME_CHARS) : 0;
    if (len == 0 || len >= sizeof name || setting[len] != '=')
        return cx_fail(error, CHXA_ERR_INVALID_REQUEST, "the setting \"%.200s\" is not name=value",
                       setting ? setting : "");
    snprintf(name, sizeof name, "%.*s", (int)len, setting);
    if (chxa_has_word("write_id views overwrite sink epoch query user password", name,
                      strncasecmp) &&
        strcmp(setting, "views=apply") != 0)
        return cx_fail(error, CHXA_ERR_INVALID_REQUEST, "%s is not a setting of ClickHouse", name);
    cx_buf_printf(params, "&%s=", name);
    cx_buf_uri(params, setting + len + 1);
    return params->failed ? cx_no_memory(error) : 0;
}

int chxa_txn_set_settings(struct chxa_txn *txn, const char *const *settings, size_t n,
                          struct chxa_error *error)
{
    error = cx_error_start(error);
    if (txn->ended || txn->streams)
        return cx_fail(error, CHXA_ERR_MISUSE, "the handle was ended, or has open streams");
    struct cx_buf params = {0};
    for (size_t i = 0; i < n; i++) {
        if (put_setting(&params, settings[i], error)) {
            cx_buf_clear(&params);
            return error->code;
        }
    }
    free(txn->settings);
    txn->settings = params.data;
    return cx_done(error);
}

/* ---- write ---- */

/* A finished transaction may have dropped its lists of parts, and kept their number. */
static uint64_t count_parts(const json_t *write)
{
    const json_t *parts = json_object_get(write, "parts");
    if (json_object_get(write, "part_count"))
        return cx_json_number(write, "part_count");
    return json_is_array(parts) ? json_array_size(parts) : cx_json_number(write, "parts");
}

static void read_written(const json_t *json, struct chxa_written *ret_written)
{
    if (ret_written)
        *ret_written =
            (struct chxa_written){.seq = cx_json_number(json, "seq"),
                                  .rows = cx_json_number(json, "rows"),
                                  .bytes = cx_json_number(json, "bytes"),
                                  .parts = count_parts(json),
                                  .replay = json_is_true(json_object_get(json, "replay")),
                                  .batched = json_is_true(json_object_get(json, "batched"))};
}

/* False if the entry has a different body, which means that the node refused ours. The node counts
 * decompressed bytes, so we cannot check a compressed body. */
static bool is_ours(const struct cx_write *write, const json_t *entry)
{
    return write->body.content_encoding || cx_json_number(entry, "body_bytes") == write->body.len;
}

/* Looks for the write in the record. 0: it is there; 1: it is not; else an error. */
static int look_for(const struct cx_write *write, struct chxa_written *ret_written)
{
    struct chxa_error error = {0};
    struct cx_call call = {.client = write->client,
                           .method = "GET",
                           .origin = write->owner_url,
                           .deadline = write->deadline,
                           .cancel = write->cancel};
    snprintf(call.path, sizeof call.path, "/v1/transactions/%s", write->xid);
    int code = cx_call_run(&call, &error);
    const json_t *writes = json_object_get(call.json, "writes");
    code = code == 0 ? 1 : code;
    for (size_t i = 0; code == 1 && i < json_array_size(writes); i++) {
        const json_t *entry = json_array_get(writes, i);
        const char *id = cx_json_text(entry, "write_id");
        if (id && strcmp(id, write->write_id) == 0) {
            code = is_ours(write, entry) ? 0 : CHXA_ERR_WRITE_ID_REUSED;
            if (code == 0)
                read_written(entry, ret_written);
        }
    }
    cx_call_clear(&call);
    return code;
}

/* The answer was lost and the body cannot be resent. Polls the record, because the write may still
 * be in progress. */
static int clear_up(const struct cx_write *write, const struct cx_call *lost,
                    struct chxa_written *ret_written, struct chxa_error *error)
{
    uint64_t next = cx_now_ms(), pause = 50;
    while (cx_sleep_until(next, write->cancel)) {
        int found = look_for(write, ret_written);
        if (found == 0)
            return cx_done(error);
        if (cx_away_is_rolled_back(lost, write->owner_url, error))
            break;
        next = cx_now_ms() + pause;
        if (found < 0 || next >= write->deadline)
            break;
        pause = pause < 2000 ? pause * 2 : pause;
    }
    return error->code; /* lost with an unknown outcome, unless it is rolled back */
}

static char *write_target(const struct cx_write *write)
{
    struct cx_buf target = {0};
    cx_buf_printf(&target, "/v1/transactions/%s/writes?write_id=%s%s", write->xid, write->write_id,
                  write->views_skip ? "&views=skip" : "");
    if (write->overwrite) {
        cx_buf_puts(&target, "&overwrite=");
        cx_buf_uri(&target, write->overwrite);
    }
    if (write->views) {
        cx_buf_puts(&target, "&views=");
        cx_buf_uri(&target, write->views);
    }
    if (write->writer->sink[0])
        cx_buf_printf(&target, "&sink=%s&epoch=%" PRIu64, write->writer->sink,
                      write->writer->epoch);
    if (write->writer->settings)
        cx_buf_puts(&target, write->writer->settings);
    cx_buf_puts(&target, "&query=");
    cx_buf_uri(&target, write->query);
    if (target.failed)
        cx_buf_clear(&target);
    return target.data;
}

/* A write that stages nothing, even if it is relayed to the owner. */
static void put_probe(const struct cx_write *write, struct cx_buf *target)
{
    cx_buf_printf(target, "/v1/transactions/%s/writes?query=", write->xid);
    cx_buf_uri(target, "INSERT INTO system.one FORMAT TSV");
    if (write->writer->sink[0])
        cx_buf_printf(target, "&sink=%s&epoch=%" PRIu64, write->writer->sink, write->writer->epoch);
}

int cx_write_run(struct cx_write *write, struct chxa_written *ret_written, struct chxa_error *error)
{
    char *target = write_target(write), owner[CHXA_URL_BYTES_MAX + 1];
    struct cx_buf probe = {0};
    put_probe(write, &probe);
    if (target == NULL || probe.failed) {
        cx_buf_clear(&probe);
        free(target);
        return cx_no_memory(error);
    }
    snprintf(owner, sizeof owner, "%s", write->owner_url);
    struct cx_call call = {.client = write->client,
                           .method = "POST",
                           .target = target,
                           .origin = owner,
                           .probe = probe.data,
                           .moves = write->writer->stays ? NULL : write->xid,
                           .body = write->body,
                           .deadline = write->deadline,
                           .cancel = write->cancel,
                           .only_here = true};
    call.is_long = !write->body.read && write->body.len == 0 && chxa_insert_selects(write->query);
    int code = cx_call_run(&call, error);
    write->deadline = call.deadline;
    write->body.len = call.body.len;
    if (code == 0) {
        read_written(call.json, ret_written);
        snprintf(write->owner_url, sizeof owner, "%s", call.answered_by);
    } else if (error->outcome == CHXA_OUTCOME_UNKNOWN && write->body.read) {
        code = clear_up(write, &call, ret_written, error);
    }
    if (code == 0)
        cx_answered_add(write);
    cx_call_clear(&call);
    cx_buf_clear(&probe);
    free(target);
    return code;
}

static int write_checked(struct chxa_txn *txn, struct cx_write *write,
                         struct chxa_written *ret_written, struct chxa_error *error)
{
    char made[40];
    int code = 0;
    if (txn->ended)
        return cx_fail(error, CHXA_ERR_MISUSE, "the handle was ended: no more writes");
    if (write->query == NULL || strlen(write->query) > QUERY_BYTES_MAX)
        return cx_fail(error, CHXA_ERR_INVALID_QUERY, "no statement, or one over 1 MiB");
    if (write->write_id)
        code = cx_check_id("write_id", write->write_id, error);
    if (code)
        return code;
    write->is_named = write->write_id != NULL;
    if (write->write_id == NULL) {
        cx_random_id(made, sizeof made);
        write->write_id = made;
    }
    write->client = txn->client;
    write->xid = txn->xid;
    write->writer = txn;
    write->owner_url = txn->owner_url;
    write->deadline = cx_client_deadline(txn->client, 0);
    write->body.there = true;
    code = cx_write_run(write, ret_written, error);
    write->write_id = NULL;
    return code;
}

int chxa_write(struct chxa_txn *txn, const char *query, const void *data, size_t data_bytes,
               const char *write_id, bool views_skip, struct chxa_written *ret_written,
               struct chxa_error *error)
{
    error = cx_error_start(error);
    struct cx_write write = {.query = query,
                             .write_id = write_id,
                             .views_skip = views_skip,
                             .body = {.data = data, .len = data_bytes}};
    return write_checked(txn, &write, ret_written, error);
}

int chxa_overwrite(struct chxa_txn *txn, const char *table, const char *partitions,
                   const char *views, const char *write_id, struct chxa_error *error)
{
    error = cx_error_start(error);
    if (table == NULL || partitions == NULL)
        return cx_fail(error, CHXA_ERR_INVALID_REQUEST, "the table or the partitions are missing");
    struct cx_buf query = {0};
    cx_buf_printf(&query, "INSERT INTO %s FORMAT TabSeparated", table);
    struct cx_write write = {.query = query.data,
                             .write_id = write_id,
                             .overwrite = partitions,
                             .views = views,
                             .body = {.data = ""}};
    int code = query.failed ? cx_no_memory(error) : write_checked(txn, &write, NULL, error);
    cx_buf_clear(&query);
    return code;
}

int chxa_write_from(struct chxa_txn *txn, const char *query, chxa_read_function *read,
                    chxa_rewind_function *rewind, void *context, const char *content_encoding,
                    const char *write_id, bool views_skip, struct chxa_written *ret_written,
                    struct chxa_error *error)
{
    error = cx_error_start(error);
    if (read == NULL)
        return cx_fail(error, CHXA_ERR_INVALID_REQUEST, "the read function is missing");
    if (content_encoding && !chxa_xid_valid(content_encoding))
        return cx_fail(error, CHXA_ERR_INVALID_REQUEST, "content_encoding is not a valid name");
    struct cx_write write = {.query = query,
                             .write_id = write_id,
                             .views_skip = views_skip,
                             .body = {.read = read,
                                      .rewind = rewind,
                                      .context = context,
                                      .content_encoding = content_encoding}};
    return write_checked(txn, &write, ret_written, error);
}
