/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_settings.h.
 */
#include "op/write/write_settings.h"

#include "base/mem.h"
#include "ch/ch_codes.h"
#include "proto/text.h"
#include "sql/insert_lexer.h"
#include "sql/setting.h"
#include "sql/user_functions.h"

#include <stdlib.h>
#include <string.h>

/* ---- values ---- */

const char *write_setting(const struct write_insert *insert, const struct caller_profile *profile,
                          const char *name)
{
    const char *value = insert_head_setting(insert->head, name);
    if (value == NULL)
        value = ch_params_find(insert->settings, insert->n_settings, name);
    if (value == NULL && profile)
        value = ch_params_find(profile->settings.items, profile->settings.n, name);
    return value;
}

bool write_settings_key(const struct write_insert *insert, const struct access_caller *caller,
                        struct caller_profile_key *ret_key)
{
    *ret_key = (struct caller_profile_key){
        .caller = caller,
        .profile = write_setting(insert, NULL, "profile"),
        .compatibility = write_setting(insert, NULL, "compatibility"),
    };
    return (caller && (!caller->is_node || caller->settings.n)) || ret_key->profile ||
           ret_key->compatibility;
}

int write_settings_check_order(const struct write_insert *insert, bool in_url,
                               const struct caller_profile *profile, struct error *error)
{
    const char *named = write_setting(insert, NULL, "profile");
    if (named == NULL || *named == '\0')
        return 0;
    const struct insert_head *head = insert->head;
    struct ch_params all = {0};
    ch_params_add_all(&all, insert->settings, insert->n_settings);
    for (size_t i = 0; !in_url && i < head->n_settings; i++)
        if (!head->settings[i].is_local)
            ch_params_add(&all, head->settings[i].name, head->settings[i].value);
    for (size_t i = 0; error->code == 0 && ch_params_find(all.items + i, all.n - i, "profile");
         i++) {
        const char *name = all.items[i].name;
        const char *its = ch_params_find(profile->settings.items, profile->settings.n, name);
        if (its && strcmp(its, setting_normal(all.items[i].value)) != 0 &&
            !setting_is_about_resources(name) &&
            !ch_params_find(all.items + i + 1, all.n - i - 1, name))
            error_set(error, CHXA_E_SETTING_REFUSED,
                      "%s comes before the profile %.100s, which changes it to '%.100s': name the "
                      "profile first, or leave the setting out",
                      name, named, its);
    }
    ch_params_clear(&all);
    return error->code;
}

void write_settings_merge(const struct caller_profile *profile, struct ch_params *settings)
{
    struct ch_params all = {0};
    /* Leave out what the client sets: ClickHouse drops a later value that equals the account's. */
    for (size_t i = 0; i < profile->differences.n; i++)
        if (!ch_params_find(settings->items, settings->n, profile->differences.items[i].name))
            ch_params_add_item(&all, profile->differences.items[i]);
    for (size_t i = 0; i < settings->n; i++)
        if (!insert_setting_selects(settings->items[i].name))
            ch_params_add_item(&all, settings->items[i]);
    ch_params_clear(settings);
    *settings = all;
}

void write_settings_order(struct ch_params *params)
{
    for (size_t i = params->n; i-- > 0;)
        if (strcmp(params->items[i].name, INSERT_THREADS) == 0)
            ch_params_remove(params, i);
    ch_params_add(params, INSERT_THREADS, "1");
}

bool write_settings_may_order(const struct ch_caps *caps)
{
    const struct ch_params *allowed = &caps->one_thread_params;
    return ch_params_find(allowed->items, allowed->n, INSERT_THREADS) != NULL;
}

/* ---- functions that tell who runs the INSERT ---- */

/* True if the column is one of the statement's. */
static bool is_listed(const struct write_insert *insert, const char *column)
{
    const struct ch_table *table = &insert->graph->tables[0];
    char **named;
    size_t n;
    bool listed = false;
    if (!insert_head_columns(insert->query, strlen(insert->query), insert->head, &named, &n))
        return false;
    for (size_t i = 0; i < (named ? n : table->n_columns); i++)
        listed = listed || strcmp((named ? named : table->columns)[i], column) == 0;
    mem_free_texts(named, n);
    return listed;
}

/* True if every row has a value for the column, so that its default is never computed. */
static bool is_sent(const struct write_insert *insert, const struct caller_profile *profile,
                    const char *column)
{
    const char *format = insert->head->format;
    return is_listed(insert, column) &&
           (insert->is_share || (format && strcmp(format, "RowBinary") == 0) ||
            setting_is_off(
                write_setting(insert, profile, "input_format_defaults_for_omitted_fields")));
}

bool write_settings_sends(const struct write_insert *insert, const char *column)
{
    return is_sent(insert, NULL, column);
}

/* True for an ALIAS column that no other column's rule uses. An INSERT does not compute it. */
static bool is_idle_alias(const struct ch_table *table, const struct table_column *column)
{
    if (!chxa_has_prefix(column->rule, "ALIAS"))
        return false;
    structure_foreach (table->structure, other)
        if (other != column && strstr(other->rule, column->name))
            return false;
    return true;
}

/* Returns the first column of the graph's table whose rule runs and `reads` something, or NULL. */
static const struct table_column *find_column(const struct write_insert *insert,
                                              const struct caller_profile *profile, size_t at,
                                              bool (*reads)(const char *text))
{
    const struct ch_table *table = &insert->graph->tables[at];
    structure_foreach (table->structure, column)
        if (reads(column->rule) && !is_idle_alias(table, column) &&
            !(at == 0 && is_sent(insert, profile, column->name)))
            return column;
    return nullptr;
}

static int refuse_column(const struct write_insert *insert, size_t at, const char *name,
                         const char *rule, const char *user, struct error *error)
{
    const struct ch_table *table = &insert->graph->tables[at];
    return error_set(error, at ? CHXA_E_TARGET_HAS_VIEWS : CHXA_E_TARGET_UNSUPPORTED,
                     "column %s of %s.%s has %.200s, which would describe chxad's account and not "
                     "user %s. %s",
                     name, table->database, table->table, rule, user,
                     at ? "A materialized view writes there: remove the column's default, or "
                          "write with views=skip"
                     : strncmp(rule, "DEFAULT", strlen("DEFAULT")) == 0
                         ? "Send the column's values, and write with "
                           "input_format_defaults_for_omitted_fields=0"
                         : "Make it a DEFAULT column and send its values, or write as chxad's "
                           "account");
}

static int check_columns(const struct write_insert *insert, const struct caller_profile *profile,
                         size_t at, const char *user, struct error *error)
{
    if (!user_functions_may_be_in(insert->graph->tables[at].schema))
        return 0;
    const struct table_column *column = find_column(insert, profile, at, user_functions_are_in);
    return column ? refuse_column(insert, at, column->name, column->rule, user, error) : 0;
}

/* Refuses a table with a constraint that asks who the user is. ClickHouse prints a table's
 * constraints behind its columns. */
static int check_constraints(const struct write_insert *insert, size_t at, const char *user,
                             struct error *error)
{
    const struct ch_table *table = &insert->graph->tables[at];
    const char *list = table->outbox_list ? table->outbox_list : table->column_list;
    if (list == NULL || !user_functions_may_be_in(list))
        return 0;
    struct insert_lexer lexer = {.text = list, .len = strlen(list)};
    struct token token;
    do
        token = insert_lexer_next(&lexer);
    while (token.kind != TOKEN_END && token.kind != TOKEN_ERROR &&
           !token_is_word(&lexer, &token, "CONSTRAINT"));
    if (!user_functions_are_in(list + token.begin))
        return 0;
    return error_set(
        error, at ? CHXA_E_TARGET_HAS_VIEWS : CHXA_E_TARGET_UNSUPPORTED,
        "a constraint of %s.%s asks who the user is, and would see chxad's account and "
        "not user %s: drop the constraint, or write %s",
        table->database, table->table, user, at ? "with views=skip" : "as chxad's account");
}

/* ---- the check ---- */

int write_settings_check(const struct write_insert *insert, const struct caller_profile *profile,
                         const char *other_user, struct error *error)
{
    const struct view_graph *graph = insert->graph;
    const char *filters = write_setting(insert, profile, "additional_table_filters");
    for (size_t i = 0; i < graph->n_views; i++) {
        const struct view *view = &graph->views[i];
        char *named = mem_printf("%s'", view->from_table);
        bool is_filtered = filters && strstr(filters, named);
        free(named);
        if (is_filtered) /* the view reads a scratch table, with another name */
            return error_set(error, CHXA_E_SETTING_REFUSED,
                             "additional_table_filters names %s.%s, but cannot apply to the rows "
                             "that the view %s.%s gets in a transaction: remove that filter, or "
                             "write with views=skip",
                             view->from_database, view->from_table, view->database, view->name);
        if (other_user && user_functions_are_in(view->definition + view->select))
            return error_set(error, CHXA_E_TARGET_HAS_VIEWS,
                             "the materialized view %s.%s asks who the user is, and would see "
                             "chxad's account and not user %s: let it read a column instead, or "
                             "write with views=skip",
                             view->database, view->name, other_user);
        if (other_user && user_functions_are_in(view->reached))
            return error_set(
                error, CHXA_E_TARGET_HAS_VIEWS,
                "the materialized view %s.%s reads a view or an ALIAS column that asks "
                "who the user is, and would see chxad's account and not user %s: let "
                "it read a stored column instead, or write with views=skip",
                view->database, view->name, other_user);
    }
    for (size_t i = 0; other_user && i < graph->n_tables; i++)
        if (check_columns(insert, profile, i, other_user, error) ||
            check_constraints(insert, i, other_user, error))
            return error->code;
    return 0;
}

/* ---- what the node leaves out ---- */

static bool reads_header(const char *text)
{
    return strstr(text, HEADER_FUNCTION) != NULL;
}

static bool reads_database(const char *text)
{
    return strstr(text, "currentDatabase(") != NULL;
}

int write_settings_check_share(const struct write_insert *insert, struct error *error)
{
    const struct ch_table *table = &insert->graph->tables[0];
    const struct table_column *column = find_column(insert, NULL, 0, reads_database);
    if (column)
        error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                  "column %s of %s.%s calls currentDatabase(), and a shard does not know the "
                  "request's database: give that column the same DEFAULT in the Distributed table, "
                  "or send its values",
                  column->name, table->database, table->table);
    return error->code;
}

int write_settings_check_request(const struct write_insert *insert,
                                 const struct caller_profile *profile,
                                 const struct access_caller *caller, struct error *error)
{
    const struct view_graph *graph = insert->graph;
    if (caller == NULL)
        return 0;
    if (caller->has_filters && graph->n_views)
        return error_set(error, CHXA_E_SETTING_REFUSED,
                         "user %s may not set additional_table_filters or additional_result_filter "
                         "for views in a transaction: chxad would run them with its own account. "
                         "Leave the setting out, or "
                         "write with views=skip",
                         caller->user);
    for (size_t i = 0; i < graph->n_views; i++)
        if (strstr(graph->views[i].definition, HEADER_FUNCTION) ||
            strstr(graph->views[i].reached, HEADER_FUNCTION))
            return error_set(error, CHXA_E_TARGET_HAS_VIEWS,
                             "the materialized view %s.%s reads a header of the request, and would "
                             "see that of chxad's request instead of yours: let it read a column "
                             "instead, or write with views=skip",
                             graph->views[i].database, graph->views[i].name);
    for (size_t i = 0; error->code == 0 && i < graph->n_tables; i++) {
        const struct table_column *column = find_column(insert, profile, i, reads_header);
        if (column)
            error_set(error, i ? CHXA_E_TARGET_HAS_VIEWS : CHXA_E_TARGET_UNSUPPORTED,
                      "column %s of %s.%s reads a header of the request, and would see that of "
                      "chxad's request instead of yours: send the column's values, and write with "
                      "input_format_defaults_for_omitted_fields=0",
                      column->name, graph->tables[i].database, graph->tables[i].table);
    }
    return error->code;
}

bool write_settings_read_query_id(const struct write_insert *insert,
                                  const struct caller_profile *profile)
{
    const struct view_graph *graph = insert->graph;
    bool reads = false;
    for (size_t i = 0; !reads && i < graph->n_views; i++)
        reads = query_id_function_is_in(graph->views[i].definition) ||
                query_id_function_is_in(graph->views[i].reached);
    for (size_t i = 0; !reads && i < graph->n_tables; i++)
        reads = find_column(insert, profile, i, query_id_function_is_in) != nullptr;
    return reads;
}

/* True for an expression that gives a column of this type the same value under all settings. */
static bool is_fixed(const char *expression, const char *type)
{
    struct insert_lexer lexer = {.text = expression, .len = strlen(expression)};
    const struct token first = insert_lexer_next(&lexer);
    if (insert_lexer_next(&lexer).kind != TOKEN_END)
        return strcmp(expression, "now()") == 0 && chxa_has_prefix(type, "DateTime");
    if (first.kind == TOKEN_STRING)
        return chxa_has_word("String LowCardinality(String)", type, strncmp);
    return first.kind == TOKEN_NUMBER && strstr(type, "Date") == NULL;
}

bool write_settings_computes(const struct write_insert *insert)
{
    const struct ch_table *table = &insert->graph->tables[0];
    bool computes =
        table->route || (table->column_list && strstr(table->column_list, "CONSTRAINT "));
    structure_foreach (table->structure, column) {
        const char *rule = column->rule;
        if (!computes &&
            (chxa_has_prefix(rule, "DEFAULT ") || chxa_has_prefix(rule, "MATERIALIZED ")))
            computes = !is_fixed(strchr(rule, ' ') + 1, column->type) &&
                       !is_sent(insert, NULL, column->name);
    }
    return computes;
}

void write_settings_advise(struct error *error, const char *format, ...)
{
    const char *message = error_message(error);
    size_t len = strlen(message);
    va_list args;
    va_start(args, format);
    char *advice = mem_vprintf(format, args);
    va_end(args);
    while (len && message[len - 1] == '\n')
        len--;
    error_set(error, error->code, "%.*s. %s", (int)len, message, advice);
    free(advice);
}

void write_settings_explain(int ch_code, struct error *error)
{
    if (ch_code == CH_UNKNOWN_QUERY_PARAMETER)
        write_settings_advise(error,
                              "In a transaction, give its value in the URL, as param_NAME: "
                              "chxad cannot read what SET param_NAME has put into a session");
    else if (ch_code == CH_TOO_MANY_PARTS && strstr(error_message(error), "Too many partitions"))
        write_settings_advise(
            error, "chxad leaves out the block sizes of a write (min_insert_block_size_…, "
                   "max_insert_block_size), so a block may be larger than in a direct "
                   "INSERT: raise max_partitions_per_insert_block, or split the write");
}
