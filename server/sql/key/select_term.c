/* SPDX-License-Identifier: Apache-2.0
 *
 * See select_term.h.
 */
#include "sql/key/select_term.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/select_text.h"

#include <stdlib.h>
#include <string.h>

#define NESTED_MAX 20U

/* With these, a row need not come from a row of the source, or a name may mean something else. */
static const char puzzling[] =
    "UNION INTERSECT RIGHT FULL PASTE ROLLUP CUBE GROUPING FILL RECURSIVE "
    "APPLY COLUMNS prefer_column_name_to_alias session_timezone";

struct query {
    struct terms *terms;
    const struct select_source *source;
    const struct query *outer; /* or NULL */
    unsigned depth;
    const char *with, *list;  /* the texts behind WITH and SELECT */
    const char *subquery;     /* what it reads first; NULL: the source */
    const char *from, *alias; /* the names of that, or "" */
    const char *rest;         /* the text behind it */
    const char *defining;     /* the alias whose expression is being read, or "" */
};

static const struct term unknown;

/* ---- text ---- */

/* Like select_until, but `terms` owns the result. */
static const char *until(struct terms *terms, struct insert_lexer *lexer, const char *mark,
                         bool *ret_found)
{
    return terms_keep(terms, select_until(lexer, mark, ret_found));
}

/* Consumes the next token if it is exactly `mark`, and returns whether it was. */
static bool skip(struct insert_lexer *lexer, const char *mark)
{
    struct token token = insert_lexer_peek(lexer);
    bool is_next =
        token.end - token.begin == strlen(mark) && chxa_has_prefix(lexer->text + token.begin, mark);
    lexer->pos = is_next ? token.end : lexer->pos;
    return is_next;
}

/* Counts how often the name stands behind that keyword; NULL: anywhere. */
static size_t count_name(const char *text, const char *keyword, const char *name)
{
    struct insert_lexer lexer = select_lexer(text);
    struct token before = {0};
    size_t n = 0;
    for (struct token token = insert_lexer_next(&lexer);
         token.kind != TOKEN_END && token.kind != TOKEN_ERROR; token = insert_lexer_next(&lexer)) {
        struct insert_lexer copy = lexer;
        bool counts = keyword == NULL || token_is_word(&lexer, &before, keyword);
        char *found = counts ? token_name(&copy, &token) : NULL;
        n += found && strcmp(found, name) == 0;
        free(found);
        before = token;
    }
    return n;
}

/* True if the SELECT has one of the words in `puzzling`, or cannot be split into tokens. */
static bool cannot_be_traced(const char *select)
{
    struct insert_lexer lexer = select_lexer(select);
    bool found = false;
    for (struct token token = insert_lexer_next(&lexer); !found && token.kind != TOKEN_END;
         token = insert_lexer_next(&lexer)) {
        char *word = mem_strndup(select + token.begin, token.end - token.begin);
        found = token.kind == TOKEN_ERROR ||
                (token.kind == TOKEN_WORD && chxa_has_word(puzzling, word, strncmp));
        free(word);
    }
    return found;
}

enum side { BEFORE_AS, BEHIND_AS };

/* Finds the list's element `a AS b` with the name on that side, and returns its other side; or NULL. */
static const char *find_as(struct terms *terms, const char *list, const char *name, enum side side)
{
    size_t n = 0;
    char **items = select_split(list, &n);
    const char *other = NULL;
    for (size_t i = 0; other == NULL && i < n; i++) {
        struct insert_lexer lexer = select_lexer(items[i]);
        bool has_as = false;
        char *before = select_until(&lexer, "AS", &has_as);
        const char *behind = items[i] + lexer.pos;
        char *found = has_as ? select_name(side == BEFORE_AS ? before : behind) : NULL;
        if (found && strcmp(found, name) == 0)
            other = terms_keep(terms, mem_strdup(side == BEFORE_AS ? behind : before));
        free(found);
        free(before);
    }
    mem_free_texts(items, n);
    return other;
}

static const char *read_path(struct terms *terms, struct insert_lexer *lexer)
{
    const char *path = terms_keep(terms, select_path(lexer));
    return path ? path : "";
}

/* Splits a SELECT into the fields of `query`. Returns false unless the first thing that it reads is
 * the source or a subquery. */
static bool read_query(struct query *query, const char *select)
{
    struct terms *terms = query->terms;
    struct insert_lexer lexer = select_lexer(select);
    bool found = false;
    if (skip(&lexer, "("))
        lexer = select_lexer(until(terms, &lexer, ")", &found));
    skip(&lexer, "WITH");
    query->with = until(terms, &lexer, "SELECT", &found);
    skip(&lexer, "DISTINCT");
    query->list = until(terms, &lexer, "FROM", &found);
    query->from = read_path(terms, &lexer);
    if (*query->from == '\0' && skip(&lexer, "("))
        query->subquery = until(terms, &lexer, ")", &found);
    for (const struct query *at = query; at && query->subquery == NULL; at = at->outer)
        query->subquery = find_as(terms, at->with, query->from, BEFORE_AS);
    query->alias = skip(&lexer, "AS") ? read_path(terms, &lexer) : "";
    query->rest = lexer.text + lexer.pos;
    query->defining = "";
    return found && !skip(&lexer, "(") && query->depth < NESTED_MAX &&
           (query->subquery || strcmp(query->from, query->source->path) == 0);
}

/* Skips a qualifier that names what the query reads first. */
static const char *unqualified(const struct query *query, const char *path)
{
    const char *dot = strchr(query->from, '.');
    const char *names[] = {query->alias, query->from, dot && !*query->alias ? dot + 1 : ""};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (*names[i] && chxa_has_prefix(path, names[i]) && path[strlen(names[i])] == '.')
            return path + strlen(names[i]) + 1;
    return path;
}

/* ---- names ---- */

static bool find_output(struct query *query, const char *select, const char *name,
                        struct term *ret_term);

/* Finds a column of what the query reads first. False if `*` leaves it out. */
/* NOLINTNEXTLINE(misc-no-recursion): NESTED_MAX limits it */
static bool find_input(const struct query *query, const char *name, struct term *ret_term)
{
    const struct select_source *source = query->source;
    struct query inner = {query->terms, source, query, .depth = query->depth + 1};
    const struct table_column *column = structure_find(source->structure, name);
    bool is_listed = column && (*column->rule == '\0' || chxa_has_prefix(column->rule, "DEFAULT"));
    if (query->subquery)
        is_listed = find_output(&inner, query->subquery, name, ret_term);
    else
        *ret_term = source->column(source->arg, name);
    const char *type = ret_term->text ? ret_term->type : "";
    bool may_unfold = *type == '\0' || strstr(type, "Array(") || strstr(type, "Map(");
    if (may_unfold && count_name(query->rest, "ARRAY", "JOIN"))
        *ret_term = unknown;
    return is_listed;
}

/* True if an item of a WITH has the form `name AS (…)`. */
static bool names_subquery(const char *item)
{
    struct insert_lexer lexer = select_lexer(item);
    insert_lexer_next(&lexer);
    return skip(&lexer, "AS") && skip(&lexer, "(");
}

/* Counts the definitions of an alias that the query can see. One may stand anywhere in it, or in
 * the WITH of an outer query. */
static size_t count_aliases(const struct query *query, const char *name)
{
    size_t n = count_name(query->list, "AS", name) + count_name(query->rest, "AS", name);
    for (const struct query *at = query; at; at = at->outer) {
        size_t n_items = 0;
        char **items = select_split(at->with, &n_items);
        for (size_t i = 0; i < n_items; i++)
            n += names_subquery(items[i]) ? 0 : count_name(items[i], "AS", name);
        mem_free_texts(items, n_items);
    }
    return n;
}

/* Returns the term that a name means in the query: an alias's expression, or else an input column.
 * An alias hides a column, except in its own expression. If the name is ambiguous, the term is
 * unknown. */
static struct term resolve(const void *arg, const char *path)
{
    struct query query = *(const struct query *)arg;
    struct term term = unknown;
    const char *name = unqualified(&query, path);
    size_t n_aliases = count_aliases(&query, name);
    if (n_aliases == 0 || strcmp(name, query.defining) == 0) {
        find_input(&query, name, &term);
        return term;
    }
    const char *expression = find_as(query.terms, query.list, name, BEHIND_AS);
    expression = expression ? expression : find_as(query.terms, query.with, name, BEHIND_AS);
    query.defining = name;
    if (expression == NULL || n_aliases > 1)
        return unknown;
    struct term aliased = term_read(query.terms, expression, resolve, &query);
    if (name == path)
        return aliased;
    find_input(&query, name, &term); /* versions differ in which of the two it means */
    return term_equal(term, aliased) && strcmp(term.type, aliased.type) == 0 ? term : unknown;
}

/* True if the item, which has no alias, may give a column of that name. */
/* NOLINTNEXTLINE(misc-no-recursion): NESTED_MAX limits it */
static bool find_in_item(const struct query *query, const char *item, const char *name,
                         struct term *ret_term)
{
    struct insert_lexer lexer = select_lexer(item);
    const char *path = read_path(query->terms, &lexer);
    const char *dot = strrchr(path, '.');
    *ret_term = unknown;
    if ((*path == '\0' || skip(&lexer, ".")) && skip(&lexer, "*")) {
        const char *own = terms_keep(query->terms, mem_printf("%s.", path));
        if ((*path && *unqualified(query, own)) || count_name(item, "AS", name) ||
            strstr(item, "EXCEPT '") || strstr(item, "EXCEPT ('"))
            return true;
        if (!strstr(item, " REPLACE ") && count_name(item + lexer.pos, NULL, name))
            return false; /* EXCEPT */
        bool is_listed = find_input(query, name, ret_term);
        if (!is_listed || count_name(item + lexer.pos, NULL, name) || count_aliases(query, name))
            *ret_term = unknown;
        bool joins = count_name(query->rest, NULL, "JOIN") || *query->rest == ',';
        return is_listed || (joins && *path == '\0');
    }
    bool is_named = item[lexer.pos] == '\0' && (strcmp(unqualified(query, path), name) == 0 ||
                                                (dot && strcmp(dot + 1, name) == 0));
    if (!is_named && strcmp(item, name) != 0)
        return false;
    *ret_term = term_read(query->terms, item, resolve, query);
    return true;
}

/* Finds the term of the SELECT's first column with that name. False if it certainly has none. */
/* NOLINTNEXTLINE(misc-no-recursion): NESTED_MAX limits it */
static bool find_output(struct query *query, const char *select, const char *name,
                        struct term *ret_term)
{
    *ret_term = unknown;
    if (!read_query(query, select))
        return true;
    size_t n = 0;
    char **items = select_split(query->list, &n);
    bool found = false;
    for (size_t i = 0; !found && i < n; i++) {
        found = find_as(query->terms, items[i], name, BEHIND_AS) != NULL;
        if (found)
            *ret_term = resolve(query, name);
        else
            found = find_in_item(query, items[i], name, ret_term);
    }
    mem_free_texts(items, n);
    if (!found)
        *ret_term = unknown;
    return found;
}

bool select_term(struct terms *terms, const char *select, const struct select_source *source,
                 const char *name, struct term *ret_term)
{
    struct query query = {.terms = terms, .source = source};
    *ret_term = unknown;
    return cannot_be_traced(select) || find_output(&query, select, name, ret_term);
}
