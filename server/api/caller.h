/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a request's user name and password, in the ways that ClickHouse's clients send them.
 * Refuses requests that a web page of another origin has caused.
 *
 * ClickHouse must read the same name in a proxied request as this server does. So a request that
 * names the user twice is refused.
 *
 * Threads: any.
 */
#ifndef CHXA_HTTP_CALLER_H
#define CHXA_HTTP_CALLER_H

#include "callers/access.h"
#include "http/http.h"

/* The URL parameters that name the sender, on every path. */
#define CALLER_PARAMS "user password"

/* Errors: INVALID_REQUEST; UNAUTHENTICATED, as for access_caller_new; ACCESS_DENIED for a
 * cross-origin browser request that may change something. Browsers mark those with headers that
 * pages cannot forge. *ret_caller is untouched on failure. */
int caller_read(const struct http_request *request, const struct config *config,
                struct access *access, struct access_caller **ret_caller, struct error *error);

/* Decodes "Basic …" to "name:password", which the caller frees. Returns NULL if malformed. */
char *caller_decode_basic(const char *value);

#endif
