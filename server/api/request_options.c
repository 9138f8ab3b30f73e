/* SPDX-License-Identifier: Apache-2.0
 *
 * See request_options.h.
 */
#include "api/request_options.h"

#include "api/write_params.h"
#include "sql/own_settings.h"
#include "sql/setting.h"

#include <string.h>
#include <strings.h>

struct reader {
    const struct http_head *head;
    const char *own;
    struct options *options;
    struct error *error; /* the first one */
};

/* Sets one option, and keeps the first error. For /writes, the message names the option without its
 * prefix. */
static void set_option(const struct reader *reader, const struct option_row *row, const char *value)
{
    struct error error = {0};
    /* /writes has always taken any other word for yes. */
    if (reader->own && (row->kind == OPTION_YES ||
                        (row->kind == OPTION_FLAG && strcmp(setting_normal(value), "0") != 0)))
        value = "1";
    if (options_set(reader->options, row, value, &error) && reader->error->code == 0)
        error_set(reader->error, error.code, "%s",
                  error_message(&error) + (reader->own ? strlen(OPTION_PREFIX) : 0));
    error_clear(&error);
}

/* Takes the option's first value, or all of them, which must then agree. */
static void read_option(const struct reader *reader, enum option_id id, bool takes_all)
{
    const struct http_head *head = reader->head;
    const struct option_row *row = &option_rows[id];
    const char *param = reader->own ? row->name : row->setting;
    bool is_in_url = reader->own == NULL || chxa_has_word(reader->own, param, strncmp);
    size_t n = 0;
    for (size_t i = 0; is_in_url && i < head->n_params; i++)
        if (strcmp(head->params[i].name, param) == 0 && (n++ == 0 || takes_all))
            set_option(reader, row, head->params[i].value);
    for (size_t i = 0; i < head->n_headers; i++)
        if (strcasecmp(head->headers[i].name, row->header) == 0 && (n++ == 0 || takes_all))
            set_option(reader, row, head->headers[i].value);
}

/* Refuses the native port's spelling of an option, which would be ignored. */
static int check_query_parameters(const struct http_request *request, struct error *error)
{
    static const char parameter[] = "param_";
    const struct http_head *head = http_request_head(request);
    for (size_t i = 0; i < head->n_params; i++) {
        const char *name = head->params[i].name;
        if (chxa_has_prefix(name, parameter) &&
            chxa_has_prefix(name + strlen(parameter), OPTION_PREFIX))
            return error_set(error, CHXA_E_INVALID_REQUEST,
                             "%.100s works only on the native port: over HTTP, send the option as "
                             "a setting or a header, without param_",
                             name);
    }
    return 0;
}

int request_options_read(const struct http_request *request, const char *own,
                         struct options *options, struct error *error)
{
    const struct reader reader = {http_request_head(request), own, options, error};
    for (enum option_id id = 0; id < OPTION_COUNT; id++)
        read_option(&reader, id, id == OPTION_txn);
    return error->code ? error->code : check_query_parameters(request, error);
}

/* Takes an entry of a SETTINGS clause if it is one of our options. Returns true if so, which
 * removes it from the statement. */
static bool take_setting(void *arg, const struct insert_setting *setting)
{
    const struct reader *reader = arg;
    const struct option_row *row = option_find(setting->name);
    if (row && row->routes)
        error_set(reader->error, CHXA_E_INVALID_REQUEST,
                  "over HTTP, a SETTINGS clause cannot have %s, because chxad needs it before it "
                  "reads the statement: send the header %s",
                  row->setting, row->header);
    else if (row)
        options_set(reader->options, row, setting->value, reader->error);
    /* ClickHouse would refuse that one when we check the caller's grants. */
    return row != NULL || (strcmp(setting->name, INSERT_IMPLICIT) == 0 &&
                           strcmp(setting_normal(setting->value), "1") == 0);
}

int request_options_take_insert(struct http_request *request, const char *own,
                                const char *statement, struct options *options,
                                char **ret_statement, struct error *error)
{
    struct reader reader = {http_request_head(request), own, options, error};
    const struct txn_options beside = options->begin;
    options->begin = (struct txn_options){0};
    *ret_statement =
        own_settings_take(statement, write_params_find, request, take_setting, &reader);
    const char *wrong = txn_options_add(&options->begin, beside);
    if (wrong)
        return error_set(error, CHXA_E_INVALID_REQUEST, "%s", wrong);
    if (options->delete)
        read_option(&reader, OPTION_delete, true);
    if (options->overwrite) {
        read_option(&reader, OPTION_overwrite, true);
        read_option(&reader, OPTION_views, true);
    }
    /* A TRUNCATE is an overwrite without that option. */
    if (error->code || insert_head_removes(statement, strlen(statement)))
        return error->code;
    return options_check_insert(options, error);
}
