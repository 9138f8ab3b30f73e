/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of what parses requests (head, target, body framing; no sockets): a stream of bytes
 * is read as pipelined requests, whole, byte by byte and in odd pieces, which must give the same;
 * and what is accepted must be free of what lets two parsers disagree.
 */
#include "base/buf.h"
#include "fuzz/target.h"
#include "http/parser.h"

#include <strings.h>

static const struct config limits = {
    .http_head_bytes_max = 2000, .http_url_bytes_max = 600, .http_headers_max = 20};

/* The next bytes, as if one read had brought them. A copy of its own, so that a sanitizer sees
 * reads behind it. */
struct feed {
    const char *data;
    size_t left;
    size_t step;
};

static char *feed_next(const struct feed *feed, size_t *ret_len)
{
    *ret_len = feed->left < feed->step ? feed->left : feed->step;
    char *copy = malloc(*ret_len ? *ret_len : 1);
    assert(copy);
    memcpy(copy, feed->data, *ret_len);
    return copy;
}

static void feed_used(struct feed *feed, size_t used)
{
    assert(used <= feed->left);
    feed->data += used;
    feed->left -= used;
}

/* What is asserted of the bytes of an accepted head, with the empty lines before it. */
static void check_bytes(const char *head, size_t len)
{
    assert(len <= limits.http_head_bytes_max && len >= 4);
    assert(memcmp(head + len - 4, "\r\n\r\n", 4) == 0);
    for (size_t i = 0; i < len; i++) {
        char c = head[i];
        assert(c != '\0');
        assert((c == '\n') == (i > 0 && head[i - 1] == '\r'));
        if (i > 0 && head[i - 1] == '\n')
            assert(c != ' ' && c != '\t');
    }
}

static unsigned count(const struct http_head *head, const char *name)
{
    unsigned n = 0;
    for (size_t i = 0; i < head->n_headers; i++)
        n += strcasecmp(head->headers[i].name, name) == 0;
    return n;
}

static void check_head(const struct http_head *head)
{
    unsigned lengths = count(head, "Content-Length");
    unsigned codings = count(head, "Transfer-Encoding");
    assert(lengths + codings <= 1 && head->minor <= 1);
    assert(head->framing != HTTP_FRAMING_CHUNKED || (codings == 1 && head->minor == 1));
    assert(head->framing != HTTP_FRAMING_LENGTH || (lengths == 1 && head->content_length));
    assert(head->framing != HTTP_FRAMING_NONE || (codings == 0 && head->content_length == 0));
    assert(lengths == 0 ||
           strtoull(http_head_header(head, "Content-Length"), NULL, 10) == head->content_length);
    assert(count(head, "Host") == 1 || (head->minor == 0 && count(head, "Host") == 0));
    assert(strlen(head->target) <= limits.http_url_bytes_max && *head->target);
    assert(head->n_headers <= limits.http_headers_max && head->n_params <= HTTP_PARAMS_MAX);
    assert(*head->path == '/' || strcmp(head->path, "*") == 0);
    for (size_t i = 0; i < head->n_headers; i++) {
        assert(*head->headers[i].name && !strpbrk(head->headers[i].name, " \t\r\n:,;\"/"));
        assert(!strpbrk(head->headers[i].value, "\r\n"));
    }
}

static void describe(struct buf *out, const struct http_head *head)
{
    buf_printf(out, "%s %s %s %u%d%d %d %llu\n", head->method, head->target, head->path,
               head->minor, head->keep_alive, head->expect_continue, (int)head->framing,
               (unsigned long long)head->content_length);
    for (size_t i = 0; i < head->n_params; i++)
        buf_printf(out, "?%s=%s\n", head->params[i].name, head->params[i].value);
    for (size_t i = 0; i < head->n_headers; i++)
        buf_printf(out, "%s: %s\n", head->headers[i].name, head->headers[i].value);
}

/* False when the stream ended or was refused. */
static bool take_head(struct http_parser *parser, struct feed *feed, struct http_head *ret_head,
                      struct buf *out)
{
    const char *start = feed->data;
    struct error error = {0};
    int code = 0;
    http_parser_start(parser, &limits);
    while (feed->left && parser->stage < HTTP_STAGE_BODY && code == 0) {
        size_t len;
        size_t used;
        char *piece = feed_next(feed, &len);
        code = http_parser_head(parser, piece, len, &used, ret_head, &error);
        if (code == 0) {
            assert(used <= len && used > 0);
            feed_used(feed, used);
        }
        free(piece);
    }
    bool complete = parser->stage >= HTTP_STAGE_BODY && code == 0;
    if (complete)
        check_bytes(start, (size_t)(feed->data - start));
    if (code)
        buf_printf(out, "refused %d: %s\n", code, error_message(&error));
    error_clear(&error);
    return complete;
}

static bool take_body(struct http_parser *parser, struct feed *feed, const struct http_head *head,
                      struct buf *out)
{
    uint64_t content = 0;
    while (parser->stage == HTTP_STAGE_BODY && feed->left) {
        size_t len;
        size_t used = 0;
        size_t data_len = 0;
        struct error error = {0};
        char *piece = feed_next(feed, &len);
        if (http_parser_body(parser, piece, len, &used, &data_len, &error)) {
            buf_printf(out, "broken: %s\n", error_message(&error));
            error_clear(&error);
            free(piece);
            return false;
        }
        assert(used <= len && used > 0 && data_len <= used);
        buf_append(out, piece + used - data_len, data_len);
        content += data_len;
        feed_used(feed, used);
        free(piece);
    }
    bool done = parser->stage == HTTP_STAGE_DONE;
    assert(head->framing != HTTP_FRAMING_LENGTH || content <= head->content_length);
    assert(head->framing != HTTP_FRAMING_LENGTH || done == (content == head->content_length));
    assert(head->framing != HTTP_FRAMING_CHUNKED || !done ||
           memcmp(feed->data - 4, "\r\n\r\n", 4) == 0);
    buf_printf(out, "\nbody %s\n", done ? "whole" : "cut");
    return done;
}

static struct buf transcript(const uint8_t *data, size_t size, size_t step)
{
    struct feed feed = {(const char *)data, size, step};
    struct buf out = {0};
    struct http_parser parser = {0};
    struct http_head head = {0};
    bool goes_on = true;
    while (goes_on && take_head(&parser, &feed, &head, &out)) {
        check_head(&head);
        describe(&out, &head);
        goes_on = take_body(&parser, &feed, &head, &out);
        http_head_clear(&head);
    }
    http_parser_clear(&parser);
    return out;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t steps[] = {1, 7, size % 61 + 2};
    struct buf whole = transcript(data, size, size + 1);
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        struct buf pieces = transcript(data, size, steps[i]);
        assert(pieces.len == whole.len);
        assert(whole.len == 0 || memcmp(pieces.data, whole.data, whole.len) == 0);
        buf_clear(&pieces);
    }
    buf_clear(&whole);
    return 0;
}
