/* SPDX-License-Identifier: Apache-2.0
 *
 * See head.h. Anything ambiguous in a head is refused, never repaired. A proxy or load balancer in
 * front of this server must see the same request boundaries as we do.
 */
#include "http/head.h"

#include "base/mem.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

static int invalid(struct error *error, const char *what)
{
    return error_set(error, CHXA_E_INVALID_REQUEST, "%s", what);
}

/* ---- the scan ---- */

static int scan_too_large(const struct http_head_scan *scan, const struct config *limits,
                          struct error *error)
{
    if (scan->lines == 0 && scan->spaces == 1)
        return error_set(error, CHXA_E_URI_TOO_LONG,
                         "the URL is too long for a request head of %zu bytes",
                         limits->http_head_bytes_max);
    return error_set(error, CHXA_E_HEADERS_TOO_LARGE, "the request head is longer than %zu bytes",
                     limits->http_head_bytes_max);
}

static int scan_request_line(struct http_head_scan *scan, const struct config *limits,
                             unsigned char c, struct error *error)
{
    if (c == ' ' && scan->line_bytes == 0)
        return invalid(error, "the request line begins with a space");
    if (c == ' ' && ++scan->spaces > 2)
        return invalid(error, "the request line has more than two spaces");
    if (c < 0x20 || c == 0x7f)
        return invalid(error, "the request line contains a control character or a bare LF");
    if (c != ' ' && scan->spaces == 1 && ++scan->target_bytes > limits->http_url_bytes_max)
        return error_set(error, CHXA_E_URI_TOO_LONG, "the request target is longer than %zu bytes",
                         limits->http_url_bytes_max);
    return 0;
}

static int scan_header(const struct http_head_scan *scan, const struct config *limits,
                       unsigned char c, struct error *error)
{
    bool first = scan->line_bytes == 0;
    if (first && (c == ' ' || c == '\t'))
        return invalid(error, "a header is folded over several lines (obs-fold)");
    if ((c < 0x20 && c != '\t') || c == 0x7f)
        return invalid(error, "a header contains a control character or a bare LF");
    if (first && scan->lines > limits->http_headers_max)
        return error_set(error, CHXA_E_HEADERS_TOO_LARGE, "more than %zu header fields",
                         limits->http_headers_max);
    return 0;
}

static int scan_byte(struct http_head_scan *scan, const struct config *limits, unsigned char c,
                     struct error *error)
{
    bool empty = scan->line_bytes == 0;
    if (scan->cr && c != '\n')
        return invalid(error, "the request head contains a bare CR");
    if (scan->cr) {
        scan->done = empty && scan->lines > 0;
        scan->lines += !empty;
        scan->line_bytes = 0;
        scan->cr = false;
        return 0;
    }
    scan->cr = c == '\r';
    if (scan->cr)
        return scan->lines > 0 || empty || scan->spaces == 2
                   ? 0
                   : invalid(error, "the request line is not \"method target HTTP/1.1\"");
    int code = scan->lines == 0 ? scan_request_line(scan, limits, c, error)
                                : scan_header(scan, limits, c, error);
    scan->line_bytes++;
    return code;
}

int http_head_scan(struct http_head_scan *scan, const struct config *limits, const char *data,
                   size_t len, size_t *ret_used, size_t *ret_skip, struct error *error)
{
    size_t used = 0;
    size_t skip = 0;
    while (used < len && !scan->done) {
        int code = scan_byte(scan, limits, (unsigned char)data[used], error);
        if (code)
            return code;
        if (++scan->bytes > limits->http_head_bytes_max)
            return scan_too_large(scan, limits, error);
        used++;
        if (scan->lines == 0 && scan->line_bytes == 0)
            skip = used;
    }
    *ret_used = used;
    *ret_skip = skip;
    return 0;
}

/* ---- parsing: the scan guarantees valid line ends and a three-word request line ---- */

/* Terminates the text at the mark. Returns the text after the mark, or NULL if it is missing. */
static char *cut(char *text, const char *mark)
{
    char *at = strstr(text, mark);
    if (at == NULL)
        return NULL;
    *at = '\0';
    return at + strlen(mark);
}

/* "GET /path HTTP/1.1" */
static int head_request_line(struct http_head *head, char *line, struct error *error)
{
    static const char *const methods[] = {"GET",     "HEAD",  "POST",  "PUT", "DELETE",
                                          "OPTIONS", "PATCH", "TRACE", NULL};
    char *target = cut(line, " "), *version = target ? cut(target, " ") : NULL;
    const char *const *method = methods;
    while (*method && strcmp(*method, line) != 0)
        method++;
    if (*method == NULL || version == NULL || *target == '\0')
        return invalid(error, "the request line is not \"method target HTTP/1.1\"");
    if (strcmp(version, "HTTP/1.0") != 0 && strcmp(version, "HTTP/1.1") != 0)
        return invalid(error, "only HTTP/1.0 and HTTP/1.1 are supported");
    head->method = *method;
    head->target = target;
    head->minor = version[7] == '1';
    return 0;
}

bool http_is_token(const char *text)
{
    return *text && text[strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                                      "0123456789!#$%&'*+-.^_`|~")] == '\0';
}

static int head_field(struct http_head *head, char *line, struct error *error)
{
    char *value = cut(line, ":");
    if (value == NULL || !http_is_token(line))
        return invalid(error, "a header name has an invalid character");
    value += strspn(value, " \t");
    for (size_t len = strlen(value); len && (value[len - 1] == ' ' || value[len - 1] == '\t');
         len--)
        value[len - 1] = '\0';
    head->headers = mem_grow(head->headers, head->n_headers, sizeof *head->headers);
    head->headers[head->n_headers++] = (struct http_field){line, value};
    return 0;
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

/* Digits only: no sign, no list, no space inside. */
static bool length_parse(const char *text, uint64_t *ret_length)
{
    uint64_t length = 0;
    if (*text == '\0')
        return false;
    for (; *text; text++) {
        if (*text < '0' || *text > '9')
            return false;
        unsigned digit = (unsigned)(*text - '0');
        if (length > ((uint64_t)INT64_MAX - digit) / 10)
            return false;
        length = length * 10 + digit;
    }
    *ret_length = length;
    return true;
}

static int head_framing(struct http_head *head, struct error *error)
{
    const char *length = http_head_header(head, "Content-Length");
    const char *coding = http_head_header(head, "Transfer-Encoding");
    if (length && coding)
        return invalid(error, "the request has both Content-Length and Transfer-Encoding");
    if (header_count(head, "Content-Length") > 1)
        return invalid(error, "the request has more than one Content-Length");
    if (header_count(head, "Transfer-Encoding") > 1)
        return invalid(error, "the request has more than one Transfer-Encoding");
    if (coding) {
        if (strcasecmp(coding, "chunked") != 0)
            return invalid(error, "Transfer-Encoding must be chunked");
        if (head->minor == 0)
            return invalid(error, "HTTP/1.0 does not allow Transfer-Encoding");
        head->framing = HTTP_FRAMING_CHUNKED;
    } else if (length) {
        if (!length_parse(length, &head->content_length))
            return invalid(error, "Content-Length is not a number");
        head->framing = head->content_length ? HTTP_FRAMING_LENGTH : HTTP_FRAMING_NONE;
    }
    return 0;
}

static int head_meaning(struct http_head *head, struct error *error)
{
    size_t hosts = header_count(head, "Host");
    bool closes = false, stays = false;
    if (hosts > 1)
        return invalid(error, "the request has more than one Host header");
    if (hosts == 0 && head->minor >= 1)
        return invalid(error, "an HTTP/1.1 request needs a Host header");
    for (size_t i = 0; i < head->n_headers; i++) {
        const struct http_field *field = &head->headers[i];
        if (strcasecmp(field->name, "Connection") != 0)
            continue;
        closes = closes || chxa_has_word(field->value, "close", strncasecmp);
        stays = stays || chxa_has_word(field->value, "keep-alive", strncasecmp);
    }
    head->keep_alive = !closes && (stays || head->minor == 1);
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

int http_head_parse(char *bytes, struct http_head *ret_head, struct error *error)
{
    struct http_head head = {.bytes = bytes};
    char *next = cut(bytes, "\r\n");
    int code = head_request_line(&head, bytes, error);
    for (char *line = next; code == 0 && (next = cut(line, "\r\n")) && *line; line = next)
        code = head_field(&head, line, error);
    if (code == 0)
        code = head_meaning(&head, error);
    if (code)
        http_head_clear(&head);
    else
        *ret_head = head;
    return code;
}

void http_head_clear(struct http_head *head)
{
    free(head->bytes);
    free(head->headers);
    free(head->decoded);
    free(head->params);
    *head = (struct http_head){0};
}
