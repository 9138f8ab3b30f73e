/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of keys, and the checks of single values; see config_table.h.
 */
#include "base/config_table.h"

#include "base/mem.h"
#include "proto/human.h"
#include "proto/text.h"

#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

static config_check config_check_address, config_check_address_or_none, config_check_base_url,
    config_check_base_url_or_none, config_check_store, config_check_word, config_check_path_or_none,
    config_check_database, config_check_addresses;

const struct config_row config_rows[] = {
#define CONFIG_GROUP(title) {KIND_GROUP, title, 0, NULL, 0, 0, 0, NULL, NULL, NULL, NULL},
#define CONFIG_TEXT(key, value, check, doc)                                                        \
    {KIND_TEXT, #key, offsetof(struct config, key), value, 0, 0, 0,                                \
     NULL,      NULL, config_check_##check,         doc},
#define CONFIG_UINT(key, value, min, max, unit, doc)                                               \
    {KIND_UINT, #key, offsetof(struct config, key), NULL, value, min, max, unit, NULL, NULL, doc},
#define CONFIG_BOOL(key, value, doc)                                                               \
    {KIND_BOOL, #key, offsetof(struct config, key), value, 0, 0, 0, NULL, NULL, NULL, doc},
#define CONFIG_CHOICE(key, value, choices, doc)                                                    \
    {KIND_CHOICE, #key, offsetof(struct config, key), value, 0, 0, 0, NULL, choices, NULL, doc},
#include "base/config.def"
};
const size_t config_n_rows = sizeof config_rows / sizeof config_rows[0];

static bool made_of(const char *text, size_t bytes_max, const char *more)
{
    if (*text == '\0' || strlen(text) > bytes_max)
        return false;
    for (; *text; text++)
        if (!isalnum((unsigned char)*text) && strchr(more, *text) == NULL)
            return false;
    return true;
}

const char *config_check_name(const char *value)
{
    return chxa_name_valid(value) ? NULL : "1-64 characters of A-Z a-z 0-9 _ . -";
}

static const char *config_check_word(const char *value)
{
    for (const char *at = value; *at; at++)
        if ((unsigned char)*at <= ' ' || *at == 0x7f)
            return "text without spaces";
    return *value ? NULL : "text without spaces";
}

static const char *config_check_database(const char *value)
{
    bool good = made_of(value, 64, "_") && !isdigit((unsigned char)*value);
    return good ? NULL : "1-64 characters of A-Z a-z 0-9 _, not beginning with a digit";
}

static bool is_port(const char *text)
{
    uint64_t port;
    return strlen(text) <= 5 && chxa_number(text, 0, 65535, &port);
}

/* Skips a leading host: a name, IPv4 address or [IPv6] address. Returns NULL if there is none. */
static const char *behind_host(const char *text)
{
    const char *end = text;
    if (*text == '[') {
        end += 1 + strspn(text + 1, "0123456789abcdefABCDEF:.");
        bool is_local = end > text + 1 && *end == '%'; /* an interface name follows */
        while (is_local && (isalnum((unsigned char)*end) || (*end && strchr("_.-%", *end))))
            end++;
        return end > text + 1 && *end == ']' ? end + 1 : NULL;
    }
    while (isalnum((unsigned char)*end) || (*end && strchr("_.-", *end)))
        end++;
    return end > text ? end : NULL;
}

/* host:port or [v6]:port */
static bool is_address(const char *value)
{
    const char *rest = behind_host(value);
    return rest && *rest == ':' && is_port(rest + 1);
}

static const char *config_check_address(const char *value)
{
    return is_address(value) ? NULL : "host:port or [IPv6]:port, the port from 0 to 65535";
}

static const char *config_check_address_or_none(const char *value)
{
    return *value ? config_check_address(value) : NULL;
}

static const char *config_check_addresses(const char *value)
{
    char *list = mem_strdup(value), *rest = *value ? list : NULL, *address;
    bool good = true;
    while (good && (address = strsep(&rest, ",")) != NULL)
        good = is_address(address);
    free(list);
    return good ? NULL : "host:port,host:port without spaces";
}

static const char *config_check_base_url(const char *value)
{
    const char *host = strncmp(value, "http://", 7) == 0    ? value + 7
                       : strncmp(value, "https://", 8) == 0 ? value + 8
                                                            : "";
    const char *rest = strlen(value) <= 1024 ? behind_host(host) : NULL;
    bool good = rest && (*rest == '\0' || is_address(host));
    return good ? NULL : "http://host:port or https://host:port, without a path";
}

static const char *config_check_base_url_or_none(const char *value)
{
    return *value ? config_check_base_url(value) : NULL;
}

static const char *config_check_path_or_none(const char *value)
{
    (void)value; /* the file is opened after all settings are read */
    return NULL;
}

/* "host:port,host:port/chroot", the part after zookeeper: */
static bool is_zookeeper(const char *value)
{
    size_t hosts = strcspn(value, "/");
    char *list = mem_strndup(value, hosts);
    bool good = hosts > 0;
    for (char *at = list, *comma; good && at; at = comma ? comma + 1 : NULL) {
        comma = strchr(at, ',');
        if (comma)
            *comma = '\0';
        const char *port = strrchr(at, ':'); /* defaults to 2181 */
        good = port ? is_address(at) && port[1 + strspn(port + 1, "0")] : made_of(at, 255, "_.-");
    }
    free(list);
    const char *chroot = value + hosts;
    if (!good || *chroot == '\0')
        return good;
    size_t len = 0;
    while (chroot[len] > ' ' && chroot[len] <= '~')
        len++;
    return len > 1 && chroot[len] == '\0' && chroot[len - 1] != '/' &&
           strstr(chroot, "//") == NULL && strstr(chroot, "/.") == NULL;
}

static const char *config_check_store(const char *value)
{
    if (strncmp(value, "sqlite:/", 8) == 0 && value[8] != '\0')
        return NULL;
    if (strncmp(value, "zookeeper:", 10) == 0 && is_zookeeper(value + 10))
        return NULL;
    return "sqlite:/absolute/path or zookeeper:host:port[,host:port…][/path]";
}

void *config_member(const struct config *config, const struct config_row *row)
{
    return (char *)(uintptr_t)config + row->offset;
}

/* config_set for a number. A time or a size may have a unit. */
static char *set_number(const struct config_row *row, const char *value, uint64_t *member)
{
    bool is_time = strcmp(row->unit, "ms") == 0, is_size = strcmp(row->unit, "bytes") == 0;
    uint64_t number;
    bool is_read = chxa_number(value, 0, row->max, &number) ||
                   (is_time && human_read_duration(value, 1, &number)) ||
                   (is_size && human_read_size(value, &number));
    if (is_read && number >= row->min && number <= row->max) {
        *member = number;
        return NULL;
    }
    return mem_printf(
        "a whole number from %" PRIu64 " to %" PRIu64 " (%s)%s", row->min, row->max, row->unit,
        is_time   ? ", or such a time with a unit: ms, s, m, h, d or w, as in 10s"
        : is_size ? ", or such a size with a unit: kB, MB, GB, KiB, MiB or GiB, as in 64KiB"
                  : "");
}

/* Sets the member and returns NULL, or describes the allowed values. The caller frees the text. */
char *config_set(struct config *config, const struct config_row *row, const char *value)
{
    void *member = config_member(config, row);
    switch (row->kind) {
    case KIND_GROUP:
        break;
    case KIND_TEXT: {
        if (strlen(value) > CONFIG_TEXT_BYTES_MAX)
            return mem_printf("at most %u bytes", CONFIG_TEXT_BYTES_MAX);
        const char *allowed = row->check(value);
        if (allowed)
            return mem_strdup(allowed);
        mem_replace(member, value);
        return NULL;
    }
    case KIND_UINT:
        return set_number(row, value, member);
    case KIND_BOOL:
        if (strcmp(value, "true") != 0 && strcmp(value, "false") != 0)
            return mem_strdup("true or false");
        *(bool *)member = strcmp(value, "true") == 0;
        return NULL;
    case KIND_CHOICE: {
        int index = chxa_choice(value, row->choices);
        if (index < 0)
            return mem_printf("one of %s", row->choices);
        *(unsigned *)member = (unsigned)index;
        return NULL;
    }
    }
    assert(false); /* not a group */
    return NULL;
}
