/* SPDX-License-Identifier: Apache-2.0
 *
 * See reply.h.
 */
#include "http/reply.h"

#include "base/clock.h"
#include "base/mem.h"
#include "proto/text.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

/* Reason phrases for our own answers and ClickHouse's. */
static const char phrases[] =
    "200 OK\n201 Created\n202 Accepted\n204 No Content\n303 See Other\n307 Temporary Redirect\n"
    "400 Bad Request\n401 Unauthorized\n403 Forbidden\n404 Not Found\n405 Method Not Allowed\n"
    "408 Request Timeout\n409 Conflict\n411 Length Required\n413 Content Too Large\n"
    "414 URI Too Long\n415 Unsupported Media Type\n417 Expectation Failed\n"
    "421 Misdirected Request\n422 Unprocessable Content\n431 Request Header Fields Too Large\n"
    "500 Internal Server Error\n501 Not Implemented\n503 Service Unavailable\n";

/* An unlisted status gets an empty phrase (RFC 9112 section 4). */
static void put_status(struct buf *out, int status)
{
    char number[16];
    snprintf(number, sizeof number, "%d ", status);
    const char *line = strstr(phrases, number);
    line = line ? line : number;
    buf_printf(out, "HTTP/1.1 %.*s\r\n", (int)strcspn(line, "\n"), line);
}

/* RFC 9110 section 5.6.7; not strftime, whose names depend on the locale. */
static void put_date(struct buf *out)
{
    static const char days[] = "SunMonTueWedThuFriSat";
    static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    time_t seconds = (time_t)(clock_wall_ms() / 1000);
    struct tm tm;
    gmtime_r(&seconds, &tm);
    buf_printf(out, "Date: %.3s, %02d %.3s %04d %02d:%02d:%02d GMT\r\n", days + 3 * tm.tm_wday,
               tm.tm_mday, months + 3 * tm.tm_mon, tm.tm_year + 1900, tm.tm_hour, tm.tm_min,
               tm.tm_sec);
}

/* False for headers that we generate ourselves, and for malformed ones. */
static bool is_sent(const struct http_reply *reply, const struct http_field *header)
{
    static const char ours[] = "Content-Length Transfer-Encoding Connection Keep-Alive Date";
    if (header->value == NULL || !http_is_token(header->name) ||
        chxa_has_word(ours, header->name, strncasecmp) ||
        (reply->content_type && strcasecmp("Content-Type", header->name) == 0))
        return false;
    for (const char *c = header->value; *c; c++)
        if (((unsigned char)*c < 0x20 && *c != '\t') || *c == 0x7f)
            return false;
    return true;
}

bool http_reply_has_body(int status)
{
    return status >= 200 && status != 204 && status != 304;
}

void http_reply_head(struct buf *out, const struct http_reply *reply)
{
    put_status(out, reply->status);
    put_date(out);
    if (reply->content_type)
        buf_printf(out, "Content-Type: %s\r\n", reply->content_type);
    for (size_t i = 0; i < reply->n_headers; i++)
        if (is_sent(reply, &reply->headers[i]))
            buf_printf(out, "%s: %s\r\n", reply->headers[i].name, reply->headers[i].value);
    if (http_reply_has_body(reply->status)) {
        if (reply->body_bytes >= 0)
            buf_printf(out, "Content-Length: %" PRId64 "\r\n", reply->body_bytes);
        else if (reply->chunked)
            buf_puts(out, "Transfer-Encoding: chunked\r\n");
    }
    if (reply->keep_alive)
        buf_printf(out, "Connection: keep-alive\r\nKeep-Alive: timeout=%" PRIu64 "\r\n\r\n",
                   reply->keep_alive_ms / 1000);
    else
        buf_puts(out, "Connection: close\r\n\r\n");
}

/* ---- the error object ---- */

json_t *http_error_json(const struct error *error)
{
    /* ClickHouse may quote invalid UTF-8. */
    char *message = chxa_text_repair(error_message(error), SIZE_MAX);
    json_t *json =
        json_pack("{s:{s:s, s:s, s:o, s:b, s:s}}", "error", "code", chxa_error_name(error->code),
                  "message", message, "causes", chxa_causes_to_json(error->causes), "retryable",
                  chxa_error_retryable(error->code), "outcome",
                  chxa_error_outcome_known(error->code) ? "known" : "unknown");
    free(message);
    return json;
}

void http_reply_error_json(struct buf *out, const struct error *error)
{
    json_t *json = http_error_json(error);
    char *text = json_dumps(json, JSON_COMPACT);
    buf_printf(out, "%s\n", text);
    free(text);
    json_decref(json);
}
