/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of the statements of a session. The input is a request's text.
 */
#include "base/mem.h"
#include "fuzz/target.h"
#include "sql/insert_head.h"
#include "sql/job/query_tables.h"
#include "sql/job/read_text.h"
#include "sql/job/table_rename.h"
#include "sql/txn_statement.h"

#define CUTS 16U

static enum txn_verb verb_of(const char *text, size_t len, bool whole)
{
    struct txn_statement statement;
    txn_statement_read(text, len, whole, &statement);
    assert(*statement.xid == '\0' || (chxa_xid_valid(statement.xid) && !statement.problem));
    assert(txn_verb_controls(statement.verb) ||
           (!*statement.xid && !statement.problem && !statement.is_clickhouses));
    assert(statement.verb < VERB_PREPARE || statement.problem || *statement.xid);
    return statement.verb == VERB_OTHER ? txn_statement_sort(text, len, whole) : statement.verb;
}

static const char *any_name(void *arg, const char *name)
{
    (void)arg, (void)name;
    return "any";
}

static const char *any_table(void *, const char *, const char *)
{
    return "`a`.`b`";
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *text = (const char *)data;
    enum txn_verb verb = verb_of(text, size, true);
    assert(verb != VERB_UNDECIDED);
    /* An INSERT that could be staged never passes. */
    struct insert_head head = {0};
    struct error error = {0};
    assert(insert_head_parse(text, size, &head, &error) != 0 || verb == VERB_INSERT);
    insert_head_clear(&head);
    error_clear(&error);
    assert(!txn_statement_changes_rows(text, size) || verb == VERB_INSERT || verb == VERB_OTHER);
    struct query_tables tables = {0};
    query_tables_add(&tables, text, size, any_name, NULL);
    query_tables_clear(&tables);
    struct buf renamed = {0};
    table_rename(
        &(struct named_text){.text = text, .len = size, .database = "d", .parameter = any_name},
        any_table, NULL, &renamed);
    buf_clear(&renamed);
    char *blanked = mem_alloc(size + 1);
    memcpy(blanked, text, size);
    read_text_take_option(blanked, size);
    read_text_takes_rows(blanked, size);
    free(blanked);
    /* The start of a text neither passes nor controls. Only a heredoc's end can undo an INSERT. */
    for (size_t len = 0; size < STATEMENT_BYTES_MAX && len <= size; len += size / CUTS + 1) {
        enum txn_verb early = verb_of(text, len, false);
        assert(early == VERB_UNDECIDED || early == VERB_INSERT || early == VERB_OTHER);
        assert(early == VERB_UNDECIDED || early == verb || memchr(text, '$', len));
    }
    return 0;
}
