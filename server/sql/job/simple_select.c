/* SPDX-License-Identifier: Apache-2.0
 *
 * See simple_select.h. A simple SELECT has this form, with no other SELECT, FROM or SETTINGS in it:
 *
 *   SELECT … FROM [database.]table [[AS] alias] WHERE condition [GROUP BY, ORDER BY, LIMIT, FORMAT …]
 *
 * Its condition has only columns, constants, parameters and the words below. A list of what is known
 * to be harmless will do here, because any other query only costs more.
 */
#include "sql/job/simple_select.h"

#include "base/mem.h"
#include "sql/walk.h"

#include <jansson.h>
#include <stdlib.h>

#define KEYWORDS                                                                                   \
    "AND OR NOT IN BETWEEN IS NULL LIKE ILIKE true false INTERVAL SECOND MINUTE HOUR DAY WEEK "    \
    "MONTH QUARTER YEAR"
#define OPERATORS "AND OR NOT IN BETWEEN"
#define FUNCTIONS                                                                                  \
    "date toDate toDate32 toDateTime toDateTime64 toYear toMonth toYYYYMM toYYYYMMDD toMonday "    \
    "toStartOfHour toStartOfDay toStartOfWeek toStartOfMonth toStartOfQuarter toStartOfYear "      \
    "addDays subtractDays addMonths subtractMonths toString lower upper length empty notEmpty "    \
    "isNull isNotNull startsWith endsWith has intDiv tuple"
#define ENDS_CONDITION "GROUP HAVING WINDOW QUALIFY ORDER LIMIT OFFSET FORMAT ;"

static bool is_name(const struct token *token)
{
    return token->kind == TOKEN_WORD || token->kind == TOKEN_QUOTED;
}

static char *text_of(const struct walk *walk, size_t begin, size_t end)
{
    return mem_strndup(walk->lexer.text + begin, end - begin);
}

/* True if the current name may be an alias that the query defines there. */
static bool may_define(const struct walk *walk)
{
    if (walk->before.kind == TOKEN_CHAR)
        return walk_is_behind(walk, ") ] } . *");
    bool is_first =
        walk_is_behind(walk, "SELECT") ||
        (walk_is_behind(walk, "BY") && walk_token_is(walk, &walk->earlier, "GROUP ORDER"));
    return !is_first;
}

/* Walks up to the word `end`, or with NULL to the end of the text, and adds the possible aliases to the
 * set. Returns false if the query may read or mean something else there. */
static bool pass_over(struct walk *walk, const char *end, json_t *aliases)
{
    while (walk_next(walk)) {
        if (end && walk->depth == 0 && walk_is_at(walk, end))
            return true;
        if (walk_is_at(walk, "SELECT FROM JOIN SETTINGS Identifier") ||
            (walk->place && walk->token.kind != TOKEN_STRING && !walk_is_at(walk, "( [") &&
             walk->token.kind != TOKEN_NUMBER))
            return false;
        if (!is_name(&walk->token) || !may_define(walk))
            continue;
        struct insert_lexer lexer = walk->lexer;
        char *name = token_name(&lexer, &walk->token);
        if (name == nullptr)
            return false;
        json_object_set_new_nocheck(aliases, name, json_true());
        free(name);
    }
    return end == nullptr && walk->token.kind == TOKEN_END;
}

/* Walks from FROM to WHERE. Returns the last name between them, or an END if there is more than a table. */
static struct token pass_table(struct walk *walk)
{
    const struct token none = {.kind = TOKEN_END};
    if (!walk_next(walk) || !is_name(&walk->token))
        return none;
    if (walk_is_before(walk, ".")) {
        walk_next(walk);
        if (!walk_next(walk) || !is_name(&walk->token))
            return none;
    }
    if (walk_is_before(walk, "AS"))
        walk_next(walk);
    if (!walk_is_before(walk, "WHERE FINAL") && !(walk_next(walk) && is_name(&walk->token)))
        return none;
    return walk_next(walk) && walk_is_at(walk, "WHERE") ? walk->before : none;
}

struct columns {
    bool (*has)(const void *arg, const char *name);
    const void *arg;
    json_t *used; /* a set: the condition's names */
};

/* True if the current token may stand in a condition. Adds a name to `used`. */
static bool is_harmless(const struct walk *walk, const struct token *table, struct columns *columns)
{
    if (walk->token.kind == TOKEN_STRING || walk->token.kind == TOKEN_CHAR)
        return walk->depth > 0 || !walk_is_at(walk, ") ] }");
    struct insert_lexer lexer = walk->lexer;
    char *name = token_name(&lexer, &walk->token);
    if (name == nullptr)
        return walk->token.kind == TOKEN_NUMBER;
    json_object_set_new_nocheck(columns->used, name, json_true());
    bool is_known = walk_is_before(walk, "(") ? walk_is_at(walk, OPERATORS " " FUNCTIONS)
                    : walk_is_before(walk, ".")
                        ? walk_token_names(walk, table, name)
                        : walk_is_at(walk, KEYWORDS) || columns->has(columns->arg, name);
    if (walk_is_at(walk, OPERATORS) || walk_is_before(walk, "("))
        json_object_del(columns->used, name);
    free(name);
    return is_known && walk->place == PLACE_NONE;
}

/* Walks from WHERE to the condition's last token. Returns false if that is not simple. */
static bool pass_condition(struct walk *walk, const struct token *table, struct columns *columns)
{
    for (;;) {
        struct walk next = *walk;
        if (!walk_next(&next) || (next.depth == 0 && walk_is_at(&next, ENDS_CONDITION)))
            return next.token.kind != TOKEN_ERROR && !walk_is_at(walk, "WHERE");
        *walk = next;
        if (!is_harmless(walk, table, columns))
            return false;
        for (bool is_parameter = walk_is_at(walk, "{"); is_parameter && !walk_is_at(walk, "}");)
            if (!walk_next(walk) || walk_is_at(walk, "Identifier"))
                return false;
    }
}

bool simple_select_read(const char *text, bool (*is_column)(const void *arg, const char *name),
                        const void *arg, struct simple_select *ret_select)
{
    struct walk walk = walk_of(text);
    struct columns columns = {is_column, arg, mem_made(json_object())};
    json_t *aliases = mem_made(json_object());
    bool is_simple =
        walk_next(&walk) && walk_is_at(&walk, "SELECT") && pass_over(&walk, "FROM", aliases);
    const struct token table = is_simple ? pass_table(&walk) : (struct token){.kind = TOKEN_END};
    size_t begin = walk.token.end;
    is_simple = table.kind != TOKEN_END && pass_condition(&walk, &table, &columns);
    size_t end = walk.token.end;
    is_simple = is_simple && pass_over(&walk, nullptr, aliases);
    for (void *at = json_object_iter(aliases); at; at = json_object_iter_next(aliases, at))
        is_simple = is_simple && !json_object_get(columns.used, json_object_iter_key(at));
    if (is_simple)
        *ret_select = (struct simple_select){text_of(&walk, table.begin, table.end),
                                             text_of(&walk, begin, end)};
    json_decref(aliases);
    json_decref(columns.used);
    return is_simple;
}

void simple_select_clear(struct simple_select *select)
{
    free(select->alias);
    free(select->condition);
    *select = (struct simple_select){};
}
