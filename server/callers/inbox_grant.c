/* SPDX-License-Identifier: Apache-2.0
 *
 * See inbox_grant.h. A server without CHECK GRANT is asked whether a table exists there, which it
 * tells only those who have some grant on it.
 */
#include "callers/inbox_grant.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "sql/sql.h"

#include <stdlib.h>

#define TIMEOUT_MS 10000U

struct check {
    struct ch_client *client;
    const struct access_caller *caller;
    char *database;
    bool is_old;
    inbox_grant_cb *done;
    void *arg;
};

static void ask(struct check *check);

static void answered(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    if (answer->ch_code == CH_SYNTAX_ERROR && !check->is_old) {
        check->is_old = true;
        ask(check);
        return;
    }
    bool is_denied = check->is_old ? answer->ch_code == CH_DATABASE_ACCESS_DENIED ||
                                         answer->ch_code == CH_ACCESS_DENIED
                                   : ch_denies(answer);
    check->done(check->arg, !is_denied);
    free(check->database);
    free(check);
}

static void ask(struct check *check)
{
    struct ch_param account[ACCESS_ACCOUNT_HEADERS];
    struct buf sql = {0};
    sql_put(&sql, check->is_old ? "EXISTS TABLE %i.s_0" : "CHECK GRANT INSERT ON %i.s_0",
            check->database);
    const struct ch_statement statement = {
        .sql = buf_str(&sql),
        .params = check->caller->roles.items,
        .n_params = check->caller->roles.n,
        .account = account,
        .n_account = access_account(check->caller, account),
        .timeout_ms = TIMEOUT_MS,
        .is_patient = true,
    };
    ch_query(check->client, &statement, answered, check);
    buf_clear(&sql);
}

void inbox_grant_check(struct ch_client *client, const struct access_caller *caller,
                       const char *database, inbox_grant_cb *done, void *arg)
{
    struct check *check = mem_alloc(sizeof *check);
    *check = (struct check){client, caller, mem_strdup(database), false, done, arg};
    ask(check);
}
