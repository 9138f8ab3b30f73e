/* SPDX-License-Identifier: Apache-2.0
 *
 * See head.h. Anything ambiguous in a head is refused, never repaired. A proxy or load balancer in
 * front of this server must see the same request boundaries as we do.
 */
#include "http/head.h"

#include "proto/text.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

static int invalid(struct error *error, const char *what)
{
    return error_set(error, CHXA_E_INVALID_REQUEST, "%s", what);
}

bool http_is_token(const char *text)
{
    return *text && text[strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                                      "0123456789!#$%&'*+-.^_`|~")] == '\0';
}

static size_t header_count(const struct http_head *head, const char *name)
{
    size_t count = 0;
    for (size_t i = 0; i < head->n_headers; i++)
        count += strcasecmp(head->headers[i].name, name) == 0;
    return count;
}

const char *http_head_header(const struct http_head *head, const char *name)
{
    for (size_t i = 0; i < head->n_headers; i++)
        if (strcasecmp(head->headers[i].name, name) == 0)
            return head->headers[i].value;
    return NULL;
}

/* llhttp also reads a list of codings that ends in chunked, and ignores an empty list. */
static int head_framing(const struct http_head *head, struct error *error)
{
    const char *coding = http_head_header(head, "Transfer-Encoding");
    if (head->content_length > INT64_MAX)
        return invalid(error, "Content-Length is too large");
    if (coding == NULL)
        return 0;
    if (header_count(head, "Transfer-Encoding") > 1)
        return invalid(error, "the request has more than one Transfer-Encoding");
    if (head->framing != HTTP_FRAMING_CHUNKED || strcasecmp(coding, "chunked") != 0)
        return invalid(error, "Transfer-Encoding must be chunked");
    return head->minor == 0 ? invalid(error, "HTTP/1.0 does not allow Transfer-Encoding") : 0;
}

int http_head_check(struct http_head *head, struct error *error)
{
    size_t hosts = header_count(head, "Host");
    if (!chxa_has_word("GET HEAD POST PUT DELETE OPTIONS PATCH TRACE", head->method, strncmp))
        return error_set(error, CHXA_E_INVALID_REQUEST, "the method %s is not supported",
                         head->method);
    for (size_t i = 0; i < head->n_headers; i++)
        if (!http_is_token(head->headers[i].name)) /* llhttp allows spaces */
            return invalid(error, "a header name has an invalid character");
    if (hosts > 1)
        return invalid(error, "the request has more than one Host header");
    if (hosts == 0 && head->minor >= 1)
        return invalid(error, "an HTTP/1.1 request needs a Host header");
    int code = head_framing(head, error);
    if (code)
        return code;
    const char *expect = http_head_header(head, "Expect");
    if (expect && head->minor >= 1) {
        if (strcasecmp(expect, "100-continue") != 0 || header_count(head, "Expect") > 1)
            return error_set(error, CHXA_E_EXPECTATION_FAILED, "Expect must be 100-continue");
        head->expect_continue = head->framing != HTTP_FRAMING_NONE;
    }
    return http_target_decode(head, error);
}

void http_head_clear(struct http_head *head)
{
    free(head->bytes);
    free(head->headers);
    free(head->decoded);
    free(head->params);
    *head = (struct http_head){0};
}
