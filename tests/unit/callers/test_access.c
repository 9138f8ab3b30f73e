/* SPDX-License-Identifier: Apache-2.0
 *
 * Questions about callers that end with the client. What ClickHouse answers is in tests/e2e/api/test_access.py.
 */
#include "base/config.h"
#include "callers/access.h"
#include "lib/loop.h"
#include "lib/suite.h"
#include "tables/table.h"

#include <stdio.h>

#define CALLERS 20 /* more than are asked about at once */

static uv_loop_t loop;
static const struct ch_caps caps;
static struct access *guard; /* is never freed */
static int n_refused;
static bool closed;

static void answered(void *arg, int code, struct error *error)
{
    (void)arg, (void)error;
    ck_assert_int_eq(code, CHXA_E_NOT_READY);
    n_refused++;
}

static void set_closed(void *arg)
{
    (void)arg;
    closed = true;
}

/* While ClickHouse does not answer, the node's own account is let in; but not when nothing is left that it could ask for. */
START_TEST(closed_while_asked)
{
    uv_loop_init(&loop);
    struct ch_client_config ch = {.url = "http://127.0.0.1:9",
                                  .connections_max = 1,
                                  .queue_max = 10,
                                  .answer_bytes_max = 65536};
    struct config config = {.listen = "0.0.0.0:8124",
                            .clickhouse_user = "u",
                            .clickhouse_password = "p",
                            .database = "chxa"};
    struct ch_client *client;
    struct error error = {0};
    ck_assert_int_eq(ch_client_new(&loop, &ch, &client, &error), 0);
    access_new(client, &config, &caps, &guard);
    for (int i = 0; i < CALLERS; i++) {
        char address[32];
        snprintf(address, sizeof address, "10.0.0.%d", i);
        struct access_credentials from = {"u", "p", address, NULL};
        struct access_caller *caller;
        ck_assert_int_eq(access_caller_new(guard, &from, &caller, &error), 0);
        ck_assert(!access_enter(caller, answered, NULL));
        access_release(caller);
    }
    ch_client_close(client, set_closed, NULL);
    while (!closed)
        loop_turn(&loop);
    ck_assert_int_eq(n_refused, CALLERS);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {closed_while_asked, 1});
}
