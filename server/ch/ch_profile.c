/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_profile.h. We send `SELECT 1` with all settings. ClickHouse names the first one that it
 * refuses, and we try again without that one.
 */
#include "ch/ch_profile.h"

#include "base/mem.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

enum {
    CH_UNKNOWN_SETTING = 115,
    CH_READONLY = 164,
    CH_SETTING_CONSTRAINT_VIOLATION = 452,
    CH_READONLY_SETTING = 472,
};

static const struct ch_param overrides[] = {
    /* The first N_SHARED also apply to a client's INSERT and its views, whose rows they could drop
     * without an error. */
    {"read_overflow_mode", "throw"},
    {"timeout_overflow_mode", "throw"},
    {"result_overflow_mode", "throw"},
    {"group_by_overflow_mode", "throw"},
    {"sort_overflow_mode", "throw"},
    {"distinct_overflow_mode", "throw"},
    {"set_overflow_mode", "throw"},
    {"join_overflow_mode", "throw"},
    {"limit", "0"},
    {"offset", "0"},
    {"additional_result_filter", ""},
    /* An answer must be fresh, and in the expected form. */
    {"use_query_cache", "0"},
    {"extremes", "0"},
    {"empty_result_for_aggregation_by_empty_set", "0"},
    {"aggregate_functions_null_for_empty", "0"},
    {"prefer_column_name_to_alias", "0"},
    {"output_format_tsv_crlf_end_of_line", "0"},
    /* The last N_OPTIONAL. If a constraint keeps one of these, a statement fails visibly, or
     * takes longer. */
    {"max_rows_to_read", "0"},
    {"max_bytes_to_read", "0"},
    {"max_result_rows", "0"},
    {"max_result_bytes", "0"},
    {"show_table_uuid_in_table_create_query_if_not_nil", "0"},
    {"output_format_parallel_formatting", "0"},
};

#define N_OVERRIDES (sizeof overrides / sizeof overrides[0])
#define N_SHARED    11u
#define N_OPTIONAL  6u

/* ---- trying settings ---- */

struct trial {
    struct ch_client *client;
    struct ch_param *params;
    size_t *n_params;
    size_t n_needed;
    uint64_t timeout_ms;
    ch_profile_cb *done;
    void *arg;
    /* ClickHouse has refused a setting by another of its names. So we send only the first so many,
     * and one more each time. 0: all. */
    size_t n_sent;
};

static bool is_word(char c)
{
    return isalnum((unsigned char)c) || c == '_';
}

/* Returns the index of the setting that the message names first, or their number. */
static size_t first_named(const struct trial *trial, const char *message)
{
    while (*message) {
        size_t len = 0;
        while (is_word(message[len]))
            len++;
        for (size_t i = 0; i < *trial->n_params; i++)
            if (strlen(trial->params[i].name) == len &&
                strncmp(trial->params[i].name, message, len) == 0)
                return i;
        message += len ? len : 1;
    }
    return *trial->n_params;
}

static void remove_setting(struct trial *trial, size_t i)
{
    mem_free_text(trial->params[i].name);
    mem_free_text(trial->params[i].value);
    (*trial->n_params)--;
    memmove(&trial->params[i], &trial->params[i + 1],
            (*trial->n_params - i) * sizeof *trial->params);
    trial->n_needed -= i < trial->n_needed;
}

static void trial_send(struct trial *trial);

static void tried(void *arg, const struct ch_answer *answer)
{
    struct trial *trial = arg;
    int code = answer->code;
    bool unknown = answer->ch_code == CH_UNKNOWN_SETTING;
    bool forbidden = answer->ch_code == CH_SETTING_CONSTRAINT_VIOLATION ||
                     answer->ch_code == CH_READONLY || answer->ch_code == CH_READONLY_SETTING;
    size_t i = unknown || forbidden ? first_named(trial, error_message(answer->error)) : SIZE_MAX;
    if (forbidden && i == *trial->n_params && trial->n_sent)
        i = trial->n_sent - 1;
    bool searches = trial->n_sent ? code == 0 : forbidden && i == *trial->n_params;
    if (searches && trial->n_sent < *trial->n_params) {
        trial->n_sent++;
        trial_send(trial);
        return;
    }
    trial->n_sent = 0;
    if (forbidden && i < trial->n_needed) {
        code =
            error_set(answer->error, CHXA_E_SETTING_REFUSED,
                      "chxad's account needs a profile of its own in ClickHouse: the present "
                      "one forbids %s = '%s'. %s",
                      trial->params[i].name, trial->params[i].value, error_message(answer->error));
    } else if (i < *trial->n_params) {
        remove_setting(trial, i);
        trial_send(trial);
        return;
    }
    trial->done(trial->arg, code, answer->error);
    free(trial);
}

static void trial_send(struct trial *trial)
{
    const struct ch_statement statement = {.sql = "SELECT 1",
                                           .params = trial->params,
                                           .n_params =
                                               trial->n_sent ? trial->n_sent : *trial->n_params,
                                           .timeout_ms = trial->timeout_ms};
    ch_query(trial->client, &statement, tried, trial);
}

void ch_profile_try(struct ch_client *client, struct ch_param *params, size_t *n_params,
                    size_t n_needed, uint64_t timeout_ms, ch_profile_cb *done, void *arg)
{
    struct trial *trial = mem_alloc(sizeof *trial);
    *trial = (struct trial){client, params, NULL, n_needed, timeout_ms, done, arg, 0};
    trial->n_params = n_params;
    trial_send(trial);
}

/* ---- the overrides ---- */

struct overriding {
    struct ch_client *client;
    struct ch_param *params;
    size_t n_params;
    ch_profile_cb *done;
    void *arg;
};

static void overrides_tried(void *arg, int code, struct error *error)
{
    struct overriding *overriding = arg;
    size_t n_shared = 0;
    for (size_t i = 0; i < N_SHARED && n_shared < overriding->n_params; i++)
        n_shared += strcmp(overriding->params[n_shared].name, overrides[i].name) == 0;
    if (code == 0)
        ch_client_override(overriding->client, overriding->params, overriding->n_params, n_shared);
    overriding->done(overriding->arg, code, error);
    ch_params_free(overriding->params, overriding->n_params);
    free(overriding);
}

void ch_profile_override(struct ch_client *client, uint64_t timeout_ms, ch_profile_cb *done,
                         void *arg)
{
    struct overriding *overriding = mem_alloc(sizeof *overriding);
    *overriding =
        (struct overriding){client, ch_params_copy(overrides, N_OVERRIDES), N_OVERRIDES, done, arg};
    ch_client_override(client, NULL, 0, 0); /* from an earlier probe, maybe of another version */
    ch_profile_try(client, overriding->params, &overriding->n_params, N_OVERRIDES - N_OPTIONAL,
                   timeout_ms, overrides_tried, overriding);
}
