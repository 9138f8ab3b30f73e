/* SPDX-License-Identifier: Apache-2.0
 *
 * Translates the names in old_names.def where a request comes in and an answer goes out. The
 * handlers know only today's names.
 */
#ifndef CHXA_API_OLD_NAMES_H
#define CHXA_API_OLD_NAMES_H

#include "base/error.h"
#include "http/http.h"

#include <jansson.h>

/* Renames the old members of a request's body that stand for one of `fields` (routes.def).
 * INVALID_REQUEST if the body has both names, with different values. */
int old_names_read(json_t *body, const char *fields, struct error *error);

/* Adds the old names to an answer. Never touches a client's meta. */
void old_names_add(json_t *answer);

/* Returns the headers and their old names, and updates *n. The caller frees the array, which points
 * to the same strings. */
struct http_field *old_names_add_headers(const struct http_field *headers, size_t *n);

#endif
