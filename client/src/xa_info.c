/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses "key=value key=value …" into client options.
 */
#include "client/src/xa_info.h"

#include "proto/text.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#define BLANKS " \t\r\n"

enum value_kind { VALUE_TEXT, VALUE_URLS, VALUE_UINT, VALUE_UINT64, VALUE_CHOICE, VALUE_SECRET };

#define INFO(field)   .offset = offsetof(struct xa_info, field)
#define OPTION(field) INFO(options.field)

static const struct key {
    const char *name;
    enum value_kind kind;
    size_t offset;       /* of the field in struct xa_info */
    const char *choices; /* "a|b|c": the field is an unsigned, set to the choice's index */
} keys[] = {
    {"url", VALUE_URLS, OPTION(urls)},
    {"write_mode", VALUE_CHOICE, OPTION(write_mode), .choices = "random|round_robin|first"},
    {"deadline_ms", VALUE_UINT, OPTION(deadline_ms)},
    {"connect_timeout_ms", VALUE_UINT, OPTION(connect_timeout_ms)},
    {"request_timeout_ms", VALUE_UINT, OPTION(request_timeout_ms)},
    {"nowait_ms", VALUE_UINT64, INFO(nowait_ms)},
    {"timeout_ms", VALUE_UINT64, INFO(timeout_ms)},
    {"scan", VALUE_CHOICE, INFO(scan_all), .choices = "in_doubt|all"},
    {"batch", VALUE_CHOICE, INFO(batch), .choices = "no|yes"},
    {"quorum", VALUE_UINT, INFO(quorum)},
    {"copies", VALUE_UINT, INFO(copies)},
    {"copies_min", VALUE_UINT, INFO(copies_min)},
    {"user", VALUE_TEXT, OPTION(user)},
    {"password_file", VALUE_SECRET, OPTION(password)},
    {"bearer_token_file", VALUE_SECRET, OPTION(bearer_token)},
    {"ca_file", VALUE_TEXT, OPTION(ca_file)},
    {"cert_file", VALUE_TEXT, OPTION(cert_file)},
    {"key_file", VALUE_TEXT, OPTION(key_file)},
};
#define N_KEYS (sizeof keys / sizeof keys[0])

/* Returns the key's index, or N_KEYS. */
static size_t find_key(const char *name)
{
    size_t i = 0;
    while (i < N_KEYS && strcmp(keys[i].name, name) != 0)
        i++;
    return i;
}

void cx_xa_info_wipe(struct xa_info *info)
{
    explicit_bzero(info, sizeof *info);
}

static int read_urls(char *value, struct xa_info *info)
{
    while (*value) {
        size_t len = strcspn(value, ",");
        if (len == 0 || info->options.n_urls == XA_INFO_URLS_MAX)
            return XAER_INVAL;
        info->urls[info->options.n_urls++] = value;
        value += len;
        if (*value == ',') {
            *value++ = 0;
            if (!*value)
                return XAER_INVAL;
        }
    }
    info->options.urls = info->urls;
    return info->options.n_urls ? XA_OK : XAER_INVAL;
}

/* Reads a file's first line, which must not be empty. Allows one secret: a password or a token. */
static int read_secret(const char *path, struct xa_info *info)
{
    if (info->secret[0])
        return XAER_INVAL;
    int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (file < 0)
        return XAER_RMERR;
    size_t n = 0;
    ssize_t got;
    while (n < sizeof info->secret &&
           (got = read(file, info->secret + n, sizeof info->secret - n)) > 0)
        n += (size_t)got;
    close(file);
    size_t len = 0;
    while (len < n && info->secret[len] && info->secret[len] != '\n' && info->secret[len] != '\r')
        len++;
    if (len == 0 || len == sizeof info->secret)
        return XAER_RMERR;
    explicit_bzero(info->secret + len, sizeof info->secret - len);
    return XA_OK;
}

static int take(const struct key *key, char *value, struct xa_info *info)
{
    void *field = (char *)info + key->offset;
    uint64_t number;
    int code, place;
    switch (key->kind) {
    case VALUE_URLS:
        return read_urls(value, info);
    case VALUE_CHOICE:
        place = chxa_choice(value, key->choices);
        if (place < 0)
            return XAER_INVAL;
        *(unsigned *)field = (unsigned)place;
        return XA_OK;
    case VALUE_UINT:
        if (!chxa_number(value, 0, INT_MAX, &number))
            return XAER_INVAL;
        *(unsigned *)field = (unsigned)number;
        return XA_OK;
    case VALUE_UINT64:
        return chxa_number(value, 0, INT64_MAX, field) ? XA_OK : XAER_INVAL;
    case VALUE_SECRET:
        code = read_secret(value, info);
        *(const char **)field = info->secret;
        return code;
    default:
        *(const char **)field = value;
        return *value ? XA_OK : XAER_INVAL;
    }
}

int cx_xa_info_parse(const char *text, struct xa_info *ret_info, const char **ret_why)
{
    struct xa_info *info = ret_info;
    memset(info, 0, sizeof *info);
    chxa_client_options_init(&info->options);
    info->nowait_ms = 1000;
    *ret_why = "xa_info is longer than 255 bytes";
    size_t len = text ? strnlen(text, MAXINFOSIZE) : MAXINFOSIZE;
    if (len == MAXINFOSIZE)
        return XAER_INVAL;
    memcpy(info->text, text, len + 1);
    unsigned seen = 0;
    for (char *word = info->text; *(word += strspn(word, BLANKS));) {
        char *next = word + strcspn(word, BLANKS);
        if (*next)
            *next++ = 0;
        char *value = strchr(word, '=');
        *ret_why = "xa_info has a word that is not key=value";
        if (!value)
            return XAER_INVAL;
        *value++ = 0;
        size_t i = find_key(word);
        *ret_why = "xa_info has a key that is unknown, or there twice";
        if (i == N_KEYS || (seen & 1u << i))
            return XAER_INVAL;
        seen |= 1u << i;
        *ret_why = "xa_info has a key with a value that is not allowed";
        int code = take(&keys[i], value, info);
        if (code == XAER_RMERR)
            *ret_why = "a file named in xa_info cannot be read, or its first line is empty";
        if (code)
            return code;
        word = next;
    }
    *ret_why = "xa_info has no url";
    return info->options.n_urls ? XA_OK : XAER_INVAL;
}
