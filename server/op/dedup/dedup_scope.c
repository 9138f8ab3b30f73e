/* SPDX-License-Identifier: Apache-2.0
 *
 * Works out from an INSERT's settings whether ClickHouse would deduplicate it. See dedup.h.
 */
#include "op/dedup/dedup.h"

#include "base/mem.h"
#include "op/txn/coordinator.h"
#include "op/write/write_settings.h"
#include "sql/insert_lexer.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

struct scoping {
    struct dedup_insert insert;
    dedup_scope_cb *done;
    void *arg;
};

/* True if the setting has one of the space-separated values. The INSERT overrides the profile. */
static bool has_value(const struct dedup_insert *insert, const struct caller_profile *profile,
                      const char *name, const char *values)
{
    const char *value = insert->setting(insert->arg, name);
    if (value == NULL)
        value = ch_params_find(profile->deduplication.items, profile->deduplication.n, name);
    return value && chxa_has_word(values, value, strncasecmp);
}

/* True if the lexer has just read a word that joins two queries. EXCEPT also leaves out columns. */
static bool joins_queries(const struct insert_lexer *lexer, const struct token *word)
{
    struct insert_lexer ahead = *lexer;
    if (!token_is_word(lexer, word, "EXCEPT"))
        return token_is_word(lexer, word, "UNION") || token_is_word(lexer, word, "INTERSECT");
    while (token_take_char(&ahead, '('))
        continue;
    return token_take_word(&ahead, "SELECT") || token_take_word(&ahead, "WITH") ||
           token_take_word(&ahead, "FROM") || token_take_word(&ahead, "ALL") ||
           token_take_word(&ahead, "DISTINCT");
}

/* True if the statement's query is a single SELECT with ORDER BY ALL. */
static bool is_sorted(const struct dedup_insert *insert)
{
    struct insert_lexer lexer = {.text = insert->text, .len = strlen(insert->text)};
    bool sorts = false;
    int depth = 0, top = -1; /* the whole query may be in parentheses */
    for (struct token token = insert_lexer_next(&lexer);
         token.kind != TOKEN_END && token.kind != TOKEN_ERROR; token = insert_lexer_next(&lexer)) {
        depth += token_is_char(&lexer, &token, '(') - token_is_char(&lexer, &token, ')');
        if (top < 0 &&
            (token_is_word(&lexer, &token, "SELECT") || token_is_word(&lexer, &token, "WITH")))
            top = depth;
        if (depth <= top && joins_queries(&lexer, &token))
            return false;
        if (depth == top && token_is_word(&lexer, &token, "ORDER"))
            sorts = token_take_word(&lexer, "BY") && token_take_word(&lexer, "ALL");
        if (depth == 0 && insert->head->has_input && token_is_word(&lexer, &token, "FORMAT"))
            break;
    }
    return sorts;
}

/* True if the INSERT has a query, also one that reads its body through input(). */
static bool has_query(const struct dedup_insert *insert)
{
    return insert->head->source == INSERT_SELECT || insert->head->has_input;
}

/* True if the settings let the INSERT's own table deduplicate it. */
static bool deduplicates(const struct dedup_insert *insert, const struct caller_profile *profile)
{
    bool selects = has_query(insert);
    const char *token = insert->setting(insert->arg, INSERT_TOKEN);
    bool has_token = token && *token;
    if (selects && has_value(insert, profile, "deduplicate_insert_select", "disable"))
        return false;
    if (selects && !has_token && !is_sorted(insert) &&
        has_value(insert, profile, "deduplicate_insert_select", "enable_when_possible"))
        return false;
    if (has_value(insert, profile, "deduplicate_insert", "enable disable"))
        return has_value(insert, profile, "deduplicate_insert", "enable");
    /* On servers without deduplicate_insert, insert_deduplicate rules asynchronous INSERTs too. But
     * it compares whole flushes, and a client that does not wait gets its equal INSERTs into
     * one. */
    bool is_queued = !selects && has_value(insert, profile, "async_insert", "1 true");
    if (is_queued && !has_token && has_value(insert, profile, "wait_for_async_insert", "0 false") &&
        !has_value(insert, profile, "async_insert_deduplicate", "1 true"))
        return false;
    bool is_async =
        is_queued && has_value(insert, profile, "deduplicate_insert", "backward_compatible_choice");
    return has_value(insert, profile, is_async ? "async_insert_deduplicate" : "insert_deduplicate",
                     "1 true");
}

static enum dedup_queue queue_of(const struct dedup_insert *insert,
                                 const struct caller_profile *profile)
{
    if (has_query(insert) || !has_value(insert, profile, "async_insert", "1 true") ||
        has_value(insert, profile, "deduplicate_insert", "enable backward_compatible_choice"))
        return DEDUP_UNQUEUED;
    return has_value(insert, profile, "async_insert_deduplicate", "1 true") ? DEDUP_BY_INSERT
                                                                            : DEDUP_BY_FLUSH;
}

static void profile_loaded(void *arg, int code, struct error *error,
                           const struct caller_profile *profile)
{
    struct scoping *scoping = arg;
    const struct dedup_insert *insert = &scoping->insert;
    enum dedup_scope scope = DEDUP_NOWHERE;
    if (code == 0 && deduplicates(insert, profile))
        scope =
            has_value(insert, profile, INSERT_VIEWS_TOO, "1 true") ? DEDUP_VIEWS_TOO : DEDUP_TABLE;
    scoping->done(scoping->arg, code, error, scope,
                  code ? DEDUP_UNQUEUED : queue_of(insert, profile));
    free(scoping);
}

void dedup_find_scope(struct coord *coord, const struct dedup_insert *insert, dedup_scope_cb *done,
                      void *arg)
{
    const struct write_insert write = {
        .head = insert->head, .settings = insert->settings, .n_settings = insert->n_settings};
    struct caller_profile_key key;
    struct scoping *scoping = mem_alloc(sizeof *scoping);
    *scoping = (struct scoping){*insert, done, arg};
    write_settings_key(&write, insert->caller, &key);
    const struct caller_profile *profile =
        caller_profile_get(coord->profiles, &key, profile_loaded, scoping);
    if (profile)
        profile_loaded(scoping, 0, NULL, profile);
}
