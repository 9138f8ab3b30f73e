/* SPDX-License-Identifier: Apache-2.0
 *
 * What a write takes from its request besides the rows: URL parameters, headers and the session.
 * Each is applied, or refused, or stands in sql/no_effect.def. A parameter that chxad does not know
 * goes to ClickHouse as a setting, and ClickHouse refuses what it does not know.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_API_WRITE_PARAMS_H
#define CHXA_API_WRITE_PARAMS_H

#include "api/api_private.h"
#include "sql/insert_head.h"

/* The digest of what the session holds at the node that has relayed a request. */
#define WRITE_RELAYED_SESSION "X-Chxa-Session"

/* The caller owns it, and starts with it zeroed. */
struct write_params {
    char *statement;           /* for the coordinator */
    struct insert_head head;   /* of the statement as it was sent */
    bool condition_has_braces; /* chxa_delete may use query parameters; set it before the read */
    bool is_parsed;            /* else the coordinator will refuse the statement */
    const char *database;      /* the current one; NULL: that of the node's account */
    struct ch_params settings;
    struct ch_params own; /* these two as in struct coord_own */
    bool reads;
};

void write_params_clear(struct write_params *params);

/* Returns the value of the URL's param_<name>, or NULL. arg is the http_request. */
insert_parameter write_params_find;

/* Reads the URL and the headers. own: as for request_options_read.
 * takes_token: the caller takes care of a deduplication token. Errors: INVALID_REQUEST,
 * ACCESS_DENIED. */
int write_params_read(struct write_params *params, struct api_call *call, const char *statement,
                      const char *own, bool takes_token, struct error *error);
/* Gives the caller the request's roles, and returns the request's database or NULL. */
const char *write_params_login(struct api_call *call);

/* Reads call->session, as session_read does. It is read only once for a call. */
bool write_params_read_session(const struct insert_head *head, const char *database,
                               struct api_call *call, session_cb *done, void *arg);
/* True if a statement with the caller's own login can still run in that session. The look has closed
 * one with close_session, and that of a relayed request is on another server. */
bool write_params_keep_session(const struct api_call *call);
/* Applies that session, or refuses the write. */
int write_params_take_session(struct write_params *params, struct api_call *call,
                              struct error *error);

/* Returns the value that the statement, the URL or the session gives a setting, even one without
 * effect. NULL if none does. */
const char *write_params_setting(const struct write_params *params, const struct api_call *call,
                                 const char *name);

#endif
