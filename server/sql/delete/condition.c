/* SPDX-License-Identifier: Apache-2.0
 *
 * See condition.h.
 */
#include "sql/delete/condition.h"

#include "base/mem.h"
#include "proto/text.h"
#include "sql/select_text.h"
#include "sql/sql.h"
#include "sql/walk.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define KEPT_FORMAT    "RowBinaryWithNamesAndTypes"
#define KEPT_HEAD      "SELECT untuple(chxa_keys) FROM format(" KEPT_FORMAT ", unhex('"
#define KEPT_TAIL      "')) ARRAY JOIN chxa_keys"
#define PARTITION_HEAD "_partition_id = '"
#define PARTITION_TAIL "' AND ("
#define ERASE_MARK     " /* 2: erase */"
/* A value in ClickHouse's memory is at most so many times larger than in hex. */
#define MEMORY_FACTOR      4U
#define ABRIDGED_BYTES_MAX 300U

/* These functions take the name of a table, and yet may count as deterministic. */
#define READERS                                                                                    \
    "joinget joingetornull in notin globalin globalnotin nullin notnullin globalnullin "           \
    "globalnotnullin hascolumnintable"

static bool is_last(const struct token *token)
{
    return token->kind == TOKEN_END || token->kind == TOKEN_ERROR;
}

/* Returns 1 for an opening parenthesis, -1 for a closing one, and else 0. */
static int nesting_of(const struct insert_lexer *lexer, const struct token *token)
{
    return token_is_char(lexer, token, '(') - token_is_char(lexer, token, ')');
}

/* ---- the client's text ---- */

int condition_check(const char *text, struct error *error)
{
    struct insert_lexer lexer = select_lexer(text);
    struct token token = insert_lexer_next(&lexer);
    const char *problem = token.kind == TOKEN_END ? "no expression" : NULL;
    long depth = 0;
    for (; depth >= 0 && !is_last(&token); token = insert_lexer_next(&lexer)) {
        depth += nesting_of(&lexer, &token);
        if (token_is_char(&lexer, &token, ';'))
            problem = "a semicolon";
    }
    if (lexer.problem || depth)
        problem = lexer.problem ? lexer.problem : "parentheses that do not match";
    if (problem == NULL)
        return 0;
    return error_set(error, CHXA_E_INVALID_QUERY,
                     "the condition of the DELETE has %s: write one expression, as behind WHERE",
                     problem);
}

bool condition_has_clauses(const char *text)
{
    struct insert_lexer lexer = select_lexer(text);
    struct token first = insert_lexer_next(&lexer);
    struct token second = insert_lexer_next(&lexer);
    return (token_is_word(&lexer, &first, "ON") && token_is_word(&lexer, &second, "CLUSTER")) ||
           (token_is_word(&lexer, &first, "IN") && token_is_word(&lexer, &second, "PARTITION"));
}

const char *condition_asks_server(const char *text)
{
    static const char *const names[] = {"getMacro", "shardNum",      "shardCount",  "hostName",
                                        "FQDN",     "fullHostName",  "displayName", "serverUUID",
                                        "tcpPort",  "getServerPort", "merge",       "loop"};
    for (struct walk walk = walk_of(text); walk_next(&walk);)
        for (size_t i = 0; walk_is_at(&walk, "(") && i < sizeof names / sizeof *names; i++)
            if (walk_is_behind(&walk, names[i]))
                return names[i];
    return NULL;
}

bool condition_find_subquery(const char *text, size_t *ret_begin, size_t *ret_end)
{
    struct insert_lexer lexer = select_lexer(text);
    struct token before = {0};
    struct token token = insert_lexer_next(&lexer);
    while (!token_is_char(&lexer, &before, '(') ||
           !(token_is_word(&lexer, &token, "SELECT") || token_is_word(&lexer, &token, "WITH"))) {
        if (is_last(&token))
            return false;
        before = token;
        token = insert_lexer_next(&lexer);
    }
    for (long depth = 1; depth && !is_last(&token); depth += nesting_of(&lexer, &token))
        token = insert_lexer_next(&lexer);
    *ret_begin = before.end;
    *ret_end = token.begin;
    return true;
}

/* Appends a query that returns the subquery's distinct rows as one array. If groupUniqArray cuts
 * that off, it has bytes_max rows, so the answer is too long to be used. */
static void put_keys(struct buf *sql, const char *subquery, size_t bytes_max)
{
    buf_printf(sql,
               "SELECT groupUniqArray(%zu)(tuple(*)) AS chxa_keys FROM (%s\n)"
               " HAVING NOT throwIf(byteSize(chxa_keys) > %zu)",
               bytes_max, subquery, bytes_max * MEMORY_FACTOR);
}

void condition_put_keep(struct buf *sql, const char *subquery, size_t bytes_max)
{
    put_keys(sql, subquery, bytes_max);
    buf_puts(sql, " FORMAT " KEPT_FORMAT);
}

void condition_put_keep_as_text(struct buf *sql, const char *subquery, size_t bytes_max)
{
    buf_puts(sql, "SELECT formatRow('" KEPT_FORMAT "', chxa_keys) FROM (");
    put_keys(sql, subquery, bytes_max);
    buf_puts(sql, ")");
}

void condition_put_kept(struct buf *sql, const char *answer, size_t len)
{
    static const char digits[] = "0123456789abcdef";
    buf_puts(sql, KEPT_HEAD);
    for (size_t i = 0; i < len; i++) {
        unsigned char byte = (unsigned char)answer[i];
        const char pair[] = {digits[byte / 16], digits[byte % 16]};
        buf_append(sql, pair, sizeof pair);
    }
    buf_puts(sql, KEPT_TAIL);
}

/* ---- ClickHouse's text ---- */

char *condition_of_command(const char *hex)
{
    static const char verb[] = "DELETE WHERE ";
    size_t len = strlen(hex) / 2;
    char *command = mem_alloc(len + 1);
    for (size_t i = 0; i < len; i++)
        command[i] = (char)(chxa_hex_value(hex[2 * i]) * 16 + chxa_hex_value(hex[2 * i + 1]));
    size_t margin = *command == '(' && command[len - 1] == ')'; /* newer servers add these */
    char *condition = NULL;
    if (strlen(command) == len && chxa_has_prefix(command + margin, verb))
        condition = mem_strndup(command + margin + strlen(verb), len - strlen(verb) - 2 * margin);
    free(command);
    return condition;
}

char *condition_in_partition(const char *frozen, const char *id)
{
    struct buf sql = {0};
    sql_put(&sql, "_partition_id = %q AND (%s)", id, frozen);
    return buf_take(&sql);
}

char *condition_partition(const char *frozen)
{
    if (!chxa_has_prefix(frozen, PARTITION_HEAD))
        return NULL;
    const char *id = frozen + strlen(PARTITION_HEAD);
    size_t len = strcspn(id, "'\\");
    if (!chxa_has_prefix(id + len, PARTITION_TAIL))
        return NULL;
    struct insert_lexer lexer = select_lexer(id + len + strlen(PARTITION_TAIL));
    struct token token = insert_lexer_next(&lexer);
    for (long depth = 1; depth && !is_last(&token); token = insert_lexer_next(&lexer))
        depth += nesting_of(&lexer, &token);
    return token.kind == TOKEN_END ? mem_strndup(id, len) : NULL;
}

char *condition_to_erase(const char *frozen)
{
    return mem_printf("%s" ERASE_MARK, frozen);
}

bool condition_erases(const char *frozen)
{
    size_t len = strlen(frozen);
    return len > strlen(ERASE_MARK) && strcmp(frozen + len - strlen(ERASE_MARK), ERASE_MARK) == 0;
}

/* True if one pair of parentheses is around the whole text, as newer servers print it. */
static bool is_enclosed(const char *text)
{
    struct insert_lexer lexer = select_lexer(text);
    long depth = 0;
    struct token token;
    do {
        token = insert_lexer_next(&lexer);
        depth += nesting_of(&lexer, &token);
    } while (depth > 0 && !is_last(&token));
    return *text == '(' && depth == 0 && text[token.end] == '\0';
}

char *condition_abridge(const char *frozen)
{
    struct buf text = {0};
    size_t begin = 0;
    size_t end = 0;
    size_t mark_bytes = condition_erases(frozen) ? strlen(ERASE_MARK) : 0;
    for (; condition_find_subquery(frozen, &begin, &end); frozen += end) {
        buf_append(&text, frozen, begin);
        buf_puts(&text, "SELECT …");
    }
    buf_append(&text, frozen, strlen(frozen) - mark_bytes);
    size_t margin = is_enclosed(buf_str(&text));
    char *whole = mem_strndup(buf_str(&text) + margin, text.len - 2 * margin);
    char *first = chxa_text_repair(whole, ABRIDGED_BYTES_MAX);
    char *abridged = mem_printf("%s%s", first, strlen(whole) > ABRIDGED_BYTES_MAX ? "…" : "");
    free(first);
    free(whole);
    buf_clear(&text);
    return abridged;
}

int condition_refuse(const char *what, struct error *error)
{
    return error_set(error, CHXA_E_INVALID_QUERY,
                     "the condition of the DELETE runs at the commit, so it may depend only on the "
                     "row's columns, but it has %.1000s. Put that into a subquery, which runs at "
                     "once: key IN (SELECT key FROM … WHERE …)",
                     what);
}

/* True for a keyword. ClickHouse prints those in capitals. */
static bool is_keyword(const struct insert_lexer *lexer, const struct token *token,
                       const char *word)
{
    return token_is_word(lexer, token, word) && chxa_has_prefix(lexer->text + token->begin, word);
}

/* Skips a subquery of condition_put_kept that begins with this token. False: it is another one. */
static bool skip_kept(struct insert_lexer *lexer, const struct token *token)
{
    const char *at = lexer->text + token->begin;
    if (!chxa_has_prefix(at, KEPT_HEAD))
        return false;
    at += strlen(KEPT_HEAD);
    at += strspn(at, "0123456789abcdef");
    if (!chxa_has_prefix(at, KEPT_TAIL ")"))
        return false;
    lexer->pos = (size_t)(at - lexer->text) + strlen(KEPT_TAIL);
    return true;
}

/* Lists the first argument of a call, if that is a bare name. Newer servers take a function's name in
 * the place of a lambda. */
static void list_first_argument(struct insert_lexer lexer, struct condition_calls *calls)
{
    insert_lexer_next(&lexer);
    struct token token = insert_lexer_next(&lexer);
    char *name = lexer.text[token.end] == ',' ? token_name(&lexer, &token) : NULL;
    if (name)
        sql_put(&calls->all, "lower(%q), ", name);
    free(name);
}

/* Lists a name if it is called. Returns why the condition cannot have it, or NULL. */
static const char *judge_name(struct insert_lexer *lexer, const struct token *token,
                              bool is_behind_in, struct condition_calls *calls)
{
    bool is_called = lexer->text[token->end] == '('; /* an operator has a space there */
    char *name = token_name(lexer, token);
    const char *problem = NULL;
    if (name == NULL)
        return lexer->problem;
    bool is_literal = token->kind == TOKEN_WORD && lexer->text[token->end] != '.' &&
                      chxa_has_word("NULL true false nan inf", name, strncmp);
    for (char *at = name; *at; at++)
        *at = (char)tolower((unsigned char)*at);

    if (is_called && (chxa_has_word(READERS, name, strncmp) || strstr(name, "inignoreset")))
        problem = "a function that can read a table, such as joinGet";
    else if (is_behind_in && !is_called && !is_literal)
        problem = "a name behind IN, which may be a table";
    if (is_called)
        sql_put(&calls->all, "%q, ", name);
    if (is_called && (chxa_has_prefix(name, "array") || chxa_has_prefix(name, "map")))
        list_first_argument(*lexer, calls);
    if (is_called && is_behind_in)
        sql_put(&calls->behind_in, "%q, ", name);
    free(name);
    return problem;
}

int condition_prove(const char *printed, struct condition_calls *calls, struct error *error)
{
    struct insert_lexer lexer = select_lexer(printed);
    /* That is how ClickHouse prints a secret, such as the key of decrypt. */
    const char *problem = strstr(printed, "'[HIDDEN]'") ? "a secret that ClickHouse hides" : NULL;
    bool is_behind_in = false;
    if (condition_check(printed, error))
        return error->code;
    for (struct token token = insert_lexer_next(&lexer); problem == NULL && !is_last(&token);
         token = insert_lexer_next(&lexer)) {
        if (is_keyword(&lexer, &token, "SELECT"))
            problem =
                skip_kept(&lexer, &token) ? NULL : "a query that is not written as (SELECT …)";
        else if (is_keyword(&lexer, &token, "AS") || is_keyword(&lexer, &token, "APPLY"))
            problem = "AS or APPLY"; /* an alias would also apply to the table's other conditions */
        else if (token.kind == TOKEN_WORD || token.kind == TOKEN_QUOTED)
            problem = judge_name(&lexer, &token, is_behind_in, calls);
        else if (token.kind == TOKEN_STRING && printed[token.begin] != '\'')
            problem = "a name with a $";
        is_behind_in = is_keyword(&lexer, &token, "IN") ||
                       (is_behind_in && token_is_char(&lexer, &token, '('));
    }
    return problem ? condition_refuse(problem, error) : 0;
}
