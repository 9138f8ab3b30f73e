/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the options of sql/options.def in an HTTP request. The URL wins over a header, except where
 * that could put rows into another transaction, or delete other rows. Threads: the loop's.
 */
#ifndef CHXA_API_REQUEST_OPTIONS_H
#define CHXA_API_REQUEST_OPTIONS_H

#include "http/http.h"
#include "sql/options.h"

/* Reads the URL and the headers. own: the parameters of /writes, which have no prefix; NULL at "/".
 * The errors are those of options_set. */
int request_options_read(const struct http_request *request, const char *own,
                         struct options *options, struct error *error);
/* Adds the options in an INSERT's SETTINGS clauses, and checks them all. *ret_statement: the INSERT
 * without them, or NULL if it has none. The caller frees it, also after an error. */
int request_options_take_insert(struct http_request *request, const char *own,
                                const char *statement, struct options *options,
                                char **ret_statement, struct error *error);

#endif
