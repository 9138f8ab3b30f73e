/* SPDX-License-Identifier: Apache-2.0
 *
 * The field `route` of GET /v1/target: where a Distributed table sends its rows. Threads: the
 * loop's.
 */
#ifndef CHXA_API_TARGET_ROUTE_H
#define CHXA_API_TARGET_ROUTE_H

#include "ch/ch_http.h"

#include <jansson.h>

/* Adds the field to `answer` if the table is Distributed. answer must live until the callback.
 * Errors as in tables/cluster.h. */
typedef void target_route_cb(void *arg, int code, struct error *error);
void target_route_add(struct ch_client *client, const char *database, const char *table,
                      json_t *answer, target_route_cb *done, void *arg);

#endif
