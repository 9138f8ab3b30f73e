/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of the guard of VALUES. The input is the rows.
 */
#include "fuzz/target.h"
#include "sql/insert_lexer.h"
#include "sql/values_guard.h"

static bool passes(struct values_guard guard, const char *rows, size_t len, size_t piece,
                   struct buf *out)
{
    for (size_t at = 0; at < len; at += piece)
        if (!values_guard_put(&guard, rows + at, len - at < piece ? len - at : piece, out))
            return false;
    return values_guard_end(&guard, out);
}

/* Read as SQL, the text has no query and calls nothing that reads, up to its first syntax error. */
static void assert_harmless(const char *text, size_t len)
{
    struct insert_lexer lexer = {.text = text, .len = len};
    struct token token = insert_lexer_next(&lexer);
    while (token.kind != TOKEN_END && token.kind != TOKEN_ERROR &&
           !token_is_char(&lexer, &token, '\\')) {
        const struct token next = insert_lexer_next(&lexer);
        if (token_is_word(&lexer, &token, "SELECT") || token_is_word(&lexer, &token, "IN"))
            assert(next.kind == TOKEN_END || token_is_char(&lexer, &next, ':')); /* a parameter */
        if (token_is_word(&lexer, &token, "file") || token_is_word(&lexer, &token, "dictGet"))
            assert(!token_is_char(&lexer, &next, '('));
        token = next;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *rows = (const char *)data;
    const struct values_guard strict = {0};
    const struct values_guard lax = {.refuses_only_queries = true};
    struct buf whole = {0};
    struct buf pieces = {0};
    bool has_passed = passes(strict, rows, size, size, &whole);
    assert(has_passed == passes(strict, rows, size, 1, &pieces));
    assert(whole.len == pieces.len && memcmp(buf_str(&whole), buf_str(&pieces), whole.len) == 0);
    /* ClickHouse may swallow a quote, and then takes the strings for SQL. */
    const char *sent = buf_str(&whole);
    const char *quote = memchr(sent, '\'', whole.len);
    assert_harmless(sent, whole.len);
    if (quote)
        assert_harmless(quote + 1, whole.len - (size_t)(quote + 1 - sent));
    has_passed = passes(lax, rows, size, size, &whole);
    assert(has_passed == passes(lax, rows, size, 1, &pieces));
    buf_clear(&whole);
    buf_clear(&pieces);
    return 0;
}
