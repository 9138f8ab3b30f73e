/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_request.h.
 */
#include "api/write_request.h"

#include "api/request_options.h"
#include "base/mem.h"
#include "base/metrics.h"

#include <stdlib.h>
#include <string.h>

/* Bytes to decode at a time. */
#define FEED_BYTES ((size_t)64 * 1024)
/* After so many, the loop gets a turn. Nothing else would pause a body that is only compared. */
#define TURN_BYTES ((size_t)4 * 1024 * 1024)

/* ---- decoding the body ---- */

int write_request_open(struct write_request *in, struct api_call *call, struct error *error)
{
    struct http_request *request = call->request;
    const char *native = http_request_param(request, "decompress");
    bool blocks = native && *native && strcmp(native, "0") != 0;
    enum body_coding coding;
    in->call = call;
    if (!body_coding_of(http_request_header(request, "Content-Encoding"), &coding))
        return error_set(error, CHXA_E_UNSUPPORTED_ENCODING,
                         "Content-Encoding must be one of gzip, deflate, zstd, lz4 and br");
    if (blocks && coding != BODY_CLEAR)
        return error_set(error, CHXA_E_UNSUPPORTED_ENCODING,
                         "decompress=1 together with a Content-Encoding is not supported");
    in->clear = !blocks && coding == BODY_CLEAR;
    in->decoder = body_decoder_new(blocks ? BODY_NATIVE : coding);
    return 0;
}

static void later_closed(uv_handle_t *handle)
{
    free(handle);
}

static void cancel_later(struct write_request *in)
{
    if (in->later)
        uv_close((uv_handle_t *)in->later, later_closed);
    in->later = NULL;
}

void write_request_close(struct write_request *in)
{
    cancel_later(in);
    body_decoder_free(in->decoder);
    buf_clear(&in->rows);
    hash_free(in->compared);
    options_clear(&in->options);
    write_params_clear(&in->taken);
    if (in->call)
        budget_give(in->call->api->budget, in->held);
}

static size_t memory_of(const struct write_request *in)
{
    return (in->decoder ? body_decoder_memory(in->decoder) : 0) + in->rows.cap + in->beside;
}

void write_request_count(struct write_request *in)
{
    size_t bytes = memory_of(in);
    if (bytes < in->held)
        budget_hold(in->call->api->budget, &in->held, bytes);
}

int write_request_decode(struct write_request *in, char *to, size_t room, size_t *ret_len,
                         struct error *error)
{
    struct budget *budget = in->call->api->budget;
    int code = body_decoder_take(in->decoder, to, room, ret_len, error);
    /* Charged after allocation, so one step of one body at a time may exceed the limit. */
    size_t bytes = memory_of(in);
    if (code || budget_hold(budget, &in->held, bytes))
        return code;
    metrics_count(METRIC_body_memory_short_total, 1, "refused", NULL);
    if (bytes > budget->bytes_max)
        return error_set(error, CHXA_E_UNSUPPORTED_ENCODING,
                         "decompressing the body needs %zu bytes, more than body_memory_bytes_max",
                         bytes);
    return error_set(error, CHXA_E_BUSY,
                     "running requests use all of body_memory_bytes_max: try again");
}

/* ---- to the coordinator ---- */

static void fail(struct write_request *in, int code, struct error *error)
{
    in->ended = true;
    coord_write_fail(in->write, code, error_message(error));
    error_clear(error);
}

/* The body has ended: checks that it is complete. */
static void end_rows(struct write_request *in)
{
    struct error error = {0};
    bool needed = coord_write_needs_body(in->write);
    int code = body_decoder_end(in->decoder, needed, &error);
    if (code == 0 && needed && http_request_header(in->call->request, "Content-Length") == NULL &&
        http_request_header(in->call->request, "Transfer-Encoding") == NULL)
        /* without either header, we cannot detect a truncated body */
        code = error_set(&error, CHXA_E_LENGTH_REQUIRED, "%s",
                         chxa_error_text(CHXA_E_LENGTH_REQUIRED));
    if (code) {
        fail(in, code, &error);
        return;
    }
    in->ended = true;
    coord_write_end(in->write);
}

static void pass_rows(struct write_request *in, const char *data, size_t len)
{
    if (in->compared)
        hash_update(in->compared, data, len);
    coord_write_data(in->write, data, len);
}

/* Passes one piece to the coordinator. Returns false if none is available. */
static bool feed_piece(struct write_request *in)
{
    char piece[FEED_BYTES];
    struct error error = {0};
    size_t len = in->rows.len - in->rows_at;
    if (len) {
        len = len < FEED_BYTES ? len : FEED_BYTES;
        in->rows_at += len;
        pass_rows(in, in->rows.data + in->rows_at - len, len);
        return true;
    }
    int code = write_request_decode(in, piece, sizeof piece, &len, &error);
    if (code)
        fail(in, code, &error);
    else if (len)
        pass_rows(in, piece, len);
    in->fed_bytes += len;
    return len > 0;
}

static const struct http_body_handler whole_body;
static void feed(struct write_request *in);

static void feed_on(uv_idle_t *later)
{
    struct write_request *in = later->data;
    cancel_later(in);
    in->fed_bytes = 0;
    feed(in);
}

/* True if the rest must wait for the loop's next turn, which then feeds it. */
static bool yields(struct write_request *in)
{
    if (in->fed_bytes >= TURN_BYTES && in->later == NULL) {
        in->later = mem_alloc(sizeof *in->later);
        uv_idle_init(ch_client_loop(in->call->api->clickhouse), in->later);
        in->later->data = in;
        uv_idle_start(in->later, feed_on);
    }
    return in->later != NULL;
}

/* Feeds the rows that came with the statement, then the decoder's output, then reads more. */
static void feed(struct write_request *in)
{
    while (in->wanted && !in->ended && !yields(in) && feed_piece(in))
        continue;
    if (!in->wanted || in->ended || in->later) {
        if (in->reading && !in->body_over)
            http_request_pause(in->call->request);
    } else if (in->body_over) {
        end_rows(in);
    } else if (in->reading) {
        http_request_resume(in->call->request);
    } else {
        in->reading = true;
        /* The client's body has met the limit; its shares may be larger. */
        uint64_t bytes_max = in->params.share.hop ? 0 : in->call->api->config->body_bytes_max;
        http_request_read(in->call->request, &whole_body, bytes_max, in);
    }
}

/* Flow control: the coordinator resumes or pauses the rows. */
static void flow(void *arg, bool want)
{
    struct write_request *in = arg;
    bool feeding = in->wanted; /* a pause comes from inside coord_write_data */
    in->wanted = want;
    if (want && !feeding)
        feed(in);
}

static void body_data(struct http_request *request, void *arg, const char *data, size_t len)
{
    struct write_request *in = arg;
    (void)request;
    if (in->clear && in->wanted && !in->ended)
        pass_rows(in, data, len);
    else
        body_decoder_put(in->decoder, data, len);
    feed(in);
}

/* For a body that is read here from its first byte. */
static void whole_body_data(struct http_request *request, void *arg, const char *data, size_t len)
{
    struct write_request *in = arg;
    if (!in->clear && !in->ended)
        coord_write_encoded(in->write, data, len);
    body_data(request, arg, data, len);
}

static void body_end(struct http_request *request, void *arg)
{
    struct write_request *in = arg;
    (void)request;
    in->body_over = true;
    feed(in);
}

void write_request_abort_error(const struct config *config, int code, struct error *error)
{
    if (code == CHXA_E_BODY_TOO_LARGE)
        error_set(error, code,
                  "the body, as it is sent, is larger than %llu bytes (body_bytes_max): split it "
                  "into several writes",
                  (unsigned long long)config->body_bytes_max);
    else
        error_set(error, code, "%s", chxa_error_text(code));
}

static void body_abort(struct http_request *request, void *arg, int code)
{
    struct write_request *in = arg;
    struct error error = {0};
    (void)request;
    write_request_abort_error(in->call->api->config, code, &error);
    if (in->write)
        coord_write_fail(in->write, code, error_message(&error));
    error_clear(&error);
}

const struct http_body_handler write_request_body = {body_data, body_end, body_abort};
static const struct http_body_handler whole_body = {whole_body_data, body_end, body_abort};

static void client_gone(struct http_request *request, void *arg)
{
    struct write_request *in = arg;
    if (in->body_over && in->write)
        coord_write_fail(in->write, CHXA_E_BODY_TRUNCATED, "the client has closed its connection");
    else
        body_abort(request, arg, CHXA_E_BODY_TRUNCATED);
}

static void probe(void *arg)
{
    struct write_request *in = arg;
    http_request_probe(in->call->request);
}

/* ---- names and settings ---- */

int write_request_name(struct write_request *in, const char *xid, const char *query,
                       const char *own, struct error *error)
{
    int64_t body_bytes = http_request_body_bytes(in->call->request);
    char *rest = NULL;
    int code =
        request_options_take_insert(in->call->request, own, query, &in->options, &rest, error);
    in->params = (struct coord_write_params){
        .xid = xid,
        .caller = in->call->caller,
        .body_bytes = in->clear && body_bytes > 0 ? (uint64_t)body_bytes : 0,
        .flow = flow,
        .probe = probe,
    };
    if (in->is_implicit)
        options_make_implicit(&in->options);
    coord_write_take_options(&in->params, &in->options);
    in->taken.condition_has_braces = in->params.condition && strchr(in->params.condition, '{');
    if (code == 0)
        code = write_params_read(&in->taken, in->call, rest ? rest : query, own, in->takes_token,
                                 error);
    free(rest);
    return code;
}

void write_request_name_parts(struct write_request *in, const char *xid, const char *write_id)
{
    in->params = (struct coord_write_params){
        .xid = xid,
        .query = "",
        .write_id = write_id,
        .share = {.hop = 1},
        .is_parts = true,
        .flow = flow,
    };
}

bool write_request_read_session(struct write_request *in, session_cb *done, void *arg)
{
    return write_params_read_session(&in->taken.head, in->taken.database, in->call, done, arg);
}

static const char *setting_of(const void *arg, const char *name)
{
    const struct write_request *in = arg;
    return write_params_setting(&in->taken, in->call, name);
}

int write_request_take_session(struct write_request *in, struct error *error)
{
    int code = write_params_take_session(&in->taken, in->call, error);
    in->params.query = in->taken.statement;
    in->params.database = in->taken.database;
    in->params.settings = in->taken.settings.items;
    in->params.n_settings = in->taken.settings.n;
    in->params.own = (struct coord_own){.params = in->taken.own.items,
                                        .n_params = in->taken.own.n,
                                        .reads = in->taken.reads,
                                        .temporary = in->call->session.tables,
                                        .n_temporary = in->call->session.n_tables};
    in->dedup = (struct dedup_insert){.caller = in->call->caller,
                                      .head = &in->taken.head,
                                      .setting = setting_of,
                                      .arg = in,
                                      .settings = in->taken.settings.items,
                                      .n_settings = in->taken.settings.n,
                                      .text = in->taken.statement};
    in->params.dedup = &in->dedup;
    in->params.token = setting_of(in, INSERT_TOKEN);
    return code;
}

/* ---- the INSERT ---- */

static void written(void *arg, const struct coord_reply *reply)
{
    struct write_request *in = arg;
    in->write = NULL;
    cancel_later(in);
    in->ended = true;
    http_request_on_gone(in->call->request, NULL, NULL);
    in->done(in->arg, reply);
}

void write_request_start(struct write_request *in, coord_cb *done, void *arg)
{
    in->done = done;
    in->arg = arg;
    in->ended = false;
    http_request_on_gone(in->call->request, client_gone, in);
    in->write = coord_write_start(in->call->api->coord, &in->params, written, in);
}
