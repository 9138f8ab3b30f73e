/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_ask.h.
 */
#include "ch/ch_ask.h"

#include "base/mem.h"
#include "ch/ch_codes.h"
#include "sql/sql.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* With 150 tables, and five clients constantly creating and dropping more, two queries in three
 * failed. */
#define TRIES_MAX 30u

struct ask {
    struct ch_client *client;
    struct ch_statement statement; /* its sql is owned */
    size_t tries;
    ch_answer_cb *done;
    void *arg;
};

bool ch_refusal_passes(int ch_code)
{
    return ch_code_is(ch_code, CH_KIND_TRANSIENT);
}

bool ch_lacks_keeper(int ch_code)
{
    return ch_code_is(ch_code, CH_KIND_KEEPER);
}

bool ch_is_overloaded(int ch_code, const char *message)
{
    if (ch_code == CH_MEMORY_LIMIT_EXCEEDED) /* of the server or the user, not of this query */
        return !strstr(message, "(for query)") && !strstr(message, "Query memory limit");
    return ch_code_is(ch_code, CH_KIND_OVERLOADED);
}

bool ch_may_repeat(int ch_code, const char *message, bool reads)
{
    return ch_is_overloaded(ch_code, message) && !(reads && ch_code == CH_QUERY_WAS_CANCELLED);
}

/* X-ClickHouse-Summary: {"read_rows":"2",…,"written_rows":"2",…} */
bool ch_answer_count(const struct ch_answer *answer, const char *name, uint64_t *ret_count)
{
    char *key = mem_printf("\"%s\":\"", name);
    const char *at = strstr(answer->summary, key);
    if (at)
        *ret_count = strtoull(at + strlen(key), NULL, 10);
    free(key);
    return at != NULL;
}

/* A caller's profile may end the line with CRLF, or add the extremes. */
static bool says(const struct ch_answer *answer, char digit)
{
    const char *body = answer->body;
    return answer->code == 0 && body[0] == digit && (body[1] == '\n' || body[1] == '\r');
}

bool ch_grants(const struct ch_answer *answer)
{
    return says(answer, '1');
}

bool ch_denies(const struct ch_answer *answer)
{
    return says(answer, '0');
}

static void ask_send(struct ask *ask);

static void answered(void *arg, const struct ch_answer *answer)
{
    struct ask *ask = arg;
    struct ch_answer last = *answer;
    bool again = answer->code && ch_code_is(answer->ch_code, CH_KIND_DROPPED);
    if (again && ask->tries < TRIES_MAX) {
        ask_send(ask);
        return;
    }
    if (again || (answer->code && ch_refusal_passes(answer->ch_code))) {
        last.code =
            error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                      "ClickHouse cannot list its tables now: %s", error_message(answer->error));
    } else if (answer->code == CHXA_E_CLICKHOUSE_UNKNOWN) {
        last.code = answer->error->code = CHXA_E_CLICKHOUSE_UNAVAILABLE;
    }
    ask->done(ask->arg, &last);
    mem_free_text(ask->statement.sql);
    free(ask);
}

static void ask_send(struct ask *ask)
{
    ask->tries++;
    ch_query(ask->client, &ask->statement, answered, ask);
}

void ch_query_tables(struct ch_client *client, const struct ch_statement *statement,
                     ch_answer_cb *done, void *arg)
{
    assert(statement->query_id == NULL && statement->n_params == 0 && statement->n_account == 0);
    struct ask *ask = mem_alloc(sizeof *ask);
    *ask = (struct ask){.client = client, .statement = *statement, .done = done, .arg = arg};
    ask->statement.sql = mem_strdup(statement->sql);
    ask_send(ask);
}

struct ch_request *ch_select(struct ch_client *client, struct ch_shape shape, ch_answer_cb *done,
                             void *arg, const char *format, ...)
{
    struct buf sql = {0};
    va_list args;
    va_start(args, format);
    sql_vput(&sql, format, args);
    va_end(args);
    const struct ch_statement statement = {.sql = buf_str(&sql), .shape = shape};
    struct ch_request *request = ch_query(client, &statement, done, arg);
    buf_clear(&sql);
    return request;
}

void ch_select_tables(struct ch_client *client, struct ch_shape shape, ch_answer_cb *done,
                      void *arg, const char *format, ...)
{
    struct buf sql = {0};
    va_list args;
    va_start(args, format);
    sql_vput(&sql, format, args);
    va_end(args);
    const struct ch_statement statement = {.sql = buf_str(&sql), .shape = shape};
    ch_query_tables(client, &statement, done, arg);
    buf_clear(&sql);
}

struct ch_request *ch_run(struct ch_client *client, const struct ch_params *settings,
                          ch_answer_cb *done, void *arg, const char *format, ...)
{
    struct buf sql = {0};
    va_list args;
    va_start(args, format);
    sql_vput(&sql, format, args);
    va_end(args);
    const struct ch_statement statement = {.sql = buf_str(&sql),
                                           .params = settings ? settings->items : NULL,
                                           .n_params = settings ? settings->n : 0};
    struct ch_request *request = ch_query(client, &statement, done, arg);
    buf_clear(&sql);
    return request;
}
