/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a client waiting that has asked for ClickHouse's progress headers.
 *
 * ClickHouse sends the status 200 and then those headers, so a later failure has no status of its
 * own. We send 100 Continue instead, and the final answer is the same as that of a short statement.
 */
#ifndef CHXA_API_PROGRESS_H
#define CHXA_API_PROGRESS_H

#include "http/http.h"

/* Starts sending 100 Continue at intervals, if the URL asks for progress and the client and its
 * proxies tolerate that. */
void progress_start(struct http_request *request, const struct config *config);

#endif
