/* SPDX-License-Identifier: Apache-2.0
 *
 * Walks through the tokens of a query, and tells where a table may stand.
 *
 *     for (struct walk walk = walk_of(text); walk_next(&walk);)
 *         if (walk.place == PLACE_JOIN) …
 *
 * Checks of access rest on this. So where the tokens leave a doubt, it reports a table: the FROM of
 * EXTRACT(DAY FROM d) counts too. Accepts arbitrary bytes; linear time. Pure; any thread.
 */
#ifndef CHXA_SQL_WALK_H
#define CHXA_SQL_WALK_H

#include "sql/insert_lexer.h"

/* ClickHouse's max_parser_depth. In deeper brackets, every comma counts as a join. */
#define WALK_DEPTH_MAX 1000U

/* The functions for NOT IN and its like. */
#define WALK_IN_CALLS "notIn globalIn globalNotIn nullIn notNullIn globalNullIn globalNotNullIn"

/* Why a table may begin at a token. A parenthesis passes its place on to the token behind it. */
enum walk_place {
    PLACE_NONE,
    PLACE_FROM,
    PLACE_JOIN,     /* also behind a comma of a FROM clause, but not behind ARRAY JOIN */
    PLACE_IN,       /* also the second argument of notIn() and its like */
    PLACE_ARGUMENT, /* of a table function, as in remote('host', db.t) */
};

/* All but the lexer starts zeroed. A copy walks on by itself. */
struct walk {
    struct insert_lexer lexer;           /* it stands behind `token` */
    struct token earlier, before, token; /* the last three */
    enum walk_place place;               /* of `token` */
    /* The wider answer, which needs no knowledge of clauses: `token` has a place, or follows any
     * JOIN, comma, dot or opening parenthesis. */
    bool may_be_table;
    size_t depth; /* of brackets. An opening one is still outside, and a closing one inside */

    /* Private. */
    bool follows_value;     /* so a word there is a keyword or an alias, and no column or table */
    bool joins_array;       /* `before` is the keyword ARRAY */
    bool in_using;          /* `token` may be in the list of USING a, b */
    enum walk_place called; /* of the arguments, if `token` opens a call */
    unsigned char behind_comma[WALK_DEPTH_MAX]; /* a place for each open bracket */
};

struct walk walk_of(const char *text);
/* Moves to the next token. Returns false at the end, and at an error: token.kind tells which. */
bool walk_next(struct walk *walk);
/* Returns a lexer whose next token is the walk's current one. */
struct insert_lexer walk_lexer(const struct walk *walk);

/* True if the token is one of these words or characters, which spaces separate. Ignores case. */
bool walk_token_is(const struct walk *walk, const struct token *token, const char *words);
/* The same for the current token, for the one before it, and for the one behind it. */
bool walk_is_at(const struct walk *walk, const char *words);
bool walk_is_behind(const struct walk *walk, const char *words);
bool walk_is_before(const struct walk *walk, const char *words);
/* True if the token is this name, bare or quoted. */
bool walk_token_names(const struct walk *walk, const struct token *token, const char *name);

#endif
