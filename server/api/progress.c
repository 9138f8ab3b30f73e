/* SPDX-License-Identifier: Apache-2.0
 *
 * See progress.h.
 */
#include "api/progress.h"

#include "api/relay/relay.h"
#include "proto/text.h"
#include "sql/setting.h"

#include <string.h>

#define INTERVAL_MS_MIN 1000U

/* True if the client is known to skip interim answers that it has not asked for. Others may fail a
 * request that succeeds: Node's fetch at the first one, and older versions of Go at the sixth. */
static bool takes_interim_answers(const struct http_request *request)
{
    static const char *const prefixes[] = {"curl/", "Java/", "Python-urllib/", "python-urllib3/",
                                           "python-requests/"};
    const char *agent = http_request_header(request, "User-Agent");
    if (agent == NULL)
        return false;
    for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++)
        if (chxa_has_prefix(agent, prefixes[i]))
            return true;
    /* ClickHouse's drivers put the name of the application first. */
    return strstr(agent, "clickhouse-connect/") ||
           (strstr(agent, "clickhouse-js/") && strstr(agent, "lv:nodejs/"));
}

void progress_start(struct http_request *request)
{
    const char *wanted = http_request_param(request, "send_progress_in_http_headers");
    const char *interval = http_request_param(request, "http_headers_progress_interval_ms");
    uint64_t interval_ms = 0;
    /* clickhouse-connect sends only the interval if the user's profile asks for progress. */
    bool is_wanted = wanted ? !setting_is_off(wanted) : interval != NULL;
    /* A node that relays a request keeps its client waiting by itself. */
    if (!is_wanted || !takes_interim_answers(request) || http_request_header(request, RELAY_MARK))
        return;
    if (interval == NULL || !chxa_number(interval, INTERVAL_MS_MIN, UINT32_MAX, &interval_ms))
        interval_ms = INTERVAL_MS_MIN;
    http_request_keep_waiting(request, interval_ms);
}
