/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_document.h.
 */
#include "load_document.h"

#include "client/tool/tool.h"

#define KEYS_SAMPLED 1000U

static bool has_key(const struct load_member *member, const char *key)
{
    return member->key_len == strlen(key) && memcmp(member->key, key, member->key_len) == 0;
}

static bool begins_with(const struct load_member *member, char bracket)
{
    return member->value && !member->is_string && *member->value == bracket;
}

static size_t column_of(const struct load_table *table, const char *key, size_t len)
{
    enum load_match match;
    return load_table_find(table, tool_printf("%.*s", (int)len, key), &match);
}

/* ---- rows in an array ---- */

static size_t count_outer_columns(const struct load_table *table, const struct load_object *object)
{
    size_t n = 0;
    for (size_t i = 0; i < object->n; i++)
        n += column_of(table, object->members[i].key, object->members[i].key_len) != LOAD_NO_COLUMN;
    return n;
}

/* The columns that are named within arrays of the value, at any depth. */
static size_t count_inner_columns(const struct load_table *table, const struct load_member *member)
{
    if (!begins_with(member, '[') && !begins_with(member, '{'))
        return 0;
    bool *is_named = tool_alloc(table->n_columns * sizeof *is_named);
    const char *end = member->value + member->value_len, *text = NULL;
    size_t n = 0, arrays = 0, len = 0, keys = 0;
    for (const char *at = member->value; at < end && keys < KEYS_SAMPLED; at++) {
        if (*at == '"') {
            for (text = ++at; at < end && *at != '"';)
                at += *at == '\\' ? 2 : 1;
            len = (size_t)(at - text);
        } else if (*at == ':' && arrays && text) {
            size_t column = column_of(table, text, len);
            keys++;
            if (column != LOAD_NO_COLUMN && !is_named[column]) {
                is_named[column] = true;
                n++;
            }
        } else if (*at == '[') {
            arrays++;
        } else if (*at == ']' && arrays) {
            arrays--;
        }
    }
    return n;
}

/* True if a column takes the member's value, or a part of it. */
static bool is_stored(const struct load_table *table, const struct load_member *member)
{
    const char *key = tool_printf("%.*s", (int)member->key_len, member->key);
    for (size_t i = 0; i < table->n_expected; i++)
        if (load_column_is_within(&table->columns[i], key))
            return true;
    return column_of(table, member->key, member->key_len) != LOAD_NO_COLUMN;
}

/* True if the user has said that keys which are no columns are left out on purpose. */
static bool may_drop_keys(const struct load_table *table)
{
    return load_setting_is_on(load_table_given(table, "input_format_skip_unknown_fields"));
}

const char *load_document_data(const struct load_table *table, const struct load_object *object)
{
    const struct load_member *members = object->members, *data = NULL;
    for (size_t i = 0; i < object->n; i++)
        if (has_key(&members[i], "data") && begins_with(&members[i], '['))
            data = &members[i];
    if (data == NULL)
        return NULL;
    bool is_export = data == &members[1] && has_key(members, "meta") && members->value &&
                     memmem(members->value, members->value_len, "\"type\"", 6);
    size_t outer = count_outer_columns(table, object);
    bool has_rows = is_export || outer == 0 ||
                    (!may_drop_keys(table) && !is_stored(table, data) &&
                     count_inner_columns(table, data) > outer);
    return has_rows ? data->value : NULL;
}

static const struct load_member *find_rows(const struct load_table *table,
                                           const struct load_object *object)
{
    size_t outer = count_outer_columns(table, object);
    for (size_t i = 0; i < object->n && outer && !may_drop_keys(table); i++) {
        const struct load_member *member = &object->members[i];
        if (!is_stored(table, member) && count_inner_columns(table, member) >= outer)
            return member;
    }
    return NULL;
}

/* ---- whole columns ---- */

/* True if the object seems to hold whole columns. pandas writes {"name": {"0": "Ann", …}, …} by
 * default, and {"name": ["Ann", …], …} on request. */
static bool holds_columns(const struct load_keys *keys, const struct load_object *object)
{
    size_t strings = 0;
    for (size_t i = 0; i < object->n; i++) {
        const struct load_member *member = &object->members[i];
        const struct load_column *column = keys->keys[i].column;
        if ((!begins_with(member, '[') && !begins_with(member, '{')) ||
            (column && !column->is_string))
            return false;
        strings += column != NULL;
    }
    if (object->n != 1 || strings == 0)
        return strings > 0;
    /* One object alone is more often a payload, unless its keys count rows. */
    const char *value = object->members->value, *first = value + 1 + strspn(value + 1, " \t\r\n");
    return *value == '[' || (first[0] == '"' && load_is_digit(first[1]));
}

void load_document_doubt(const struct load_keys *keys, const struct load_object *object,
                         uint64_t line, struct load_fault *doubt)
{
    size_t mark = tool_mark();
    const struct load_member *rows = find_rows(keys->table, object);
    if (rows)
        load_refuse(doubt, line,
                    "load the array alone, as from jq .KEY FILE. If the object is one row, say "
                    "--setting input_format_skip_unknown_fields=1",
                    "the only object seems to hold the rows under \"%s\", not to be a row",
                    load_excerpt(rows->key, rows->key_len));
    else if (holds_columns(keys, object))
        load_refuse(doubt, line,
                    "write an object for each row (pandas: orient=\"records\"). If it is one row, "
                    "say --as-is",
                    "the only object seems to hold whole columns, not a row");
    tool_release(mark);
}
