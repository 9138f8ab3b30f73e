/* SPDX-License-Identifier: Apache-2.0
 *
 * The report of a trial, as text or in the document, and its exit code (trial.h).
 */
#include "trial.h"

#include "client/tool/table.h"
#include "client/tool/text.h"

#include <string.h>

#define COLUMNS_MAX 100U
#define NOT_PROVEN                                                                                 \
    "what happens in a crash, a power cut or a network failure; many writers at once; your own "   \
    "tables, views and data. The times are for narrow rows from one client."

static const char *const status_names[] = {"skipped", "passed", "failed"};

/* The servers that the report is about. */
static const struct trial_setup *widest(const struct trial *trial)
{
    return &trial->setups[trial->setups[TRIAL_SHARDS].n_servers ? TRIAL_SHARDS : TRIAL_PLAIN];
}

static unsigned count(const struct trial *trial, enum trial_status status)
{
    unsigned n = 0;
    for (const struct trial_setup *setup = trial->setups; setup < trial->setups + TRIAL_KINDS;
         setup++)
        for (size_t job = 0; setup->left_out == NULL && job < TRIAL_JOBS; job++)
            n += setup->results[job].status == status;
    return n;
}

/* ---- JSON ---- */

static json_t *job_json(const struct trial_setup *setup, size_t job)
{
    const struct trial_result *result = &setup->results[job];
    json_t *json = json_pack("{s:s, s:s, s:s, s:s?}", "job", trial_job_info(job)->name, "tables",
                             setup->name, "status", status_names[result->status], "message",
                             result->why ? text_safe(result->why) : NULL);
    if (result->rounds)
        json_object_update_new(
            json, json_pack("{s:i, s:i, s:I, s:I}", "rows", (int)trial_job_info(job)->timed_rows,
                            "rounds", (int)result->rounds, "direct_us",
                            (json_int_t)(result->took_ms[TWIN_DIRECT] * 1000), "transaction_us",
                            (json_int_t)(result->took_ms[TWIN_TXN] * 1000)));
    return json;
}

static void fill_document(const struct trial *trial, int64_t took_ms)
{
    json_t *servers = json_array(), *jobs = json_array(), *left_out = json_object();
    json_t *grants = json_array(), *remarks = json_array(), *value;
    const char *grant;
    for (size_t i = 0; i < widest(trial)->n_servers; i++) {
        const struct trial_server *server = &widest(trial)->servers[i];
        json_array_append_new(servers,
                              json_pack("{s:s, s:s, s:s, s:i}", "node", server->node, "chxad",
                                        server->chxad, "clickhouse", text_safe(server->clickhouse),
                                        "shard", server->shard ? (int)server->shard : 1));
    }
    for (const struct trial_setup *setup = trial->setups; setup < trial->setups + TRIAL_KINDS;
         setup++) {
        if (setup->left_out)
            json_object_set_new(left_out, setup->name, json_string(setup->left_out));
        for (size_t job = 0; setup->left_out == NULL && job < TRIAL_JOBS; job++)
            json_array_append_new(jobs, job_json(setup, job));
    }
    json_object_foreach (trial->grants, grant, value)
        json_array_append_new(grants, json_string(grant));
    for (size_t i = 0; i < trial->remarks.n; i++)
        json_array_append_new(remarks, json_string(text_safe(trial->remarks.items[i])));
    json_object_update_new(
        trial->tool->document,
        json_pack("{s:s, s:s?, s:s, s:s, s:s?, s:o, s:o, s:i, s:i, s:i, s:o, s:o, s:o, s:s, s:I}",
                  "database", trial->database, "cluster", trial->cluster, "user", trial->user,
                  "store", trial->store, "replication", trial->replication, "servers", servers,
                  "jobs", jobs, "passed", (int)count(trial, TRIAL_PASSED), "failed",
                  (int)count(trial, TRIAL_FAILED), "skipped", (int)count(trial, TRIAL_SKIPPED),
                  "not_tried", left_out, "grants", grants, "remarks", remarks, "not_proven",
                  NOT_PROVEN, "took_ms", (json_int_t)took_ms));
}

/* ---- text ---- */

static void put(const struct trial *trial, const char *label, const char *text)
{
    unsigned width = trial->tool->width;
    text_wrap(stdout, label, text, width && width < COLUMNS_MAX ? width : COLUMNS_MAX);
}

/* Adds an item to a list with commas, which may be NULL. */
static const char *joined(const char *list, const char *item)
{
    return list ? tool_printf("%s, %s", list, item) : item;
}

/* Lists the different versions of chxad, or of ClickHouse. */
static const char *versions_of(const struct trial_setup *setup, bool of_chxad)
{
    json_t *seen = tool_keep_json(json_object());
    const char *list = NULL;
    for (size_t i = 0; i < setup->n_servers; i++) {
        const char *version = of_chxad ? setup->servers[i].chxad : setup->servers[i].clickhouse;
        if (json_object_get(seen, version) == NULL)
            list = joined(list, version);
        json_object_set_new(seen, version, json_true());
    }
    return list;
}

static void put_heading(const struct trial *trial)
{
    const struct trial_setup *setup = widest(trial), *shards = &trial->setups[TRIAL_SHARDS];
    put(trial, "Trial       ",
        tool_printf("at node %s, in the database %s, as %s, %s", trial->home.node, trial->database,
                    trial->user, text_time(trial->tool->now_ms)));
    put(trial, "ClickHouse  ",
        tool_printf("%s%s%s", versions_of(setup, false), trial->replication ? ", with " : "",
                    trial->replication ? trial->replication : ""));
    put(trial, "chxad       ",
        tool_printf("%s, with its store in %s", versions_of(setup, true), trial->store));
    if (shards->n_servers) {
        unsigned n_shards = shards->servers[shards->n_servers - 1].shard;
        put(trial, "Cluster     ",
            tool_printf("%s: %u shard%s on %zu server%s", trial->cluster, n_shards,
                        n_shards == 1 ? "" : "s", shards->n_servers,
                        shards->n_servers == 1 ? "" : "s"));
    }
    putchar('\n');
}

static const char *time_cell(const struct trial_result *result, enum trial_twin twin)
{
    double ms = result->took_ms[twin];
    if (result->rounds == 0)
        return "-";
    const char *took = tool_printf(ms < 10 ? "%.1f ms" : "%.0f ms", ms);
    if (twin == TWIN_DIRECT)
        return took;
    return tool_printf("%s (%.1fx)", took, ms / result->took_ms[TWIN_DIRECT]);
}

static void put_table(const struct trial *trial)
{
    static const struct table_column columns[1 + TRIAL_KINDS] = {
        {.title = "JOB"}, {.title = "PLAIN TABLE"}, {.title = "REPLICATED"}, {.title = "SHARDS"}};
    struct table table;
    table_init(&table, columns, 1 + TRIAL_KINDS);
    for (size_t job = 0; job < TRIAL_JOBS; job++) {
        struct table_row verdict = {.cells = {trial_job_info(job)->title}};
        struct table_row direct = {.cells = {"  median time, direct"}};
        struct table_row staged = {.cells = {"  in a transaction"}};
        bool is_timed = false;
        for (enum trial_kind kind = 0; kind < TRIAL_KINDS; kind++) {
            const struct trial_result *result = &trial->setups[kind].results[job];
            if (trial->setups[kind].left_out)
                continue;
            bool has_failed = result->status == TRIAL_FAILED;
            verdict.cells[1 + kind] = has_failed ? "FAILED" : status_names[result->status];
            verdict.colour = has_failed ? "31" : verdict.colour;
            direct.cells[1 + kind] = time_cell(result, TWIN_DIRECT);
            staged.cells[1 + kind] = time_cell(result, TWIN_TXN);
            is_timed |= result->rounds > 0;
        }
        *table_add(&table) = verdict;
        if (is_timed) {
            *table_add(&table) = direct;
            *table_add(&table) = staged;
        }
    }
    table_flush(&table, stdout, 0, trial->tool->colour);
    putchar('\n');
}

/* Says why jobs have this status, in one line for all of a setup that have the same reason. */
static void put_reasons(const struct trial *trial, const struct trial_setup *setup,
                        enum trial_status status)
{
    json_t *reasons = tool_keep_json(json_object()), *titles;
    const char *why;
    for (size_t job = 0; setup->left_out == NULL && job < TRIAL_JOBS; job++)
        if (setup->results[job].status == status)
            json_object_set_new(member_object(reasons, text_safe(setup->results[job].why)),
                                trial_job_info(job)->title, json_true());
    json_object_foreach (reasons, why, titles) {
        const char *title, *list = NULL;
        const json_t *value;
        json_object_foreach (titles, title, value)
            list = joined(list, tool_printf("\"%s\"", title));
        put(trial, status == TRIAL_FAILED ? "Failed      " : "Skipped     ",
            tool_printf("%s, %s: %s", setup->name,
                        json_object_size(titles) == TRIAL_JOBS ? "all jobs" : list, why));
    }
}

static void put_grants(const struct trial *trial)
{
    const char *grant;
    const json_t *value;
    if (json_object_size(trial->grants) == 0)
        return;
    printf("\nRun these in ClickHouse%s, then the trial again:\n",
           trial->cluster ? ", on each server" : "");
    json_object_foreach (trial->grants, grant, value)
        printf("    %s\n", text_safe(grant));
    putchar('\n');
}

static void put_text(const struct trial *trial, int64_t took_ms)
{
    const struct trial_setup *setup, *end = trial->setups + TRIAL_KINDS;
    unsigned passed = count(trial, TRIAL_PASSED), failed = count(trial, TRIAL_FAILED),
             skipped = count(trial, TRIAL_SKIPPED);
    put_heading(trial);
    put(trial, "",
        "Each job runs directly on one table, and in a transaction on its twin. It passes if both "
        "tables and their materialized views then hold the same rows, on every server.");
    putchar('\n');
    put_table(trial);
    for (setup = trial->setups; setup < end; setup++)
        put_reasons(trial, setup, TRIAL_FAILED);
    for (setup = trial->setups; setup < end; setup++)
        put_reasons(trial, setup, TRIAL_SKIPPED);
    put_grants(trial);
    for (setup = trial->setups; setup < end; setup++)
        if (setup->left_out)
            put(trial, "Not tried   ", tool_printf("%s: %s.", setup->name, setup->left_out));
    put(trial, "Not proven  ", NOT_PROVEN);
    for (size_t i = 0; i < trial->remarks.n; i++)
        put(trial, "Clean-up    ", trial->remarks.items[i]);
    if (failed + skipped == 0)
        printf("\nAll %u jobs passed, in %.0f s.\n", passed, (double)took_ms / 1000);
    else
        printf("\n%u of %u jobs passed, %u failed and %u %s skipped, in %.0f s.\n", passed,
               passed + failed + skipped, failed, skipped, skipped == 1 ? "was" : "were",
               (double)took_ms / 1000);
}

int trial_report(struct trial *trial, const char *left)
{
    int64_t took_ms = tool_clock_ms(CLOCK_BOOTTIME) - trial->began_ms;
    if (left)
        tool_list_add(&trial->remarks,
                      tool_printf("The tables %s." TRIAL_TABLE_PREFIX "%s_* may be left until the "
                                  "next trial: %s",
                                  trial->database, trial->id, left));
    if (trial->tool->document)
        fill_document(trial, took_ms);
    else
        put_text(trial, took_ms);
    if (trial_is_interrupted())
        return TOOL_INTERRUPTED;
    if (left || count(trial, TRIAL_FAILED))
        return TOOL_FAILED;
    return count(trial, TRIAL_SKIPPED) ? TOOL_FINDINGS : TOOL_OK;
}
