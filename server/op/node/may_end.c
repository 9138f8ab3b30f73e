/* SPDX-License-Identifier: Apache-2.0
 *
 * See may_end.h.
 */
#include "op/node/may_end.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "op/copies/stand_in.h"
#include "op/txn/txn_writes.h"
#include "sql/sql.h"
#include "views/view_graph.h"

#include <stdlib.h>

#define TIMEOUT_MS 10000U

/* One of these on one table is enough. */
static const char *const rights[] = {"INSERT", "ALTER DELETE"};
#define N_RIGHTS (sizeof rights / sizeof *rights)

struct check {
    struct coord *coord;
    struct waiter *waiter; /* set aside */
    char *xid;
    uint64_t wait_ms;
    struct chxa_target *tables; /* names only */
    size_t n_tables;
    size_t at;             /* counts the pairs of a table and a right */
    bool has_other_writer; /* another password of the user has written there */
};

static void check_free(struct check *check)
{
    for (size_t i = 0; i < check->n_tables; i++)
        chxa_target_clear(&check->tables[i]);
    free(check->tables);
    free(check->xid);
    free(check);
}

/* ---- the verdict ---- */

static struct waiter *put_back(const struct check *check)
{
    waiter_put_back(check->waiter, check->coord, check->xid, check->wait_ms);
    return check->waiter;
}

static void allow(struct check *check, const struct chxa_target *table)
{
    access_note_writer(put_back(check)->caller, table->database, table->table);
    check_free(check);
}

static void refuse(struct check *check)
{
    struct access_caller *caller = check->waiter->caller;
    caller->wants_operator = true;
    waiter_answer_error(put_back(check), CHXA_E_ACCESS_DENIED,
                        "this password of user %s may not insert into %s.%s, or delete from it, so "
                        "it may not change transaction %s. Use a password that may, or ask an "
                        "operator",
                        caller->user, check->tables->database, check->tables->table, check->xid);
    check_free(check);
}

static void fail(struct check *check, const struct ch_answer *answer)
{
    waiter_answer_error(put_back(check), CHXA_E_CLICKHOUSE_UNAVAILABLE,
                        "cannot ask ClickHouse what user %s may do: %s",
                        check->waiter->caller->user, error_message(answer->error));
    check_free(check);
}

/* ---- the questions ---- */

static void passwords_counted(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    if (answer->code && answer->ch_code != CH_ACCESS_DENIED)
        fail(check, answer);
    else if (answer->code == 0 && ch_number(answer->rows, 0, 0) == 1)
        allow(check, check->tables);
    else
        refuse(check);
}

static void ask(struct check *check);

static void grant_checked(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    /* A server without CHECK GRANT has no tokens either. */
    if (ch_grants(answer) || answer->ch_code == CH_SYNTAX_ERROR)
        allow(check, &check->tables[check->at / N_RIGHTS]);
    else if (answer->code)
        fail(check, answer);
    else if (++check->at < check->n_tables * N_RIGHTS)
        ask(check);
    else if (check->has_other_writer)
        refuse(check);
    else
        ch_select(check->coord->client, CH_ROW("n"), passwords_counted, check,
                  "SELECT sum(length(auth_type)) FROM system.users WHERE name = %q",
                  check->waiter->caller->user);
}

static void ask(struct check *check)
{
    const struct access_caller *caller = check->waiter->caller;
    const struct chxa_target *table = &check->tables[check->at / N_RIGHTS];
    struct ch_param account[ACCESS_ACCOUNT_HEADERS];
    struct buf sql = {0};
    sql_put(&sql, "CHECK GRANT %s ON %t", rights[check->at % N_RIGHTS], table->database,
            table->table);
    const struct ch_statement statement = {
        .sql = buf_str(&sql),
        .params = caller->roles.items,
        .n_params = caller->roles.n,
        .account = account,
        .n_account = access_account(caller, account),
        .timeout_ms = TIMEOUT_MS,
        .is_patient = true,
    };
    ch_query(check->coord->client, &statement, grant_checked, check);
    buf_clear(&sql);
}

/* ---- who is asked ---- */

/* True if this node would change the transaction for the request, and only on the strength of a
 * user's name. */
static bool applies(const struct waiter *waiter)
{
    const struct txn *txn = waiter->txn;
    const struct chxa_record *record = &txn->record;
    const struct access_caller *caller = waiter->caller;
    if (caller == NULL || caller->is_node || caller->is_operator || record->user == NULL ||
        waiter->started || waiter->joined || waiter->told || waiter->overdue)
        return false;
    if (waiter->forget)
        return true;
    bool is_undecided = record->state == CHXA_INITIALIZED || record->state == CHXA_PREPARED;
    return waiter->event != TXN_BEGIN && is_undecided &&
           (txn_is_ours(txn) || stand_in_is_due(txn->coord, record, waiter->event));
}

/* Adds a table to those to ask about. Returns true instead if the login has written there. */
static bool add_table(struct check *check, char *database, char *name)
{
    const struct chxa_target table = {.database = database, .table = name};
    for (size_t i = 0; i < check->n_tables; i++)
        if (target_equal(&check->tables[i], &table))
            return false;
    enum access_writer writer = access_writer_of(check->waiter->caller, database, name);
    if (writer == ACCESS_WRITER_SAME)
        return true;
    check->has_other_writer |= writer == ACCESS_WRITER_OTHER;
    check->tables = mem_grow(check->tables, check->n_tables, sizeof *check->tables);
    check->tables[check->n_tables++] =
        (struct chxa_target){.database = mem_strdup(database), .table = mem_strdup(name)};
    return false;
}

/* The same for all tables that the statements have named. An open batch has no entry yet. */
static bool add_tables(struct check *check, const struct txn *txn)
{
    for (size_t i = 0; i < txn->record.n_writes; i++) {
        const struct chxa_write *write = &txn->record.writes[i];
        if (write->view == NULL && add_table(check, write->target.database, write->target.table))
            return true;
    }
    const struct txn_target *target = NULL;
    TAILQ_FOREACH (target, &txn->targets, link)
        if (target->alone &&
            add_table(check, target->alone->tables->database, target->alone->tables->table))
            return true;
    return false;
}

bool may_end_asks(struct waiter *waiter)
{
    if (!applies(waiter))
        return false;
    const struct txn *txn = waiter->txn;
    struct check *check = mem_alloc(sizeof *check);
    *check = (struct check){.coord = txn->coord, .waiter = waiter};
    if (add_tables(check, txn) || check->n_tables == 0 ||
        (txn->coord->caps.lacks_tokens && !check->has_other_writer)) {
        check_free(check);
        return false;
    }
    check->xid = mem_strdup(txn_xid(txn));
    check->wait_ms = waiter_set_aside(waiter);
    ask(check);
    return true;
}
