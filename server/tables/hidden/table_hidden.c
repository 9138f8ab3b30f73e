/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_hidden.h. EXISTS TABLE needs the same grant as a row in system.tables, but fails
 * without it, whether the table exists or not.
 */
#include "tables/hidden/table_hidden.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "sql/sql.h"

#include <stdlib.h>

struct question {
    struct error hidden; /* the error if ClickHouse refuses */
    struct error *missing;
    void (*done)(void *arg);
    void *arg;
};

/* Replaces the "not found" message by the one about the grant, if EXISTS TABLE was denied. */
static void answered(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    if (answer->ch_code == CH_ACCESS_DENIED)
        error_move(question->missing, &question->hidden);
    question->done(question->arg);
    error_clear(&question->hidden);
    free(question);
}

void table_explain_missing(struct ch_client *client, const char *database, const char *table,
                           struct error *missing, void (*done)(void *arg), void *arg)
{
    const char *user = ch_client_user(client);
    struct question *question = mem_alloc(sizeof *question);
    struct buf grant = {0};
    *question = (struct question){.missing = missing, .done = done, .arg = arg};
    error_set(&question->hidden, missing->code,
              "chxad's account %s has no grant on %s.%s, so it cannot see that table. ", user,
              database, table);
    sql_put(&grant, "GRANT SELECT, INSERT, dictGet ON %i.* TO %i", database, user);
    error_advise_grant(&question->hidden, buf_str(&grant));
    buf_clear(&grant);
    ch_run(client, NULL, answered, question, "EXISTS TABLE %t", database, table);
}
