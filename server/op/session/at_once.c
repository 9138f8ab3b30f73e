/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules for statements that take effect at once, although their client has a transaction in mind:
 * reads, harmless DDL, those on temporary tables, and those of a request that names or requires a transaction
 * outside BEGIN … COMMIT. See session.h.
 */
#include "op/session/session_state.h"

#include "base/mem.h"
#include "callers/session_apply.h"
#include "op/write/batch.h"
#include "op/write/job/as_caller.h"
#include "op/write/job/noted_reads.h"
#include "op/write/job/own_rows.h"
#include "proto/member.h"
#include "sql/job/harmless_ddl.h"
#include "sql/job/read_text.h"
#include "sql/job/table_parameters.h"
#include "sql/job/temporary.h"

#include <stdlib.h>
#include <string.h>

#define AT_ONCE_ADVICE                                                                             \
    "To run it at once, send it without chxad's parameters and headers, such as chxa_txn and "     \
    "chxa_txn_required, or to ClickHouse's own port"

static void refuse_loose(struct error *error)
{
    error_set(error, CHXA_E_INVALID_REQUEST,
              "this request names or requires a transaction, but a rollback could not undo its "
              "statement, so it was not run. A transaction changes rows only with INSERT, DELETE, "
              "TRUNCATE and DROP PARTITION. " AT_ONCE_ADVICE);
}

/* ---- what they read ---- */

static bool has_changes(const struct txn *txn)
{
    return txn && (txn->record.n_writes || batch_count(txn));
}

static bool reads_committed(const struct options *options)
{
    return options->committed_reads && strcmp(options->committed_reads, "1") == 0;
}

/* True if the session may have lost its transaction, and no error has told its client. */
static bool may_be_lost(const struct sql_turn *turn, const struct options *options)
{
    const struct binding *binding = turn ? turn->binding : NULL;
    return binding && (binding->state == SQL_OPEN || binding->state == SQL_RESTORED) &&
           binding_txn(turn->coord, binding) == NULL && !reads_committed(options);
}

struct check {
    struct as_caller asked;
    struct own_question question;
    struct ch_params params;
    char *text, *database, *xid;
    bool is_read;  /* and fills no temporary table */
    bool has_rows; /* so the lexer may fail */
    json_t *names; /* see table_parameters.h */
    json_t *temporary;
    struct query_tables tables;
    bool may_miss; /* it may read the old rows */
    bool reads_committed;
    int64_t lost_ms; /* if it may_be_lost: the created_ms of that transaction. Else 0 */
    struct sql_renamed *renamed;
    access_cb *done;
    void *arg;
};

void sql_renamed_clear(struct sql_renamed *renamed)
{
    own_rows_free(renamed->rows);
    *renamed = (struct sql_renamed){0};
}

static void check_end(struct check *check, int code, struct error *error)
{
    check->done(check->arg, code, error);
    query_tables_clear(&check->tables);
    ch_params_clear(&check->params);
    json_decref(check->names);
    json_decref(check->temporary);
    free(check->text);
    free(check->database);
    free(check->xid);
    free(check);
}

static void own_rows_found(void *arg, int code, struct error *error, struct own_rows *rows)
{
    struct check *check = arg;
    const struct txn *txn = txn_find(check->asked.coord, check->xid);
    if (rows)
        *check->renamed = (struct sql_renamed){buf_str(&rows->text), rows};
    if (check->is_read && (code == CHXA_E_TARGET_UNSUPPORTED || code == CHXA_E_ACCESS_DENIED) &&
        txn && txn_is_open(txn))
        error_set(
            error, code,
            error->grant /* which must stay at the end */
                ? "the transaction stays open, but %s"
                : "%s. The transaction stays open, unless your driver disconnects after an error",
            error_message(error));
    check_end(check, code, error);
}

static void reads_noted(void *arg, int code, struct error *error)
{
    struct check *check = arg;
    struct txn *txn = txn_find(check->asked.coord, check->xid);
    struct own_question *question = &check->question;
    if (code || txn == NULL || check->may_miss || check->text == NULL) {
        check_end(check, code, error);
        return;
    }
    question->text.text = question->statement = check->text;
    question->text.len = strlen(check->text);
    question->text.database = check->database;
    question->text.temporary = check->temporary;
    question->text.parameter = table_parameters_find;
    question->text.parameter_arg = check->names;
    question->params = &check->params;
    if (own_rows_find(txn, question, own_rows_found, check))
        check_end(check, 0, error);
}

/* True if the transaction may be another node's. Only that node knows what it has changed. */
static bool may_be_elsewhere(const struct txn *txn)
{
    return txn == NULL || !txn_is_ours(txn);
}

static void record_read(void *arg, const struct coord_reply *reply)
{
    struct check *check = arg;
    const struct config *config = check->asked.coord->config;
    const struct chxa_record *record = reply->code ? NULL : reply->record;
    struct error error = {0};
    if (reply->code && reply->code != CHXA_E_TXN_NOT_FOUND)
        error_copy(&error, reply->error);
    bool needs_owner = record && strcmp(record->owner, config->node) != 0 &&
                       (record->state == CHXA_INITIALIZED ||
                        (record->state == CHXA_PREPARED && !check->reads_committed));
    if (needs_owner && access_sees(check->asked.caller, record->user))
        error_set(&error, config->forward ? CHXA_E_OWNER_UNAVAILABLE : CHXA_E_NOT_OWNER,
                  "transaction %s is owned by node %s, and only that node can check what this "
                  "statement reads. Send it %s%s, or from outside of the transaction",
                  record->xid, record->owner, config->forward ? "again" : "to ",
                  config->forward ? "" : record->owner_url);
    else if (check->lost_ms && record &&
             (record->state == CHXA_ABORTING || record->state == CHXA_ABORTED ||
              record->created_ms != check->lost_ms))
        error_set(
            &error, CHXA_E_WRONG_STATE,
            "transaction %s was rolled back, as after a time-out or a restart of chxad, so the "
            "statement would miss its changes: send ROLLBACK, and run the job again",
            record->xid);
    check_end(check, error.code, &error);
    error_clear(&error);
}

/* Ends the check at once if `error` is set. */
static void find_tables(struct check *check, struct error *error)
{
    struct txn *txn = txn_find(check->asked.coord, check->xid);
    bool is_whole =
        check->text && query_tables_add(&check->tables, check->text, strlen(check->text),
                                        table_parameters_find, check->names);
    if (!is_whole && !check->has_rows && !check->may_miss && error->code == 0)
        error_set(
            error, CHXA_E_TARGET_UNSUPPORTED,
            "chxad cannot tell whether the statement reads what this transaction has changed, "
            "as with a nested comment or in a form. Send it as plain text, or with the "
            "parameter chxa_committed_reads=1");
    for (size_t i = 0; i < json_array_size(check->temporary); i++)
        json_object_del(check->tables.bare, member_at(check->temporary, i));
    bool reads = is_whole ? !query_tables_are_none(&check->tables) : !check->has_rows;
    if (error->code == 0 && reads && (may_be_elsewhere(txn) || check->lost_ms))
        coord_get(check->asked.coord, check->xid, record_read, check);
    else if (error->code || txn == NULL || txn->record.state != CHXA_INITIALIZED ||
             noted_reads_add(txn, &check->tables, check->database, false, reads_noted, check))
        reads_noted(check, error->code, error);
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
    find_tables(check, &error);
}

static void check_start(struct coord *coord, const struct sql_write *write, access_cb *done,
                        void *arg)
{
    struct check *check = mem_alloc(sizeof *check);
    *check = (struct check){
        .asked = {.coord = coord, .caller = write->caller},
        .question = {.text.has_external = write->has_external,
                     .is_fixed = write->renamed == NULL,
                     .caller = write->caller,
                     .ask = write->ask,
                     .ask_arg = write->ask_arg},
        .renamed = write->renamed,
        .temporary = mem_made(json_array()),
        .text = mem_strdup(write->text),
        .database = mem_strdup(write->database),
        .xid = mem_strdup(write->xid),
        .is_read = write->head == NULL,
        .may_miss = reads_committed(write->options) || !has_changes(txn_find(coord, write->xid)),
        .reads_committed = reads_committed(write->options),
        .lost_ms = may_be_lost(write->turn, write->options) ? write->turn->binding->created_ms : 0,
        .has_rows = write->head && write->head->verb == HEAD_INSERT && !write->head->reads,
        .done = done,
        .arg = arg};
    /* The grants for a preview are checked outside of the session. */
    const struct session *session = write->session;
    if (session->sets_roles && write->caller->user && write->caller->roles.n == 0) {
        access_take_roles(write->caller, (const char *const *)session->roles, session->n_roles);
        check->question.is_fixed |= session->n_roles == 0;
    }
    for (size_t i = 0; i < session->n_tables; i++)
        json_array_append_new(check->temporary, json_string_nocheck(session->tables[i]));
    if (write->params)
        ch_params_append(&check->params, write->params);
    if (write->text)
        table_parameters_add(&check->names, write->text, strlen(write->text));
    if (!table_parameters_put_query(check->names, &check->asked.sql)) {
        find_tables(check, &(struct error){0});
    } else if (write->ask) {
        as_caller_send_connection(&check->asked, write->ask, write->ask_arg, names_told, check);
    } else {
        ch_params_append(&check->asked.params, write->params);
        as_caller_send(&check->asked, names_told, check);
    }
}

/* ---- reads ---- */

static const char *any_name(void *arg, const char *name)
{
    (void)arg, (void)name;
    return "any";
}

static bool may_read_table(const char *text)
{
    if (!read_text_takes_rows(text, strlen(text)))
        return false;
    struct query_tables tables = {0};
    bool may_read = !query_tables_add(&tables, text, strlen(text), any_name, NULL) ||
                    !query_tables_are_none(&tables);
    query_tables_clear(&tables);
    return may_read;
}

const char *sql_read_may_miss(const struct sql_turn *turn, struct access_caller *caller,
                              const struct options *options, const char *text)
{
    const struct txn *txn = turn->binding  ? binding_txn(turn->coord, turn->binding)
                            : options->txn ? txn_find(turn->coord, options->txn)
                                           : NULL;
    if (turn->binding == NULL && options->txn && may_be_elsewhere(txn))
        return text == NULL || may_read_table(text) ? options->txn : NULL;
    if (text && may_be_lost(turn, options))
        return may_read_table(text) ? turn->binding->xid : NULL;
    bool may_miss = has_changes(txn) && txn_is_open(txn) && !reads_committed(options);
    bool is_noted = txn && txn->record.state == CHXA_INITIALIZED && text;
    bool is_checked = (may_miss || is_noted) && access_owns(caller, txn->record.user) &&
                      (text == NULL || may_read_table(text));
    return is_checked ? txn_xid(txn) : NULL;
}

void sql_read_check(struct coord *coord, const struct sql_write *read, access_cb *done, void *arg)
{
    check_start(coord, read, done, arg);
}

/* ---- DDL on what lasts ---- */

struct lasting {
    struct as_caller asked;
    const char *advice; /* NULL outside BEGIN … COMMIT */
    access_cb *done;
    void *arg;
};

static void lasting_end(struct lasting *lasting, bool passes, struct error *error)
{
    if (error->code == 0 && !passes && lasting->advice)
        error_set(error, CHXA_E_WRONG_STATE, SQL_IRREVERSIBLE_TEXT ". %s", lasting->advice);
    else if (error->code == 0 && !passes)
        refuse_loose(error);
    lasting->done(lasting->arg, error->code, error);
    error_clear(error);
    free(lasting);
}

static void lasting_told(void *arg, const struct ch_answer *answer)
{
    struct error error = {};
    if (answer->code)
        as_caller_explain(answer, &error);
    lasting_end(arg, answer->code == 0 && *answer->body == '1', &error);
}

/* Asks with the caller's login, so that a refusal tells nothing about tables that they cannot see. */
static void lasting_check(struct coord *coord, const struct sql_write *write, access_cb *done,
                          void *arg)
{
    size_t len = strlen(write->text);
    struct lasting *lasting = mem_alloc(sizeof *lasting);
    *lasting = (struct lasting){.asked = {.coord = coord, .caller = write->caller},
                                .advice = write->is_bound ? harmless_ddl_advice(write->text, len)
                                                          : nullptr,
                                .done = done,
                                .arg = arg};
    struct as_caller *asked = &lasting->asked;
    bool may_pass = harmless_ddl_read(write->text, len, write->database,
                                      has_changes(txn_find(coord, write->xid)), &asked->sql);
    if (asked->sql.len == 0) {
        lasting_end(lasting, may_pass, &(struct error){});
    } else if (write->ask) {
        as_caller_send_connection(asked, write->ask, write->ask_arg, lasting_told, lasting);
    } else {
        ch_params_append(&asked->params, write->params);
        as_caller_send(asked, lasting_told, lasting);
    }
}

/* ---- temporary tables ---- */

bool sql_write_is_temporary(const struct sql_write *write)
{
    return write->head->verb >= HEAD_TEMPORARY ||
           (session_has_target(write->session, write->head) &&
            !options_remove_rows(write->options));
}

void sql_temporary_check(struct coord *coord, const struct sql_write *write, access_cb *done,
                         void *arg)
{
    struct error error = {0};
    bool is_lasting = !session_has_target(write->session, write->head) &&
                      (write->head->verb == HEAD_DDL || coord->caps.drops_any_as_temporary);
    if (is_lasting) {
        lasting_check(coord, write, done, arg);
        return;
    }
    if (write->head->verb < HEAD_TEMPORARY ? session_passes_on(write->session, write->head)
                                           : temporary_create_passes_on(write->text))
        error_set(&error, CHXA_E_TARGET_UNSUPPORTED,
                  "the temporary table %.200s passes its rows on at once, so a rollback could not "
                  "undo this statement. Write into a lasting table, or into a temporary one that "
                  "keeps its rows, such as Memory",
                  write->head->table);
    if (error.code || *write->xid == '\0') {
        done(arg, error.code, &error);
        error_clear(&error);
        return;
    }
    check_start(coord, write, done, arg);
}

/* ---- outside BEGIN … COMMIT ---- */

enum sql_verdict sql_judge_loose(const struct sql_loose *loose, struct error *error)
{
    const char *text = loose->text;
    size_t len = loose->len;
    if (!loose->names_txn && !loose->needs_txn)
        return LOOSE_RUNS;
    enum txn_verb verb = txn_statement_sort(text, len, loose->is_whole);
    if (verb == VERB_UNDECIDED)
        return loose->names_txn ? LOOSE_UNDECIDED : LOOSE_RUNS;
    struct insert_head head = {0};
    bool may_be_temporary = temporary_read(text, len, &head);
    bool is_temporary = head.verb == HEAD_TEMPORARY;
    insert_head_clear(&head);
    if (verb == VERB_READ || verb == VERB_SET || is_temporary ||
        (loose->names_txn ? txn_statement_keeps_tables(text, len)
                          : !txn_statement_changes_rows(text, len)))
        return LOOSE_RUNS;
    if (insert_head_removes(text, len) || (may_be_temporary && loose->has_temporary))
        return LOOSE_IS_WRITE;
    refuse_loose(error);
    return LOOSE_REFUSED;
}

int sql_refuse_removal(struct error *error)
{
    return error_set(error, CHXA_E_INVALID_REQUEST,
                     "this statement requires a transaction, but has none, so no row was removed: "
                     "send BEGIN first. " AT_ONCE_ADVICE);
}
