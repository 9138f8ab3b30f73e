/* SPDX-License-Identifier: Apache-2.0
 *
 * The doctor's self-test (doctor.h): a commit and a rollback in a throwaway table.
 *
 * It runs to its end even if the client goes away. The table and the transaction have fixed names
 * for each node, and the test first removes both. So what a crash leaves is gone after the next
 * self-test in that database. The table is dropped only after the transaction has ended, because a
 * decided commit would otherwise be blocked for good.
 */
#include "op/doctor/doctor_private.h"
#include "op/doctor/doctor_state.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_codes.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

#define ROWS   "1\n2\n3\n"
#define N_ROWS 3u

struct self_test {
    struct doctor_request request; /* with the throwaway table */
    struct coord *coord;
    bool replicated;
    bool names_path; /* the CREATE gives a path in ZooKeeper */
    bool created;
    size_t at;
    char *database; /* if the request has named none */
    char *table, *xid;
    json_t *finding;
};

typedef void test_step(struct self_test *test);
static test_step choose_database, remove_txn, drop_table, create_table, write_rows, prepare, commit,
    rollback, count_rows;

static const struct {
    test_step *run;
    const char *what;
    unsigned rows; /* that count_rows expects */
} steps[] = {
    {choose_database, "choose a database", 0},
    {remove_txn, "end the transaction of an earlier self-test", 0},
    {drop_table, "drop the table of an earlier self-test", 0},
    {create_table, "create a table", 0},
    {write_rows, "write", 0},
    {prepare, "prepare", 0},
    {count_rows, "hide prepared rows", 0},
    {commit, "commit", 0},
    {count_rows, "show committed rows", N_ROWS},
    {remove_txn, "forget the commit", 0},
    {write_rows, "write again", 0},
    {prepare, "prepare again", 0},
    {rollback, "roll back", 0},
    {count_rows, "hide rows after a rollback", N_ROWS},
    /* These two also run after a failure. */
    {remove_txn, "end the transaction", 0},
    {drop_table, "drop the table", 0},
};
#define N_STEPS  (sizeof steps / sizeof steps[0])
#define CLEAN_UP (N_STEPS - 2)

static void test_run(struct self_test *test, size_t at)
{
    test->at = at;
    if (at < N_STEPS && !test->coord->halted) {
        steps[at].run(test);
        return;
    }
    if (at < N_STEPS)
        finding_set(test->finding, DOCTOR_FAILED, "the node is stopping");
    test->coord->doctor->self_testing = false;
    test->request.done(test->request.arg, test->finding);
    free(test->database);
    free(test->table);
    free(test->xid);
    free(test);
}

static void step_ended(void *arg, const struct error *error)
{
    struct self_test *test = arg;
    const char *what = steps[test->at].what;
    if (error == NULL) {
        test_run(test, test->at + 1);
    } else if (test->at < CLEAN_UP) {
        finding_fail(test->finding, test->coord, error);
        finding_set(test->finding, DOCTOR_FAILED, "cannot %s: %s", what, error_message(error));
        test_run(test, test->created ? CLEAN_UP : N_STEPS);
    } else {
        const char *before = json_string_value(json_object_get(test->finding, "message"));
        finding_set(test->finding, DOCTOR_FAILED,
                    "%s\n%s.%s is left until the next self-test: cannot %s: %s", before,
                    test->request.database, test->table, what, error_message(error));
        test_run(test, N_STEPS);
    }
}

bool doctor_self_test(const struct doctor_request *request, bool replicated)
{
    struct coord *coord = request->coord;
    if (coord->doctor == NULL)
        coord->doctor = mem_alloc(sizeof *coord->doctor);
    if (coord->doctor->self_testing)
        return false;
    coord->doctor->self_testing = true;
    struct self_test *test = mem_alloc(sizeof *test);
    test->request = *request;
    test->coord = coord;
    test->replicated = test->names_path = replicated;
    test->request.table = test->table = mem_printf("chxa_self_test_%s", coord->config->node);
    test->xid = mem_printf(TXN_SELF_TEST_PREFIX "%s", coord->config->node);
    test->finding = finding_new(replicated ? "ReplicatedMergeTree" : "MergeTree");
    test_run(test, 0);
    return true;
}

/* ---- the table ---- */

static void database_known(struct self_test *test)
{
    finding_set(test->finding, DOCTOR_OK, "committed and rolled back in %s.%s",
                test->request.database, test->table);
    step_ended(test, NULL);
}

static void database_chosen(void *arg, const char *database, const struct error *error)
{
    struct self_test *test = arg;
    if (database) {
        test->request.database = test->database = mem_strdup(database);
        database_known(test);
    } else if (error) {
        step_ended(test, error);
    } else {
        finding_set(test->finding, DOCTOR_FAILED,
                    "chxad's account %s may not write into any database yet. Create yours, and "
                    "name it to see the missing grants: chxa doctor DATABASE --self-test",
                    test->coord->config->clickhouse_user);
        test_run(test, N_STEPS);
    }
}

static void choose_database(struct self_test *test)
{
    if (test->request.database)
        database_known(test);
    else
        doctor_choose_database(&test->request, database_chosen, test);
}

/* Ends a CREATE or DROP step. After a denial, adds the grants that the caller lacks and replaces
 * ClickHouse's message, which would be taken for one about the node's account. */
static void ddl_ended(void *arg, const struct ch_answer *answer)
{
    struct self_test *test = arg;
    const char *user = doctor_user(&test->request);
    if (answer->ch_code == CH_ACCESS_DENIED) {
        if (strstr(error_message(answer->error), "TABLE ENGINE")) {
            finding_grant(test->finding, "GRANT TABLE ENGINE ON MergeTree TO %i", user);
            finding_grant(test->finding, "GRANT TABLE ENGINE ON ReplicatedMergeTree TO %i", user);
        } else {
            finding_grant(test->finding, "GRANT CREATE TABLE, DROP TABLE, INSERT ON %t TO %i",
                          test->request.database, test->table, user);
        }
        error_set(answer->error, CHXA_E_ACCESS_DENIED, "user %s lacks a grant", user);
    }
    step_ended(test, answer->code ? answer->error : NULL);
}

static void drop_table(struct self_test *test)
{
    struct buf sql = {0};
    sql_put(&sql, "DROP TABLE IF EXISTS %t%s", test->request.database, test->table,
            test->coord->caps.has_drop_sync ? " SYNC" : "");
    doctor_ask(test->coord, test->request.caller, &sql, ddl_ended, test);
}

static void table_created(void *arg, const struct ch_answer *answer)
{
    struct self_test *test = arg;
    if (answer->ch_code == CH_NO_ZOOKEEPER || answer->ch_code == CH_NO_ELEMENTS_IN_CONFIG) {
        finding_set(test->finding, DOCTOR_SKIPPED, "ClickHouse is not set up for replication");
        test_run(test, N_STEPS);
    } else if (test->names_path &&
               (answer->ch_code == CH_BAD_ARGUMENTS || answer->ch_code == CH_INCORRECT_QUERY)) {
        test->names_path = false; /* a Replicated database chooses the path itself */
        create_table(test);
    } else {
        test->created = answer->code != CHXA_E_CLICKHOUSE_REJECTED;
        ddl_ended(test, answer);
    }
}

static void create_table(struct self_test *test)
{
    struct buf sql = {0};
    sql_put(&sql, "CREATE TABLE %t (n UInt8) ENGINE = %sMergeTree", test->request.database,
            test->table, test->replicated ? "Replicated" : "");
    /* At the top of the tree, because the DROP leaves a path's parents behind. */
    if (test->names_path)
        buf_printf(&sql, "('/chxa-self-test-%llx-%lld', 'only')",
                   (unsigned long long)test->coord->random_id, (long long)clock_wall_ms());
    buf_puts(&sql, " ORDER BY n");
    doctor_ask(test->coord, test->request.caller, &sql, table_created, test);
}

static void rows_counted(void *arg, const struct ch_answer *answer)
{
    struct self_test *test = arg;
    unsigned long rows = answer->code ? 0 : ch_number(answer->rows, 0, 0);
    int code = answer->code;
    if (code == 0 && rows != steps[test->at].rows)
        code = error_set(answer->error, CHXA_E_TARGET_UNSUPPORTED,
                         "the table has %lu rows, not %u. Do not use chxa with this ClickHouse",
                         rows, steps[test->at].rows);
    step_ended(test, code ? answer->error : NULL);
}

static void count_rows(struct self_test *test)
{
    struct buf sql = {0};
    /* The condition makes ClickHouse read the parts. */
    sql_put(&sql, "SELECT count() FROM %t WHERE NOT ignore(n)", test->request.database,
            test->table);
    doctor_select(test->coord, NULL, CH_ROW("n"), &sql, rows_counted, test);
}

/* ---- the transaction ---- */

static void rows_written(void *arg, const struct error *error)
{
    struct self_test *test = arg;
    /* The node's account cannot see the table. */
    if (error && (error->code == CHXA_E_TARGET_NOT_FOUND || (error->causes & CAUSE_TABLE_UNSHOWN)))
        finding_grant_listed(test->finding, &test->request, GRANT_WRITE, test->request.database);
    step_ended(test, error);
}

static void write_rows(struct self_test *test)
{
    doctor_write(&test->request, test->xid, ROWS, rows_written, test);
}

static void prepare(struct self_test *test)
{
    doctor_finish(&test->request, test->xid, TXN_PREPARE, step_ended, test);
}

static void commit(struct self_test *test)
{
    doctor_finish(&test->request, test->xid, TXN_COMMIT, step_ended, test);
}

static void rollback(struct self_test *test)
{
    doctor_finish(&test->request, test->xid, TXN_ROLLBACK, step_ended, test);
}

static void remove_txn(struct self_test *test)
{
    doctor_remove(&test->request, test->xid, step_ended, test);
}
