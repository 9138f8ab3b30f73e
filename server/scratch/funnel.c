/* SPDX-License-Identifier: Apache-2.0
 *
 * See funnel.h.
 */
#include "scratch/funnel.h"

#include "base/mem.h"
#include "proto/text.h"
#include "scratch/inbox.h"
#include "scratch/outbox.h"
#include "sql/insert_lexer.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

/* ---- the columns ---- */

/* True if the type that the lexer reads next is a string. A dictionary of numbers may make -0 a 0. */
static bool is_string(struct insert_lexer lexer)
{
    if (token_take_word(&lexer, "NULLABLE"))
        token_take_char(&lexer, '(');
    return token_take_word(&lexer, "STRING") || token_take_word(&lexer, "FIXEDSTRING");
}

/* True for a type that is converted element by element. A JSON, a Variant or a state is not. */
static bool is_container(const struct insert_lexer *lexer, const struct token *name)
{
    return token_is_word(lexer, name, "ARRAY") || token_is_word(lexer, name, "MAP") ||
           token_is_word(lexer, name, "TUPLE") || token_is_word(lexer, name, "NESTED");
}

/* Returns the type without LowCardinality, malloc'd. */
static char *plain_type(const char *type)
{
    struct insert_lexer lexer = {.text = type, .len = strlen(type)};
    struct buf plain = {};
    size_t copied = 0, depth = 0;
    size_t cut_depth = 0, kept_depth = 0; /* of the open LowCardinality or other type; 0: none */
    for (struct token before = {}, token = insert_lexer_next(&lexer);
         token.kind != TOKEN_END && token.kind != TOKEN_ERROR;
         before = token, token = insert_lexer_next(&lexer)) {
        if (token_is_char(&lexer, &token, '(')) {
            depth++;
            if (kept_depth || is_container(&lexer, &before))
                continue;
            if (token_is_word(&lexer, &before, "LOWCARDINALITY") && is_string(lexer)) {
                buf_append(&plain, type + copied, before.begin - copied);
                copied = token.end;
                cut_depth = depth;
            } else {
                kept_depth = depth;
            }
        } else if (token_is_char(&lexer, &token, ')')) {
            if (depth == cut_depth) {
                buf_append(&plain, type + copied, token.begin - copied);
                copied = token.end;
                cut_depth = 0;
            }
            kept_depth = depth-- == kept_depth ? 0 : kept_depth;
        }
    }
    buf_puts(&plain, type + copied);
    return buf_take(&plain);
}

static bool is_read_by_default(const struct ch_table *table, const char *name)
{
    structure_foreach (table->structure, column)
        if (chxa_has_prefix(column->rule, "DEFAULT ") &&
            inbox_names_column(column->rule, strlen(column->rule), name))
            return true;
    return false;
}

/* Returns the column's type in the funnel, malloc'd. A DEFAULT must see the real type. */
static char *type_in_funnel(const struct ch_table *table, const struct table_column *column)
{
    char *type = plain_type(column->type);
    if (strcmp(type, column->type) != 0 && is_read_by_default(table, column->name))
        mem_replace(&type, column->type);
    return type;
}

const char *funnel_obstacle(const struct ch_table *table)
{
    bool gains = false;
    structure_foreach (table->structure, column) {
        if (chxa_has_prefix(column->rule, "EPHEMERAL"))
            return "its table has an EPHEMERAL column";
        if (!column->is_stored || chxa_has_prefix(column->rule, "MATERIALIZED ")) {
            if (is_read_by_default(table, column->name))
                return "a DEFAULT reads a MATERIALIZED or ALIAS column";
        } else if (!gains) {
            char *type = type_in_funnel(table, column);
            gains = strcmp(type, column->type) != 0;
            free(type);
        }
    }
    return gains ? nullptr
                 : "each LowCardinality column is computed, is read by a DEFAULT, is no string, or "
                   "is within a type such as JSON";
}

/* ---- the statements ---- */

void funnel_name(struct funnel *funnel, const char *name)
{
    /* A startup drops tables in the falling order of their names, and the view must go first. */
    funnel->table = mem_printf("%s_1", name);
    funnel->view = mem_printf("%s_2", name);
}

/* The constraint fails an INSERT if the view is gone, which would otherwise lose all rows. */
static void put_table(const struct ch_table *table, const struct ch_caps *caps,
                      const struct scratch *scratch, struct buf *sql)
{
    sql_put(sql, "CREATE TABLE %t (", scratch->database, scratch->funnel.table);
    for (size_t i = 0; i < table->n_columns; i++) {
        const struct table_column column = structure_column(table->structure, table->columns[i]);
        char *type = type_in_funnel(table, &column), *rule = inbox_default_of(table, column.name);
        sql_put(sql, "%i ", table->columns[i]);
        outbox_put_structure(type, caps, sql);
        sql_put(sql, " %s, ", rule);
        free(rule);
        free(type);
    }
    sql_put(sql, "CONSTRAINT has_view CHECK hasColumnInTable(%q, %q, %q)) ENGINE = Null",
            scratch->database, scratch->funnel.view, table->columns[0]);
}

static void put_view(const struct ch_caps *caps, const struct scratch *scratch, struct buf *sql)
{
    sql_put(sql, "CREATE MATERIALIZED VIEW %t TO %t AS SELECT * FROM %t", scratch->database,
            scratch->funnel.view, scratch->database, scratch->name, scratch->database,
            scratch->funnel.table);
    for (size_t i = 0; i < caps->funnel_params.n; i++)
        sql_put(sql, "%s %s = %s", i ? "," : " SETTINGS", caps->funnel_params.items[i].name,
                caps->funnel_params.items[i].value);
}

/* The scratch table was compared with its original (mirror_compare.h). */
static void put_comparison(const struct scratch *scratch, struct buf *sql)
{
    sql_put(sql,
            "SELECT throwIf(count() != 3 OR uniqExact(types) != 1"
            " OR uniqExactIf(defaults, table != %q) != 1, 'the columns differ') FROM (SELECT table,"
            " groupArray((name, replaceRegexpAll(type, 'LowCardinality|[()]', ''))) AS types,"
            " groupArray((default_kind, default_expression)) AS defaults FROM system.columns"
            " WHERE database = %q AND table IN (%q, %q, %q)"
            " AND default_kind NOT IN ('MATERIALIZED', 'ALIAS') GROUP BY table)",
            scratch->funnel.view, scratch->database, scratch->name, scratch->funnel.table,
            scratch->funnel.view);
}

void funnel_put_statement(const struct ch_table *table, const struct ch_caps *caps,
                          const struct scratch *scratch, size_t i, struct buf *sql)
{
    if (i == 0)
        put_table(table, caps, scratch, sql);
    else if (i == 1)
        put_view(caps, scratch, sql);
    else
        put_comparison(scratch, sql);
}
