/* SPDX-License-Identifier: Apache-2.0
 *
 * See options.h.
 */
#include "native/options.h"

#include "base/mem.h"
#include "base/record.h"
#include "proto/text.h"
#include "sql/insert_lexer.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define PREFIX "chxa_"

/* ---- settings ---- */

static char **place_of(struct native_options *options, struct wire_text name)
{
    return wire_is(name, "chxa_txn")            ? &options->txn
           : wire_is(name, "chxa_txn_required") ? &options->txn_required
           : wire_is(name, "chxa_write_id")     ? &options->write_id
           : wire_is(name, "chxa_views")        ? &options->views
           : wire_is(name, "chxa_epoch")        ? &options->epoch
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

static int check_values(const struct native_options *options, struct error *error)
{
    uint64_t epoch;
    if (options->txn && !chxa_xid_valid(options->txn))
        return error_set(error, CHXA_E_INVALID_XID, "%s", chxa_error_text(CHXA_E_INVALID_XID));
    if (options->txn_required && !chxa_has_word("1 true True", options->txn_required, strncmp))
        return error_set(error, CHXA_E_INVALID_REQUEST, "chxa_txn_required may only be 1");
    if (options->write_id && !chxa_xid_valid(options->write_id))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "chxa_write_id must be 1-280 characters of A-Z a-z 0-9 . _ : -");
    if (options->views && !chxa_has_word("apply skip", options->views, strncmp))
        return error_set(error, CHXA_E_INVALID_REQUEST, "chxa_views must be apply or skip");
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
    return check_values(ret_options, error);
}

void native_options_clear(struct native_options *options)
{
    free(options->txn);
    free(options->txn_required);
    free(options->write_id);
    free(options->views);
    free(options->epoch);
    buf_clear(&options->settings);
    *options = (struct native_options){0};
}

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

char *native_insert_text(struct wire_text sql)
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
