/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules for statements that take effect at once, although their client has a transaction in mind:
 * those on temporary tables, and those that remove rows outside BEGIN … COMMIT. See session.h.
 */
#include "op/session/session_state.h"

#include "base/mem.h"
#include "callers/session_apply.h"
#include "op/write/batch.h"
#include "op/write/job/as_caller.h"
#include "op/write/job/missed_rows.h"
#include "sql/job/table_parameters.h"
#include "sql/job/temporary.h"

#include <stdlib.h>
#include <string.h>

/* ---- temporary tables ---- */

bool sql_write_is_temporary(const struct sql_write *write)
{
    return write->head->verb >= HEAD_TEMPORARY ||
           (session_has_target(write->session, write->head) &&
            !options_remove_rows(write->options));
}

struct check {
    struct as_caller asked;
    const struct session *session;
    char *text, *database, *xid;
    json_t *names; /* see table_parameters.h */
    access_cb *done;
    void *arg;
};

static void checked(void *arg, int code, struct error *error, const struct missed *missed)
{
    struct check *check = arg;
    if (missed->table)
        code =
            error_set(error, CHXA_E_INVALID_QUERY,
                      "the statement reads %s, and would miss what this transaction has changed "
                      "there. Keep the new rows in a temporary table too and read that, or commit "
                      "first. To read the old rows, send this statement before that change",
                      missed->table);
    check->done(check->arg, code, error);
    json_decref(check->names);
    free(check->text);
    free(check->database);
    free(check->xid);
    free(check);
}

/* Ends the check at once if `error` is set. */
static void find_missed(struct check *check, struct error *error)
{
    const struct txn *txn = txn_find(check->asked.coord, check->xid);
    struct query_tables tables = {0};
    const struct missed_question question = {&tables, check->database, NULL};
    query_tables_add(&tables, check->text, strlen(check->text), table_parameters_find,
                     check->names);
    for (size_t i = 0; i < check->session->n_tables; i++)
        json_object_del(tables.bare, check->session->tables[i]);
    if (error->code || txn == NULL || missed_rows_find(txn, &question, checked, check))
        checked(check, error->code, error, &(struct missed){0});
    query_tables_clear(&tables);
    error_clear(error);
}

static void names_told(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    struct error error = {0};
    if (answer->code)
        as_caller_explain(answer, &error);
    else
        table_parameters_take(check->names, answer->body, &error);
    find_missed(check, &error);
}

void sql_temporary_check(struct coord *coord, const struct sql_write *write, access_cb *done,
                         void *arg)
{
    const struct txn *txn = txn_find(coord, write->xid);
    const char *option = write->options->committed_reads;
    bool may_miss = coord->config->committed_reads || (option && strcmp(option, "1") == 0);
    struct error error = {0};
    if (!session_has_target(write->session, write->head) &&
        (write->head->verb == HEAD_DDL || coord->caps.drops_any_as_temporary))
        error_set(
            &error, CHXA_E_WRONG_STATE,
            SQL_IRREVERSIBLE_TEXT
            ". For a temporary table that may not exist, write DROP TEMPORARY TABLE IF EXISTS");
    if (error.code || txn == NULL || may_miss ||
        (txn->record.n_writes == 0 && batch_count(txn) == 0)) {
        done(arg, error.code, &error);
        error_clear(&error);
        return;
    }
    struct check *check = mem_alloc(sizeof *check);
    *check = (struct check){.asked = {.coord = coord, .caller = write->caller},
                            .session = write->session,
                            .text = mem_strdup(write->text),
                            .database = mem_strdup(write->database),
                            .xid = mem_strdup(write->xid),
                            .done = done,
                            .arg = arg};
    table_parameters_add(&check->names, write->text, strlen(write->text));
    if (!table_parameters_put_query(check->names, &check->asked.sql)) {
        find_missed(check, &error);
    } else if (write->ask) {
        as_caller_send_connection(&check->asked, write->ask, write->ask_arg, names_told, check);
    } else {
        ch_params_append(&check->asked.params, write->params);
        as_caller_send(&check->asked, names_told, check);
    }
}

/* ---- removals ---- */

#define AT_ONCE_ADVICE                                                                             \
    "To run it at once, send it without chxa_txn, chxa_txn_required and their headers, or to "     \
    "ClickHouse's own port"

enum sql_removal sql_judge_removal(const char *text, size_t len, const struct options *options,
                                   struct error *error)
{
    bool is_write = insert_head_removes(text, len);
    if (!(options->txn || options->txn_required) || !txn_statement_removes(text, len) ||
        (is_write && temporary_read(text, len, NULL)))
        return REMOVAL_RUNS;
    if (is_write)
        return REMOVAL_IS_WRITE;
    error_set(
        error, CHXA_E_INVALID_REQUEST,
        "this request names or requires a transaction, but a rollback could not undo its ALTER, so "
        "no row was removed. Use DELETE, TRUNCATE or DROP PARTITION. " AT_ONCE_ADVICE);
    return REMOVAL_REFUSED;
}

int sql_refuse_removal(struct error *error)
{
    return error_set(error, CHXA_E_INVALID_REQUEST,
                     "this statement requires a transaction, but has none, so no row was removed: "
                     "send BEGIN first. " AT_ONCE_ADVICE);
}
