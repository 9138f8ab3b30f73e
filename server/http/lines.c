/* SPDX-License-Identifier: Apache-2.0
 *
 * See lines.h.
 */
#include "http/lines.h"

static int invalid(struct error *error, const char *what)
{
    return error_set(error, CHXA_E_INVALID_REQUEST, "%s", what);
}

static int invalid_request_line(struct error *error)
{
    return invalid(error, "the request line is not \"method target HTTP/1.1\"");
}

static int check_request_line(struct http_lines *lines, const struct config *limits,
                              unsigned char c, struct error *error)
{
    if (c == '\t')
        return invalid_request_line(error);
    if (c == ' ')
        return ++lines->spaces > 2 ? invalid_request_line(error) : 0;
    if (lines->spaces == 1 && ++lines->target_bytes > limits->http_url_bytes_max)
        return error_set(error, CHXA_E_URI_TOO_LONG, "the request target is longer than %zu bytes",
                         limits->http_url_bytes_max);
    if (lines->spaces == 2 && !lines->in_version) {
        lines->in_version = true;
        return c == 'H' ? 0 : invalid_request_line(error);
    }
    return 0;
}

/* Checks the first byte of a header, or of a field in the trailer. */
static int check_field_start(unsigned char c, struct error *error)
{
    if (c == ' ' || c == '\t')
        return invalid(error, "a header is folded over several lines (obs-fold)");
    return c == ':' ? invalid(error, "a header has no name") : 0;
}

static int count_header(struct http_lines *lines, const struct config *limits, struct error *error)
{
    if (++lines->n_headers <= limits->http_headers_max)
        return 0;
    return error_set(error, CHXA_E_HEADERS_TOO_LARGE, "more than %zu header fields",
                     limits->http_headers_max);
}

static int count_head_byte(struct http_lines *lines, const struct config *limits,
                           struct error *error)
{
    if (++lines->head_bytes <= limits->http_head_bytes_max)
        return 0;
    if (lines->kind == HTTP_LINE_REQUEST && lines->spaces == 1)
        return error_set(error, CHXA_E_URI_TOO_LONG,
                         "the URL is too long for a request head of %zu bytes",
                         limits->http_head_bytes_max);
    return error_set(error, CHXA_E_HEADERS_TOO_LARGE, "the request head is longer than %zu bytes",
                     limits->http_head_bytes_max);
}

static int count_extra_byte(struct http_lines *lines, struct error *error)
{
    if (++lines->extra_bytes <= HTTP_EXTRA_BYTES_MAX)
        return 0;
    return invalid(error, "the chunk extensions and the trailer are too long");
}

static int check_chunk_size(struct http_lines *lines, unsigned char c, struct error *error)
{
    if (lines->in_extension)
        return count_extra_byte(lines, error);
    lines->in_extension = c == ';';
    if (!lines->in_extension && lines->line_bytes > HTTP_CHUNK_DIGITS_MAX)
        return invalid(error, "a chunk size has too many digits");
    return 0;
}

/* Checks one byte of a line, other than its CRLF. */
static int check_text(struct http_lines *lines, const struct config *limits, unsigned char c,
                      struct error *error)
{
    bool first = lines->line_bytes++ == 0;
    if ((c < 0x20 && c != '\t') || c == 0x7f)
        return invalid(error, "the request contains a control character or a bare LF");
    switch (lines->kind) {
    case HTTP_LINE_REQUEST:
        return check_request_line(lines, limits, c, error);
    case HTTP_LINE_HEADER:
        if (first && check_field_start(c, error))
            return error->code;
        return first ? count_header(lines, limits, error) : 0;
    case HTTP_LINE_CHUNK_SIZE:
        return check_chunk_size(lines, c, error);
    case HTTP_LINE_TRAILER:
        if (first && check_field_start(c, error))
            return error->code;
        return count_extra_byte(lines, error);
    case HTTP_LINE_CHUNK_END:
        break;
    }
    return invalid(error, "a chunk is not ended by CRLF");
}

static int end_line(struct http_lines *lines, unsigned char c, struct error *error)
{
    if (c != '\n')
        return invalid(error, "the request contains a bare CR");
    if (lines->kind == HTTP_LINE_REQUEST && lines->line_bytes) {
        if (!lines->in_version)
            return invalid_request_line(error);
        lines->kind = HTTP_LINE_HEADER;
    } else if (lines->kind == HTTP_LINE_CHUNK_END) {
        lines->kind = HTTP_LINE_CHUNK_SIZE;
    }
    lines->line_bytes = 0;
    lines->cr = lines->in_extension = false;
    return 0;
}

static bool is_extension(const struct http_lines *lines, char c)
{
    return lines->kind == HTTP_LINE_CHUNK_SIZE && !lines->cr && c != '\r' &&
           (lines->in_extension || c == ';');
}

int http_lines_check(struct http_lines *lines, const struct config *limits, const char *data,
                     size_t len, struct http_lines_run *ret_run, struct error *error)
{
    bool in_head = lines->kind == HTTP_LINE_REQUEST || lines->kind == HTTP_LINE_HEADER;
    struct http_lines_run run = {.is_extension = len && is_extension(lines, *data)};
    bool ended = false;
    int code = 0;
    while (run.len < len && !ended && is_extension(lines, data[run.len]) == run.is_extension) {
        unsigned char c = (unsigned char)data[run.len];
        ended = lines->cr;
        if (ended)
            code = end_line(lines, c, error);
        else if (c == '\r')
            lines->cr = true;
        else
            code = check_text(lines, limits, c, error);
        if (code == 0 && in_head)
            code = count_head_byte(lines, limits, error);
        if (code)
            break;
        run.len++;
    }
    *ret_run = run;
    return code;
}
