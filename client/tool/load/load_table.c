/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_table.h.
 */
#include "load_table.h"

#include "client/tool/load/input/load_bytes.h"
#include "client/tool/load/values/load_type.h"
#include "client/tool/tool.h"

#include <strings.h>
#include <wctype.h>

#define NAME_BYTES_MAX 1000U
#define NAMES_SHOWN    8U

/* ---- columns ---- */

static bool is_filler(uint32_t point)
{
    return point == ' ' || point == '_' || point == '-' || (point >= '\t' && point <= '\r') ||
           point == 0xa0 || point == 0x200b || point == 0xfeff;
}

/* Writes the name in lower case and without fillers, three bytes a character. */
static void fold(const char *name, char to[static 3 * NAME_BYTES_MAX + 1])
{
    for (size_t left = strnlen(name, NAME_BYTES_MAX); left;) {
        uint32_t point = 0;
        size_t n = load_utf8_decode(name, left, &point);
        point = n ? (uint32_t)towlower((wint_t)point) : 0x110000U + (unsigned char)*name;
        for (unsigned shift = 0; shift < 21 && !is_filler(point); shift += 7)
            *to++ = (char)(0x80 | (point >> shift & 0x7f));
        name += n ? n : 1;
        left -= n ? n : 1;
    }
    *to = '\0';
}

/* Moves a column to the end of the expected ones. */
static void expect(struct load_table *table, size_t i)
{
    struct load_column column = table->columns[i], *to = &table->columns[table->n_expected];
    memmove(to + 1, to, (i - table->n_expected++) * sizeof *to);
    *to = column;
    json_object_clear(table->by_folded);
    to->role = LOAD_EXPECTED;
}

const struct load_column *load_table_group(const struct load_table *table, const char *name)
{
    for (size_t i = 0; i < table->n_groups; i++)
        if (strcmp(table->groups[i].name, name) == 0)
            return &table->groups[i];
    return NULL;
}

/* Finds or makes the group, and returns its parts. */
static struct load_table *parts_of_group(struct load_table *table, const char *name)
{
    const struct load_column *group = load_table_group(table, name);
    if (group)
        return group->parts;
    table->groups = tool_grow(table->groups, table->n_groups, sizeof *table->groups);
    table->groups[table->n_groups] = (struct load_column){.name = name,
                                                          .type = "Nested",
                                                          .kind = LOAD_NESTED,
                                                          .shape = LOAD_GROUP,
                                                          .parts = load_type_parts(table, name)};
    return table->groups[table->n_groups++].parts;
}

void load_table_add(struct load_table *table, const char *name, const char *type,
                    const char *default_kind, const char *default_expression)
{
    char folded[3 * NAME_BYTES_MAX + 1];
    fold(name, folded);
    if (table->by_folded == NULL)
        table->by_folded = tool_keep_json(json_object());
    json_object_clear(table->by_folded);
    table->columns = tool_grow(table->columns, table->n_columns, sizeof *table->columns);
    struct load_column *column = &table->columns[table->n_columns++];
    *column = (struct load_column){
        .name = name,
        .name_len = strlen(name),
        .type = type,
        .definition =
            tool_printf("%s%s%s", default_kind, *default_expression ? " " : "", default_expression),
        .role = strcmp(default_kind, "EPHEMERAL") == 0 ? LOAD_OPTIONAL : LOAD_IGNORED,
        .folded = tool_strdup(folded)};
    load_type_read(column, table);
    if (*default_kind && strcmp(default_kind, "DEFAULT") != 0)
        return;
    expect(table, table->n_columns - 1);
    const char *dot = strchr(name, '.');
    if (dot)
        load_table_add(parts_of_group(table, tool_printf("%.*s", (int)(dot - name), name)), dot + 1,
                       type, default_kind, default_expression);
}

const char *load_table_restrict(struct load_table *table, const char *const *names, size_t n)
{
    table->n_expected = 0;
    for (size_t i = 0; i < n; i++) {
        size_t j = table->n_expected;
        while (j < table->n_columns && strcmp(table->columns[j].name, names[i]) != 0)
            j++;
        if (j == table->n_columns || table->columns[j].role == LOAD_IGNORED)
            return names[i];
        expect(table, j);
    }
    for (size_t i = n; i < table->n_columns; i++)
        table->columns[i].role = LOAD_IGNORED;
    return NULL;
}

/* ---- settings ---- */

const char *load_table_given(const struct load_table *table, const char *name)
{
    return json_string_value(json_object_get(table->given, name));
}

const char *load_table_setting(const struct load_table *table, const char *name)
{
    const char *given = load_table_given(table, name);
    return given ? given : json_string_value(json_object_get(table->settings, name));
}

bool load_setting_is_on(const char *value)
{
    return value && strcmp(value, "0") != 0 && strcasecmp(value, "false") != 0;
}

/* ---- names ---- */

/* Returns the indexes of the columns with this folded name, or NULL. */
static const json_t *namesakes_of(const struct load_table *table, const char *folded)
{
    json_t *all = table->by_folded;
    for (size_t i = json_object_size(all) ? table->n_columns : 0; i < table->n_columns; i++) {
        const char *key = table->columns[i].folded;
        if (json_object_get(all, key) == NULL)
            json_object_set_new_nocheck(all, key, load_checked(json_array()));
        json_array_append_new(json_object_get(all, key), load_checked(json_integer((json_int_t)i)));
    }
    return json_object_get(all, folded);
}

size_t load_table_find(const struct load_table *table, const char *name, enum load_match *ret_match)
{
    char folded[3 * NAME_BYTES_MAX + 1];
    fold(name, folded);
    size_t found = LOAD_NO_COLUMN;
    enum load_match best = LOAD_MATCH_NONE;
    const json_t *namesakes = namesakes_of(table, folded);
    for (size_t at = 0; at < json_array_size(namesakes); at++) {
        size_t i = (size_t)json_integer_value(json_array_get(namesakes, at));
        const struct load_column *column = &table->columns[i];
        enum load_match match = strcmp(column->name, name) == 0       ? LOAD_MATCH_EXACT
                                : strcasecmp(column->name, name) == 0 ? LOAD_MATCH_CASE
                                : *folded                             ? LOAD_MATCH_LOOSE
                                                                      : LOAD_MATCH_NONE;
        if (match >= best)
            found = match > best ? i : LOAD_NO_COLUMN;
        best = match > best ? match : best;
    }
    *ret_match = found == LOAD_NO_COLUMN ? LOAD_MATCH_NONE : best;
    return found;
}

bool load_column_is_within(const struct load_column *column, const char *name)
{
    size_t len = strlen(name);
    return strncmp(column->name, name, len) == 0 && column->name[len] == '.';
}

bool load_table_refuse_names(const struct load_table *table, const char *what, const char *example,
                             uint64_t line, const char *advice, struct load_fault *fault)
{
    const char *names = "";
    for (size_t i = 0; i < table->n_expected && i < NAMES_SHOWN; i++)
        names = tool_printf("%s%s%.30s", names, i ? ", " : "", table->columns[i].name);
    advice = tool_printf("the columns are %s%s. %s", names,
                         table->n_expected > NAMES_SHOWN ? " …" : "", advice);
    return load_refuse(fault, line, advice, "%s no column of %.80s: \"%s\"", what, table->name,
                       load_excerpt(example, strlen(example)));
}

bool load_table_allow_unknown(const struct load_table *table, const char *unknown,
                              const struct load_column *missing, uint64_t line, const char *advice,
                              struct load_fault *fault)
{
    const char *given = load_table_given(table, "input_format_skip_unknown_fields");
    if (given ? load_setting_is_on(given) : missing == NULL)
        return true;
    unknown = load_excerpt(unknown, strlen(unknown));
    if (given)
        return load_refuse(fault, line, NULL, "\"%s\" is no column of %.80s", unknown, table->name);
    return load_refuse(fault, line,
                       tool_printf("if they are the same, rename it%s. If not, --setting "
                                   "input_format_skip_unknown_fields=1 loads the other columns",
                                   advice),
                       "\"%s\" is no column of %.80s, and column %.80s is missing", unknown,
                       table->name, missing->name);
}
