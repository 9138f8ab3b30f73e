/* SPDX-License-Identifier: Apache-2.0
 *
 * See named_query.h.
 */
#include "callers/named_query.h"

#include "ch/ch_codes.h"
#include "ch/ch_exception.h"
#include "proto/text.h"
#include "sql/insert_lexer.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* The newest comes first. The limit of connections bounds it. */
static LIST_HEAD(, named_query) running;

static struct named_query *find_running(const char *id, size_t len)
{
    struct named_query *query;
    LIST_FOREACH (query, &running, link)
        if (strlen(query->id) == len && memcmp(query->id, id, len) == 0)
            break;
    return query;
}

/* Returns an error that reads like one of ClickHouse's exceptions. */
static struct error exception_of(int number, const char *name, const char *message)
{
    return (struct error){.code = CHXA_E_CLICKHOUSE_REJECTED,
                          .message = ch_exception_new(number, name, message).text};
}

/* Fails the INSERT with QUERY_WAS_CANCELLED. Returns false if it is too late. */
static bool stop(const struct named_query *query)
{
    struct error why = exception_of(CH_QUERY_WAS_CANCELLED, "QUERY_WAS_CANCELLED",
                                    "the INSERT was cancelled by its query id");
    bool is_stopped = query->stop(query->arg, &why);
    error_clear(&why);
    return is_stopped;
}

int named_query_start(struct named_query *query, struct error *error)
{
    if (query->id == NULL || *query->id == '\0')
        return 0;
    const struct named_query *other = find_running(query->id, strlen(query->id));
    bool replaces = query->replaces && !chxa_has_word("0 false", query->replaces, strncasecmp);
    /* The rules of write ids apply. */
    if (other &&
        (query->may_share || (query->xid && other->xid && strcmp(query->xid, other->xid) == 0)))
        return 0;
    if (other && !(replaces && access_is_same(query->caller, other->caller) && stop(other))) {
        struct error refusal = exception_of(CH_QUERY_WITH_SAME_ID_IS_ALREADY_RUNNING,
                                            "QUERY_WITH_SAME_ID_IS_ALREADY_RUNNING",
                                            "an INSERT with this query id is already running");
        error_move(error, &refusal);
        return error->code;
    }
    /* A statement is stopped by its id. That must hit neither its successor nor one of the node's. */
    query->lends_id = other == NULL && !chxa_has_prefix(query->id, "chxa:");
    query->is_running = true;
    query->caller->query = query;
    LIST_INSERT_HEAD(&running, query, link);
    return 0;
}

void named_query_end(struct named_query *query)
{
    if (!query->is_running)
        return;
    LIST_REMOVE(query, link);
    query->caller->query = NULL;
    query->is_running = false;
}

/* ---- KILL QUERY WHERE query_id = '…' [SYNC | ASYNC] [FORMAT x] [;] ---- */

/* Consumes the next token if it is this keyword or character, and returns whether it was. */
static bool take(struct insert_lexer *lexer, const char *text)
{
    const struct token token = insert_lexer_peek(lexer);
    bool is_there =
        text[1] ? token_is_word(lexer, &token, text) : token_is_char(lexer, &token, *text);
    if (is_there)
        insert_lexer_next(lexer);
    return is_there;
}

/* Returns the running INSERT that a KILL QUERY of the form above names, or NULL. */
static const struct named_query *find_kill_target(const char *statement, size_t len)
{
    struct insert_lexer lexer = {.text = statement, .len = len};
    if (!(take(&lexer, "KILL") && take(&lexer, "QUERY") && take(&lexer, "WHERE") &&
          take(&lexer, "query_id") && take(&lexer, "=")))
        return NULL;
    const struct token id = insert_lexer_next(&lexer);
    if (!take(&lexer, "SYNC"))
        take(&lexer, "ASYNC");
    if (take(&lexer, "FORMAT"))
        insert_lexer_next(&lexer);
    take(&lexer, ";");
    if (id.kind != TOKEN_STRING || statement[id.begin] != '\'' ||
        insert_lexer_next(&lexer).kind != TOKEN_END)
        return NULL;
    return find_running(statement + id.begin + 1, id.end - id.begin - 2);
}

bool named_query_kill(const struct access_caller *caller, const char *statement, size_t len)
{
    const struct named_query *query = find_kill_target(statement, len);
    return query && !(query->lends_id && query->has_own_login) &&
           access_is_same(caller, query->caller) && stop(query);
}
