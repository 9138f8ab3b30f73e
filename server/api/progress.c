/* SPDX-License-Identifier: Apache-2.0
 *
 * See progress.h.
 */
#include "api/progress.h"

#include "api/relay/relay.h"
#include "proto/text.h"
#include "sql/setting.h"

#include <string.h>
#include <strings.h>

#define INTERVAL_MS_MIN     1000U
#define PYTHON_INTERIMS_MAX 99U /* its http.client fails at the next one */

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

static bool is_python(const struct http_request *request)
{
    const char *agent = http_request_header(request, "User-Agent");
    return strncasecmp(agent, "python-", strlen("python-")) == 0 ||
           strstr(agent, "clickhouse-connect/");
}

/* True if the request has passed a proxy that may fail it for an interim answer: nginx does with
 * HTTP/2, and Caddy at the sixth. HAProxy is safe, and so is nginx with HTTP/1.1, unless another proxy
 * is before them. Of the clients that take interim answers, only curl speaks HTTP/2.
 *
 * HAProxy writes all names in lower case, even `host`. Envoy does too, and drops the interim answers
 * after the first. nginx puts its own headers before the client's, and Caddy after User-Agent. */
static bool has_doubtful_proxy(const struct http_request *request)
{
    const struct http_head *head = http_request_head(request);
    bool has_proxy = false, is_lower_case = false, is_after_agent = false, is_lone_nginx = true;
    size_t n_hops = 0;
    for (size_t i = 0; i < head->n_headers; i++) {
        const char *name = head->headers[i].name;
        if (chxa_has_word("Forwarded X-Real-IP", name, strncasecmp) ||
            strncasecmp(name, "X-Forwarded-", strlen("X-Forwarded-")) == 0) {
            has_proxy = true;
            is_lone_nginx &= !is_after_agent && strchr(head->headers[i].value, ',') == NULL;
        }
        is_lower_case |= strcmp(name, "host") == 0;
        is_after_agent |= strcasecmp(name, "User-Agent") == 0;
        n_hops += strcasecmp(name, "X-Forwarded-For") == 0;
    }
    if (http_request_header(request, "Via") || n_hops > 1)
        return true;
    bool may_be_http_2 = chxa_has_prefix(http_request_header(request, "User-Agent"), "curl/");
    return has_proxy && !is_lower_case && (!is_lone_nginx || may_be_http_2);
}

void progress_start(struct http_request *request, const struct config *config)
{
    const char *wanted = http_request_param(request, "send_progress_in_http_headers");
    const char *interval = http_request_param(request, "http_headers_progress_interval_ms");
    uint64_t interval_ms = 0;
    /* clickhouse-connect sends only the interval if the user's profile asks for progress. */
    bool is_wanted = wanted ? !setting_is_off(wanted) : interval != NULL;
    /* A node that relays a request keeps its client waiting by itself. */
    if (!is_wanted || !takes_interim_answers(request) || http_request_header(request, RELAY_MARK))
        return;
    if (!config->progress_always && has_doubtful_proxy(request))
        return;
    if (!config->progress_always && is_python(request))
        http_request_limit_interims(request, PYTHON_INTERIMS_MAX);
    if (interval == NULL || !chxa_number(interval, INTERVAL_MS_MIN, UINT32_MAX, &interval_ms))
        interval_ms = INTERVAL_MS_MIN;
    http_request_keep_waiting(request, interval_ms);
}
