/* SPDX-License-Identifier: Apache-2.0
 *
 * See options.h.
 */
#include "native/options.h"

#include "base/mem.h"
#include "proto/text.h"
#include "record/record.h"
#include "record/record_overwrite.h"
#include "sql/insert_lexer.h"
#include "sql/job/temporary.h"
#include "sql/own_settings.h"
#include "sql/setting.h"
#include "sql/txn_statement.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* ---- the INSERT ---- */

/* Skips a word and the string behind it, if they come next. */
static bool skip_clause(struct insert_lexer *lexer, const char *word)
{
    struct insert_lexer ahead = *lexer;
    struct token token = insert_lexer_next(&ahead);
    if (!token_is_word(&ahead, &token, word) || insert_lexer_next(&ahead).kind != TOKEN_STRING)
        return false;
    *lexer = ahead;
    return true;
}

static bool begins_source(const struct insert_lexer *lexer, const struct token *token)
{
    return token_is_word(lexer, token, "FORMAT") || token_is_word(lexer, token, "VALUES") ||
           token_is_word(lexer, token, "SELECT") || token_is_word(lexer, token, "WITH");
}

/* Returns the INSERT without FROM INFILE, and with FORMAT Native if it names no source of rows. The
 * text is malloc'd, or NULL if `sql` has a NUL. */
static char *insert_text(struct wire_text sql)
{
    struct insert_lexer lexer = {.text = sql.data, .len = sql.len};
    struct buf text = {0};
    struct token token;
    size_t done = 0;
    if (memchr(sql.data, '\0', sql.len))
        return NULL;
    do {
        token = insert_lexer_next(&lexer);
        if (token_is_word(&lexer, &token, "FROM") && skip_clause(&lexer, "INFILE")) {
            skip_clause(&lexer, "COMPRESSION");
            buf_append(&text, sql.data + done, token.begin - done);
            done = lexer.pos;
        }
    } while (token.kind != TOKEN_END && token.kind != TOKEN_ERROR &&
             !token_is_char(&lexer, &token, ';') && !begins_source(&lexer, &token));
    bool lacks_source = token.kind == TOKEN_END || (token_is_char(&lexer, &token, ';') &&
                                                    insert_lexer_peek(&lexer).kind == TOKEN_END);
    size_t end = lacks_source && token.kind != TOKEN_END ? token.begin : sql.len;
    wire_put_bytes(&text, (struct wire_text){sql.data + done, end - done});
    buf_puts(&text, lacks_source ? "\nFORMAT Native" : "");
    return buf_take(&text);
}

/* ---- settings ---- */

/* True for a setting that only repeats an earlier SET. After a SET, clickhouse-client sends the
 * setting with every statement. */
static bool is_echo(struct wire_text name)
{
    return wire_is(name, "chxa_begin") || wire_is(name, "chxa_prepare") ||
           wire_is(name, "chxa_commit") || wire_is(name, "chxa_rollback") ||
           wire_is(name, "chxa_audit");
}

/* Returns a copy of the value without quotes or type. Drivers quote a value once or twice, and a
 * SET gives a number its type. Not for a condition, the only value with quotes of its own. */
static char *bare_value(struct wire_text value)
{
    static const char number[] = "UInt64_";
    if (value.len > strlen(number) && memcmp(value.data, number, strlen(number)) == 0)
        value = (struct wire_text){value.data + strlen(number), value.len - strlen(number)};
    while (value.len && (*value.data == '\'' || *value.data == '\\'))
        value = (struct wire_text){value.data + 1, value.len - 1};
    while (value.len && (value.data[value.len - 1] == '\'' || value.data[value.len - 1] == '\\'))
        value.len--;
    return wire_copy(value);
}

static int take_option(struct native_options *options, const struct client_setting *setting,
                       struct error *error)
{
    char *name = wire_copy(setting->name);
    const struct option_row *row = name ? option_find(name) : NULL;
    char *value = row && row->kind == OPTION_CONDITION ? client_setting_value(setting)
                                                       : bare_value(setting->value);
    if (row)
        options_set(&options->own, row, value ? value : "", error);
    else
        error_set(error, CHXA_E_INVALID_REQUEST, "%.100s is not a setting of chxad's native port",
                  name ? name : "a name with a NUL");
    free(name);
    free(value);
    return error->code;
}

static bool is_ours(struct wire_text name)
{
    return name.len >= strlen(OPTION_PREFIX) &&
           strncasecmp(name.data, OPTION_PREFIX, strlen(OPTION_PREFIX)) == 0;
}

static void take_implicit(struct native_options *options, struct wire_text value)
{
    char *text = bare_value(value);
    options->asks_implicit = text && strcmp(setting_normal(text), "1") == 0;
    free(text);
}

struct clause_reader {
    struct native_options *options;
    struct error *error;
};

static bool take_of_clause(void *arg, const struct insert_setting *setting)
{
    const struct clause_reader *reader = arg;
    const struct client_setting entry = {.name = {setting->name, strlen(setting->name)},
                                         .value = {setting->value, strlen(setting->value)}};
    if (is_ours(entry.name) && reader->error->code == 0)
        take_option(reader->options, &entry, reader->error);
    if (wire_is(entry.name, INSERT_IMPLICIT))
        take_implicit(reader->options, entry.value);
    return is_ours(entry.name) || wire_is(entry.name, INSERT_IMPLICIT);
}

/* Returns a dummy value for any query parameter, because the target does not matter yet. */
static const char *any_name(void *arg, const char *name)
{
    (void)arg, (void)name;
    return "any";
}

static int read_insert(struct wire_text sql, struct native_options *options, struct error *error)
{
    struct clause_reader reader = {options, error};
    if (insert_head_kind(sql.data, sql.len, true) == INSERT_KIND_INSERT)
        options->insert = insert_text(sql);
    else if (insert_head_removes(sql.data, sql.len) || temporary_read(sql.data, sql.len, NULL))
        options->insert = wire_copy(sql);
    char *left = options->insert
                     ? own_settings_take(options->insert, any_name, NULL, take_of_clause, &reader)
                     : NULL;
    if (left) {
        free(options->insert);
        options->insert = left;
    }
    return error->code;
}

/* Refuses a SET of one of chxad's options, because only ClickHouse would learn of it. A driver's
 * next INSERT would go without the option, and append where it should overwrite, say. */
static int check_set(struct wire_text sql, struct error *error)
{
    static const char parameter[] = "param_";
    struct insert_lexer lexer = {.text = sql.data, .len = sql.len};
    struct txn_statement statement;
    struct token token = insert_lexer_next(&lexer);
    if (!token_is_word(&lexer, &token, "SET"))
        return 0;
    txn_statement_read(sql.data, sql.len, true, &statement);
    while (!txn_verb_controls(statement.verb) && token.kind != TOKEN_END &&
           token.kind != TOKEN_ERROR) {
        token = insert_lexer_next(&lexer);
        size_t at = token.begin + (token.kind == TOKEN_QUOTED);
        if (token.end - at > strlen(parameter) &&
            memcmp(sql.data + at, parameter, strlen(parameter)) == 0)
            at += strlen(parameter);
        if ((token.kind == TOKEN_WORD || token.kind == TOKEN_QUOTED) &&
            is_ours((struct wire_text){sql.data + at, token.end - at}))
            return error_set(error, CHXA_E_INVALID_REQUEST,
                             "SET does not take chxad's settings. Put them into the INSERT's "
                             "SETTINGS clause, or give them to the client: clickhouse-client takes "
                             "them as --param_chxa_txn_required=1, say");
    }
    return 0;
}

int native_options_read(const struct client_query *query, struct native_options *ret_options,
                        struct error *error)
{
    struct client_setting setting;
    for (struct wire_text list = query->settings; client_setting_next(&list, &setting);) {
        if (wire_is(setting.name, INSERT_IMPLICIT) &&
            insert_head_kind(query->sql.data, query->sql.len, true) == INSERT_KIND_INSERT)
            take_implicit(ret_options, setting.value);
        else if (!is_ours(setting.name))
            wire_put_bytes(&ret_options->settings, setting.bytes);
        else if (!is_echo(setting.name) && take_option(ret_options, &setting, error))
            return error->code;
    }
    for (struct wire_text list = query->parameters; client_setting_next(&list, &setting);)
        if (is_ours(setting.name) && take_option(ret_options, &setting, error))
            return error->code;
    if (read_insert(query->sql, ret_options, error) || check_set(query->sql, error))
        return error->code;
    bool is_insert = ret_options->insert &&
                     insert_head_kind(query->sql.data, query->sql.len, true) == INSERT_KIND_INSERT;
    return is_insert ? options_check_insert(&ret_options->own, error) : 0;
}

void native_options_clear(struct native_options *options)
{
    options_clear(&options->own);
    free(options->insert);
    buf_clear(&options->settings);
    *options = (struct native_options){0};
}
