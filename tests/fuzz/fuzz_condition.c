/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of a DELETE's condition. The input is the text behind WHERE.
 */
#include "base/mem.h"
#include "fuzz/target.h"
#include "sql/delete/condition.h"
#include "sql/select_text.h"

/* In parentheses, the text stays one expression. */
static void assert_enclosed(const char *text)
{
    char *enclosed = mem_printf("(%s\n)", text);
    struct insert_lexer lexer = select_lexer(enclosed);
    long depth = 0;
    do {
        const struct token token = insert_lexer_next(&lexer);
        assert(token.kind != TOKEN_END && token.kind != TOKEN_ERROR);
        assert(!token_is_char(&lexer, &token, ';'));
        depth += token_is_char(&lexer, &token, '(') - token_is_char(&lexer, &token, ')');
    } while (depth);
    assert(lexer.pos == lexer.len);
    free(enclosed);
}

/* Each subquery is enclosed too. In a proven text, it only gives kept rows. */
static void check_subqueries(const char *text, bool is_proven)
{
    size_t begin = 0;
    size_t end = 0;
    for (; condition_find_subquery(text, &begin, &end); text += end) {
        assert(begin > 0 && begin < end && text[begin - 1] == '(' && text[end] == ')');
        char *subquery = mem_strndup(text + begin, end - begin);
        assert_enclosed(subquery);
        if (is_proven && strncmp(subquery, "SELECT ", strlen("SELECT ")) == 0)
            assert(strstr(subquery, "SELECT untuple(chxa_keys) FROM format(") == subquery);
        free(subquery);
    }
}

static bool is_proven(const char *text)
{
    struct condition_calls calls = {0};
    struct error error = {0};
    int code = condition_prove(text, &calls, &error);
    buf_clear(&calls.all);
    buf_clear(&calls.behind_in);
    error_clear(&error);
    return code == 0;
}

/* Any bytes can be a subquery's kept rows. */
static void check_kept(const uint8_t *data, size_t size)
{
    struct buf frozen = {0};
    buf_puts(&frozen, "k IN (");
    condition_put_kept(&frozen, (const char *)data, size);
    buf_puts(&frozen, ")");
    assert(is_proven(buf_str(&frozen)));
    buf_clear(&frozen);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = fuzz_text(data, size);
    struct error error = {0};
    if (condition_check(text, &error) == 0) {
        assert_enclosed(text);
        check_subqueries(text, is_proven(text));
    } else {
        assert(!is_proven(text));
    }
    check_kept(data, size);
    free(condition_of_command(text));
    error_clear(&error);
    free(text);
    return 0;
}
