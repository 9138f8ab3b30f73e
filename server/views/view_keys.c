/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_keys.h. Each key becomes terms over the columns of the INSERT's table. A column that cannot
 * be traced back to those stands for itself.
 */
#include "views/view_keys.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/key/select_term.h"

#include <stdlib.h>
#include <string.h>

#define CHAIN_MAX 50U

/* One of the graph's tables. */
struct place {
    struct terms *terms;
    const struct view_graph *graph;
    const struct partition_key *keys; /* of all tables */
    const json_t *left_out;           /* as in view_keys_check; or NULL */
    size_t table;
    unsigned n_views; /* that were followed to get here */
};

static term_name_cb column_term;

static const struct table_structure *structure_of(const struct place *place)
{
    const struct view_graph *graph = place->graph;
    return place->table < graph->n_tables ? graph->tables[place->table].structure : nullptr;
}

/* Returns the column's type, with the zone that the table's key has found for it. */
static const char *type_of(const struct place *place, const struct table_column *column)
{
    const json_t *times = place->keys[place->table].times;
    return json_object_get(times, column->name) ? member_text(times, column->name) : column->type;
}

static bool has_source(const struct view *view, const char *database, const char *name)
{
    return strcmp(view->from_database, database) == 0 && strcmp(view->from_table, name) == 0;
}

/* Returns the index of the table whose new rows the view gets, or n_tables if there is none. For a
 * view on another view, that is the other's target. */
static size_t source_of(const struct view_graph *graph, const struct view *view)
{
    size_t table = 0;
    for (size_t i = 0; i < graph->n_views; i++)
        if (has_source(view, graph->views[i].database, graph->views[i].name))
            return graph->views[i].target;
    while (table < graph->n_tables &&
           !has_source(view, graph->tables[table].database, graph->tables[table].table))
        table++;
    return table;
}

/* Parses a column's expression, such as "DEFAULT x + 1", into a term. For "" the term is
 * unknown. */
static struct term rule_term(const struct place *place, const char *rule)
{
    return *rule ? term_read(place->terms, rule + strcspn(rule, " "), column_term, place)
                 : (struct term){0};
}

/* Returns the term that a column of the view's target gets: what the view selects for it, or else
 * its default. A MATERIALIZED column may take either, so its term is unknown unless both are
 * equal. */
static struct term term_from_view(const struct place *place, const struct view *view,
                                  const struct table_column *column)
{
    struct terms *terms = place->terms;
    struct place from = *place;
    from.table = source_of(place->graph, view);
    from.n_views++;
    const struct select_source source = {
        .path = terms_keep(terms, mem_printf("%s.%s", view->from_database, view->from_table)),
        .structure = structure_of(&from),
        .column = column_term,
        .arg = &from,
    };
    const char *type = type_of(place, column), *rule = column->rule;
    struct term own = term_cast(terms, rule_term(place, rule), type);
    struct term given = {0};
    if (!select_term(terms, view->definition + view->select, &source, column->name, &given))
        return own;
    given = term_cast(terms, given, type);
    bool takes_it = *rule == '\0' || chxa_has_prefix(rule, "DEFAULT");
    return takes_it || term_equal(given, own) ? given : (struct term){0};
}

/* Returns a column's value as a term over the columns of the INSERT's table. If it cannot be traced
 * back, or several views fill it differently, the term is a symbol for the column itself. */
static struct term column_term(const void *arg, const char *name)
{
    const struct place *place = arg;
    const struct view_graph *graph = place->graph;
    const struct table_column *column = structure_find(structure_of(place), name);
    struct term term = {0};
    if (column == NULL || place->n_views > CHAIN_MAX)
        return term;
    const char *rule = column->rule;
    bool is_computed = chxa_has_prefix(rule, "MATERIALIZED") || chxa_has_prefix(rule, "ALIAS") ||
                       (chxa_has_prefix(rule, "DEFAULT") && json_object_get(place->left_out, name));
    if (place->table == 0 && is_computed)
        term = term_cast(place->terms, rule_term(place, rule), type_of(place, column));
    for (size_t i = 0, n = 0; i < graph->n_views; i++) {
        if (graph->views[i].target != place->table)
            continue;
        struct term given = term_from_view(place, &graph->views[i], column);
        term = n++ == 0 || term_equal(term, given) ? given : (struct term){0};
    }
    if (term.text)
        return term;
    const char *itself = terms_keep(place->terms, mem_printf("#%zu %s", place->table, name));
    return term_symbol(place->terms, itself, type_of(place, column));
}

/* Returns the term for the i-th expression of a table's partition key. */
static struct term key_term(struct place place, size_t table, size_t i)
{
    place.table = table;
    return term_read(place.terms, place.keys[table].expressions[i], column_term, &place);
}

/* True if the keys of tables a and b provably give each row the same partition id. */
static bool give_same_ids(struct place place, size_t a, size_t b)
{
    const struct partition_key *keys = place.keys;
    struct terms terms = {.zone = keys[a].zone};
    bool alike = keys[a].n == keys[b].n;
    place.terms = &terms;
    for (size_t i = 0; alike && i < keys[a].n; i++) {
        terms_note_type(&terms, key_term(place, a, i), keys[a].types[i]);
        terms_note_type(&terms, key_term(place, b, i), keys[b].types[i]);
        alike = term_same_ids(key_term(place, a, i), keys[a].types[i], key_term(place, b, i),
                              keys[b].types[i]);
    }
    terms_clear(&terms);
    return alike;
}

size_t view_keys_first(const struct partition_key *keys)
{
    size_t first = 0;
    while (keys[first].text == NULL)
        first++;
    return first;
}

int view_keys_check(const struct view_graph *graph, const struct partition_key *keys,
                    const json_t *left_out, struct error *error)
{
    const struct ch_table *tables = graph->tables;
    size_t first = view_keys_first(keys);
    int code = 0;
    /* A default's expression can also hide a proof that holds for any value of its column. */
    const struct place as_sent = {.graph = graph, .keys = keys};
    const struct place as_computed = {.graph = graph, .keys = keys, .left_out = left_out};
    for (size_t i = first + 1; code == 0 && i < graph->n_tables; i++)
        if (keys[i].text && !give_same_ids(as_sent, first, i) &&
            !give_same_ids(as_computed, first, i))
            code = error_set(
                error, CHXA_E_OUTSIDE_OVERWRITE,
                "%s.%s would get rows by PARTITION BY %.200s, and %s.%s by %.200s. The views do "
                "not "
                "show that a row gets the same partition id in both, so views=overwrite could "
                "delete other rows: use views=skip, and overwrite each table with a write of its "
                "own",
                tables[i].database, tables[i].table, keys[i].text, tables[first].database,
                tables[first].table, keys[first].text);
    return code;
}

char *view_keys_cut(const struct view_graph *graph, const struct partition_key *keys)
{
    size_t first = view_keys_first(keys);
    const struct partition_key *key = &keys[first];
    struct terms terms = {.zone = key->zone};
    const struct place place = {.terms = &terms, .graph = graph, .keys = keys};
    struct buf cut = {0};
    buf_printf(&cut, "%zu", key->n);
    for (size_t i = 0; i < key->n; i++) {
        struct term term = key_term(place, first, i);
        const struct term as_written = {.text = key->expressions[i], .zone = key->zone};
        term_put_ids(term.text ? term : as_written, key->types[i], &cut);
    }
    terms_clear(&terms);
    return buf_take(&cut);
}
