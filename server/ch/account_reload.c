/* SPDX-License-Identifier: Apache-2.0
 *
 * See account_reload.h.
 */
#include "ch/account_reload.h"

#include "base/log.h"
#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#define TIMEOUT_MS 30000u

struct trial {
    struct config *config;
    struct ch_client *client;
    char *password;
};

static void trial_end(struct trial *trial, const struct error *error)
{
    if (error)
        log_warn("cannot use the new password: still using the old one", "reason=\"%s\"",
                 error_message(error));
    if (trial->password)
        explicit_bzero(trial->password, strlen(trial->password));
    free(trial->password);
    free(trial);
}

static void tried(void *arg, const struct ch_answer *answer)
{
    struct trial *trial = arg;
    if (answer->code == 0) {
        char *old = trial->config->clickhouse_password;
        ch_client_set_password(trial->client, trial->password);
        trial->config->clickhouse_password = trial->password;
        trial->password = old;
        log_info("using the new password", "user=\"%s\"", trial->config->clickhouse_user);
    }
    trial_end(trial, answer->code ? answer->error : NULL);
}

bool account_reload(struct config *config, struct ch_client *client)
{
    if (*config->clickhouse_password_file == '\0')
        return false;
    struct trial *trial = mem_alloc(sizeof *trial);
    *trial = (struct trial){.config = config, .client = client};
    struct error error = {0};
    if (config_read_password(config, &trial->password, &error)) {
        trial_end(trial, &error);
    } else if (strcmp(trial->password, config->clickhouse_password) == 0) {
        trial_end(trial, NULL);
    } else {
        const struct ch_param account[] = {{"X-ClickHouse-User", config->clickhouse_user},
                                           {"X-ClickHouse-Key", trial->password}};
        const struct ch_statement statement = {
            .sql = "SELECT 1", .account = account, .n_account = 2, .timeout_ms = TIMEOUT_MS};
        ch_query(client, &statement, tried, trial);
    }
    error_clear(&error);
    return true;
}
