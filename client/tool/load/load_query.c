/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_query.h.
 */
#include "load_query.h"

#include "client/tool/load/input/load_bytes.h"

#include <strings.h>

#define WORD "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

static void skip_space(const char **at)
{
    *at += strspn(*at, " \t\r\n");
}

static bool take_mark(const char **at, char mark)
{
    skip_space(at);
    bool is_there = **at == mark;
    *at += is_there;
    return is_there;
}

static bool take_keyword(const char **at, const char *keyword)
{
    skip_space(at);
    size_t len = strspn(*at, WORD);
    bool is_there = len == strlen(keyword) && strncasecmp(*at, keyword, len) == 0;
    *at += is_there ? len : 0;
    return is_there;
}

/* Reads a run of `letters`, or text between one of `quotes`. NULL if there is neither. */
static const char *take_token(const char **at, const char *letters, const char *quotes)
{
    skip_space(at);
    const char *next = *at;
    size_t n = strspn(next, letters);
    if (n) {
        *at += n;
        return tool_printf("%.*s", (int)n, next);
    }
    char quote = *next++;
    if (quote == '\0' || strchr(quotes, quote) == NULL)
        return NULL;
    char *text = tool_alloc(strlen(next) + 1);
    for (; *next != quote || next[1] == quote; next++) {
        bool is_escaped = *next == '\\' || *next == quote;
        next += is_escaped;
        if (*next == '\0' || (is_escaped && strchr("\\'\"`t", *next) == NULL))
            return NULL;
        text[n++] = (char)(is_escaped && *next == 't' ? '\t' : *next);
    }
    *at = next + 1;
    return text;
}

/* INSERT INTO [TABLE] [db.]table */
static bool take_target(const char **at, struct load_query *query)
{
    if (!take_keyword(at, "INSERT") || !take_keyword(at, "INTO"))
        return false;
    take_keyword(at, "TABLE");
    skip_space(at);
    const char *begin = *at;
    query->table = take_token(at, WORD, "`\"");
    if (query->table && **at == '.') {
        ++*at;
        query->database = query->table;
        query->table = take_token(at, WORD, "`\"");
    }
    query->target = tool_printf("%.*s", (int)(*at - begin), begin);
    return query->table != NULL;
}

static bool take_columns(const char **at, struct load_query *query)
{
    do {
        const char *name = take_token(at, WORD ".", "`\"");
        if (name == NULL)
            return false;
        tool_list_add(&query->columns, name);
    } while (take_mark(at, ','));
    return take_mark(at, ')');
}

static bool is_about_format(const char *name)
{
    return strncmp(name, "input_format_", 13) == 0 || strncmp(name, "date_time_", 10) == 0 ||
           strncmp(name, "format_csv_", 11) == 0 || strncmp(name, "format_tsv_", 11) == 0;
}

static bool take_settings(const char **at, struct load_query *query)
{
    do {
        skip_space(at);
        const char *begin = *at, *name = take_token(at, WORD, "");
        const char *value = name && take_mark(at, '=') ? take_token(at, WORD ".+-", "'") : NULL;
        if (value == NULL)
            return false;
        if (is_about_format(name))
            json_object_set_new(query->format_settings, name, json_string_nocheck(value));
        else
            query->other_settings = tool_printf("%s%s%.*s", query->other_settings,
                                                *query->other_settings ? ", " : " SETTINGS ",
                                                (int)(*at - begin), begin);
    } while (take_mark(at, ','));
    return true;
}

bool load_query_parse(const char *text, struct load_query *ret_query)
{
    struct load_query query = {.format_settings = tool_keep_json(json_object()),
                               .other_settings = ""};
    if (!take_target(&text, &query) || (take_mark(&text, '(') && !take_columns(&text, &query)))
        return false;
    if (take_keyword(&text, "SETTINGS") && !take_settings(&text, &query))
        return false;
    query.format = take_keyword(&text, "FORMAT") ? take_token(&text, WORD, "") : NULL;
    take_mark(&text, ';');
    skip_space(&text);
    if (query.format == NULL || *text)
        return false;
    *ret_query = query;
    return true;
}

const char *load_query_target(const char *text)
{
    struct load_query query = {0};
    if (!take_target(&text, &query) || strcasecmp(query.target, "FUNCTION") == 0)
        return NULL;
    /* Otherwise the name may go on, as in "db .t", and we would take its beginning for a table. */
    skip_space(&text);
    return *text == '(' || strspn(text, WORD) ? query.target : NULL;
}

bool load_query_split_where(const char *text, const char **ret_table, const char **ret_cluster,
                            const char **ret_condition)
{
    skip_space(&text);
    const char *begin = text;
    while (*text && strchr(" \t\r\n", *text) == NULL) {
        if (strchr("`\"", *text) == NULL)
            text++;
        else if (take_token(&text, "", "`\"") == NULL)
            return false;
    }
    const char *table = tool_printf("%.*s", (int)(text - begin), begin), *clause = text;
    bool has_cluster = take_keyword(&text, "ON");
    if (has_cluster && !(take_keyword(&text, "CLUSTER") && take_token(&text, WORD, "'`\"")))
        return false;
    int clause_len = has_cluster ? (int)(text - clause) : 0;
    bool has_where = take_keyword(&text, "WHERE");
    skip_space(&text);
    if (*table == '\0' || has_where != (*text != '\0'))
        return false;
    *ret_table = table;
    *ret_cluster = tool_printf("%.*s", clause_len, clause);
    *ret_condition = has_where ? text : NULL;
    return true;
}

static void add_quoted(struct load_bytes *out, const char *text, size_t len, char quote)
{
    load_bytes_put(out, quote);
    for (size_t i = 0; i < len; i++) {
        if (text[i] == quote || text[i] == '\\')
            load_bytes_put(out, '\\');
        load_bytes_put(out, text[i]);
    }
    load_bytes_put(out, quote);
}

char *load_quote(const char *text, size_t len, char quote)
{
    struct load_bytes out = {0};
    add_quoted(&out, text, len, quote);
    load_bytes_put(&out, '\0');
    return tool_keep(out.data);
}

char *load_quote_list(const struct tool_list *names, char quote)
{
    struct load_bytes out = {0};
    for (size_t i = 0; i < names->n; i++) {
        load_bytes_add(&out, ", ", i ? 2 : 0);
        add_quoted(&out, names->items[i], strlen(names->items[i]), quote);
    }
    load_bytes_put(&out, '\0');
    return tool_keep(out.data);
}

char *load_query_make(const struct load_query *query, const struct tool_list *columns,
                      const char *format)
{
    return tool_printf("INSERT INTO %s%s%s /* chxa load of %s */ FORMAT %s", query->target,
                       columns->n ? tool_printf(" (%s)", load_quote_list(columns, '`')) : "",
                       query->other_settings, query->format, format);
}
