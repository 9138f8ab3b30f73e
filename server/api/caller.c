/* SPDX-License-Identifier: Apache-2.0
 *
 * See caller.h.
 */
#include "api/caller.h"

#include "base/mem.h"

#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* ---- name and password ---- */

/* Ignores case, as ClickHouse does even for URL parameters. */
static int count_fields(const struct http_field *fields, size_t n, const char *name,
                        const char **ret_value)
{
    int found = 0;
    for (size_t i = 0; i < n; i++)
        if (strcasecmp(fields[i].name, name) == 0 && found++ == 0)
            *ret_value = fields[i].value;
    return found;
}

char *caller_decode_basic(const char *value)
{
    if (strncasecmp(value, "Basic ", 6) != 0)
        return NULL;
    value += 6 + strspn(value + 6, " ");
    size_t len = strlen(value), digits = strcspn(value, "="), n = digits * 3 / 4;
    char *text = mem_alloc(len + 1);
    /* OpenSSL skips blanks at both ends, and takes "=" anywhere for a zero. */
    int decoded = EVP_DecodeBlock((unsigned char *)text, (const unsigned char *)value, (int)len);
    bool is_whole = decoded > 0 && (size_t)decoded * 4 == len * 3;
    bool ends = strspn(value + digits, "=") == len - digits && len - digits <= 2;
    text[n] = '\0';
    if (is_whole && ends && strlen(text) == n && strchr(text, ':'))
        return text;
    free(text);
    return NULL;
}

/* ---- web pages ---- */

/* "host:port" of a URL, or the whole text. */
static const char *host_of(const char *url)
{
    const char *slashes = strstr(url, "://");
    return slashes ? slashes + 3 : url;
}

/* An attacker can point their own DNS name at this machine. So we trust only IP addresses,
 * localhost and our own name. */
static bool is_own_host(const char *host, const struct config *config)
{
    const char *own = host_of(config->advertise);
    size_t len = strcspn(host, ":"), own_len = strcspn(own, ":/");
    bool numeric = *host == '[' || (len && strspn(host, "0123456789.") == len);
    return numeric || (len == 9 && strncasecmp(host, "localhost", len) == 0) ||
           (len == own_len && strncasecmp(host, own, len) == 0);
}

/* With a checked password, any host name is fine: a browser sends it only to its own host. */
static int check_origin(const struct http_request *request, const struct config *config,
                        bool has_password, struct error *error)
{
    const char *method = http_request_head(request)->method;
    const char *site = http_request_header(request, "Sec-Fetch-Site");
    const char *origin = http_request_header(request, "Origin");
    const char *host = http_request_header(request, "Host");
    bool reads =
        strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0 || strcmp(method, "OPTIONS") == 0;
    if (reads || (site == NULL && origin == NULL))
        return 0;
    bool same = site ? strcmp(site, "same-origin") == 0 || strcmp(site, "none") == 0
                     : host && strcasecmp(host_of(origin), host) == 0;
    if (same && (has_password || (host && is_own_host(host, config))))
        return 0;
    return error_set(error, CHXA_E_ACCESS_DENIED,
                     "this request comes from a web page of %s, and only pages of this node itself "
                     "may change anything",
                     origin ? origin : "another origin");
}

/* ---- entry point ---- */

int caller_read(const struct http_request *request, const struct config *config,
                struct access *access, struct access_caller **ret_caller, struct error *error)
{
    const struct http_head *head = http_request_head(request);
    const char *basic = NULL, *key = NULL, *name = NULL, *user = NULL, *password = NULL;
    bool twice = count_fields(head->headers, head->n_headers, "Authorization", &basic) > 1 ||
                 count_fields(head->headers, head->n_headers, "X-ClickHouse-User", &name) > 1 ||
                 count_fields(head->headers, head->n_headers, "X-ClickHouse-Key", &key) > 1 ||
                 count_fields(head->params, head->n_params, "user", &user) > 1 ||
                 count_fields(head->params, head->n_params, "password", &password) > 1;
    if (basic && strcmp(basic, "never") == 0)
        basic = NULL; /* ClickHouse's web pages send this to stop the browser adding a login */
    if (twice || (basic != NULL) + (name || key) + (user || password) > 1)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "give user and password once: as Authorization, as X-ClickHouse-User and "
                         "X-ClickHouse-Key, or in the URL");
    struct access_credentials from = {.user = name ? name : user,
                                      .password = key ? key : password,
                                      .address = http_request_address(request),
                                      .voucher = http_request_header(request, ACCESS_VOUCHER)};
    char *pair = basic ? caller_decode_basic(basic) : NULL;
    if (basic && pair == NULL)
        return error_set(error, CHXA_E_UNAUTHENTICATED,
                         "Authorization must be Basic, with a name and a password");
    if (pair) {
        char *colon = strchr(pair, ':');
        *colon = '\0';
        from.user = pair;
        from.password = colon + 1;
    }
    if (from.password == NULL)
        from.password = "";
    bool is_checked = config->access != CONFIG_ACCESS_NONE; /* or a page could invent a password */
    int code = check_origin(request, config, is_checked && *from.password, error);
    if (code == 0)
        code = access_caller_new(access, &from, ret_caller, error);
    if (pair)
        explicit_bzero(pair, strlen(pair) + 1 + strlen(from.password));
    free(pair);
    return code;
}
