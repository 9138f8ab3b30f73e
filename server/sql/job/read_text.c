/* SPDX-License-Identifier: Apache-2.0
 *
 * See read_text.h.
 */
#include "sql/job/read_text.h"

#include "sql/options.h"
#include "sql/walk.h"

#include <string.h>

/* True if the CREATE at the walk's token fills its table from a SELECT. */
static bool creates_with_rows(struct walk walk)
{
    bool is_empty = false;
    while (walk_next(&walk) && !walk_is_at(&walk, "SELECT"))
        if (walk.depth == 0 && walk_is_at(&walk, "POPULATE"))
            is_empty = false;
        else if (walk.depth == 0 && walk_is_at(&walk, "VIEW") &&
                 walk_is_behind(&walk, "CREATE REPLACE MATERIALIZED TEMPORARY"))
            is_empty = true;
        else
            is_empty |= walk_is_at(&walk, "EMPTY") && walk_is_before(&walk, "AS");
    return !is_empty && walk_is_at(&walk, "SELECT");
}

static bool is_at_digit(const struct walk *walk, char digit)
{
    const struct token *token = &walk->token;
    return token->end == token->begin + 1 && walk->lexer.text[token->begin] == digit;
}

/* True if only a FORMAT, SETTINGS or the end follows the walk's token. */
static bool ends_query(struct walk walk)
{
    return !walk_next(&walk) || walk_is_at(&walk, "FORMAT SETTINGS ;");
}

/* True if the WHERE at the walk's token is just 0, false, 1 = 0 or 0 = 1, and ends its query. */
static bool is_never(struct walk walk)
{
    walk_next(&walk);
    if ((is_at_digit(&walk, '0') || is_at_digit(&walk, '1')) && walk_is_before(&walk, "=")) {
        char other = is_at_digit(&walk, '0') ? '1' : '0';
        walk_next(&walk);
        return walk_next(&walk) && is_at_digit(&walk, other) && ends_query(walk);
    }
    return (is_at_digit(&walk, '0') || walk_is_at(&walk, "false")) && ends_query(walk);
}

/* True if the query that begins at the walk's token gives no row, whatever its tables hold. */
static bool asks_only_for_columns(struct walk walk)
{
    bool has_from = false;
    bool may_aggregate = false; /* it then gives a row even for WHERE 0 */
    bool is_empty = false;
    do {
        may_aggregate |= !has_from && walk_is_at(&walk, "( APPLY");
        if (walk.depth)
            continue;
        if (walk_is_at(&walk, "UNION EXCEPT INTERSECT TOTALS"))
            return false;
        if (walk_is_at(&walk, "SELECT FROM")) /* either may come first */
            has_from = walk_is_at(&walk, "FROM");
        is_empty |= is_at_digit(&walk, '0') && walk_is_behind(&walk, "LIMIT") && ends_query(walk);
        is_empty |= walk_is_at(&walk, "WHERE") && !may_aggregate && is_never(walk);
    } while (walk_next(&walk));
    return is_empty && walk.token.kind == TOKEN_END;
}

bool read_text_takes_rows(const char *text, size_t len)
{
    struct walk walk = {.lexer = {.text = text, .len = len}};
    walk_next(&walk);
    if (walk_is_at(&walk, "CREATE"))
        return creates_with_rows(walk);
    return walk_is_at(&walk, "SELECT WITH FROM (") && !asks_only_for_columns(walk);
}

const char *read_text_take_option(char *text, size_t len)
{
    struct walk walk = {.lexer = {.text = text, .len = len}};
    bool has_select = false;
    bool has_settings = false;
    if (!walk_next(&walk) || !walk_is_at(&walk, "SELECT WITH FROM ( CREATE"))
        return NULL;
    do {
        has_select |= walk_is_at(&walk, "SELECT");
        has_settings |= has_select && walk_is_at(&walk, "SETTINGS");
        if (!has_settings || !walk_is_behind(&walk, "SETTINGS ,") ||
            !walk_token_names(&walk, &walk.token, option_rows[OPTION_committed_reads].setting))
            continue;
        struct walk value = walk;
        if (!walk_is_before(&walk, "=") || !walk_next(&value) || !walk_next(&value))
            return NULL;
        bool is_on = is_at_digit(&value, '1') || walk_is_at(&value, "true");
        if (!is_on && !is_at_digit(&value, '0') && !walk_is_at(&value, "false"))
            return NULL;
        /* It goes with the comma behind it, or else with what stands before it. */
        bool has_next = walk_is_before(&value, ",") && walk_next(&value);
        size_t begin = has_next ? walk.token.begin : walk.before.begin;
        memset(text + begin, ' ', value.token.end - begin);
        return is_on ? "1" : "0";
    } while (walk_next(&walk));
    return NULL;
}
