/* SPDX-License-Identifier: Apache-2.0
 *
 * See binary_type.h. Names are case-sensitive and aliases are unknown, except those of geometry.
 */
#include "format/binary_type.h"

#include "base/mem.h"

#include <ctype.h>
#include <string.h>

#define DEPTH_MAX  16U
#define NUMBER_MAX 0xffffffU /* the longest FixedString */

#define COUNT(array) (sizeof(array) / sizeof *(array))

/* Types without arguments. */
static const struct {
    const char *name;
    size_t bytes;
} fixed_types[] = {
    {"Int8", 1},     {"Int16", 2},    {"Int32", 4},    {"Int64", 8},    {"Int128", 16},
    {"Int256", 32},  {"UInt8", 1},    {"UInt16", 2},   {"UInt32", 4},   {"UInt64", 8},
    {"UInt128", 16}, {"UInt256", 32}, {"BFloat16", 2}, {"Float32", 4},  {"Float64", 8},
    {"Bool", 1},     {"Date", 2},     {"Date32", 4},   {"DateTime", 4}, {"Time", 4},
    {"UUID", 16},    {"IPv4", 4},     {"IPv6", 16},
};

/* Types whose arguments do not change their length. */
static const struct {
    const char *name;
    size_t bytes;
} decorated_types[] = {
    {"Enum8", 1},     {"Enum16", 2},    {"DateTime64", 8},  {"Time64", 8},
    {"Decimal32", 4}, {"Decimal64", 8}, {"Decimal128", 16}, {"Decimal256", 32},
};

static const struct {
    const char *name, *meaning;
} aliases[] = {
    {"Point", "Tuple(Float64, Float64)"},     {"Ring", "Array(Point)"},
    {"LineString", "Array(Point)"},           {"Polygon", "Array(Ring)"},
    {"MultiLineString", "Array(LineString)"}, {"MultiPolygon", "Array(Polygon)"},
};

/* ---- text ---- */

struct text {
    const char *at, *end;
};

/* Returns the next character after white space, or NUL at the end. */
static char peek(struct text *text)
{
    while (text->at < text->end && isspace((unsigned char)*text->at))
        text->at++;
    return text->at < text->end ? *text->at : '\0';
}

static bool take(struct text *text, char c)
{
    if (peek(text) != c)
        return false;
    text->at++;
    return true;
}

static struct text take_word(struct text *text)
{
    peek(text);
    struct text word = {text->at, text->at};
    while (word.end < text->end && (isalnum((unsigned char)*word.end) || *word.end == '_'))
        word.end++;
    text->at = word.end;
    return word;
}

static bool is(struct text word, const char *name)
{
    size_t len = (size_t)(word.end - word.at);
    return strlen(name) == len && memcmp(word.at, name, len) == 0;
}

/* Reads a number from 1 to NUMBER_MAX. Returns 0 if there is none. */
static size_t take_number(struct text *text)
{
    struct text word = take_word(text);
    size_t number = 0;
    if (word.at < word.end && *word.at == '0')
        return 0;
    for (; word.at < word.end && number <= NUMBER_MAX; word.at++) {
        if (!isdigit((unsigned char)*word.at))
            return 0;
        number = number * 10 + (size_t)(*word.at - '0');
    }
    return number <= NUMBER_MAX ? number : 0;
}

/* Skips a quoted string or name. The text must be at the opening quote. */
static bool skip_quoted(struct text *text)
{
    char quote = *text->at++;
    while (text->at < text->end && *text->at != quote)
        text->at += *text->at == '\\' && text->end - text->at > 1 ? 2 : 1;
    return take(text, quote);
}

/* Skips what is left of a list of arguments, and its closing bracket. */
static bool skip_arguments(struct text *text)
{
    for (char c = peek(text); c != ')'; c = peek(text)) {
        if (c == '\0' || c == '(' || (c == '\'' && !skip_quoted(text)))
            return false;
        text->at += c != '\'';
    }
    return take(text, ')');
}

/* Skips the name of a tuple's element, if it has one. */
static bool skip_element_name(struct text *text)
{
    if (peek(text) == '`' || peek(text) == '"')
        return skip_quoted(text);
    struct text ahead = *text;
    take_word(&ahead);
    if (isalpha((unsigned char)peek(&ahead)))
        *text = ahead;
    return true;
}

/* ---- types ---- */

static size_t add(struct binary_types *types, enum binary_kind kind, size_t bytes)
{
    types->all = mem_grow(types->all, types->n, sizeof *types->all);
    types->all[types->n] = (struct binary_type){.kind = kind, .bytes = bytes, .span = 1};
    return types->n++;
}

static bool add_fixed(struct binary_types *types, size_t bytes)
{
    add(types, BINARY_FIXED, bytes);
    return bytes > 0;
}

static size_t decimal_bytes(size_t precision)
{
    if (precision == 0 || precision > 76)
        return 0;
    return precision <= 9 ? 4 : precision <= 18 ? 8 : precision <= 38 ? 16 : 32;
}

static bool add_type(struct binary_types *types, struct text *text, unsigned depth);

/* Reads a type's elements and its closing bracket. */
static bool add_with_elements(struct binary_types *types, enum binary_kind kind, struct text *text,
                              unsigned depth)
{
    size_t at = add(types, kind, 0);
    do
        if (!skip_element_name(text) || !add_type(types, text, depth + 1))
            return false;
    while (kind == BINARY_TUPLE && take(text, ','));
    types->all[at].span = types->n - at;
    return take(text, ')');
}

/* Appends a type that has arguments. The text must be just after the opening bracket. */
static bool add_with_arguments(struct binary_types *types, struct text name, struct text *text,
                               unsigned depth)
{
    for (size_t i = 0; i < COUNT(decorated_types); i++)
        if (is(name, decorated_types[i].name))
            return add_fixed(types, decorated_types[i].bytes) && skip_arguments(text);
    if (is(name, "DateTime")) /* with a number, it is a DateTime64 */
        return peek(text) == '\'' && add_fixed(types, 4) && skip_arguments(text);
    if (is(name, "Decimal"))
        return add_fixed(types, decimal_bytes(take_number(text))) && skip_arguments(text);
    if (is(name, "FixedString"))
        return add_fixed(types, take_number(text)) && take(text, ')');
    if (is(name, "Nullable"))
        return add_with_elements(types, BINARY_NULLABLE, text, depth);
    if (is(name, "Array"))
        return add_with_elements(types, BINARY_ARRAY, text, depth);
    if (is(name, "LowCardinality"))
        return add_with_elements(types, BINARY_LOW_CARDINALITY, text, depth);
    if (is(name, "Tuple"))
        return add_with_elements(types, BINARY_TUPLE, text, depth);
    if (is(name, "Map") || is(name, "Nested")) {
        size_t at = add(types, BINARY_ARRAY, 0);
        bool good = add_with_elements(types, BINARY_TUPLE, text, depth);
        types->all[at].span = types->n - at;
        return good;
    }
    if (!is(name, "SimpleAggregateFunction"))
        return false;
    take_word(text);
    if (take(text, '(') && !skip_arguments(text))
        return false;
    return take(text, ',') && add_type(types, text, depth + 1) && take(text, ')');
}

static bool add_type(struct binary_types *types, struct text *text, unsigned depth)
{
    struct text name = take_word(text);
    if (depth > DEPTH_MAX)
        return false;
    if (take(text, '('))
        return add_with_arguments(types, name, text, depth);
    for (size_t i = 0; i < COUNT(fixed_types); i++)
        if (is(name, fixed_types[i].name))
            return add_fixed(types, fixed_types[i].bytes);
    for (size_t i = 0; i < COUNT(aliases); i++) {
        const char *meaning = aliases[i].meaning;
        if (is(name, aliases[i].name))
            return add_type(types, &(struct text){meaning, meaning + strlen(meaning)}, depth + 1);
    }
    add(types, BINARY_STRING, 0);
    return is(name, "String");
}

bool binary_types_add(struct binary_types *types, const char *name, size_t len)
{
    struct text text = {name, name + len};
    return add_type(types, &text, 0) && peek(&text) == '\0' && text.at == text.end;
}
