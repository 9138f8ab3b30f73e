/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_profile.h. We send `SELECT 1` with all settings. ClickHouse names the first one that it
 * refuses, and we try again without that one.
 */
#include "ch/ch_profile.h"

#include "base/mem.h"
#include "ch/ch_codes.h"
#include "sql/table_text.h"

#include <stdlib.h>
#include <string.h>

struct trial {
    struct ch_client *client;
    struct ch_params *params;
    size_t n_needed;
    ch_profile_cb *done;
    void *arg;
    /* ClickHouse has refused a setting by another of its names. So we send only the first so many,
     * and one more each time. 0: all. */
    size_t n_sent;
};

/* Returns the index of the setting that the message names first, or their number. */
static size_t first_named(const struct trial *trial, const char *message)
{
    while (*message) {
        size_t len = 0;
        while (table_text_is_word(message[len]))
            len++;
        for (size_t i = 0; i < trial->params->n; i++)
            if (strlen(trial->params->items[i].name) == len &&
                strncmp(trial->params->items[i].name, message, len) == 0)
                return i;
        message += len ? len : 1;
    }
    return trial->params->n;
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
    if (forbidden && i == trial->params->n && trial->n_sent)
        i = trial->n_sent - 1;
    bool searches = trial->n_sent ? code == 0 : forbidden && i == trial->params->n;
    if (searches && trial->n_sent < trial->params->n) {
        trial->n_sent++;
        trial_send(trial);
        return;
    }
    trial->n_sent = 0;
    if (forbidden && i < trial->n_needed) {
        code = error_set(answer->error, CHXA_E_SETTING_REFUSED,
                         "chxad's account needs a profile of its own in ClickHouse: the present "
                         "one forbids %s = '%s'. %s",
                         trial->params->items[i].name, trial->params->items[i].value,
                         error_message(answer->error));
    } else if (i < trial->params->n) {
        ch_params_remove(trial->params, i);
        trial->n_needed -= i < trial->n_needed;
        trial_send(trial);
        return;
    }
    trial->done(trial->arg, code, answer->error);
    free(trial);
}

static void trial_send(struct trial *trial)
{
    const struct ch_statement statement = {.sql = "SELECT 1",
                                           .params = trial->params->items,
                                           .n_params =
                                               trial->n_sent ? trial->n_sent : trial->params->n};
    ch_query(trial->client, &statement, tried, trial);
}

void ch_profile_try(struct ch_client *client, struct ch_params *params, size_t n_needed,
                    ch_profile_cb *done, void *arg)
{
    struct trial *trial = mem_alloc(sizeof *trial);
    *trial = (struct trial){client, params, n_needed, done, arg, 0};
    trial_send(trial);
}
