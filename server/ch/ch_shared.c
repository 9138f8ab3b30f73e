/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_shared.h. The callers are operations, whose own limits bound the lists here.
 */
#include "ch/ch_shared.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

struct caller {
    STAILQ_ENTRY(caller) link;
    ch_answer_cb *done;
    void *arg;
};
STAILQ_HEAD(callers, caller);

/* A SELECT that is running. */
struct query {
    LIST_ENTRY(query) link;
    struct ch_client *client;
    struct ch_shape shape;
    char *sql;
    struct callers served, waiting; /* by this run, and for the next */
};

static LIST_HEAD(, query) running = LIST_HEAD_INITIALIZER(running);

static ch_answer_cb answered;

/* Runs the query for those who wait. */
static void run(struct query *query)
{
    STAILQ_CONCAT(&query->served, &query->waiting);
    ch_select_tables(query->client, query->shape, answered, query, "%s", query->sql);
}

/* Calls back with a copy of the answer, because a callback may change its rows and its error. */
static void give_copy(const struct caller *caller, const struct ch_answer *answer)
{
    struct error error = {0};
    struct ch_answer copy = *answer;
    if (answer->code)
        error_copy(&error, answer->error);
    copy.error = &error;
    copy.rows = answer->rows ? mem_made(json_deep_copy(answer->rows)) : NULL;
    caller->done(caller->arg, &copy);
    json_decref(copy.rows);
    error_clear(&error);
}

/* Gives the answer to all callers of this run, and runs the query again for those who came
 * later. */
static void answered(void *arg, const struct ch_answer *answer)
{
    struct query *query = arg;
    struct callers served = STAILQ_HEAD_INITIALIZER(served);
    STAILQ_CONCAT(&served, &query->served);
    if (answer->code && answer->http_status == 0) /* nobody waits out two time-outs */
        STAILQ_CONCAT(&served, &query->waiting);
    if (STAILQ_EMPTY(&query->waiting)) {
        LIST_REMOVE(query, link);
        free(query->sql);
        free(query);
    } else {
        run(query);
    }
    for (struct caller *caller = STAILQ_FIRST(&served), *next; caller; caller = next) {
        next = STAILQ_NEXT(caller, link);
        if (next)
            give_copy(caller, answer);
        else
            caller->done(caller->arg, answer);
        free(caller);
    }
}

void ch_select_shared(struct ch_client *client, struct ch_shape shape, ch_answer_cb *done,
                      void *arg, const char *format, ...)
{
    struct buf sql = {0};
    va_list args;
    va_start(args, format);
    sql_vput(&sql, format, args);
    va_end(args);
    struct query *query;
    LIST_FOREACH (query, &running, link)
        if (query->client == client && strcmp(query->sql, buf_str(&sql)) == 0)
            break;
    if (query == NULL) {
        query = mem_alloc(sizeof *query);
        *query = (struct query){.client = client, .shape = shape, .sql = buf_take(&sql)};
        STAILQ_INIT(&query->served);
        STAILQ_INIT(&query->waiting);
        LIST_INSERT_HEAD(&running, query, link);
    }
    buf_clear(&sql);
    struct caller *caller = mem_alloc(sizeof *caller);
    *caller = (struct caller){.done = done, .arg = arg};
    STAILQ_INSERT_TAIL(&query->waiting, caller, link);
    if (STAILQ_EMPTY(&query->served))
        run(query);
}
