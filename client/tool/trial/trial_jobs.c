/* SPDX-License-Identifier: Apache-2.0
 *
 * The jobs of a trial, and how it runs and judges them (trial.h).
 *
 * Each job has a year of its own in the tables. A comparison reads all years but those of jobs that
 * did not pass. So it finds what a job did to other rows, and one failure causes no others.
 */
#include "trial.h"

#include "client/tool/load/input/load_bytes.h"

#include <stdlib.h>
#include <string.h>

static constexpr unsigned ALL_TABLES = (unsigned)TRIAL_TWINS * TRIAL_TABLES;

#define FIRST_YEAR 2001U
#define SMALL_ROWS 1000U
#define LARGE_ROWS 1000000U
#define TIMED_MS   3000.0 /* a timed job begins no round after this time */
#define ROUNDS_MAX 25U

enum verb {
    END,
    OLD_ROWS, /* both twins get these directly, before the job */
    INSERT_BODY,
    INSERT_SELECT,
    DELETE_DAY, /* January 1 */
    DROP_MONTH, /* January */
};

/* Rows are spread over the first days of this list: January 1 to 3, February 1 to 3. */
enum { ONE_DAY = 1, ONE_MONTH = 3, TWO_MONTHS = 6 };

struct step {
    enum verb verb;
    unsigned first_id, rows, days;
};

enum ending { COMMIT, ROLLBACK, TWO_PHASES };

/* Where two INSERTs share ids, the later one must win in TABLE_LATEST. */
static const struct job {
    struct trial_job_info info;
    struct step steps[4];
    enum ending ending;
    unsigned needs;
} jobs[TRIAL_JOBS] = {
    {{"load", "load rows", 0},
     {{INSERT_BODY, 0, 3000, TWO_MONTHS}, {INSERT_BODY, 2000, 3000, TWO_MONTHS}},
     COMMIT,
     0},
    {{"insert_select", "INSERT … SELECT", 0},
     {{INSERT_SELECT, 0, 30000, TWO_MONTHS}, {INSERT_SELECT, 20000, 30000, TWO_MONTHS}},
     COMMIT,
     0},
    {{"rollback", "roll back", 0},
     {{OLD_ROWS, 0, 3000, TWO_MONTHS}, {INSERT_BODY, 2000, 3000, TWO_MONTHS}},
     ROLLBACK,
     0},
    {{"two_phases", "prepare, then commit", 0},
     {{INSERT_BODY, 0, 3000, TWO_MONTHS}},
     TWO_PHASES,
     0},
    {{"reload", "delete a day, and reload it", 0},
     {{OLD_ROWS, 0, 3000, TWO_MONTHS}, {DELETE_DAY, 0, 0, 0}, {INSERT_BODY, 2900, 400, ONE_DAY}},
     COMMIT,
     NEED_DELETE},
    {{"replace_partition", "replace a partition", 0},
     {{OLD_ROWS, 0, 3000, TWO_MONTHS}, {DROP_MONTH, 0, 0, 0}, {INSERT_BODY, 2900, 900, ONE_MONTH}},
     COMMIT,
     NEED_DROP_PARTITION},
    {{"small", "insert 1000 rows", SMALL_ROWS}, {{INSERT_BODY, 0, SMALL_ROWS, ONE_DAY}}, COMMIT, 0},
    {{"large", "insert a million rows", LARGE_ROWS},
     {{INSERT_SELECT, 0, LARGE_ROWS, ONE_DAY}},
     COMMIT,
     0},
};

/* One job on the tables of one kind. Its functions return false once it cannot pass. */
struct run {
    struct trial *trial;
    enum trial_kind kind;
    struct trial_setup *setup;
    const struct job *job;
    unsigned year, round;
    const char *xid;
    double spent_ms;             /* in statements */
    struct trial_answer failure; /* of a statement */
    const char *difference;
};

/* What a table on one server holds. */
struct digest {
    const char *rows, *hash;
};
struct contents {
    struct digest of[TRIAL_TWINS][TRIAL_TABLES];
};

const struct trial_job_info *trial_job_info(size_t job)
{
    return &jobs[job].info;
}

/* ---- statements ---- */

static double now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

/* True if replication brings this server what is done at an earlier one. */
static bool follows(const struct trial_setup *setup, size_t i)
{
    return i && setup->servers[i].is_replicated &&
           setup->servers[i].shard == setup->servers[i - 1].shard;
}

static bool has_replicas(const struct trial_setup *setup, size_t i)
{
    return follows(setup, i) || (i + 1 < setup->n_servers && follows(setup, i + 1));
}

/* Returns the parameter that turns off the user's insert_quorum, if a replicated table of the setup
 * has only one replica. ClickHouse would refuse its INSERTs, or with 'auto' never answer. */
static const char *quorum_of(const struct trial_setup *setup)
{
    for (size_t i = 0; i < setup->n_servers; i++)
        if (setup->servers[i].is_replicated && !has_replicas(setup, i))
            return "&insert_quorum=0";
    return "";
}

/* Sends a statement of the job. `session` is as for trial_send. */
static bool send_to(struct run *run, const struct trial_server *server, const char *session,
                    const char *sql)
{
    if (trial_is_stopped(run->trial))
        return false;
    double began_ms = now_ms();
    run->failure = trial_send(run->trial, server, session, quorum_of(run->setup), sql);
    run->spent_ms += now_ms() - began_ms;
    if (run->failure.error == NULL && run->failure.was_repeated)
        run->failure.error = "a statement had to be sent twice, so the tables cannot be compared";
    return run->failure.error == NULL;
}

static bool send_in_session(struct run *run, const char *sql)
{
    return send_to(run, &run->trial->home, run->trial->id, sql);
}

static const char *table_of(const struct run *run, enum trial_twin twin, enum trial_table table)
{
    return trial_qualified(run->trial, trial_table_name(run->trial, run->kind, twin, table));
}

/* No two steps or rounds have the same rows, so that ClickHouse deduplicates none. No row has 0
 * cents, so that a double changes their sum. */
static const char *insert_sql(const struct run *run, const struct step *step, enum trial_twin twin)
{
    const char *table =
        trial_qualified(run->trial, trial_entrance_name(run->trial, run->kind, twin));
    unsigned first = step->first_id + run->round * step->rows;
    if (step->verb == INSERT_SELECT)
        return tool_printf(
            "INSERT INTO %s SELECT makeDate(%u, 1 + intDiv(number %% %u, 3), 1 + number %% %u %% "
            "3),"
            " number, number %% 997 + %u, concat('row ', toString(number)) FROM numbers(%u, %u)",
            table, run->year, step->days, step->days, first + 1, first, step->rows);
    struct load_bytes rows = {0};
    for (unsigned id = first; id < first + step->rows; id++) {
        char row[80];
        unsigned day = id % step->days;
        int len = snprintf(row, sizeof row, "%u-0%u-0%u,%u,%u,row %u\n", run->year, 1 + day / 3,
                           1 + day % 3, id, id % 997 + first + 1, id);
        load_bytes_add(&rows, row, (size_t)len);
    }
    load_bytes_put(&rows, '\0');
    return tool_printf("INSERT INTO %s FORMAT CSV\n%s", table, (char *)tool_keep(rows.data));
}

static const char *removal_sql(const struct run *run, enum verb verb, const char *table)
{
    if (verb == DROP_MONTH)
        return tool_printf("ALTER TABLE %s DROP PARTITION %u01", table, run->year);
    return tool_printf(
        "DELETE FROM %s WHERE day = '%u-01-01' SETTINGS lightweight_deletes_sync = 2", table,
        run->year);
}

static bool remove_directly(struct run *run, enum verb verb, enum trial_table table)
{
    const char *sql = removal_sql(run, verb, table_of(run, TWIN_DIRECT, table));
    for (size_t i = 0; i < run->setup->n_servers; i++)
        if (!follows(run->setup, i) && !send_to(run, &run->setup->servers[i], NULL, sql))
            return false;
    return true;
}

static bool remove_in_txn(struct run *run, enum verb verb, enum trial_table table)
{
    const char *name = table_of(run, TWIN_TXN, table);
    if (run->kind == TRIAL_SHARDS)
        name = tool_printf("%s ON CLUSTER %s", name, trial_string(run->trial->cluster));
    return send_in_session(run, removal_sql(run, verb, name));
}

static bool add_old_rows(struct run *run)
{
    const struct step *step = run->job->steps;
    const struct trial_server *home = &run->trial->home;
    return step->verb != OLD_ROWS ||
           (send_to(run, home, NULL, insert_sql(run, step, TWIN_DIRECT)) &&
            send_to(run, home, NULL, insert_sql(run, step, TWIN_TXN)));
}

static bool send_steps(struct run *run, enum trial_twin twin)
{
    bool ok = true;
    for (const struct step *step = run->job->steps; ok && step->verb != END; step++)
        if (step->verb == DELETE_DAY || step->verb == DROP_MONTH)
            for (enum trial_table table = 0; ok && table < TRIAL_TABLES; table++)
                ok = (twin == TWIN_TXN ? remove_in_txn : remove_directly)(run, step->verb, table);
        else if (step->verb != OLD_ROWS)
            ok = send_to(run, &run->trial->home, twin == TWIN_TXN ? run->trial->id : NULL,
                         insert_sql(run, step, twin));
    return ok;
}

/* Runs the transaction up to its last statement. */
static bool stage(struct run *run)
{
    struct trial *trial = run->trial;
    run->xid = tool_printf("'" TRIAL_TXN_PREFIX "%s-%u'", trial->id, ++trial->n_transactions);
    return send_in_session(run, tool_printf("BEGIN TRANSACTION %s", run->xid)) &&
           send_steps(run, TWIN_TXN) &&
           (run->job->ending != TWO_PHASES ||
            send_in_session(run, tool_printf("PREPARE TRANSACTION %s", run->xid)));
}

static bool finish(struct run *run)
{
    if (run->job->ending != TWO_PHASES)
        return send_in_session(run, run->job->ending == COMMIT ? "COMMIT" : "ROLLBACK");
    return send_to(run, &run->trial->home, tool_printf("%s-later", run->trial->id),
                   tool_printf("COMMIT PREPARED %s", run->xid));
}

/* ---- comparing ---- */

static const char *digests_sql(const struct run *run)
{
    const char *years = "0", *selects = NULL;
    for (unsigned job = 0; FIRST_YEAR + job < run->year; job++)
        if (run->setup->results[job].status != TRIAL_PASSED)
            years = tool_printf("%s, %u", years, FIRST_YEAR + job);
    for (unsigned i = 0; i < ALL_TABLES; i++) {
        enum trial_table table = i % TRIAL_TABLES;
        const char *one =
            tool_printf("SELECT %u AS place, count() AS total, sum(cityHash64(*)) AS "
                        "hash FROM %s%s WHERE toYear(day) NOT IN (%s)",
                        i, table_of(run, i / TRIAL_TABLES, table),
                        trial_table_combines(run->setup, table) ? " FINAL" : "", years);
        selects = selects ? tool_printf("%s UNION ALL %s", selects, one) : one;
    }
    return tool_printf("SELECT total, hash FROM (%s) ORDER BY place", selects);
}

static bool read_server(struct run *run, size_t at, struct contents *ret_contents)
{
    const struct trial_setup *setup = run->setup;
    const struct trial_server *server = &setup->servers[at];
    for (unsigned i = 0; has_replicas(setup, at) && i < ALL_TABLES; i++)
        if (!send_to(run, server, NULL,
                     tool_printf("SYSTEM SYNC REPLICA %s",
                                 table_of(run, i / TRIAL_TABLES, i % TRIAL_TABLES))))
            return false;
    run->failure = trial_select(run->trial, server, digests_sql(run));
    for (unsigned i = 0; run->failure.error == NULL && i < ALL_TABLES; i++) {
        const char *row[2];
        if (trial_next_row(&run->failure, row, 2))
            ret_contents->of[i / TRIAL_TABLES][i % TRIAL_TABLES] = (struct digest){row[0], row[1]};
        else
            run->failure.error = "the answer to a comparison was cut short";
    }
    return run->failure.error == NULL;
}

/* Returns the contents of each server, or NULL. */
static const struct contents *read_all(struct run *run)
{
    struct contents *all = tool_alloc(run->setup->n_servers * sizeof *all);
    for (size_t i = 0; i < run->setup->n_servers; i++)
        if (!read_server(run, i, &all[i]))
            return NULL;
    return all;
}

static bool is_same(const struct digest *left, const struct digest *right)
{
    return strcmp(left->rows, right->rows) == 0 && strcmp(left->hash, right->hash) == 0;
}

/* Checks that the twin with transactions holds, on each server, what `expected` has for `twin`. */
static bool matches(struct run *run, const struct contents *found, const struct contents *expected,
                    enum trial_twin twin, const char *when)
{
    for (size_t i = 0; found && i < run->setup->n_servers; i++)
        for (enum trial_table table = 0; table < TRIAL_TABLES; table++) {
            const struct digest *has = &found[i].of[TWIN_TXN][table];
            const struct digest *wanted = &expected[i].of[twin][table];
            if (is_same(has, wanted))
                continue;
            run->difference = tool_printf(
                "%s, %s at %s has %s rows%s", when, trial_table_title(table),
                run->setup->servers[i].node, has->rows,
                strcmp(has->rows, wanted->rows) == 0 ? ", but not the right ones"
                                                     : tool_printf(" instead of %s", wanted->rows));
            return false;
        }
    return found != NULL;
}

/* Compares the twins. That proves nothing if a row policy, say, hides the job's rows in both. */
static bool twins_agree(struct run *run, const struct contents *before)
{
    const struct contents *after = read_all(run);
    bool is_rollback = run->job->ending == ROLLBACK;
    if (!matches(run, after, after, TWIN_DIRECT,
                 is_rollback ? "after the rollback" : "after the commit"))
        return false;
    for (enum trial_table table = 0; table < TRIAL_TABLES; table++) {
        bool is_shown = false;
        for (size_t i = 0; i < run->setup->n_servers; i++) {
            const struct digest *now = &after[i].of[TWIN_DIRECT][table];
            is_shown |= is_rollback ? strcmp(now->rows, "0") != 0
                                    : !is_same(now, &before[i].of[TWIN_DIRECT][table]);
        }
        if (!is_shown) {
            run->failure.error = "even the rows of direct statements do not show: check the user's "
                                 "row policies";
            return false;
        }
    }
    return true;
}

/* ---- jobs ---- */

static bool run_once(struct run *run)
{
    const struct contents *before = add_old_rows(run) ? read_all(run) : NULL;
    return before && stage(run) &&
           matches(run, read_all(run), before, TWIN_TXN, "before the transaction's end") &&
           finish(run) && (run->job->ending == ROLLBACK || send_steps(run, TWIN_DIRECT)) &&
           twins_agree(run, before);
}

static int by_time(const void *left, const void *right)
{
    double a = *(const double *)left, b = *(const double *)right;
    return (a > b) - (a < b);
}

/* The twins take turns, so that a busy moment slows down both. */
static bool run_timed(struct run *run, struct trial_result *result)
{
    const struct contents *before = read_all(run);
    double took_ms[TRIAL_TWINS][ROUNDS_MAX], end_ms = now_ms() + TIMED_MS;
    if (before == NULL)
        return false;
    do {
        run->spent_ms = 0;
        if (!send_steps(run, TWIN_DIRECT))
            return false;
        took_ms[TWIN_DIRECT][run->round] = run->spent_ms;
        run->spent_ms = 0;
        if (!stage(run) || !finish(run))
            return false;
        took_ms[TWIN_TXN][run->round] = run->spent_ms;
    } while (++run->round < ROUNDS_MAX && now_ms() < end_ms);
    if (!twins_agree(run, before))
        return false;
    unsigned n = result->rounds = run->round;
    for (enum trial_twin twin = 0; twin < TRIAL_TWINS; twin++) {
        qsort(took_ms[twin], n, sizeof took_ms[twin][0], by_time);
        result->took_ms[twin] = (took_ms[twin][(n - 1) / 2] + took_ms[twin][n / 2]) / 2;
    }
    return true;
}

/* Judges a failed statement: a job that a grant or an interruption kept from running is skipped. */
static struct trial_result result_of(struct trial *trial, enum trial_kind kind, unsigned needs,
                                     const struct trial_answer *failure)
{
    if (failure->error == NULL || failure->error == trial->stopped)
        return (struct trial_result){.why = trial->stopped};
    if (!trial_grants_explain(trial, kind, needs, failure))
        return (struct trial_result){.status = TRIAL_FAILED, .why = failure->error};
    return (struct trial_result){.why = failure->error};
}

static struct trial_result run_job(struct trial *trial, enum trial_kind kind, unsigned at)
{
    struct run run = {.trial = trial,
                      .kind = kind,
                      .setup = &trial->setups[kind],
                      .job = &jobs[at],
                      .year = FIRST_YEAR + at};
    struct trial_result result = {.status = TRIAL_PASSED};
    if (trial_is_stopped(trial))
        return (struct trial_result){.why = trial->stopped};
    trial_say(trial, tool_printf("%s tables, job %u of %d", run.setup->name, at + 1, TRIAL_JOBS),
              run.job->info.title);
    if (!trial_grants_suffice(trial, kind, run.job->needs))
        return (struct trial_result){.why = TRIAL_LACKS_GRANT};
    if (run.job->info.timed_rows ? run_timed(&run, &result) : run_once(&run))
        return result;
    if (!trial_is_stopped(trial)) {
        trial_end_transactions(trial, trial->id);
        trial_free_session(trial, &trial->home, trial->id);
    }
    if (run.difference)
        return (struct trial_result){.status = TRIAL_FAILED, .why = run.difference};
    return result_of(trial, kind, run.job->needs, &run.failure);
}

/* ---- setups ---- */

/* True if a direct INSERT would reach a node that stages it. Any other node refuses the option, and
 * so does ClickHouse. */
static bool stages_every_insert(struct trial *trial, enum trial_kind kind)
{
    const char *table = trial_qualified(trial, trial_entrance_name(trial, kind, TWIN_DIRECT));
    return trial_send(trial, &trial->home, NULL, "&chxa_views=skip",
                      tool_printf("INSERT INTO %s FORMAT CSV\n", table))
               .error == NULL;
}

/* Creates the tables. If no job can run, it returns the result of them all, which has a `why`. */
static struct trial_result set_up(struct trial *trial, enum trial_kind kind)
{
    struct trial_setup *setup = &trial->setups[kind];
    unsigned needs = NEED_TABLES | (kind == TRIAL_PLAIN ? 0 : NEED_REPLICATION) |
                     (kind == TRIAL_SHARDS ? NEED_CLUSTER : 0);
    unsigned all_needs = needs | NEED_DELETE | NEED_DROP_PARTITION | NEED_OPTIONAL;
    if (trial_is_stopped(trial))
        return (struct trial_result){.why = trial->stopped};
    if (!trial_grants_suffice(trial, kind, needs)) {
        trial_grants_suffice(trial, kind, all_needs);
        return (struct trial_result){.why = setup->obstacle ? setup->obstacle : TRIAL_LACKS_GRANT};
    }
    if (setup->obstacle)
        return (struct trial_result){.why = setup->obstacle};

    trial_say(trial, tool_printf("%s tables", setup->name), "creating them");
    struct trial_answer answer = trial_create(trial, kind);
    if (kind == TRIAL_REPLICATED &&
        (answer.code == CODE_NO_ZOOKEEPER || answer.code == CODE_NO_ELEMENTS_IN_CONFIG)) {
        setup->left_out = "ClickHouse has no ZooKeeper or Keeper";
        return (struct trial_result){.why = setup->left_out};
    }
    if (answer.error)
        return result_of(trial, kind, all_needs, &answer);
    setup->has_tables = true;
    if (stages_every_insert(trial, kind))
        return (struct trial_result){
            .why = "no INSERT is direct at a node with implicit_transactions = true. Add "
                   "--clickhouse with the URL of its ClickHouse"};
    return (struct trial_result){0};
}

void trial_run(struct trial *trial, enum trial_kind kind)
{
    struct trial_result of_all = set_up(trial, kind);
    for (unsigned at = 0; at < TRIAL_JOBS; at++)
        trial->setups[kind].results[at] = of_all.why ? of_all : run_job(trial, kind, at);
}
