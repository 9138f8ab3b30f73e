/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_operands.h.
 */
#include "tables/schema/table_operands.h"

#include "base/mem.h"
#include "proto/member.h"
#include "sql/walk.h"
#include "tables/schema/table_schema_private.h"

#include <stdlib.h>
#include <string.h>

/* True if the name is the column's, or one of them is a part of the other, as `n` is of `n.a`. */
static bool overlaps(const char *name, const char *column)
{
    size_t len = strcspn(column, ".");
    return strcspn(name, ".") == len && strncmp(name, column, len) == 0;
}

static bool reads_column(const char *expression, const char *column)
{
    bool reads = false;
    struct walk walk = walk_of(expression);
    while (!reads && walk_next(&walk)) {
        struct insert_lexer lexer = walk.lexer;
        bool is_called = walk_is_before(&walk, "(");
        char *name = is_called ? NULL : token_name(&lexer, &walk.token);
        reads = (name && overlaps(name, column)) || (is_called && walk_is_at(&walk, "COLUMNS")) ||
                (walk_is_at(&walk, "*") && walk_is_behind(&walk, "( , ."));
        free(name);
    }
    return walk.token.kind != TOKEN_END;
}

/* Returns the first of the changes, as {column: phrase}, whose column the expression reads; or NULL. */
static json_t *change_read(const char *expression, json_t *changes)
{
    for (void *at = json_object_iter(changes); at; at = json_object_iter_next(changes, at))
        if (reads_column(expression, json_object_iter_key(at)))
            return json_object_iter_value(at);
    return NULL;
}

static json_t *list_changes(json_t *before, const json_t *after)
{
    json_t *changes = mem_made(json_object());
    const char *name = NULL;
    const json_t *was = NULL;
    json_object_foreach (before, name, was) {
        const json_t *is = json_object_get(after, name);
        bool is_retyped = strcmp(member_at(was, COLUMN_TYPE), member_at(is, COLUMN_TYPE)) != 0;
        bool is_stored = find_column(before, name) && find_column(after, name);
        size_t cell = is_retyped ? COLUMN_TYPE : COLUMN_RULE;
        if (is && (is_retyped || (!is_stored && !json_equal(was, is))))
            json_object_set_new(changes, name,
                                json_sprintf("the column %s was %s and is %s", name,
                                             member_at(was, cell), member_at(is, cell)));
    }
    return changes;
}

/* Gives each ALIAS the change that it depends on. An alias may name an alias. */
static void add_aliases(json_t *changes, json_t *columns)
{
    const char *name = NULL;
    const json_t *column = NULL;
    for (size_t n = 0; n < json_object_size(changes);) {
        n = json_object_size(changes);
        json_object_foreach (columns, name, column) {
            if (find_column(columns, name) || json_object_get(changes, name))
                continue;
            json_t *change = change_read(member_at(column, COLUMN_RULE), changes);
            if (change)
                json_object_set(changes, name, change);
        }
    }
}

char *table_operands_changed(const char *staged, const char *now, const char *condition)
{
    json_t *before = json_loads(staged, 0, NULL);
    json_t *after = json_loads(now, 0, NULL);
    json_t *columns = json_object_get(before, "columns");
    json_t *changes = list_changes(columns, json_object_get(after, "columns"));
    add_aliases(changes, columns);
    char *change = mem_strdup(json_string_value(change_read(condition, changes)));
    json_decref(changes);
    json_decref(before);
    json_decref(after);
    return change;
}
