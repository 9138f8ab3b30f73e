/* SPDX-License-Identifier: Apache-2.0
 *
 * See session_answer.h. An answer has texts with a NUL after each: the user with ClickHouse's own
 * transaction; the database; the roles, and an empty text; the temporary tables, and an empty text;
 * those of them that pass their rows on, and an empty text. The settings follow, as in profile_compare.c.
 */
#include "callers/session_answer.h"

#include "base/mem.h"
#include "callers/profile_compare.h"
#include "sql/job/temporary.h"

#include <stdlib.h>
#include <string.h>

#define LIST(array)                                                                                \
    "arrayStringConcat(arrayMap(x -> concat(x, '\\0'), arraySort(" array "))), '\\0', "
#define NAMES      LIST("groupArray(name)")
#define PASSING_ON LIST("groupArrayIf(name, NOT match(engine, '" TEMPORARY_KEEPS_ROWS "'))")
#define TABLES                                                                                     \
    "(SELECT concat(" NAMES PASSING_ON "'') FROM system.tables"                                    \
    " WHERE database = '' AND is_temporary), "

char *session_answer_sql(const char *guard, bool is_old, bool lifts)
{
    static const char old[] = "'as\\0', currentDatabase(), '\\0\\0', " TABLES;
    static const char new[] = "'as ', currentUser(), toString(transactionID()), '\\0', "
                              "currentDatabase(), '\\0', " LIST("currentRoles()") TABLES;
    char *first = mem_printf("%s%s", guard, is_old ? old : new);
    char *sql = profile_sql(first, is_old, lifts ? PROFILE_LIFTS_ALL : PROFILE_LIFTS_NONE);
    free(first);
    return sql;
}

/* Pieces of an answer. */
struct pieces {
    const char *identity, *database, *roles, *tables, *passing;
    struct buf settings; /* borrowed */
};

/* Skips a text, or a list with its empty text. Stops at the end. */
static const char *skip(const char *at, const char *end, bool is_list)
{
    size_t len;
    do {
        len = strlen(at);
        at = at + len < end ? at + len + 1 : end;
    } while (is_list && len);
    return at;
}

static struct pieces pieces_of(const struct buf *answer)
{
    struct pieces pieces = {.identity = buf_str(answer)};
    const char *end = pieces.identity + answer->len;
    pieces.database = skip(pieces.identity, end, false);
    pieces.roles = skip(pieces.database, end, false);
    pieces.tables = skip(pieces.roles, end, true);
    pieces.passing = skip(pieces.tables, end, true);
    pieces.settings.len = (size_t)(end - skip(pieces.passing, end, true));
    if (pieces.settings.len)
        pieces.settings.data = answer->data + (answer->len - pieces.settings.len);
    return pieces;
}

bool session_answer_is_whole(const struct buf *answer)
{
    const struct pieces pieces = pieces_of(answer);
    /* A session may impose a format that puts something before the text, as CSV puts a quote. */
    return strncmp(pieces.identity, "as", strlen("as")) == 0 && profile_is_whole(&pieces.settings);
}

static void read_list(const char *at, char ***ret_texts, size_t *ret_n)
{
    for (; *at; at += strlen(at) + 1) {
        *ret_texts = mem_grow(*ret_texts, *ret_n, sizeof **ret_texts);
        (*ret_texts)[(*ret_n)++] = mem_strdup(at);
    }
}

void session_answer_empty(const struct buf *usual, struct session *ret_session)
{
    *ret_session = (struct session){.database = mem_strdup(pieces_of(usual).database)};
}

void session_answer_compare(const struct buf *answer, const struct buf *usual,
                            struct session *ret_session)
{
    const struct pieces now = pieces_of(answer), before = pieces_of(usual);
    size_t roles_bytes = (size_t)(now.tables - now.roles);
    struct session session = {
        .database = mem_strdup(now.database),
        .sets_roles = roles_bytes != (size_t)(before.tables - before.roles) ||
                      memcmp(now.roles, before.roles, roles_bytes) != 0,
        .is_foreign = strcmp(now.identity, before.identity) != 0,
    };
    read_list(now.roles, &session.roles, &session.n_roles);
    read_list(now.tables, &session.tables, &session.n_tables);
    read_list(now.passing, &session.passing, &session.n_passing);
    profile_changes(&now.settings, &before.settings, &session.settings);
    if (session.sets_roles || session.is_foreign || session.n_tables || session.settings.n ||
        strcmp(now.database, before.database) != 0) {
        struct hash *hash = hash_new();
        hash_update(hash, answer->data, answer->len - now.settings.len);
        for (size_t i = 0; i < session.settings.n; i++) {
            hash_text(hash, session.settings.items[i].name);
            hash_text(hash, session.settings.items[i].value);
        }
        hash_final(hash, session.digest);
    }
    *ret_session = session;
}

void session_clear(struct session *session)
{
    free(session->database);
    ch_params_clear(&session->settings);
    mem_free_texts(session->roles, session->n_roles);
    mem_free_texts(session->tables, session->n_tables);
    mem_free_texts(session->passing, session->n_passing);
    *session = (struct session){0};
}
