/* SPDX-License-Identifier: Apache-2.0
 *
 * The client: validates and copies its options, and decides the order in which nodes are tried.
 *
 * The options never change after open and are read without the lock.
 */
#include "client/src/internal.h"

#include <curl/curl.h>
#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define TIMEOUT_MS_MAX  86400000u /* a day */
#define REDIRECTS_MAX   50u
#define CONNECTIONS_MAX 10000u

/* ---- URLs ---- */

/* True for exactly host[:port], in lower case. */
static bool authority_valid(const char *text)
{
    static const char name[] = "abcdefghijklmnopqrstuvwxyz0123456789._-",
                      six[] = "0123456789abcdef:.";
    bool bracket = *text == '[';
    size_t len = strspn(text + bracket, bracket ? six : name);
    const char *end = text + bracket + len;
    if (len == 0 || (bracket && *end++ != ']'))
        return false;
    size_t digits = *end == ':' ? strspn(end + 1, "0123456789") : 0;
    return *end == '\0' || (digits > 0 && digits <= 5 && end[1] != '0' && end[1 + digits] == '\0' &&
                            strtoul(end + 1, NULL, 10) <= 65535);
}

bool cx_url_cut(const char *url, char *ret_origin)
{
    bool https = strncasecmp(url, "https://", 8) == 0;
    if (!https && strncasecmp(url, "http://", 7) != 0)
        return false;
    const char *scheme = https ? "https://" : "http://", *host = url + strlen(scheme);
    size_t len = strcspn(host, "/?#"), start = strlen(scheme), all = start + len;
    if (all > CHXA_URL_BYTES_MAX)
        return false;
    memcpy(ret_origin, scheme, start);
    for (size_t i = 0; i < len; i++)
        ret_origin[start + i] =
            (char)(host[i] >= 'A' && host[i] <= 'Z' ? host[i] - 'A' + 'a' : host[i]);
    ret_origin[all] = '\0';
    if (!authority_valid(ret_origin + start))
        return false;
    const char *usual = https ? ":443" : ":80";
    size_t tail = strlen(usual);
    if (all > start + tail && strcmp(ret_origin + all - tail, usual) == 0)
        ret_origin[all - tail] = '\0';
    return true;
}

bool cx_url_origin(const char *url, char *ret_origin)
{
    if (url == NULL || !cx_url_cut(url, ret_origin))
        return false;
    const char *rest = strstr(url, "://") + 3;
    rest += strcspn(rest, "/?#");
    return *rest == '\0' || strcmp(rest, "/") == 0;
}

bool cx_url_is_https(const char *origin)
{
    return strncmp(origin, "https:", 6) == 0;
}

/* ---- options ---- */

static bool duration_valid(unsigned ms)
{
    return ms >= 1 && ms <= TIMEOUT_MS_MAX;
}

/* True if the text is safe in an HTTP header. */
static bool text_valid(const char *text)
{
    for (; text && *text; text++)
        if ((unsigned char)*text < 0x20 || *text == 0x7f)
            return false;
    return true;
}

static const char *what_is_wrong(const struct chxa_client_options *options)
{
    if (options->urls == NULL || options->n_urls == 0 || options->n_urls > CX_URLS_MAX)
        return "urls: give 1 to 64";
    if ((unsigned)options->write_mode > CHXA_WRITE_FIRST)
        return "write_mode: unknown value";
    if (!duration_valid(options->connect_timeout_ms) ||
        !duration_valid(options->request_timeout_ms) ||
        !duration_valid(options->stall_timeout_ms) || !duration_valid(options->deadline_ms))
        return "time-outs and the deadline must be from 1 ms to a day";
    if (options->redirects_max > REDIRECTS_MAX)
        return "redirects_max: at most 50";
    if (options->connections_max > CONNECTIONS_MAX)
        return "connections_max: at most 10000";
    if (options->bearer_token && (options->user || options->password))
        return "bearer_token: cannot be used together with user and password";
    if (options->user && strchr(options->user, ':'))
        return "user: must not contain a colon";
    if (options->password && !options->user)
        return "password: needs user";
    if (options->key_file && !options->cert_file)
        return "key_file: needs cert_file";
    if (!text_valid(options->user) || !text_valid(options->password) ||
        !text_valid(options->bearer_token) || !text_valid(options->user_agent))
        return "a credential or user_agent contains a control character";
    return NULL;
}

static bool copy(const char **ret_copy, const char *text)
{
    *ret_copy = cx_strdup(text);
    return text == NULL || *ret_copy != NULL;
}

static bool copy_options(struct chxa_client *client, const struct chxa_client_options *from)
{
    struct chxa_client_options *to = &client->options;
    *to = *from;
    to->urls = NULL;
    to->user = to->password = to->bearer_token = NULL;
    to->ca_file = to->cert_file = to->key_file = to->user_agent = NULL;
    struct cx_buf agent = {0};
    if (from->user_agent)
        cx_buf_puts(&agent, from->user_agent);
    cx_buf_printf(&agent, "%slibchxa/%s", from->user_agent ? " " : "", CHXA_VERSION);
    client->agent = agent.data;
    return !agent.failed && copy(&to->user, from->user) && copy(&to->password, from->password) &&
           copy(&to->bearer_token, from->bearer_token) && copy(&to->ca_file, from->ca_file) &&
           copy(&to->cert_file, from->cert_file) && copy(&to->key_file, from->key_file);
}

static int copy_urls(struct chxa_client *client, const struct chxa_client_options *options,
                     struct chxa_error *error)
{
    client->only_https = true;
    for (size_t i = 0; i < options->n_urls; i++) {
        char origin[CHXA_URL_BYTES_MAX + 1];
        if (!cx_url_origin(options->urls[i], origin))
            return cx_fail(error, CHXA_ERR_INVALID_REQUEST,
                           "urls[%zu]: must be http://host:port or https://host:port", i);
        client->urls[i] = cx_strdup(origin);
        if (client->urls[i] == NULL)
            return cx_no_memory(error);
        client->only_https = client->only_https && cx_url_is_https(origin);
    }
    return 0;
}

static pthread_once_t curl_once = PTHREAD_ONCE_INIT;
static CURLcode curl_ready;

static void curl_start(void)
{
    curl_ready = curl_global_init(CURL_GLOBAL_DEFAULT);
}

/* ---- open, close ---- */

static void client_free(struct chxa_client *client)
{
    struct chxa_client_options *options = &client->options;
    const char *const secrets[] = {options->password, options->bearer_token};
    cx_http_free_idle(client);
    cx_answered_free(client);
    pthread_cond_destroy(&client->given_back);
    pthread_mutex_destroy(&client->lock);
    for (size_t i = 0; i < sizeof secrets / sizeof secrets[0]; i++)
        if (secrets[i])
            cx_wipe((void *)(uintptr_t)secrets[i], strlen(secrets[i]));
    const char *const texts[] = {options->user,    options->password,  options->bearer_token,
                                 options->ca_file, options->cert_file, options->key_file};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        free((void *)(uintptr_t)texts[i]);
    for (size_t i = 0; i < CX_URLS_MAX; i++)
        free(client->urls[i]);
    free(client->agent);
    free(client);
}

int cx_client_open(const struct chxa_client_options *options, struct chxa_client **ret_client,
                   struct chxa_error *error)
{
    const char *wrong = what_is_wrong(options);
    if (wrong)
        return cx_fail(error, CHXA_ERR_INVALID_REQUEST, "%s", wrong);
    pthread_once(&curl_once, curl_start);
    if (curl_ready != CURLE_OK)
        return cx_fail(error, CHXA_ERR_NO_MEMORY, "libcurl cannot be initialized");
    struct chxa_client *client = cx_alloc(sizeof *client);
    if (client == NULL)
        return cx_no_memory(error);
    pthread_mutex_init(&client->lock, NULL);
    cx_cond_init(&client->given_back);
    int code = copy_urls(client, options, error);
    if (code == 0 && !copy_options(client, options))
        code = cx_no_memory(error);
    if (code) {
        client_free(client);
        return code;
    }
    cx_random(&client->next_url, sizeof client->next_url);
    *ret_client = client;
    return cx_done(error);
}

void chxa_client_close(struct chxa_client *client)
{
    int saved = errno;
    if (client)
        client_free(client);
    errno = saved;
}

/* ---- node order, deadlines ---- */

void cx_client_order(struct chxa_client *client, bool begins, unsigned order[CX_URLS_MAX])
{
    unsigned n = (unsigned)client->options.n_urls, first = 0;
    enum chxa_write_mode mode = client->options.write_mode;
    if (mode == CHXA_WRITE_RANDOM || (mode == CHXA_WRITE_ROUND_ROBIN && !begins)) {
        cx_random(&first, sizeof first);
    } else if (mode == CHXA_WRITE_ROUND_ROBIN) {
        pthread_mutex_lock(&client->lock);
        first = client->next_url++;
        pthread_mutex_unlock(&client->lock);
    }
    for (unsigned i = 0; i < n; i++)
        order[i] = (first % n + i) % n;
}

uint64_t cx_client_deadline(const struct chxa_client *client, uint64_t deadline_ms)
{
    return cx_deadline(cx_now_ms(), deadline_ms ? deadline_ms : client->options.deadline_ms);
}
