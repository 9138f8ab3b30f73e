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
#include "sql/own_settings.h"
#include "sql/txn_statement.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define PREFIX "chxa_"
#define YES    "1 true True"
#define NO     "0 false False"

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

/* Returns NULL if the text has a NUL. */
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

static char **place_of(struct native_options *options, struct wire_text name)
{
    return wire_is(name, "chxa_txn")            ? &options->txn
           : wire_is(name, "chxa_txn_required") ? &options->txn_required
           : wire_is(name, "chxa_write_id")     ? &options->write_id
           : wire_is(name, "chxa_views")        ? &options->views
           : wire_is(name, "chxa_epoch")        ? &options->epoch
           : wire_is(name, "chxa_overwrite")    ? &options->overwrite
           : wire_is(name, "chxa_compact")      ? &options->compact
           : wire_is(name, "chxa_copies")       ? &options->copies
           : wire_is(name, "chxa_copies_min")   ? &options->copies_min
                                                : NULL;
}

/* After a SET, clickhouse-client repeats the setting with every statement. */
static bool is_echo(struct wire_text name)
{
    return wire_is(name, "chxa_begin") || wire_is(name, "chxa_prepare") ||
           wire_is(name, "chxa_commit") || wire_is(name, "chxa_rollback");
}

/* Drivers quote a value once or twice, and a SET gives a number its type. No good value has quotes. */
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
    char **place = place_of(options, setting->name), *value = bare_value(setting->value);
    int len = setting->name.len < 100 ? (int)setting->name.len : 100;
    if (place == NULL)
        error_set(error, CHXA_E_INVALID_REQUEST, "%.*s is not a setting of chxad's native port",
                  len, setting->name.data);
    else if (value == NULL || *value == '\0')
        error_set(error, CHXA_E_INVALID_REQUEST, "%.*s is empty", len, setting->name.data);
    else if (*place && strcmp(*place, value) != 0)
        error_set(error, CHXA_E_INVALID_REQUEST, "%.*s has two values", len, setting->name.data);
    else
        mem_replace(place, value);
    free(value);
    return error->code;
}

static bool is_ours(struct wire_text name)
{
    return name.len >= strlen(PREFIX) && strncasecmp(name.data, PREFIX, strlen(PREFIX)) == 0;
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
    return is_ours(entry.name);
}

/* The target does not matter yet. */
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
    char *left = options->insert
                     ? own_settings_take(options->insert, any_name, NULL, take_of_clause, &reader)
                     : NULL;
    if (left) {
        free(options->insert);
        options->insert = left;
    }
    return error->code;
}

/* Only ClickHouse would learn of such a SET. A driver's next INSERT would go without the option, and
 * append where it should overwrite, say. */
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

static bool is_overwrite(const char *value)
{
    char *parsed = overwrite_parse(value);
    bool is_good = parsed != NULL;
    free(parsed);
    return is_good;
}

bool native_options_compact(const struct native_options *options)
{
    return options->compact && chxa_has_word(YES, options->compact, strncmp);
}

struct copies_option native_options_copies(const struct native_options *options)
{
    struct copies_option copies = {0};
    copies_option_read(&copies, options->copies, options->copies_min);
    return copies;
}

enum coord_views native_options_views(const struct native_options *options)
{
    if (options->views == NULL)
        return COORD_VIEWS_UNSAID;
    return strcmp(options->views, "overwrite") == 0 ? COORD_VIEWS_OVERWRITE : COORD_VIEWS_KEEP;
}

static int check_values(const struct native_options *options, struct error *error)
{
    uint64_t epoch;
    const char *wrong =
        copies_option_read(&(struct copies_option){0}, options->copies, options->copies_min);
    if (wrong)
        return error_set(error, CHXA_E_INVALID_REQUEST, "%s", wrong);
    if (options->txn && !chxa_xid_valid(options->txn))
        return error_set(error, CHXA_E_INVALID_XID, "%s", chxa_error_text(CHXA_E_INVALID_XID));
    if (options->txn_required && !chxa_has_word(YES, options->txn_required, strncmp))
        return error_set(error, CHXA_E_INVALID_REQUEST, "chxa_txn_required may only be 1");
    if (options->compact && !chxa_has_word(YES " " NO, options->compact, strncmp))
        return error_set(error, CHXA_E_INVALID_REQUEST, "chxa_compact must be 0 or 1");
    if (options->write_id && !chxa_xid_valid(options->write_id))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "chxa_write_id must be 1-280 characters of A-Z a-z 0-9 . _ : -");
    if (options->views && !chxa_has_word("apply skip overwrite", options->views, strncmp))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "chxa_views must be apply, skip or overwrite");
    if (options->overwrite && !is_overwrite(options->overwrite))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "chxa_overwrite must be all, written, or partition ids as in "
                         "system.parts.partition_id, with commas between them");
    if (options->insert && options->overwrite == NULL &&
        native_options_views(options) == COORD_VIEWS_OVERWRITE)
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "chxa_views = 'overwrite' needs chxa_overwrite on the same INSERT");
    if (options->epoch && !chxa_number(options->epoch, 0, INT64_MAX, &epoch))
        return error_set(error, CHXA_E_INVALID_REQUEST, "chxa_epoch must be a whole number");
    return 0;
}

int native_options_read(const struct client_query *query, struct native_options *ret_options,
                        struct error *error)
{
    struct client_setting setting;
    for (struct wire_text list = query->settings; client_setting_next(&list, &setting);) {
        if (!is_ours(setting.name))
            wire_put_bytes(&ret_options->settings, setting.bytes);
        else if (!is_echo(setting.name) && take_option(ret_options, &setting, error))
            return error->code;
    }
    for (struct wire_text list = query->parameters; client_setting_next(&list, &setting);)
        if (is_ours(setting.name) && take_option(ret_options, &setting, error))
            return error->code;
    if (read_insert(query->sql, ret_options, error) || check_set(query->sql, error))
        return error->code;
    return check_values(ret_options, error);
}

void native_options_clear(struct native_options *options)
{
    free(options->txn);
    free(options->txn_required);
    free(options->write_id);
    free(options->views);
    free(options->epoch);
    free(options->overwrite);
    free(options->compact);
    free(options->copies);
    free(options->copies_min);
    free(options->insert);
    buf_clear(&options->settings);
    *options = (struct native_options){0};
}
