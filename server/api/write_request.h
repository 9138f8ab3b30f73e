/* SPDX-License-Identifier: Apache-2.0
 *
 * The only entry point for rows. It decodes a request body, checks that it is complete, and feeds
 * it to the coordinator as one INSERT. /v1/transactions/{xid}/writes (api_write.c) and ClickHouse's
 * own interface (api_clickhouse.c) both use it. They differ in where the names come from and in the
 * format of the answer.
 *
 * A body is complete only if both the HTTP framing and the compression end properly.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_HTTP_WRITE_REQUEST_H
#define CHXA_HTTP_WRITE_REQUEST_H

#include "api/write_params.h"
#include "base/buf.h"
#include "format/body_decode.h"
#include "op/dedup/dedup.h"

/* The caller owns it, and starts with it zeroed. */
struct write_request {
    struct api_call *call;
    bool reading;   /* http_request_read was called */
    bool body_over; /* the end of the body has arrived */

    struct body_decoder *decoder;
    bool clear;      /* not compressed: rows bypass the decoder */
    struct buf rows; /* rows that arrived with the statement */
    size_t rows_at;
    struct hash *compared; /* gets the decoded rows too; or NULL */
    size_t beside;         /* memory that the caller holds for this body */
    size_t held;           /* budget reserved for decoder, rows and beside */

    struct coord_write_params params;
    struct options options;    /* params may point into it */
    struct write_params taken; /* and to this */
    struct dedup_insert dedup; /* likewise */
    bool is_implicit;          /* set it before write_request_name */
    bool takes_token;          /* likewise: the caller takes care of a deduplication token */
    struct coord_write *write;
    bool wanted;      /* the coordinator is ready for rows */
    bool ended;       /* the write has ended or failed: feed no more rows */
    size_t fed_bytes; /* since the loop last had a turn for other work */
    uv_idle_t *later; /* feeds on after that turn; or NULL */
    coord_cb *done;
    void *arg;
};

/* Sets up the decoder for the body's compression. 0 or UNSUPPORTED_ENCODING. */
int write_request_open(struct write_request *in, struct api_call *call, struct error *error);
/* Frees the members and releases the budget. */
void write_request_close(struct write_request *in);

/* Decodes up to `room` bytes before the start, to find a statement in the body. *ret_len 0: more
 * input is needed. BUSY: the budget is used up. UNSUPPORTED_ENCODING: the input is invalid, or
 * needs more than the whole budget. */
int write_request_decode(struct write_request *in, char *to, size_t room, size_t *ret_len,
                         struct error *error);
/* Releases budget after memory use has shrunk. */
void write_request_count(struct write_request *in);

/* Describes the write; request_options_read has filled in->options. xid must live until the start.
 * own and the errors: as for write_params_read. */
int write_request_name(struct write_request *in, const char *xid, const char *query,
                       const char *own, struct error *error);
/* The same for a stream of parts. write_request_start comes next. */
void write_request_name_parts(struct write_request *in, const char *xid, const char *write_id);
/* Reads the caller's session, as session_read does. Then write_request_take_session applies it, or
 * refuses the write. Both come before the start. */
bool write_request_read_session(struct write_request *in, session_cb *done, void *arg);
int write_request_take_session(struct write_request *in, struct error *error);
/* Starts the INSERT; done is as for coord_write_start. It may be called again after
 * api_asks_operator, because a refused write has consumed none of the body. */
void write_request_start(struct write_request *in, coord_cb *done, void *arg);
/* Describes why the HTTP layer gave up a body. */
void write_request_abort_error(const struct config *config, int code, struct error *error);
/* A caller that reads the body itself forwards its callbacks here once the INSERT has started. */
extern const struct http_body_handler write_request_body;

#endif
