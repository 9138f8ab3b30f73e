/* SPDX-License-Identifier: Apache-2.0
 *
 * Breaks each invariant of a plain commit, and expects its assertion to stop the process. Each test
 * first shows that the step may run without the fault.
 */
#include "base/mem.h"
#include "lib/suite.h"
#include "op/commit/commit_private.h"
#include "op/commit/commit_state.h"

#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

static struct commit_part part;
static struct commit_table tables[2];
static struct txn_commit txn_commit;
static struct txn txn;
static struct commit commit;
static size_t chunk[] = {0};

/* A prepared transaction at the end of pass one. The current table has one part. */
static void setup(void)
{
    part = (struct commit_part){.todo = PART_MOVE, .fate = FATE_OPEN};
    tables[0] = (struct commit_table){.parts = &part, .n_parts = 1, .was_checked = true};
    tables[1] = (struct commit_table){.was_checked = true};
    txn = (struct txn){.record = {.xid = mem_strdup("x"), .state = CHXA_PREPARED},
                       .commit = &txn_commit};
    commit = (struct commit){.op.txn = &txn,
                             .tables = tables,
                             .n_tables = 2,
                             .chunk = chunk,
                             .n_chunk = 1,
                             .explained = true};
}

static bool aborts(op_step_run *run)
{
    int status = 0;
    pid_t child = fork();
    ck_assert_int_ge(child, 0);
    if (child == 0) {
        setrlimit(RLIMIT_CORE, &(struct rlimit){0});
        close(STDERR_FILENO);
        run(&commit.op);
        _exit(0);
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert(status == 0 || (WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT));
    return status != 0;
}

static bool is_stopped(op_step_run *step)
{
    static struct op_step row;
    static const struct op_kind kind = {.steps = &row, .n_steps = 1};
    row.run = step;
    commit.op.kind = &kind;
    return aborts(commit_guard);
}

START_TEST(decides_with_an_unchecked_table)
{
    ck_assert(!is_stopped(commit_decide));
    if (_i == 0)
        tables[1].was_checked = false;
    else if (_i == 1)
        tables[1].trouble.code = CHXA_E_BLOCKED;
    else
        commit.explained = false;
    ck_assert(is_stopped(commit_decide));
}

static op_step_run *const publishing[] = {commit_clone, commit_move, commit_send, commit_attach};

START_TEST(publishes_before_the_decision)
{
    txn.record.state = CHXA_COMMITTING;
    ck_assert(!is_stopped(publishing[_i]));
    txn.record.state = CHXA_PREPARED;
    ck_assert(is_stopped(publishing[_i]));
}

static void roll_back(struct op *op)
{
    txn_set_state(op->txn, CHXA_ABORTING);
}

START_TEST(rolls_back_after_the_decision)
{
    ck_assert(!aborts(roll_back));
    txn.record.state = CHXA_COMMITTING;
    ck_assert(aborts(roll_back));
}

START_TEST(attaches_a_part_again)
{
    txn.record.state = CHXA_COMMITTING;
    ck_assert(!is_stopped(publishing[_i]));
    part.todo = PART_DOUBTED;
    ck_assert(is_stopped(publishing[_i]));
    part = (struct commit_part){.todo = PART_MOVE, .fate = FATE_SURE};
    ck_assert(is_stopped(publishing[_i]));
}

START_TEST(attaches_without_the_journal)
{
    txn.record.state = CHXA_COMMITTING;
    ck_assert(!is_stopped(commit_attach));
    tables[0].unsent = true;
    ck_assert(is_stopped(commit_attach));
}

START_TEST(records_with_an_open_part)
{
    txn.record.state = CHXA_COMMITTING;
    part.fate = FATE_SURE;
    tables[0].done = tables[1].done = true;
    ck_assert(!is_stopped(commit_record));
    if (_i == 0)
        part.fate = FATE_OPEN;
    else
        tables[1].done = false;
    ck_assert(is_stopped(commit_record));
}

START_TEST(clears_before_the_outcome)
{
    txn.record.state = CHXA_COMMITTED;
    ck_assert(!is_stopped(commit_clear));
    txn.record.state = CHXA_COMMITTING;
    ck_assert(is_stopped(commit_clear));
}

int main(void)
{
    return suite_main(60, setup, NULL, {decides_with_an_unchecked_table, 3},
                      {publishes_before_the_decision, ROWS(publishing)},
                      {rolls_back_after_the_decision, 1}, {attaches_a_part_again, ROWS(publishing)},
                      {attaches_without_the_journal, 1}, {records_with_an_open_part, 2},
                      {clears_before_the_outcome, 1});
}
