/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects the head and the bounded body of one ClickHouse response, and detects exceptions.
 * ch_http.c feeds it. Pure; any thread.
 */
#ifndef CHXA_CH_CH_RESPONSE_H
#define CHXA_CH_CH_RESPONSE_H

#include "base/buf.h"

struct ch_response {
    int status;           /* from the last status line; 0: none yet */
    bool head_done;       /* the final (not 1xx) head is complete */
    int header_exception; /* X-ClickHouse-Exception-Code; 0: absent; -1: not a number */
    bool chunked;
    bool has_length;
    unsigned long long length; /* Content-Length */
    char *summary;             /* X-ClickHouse-Summary or NULL */
    char *encoding;            /* Content-Encoding or NULL */
    struct buf body;           /* its bytes_max is the limit */
    bool body_cut;             /* the limit was reached: the rest was dropped */
};

void ch_response_clear(struct ch_response *response);
/* Adds one line of the head; the line end is optional. A status line starts a new head, and an
 * empty line ends it. */
void ch_response_line(struct ch_response *response, const char *line, size_t len);
void ch_response_body(struct ch_response *response, const char *data, size_t len);
/* Parses a response from raw HTTP/1.1 bytes, as left in a socket after a failed send. False if they
 * contain no complete head of a final response. The body may be truncated. */
bool ch_response_raw(struct ch_response *response, const char *data, size_t len);

/* True if the response is a ClickHouse exception, whatever its status. *ret_code is its number (0:
 * unknown); *ret_text points into the body. */
bool ch_response_exception(const struct ch_response *response, int *ret_code,
                           const char **ret_text);
/* True if the response to this SELECT has no body, although its summary counts rows. */
bool ch_response_lost_rows(const struct ch_response *response, const char *sql);
/* Length of an exception's text without trailing whitespace. */
size_t ch_response_trimmed(const char *text);

#endif
