/* SPDX-License-Identifier: Apache-2.0
 *
 * See temporary.h.
 */
#include "sql/job/temporary.h"

#include "base/mem.h"
#include "sql/insert_lexer.h"
#include "sql/job/harmless_ddl.h"
#include "sql/txn_statement.h"
#include "sql/view_reads.h"
#include "sql/walk.h"

#include <stdlib.h>
#include <string.h>

/* True if the text behind the name gives it a database or a cluster, or lists another table. */
static bool names_more(struct insert_lexer lexer)
{
    struct token token = insert_lexer_next(&lexer);
    return token_is_char(&lexer, &token, '.') || token_is_char(&lexer, &token, ',') ||
           token_is_word(&lexer, &token, "ON");
}

/* Reads up to the table's name. Returns HEAD_INSERT if it is no such statement. */
static enum head_verb read_verb(struct insert_lexer *lexer)
{
    bool creates = token_take_word(lexer, "CREATE");
    bool truncates = !creates && token_take_word(lexer, "TRUNCATE");
    bool drops = !creates && !truncates && token_take_word(lexer, "DROP");
    if (!creates && !truncates && !drops && !token_take_word(lexer, "ALTER"))
        return HEAD_INSERT;
    if (creates && token_take_word(lexer, "OR"))
        token_take_word(lexer, "REPLACE");
    bool is_temporary = token_take_word(lexer, "TEMPORARY");
    /* A plain TRUNCATE is a write, like a DELETE. */
    if (!token_take_word(lexer, "TABLE") || ((creates || truncates) && !is_temporary))
        return HEAD_INSERT;
    if (token_take_word(lexer, "IF")) {
        token_take_word(lexer, "NOT");
        if (!token_take_word(lexer, "EXISTS"))
            return HEAD_INSERT;
    }
    /* An ALTER finds a lasting table even with that word. */
    return is_temporary && (creates || truncates || drops) ? HEAD_TEMPORARY : HEAD_DDL;
}

/* True if an ALTER moves a partition to another table. */
static bool moves_rows(struct insert_lexer lexer)
{
    for (struct token token = insert_lexer_next(&lexer); token.kind != TOKEN_END;
         token = insert_lexer_next(&lexer))
        if (token.kind == TOKEN_ERROR ||
            (token_is_word(&lexer, &token, "TO") && token_take_word(&lexer, "TABLE")))
            return true;
    return false;
}

/* Reads DDL on lasting objects that may pass. It has no table for the session to look up. */
static bool read_harmless(const char *text, size_t len, struct insert_head *ret_head)
{
    struct buf question = {};
    bool may_pass = harmless_ddl_read(text, len, "", false, &question);
    buf_clear(&question);
    if (may_pass && ret_head)
        *ret_head = (struct insert_head){.table = mem_strdup(""),
                                         .verb = HEAD_DDL,
                                         .source = INSERT_SELECT,
                                         .data_begin = len,
                                         .end = len};
    return may_pass;
}

bool temporary_is_lasting(const struct insert_head *head)
{
    return head->verb == HEAD_DDL && *head->table == '\0';
}

bool temporary_read(const char *text, size_t len, struct insert_head *ret_head)
{
    struct insert_lexer lexer = {.text = text, .len = len};
    enum head_verb verb = read_verb(&lexer);
    struct token name = insert_lexer_next(&lexer);
    if (verb == HEAD_INSERT || names_more(lexer) || moves_rows(lexer) || memchr(text, '\0', len) ||
        !txn_statement_is_single(text, len) || (verb == HEAD_DDL && insert_head_removes(text, len)))
        return read_harmless(text, len, ret_head);
    char *table = token_name(&lexer, &name);
    if (table == NULL)
        return false;
    if (ret_head == NULL) {
        free(table);
        return true;
    }
    *ret_head = (struct insert_head){.table = table,
                                     .verb = verb,
                                     .reads = true,
                                     .source = INSERT_SELECT,
                                     .target_begin = name.begin,
                                     .target_end = name.end,
                                     .source_begin = name.end,
                                     .data_begin = len,
                                     .end = len};
    return true;
}

bool temporary_create_passes_on(const char *text)
{
    struct walk walk = walk_of(text);
    char *engine = NULL;
    if (!walk_next(&walk) || !walk_is_at(&walk, "CREATE"))
        return false;
    while (walk_next(&walk) && !walk_is_at(&walk, "SELECT")) {
        struct insert_lexer lexer = walk.lexer;
        bool is_named = walk_token_is(&walk, &walk.earlier, "TABLE EXISTS"); /* a table `engine` */
        bool follows = walk_is_behind(&walk, "=") ? walk_token_is(&walk, &walk.earlier, "ENGINE")
                                                  : walk_is_behind(&walk, "ENGINE") && !is_named;
        if (engine == NULL && walk.depth == 0 && follows)
            engine = token_name(&lexer, &walk.token);
    }
    bool passes_on =
        engine && walk_is_at(&walk, "SELECT") && !view_read_matches(TEMPORARY_KEEPS_ROWS, engine);
    free(engine);
    return passes_on;
}
