/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_type.h. Types come from system.columns, so they are well-formed. One that is not known
 * here counts as text.
 */
#include "load_type.h"

#include "client/tool/load/input/load_bytes.h"
#include "client/tool/load/load_query.h"

#include <inttypes.h>
#include <stdlib.h>

#define SPACES " \t\n"

struct load_label {
    const char *name;
    size_t len;
    long number;
};

static bool take(const char **text, const char *prefix)
{
    size_t len = strlen(prefix);
    bool is_there = strncmp(*text, prefix, len) == 0;
    *text += is_there ? len : 0;
    return is_there;
}

/* Reads the string or name that begins with the quote at **text. */
static struct load_label take_quoted(const char **text)
{
    static const char letters[] = "0bfnrt", meanings[] = "\0\b\f\n\r\t";
    const char *begin = *text, *end = begin + 1;
    while (*end && *end != *begin)
        end += *end == '\\' && end[1] ? 2 : 1;
    char *name = tool_alloc((size_t)(end - begin));
    size_t len = 0;
    for (const char *at = begin + 1; at < end; at++) {
        const char *letter = *at == '\\' && at + 1 < end ? strchr(letters, *++at) : NULL;
        name[len++] = *(letter ? &meanings[letter - letters] : at);
    }
    *text = end + (*end != '\0');
    return (struct load_label){.name = name, .len = len};
}

/* Reads up to the next comma or closing parenthesis of this level. */
static const char *take_argument(const char **text)
{
    const char *begin = *text;
    for (size_t depth = 0; **text && (depth || (**text != ',' && **text != ')'));) {
        depth += (size_t)((**text == '(') - (**text == ')'));
        if (**text == '\'' || **text == '`')
            take_quoted(text);
        else
            ++*text;
    }
    return tool_printf("%.*s", (int)(*text - begin), begin);
}

/* ---- Enum ---- */

static int compare_label(const struct load_label *label, const char *at, size_t len)
{
    return label->len != len ? (label->len > len ? 1 : -1) : memcmp(label->name, at, len);
}

static int by_name(const void *left, const void *right)
{
    const struct load_label *other = right;
    return compare_label(left, other->name, other->len);
}

static void read_labels(struct load_column *column, const char *at)
{
    column->kind = LOAD_ENUM;
    while ((at = strchr(at, '\'')) != NULL) {
        struct load_label label = take_quoted(&at);
        label.number = strtol(at + strspn(at, " ="), NULL, 10);
        column->labels = tool_grow(column->labels, column->n_labels, sizeof label);
        column->labels[column->n_labels++] = label;
    }
    if (column->n_labels)
        qsort(column->labels, column->n_labels, sizeof *column->labels, by_name);
    column->lacks_zero = !column->is_nullable && !load_type_has_number(column, 0);
}

bool load_type_has_label(const struct load_column *column, const char *at, size_t len)
{
    for (size_t low = 0, high = column->n_labels; low < high;) {
        size_t middle = (low + high) / 2;
        int order = compare_label(&column->labels[middle], at, len);
        if (order == 0)
            return true;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return false;
}

bool load_type_has_number(const struct load_column *column, long number)
{
    for (size_t i = 0; i < column->n_labels; i++)
        if (column->labels[i].number == number)
            return true;
    return false;
}

/* ---- arrays, maps and tuples ---- */

struct load_table *load_type_parts(const struct load_table *table, const char *name)
{
    struct load_table *parts = tool_alloc(sizeof *parts);
    *parts = (struct load_table){.name = name,
                                 .is_old = table->is_old,
                                 .has_all_years = table->has_all_years,
                                 .zone = table->zone,
                                 .settings = table->settings,
                                 .given = table->given};
    return parts;
}

/* Reads the name of a tuple's element. Returns "" if the element has only a type. */
static const char *take_element_name(const char **at)
{
    if (**at == '`')
        return take_quoted(at).name;
    size_t len = strcspn(*at, SPACES "(,)");
    const char *name = *at, *next = name + len + strspn(name + len, SPACES);
    if (strchr("(,)", *next))
        return "";
    *at = next;
    return tool_printf("%.*s", (int)len, name);
}

static void read_parts(struct load_column *column, const struct load_table *table,
                       enum load_shape shape, const char *at)
{
    column->kind = LOAD_NESTED;
    column->shape = shape;
    column->parts = load_type_parts(table, *column->name ? column->name : table->name);
    column->is_opaque = true;
    do {
        at += strspn(at, SPACES);
        const char *name = take_element_name(&at);
        at += strspn(at, SPACES);
        load_table_add(column->parts, name, take_argument(&at), "", "");
        const struct load_column *part = &column->parts->columns[column->parts->n_columns - 1];
        column->shape = *name ? LOAD_RECORD : shape;
        column->is_opaque &= !*name && (load_kind_is_free(part->kind) || part->is_opaque);
        column->lacks_zero |= shape == LOAD_TUPLE && part->lacks_zero && !column->is_nullable;
    } while (take(&at, ","));
}

/* ---- the others ---- */

static void read_integer(struct load_column *column, const char *bits)
{
    column->kind = LOAD_INTEGER;
    column->bits = (unsigned)strtoul(bits, NULL, 10);
    unsigned unused = column->bits >= 8 && column->bits < 64 ? 64 - column->bits : 0;
    column->most = tool_printf("%" PRIu64, UINT64_MAX >> (unused + column->is_signed));
    column->most_digits = strlen(column->most);
}

static void read_decimal(struct load_column *column, const char *rest)
{
    const char *comma = strchr(rest, ',');
    column->kind = LOAD_REAL;
    column->is_decimal = true;
    column->scale = comma ? (unsigned)strtoul(comma + 1, NULL, 10) : 0;
}

static void set_days(struct load_column *column, enum load_kind kind, bool is_wide, bool is_old)
{
    column->kind = kind;
    column->is_wide = is_wide;
    /* West of Greenwich, the time 0 is on the last day of 1969. */
    column->first_day = is_wide ? 19000101 : kind == LOAD_TIME ? 19691231 : 19700101;
    column->last_day = is_wide             ? 22991231
                       : is_old            ? 21051231
                       : kind == LOAD_TIME ? 21060207
                                           : 21490606;
}

static void read_time(struct load_column *column, const struct load_table *table, const char *rest)
{
    set_days(column, LOAD_TIME, take(&rest, "64"), table->is_old);
    if (!column->is_wide)
        column->zone = take(&rest, "(") && *rest == '\'' ? take_quoted(&rest).name : table->zone;
    if (column->is_wide)
        column->scale = take(&rest, "(") && load_is_digit(*rest) ? (unsigned)(*rest - '0') : 3;
    if (column->is_wide && table->has_all_years) {
        column->first_day = 0;
        column->last_day = 99991231;
    }
}

/* The constant in DEFAULT 7, or in DEFAULT CAST('high', 'Enum8(…)'). NULL for other expressions. */
static const char *constant_of(const struct load_column *column, const char *at)
{
    bool is_cast = take(&at, "CAST("), is_quoted = *at == '\'';
    bool is_number = column->kind == LOAD_INTEGER || column->kind == LOAD_REAL;
    size_t len = is_quoted ? strcspn(++at, "'\\\"") : strspn(at, "-.0123456789");
    const char *rest = at + len;
    if ((is_quoted ? !take(&rest, "'") : !is_number) || len == 0 ||
        strcmp(rest,
               is_cast ? tool_printf(", %s)", load_quote(column->type, strlen(column->type), '\''))
                       : "") != 0)
        return NULL;
    return tool_printf("%.*s", (int)len, at);
}

static void read_kind(struct load_column *column, const struct load_table *table, const char *type)
{
    if ((take(&type, "UInt") || take(&type, "Int")) && load_is_digit(*type))
        read_integer(column, type);
    else if (take(&type, "Float") || take(&type, "BFloat"))
        column->kind = LOAD_REAL;
    else if (take(&type, "Decimal"))
        read_decimal(column, type);
    else if (take(&type, "DateTime"))
        read_time(column, table, type);
    else if (take(&type, "Date"))
        set_days(column, LOAD_DATE, take(&type, "32"), table->is_old);
    else if (take(&type, "UUID"))
        column->kind = LOAD_UUID;
    else if (take(&type, "Bool"))
        column->kind = LOAD_BOOL;
    else if (take(&type, "IPv") || take(&type, "Time"))
        column->kind = LOAD_OTHER;
    else if (take(&type, "Enum"))
        read_labels(column, type);
    else if (take(&type, "Array("))
        read_parts(column, table, LOAD_ARRAY, type);
    else if (take(&type, "Nested("))
        read_parts(column, table, LOAD_ARRAY, tool_printf("Tuple(%s", type));
    else if (take(&type, "Map("))
        read_parts(column, table, LOAD_MAP, type);
    else if (take(&type, "Tuple(") && *type != ')')
        read_parts(column, table, LOAD_TUPLE, type);
    else if (column->is_binary)
        column->kind = LOAD_BYTES;
    else
        column->is_string = take(&type, "String");
}

void load_type_read(struct load_column *column, const struct load_table *table)
{
    const char *type = column->type, *definition = column->definition;
    if (take(&type, "SimpleAggregateFunction(") && strstr(type, ", "))
        type = strstr(type, ", ") + 2;
    take(&type, "LowCardinality(");
    column->is_nullable = take(&type, "Nullable(");
    column->is_signed = type[0] == 'I';
    column->is_binary = strstr(type, "FixedString") || strncmp(type, "AggregateFunction", 17) == 0;
    read_kind(column, table, type);
    column->has_default = take(&definition, "DEFAULT ");
    if (column->has_default)
        column->constant = constant_of(column, definition);
}
