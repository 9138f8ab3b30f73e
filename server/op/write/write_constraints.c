/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells when a constraint may have missed staged rows. A subquery in a CHECK reads the real table, so
 * it sees only committed rows. These are often enough, so the write is not refused for it.
 */
#include "op/write/write_private.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/write/write_state.h"
#include "sql/insert_lexer.h"

#include <stdlib.h>
#include <string.h>

/* True if the transaction has changed the table, or has an open batch that fills it. */
static bool has_written(const struct txn *txn, const char *database, const char *table)
{
    for (size_t i = 0; i < txn->record.n_writes; i++) {
        const struct chxa_write *entry = &txn->record.writes[i];
        if ((entry->rows || changes_table(entry)) && strcmp(entry->target.table, table) == 0 &&
            strcmp(entry->target.database, database) == 0)
            return true;
    }
    const struct ch_table *filled = batch_filled(txn, table);
    return filled && strcmp(filled->database, database) == 0;
}

/* Returns the first "database.table" after `word` in the text that the transaction has written to
 * (malloc'd), or NULL. */
static char *find_written(const struct txn *txn, const char *text, const char *word)
{
    struct insert_lexer lexer = {.text = text, .len = strlen(text)};
    struct token first = {0}, dot = {0}, token;
    bool is_behind = false;
    char *found = NULL;
    do {
        token = insert_lexer_next(&lexer);
        if (is_behind && token_is_char(&lexer, &dot, '.')) {
            char *database = token_name(&lexer, &first), *table = token_name(&lexer, &token);
            if (database && table && has_written(txn, database, table))
                found = mem_printf("%s.%s", database, table);
            free(database);
            free(table);
        }
        is_behind = is_behind || token_is_word(&lexer, &token, word);
        first = dot;
        dot = token;
    } while (found == NULL && token.kind != TOKEN_END && token.kind != TOKEN_ERROR);
    return found;
}

/* Adds advice to a constraint's error if the constraint reads a table that the transaction has
 * written to. It finds the table in ClickHouse's message, which quotes the expression. */
void write_constraints_explain(const struct txn *txn, struct error *error)
{
    const char *rest = strstr(error_message(error), " is violated at row ");
    char *name = rest ? find_written(txn, rest, "Expression") : NULL;
    if (name)
        write_settings_advise(error,
                              "The constraint does not see what this transaction has written to "
                              "%s: if it needs those rows, commit them first, "
                              "and send this write in another transaction",
                              name);
    free(name);
}

void write_constraints_warn(const struct coord_write *write)
{
    struct txn *txn = write->op.txn;
    if (write->graph == NULL || write->committed_reads)
        return;
    for (size_t i = 0; !txn->write->has_blind_constraint && i < write->graph->n_tables; i++) {
        const struct ch_table *table = &write->graph->tables[i];
        const char *list = table->structure ? table->structure : table->column_list;
        char *name =
            list && strstr(list, "CONSTRAINT ") ? find_written(txn, list, "CONSTRAINT") : NULL;
        if (name)
            log_warn(
                "a constraint misses what its transaction has written to a table that it reads",
                "xid=%s constraint_of=\"%s.%s\" table=\"%s\"", write->op.xid, table->database,
                table->table, name);
        txn->write->has_blind_constraint = name != NULL;
        free(name);
    }
}
