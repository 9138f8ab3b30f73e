/* SPDX-License-Identifier: Apache-2.0
 *
 * See progress.h.
 */
#include "api/progress.h"

#include "api/relay.h"
#include "proto/text.h"
#include "sql/setting.h"

#include <string.h>

#define INTERVAL_MS_MIN 1000U

/* Older versions of Go fail a request at its sixth interim answer. No version waits longer for
 * one. */
static bool is_go(const struct http_request *request)
{
    const char *agent = http_request_header(request, "User-Agent");
    return agent && (strstr(agent, "Go-http-client/") || strstr(agent, "clickhouse-go/"));
}

void progress_start(struct http_request *request)
{
    const char *wanted = http_request_param(request, "send_progress_in_http_headers");
    const char *interval = http_request_param(request, "http_headers_progress_interval_ms");
    uint64_t interval_ms = 0;
    /* clickhouse-connect sends only the interval if the user's profile asks for progress. */
    bool is_wanted = wanted ? !setting_is_off(wanted) : interval != NULL;
    /* A node that relays a request keeps its client waiting by itself. */
    if (!is_wanted || is_go(request) || http_request_header(request, RELAY_MARK))
        return;
    if (interval == NULL || !chxa_number(interval, INTERVAL_MS_MIN, UINT32_MAX, &interval_ms))
        interval_ms = INTERVAL_MS_MIN;
    http_request_keep_waiting(request, interval_ms);
}
