/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_nested.h. The walk follows the column's type, so the file cannot make it go deeper.
 */
#include "load_nested.h"

#include "client/tool/tool.h"
#include "load_gap.h"
#include "load_stamp.h"

#include <stdlib.h>

#define START_BYTES 4 /* enough to tell the kind of brackets and quotes */

struct load_tuple {
    struct load_tuple *next;
    struct load_keys keys;
    struct load_object object;
};

/* Each function of a walk returns what follows its value. NULL ends the walk. */
struct walk {
    struct load_nested *nested;
    struct load_notation notation; /* for elements */
    char quote;
    const char *end;
    const char *copied; /* the text up to here is in `room` */
    struct load_bytes *room;
    enum load_verdict verdict;
    struct load_value *value;
};

static const char *walk_value(struct walk *walk, const struct load_column *column, const char *at);

static const char *refuse(struct walk *walk, const char *at, const char *end, const char *problem,
                          const char *advice)
{
    walk->verdict = load_value_bad(walk->value, problem, advice);
    walk->value->at = at;
    walk->value->len = (size_t)(end - at);
    return NULL;
}

/* Puts the text, between quotes unless `quote` is 0, in the place of [at, end). */
static const char *replace(struct walk *walk, const char *at, const char *end, const char *text,
                           size_t len, char quote)
{
    walk->verdict = LOAD_VALUE_RESPELLED;
    if (walk->room == NULL)
        return NULL;
    load_bytes_add(walk->room, walk->copied, (size_t)(at - walk->copied));
    load_bytes_add(walk->room, &quote, quote != 0);
    load_bytes_add(walk->room, text, len);
    load_bytes_add(walk->room, &quote, quote != 0);
    walk->copied = end;
    return end;
}

static const char *skip_space(const struct walk *walk, const char *at)
{
    while (at < walk->end && (*at == ' ' || *at == '\t' || *at == '\n' || *at == '\r'))
        at++;
    return at;
}

static const char *skip_string(const struct walk *walk, const char *at)
{
    for (at++; at < walk->end; at++) {
        if (*at == walk->quote && (*at == '"' || at + 1 == walk->end || at[1] != *at))
            return at + 1;
        at += *at == '\\' || *at == walk->quote;
    }
    return NULL;
}

static bool opens(char c)
{
    return c == '[' || c == '{' || c == '(';
}

static bool closes(char c)
{
    return c == ']' || c == '}' || c == ')';
}

/* Passes over any value, without a look at it. */
static const char *skip_value(const struct walk *walk, const char *at)
{
    if (*at == walk->quote)
        return skip_string(walk, at);
    for (size_t depth = 0; at && at < walk->end;) {
        if (depth == 0 && (*at == ',' || *at == ':' || closes(*at) || (unsigned char)*at <= ' '))
            break;
        depth += (size_t)(opens(*at) - closes(*at));
        at = *at == walk->quote ? skip_string(walk, at) : at + 1;
    }
    return at;
}

static const char *walk_element(struct walk *walk, const struct load_column *column, const char *at)
{
    const char *next = skip_value(walk, at);
    if (next == NULL || next == at)
        return NULL;
    if (load_kind_is_free(column->kind))
        return next;
    bool is_quoted = *at == walk->quote;
    size_t len = (size_t)(next - at) - (is_quoted ? 2 : 0);
    if (len && load_value_is_plain(&walk->notation, column, at + is_quoted, len))
        return next;
    struct load_value value;
    enum load_verdict verdict = load_stamp_check(&walk->notation, column, at + is_quoted, len,
                                                 is_quoted ? LOAD_QUOTED : LOAD_TOKEN, &value);
    if (verdict == LOAD_VALUE_GOOD)
        return next;
    if (verdict == LOAD_VALUE_BAD) {
        walk->value->is_ambiguous = value.is_ambiguous;
        return refuse(walk, value.at, value.at + value.len, value.problem, value.advice);
    }
    /* A key keeps its quotes, and a value must not merge with stray text after it. */
    const char *after = skip_space(walk, next);
    if (is_quoted && value.form != LOAD_QUOTED && after < walk->end && *after != ',' &&
        !closes(*after))
        return next;
    return replace(walk, at, next, value.at, value.len,
                   (char)(value.form == LOAD_QUOTED ? walk->quote : 0));
}

/* Checks the elements of an array, a tuple, or a map, whose keys and values alternate. */
/* NOLINTNEXTLINE(misc-no-recursion) */
static const char *walk_list(struct walk *walk, const struct load_column *column, const char *at)
{
    const struct load_table *parts = column->parts;
    for (size_t i = 0;; i++) {
        at = skip_space(walk, at);
        if (at == walk->end || closes(*at))
            return at + (at < walk->end);
        at = walk_value(walk, &parts->columns[i % parts->n_columns], at);
        if (at == NULL)
            return NULL;
        at = skip_space(walk, at);
        at += at < walk->end && (*at == ',' || *at == ':');
    }
}

static struct load_tuple *tuple_of(struct load_nested *nested, const struct load_table *parts)
{
    struct load_tuple *tuple = nested->tuples;
    while (tuple && tuple->keys.table != parts)
        tuple = tuple->next;
    if (tuple)
        return tuple;
    tuple = load_checked(malloc(sizeof *tuple));
    *tuple = (struct load_tuple){nested->tuples, .keys = {.table = parts, .is_inner = true}};
    nested->tuples = tuple;
    return tuple;
}

/* True if the object leaves out an Enum that has no 0. ClickHouse would give it that value. */
static bool leaves_enum_out(const struct load_tuple *tuple)
{
    const struct load_table *parts = tuple->keys.table;
    for (size_t i = 0; i < parts->n_columns; i++) {
        bool is_missing = parts->columns[i].lacks_zero;
        for (size_t j = 0; j < tuple->object.n && is_missing; j++)
            is_missing = tuple->keys.keys[j].column != &parts->columns[i];
        if (is_missing)
            return true;
    }
    return false;
}

/* Checks a JSON object for a tuple with names. */
/* NOLINTNEXTLINE(misc-no-recursion) */
static const char *walk_record(struct walk *walk, const struct load_column *column, const char *at)
{
    struct load_tuple *tuple = tuple_of(walk->nested, column->parts);
    const struct load_object *object = &tuple->object;
    struct load_fault fault;
    fault.code = 0;
    if (load_object_scan(at, walk->end, &tuple->object) != LOAD_SCAN_DONE ||
        object->next > walk->end)
        return NULL;
    if (!load_keys_match(&tuple->keys, object, walk->nested->line, &fault))
        return refuse(walk, at, object->next, tool_printf("does not fit: %s", fault.cause),
                      tool_strdup(fault.advice));
    if (column->lacks_zero && leaves_enum_out(tuple))
        return refuse(walk, at, object->next, "has no value for the Enum",
                      "ClickHouse would store 0, and could not read the table any more");
    for (size_t i = 0; i < object->n; i++) {
        const struct load_member *member = &object->members[i];
        const struct load_key *key = &tuple->keys.keys[i];
        if (key->spelling && !replace(walk, member->key, member->key + member->key_len,
                                      key->spelling, strlen(key->spelling), 0))
            return NULL;
        if (key->column && !walk_value(walk, key->column, member->value - member->is_string))
            return NULL;
    }
    return object->next;
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static const char *walk_value(struct walk *walk, const struct load_column *column, const char *at)
{
    bool is_json = walk->quote == '"';
    if (!is_json && *at == '"')
        return refuse(walk, NULL, NULL, "has double quotes, as in JSON",
                      "in CSV and TSV, ClickHouse needs single ones: ['a','b']. Or load JSON");
    if (column->kind != LOAD_NESTED || !opens(*at))
        return walk_element(walk, column, at);
    if (!is_json && *at == '{' && column->shape != LOAD_MAP)
        return refuse(walk, NULL, NULL, "has braces",
                      "write an array as ['a','b'], and a tuple as ('a',1)");
    if (*at == '{' && (column->shape == LOAD_RECORD || column->shape == LOAD_GROUP))
        return walk_record(walk, column, at);
    if (column->shape == LOAD_GROUP || (*at == '{') != (column->shape == LOAD_MAP))
        return skip_value(walk, at);
    return walk_list(walk, column, at + 1);
}

static struct load_notation notation_within(const struct load_notation *outer)
{
    struct load_notation notation = *outer;
    notation.null = NULL;
    notation.reads_empty = false;
    if (notation.syntax != LOAD_IN_JSON) {
        notation.syntax = LOAD_IN_BRACKETS;
        notation.sent_null = "NULL";
        notation.needs_plain_digits = true;
    }
    return notation;
}

enum load_verdict load_nested_check(struct load_nested *nested,
                                    const struct load_notation *notation,
                                    const struct load_column *column, const char *at, size_t len,
                                    enum load_form form, struct load_bytes *room,
                                    struct load_value *ret_value)
{
    bool is_json = notation->syntax == LOAD_IN_JSON;
    enum load_verdict verdict = load_stamp_check(notation, column, at, len, form, ret_value);
    if (column->kind != LOAD_NESTED || verdict != LOAD_VALUE_GOOD ||
        (is_json && (column->is_opaque || form == LOAD_QUOTED)))
        return verdict;
    struct walk walk = {.nested = nested,
                        .notation = notation_within(notation),
                        .quote = (char)(is_json ? '"' : '\''),
                        .end = at + len,
                        .copied = at,
                        .room = room,
                        .value = ret_value};
    const char *begin = skip_space(&walk, at);
    if (room)
        room->len = 0;
    if (column->is_opaque && walk.end - begin > START_BYTES)
        walk.end = begin + START_BYTES;
    if (begin < walk.end && opens(*begin))
        walk_value(&walk, column, begin);
    else if (notation->syntax == LOAD_IN_CSV && column->shape == LOAD_ARRAY &&
             load_gap_of(notation, column, begin, (size_t)(walk.end - begin), form) == LOAD_NO_GAP)
        walk_list(&walk, column, begin); /* CSV needs no brackets */
    if (walk.verdict == LOAD_VALUE_BAD && ret_value->at == NULL) {
        ret_value->at = at;
        ret_value->len = len;
    } else if (walk.verdict == LOAD_VALUE_BAD && room && ret_value->len < len) {
        const char *whole = column->shape == LOAD_ARRAY ? "array"
                            : column->shape == LOAD_MAP ? "map"
                                                        : "tuple";
        ret_value->problem = tool_printf("in the %s %s", whole, ret_value->problem);
    } else if (walk.verdict == LOAD_VALUE_RESPELLED && room) {
        load_bytes_add(room, walk.copied, (size_t)(walk.end - walk.copied));
        ret_value->at = room->data;
        ret_value->len = room->len;
    }
    return walk.verdict;
}

bool load_nested_end(const struct load_nested *nested, struct load_fault *fault)
{
    for (const struct load_tuple *tuple = nested->tuples; tuple; tuple = tuple->next)
        if (!load_keys_end(&tuple->keys, fault))
            return false;
    return true;
}

void load_nested_free(struct load_nested *nested)
{
    for (struct load_tuple *tuple; (tuple = nested->tuples) != NULL; free(tuple)) {
        nested->tuples = tuple->next;
        load_keys_free(&tuple->keys);
        free(tuple->object.members);
    }
}
