/* SPDX-License-Identifier: Apache-2.0
 *
 * See type_holds.h.
 */
#include "tables/schema/type_holds.h"

#include "base/mem.h"
#include "sql/table_text.h"

#include <stdlib.h>
#include <string.h>

/* name(arguments) */
struct type {
    char *name;
    char **arguments;
    size_t n;
};

/* Returns false for any other form. The caller clears the type in either case. */
static bool read_type(const char *text, struct type *type)
{
    const char *open = *text ? table_text_token(text) : NULL;
    if (open == NULL)
        return false;
    type->name = table_text_trimmed(text, open);
    const char *behind = *open == '(' ? table_text_token(open) : open;
    if (behind == NULL || *behind)
        return false;
    for (const char *p = open + 1, *next = NULL; *open && p < behind; p = next + 1) {
        next = table_text_element(p, behind - 1);
        if (next == NULL)
            return false;
        type->arguments = mem_realloc(type->arguments, (type->n + 1) * sizeof *type->arguments);
        type->arguments[type->n++] = table_text_trimmed(p, next);
    }
    return true;
}

static void clear_type(struct type *type)
{
    free(type->name);
    mem_free_texts(type->arguments, type->n);
}

static bool is(const struct type *type, const char *name)
{
    return strcmp(type->name, name) == 0;
}

static long number_at(const struct type *type, size_t at)
{
    return at < type->n ? strtol(type->arguments[at], NULL, 10) : 0;
}

/* ---- numbers and times ---- */

static const struct number {
    const char *name;
    enum { UNSIGNED, SIGNED, FLOAT } kind; /* each has the values of those before it */
    int bits;                              /* of the magnitude, or of the significand */
    int digits;                            /* of the largest integer */
} numbers[] = {
    {"UInt8", UNSIGNED, 8, 3},    {"Int8", SIGNED, 7, 3},         {"UInt16", UNSIGNED, 16, 5},
    {"Int16", SIGNED, 15, 5},     {"UInt32", UNSIGNED, 32, 10},   {"Int32", SIGNED, 31, 10},
    {"UInt64", UNSIGNED, 64, 20}, {"Int64", SIGNED, 63, 19},      {"UInt128", UNSIGNED, 128, 39},
    {"Int128", SIGNED, 127, 39},  {"UInt256", UNSIGNED, 256, 78}, {"Int256", SIGNED, 255, 77},
    {"BFloat16", FLOAT, 8, 0},    {"Float32", FLOAT, 24, 0},      {"Float64", FLOAT, 53, 0},
};

static const struct number *find_number(const struct type *type)
{
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        if (is(type, numbers[i].name))
            return &numbers[i];
    return NULL;
}

static bool holds_number(const struct type *wide, const struct type *narrow)
{
    const struct number *to = find_number(wide), *from = find_number(narrow);
    if (!is(wide, "Decimal"))
        return to && from && to->kind >= from->kind && to->bits >= from->bits;
    long scale = number_at(wide, 1), digits = number_at(wide, 0) - scale;
    if (is(narrow, "Decimal"))
        return scale >= number_at(narrow, 1) &&
               digits >= number_at(narrow, 0) - number_at(narrow, 1);
    return from && from->kind != FLOAT && digits >= from->digits;
}

/* A zone only says how a time is shown. A Date goes up to 2149, which is too far for a DateTime. */
static bool holds_time(const struct type *wide, const struct type *narrow)
{
    if (is(wide, "DateTime64") || is(wide, "Time64")) {
        if (is(narrow, wide->name))
            return number_at(wide, 0) >= number_at(narrow, 0);
        return is(wide, "Time64") ? is(narrow, "Time")
                                  : is(narrow, "DateTime") || is(narrow, "Date");
    }
    return (is(wide, "DateTime") && is(narrow, "DateTime")) ||
           (is(wide, "Date32") && is(narrow, "Date"));
}

/* ---- enums ---- */

static bool is_enum(const struct type *type)
{
    return is(type, "Enum8") || is(type, "Enum16");
}

/* Each name must keep its number. */
static bool holds_enum(const struct type *wide, const struct type *narrow)
{
    size_t found = 0; /* both are sorted by their numbers */
    for (size_t i = 0; is_enum(wide) && i < wide->n && found < narrow->n; i++)
        found += strcmp(wide->arguments[i], narrow->arguments[found]) == 0;
    return found == narrow->n || is(wide, "String");
}

/* ---- types of types ---- */

/* Returns the length of a tuple element's name, with the space behind it; 0: it has none. */
static size_t label_len(const char *element)
{
    const char *behind = *element ? table_text_token(element) : NULL;
    return behind && *behind == ' ' ? (size_t)(behind - element) + 1 : 0;
}

static bool holds_each(const struct type *wide, const struct type *narrow)
{
    bool holds = is(narrow, wide->name) && wide->n == narrow->n;
    for (size_t i = 0; holds && i < wide->n; i++) {
        const char *to = wide->arguments[i], *from = narrow->arguments[i];
        size_t len = label_len(to);
        holds = len == label_len(from) && strncmp(to, from, len) == 0 &&
                type_holds(to + len, from + len);
    }
    return holds;
}

static bool holds(const struct type *wide, const struct type *narrow, const char *wide_text,
                  const char *narrow_text)
{
    if (is(narrow, "LowCardinality") && narrow->n == 1)
        return type_holds(wide_text, narrow->arguments[0]);
    bool wraps = is(wide, "LowCardinality") || (is(wide, "Nullable") && !is(narrow, "Nullable"));
    if (wraps && wide->n == 1)
        return type_holds(wide->arguments[0], narrow_text);
    if (is(wide, "Nullable") || is(wide, "Array") || is(wide, "Map") || is(wide, "Tuple") ||
        is(wide, "Nested") || is(wide, "SimpleAggregateFunction"))
        return holds_each(wide, narrow);
    if (is_enum(narrow))
        return holds_enum(wide, narrow);
    return holds_number(wide, narrow) || holds_time(wide, narrow);
}

bool type_holds(const char *wide, const char *narrow)
{
    if (strcmp(wide, narrow) == 0)
        return true;
    struct type to = {0};
    struct type from = {0};
    bool is_wider =
        read_type(wide, &to) && read_type(narrow, &from) && holds(&to, &from, wide, narrow);
    clear_type(&to);
    clear_type(&from);
    return is_wider;
}
