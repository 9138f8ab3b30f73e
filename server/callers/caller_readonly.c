/* SPDX-License-Identifier: Apache-2.0
 *
 * See caller_readonly.h.
 */
#include "callers/caller_readonly.h"

#include "base/mem.h"

#include <stdlib.h>

#define TIMEOUT_MS 10000U

struct trial {
    const struct access_caller *caller;
    caller_readonly_cb *done;
    void *arg;
};

static void answered(void *arg, const struct ch_answer *answer)
{
    struct trial *trial = arg;
    bool has_one = answer->code == 0 && answer->body[0] == '1';
    if (answer->code == 0)
        access_remember(trial->caller, has_one ? "readonly 1" : "readonly 2");
    trial->done(trial->arg, has_one ? "1" : "2");
    free(trial);
}

const char *caller_readonly(struct ch_client *client, const struct access_caller *caller,
                            caller_readonly_cb *done, void *arg)
{
    if (caller->login == NULL || access_remembers(caller, "readonly 2"))
        return "2";
    if (access_remembers(caller, "readonly 1"))
        return "1";
    struct ch_param account[ACCESS_ACCOUNT_HEADERS];
    const struct ch_statement statement = {.sql = "SELECT getSetting('readonly') FORMAT TSV",
                                           .account = account,
                                           .n_account = access_account(caller, account),
                                           .timeout_ms = TIMEOUT_MS,
                                           .is_patient = true};
    struct trial *trial = mem_alloc(sizeof *trial);
    *trial = (struct trial){caller, done, arg};
    ch_query(client, &statement, answered, trial);
    return NULL;
}
