/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_ask.h.
 */
#include "ch/ch_ask.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#define CH_MEMORY_LIMIT_EXCEEDED 241
#define CH_QUERY_WAS_CANCELLED   394

/* With 150 tables, and five clients constantly creating and dropping more, two queries in three
 * failed. */
#define TRIES_MAX 30u

struct ask {
    struct ch_client *client;
    char *sql;
    uint64_t timeout_ms;
    size_t tries;
    ch_answer_cb *done;
    void *arg;
};

static bool has_code(const int *codes, size_t n_codes, int code)
{
    for (size_t i = 0; i < n_codes; i++)
        if (codes[i] == code)
            return true;
    return false;
}

bool ch_refusal_passes(int ch_code)
{
    /* Timeout, memory, too many queries, sockets (2), memory limit, disk space, cancelled, no
     * thread, lock timeout, processor overloaded. */
    static const int codes[] = {159, 173, 202, 209, 210, 241, 243, 394, 439, 473, 745};
    return has_code(codes, sizeof codes / sizeof codes[0], ch_code);
}

bool ch_lacks_keeper(int ch_code)
{
    /* NO_ZOOKEEPER, TABLE_IS_READ_ONLY, UNEXPECTED_ZOOKEEPER_ERROR, UNKNOWN_STATUS_OF_INSERT,
     * KEEPER_EXCEPTION. */
    static const int codes[] = {225, 242, 244, 319, 999};
    return has_code(codes, sizeof codes / sizeof codes[0], ch_code);
}

bool ch_is_overloaded(int ch_code, const char *message)
{
    /* Memory, quota, too many queries, disk space, cancelled (as by a shutdown), no thread, lock
     * timeout, processor overloaded. */
    static const int codes[] = {173, 201, 202, 243, 394, 439, 473, 745};
    if (ch_code == CH_MEMORY_LIMIT_EXCEEDED) /* of the server or the user, not of this query */
        return !strstr(message, "(for query)") && !strstr(message, "Query memory limit");
    return has_code(codes, sizeof codes / sizeof codes[0], ch_code);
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

static bool stumbled(int ch_code)
{
    /* No such table, no such database, definition file missing (3), table being dropped. */
    static const int codes[] = {60, 81, 76, 107, 1000, 218};
    return has_code(codes, sizeof codes / sizeof codes[0], ch_code);
}

static void ask_send(struct ask *ask);

static void answered(void *arg, const struct ch_answer *answer)
{
    struct ask *ask = arg;
    struct ch_answer last = *answer;
    bool again = answer->code && stumbled(answer->ch_code);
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
    free(ask->sql);
    free(ask);
}

static void ask_send(struct ask *ask)
{
    struct ch_statement statement = {.sql = ask->sql, .timeout_ms = ask->timeout_ms};
    ask->tries++;
    ch_query(ask->client, &statement, answered, ask);
}

void ch_ask_tables(struct ch_client *client, const char *sql, uint64_t timeout_ms,
                   ch_answer_cb *done, void *arg)
{
    struct ask *ask = mem_alloc(sizeof *ask);
    *ask = (struct ask){.client = client,
                        .sql = mem_strdup(sql),
                        .timeout_ms = timeout_ms,
                        .done = done,
                        .arg = arg};
    ask_send(ask);
}
