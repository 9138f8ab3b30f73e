/* SPDX-License-Identifier: Apache-2.0
 *
 * See parser.h. llhttp is started anew for each request and paused at its end, so it never decides
 * what follows: an Upgrade header has no effect.
 */
#include "http/parser.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

/* ---- llhttp's callbacks ---- */

static int on_begin(llhttp_t *llhttp)
{
    struct http_parser *parser = llhttp->data;
    parser->stage = HTTP_STAGE_HEAD;
    return HPE_OK;
}

/* Appends a piece of the target, of a name or of a value. Those of a trailer are dropped. */
static int on_text(llhttp_t *llhttp, const char *data, size_t len)
{
    struct http_parser *parser = llhttp->data;
    if (parser->stage == HTTP_STAGE_HEAD) {
        buf_append(&parser->text, data, len);
        parser->text_bytes = parser->text.cap;
    }
    return HPE_OK;
}

static int on_text_end(llhttp_t *llhttp)
{
    return on_text(llhttp, "", 1);
}

/* Ends a value, and trims the trailing white space that llhttp leaves. The name's NUL ends the
 * loop. */
static int on_value_end(llhttp_t *llhttp)
{
    struct buf *text = &((struct http_parser *)llhttp->data)->text;
    while (text->len && (text->data[text->len - 1] == ' ' || text->data[text->len - 1] == '\t'))
        text->len--;
    return on_text_end(llhttp);
}

static int on_head_end(llhttp_t *llhttp)
{
    struct http_parser *parser = llhttp->data;
    parser->stage = HTTP_STAGE_BODY;
    parser->lines.kind = HTTP_LINE_CHUNK_SIZE;
    return HPE_PAUSED;
}

static int on_chunk_size(llhttp_t *llhttp)
{
    struct http_parser *parser = llhttp->data;
    parser->remaining = llhttp->content_length;
    parser->lines.kind = parser->remaining ? HTTP_LINE_CHUNK_END : HTTP_LINE_TRAILER;
    return HPE_OK;
}

static int on_content(llhttp_t *llhttp, const char *data, size_t len)
{
    struct http_parser *parser = llhttp->data;
    (void)data;
    assert(len <= parser->remaining);
    parser->remaining -= len;
    return HPE_OK;
}

static int on_end(llhttp_t *llhttp)
{
    struct http_parser *parser = llhttp->data;
    parser->stage = HTTP_STAGE_DONE;
    return HPE_PAUSED;
}

static const llhttp_settings_t callbacks = {
    .on_message_begin = on_begin,
    .on_url = on_text,
    .on_url_complete = on_text_end,
    .on_header_field = on_text,
    .on_header_field_complete = on_text_end,
    .on_header_value = on_text,
    .on_header_value_complete = on_value_end,
    .on_headers_complete = on_head_end,
    .on_chunk_header = on_chunk_size,
    .on_body = on_content,
    .on_message_complete = on_end,
};

/* ---- feeding ---- */

void http_parser_start(struct http_parser *parser, const struct config *limits)
{
    http_parser_clear(parser);
    *parser = (struct http_parser){.limits = limits};
    llhttp_init(&parser->llhttp, HTTP_REQUEST, &callbacks);
    parser->llhttp.data = parser;
}

void http_parser_clear(struct http_parser *parser)
{
    buf_clear(&parser->text);
}

/* Passes the bytes to llhttp. It always takes them all, because it pauses only at the end of a line
 * or of the content. */
static int feed(struct http_parser *parser, const char *data, size_t len, struct error *error)
{
    llhttp_errno_t status = len ? llhttp_execute(&parser->llhttp, data, len) : HPE_OK;
    if (status == HPE_PAUSED) {
        assert(llhttp_get_error_pos(&parser->llhttp) == data + len);
        llhttp_resume(&parser->llhttp);
    } else if (status != HPE_OK) {
        return error_set(error, CHXA_E_INVALID_REQUEST, "the request is not valid HTTP/1.1: %s",
                         llhttp_get_error_reason(&parser->llhttp));
    }
    return 0;
}

/* Feeds at most the rest of the line, and adds these bytes to *used. llhttp also gets the bytes
 * before one that lines.h refuses: the earlier fault is reported, as it is when they come apart. */
static int feed_line(struct http_parser *parser, const char *data, size_t len, size_t *used,
                     struct error *error)
{
    struct http_lines_run run;
    const char *line = data + *used;
    int refused = http_lines_check(&parser->lines, parser->limits, line, len - *used, &run, error);
    int code = run.is_extension ? 0 : feed(parser, line, run.len, error);
    *used += run.len;
    return code ? code : refused;
}

/* ---- the head ---- */

static void take_fields(struct http_parser *parser, struct http_head *head)
{
    size_t len = parser->text.len;
    head->target = head->bytes = buf_take(&parser->text);
    for (const char *at = strchr(head->target, '\0') + 1; at < head->bytes + len;) {
        const char *value = strchr(at, '\0') + 1;
        head->headers = mem_grow(head->headers, head->n_headers, sizeof *head->headers);
        head->headers[head->n_headers++] = (struct http_field){at, value};
        at = strchr(value, '\0') + 1;
    }
}

static int take_head(struct http_parser *parser, struct http_head *ret_head, struct error *error)
{
    const llhttp_t *llhttp = &parser->llhttp;
    if (llhttp->http_major != 1)
        return error_set(error, CHXA_E_INVALID_REQUEST, "only HTTP/1.0 and HTTP/1.1 are supported");
    struct http_head head = {
        .method = llhttp_method_name((llhttp_method_t)llhttp->method),
        .minor = llhttp->http_minor,
        /* In HTTP/1.0, llhttp lets keep-alive win over close. */
        .keep_alive = llhttp_should_keep_alive(llhttp) && !(llhttp->flags & F_CONNECTION_CLOSE),
        .content_length = llhttp->content_length,
    };
    if (llhttp->flags & F_CHUNKED)
        head.framing = HTTP_FRAMING_CHUNKED;
    else if (head.content_length)
        head.framing = HTTP_FRAMING_LENGTH;
    take_fields(parser, &head);
    int code = http_head_check(&head, error);
    if (code) {
        http_head_clear(&head);
        return code;
    }
    parser->framing = head.framing;
    parser->remaining = head.content_length;
    if (head.framing == HTTP_FRAMING_NONE)
        parser->stage = HTTP_STAGE_DONE;
    *ret_head = head;
    return 0;
}

int http_parser_head(struct http_parser *parser, const char *data, size_t len, size_t *ret_used,
                     struct http_head *ret_head, struct error *error)
{
    assert(parser->stage < HTTP_STAGE_BODY);
    size_t used = 0;
    int code = 0;
    while (code == 0 && used < len && parser->stage < HTTP_STAGE_BODY)
        code = feed_line(parser, data, len, &used, error);
    if (code == 0 && parser->stage == HTTP_STAGE_BODY)
        code = take_head(parser, ret_head, error);
    if (code == 0)
        *ret_used = used;
    return code;
}

/* ---- the body ---- */

int http_parser_body(struct http_parser *parser, const char *data, size_t len, size_t *ret_used,
                     size_t *ret_content, struct error *error)
{
    assert(parser->stage >= HTTP_STAGE_BODY);
    size_t used = 0;
    int code = 0;
    while (code == 0 && used < len && parser->stage == HTTP_STAGE_BODY && parser->remaining == 0)
        code = feed_line(parser, data, len, &used, error);
    size_t content = len - used < parser->remaining ? len - used : (size_t)parser->remaining;
    if (code == 0)
        code = feed(parser, data + used, content, error);
    if (code)
        return code;
    *ret_used = used + content;
    *ret_content = content;
    return 0;
}
