/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_rename.h. It follows these rules of ClickHouse:
 *
 *   - A subquery of a WITH, or an alias in a FROM clause, *defines* a name. That may hide a table from
 *     any other place of the text, even an earlier one, but not from its own subquery. The alias of an
 *     expression hides nothing.
 *   - A *qualifier*, as in t.c or IN t, means a table of a FROM clause that has this name, even if that
 *     has an alias or another database.
 *   - In a join, * gives some columns their table's name.
 *
 * So a table gets its old name as an alias only if it needs one, because that alias hides others too.
 */
#include "sql/job/table_rename.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "sql/walk.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

/* The keywords that may follow a table. */
#define NO_ALIAS                                                                                   \
    "ALL ANTI ANY ARRAY ASOF CROSS EXCEPT FETCH FINAL FORMAT FULL GLOBAL GROUP HAVING INNER "      \
    "INTERSECT INTO JOIN LEFT LIMIT LOCAL NATURAL OFFSET ON ONLY ORDER PASTE PREWHERE QUALIFY "    \
    "RIGHT SAMPLE SELECT SEMI SETTINGS UNION USING WHERE WINDOW WITH"
#define BEGINS_QUERY "SELECT WITH FROM"

/* A token, or a whole {name:Identifier}. The first item and the last ones are empty. */
struct item {
    struct token token;
    char *name; /* or NULL */
    enum walk_place place;
    bool is_parameter;
    size_t query;  /* the item that opens the innermost query around it; 0: the text */
    size_t clause; /* the first table of the last FROM in that query */
    /* Of an opening bracket, and of item 0: */
    size_t end; /* the closing one */
    size_t last_clause;
    bool has_star, has_join;
};
constexpr size_t LOOK_AHEAD = 5;

/* What the text does with a name. */
struct use {
    size_t from, to; /* the items from which none of its definitions hides a table */
    size_t *qualifiers;
    size_t n_qualifiers;
    const char *database; /* of the first table with that name; "" for a temporary one */
    bool is_mixed;        /* another has another database */
    bool is_renamed;
    size_t aliased_in; /* the last clause in which a table has got it as an alias */
};

struct renaming {
    const struct named_text *text;
    struct walk walk;
    struct item *items;
    size_t n_items; /* without the empty ones at the end */
    json_t *names;  /* {name: index into `uses`} */
    struct use *uses;
    size_t n_uses;
    bool is_unclear; /* we cannot read a name that may matter */
};

static bool is(const struct renaming *renaming, size_t at, const char *words)
{
    return walk_token_is(&renaming->walk, &renaming->items[at].token, words);
}

static bool is_in_from(const struct item *item)
{
    return item->place == PLACE_FROM || item->place == PLACE_JOIN;
}

/* ---- items ---- */

/* Makes the item a parameter if one of the type Identifier begins there, and walks to its end. */
static void take_parameter(struct renaming *renaming, struct item *item)
{
    struct insert_lexer lexer = renaming->walk.lexer;
    const struct token key = insert_lexer_next(&lexer);
    if (!token_take_char(&lexer, ':') || !token_take_word(&lexer, "Identifier") ||
        !token_take_char(&lexer, '}'))
        return;
    char *name = mem_strndup(lexer.text + key.begin, key.end - key.begin);
    item->name = mem_strdup(renaming->text->parameter(renaming->text->parameter_arg, name));
    item->is_parameter = true;
    item->token.end = lexer.pos;
    free(name);
    while (renaming->walk.lexer.pos < lexer.pos)
        walk_next(&renaming->walk);
}

static void add_item(struct renaming *renaming, size_t at, struct item item)
{
    renaming->items = mem_grow(renaming->items, at, sizeof *renaming->items);
    renaming->items[at] = item;
}

static void read_items(struct renaming *renaming)
{
    struct walk *walk = &renaming->walk;
    add_item(renaming, renaming->n_items++, (struct item){});
    while (walk_next(walk)) {
        struct insert_lexer lexer = walk->lexer;
        struct item item = {walk->token, token_name(&lexer, &walk->token), .place = walk->place};
        if (walk_is_at(walk, "{"))
            take_parameter(renaming, &item);
        bool is_typographic = item.token.kind == TOKEN_STRING &&
                              item.token.end - item.token.begin >= strlen("“”") &&
                              chxa_has_prefix(lexer.text + item.token.begin, "“");
        renaming->is_unclear |= is_typographic || (item.token.kind == TOKEN_QUOTED && !item.name);
        add_item(renaming, renaming->n_items++, item);
    }
    renaming->is_unclear |= walk->token.kind == TOKEN_ERROR;
    for (size_t i = 0; i < LOOK_AHEAD; i++)
        add_item(renaming, renaming->n_items + i, (struct item){});
}

/* True for the * of a list of columns, and not that of a product or of count(*). */
static bool is_star(const struct renaming *renaming, size_t at)
{
    return is(renaming, at, "COLUMNS") ||
           (is(renaming, at, "*") && (is(renaming, at - 1, "SELECT DISTINCT ALL ,") ||
                                      is(renaming, at + 1, ", FROM EXCEPT REPLACE APPLY")));
}

static void match_brackets(struct renaming *renaming)
{
    struct item *items = renaming->items;
    size_t *open = mem_array(renaming->n_items, sizeof *open);
    size_t depth = 0;
    size_t query = 0;
    items[0].end = renaming->n_items;
    for (size_t at = 1; at < renaming->n_items; at++) {
        if (items[at].place == PLACE_FROM)
            items[query].last_clause = at;
        items[at].query = query;
        items[at].clause = items[query].last_clause;
        items[query].has_star |= is_star(renaming, at);
        items[query].has_join |= items[at].place == PLACE_JOIN;
        if (is(renaming, at, "(")) {
            open[depth++] = at;
            items[at].end = renaming->n_items;
            query = is(renaming, at + 1, BEGINS_QUERY) ? at : query;
        } else if (is(renaming, at, ")") && depth) {
            items[open[--depth]].end = at;
            query = items[open[depth]].query;
        }
    }
    free(open);
}

/* Returns the first item from which ClickHouse runs the text once, and does not store it. */
static size_t first_to_rename(const struct renaming *renaming)
{
    if (!is(renaming, 1, "CREATE ALTER"))
        return 1;
    size_t at = is(renaming, 2, "OR") ? 4 : 2;
    if (is(renaming, 1, "CREATE") && is(renaming, at, "TEMPORARY") && is(renaming, at + 1, "TABLE"))
        for (; at < renaming->n_items;
             at = is(renaming, at, "(") ? renaming->items[at].end : at + 1)
            if (is(renaming, at, "AS") && is(renaming, at + 1, BEGINS_QUERY " ("))
                return at;
    return renaming->n_items;
}

/* ---- names ---- */

/* The result is valid until the next call. */
static struct use *use_of(struct renaming *renaming, const char *name)
{
    if (json_object_get(renaming->names, name) == nullptr) {
        json_object_set_new_nocheck(renaming->names, name,
                                    json_integer((json_int_t)renaming->n_uses));
        renaming->uses = mem_grow(renaming->uses, renaming->n_uses, sizeof *renaming->uses);
        renaming->uses[renaming->n_uses++] = (struct use){.to = SIZE_MAX, .aliased_in = SIZE_MAX};
    }
    return &renaming->uses[member_number(renaming->names, name)];
}

/* Returns the last item of the name that begins at this one. */
static size_t end_of_name(const struct renaming *renaming, size_t at)
{
    return is(renaming, at + 1, ".") ? at + 2 : at;
}

/* Returns the alias of the table that ends at this item, or 0. */
static size_t alias_behind(const struct renaming *renaming, size_t end)
{
    if (is(renaming, end + 1, "FINAL") && is(renaming, end + 2, "AS"))
        return end + 3;
    if (is(renaming, end + 1, "AS"))
        return end + 2;
    const struct item *next = &renaming->items[end + 1];
    return next->is_parameter || (next->name && !is(renaming, end + 1, NO_ALIAS)) ? end + 1 : 0;
}

/* Notes that the item gives its name to what stands between `from` and `to`. */
static void define(struct renaming *renaming, size_t at, size_t from, size_t to)
{
    const struct item *item = &renaming->items[at];
    if (item->name == nullptr || item->is_parameter) {
        renaming->is_unclear = true;
        return;
    }
    struct use *use = use_of(renaming, item->name);
    use->from = from > use->from ? from : use->from;
    use->to = to < use->to ? to : use->to;
}

/* Notes the alias of the table, table function or subquery that begins at this item. */
static void find_alias(struct renaming *renaming, size_t at)
{
    size_t end = is(renaming, at, "(") ? at - 1 : end_of_name(renaming, at);
    if (is(renaming, end + 1, "("))
        end = renaming->items[end + 1].end;
    size_t alias = alias_behind(renaming, end);
    if (alias)
        define(renaming, alias, at, end);
}

/* Notes the name at this item if AS (, AS MATERIALIZED ( or (columns) AS ( follows. */
static void find_subquery(struct renaming *renaming, size_t at, bool is_recursive)
{
    size_t as = is(renaming, at + 1, "(") ? renaming->items[at + 1].end + 1 : at + 1;
    size_t open = is(renaming, as + 1, "MATERIALIZED") ? as + 2 : as + 1;
    if (is(renaming, as, "AS") && is(renaming, open, "("))
        define(renaming, at, open, is_recursive ? 0 : renaming->items[open].end);
}

static void add_qualifier(struct renaming *renaming, size_t at)
{
    renaming->is_unclear |= renaming->items[at].is_parameter && !renaming->items[at].place;
    if (renaming->items[at].name == nullptr)
        return;
    struct use *use = use_of(renaming, renaming->items[at].name);
    use->qualifiers = mem_grow(use->qualifiers, use->n_qualifiers, sizeof *use->qualifiers);
    use->qualifiers[use->n_qualifiers++] = at;
}

static void find_definitions(struct renaming *renaming)
{
    bool is_recursive = false;
    for (size_t at = 1; at < renaming->n_items; at++) {
        const struct item *item = &renaming->items[at];
        is_recursive |= is(renaming, at, "RECURSIVE");
        if (is_in_from(item))
            find_alias(renaming, at);
        if (item->name == nullptr && !item->is_parameter)
            continue;
        find_subquery(renaming, at, is_recursive);
        if (!is_in_from(item) && !is(renaming, at - 1, "INTO TABLE") &&
            (item->place || is(renaming, at + 1, ".")))
            add_qualifier(renaming, at);
    }
}

/* ---- tables ---- */

static bool may_be_temporary(const struct named_text *text, const char *name)
{
    for (size_t i = 0; i < json_array_size(text->temporary); i++)
        if (strcmp(member_at(text->temporary, i), name) == 0)
            return true;
    return text->has_external;
}

static bool may_be_hidden(const struct use *use, size_t at)
{
    return at < use->from || at > use->to;
}

/* Returns the database of the table whose name begins at this item: "" for a temporary one, and NULL if
 * it may be no table. */
static const char *database_at(struct renaming *renaming, size_t at)
{
    size_t end = end_of_name(renaming, at);
    const char *name = renaming->items[end].name;
    if (renaming->items[at].place == PLACE_NONE || name == nullptr || is(renaming, end + 1, "( ."))
        return nullptr;
    if (end > at)
        return renaming->items[at].name;
    if (may_be_hidden(use_of(renaming, name), at))
        return nullptr;
    return may_be_temporary(renaming->text, name) ? "" : renaming->text->database;
}

static void find_namesakes(struct renaming *renaming)
{
    for (size_t at = 1; at < renaming->n_items; at++) {
        const char *database = database_at(renaming, at);
        if (database == nullptr)
            continue;
        struct use *use = use_of(renaming, renaming->items[end_of_name(renaming, at)].name);
        use->is_mixed |= use->database && strcmp(use->database, database) != 0;
        use->database = database;
    }
}

/* True if the name is a qualifier in the query that this item opens. */
static bool qualifies(const struct renaming *renaming, const struct use *use, size_t query)
{
    size_t low = 0;
    for (size_t high = use->n_qualifiers; low < high;) {
        size_t middle = low + ((high - low) / 2);
        if (use->qualifiers[middle] < query)
            low = middle + 1;
        else
            high = middle;
    }
    return low < use->n_qualifiers && use->qualifiers[low] < renaming->items[query].end;
}

enum change { CHANGE_NONE, CHANGE_NAME, CHANGE_NAME_AND_ALIAS };

/* Returns what the table that begins at this item allows and needs. */
static enum change change_at(struct renaming *renaming, size_t at)
{
    const struct item *item = &renaming->items[at];
    const char *database = is_in_from(item) ? database_at(renaming, at) : nullptr;
    if (database == nullptr || *database == '\0' || is(renaming, at - 1, "("))
        return CHANGE_NONE;
    size_t end = end_of_name(renaming, at);
    size_t alias = alias_behind(renaming, end);
    const char *name = renaming->items[end].name;
    const struct use *use = use_of(renaming, name);
    const struct item *query = &renaming->items[item->query];
    bool is_qualifier = qualifies(renaming, use, item->query);
    if (alias && strcmp(renaming->items[alias].name, name) != 0)
        return is_qualifier ? CHANGE_NONE : CHANGE_NAME;
    if (alias)
        return is_qualifier && use->is_mixed ? CHANGE_NONE : CHANGE_NAME;
    bool needs_alias = is_qualifier || (query->has_star && query->has_join);
    if (use->is_mixed || may_be_hidden(use, at) || use->aliased_in == item->clause)
        return needs_alias ? CHANGE_NONE : CHANGE_NAME;
    /* The expression of an outer WITH may bring a qualifier here. */
    return needs_alias || use->n_qualifiers ? CHANGE_NAME_AND_ALIAS : CHANGE_NAME;
}

/* ---- the new text ---- */

/* Sets names[at] for each table that gets another name. */
static void choose(struct renaming *renaming, table_rename_cb *rename, void *arg, char **names)
{
    for (size_t at = first_to_rename(renaming); at < renaming->n_items; at++) {
        enum change change = change_at(renaming, at);
        const char *table = renaming->items[end_of_name(renaming, at)].name;
        const char *name = change ? rename(arg, database_at(renaming, at), table) : nullptr;
        if (name == nullptr)
            continue;
        names[at] = change == CHANGE_NAME ? mem_strdup(name) : sql_text("%s AS %i", name, table);
        struct use *use = use_of(renaming, table);
        use->is_renamed = true;
        if (change == CHANGE_NAME_AND_ALIAS)
            use->aliased_in = renaming->items[at].clause;
    }
}

/* True if database.table.column begins at this item, and that table is renamed. */
static bool has_old_database(struct renaming *renaming, size_t at)
{
    const struct item *items = renaming->items;
    if (!is(renaming, at + 1, ".") || !is(renaming, at + 3, ".") || is(renaming, at - 1, ".") ||
        items[at].name == nullptr || items[at + 2].name == nullptr)
        return false;
    const struct use *use = use_of(renaming, items[at + 2].name);
    return use->is_renamed && !use->is_mixed && strcmp(use->database, items[at].name) == 0;
}

/* Appends the text up to its last change, and returns how much of it that was. */
static size_t put_changed(struct renaming *renaming, table_rename_cb *rename, void *arg,
                          struct buf *out)
{
    const struct item *items = renaming->items;
    char **names = (char **)mem_array(renaming->n_items, sizeof *names);
    size_t copied = 0;
    choose(renaming, rename, arg, names);
    for (size_t at = 1; at < renaming->n_items; at++) {
        if (items[at].token.begin < copied || !(names[at] || has_old_database(renaming, at)))
            continue;
        buf_append(out, renaming->text->text + copied, items[at].token.begin - copied);
        buf_puts(out, names[at] ? names[at] : " ");
        copied = items[names[at] ? end_of_name(renaming, at) : at + 1].token.end;
        /* Two quoted names must not touch, or they would be one. */
        if (names[at] && copied < renaming->text->len && renaming->text->text[copied] == '`')
            buf_puts(out, " ");
    }
    mem_free_texts(names, renaming->n_items);
    return copied;
}

void table_rename(const struct named_text *text, table_rename_cb *rename, void *arg,
                  struct buf *out)
{
    struct renaming renaming = {.text = text,
                                .walk = {.lexer = {.text = text->text, .len = text->len}},
                                .names = mem_made(json_object())};
    read_items(&renaming);
    match_brackets(&renaming);
    find_definitions(&renaming);
    find_namesakes(&renaming);
    size_t copied = renaming.is_unclear ? 0 : put_changed(&renaming, rename, arg, out);
    buf_append(out, text->text + copied, text->len - copied);

    for (size_t i = 0; i < renaming.n_items; i++)
        free(renaming.items[i].name);
    for (size_t i = 0; i < renaming.n_uses; i++)
        free(renaming.uses[i].qualifiers);
    free(renaming.items);
    free(renaming.uses);
    json_decref(renaming.names);
}
