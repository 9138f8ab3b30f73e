/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_engine.h.
 */
#include "sql/table_engine.h"

#include "base/buf.h"
#include "base/mem.h"
#include "sql/sql.h"
#include "sql/table_text.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define REPLICATED      "Replicated"
#define SETTINGS        "SETTINGS"
#define REPLICA_STRINGS 2u /* path and replica name */
#define OLD_ARGUMENTS   3u /* date, key, granularity at least */

static const char *skip_spaces(const char *p)
{
    while (isspace((unsigned char)*p))
        p++;
    return p;
}

struct engine_text {
    const char *name;
    size_t name_len;
    const char *arguments; /* within the parentheses */
    size_t arguments_len;
    const char *rest; /* after them */
};

static bool engine_read(const char *text, struct engine_text *ret)
{
    struct engine_text engine = {.name = text};
    while (table_text_is_word(text[engine.name_len]))
        engine.name_len++;
    if (engine.name_len == 0 || isdigit((unsigned char)*text))
        return false;
    engine.arguments = text + engine.name_len;
    engine.rest = engine.arguments;
    const char *open = skip_spaces(engine.arguments);
    if (*open == '(') {
        const char *end = table_text_token(open);
        if (end == NULL)
            return false;
        engine.arguments = open + 1;
        engine.arguments_len = (size_t)(end - open) - 2;
        engine.rest = end;
    }
    /* Quotes and brackets in the rest must be closed, too. */
    for (const char *p = engine.rest; *p;) {
        p = table_text_token(p);
        if (p == NULL)
            return false;
    }
    *ret = engine;
    return true;
}

/* A string literal and nothing else. */
static bool element_is_string(const char *p, const char *end)
{
    p = skip_spaces(p);
    if (p >= end || *p != '\'')
        return false;
    p = table_text_token(p);
    return p && skip_spaces(p) >= end;
}

/* Consumes the element at *at, up to a comma or the end. Returns false if there is none, or if it
 * is malformed (which sets *at to NULL). */
static bool element_next(const char **at, const char *end, const char **ret_begin,
                         const char **ret_end)
{
    if (*at == NULL || *at >= end)
        return false;
    *ret_begin = *at;
    *ret_end = *at = table_text_element(*at, end);
    if (*at && *at < end)
        ++*at;
    return *at != NULL;
}

/* Skips the path and replica name, if the arguments begin with them. */
static const char *skip_replica_strings(const char *p, const char *end)
{
    const char *at = p, *begin, *next;
    for (size_t i = 0; i < REPLICA_STRINGS; i++)
        if (!element_next(&at, end, &begin, &next) || !element_is_string(begin, next))
            return p;
    return at < end ? skip_spaces(at) : at;
}

bool table_engine_cancels(const char *engine)
{
    static const char *const endings[] = {"SummingMergeTree", "CollapsingMergeTree",
                                          "CoalescingMergeTree"};
    struct engine_text text;
    if (!engine_read(engine, &text))
        return *engine != '\0';
    for (size_t i = 0; i < sizeof endings / sizeof *endings; i++) {
        size_t len = strlen(endings[i]);
        if (text.name_len >= len && memcmp(text.name + text.name_len - len, endings[i], len) == 0)
            return true;
    }
    return false;
}

char *table_engine_plain(const char *engine_full)
{
    struct engine_text engine;
    if (!engine_read(engine_full, &engine))
        return NULL;
    size_t prefix = strlen(REPLICATED);
    if (engine.name_len <= prefix || strncmp(engine.name, REPLICATED, prefix) != 0)
        return mem_strdup(engine_full);
    const char *end = engine.arguments + engine.arguments_len;
    const char *arguments = skip_replica_strings(engine.arguments, end);
    struct buf out = {0};
    buf_append(&out, engine.name + prefix, engine.name_len - prefix);
    if (arguments < end) {
        buf_puts(&out, "(");
        buf_append(&out, arguments, (size_t)(end - arguments));
        buf_puts(&out, ")");
    }
    buf_puts(&out, engine.rest);
    return buf_take(&out);
}

bool table_engine_split(const char *engine_full, char **ret_name, char **ret_arguments)
{
    struct engine_text engine;
    if (!engine_read(engine_full, &engine))
        return false;
    *ret_name = mem_strndup(engine.name, engine.name_len);
    *ret_arguments = mem_strndup(engine.arguments, engine.arguments_len);
    return true;
}

bool table_engine_is_old_syntax(const char *engine_plain)
{
    struct engine_text engine;
    if (!engine_read(engine_plain, &engine) || *skip_spaces(engine.rest) != '\0')
        return false;
    const char *at = engine.arguments, *begin, *next;
    size_t n = 0;
    while (element_next(&at, engine.arguments + engine.arguments_len, &begin, &next))
        n++;
    return n >= OLD_ARGUMENTS;
}

/* ---- settings ---- */

static bool setting_name(const char *p, const char *end, const char **ret_name, size_t *ret_len)
{
    p = skip_spaces(p);
    const char *name = p;
    while (p < end && table_text_is_word(*p))
        p++;
    *ret_name = name;
    *ret_len = (size_t)(p - name);
    p = skip_spaces(p);
    return *ret_len > 0 && p < end && *p == '=';
}

/* True if the rest of the text is a non-empty list `name = value, …`. */
static bool is_settings_list(const char *p)
{
    const char *name, *begin, *next, *at = p;
    size_t len;
    while (element_next(&at, p + strlen(p), &begin, &next))
        if (!setting_name(begin, next, &name, &len))
            return false;
    return at && at > p;
}

/* Returns the trailing SETTINGS clause of `rest`, or the end of `rest` if there is none. */
static const char *find_settings(const char *rest)
{
    const char *found = NULL;
    for (const char *p = rest; *p;) {
        const char *next = table_text_token(p);
        if ((size_t)(next - p) == strlen(SETTINGS) && strncmp(p, SETTINGS, strlen(SETTINGS)) == 0 &&
            is_settings_list(next))
            found = p;
        p = next;
    }
    return found ? found : rest + strlen(rest);
}

const char *table_engine_clauses(const char *engine_plain, const char **ret_settings)
{
    struct engine_text engine = {.rest = ""};
    engine_read(engine_plain, &engine);
    *ret_settings = find_settings(engine.rest);
    return engine.rest;
}

char *table_engine_ttl(const char *engine_plain)
{
    struct engine_text engine;
    if (!engine_read(engine_plain, &engine))
        return mem_strdup("");
    const char *end = find_settings(engine.rest);
    const char *ttl = table_text_behind(engine.rest, end, "TTL");
    return ttl ? table_text_trimmed(ttl, end) : mem_strdup("");
}

/* Reads 7, true, or a string like '10G' or '10Gi', which must be all of [value, end). */
static bool read_number(const char *value, const char *end, uint64_t *ret_number)
{
    static const char units[] = "KMGT";
    char *rest;
    uint64_t number = strtoull(value, &rest, 10);
    const char *at = rest, *unit = *at ? strchr(units, toupper((unsigned char)*at)) : NULL;
    if (strncmp(value, "true", 4) == 0 || strncmp(value, "false", 5) == 0) {
        number = *value == 't';
        at = value + (number ? 4 : 5);
    } else if (!isdigit((unsigned char)*value)) {
        return false;
    } else if (unit) {
        bool binary = at[1] == 'i';
        for (const char *each = units; each <= unit; each++)
            number *= binary ? 1024 : 1000;
        at += binary ? 2 : 1;
    }
    if (at + strspn(at, " '") < end)
        return false;
    *ret_number = number;
    return true;
}

bool table_engine_number(const char *engine_plain, const char *setting, uint64_t *ret_number)
{
    struct engine_text engine;
    if (!engine_read(engine_plain, &engine))
        return false;
    const char *clause = find_settings(engine.rest), *name, *begin, *next;
    const char *at = *clause ? clause + strlen(SETTINGS) : clause;
    size_t len;
    while (element_next(&at, clause + strlen(clause), &begin, &next)) {
        if (!setting_name(begin, next, &name, &len) || len != strlen(setting) ||
            strncmp(name, setting, len) != 0)
            continue;
        return read_number(name + len + strspn(name + len, " ='"), next, ret_number);
    }
    return false;
}

/* True when a list of settings sets this one. */
static bool settings_have(const char *settings, const char *name, size_t len)
{
    const char *own, *begin, *next, *at = settings;
    size_t own_len;
    while (element_next(&at, settings + strlen(settings), &begin, &next))
        if (setting_name(begin, next, &own, &own_len) && own_len == len &&
            strncmp(own, name, len) == 0)
            return true;
    return false;
}

char *table_engine_with_settings(const char *engine_plain, const char *settings,
                                 const char *dropped)
{
    struct engine_text engine;
    if (!engine_read(engine_plain, &engine) || table_engine_is_old_syntax(engine_plain))
        return mem_strdup(engine_plain);
    const char *clause = find_settings(engine.rest);
    const char *head_end = clause;
    while (head_end > engine_plain && isspace((unsigned char)head_end[-1]))
        head_end--;
    struct buf out = {0};
    buf_append(&out, engine_plain, (size_t)(head_end - engine_plain));
    const char *separator = " SETTINGS ";
    const char *at = *clause ? clause + strlen(SETTINGS) : clause, *name, *begin, *next;
    size_t len;
    while (element_next(&at, clause + strlen(clause), &begin, &next))
        if (setting_name(begin, next, &name, &len) && !settings_have(dropped, name, len) &&
            !settings_have(settings, name, len)) {
            buf_puts(&out, separator);
            buf_append(&out, name, (size_t)(next - name));
            separator = ", ";
        }
    if (*settings) {
        buf_puts(&out, separator);
        buf_puts(&out, settings);
    }
    return buf_take(&out);
}

/* ---- copies on one disk ---- */

/* Returns the position after "TO VOLUME " or "TO DISK " at p, if a name follows. Else NULL. */
static const char *skip_move(const char *p)
{
    static const char *const moves[] = {"TO VOLUME '", "TO DISK '"};
    for (size_t i = 0; i < sizeof moves / sizeof moves[0]; i++)
        if (strncmp(p, moves[i], strlen(moves[i])) == 0)
            return p + strlen(moves[i]) - 1;
    return NULL;
}

char *table_engine_on_disk(const char *engine_plain, const char *disk)
{
    struct buf moved = {0}, setting = {0};
    for (const char *p = engine_plain, *next; *p; p = next) {
        const char *name = skip_move(p);
        next = name ? name : table_text_token(p);
        next = next ? next : p + strlen(p);
        buf_append(&moved, p, (size_t)(next - p));
        buf_puts(&moved, name ? "IF EXISTS " : "");
    }
    sql_put(&setting, "disk = %q", disk);
    char *engine =
        table_engine_with_settings(buf_str(&moved), buf_str(&setting), "storage_policy = 0");
    buf_clear(&moved);
    buf_clear(&setting);
    return engine;
}

/* ---- whole definitions ---- */

char *table_engine_of(const char *definition)
{
    const char *end = definition + strlen(definition), *at = definition;
    while ((at = table_text_behind(at, end, "ENGINE")) != NULL && strncmp(at, " = ", 3) != 0)
        ;
    if (at == NULL)
        return NULL;
    at += strlen(" = ");
    for (const char *p = at; (p = table_text_behind(p, end, "COMMENT")) != NULL;)
        if (element_is_string(p, end))
            return table_text_trimmed(at, p - strlen("COMMENT"));
    return table_text_trimmed(at, end);
}

char *table_engine_columns_of(const char *definition)
{
    const char *p = definition;
    while (p && *p && *p != '(')
        p = table_text_token(p);
    const char *end = p && *p ? table_text_token(p) : NULL;
    return end ? table_text_trimmed(p + 1, end - 1) : NULL;
}

/* Returns the text of the string literal that is all of [p, end), or NULL. */
static char *read_string(const char *p, const char *end)
{
    if (!element_is_string(p, end))
        return NULL;
    p = skip_spaces(p);
    char *text = mem_strndup(p + 1, (size_t)(table_text_token(p) - p) - 2);
    sql_tsv_unescape(text);
    return text;
}

bool table_engine_alias(const char *engine_full, const char *own_database, char **ret_database,
                        char **ret_table)
{
    struct engine_text engine;
    if (strncmp(engine_full, "Alias(", strlen("Alias(")) != 0 || !engine_read(engine_full, &engine))
        return false;
    const char *at = engine.arguments, *end = at + engine.arguments_len, *begin, *next;
    char *first = element_next(&at, end, &begin, &next) ? read_string(begin, next) : NULL;
    bool has_two = first && at < end;
    char *second = has_two ? read_string(at, end) : NULL;
    if (first == NULL || (has_two && second == NULL)) {
        free(first);
        return false;
    }
    const char *dot = second ? NULL : strchr(first, '.');
    *ret_table = second ? second : mem_strdup(dot ? dot + 1 : first);
    *ret_database =
        dot ? mem_strndup(first, (size_t)(dot - first)) : mem_strdup(second ? first : own_database);
    free(first);
    return true;
}
