/* SPDX-License-Identifier: Apache-2.0
 *
 * See inbox.h.
 */
#include "scratch/inbox.h"

#include "base/hash.h"
#include "base/mem.h"
#include "proto/text.h"
#include "scratch/outbox.h"
#include "scratch/seal.h"
#include "sql/insert_lexer.h"
#include "sql/job/table_rename.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "sql/table_text.h"
#include "tables/table_file.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define HASH_DIGITS 32

#define EPHEMERAL "EPHEMERAL"

/* ---- names ---- */

char *inbox_database(const char *database, const char *user)
{
    char *name = mem_printf("%s" INBOX_INFIX "_%s", database, user);
    if (!grant_inbox_fits(name)) {
        char hash[HASH_HEX_BYTES + 1];
        hash_of(user, strlen(user), hash);
        free(name);
        name = mem_printf("%s" INBOX_INFIX "hash_%.*s", database, HASH_DIGITS, hash);
    }
    return name;
}

bool inbox_owns(const char *database, const char *name)
{
    return chxa_has_prefix(name, database) &&
           (chxa_has_prefix(name + strlen(database), INBOX_INFIX "_") ||
            chxa_has_prefix(name + strlen(database), INBOX_INFIX "hash_"));
}

void inbox_put_grant(const char *database, const char *user, struct buf *sql)
{
    char *own = inbox_database(database, user);
    char *grant =
        mem_made(grant_statement(GRANT_INBOX, &(struct grant_names){.user = user, .inbox = own}));
    buf_puts(sql, grant);
    free(grant);
    free(own);
}

/* ---- columns ---- */

void inbox_columns_clear(struct inbox_columns *columns)
{
    mem_free_texts(columns->names, columns->n);
    *columns = (struct inbox_columns){0};
}

bool inbox_columns_have(const struct inbox_columns *columns, const char *name)
{
    for (size_t i = 0; i < columns->n; i++)
        if (strcmp(columns->names[i], name) == 0)
            return true;
    return false;
}

static void columns_add(struct inbox_columns *columns, const char *name)
{
    columns->names = mem_grow(columns->names, columns->n, sizeof *columns->names);
    columns->names[columns->n++] = mem_strdup(name);
}

void inbox_columns_copy(const struct inbox_columns *columns, struct inbox_columns *ret_copy)
{
    *ret_copy = (struct inbox_columns){.is_trial = columns->is_trial};
    for (size_t i = 0; i < columns->n; i++)
        columns_add(ret_copy, columns->names[i]);
}

bool inbox_columns_equal(const struct inbox_columns *a, const struct inbox_columns *b)
{
    bool is_equal = a->n == b->n && a->is_trial == b->is_trial;
    for (size_t i = 0; is_equal && i < a->n; i++)
        is_equal = strcmp(a->names[i], b->names[i]) == 0;
    return is_equal;
}

/* True if one name is the other, or a part of it, as in n.a. */
static bool is_related(const char *a, const char *b)
{
    size_t len = strlen(a) < strlen(b) ? strlen(a) : strlen(b);
    return strncmp(a, b, len) == 0 && strchr(".", a[len]) && strchr(".", b[len]);
}

bool inbox_names_column(const char *text, size_t len, const char *column)
{
    struct insert_lexer lexer = {.text = text, .len = len};
    for (;;) {
        struct token token = insert_lexer_next(&lexer);
        if (token.kind == TOKEN_END || token.kind == TOKEN_ERROR)
            return token.kind == TOKEN_ERROR;
        char *name = token_name(&lexer, &token);
        bool names = name ? is_related(name, column) : token.kind == TOKEN_QUOTED;
        lexer.problem = NULL;
        free(name);
        if (names)
            return true;
    }
}

/* Refuses a column list with expressions if it may include a column that is not ordinary, whose
 * value would be lost. For such a list, we copy all ordinary columns: the inbox computes the
 * defaults of those that the list leaves out. */
static int check_expressions(const struct ch_table *table, const struct inbox_columns *ordinary,
                             const char *list, size_t len, struct error *error)
{
    bool matches =
        inbox_names_column(list, len, "COLUMNS") || inbox_names_column(list, len, "columns");
    structure_foreach (table->structure, column)
        if (error->code == 0 && !inbox_columns_have(ordinary, column->name) &&
            (matches || inbox_names_column(list, len, column->name) ||
             chxa_has_prefix(column->rule, EPHEMERAL)))
            error_set(error, CHXA_E_INVALID_QUERY,
                      "chxad cannot tell whether the list of columns includes %s: list the columns "
                      "by their names, and put a name with a dot into backticks",
                      column->name);
    return error->code;
}

int inbox_columns_of(const struct ch_table *table, const char *insert,
                     const struct insert_head *head, struct inbox_columns *ret_columns,
                     struct error *error)
{
    struct inbox_columns columns = {0};
    bool has_names = insert_head_columns(insert, strlen(insert), head, &columns.names, &columns.n);
    if (columns.n == 0)
        for (size_t i = 0; i < table->n_columns; i++)
            columns_add(&columns, table->columns[i]);
    if (!has_names && check_expressions(table, &columns, insert + head->target_end,
                                        head->source_begin - head->target_end, error)) {
        inbox_columns_clear(&columns);
        return error->code;
    }
    columns.is_widened = !has_names;
    *ret_columns = columns;
    return 0;
}

/* ---- the definition ---- */

/* Returns the length of the text before its TTL. */
static size_t before_ttl(const char *text, const char *end)
{
    const char *ttl = table_text_behind(text, end, "TTL");
    return (size_t)((ttl ? ttl - strlen("TTL") : end) - text);
}

/* A secret is only in the text from ClickHouse's file. */
char *inbox_default_of(const struct ch_table *table, const char *name)
{
    const char *rule = structure_column(table->structure, name).rule;
    const char *list = table->outbox_list ? table->outbox_list : table->column_list;
    char *found = mem_strndup(rule, before_ttl(rule, rule + strlen(rule)));
    if (list == NULL || !table_file_is_needed(found))
        return found;
    char *kind = mem_strndup(rule, strcspn(rule, " "));
    struct buf quoted = {0};
    sql_identifier(&quoted, name);
    const char *end = list + strlen(list), *next;
    for (const char *at = list; at < end && (next = table_text_element(at, end)); at = next + 1) {
        at += strspn(at, " \n");
        const char *behind =
            chxa_has_prefix(at, buf_str(&quoted)) ? table_text_behind(at, next, kind) : NULL;
        if (behind) {
            free(found);
            found = mem_printf("%s %.*s", kind, (int)before_ttl(behind, next), behind);
        }
    }
    buf_clear(&quoted);
    free(kind);
    return found;
}

/* Appends the definitions of the listed columns, and of those that their defaults need. It leaves
 * out the others, because the user can see the inbox's definition. */
static void put_columns(const struct ch_table *table, const struct inbox_columns *listed,
                        struct buf *sql)
{
    struct inbox_columns needed;
    inbox_columns_copy(listed, &needed);
    for (size_t i = 0; i < needed.n; i++) {
        const char *type = structure_column(table->structure, needed.names[i]).type;
        char *rule = inbox_default_of(table, needed.names[i]);
        const char *expression = rule + strcspn(rule, " ");
        bool must_store = i < listed->n && chxa_has_prefix(rule, EPHEMERAL);
        sql_put(sql, "%s%i %s %s%s", i ? ", " : "", needed.names[i], type,
                must_store ? "DEFAULT" : "", must_store ? expression : rule);
        structure_foreach (table->structure, other)
            if (*expression && !inbox_columns_have(&needed, other->name) &&
                inbox_names_column(expression, strlen(expression), other->name))
                columns_add(&needed, other->name);
        free(rule);
    }
    inbox_columns_clear(&needed);
}

void inbox_put_create(const struct ch_table *table, const struct ch_caps *caps,
                      const struct inbox_columns *listed, const struct scratch *inbox,
                      struct buf *sql)
{
    struct buf columns = {0};
    put_columns(table, listed, &columns);
    sql_put(sql, "CREATE TABLE %t (", inbox->database, inbox->name);
    outbox_put_structure(buf_str(&columns), caps, sql);
    struct buf engine = {};
    buf_puts(&engine, caps->lacks_access_control ? "MergeTree ORDER BY tuple()" : SEAL_UNSORTED);
    outbox_put_settings(caps, &engine);
    char *whole =
        table_engine_with_settings(buf_str(&engine), inbox->keeps_ids ? SCRATCH_WINDOW : "", "");
    buf_printf(sql, ") ENGINE = %s", whole);
    free(whole);
    buf_clear(&engine);
    buf_clear(&columns);
}

static bool takes_guard(const struct ch_table *table)
{
    return table->n_disks && !table->old_syntax;
}

bool inbox_put_guard(const struct view_graph *graph, const struct ch_caps *caps,
                     const struct scratch *inbox, struct buf *sql)
{
    bool is_counted = true;
    for (size_t i = 0; i < graph->n_tables; i++)
        is_counted &= strcmp(graph->tables[i].engine, "MergeTree") == 0;
    if (is_counted || !takes_guard(&graph->tables[0]) ||
        !ch_params_find(caps->fill_params.items, caps->fill_params.n, CAPS_FILL_SETTING))
        return false;
    sql_put(sql,
            "ALTER TABLE %t ADD CONSTRAINT IF NOT EXISTS " INBOX_GUARD
            " CHECK getSetting(%q) = " CAPS_FILL_VALUE,
            inbox->database, inbox->name, CAPS_FILL_SETTING);
    return true;
}

/* ---- feeding views ---- */

struct feeding {
    const struct view *view;
    char *inbox; /* its quoted name */
};

static const char *name_inbox(void *arg, const char *database, const char *table)
{
    const struct feeding *feeding = arg;
    bool is_source = strcmp(database, feeding->view->from_database) == 0 &&
                     strcmp(table, feeding->view->from_table) == 0;
    return is_source ? feeding->inbox : nullptr;
}

static const char *no_parameter(void *, const char *)
{
    return nullptr;
}

void inbox_put_fed(const struct view *view, const char *select, const struct scratch *inbox,
                   struct buf *sql)
{
    const struct named_text text = {.text = select,
                                    .len = strlen(select),
                                    .database = view->database,
                                    .parameter = no_parameter};
    struct feeding feeding = {view, sql_text("%t", inbox->database, inbox->name)};
    table_rename(&text, name_inbox, &feeding, sql);
    free(feeding.inbox);
}

/* Returns how often the SELECT reads the view's source, or SIZE_MAX if that is unclear. */
static size_t count_source(const struct view *view, const char *select)
{
    struct buf moved = {};
    size_t n = 0;
    bool is_clear = view_text_move(select, view->from_database, view->from_table, "_", &moved, &n);
    buf_clear(&moved);
    return is_clear ? n : SIZE_MAX;
}

/* True if the view makes the same rows from a source with another name. */
static bool takes_other_name(const struct view *view)
{
    const char *select = view->definition + view->select;
    struct buf fed = {};
    inbox_put_fed(view, select, &(struct scratch){.database = "_", .name = "_"}, &fed);
    bool takes = count_source(view, select) == 1 && count_source(view, buf_str(&fed)) == 0 &&
                 !view_text_has_name(select, "_table") && !view_text_has_name(select, "_database");
    buf_clear(&fed);
    for (size_t i = 0; i < view->reads.n; i++)
        takes &= view->reads.items[i].cluster == nullptr;
    return takes;
}

bool inbox_can_feed(const struct view_graph *graph)
{
    const struct ch_table *table = &graph->tables[0];
    bool can = graph->n_views && takes_guard(table) && !view_graph_reads_from(graph, graph) &&
               !outbox_in(graph);
    /* A view behind another one would have to read a closed table. */
    for (const struct view *view = graph->views; can && view < graph->views + graph->n_views;
         view++)
        can = !view->definer && !view->is_alias &&
              strcmp(view->from_database, table->database) == 0 &&
              strcmp(view->from_table, table->table) == 0 && takes_other_name(view);
    return can;
}

/* ---- taking rows out ---- */

/* Returns RowBinary if a listed column has aggregate states, else Native. Over HTTP, Native has
 * each state in its oldest version. Old servers have no other version, so they get Native. */
const char *inbox_format(const struct ch_table *table, const struct ch_caps *caps,
                         const struct inbox_columns *listed)
{
    bool has_states = false;
    for (size_t i = 0; i < listed->n; i++) {
        const char *type = structure_column(table->structure, listed->names[i]).type;
        for (const char *at = type; (at = strstr(at, "AggregateFunction(")) != NULL; at++)
            has_states = has_states || at == type || at[-1] != 'e'; /* no SimpleAggregateFunction */
    }
    return has_states && caps->converts_native ? "RowBinary" : "Native";
}

static void put_names(const struct inbox_columns *listed, struct buf *sql)
{
    for (size_t i = 0; i < listed->n; i++)
        sql_put(sql, i ? ", %i" : "%i", listed->names[i]);
}

void inbox_put_select(const struct scratch *inbox, const struct inbox_columns *listed,
                      const char *part, const char *format, struct buf *sql)
{
    buf_puts(sql, "SELECT ");
    put_names(listed, sql);
    sql_put(sql, " FROM %t WHERE _part = %q SETTINGS max_threads = 1 FORMAT %s", inbox->database,
            inbox->name, part, format);
}

void inbox_put_insert(const struct ch_table *table, const struct inbox_columns *listed,
                      const char *format, struct buf *sql)
{
    sql_put(sql, "INSERT INTO %t (", table->database, table->table);
    put_names(listed, sql);
    sql_put(sql, ") FORMAT %s", format);
}
