/* SPDX-License-Identifier: Apache-2.0
 *
 * The doctor's statements and transactions (doctor_private.h). The transactions are ordinary ones,
 * so after a crash they are recovered like a client's.
 */
#include "op/doctor/doctor_private.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "proto/member.h"
#include "scratch/mirror.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

/* A person is waiting. */
#define STATEMENT_MS 10000u
#define FINISH_MS    10000u
/* After a crash, the node rolls the transaction back by itself. */
#define TRANSACTION_MS 60000

/* ---- statements ---- */

bool doctor_is_node(const struct doctor_request *request)
{
    return request->caller == NULL || request->caller->is_node;
}

const char *doctor_user(const struct doctor_request *request)
{
    return doctor_is_node(request) ? request->coord->config->clickhouse_user
                                   : request->caller->user;
}

void doctor_select(struct coord *coord, const struct access_caller *caller, struct ch_shape shape,
                   struct buf *sql, ch_answer_cb *done, void *arg)
{
    struct ch_param account[ACCESS_ACCOUNT_HEADERS];
    const struct ch_statement statement = {
        .sql = buf_str(sql),
        .account = account,
        .n_account = caller && !caller->is_node ? access_account(caller, account) : 0,
        .shape = shape,
        .timeout_ms = STATEMENT_MS,
    };
    ch_query(coord->client, &statement, done, arg);
    buf_clear(sql);
}

void doctor_ask(struct coord *coord, const struct access_caller *caller, struct buf *sql,
                ch_answer_cb *done, void *arg)
{
    doctor_select(coord, caller, CH_UNREAD, sql, done, arg);
}

/* One answer of ClickHouse is limited in size, so a list comes in pages. */
#define PAGE_TABLES   "1000"
#define PAGE_TABLES_N 1000u

struct listing {
    const struct doctor_request *request;
    doctor_tables_cb *done;
    void *arg;
    json_t *tables;
};

static void list_page(struct listing *listing, const char *database, const char *table);

static bool is_ours(const struct coord *coord, const char *database)
{
    return strcmp(database, coord->config->database) == 0 ||
           mirror_owns(coord->config->database, database) ||
           inbox_owns(coord->config->database, database);
}

static void page_listed(void *arg, const struct ch_answer *answer)
{
    struct listing *listing = arg;
    const struct doctor_request *request = listing->request;
    const json_t *rows = answer->rows, *row;
    size_t i;
    json_array_foreach (rows, i, row)
        if (request->table || !is_ours(request->coord, member_at(row, 0)))
            json_array_append_new(listing->tables,
                                  json_pack("{s:s, s:s, s:s, s:b}", "database", member_at(row, 0),
                                            "table", member_at(row, 1), "engine", member_at(row, 2),
                                            "has_views", *member_at(row, 3) == '1'));
    if (json_array_size(rows) == PAGE_TABLES_N) {
        row = json_array_get(rows, PAGE_TABLES_N - 1);
        list_page(listing, member_at(row, 0), member_at(row, 1));
    } else if (rows) {
        listing->done(listing->arg, listing->tables, NULL);
        free(listing);
    } else {
        listing->done(listing->arg, NULL, answer->error);
        json_decref(listing->tables);
        free(listing);
    }
}

/* Lists the tables after this one. */
static void list_page(struct listing *listing, const char *database, const char *table)
{
    const struct doctor_request *request = listing->request;
    struct buf sql = {0};
    sql_put(&sql,
            "SELECT database, name, engine, toString(notEmpty(dependencies_table))"
            " FROM system.tables"
            " WHERE (database > %q OR database = %q AND name > %q)",
            database, database, table);
    if (request->database)
        sql_put(&sql, " AND database = %q", request->database);
    else
        buf_puts(&sql, " AND database NOT IN ('', 'system', 'information_schema', "
                       "'INFORMATION_SCHEMA') AND " CH_LOCAL_DATABASES);
    if (request->table)
        sql_put(&sql, " AND name = %q", request->table);
    else
        buf_puts(&sql, " AND engine NOT LIKE '%View' AND engine != 'Dictionary'"
                       " AND name NOT LIKE '.inner%'");
    buf_puts(&sql, " ORDER BY database, name LIMIT " PAGE_TABLES);
    doctor_select(request->coord, request->caller, CH_JSON_ROWS("tttt"), &sql, page_listed,
                  listing);
}

void doctor_list_tables(const struct doctor_request *request, doctor_tables_cb *done, void *arg)
{
    struct listing *listing = mem_alloc(sizeof *listing);
    *listing = (struct listing){request, done, arg, json_array()};
    list_page(listing, "", "");
}

/* ---- transactions ---- */

struct trial {
    const struct doctor_request *request;
    const char *xid;
    doctor_trial_cb *done;
    void *arg;
    const char *rows; /* NULL when they are sent */
    struct coord_write *write;
};

static struct trial *trial_new(const struct doctor_request *request, const char *xid,
                               doctor_trial_cb *done, void *arg)
{
    struct trial *trial = mem_alloc(sizeof *trial);
    *trial = (struct trial){.request = request, .xid = xid, .done = done, .arg = arg};
    return trial;
}

static void trial_end(void *arg, const struct coord_reply *reply)
{
    struct trial *trial = arg;
    struct error error = {0};
    if (reply->code && reply->error)
        error_copy(&error, reply->error);
    if (reply->code)
        error.code = reply->code;
    else if (reply->pending)
        error_set(&error, CHXA_E_BUSY, "transaction %s is still running: see chxa show %s",
                  trial->xid, trial->xid);
    trial->done(trial->arg, error.code ? &error : NULL);
    error_clear(&error);
    free(trial);
}

static void send_rows(void *arg, bool want)
{
    struct trial *trial = arg;
    const char *rows = trial->rows;
    if (!want || rows == NULL)
        return;
    trial->rows = NULL;
    if (*rows)
        coord_write_data(trial->write, rows, strlen(rows));
    coord_write_end(trial->write);
}

static void begun(void *arg, const struct coord_reply *reply)
{
    struct trial *trial = arg;
    const struct doctor_request *request = trial->request;
    if (reply->code) {
        trial_end(trial, reply);
        return;
    }
    char *limit = ch_upload_obstacle(request->coord->client);
    if (limit) {
        struct error error = {0};
        error_set(&error, CHXA_E_BUSY,
                  "each new write waits for %s: raise that setting, or try again later", limit);
        trial_end(trial, &(struct coord_reply){.code = error.code, .error = &error});
        error_clear(&error);
        free(limit);
        return;
    }
    struct buf sql = {0};
    sql_put(&sql, "INSERT INTO %t FORMAT TSV", request->database, request->table);
    struct coord_share share = request->share;
    if (request->hop && share.tried_as == NULL)
        share.tried_as = doctor_user(request);
    const struct coord_write_params params = {
        .xid = trial->xid,
        .query = buf_str(&sql),
        .caller = request->caller,
        .share = share,
        .is_trial = true,
        .only_plans = request->is_brief,
        .flow = send_rows,
    };
    trial->write = coord_write_start(request->coord, &params, trial_end, trial);
    buf_clear(&sql);
}

void doctor_write(const struct doctor_request *request, const char *xid, const char *rows,
                  doctor_trial_cb *done, void *arg)
{
    struct trial *trial = trial_new(request, xid, done, arg);
    const struct coord_begin params = {
        .timeout_ms = TRANSACTION_MS, .options.copies = 1, .caller = request->caller};
    trial->rows = rows;
    coord_begin(request->coord, xid, &params, begun, trial);
}

void doctor_finish(const struct doctor_request *request, const char *xid, enum txn_event event,
                   doctor_trial_cb *done, void *arg)
{
    coord_finish(request->coord, request->caller, xid, event, NULL, NULL, FINISH_MS, trial_end,
                 trial_new(request, xid, done, arg));
}

static void ended(void *arg, const struct coord_reply *reply)
{
    struct trial *trial = arg;
    if (reply->code || reply->pending)
        trial_end(trial, reply);
    else
        coord_forget(trial->request->coord, NULL, trial->xid, trial_end, trial);
}

static void found(void *arg, const struct coord_reply *reply)
{
    struct trial *trial = arg;
    if (reply->code) {
        trial_end(trial, reply->code == CHXA_E_TXN_NOT_FOUND ? &(struct coord_reply){0} : reply);
        return;
    }
    enum chxa_state state = reply->record->state;
    bool commits = state == CHXA_COMMITTING || state == CHXA_COMMITTED;
    /* As the node: another user's self-test may have left it. */
    coord_finish(trial->request->coord, NULL, trial->xid, commits ? TXN_COMMIT : TXN_ROLLBACK, NULL,
                 NULL, FINISH_MS, ended, trial);
}

void doctor_remove(const struct doctor_request *request, const char *xid, doctor_trial_cb *done,
                   void *arg)
{
    coord_get(request->coord, xid, found, trial_new(request, xid, done, arg));
}
