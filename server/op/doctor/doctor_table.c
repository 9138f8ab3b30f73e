/* SPDX-License-Identifier: Apache-2.0
 *
 * The doctor's check of one table (doctor.h). It calls what a write and a prepare call, so that the
 * two cannot disagree.
 *
 * Engines and views are checked before any INSERT is tried: even one without rows could make a URL
 * or S3 table send a request.
 */
#include "op/doctor/doctor_private.h"

#include "base/mem.h"
#include "callers/caller_profile.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "op/copies/copy_place.h"
#include "op/shards/views/cluster_rules.h"
#include "proto/member.h"
#include "scratch/outbox.h"
#include "sql/setting.h"
#include "sql/table_engine.h"
#include "tables/replica.h"
#include "tables/table_room.h"
#include "tables/table_size.h"
#include "views/readers/policy_files.h"
#include "views/readers/view_readers.h"

#include <stdlib.h>
#include <string.h>

/* Each level multiplies the requests, and Distributed tables may form a circle. */
#define HOPS_MAX    2u
#define ALIASES_MAX 16u

struct exam {
    struct doctor_request request;
    struct coord *coord;
    size_t at;
    json_t *finding;
    char *database, *table; /* the request's, or those behind an Alias */
    unsigned n_aliases;
    struct view_graph *graph;
    size_t filled;       /* the graph's table that a step for each table is at */
    size_t view;         /* the graph's view that check_select is at */
    bool view_is_broken; /* check_select has said so */
    char *xid;
    json_t *replicas; /* for doctor_copies */
    uv_work_t work;
    struct policy_files files; /* for doctor_shards */
};

typedef void exam_step(struct exam *exam);
static exam_step check_seen, check_table, check_views, check_select, check_write, check_grant,
    check_readers, check_replica, check_size, check_room, check_rights, check_copies, check_route,
    check_secrets, check_shards;

static const struct {
    exam_step *run;
    bool for_each;     /* table of the graph that stores rows here */
    bool finds_grants; /* it also runs after a failure, so that one run shows all missing grants */
} steps[] = {
    {check_seen, false, false},    /* the caller may know that the table exists */
    {check_table, false, false},   /* its engine and disks */
    {check_views, false, false},   /* its views and their targets */
    {check_select, false, false},  /* the views can still run */
    {check_grant, true, true},     /* the node's account may attach parts */
    {check_write, false, true},    /* all else that a write checks, and a trial INSERT */
    {check_readers, false, false}, /* no row policy keeps other users from writing */
    {check_replica, true, false},  /* the replica is not read-only */
    {check_size, true, false},     /* the table is not over a size limit */
    {check_room, true, false},     /* nor over a limit on parts */
    {check_rights, true, true},    /* the grants for all else that the caller may do */
    {check_copies, false, false},  /* another node could hold a copy */
    {check_route, false, false},   /* the own shard may count as another server */
    {check_secrets, false, true},  /* as whom the shards read */
    {check_shards, false, true},   /* the same on each shard */
};
#define N_STEPS (sizeof steps / sizeof steps[0])

static void exam_end(struct exam *exam)
{
    if (exam->coord->halted)
        finding_set(exam->finding, DOCTOR_FAILED, "the node is stopping");
    exam->request.done(exam->request.arg, exam->finding);
    view_graph_release(exam->graph);
    free(exam->database);
    free(exam->table);
    free(exam->xid);
    json_decref(exam->replicas);
    policy_files_clear(&exam->files);
    free(exam);
}

/* True if the step at `at` has anything to do. Moves `filled` to its next table. */
static bool step_applies(struct exam *exam)
{
    const struct view_graph *graph = exam->graph;
    if (finding_status(exam->finding) == DOCTOR_FAILED && !(graph && steps[exam->at].finds_grants))
        return false;
    if (!steps[exam->at].for_each || graph == NULL)
        return true;
    while (exam->filled < graph->n_tables && graph->tables[exam->filled].n_disks == 0)
        exam->filled++;
    return exam->filled < (exam->request.is_brief ? 1 : graph->n_tables);
}

static void exam_run(struct exam *exam)
{
    for (; exam->at < N_STEPS && !exam->coord->halted; exam->at++, exam->filled = 0)
        if (step_applies(exam)) {
            steps[exam->at].run(exam);
            return;
        }
    exam_end(exam);
}

/* Ends a step. error: NULL, or why it has failed. */
static void exam_next(struct exam *exam, const struct error *error)
{
    if (error)
        finding_fail(exam->finding, exam->coord, error);
    if (steps[exam->at].for_each)
        exam->filled++;
    else
        exam->at++;
    exam_run(exam);
}

void doctor_table(const struct doctor_request *request)
{
    struct exam *exam = mem_alloc(sizeof *exam);
    char *name = mem_printf("%s.%s", request->database, request->table);
    exam->request = *request;
    exam->coord = request->coord;
    exam->database = mem_strdup(request->database);
    exam->table = mem_strdup(request->table);
    exam->finding = finding_new(name);
    exam->replicas = mem_made(json_array());
    free(name);
    exam_run(exam);
}

static void grant_database(struct exam *exam, const char *database)
{
    for (enum grant_id id = 0; id < GRANT_COUNT; id++)
        if (grant_rows[id].scope == GRANT_ON_DATABASE)
            finding_grant_listed(exam->finding, &exam->request, id, database);
}

/* ---- the table and its views ---- */

static void seen(void *arg, json_t *tables, const struct error *error)
{
    struct exam *exam = arg;
    const struct doctor_request *request = &exam->request;
    struct error missing = {0};
    if (json_array_size(tables))
        json_object_set(exam->finding, "engine",
                        json_object_get(json_array_get(tables, 0), "engine"));
    else if (error == NULL)
        error_set(&missing, CHXA_E_TARGET_NOT_FOUND,
                  "table %s.%s does not exist, or user %s has no grant on it", request->database,
                  request->table, doctor_user(request));
    if (missing.code && request->hop) /* its name is no typing mistake */
        finding_grant(exam->finding, "GRANT INSERT ON %t TO %i", request->database, request->table,
                      doctor_user(request));
    exam_next(exam, missing.code ? &missing : error);
    error_clear(&missing);
    json_decref(tables);
}

static void check_seen(struct exam *exam)
{
    doctor_list_tables(&exam->request, seen, exam);
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct exam *exam = arg;
    char *database, *name;
    if (code == 0 && table->n_views == 0 && exam->n_aliases++ < ALIASES_MAX &&
        table_engine_alias(table->engine_plain, table->database, &database, &name)) {
        free(exam->database);
        free(exam->table);
        exam->database = database;
        exam->table = name;
        exam_run(exam);
        return;
    }
    if (code == 0) {
        json_object_set_new(exam->finding, "replicated", json_boolean(table->replicated));
        exam->graph = view_graph_alone(table);
        finding_set(exam->finding, DOCTOR_OK, "writable");
    } else if (code == CHXA_E_TARGET_NOT_FOUND && !doctor_is_node(&exam->request)) {
        error_set(error, code, "chxad's account %s has no grant on %s.%s",
                  exam->coord->config->clickhouse_user, exam->database, exam->table);
        grant_database(exam, exam->database);
    } else if (error->causes & CAUSE_TABLE_UNSHOWN) {
        grant_database(exam, exam->database);
    }
    exam_next(exam, code ? error : NULL);
}

static void check_table(struct exam *exam)
{
    struct coord *coord = exam->coord;
    table_cache_load(coord->tables, &coord->caps, TABLE_ANEW, exam->database, exam->table, NULL,
                     table_loaded, exam);
}

/* Lists the other tables of the graph, whose views are thus tried too. Their own graphs need no
 * further names, so one query will load each. */
static void note_filled(struct exam *exam)
{
    struct coord *coord = exam->coord;
    const struct view_graph *graph = exam->graph;
    json_t *fills = mem_made(json_array());
    json_t *names = json_deep_copy(table_cache_related(coord->tables, &graph->tables[0]));
    for (size_t i = 1; i < graph->n_tables && !coord->caps.views_fire_by_name; i++) {
        const struct ch_table *table = &graph->tables[i];
        json_array_append_new(fills, json_pack("[s, s]", table->database, table->table));
        if (table_cache_related(coord->tables, table) == NULL)
            table_cache_relate(coord->tables, table, names);
    }
    json_decref(names);
    json_object_set_new(exam->finding, "fills", fills);
}

static void views_loaded(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct exam *exam = arg;
    view_graph_release(exam->graph);
    exam->graph = code ? NULL : view_graph_hold(graph);
    if (code == 0 && exam->request.is_brief)
        note_filled(exam);
    if (code == 0 && graph->n_views)
        finding_set(exam->finding, DOCTOR_OK, "writable, with %zu materialized view%s",
                    graph->n_views, graph->n_views == 1 ? "" : "s");
    exam_next(exam, code ? error : NULL);
}

static void check_views(struct exam *exam)
{
    struct coord *coord = exam->coord;
    const struct ch_table *table = &exam->graph->tables[0];
    if (table->n_views)
        view_graph_load(coord->client, coord->tables, &coord->caps, table, views_loaded, exam);
    else
        exam_next(exam, NULL);
}

/* Reports a view that reads an unknown table or column, and goes on to the next view. ClickHouse's
 * message is left out, because it quotes the SELECT, which may have secrets. */
static void select_described(void *arg, const struct ch_answer *answer)
{
    struct exam *exam = arg;
    const struct view *view = &exam->graph->views[exam->view++];
    bool is_sure = true; /* a view can read an EPHEMERAL column, and a plain SELECT cannot */
    for (size_t i = 0; i < exam->graph->n_tables; i++) {
        const char *schema = exam->graph->tables[i].schema;
        is_sure = is_sure && !(schema && strstr(schema, "EPHEMERAL"));
    }
    bool fails = answer->ch_code == CH_UNKNOWN_IDENTIFIER || answer->ch_code == CH_UNKNOWN_TABLE;
    exam->view_is_broken |= fails && is_sure;
    if (fails)
        finding_set(exam->finding, is_sure ? DOCTOR_FAILED : DOCTOR_WARNING,
                    "the materialized view %s.%s reads a %s that ClickHouse does not find, so "
                    "INSERTs %sfail, also direct ones: mend or drop the view",
                    view->database, view->name,
                    answer->ch_code == CH_UNKNOWN_TABLE ? "table" : "column",
                    is_sure ? "" : "may ");
    exam_run(exam);
}

/* Has ClickHouse DESCRIBE the next view's SELECT, because the trial INSERT has no rows, and so does
 * not run the views. */
static void check_select(struct exam *exam)
{
    if (exam->view == exam->graph->n_views || exam->request.is_brief) {
        exam_next(exam, NULL);
        return;
    }
    const struct view *view = &exam->graph->views[exam->view];
    struct ch_params params = {0};
    ch_params_add(&params, "database", view->database);
    ch_run(exam->coord->client, &params, select_described, exam, "DESCRIBE (%s)",
           view->definition + view->select);
    ch_params_clear(&params);
}

/* ---- the write ---- */

static void grant_tried(void *arg, const struct ch_answer *answer)
{
    struct exam *exam = arg;
    const struct ch_table *table = &exam->graph->tables[exam->filled];
    struct error error = {0};
    /* Other refusals are of an INSERT, and say nothing about an ATTACH. */
    if (answer->ch_code == CH_ACCESS_DENIED &&
        strstr(error_message(answer->error), "grant INSERT")) {
        error_set(&error, CHXA_E_ACCESS_DENIED, "chxad's account %s may not insert into %s.%s",
                  exam->coord->config->clickhouse_user, table->database, table->table);
        grant_database(exam, table->database);
    }
    exam_next(exam, error.code ? &error : NULL);
    error_clear(&error);
}

static void check_grant(struct exam *exam)
{
    struct coord *coord = exam->coord;
    const struct ch_table *table = &exam->graph->tables[exam->filled];
    ch_run(coord->client, &coord->caps.insert_params, grant_tried, exam,
           "INSERT INTO %t FORMAT TSV", table->database, table->table);
}

static void removed(void *arg, const struct error *error)
{
    struct exam *exam = arg;
    exam_next(exam, finding_status(exam->finding) == DOCTOR_FAILED ? NULL : error);
}

static void written(void *arg, const struct error *error)
{
    struct exam *exam = arg;
    if (error && error->code == CHXA_E_CLICKHOUSE_REJECTED && exam->view_is_broken)
        error = NULL; /* the same fault, in words about a scratch table */
    if (error && error->code == CHXA_E_CANCELLED && exam->request.is_brief)
        error = NULL; /* it has passed all checks */
    if (error)
        finding_fail(exam->finding, exam->coord, error);
    if (exam->coord->halted)
        exam_end(exam);
    else
        doctor_remove(&exam->request, exam->xid, removed, exam);
}

static void check_write(struct exam *exam)
{
    char *id = coord_op_id(exam->coord);
    exam->xid = mem_printf("chxa-doctor:%s", id);
    free(id);
    doctor_write(&exam->request, exam->xid, "", written, exam);
}

static void rules_loaded(void *arg, int code, struct error *error, json_t *rules)
{
    struct exam *exam = arg;
    const struct coord_share *share = &exam->request.share;
    const struct view_writer anybody = {.graph = exam->graph,
                                        .rules = rules,
                                        .account = exam->coord->config->clickhouse_user,
                                        .version = exam->coord->caps.version,
                                        .is_foreign = share->is_foreign,
                                        .definers = share->definers,
                                        .cluster_user = share->user};
    const char *policy = rules ? view_readers_limit(&anybody) : NULL;
    if (policy)
        finding_set(exam->finding, DOCTOR_WARNING,
                    "writable, but not for every user or row: chxad cannot always give its "
                    "materialized views the rows that the row policy %s lets them read. Run chxa "
                    "doctor as each user who writes, and give the views one DEFINER",
                    policy);
    json_decref(rules);
    exam_next(exam, code ? error : NULL);
}

static void check_readers(struct exam *exam)
{
    struct coord *coord = exam->coord;
    if (view_rules_exist(&coord->caps, exam->graph))
        cluster_rules_load(coord, exam->graph,
                           (struct view_rules_wants){.users = exam->request.share.is_foreign},
                           rules_loaded, exam);
    else
        exam_next(exam, NULL);
}

/* ---- prepare and commit ---- */

static void replica_loaded(void *arg, int code, struct error *error, struct replica *replica)
{
    if (code == 0 && replica->readonly)
        code = error_set(error, CHXA_E_BLOCKED,
                         "%s.%s is read-only, so a commit would wait: see system.replicas, and "
                         "ClickHouse's connection to ZooKeeper",
                         replica->database, replica->table);
    if (code == 0)
        json_array_append_new(((struct exam *)arg)->replicas, copy_place_table(replica));
    replica_free(replica);
    exam_next(arg, code ? error : NULL);
}

static void check_replica(struct exam *exam)
{
    struct coord *coord = exam->coord;
    const struct ch_table *table = &exam->graph->tables[exam->filled];
    if (table->replicated)
        replica_load(coord->client, &coord->caps, table->database, table->table, replica_loaded,
                     exam);
    else
        exam_next(exam, NULL);
}

static void size_known(void *arg, int code, struct error *error)
{
    exam_next(arg, code ? error : NULL);
}

static void check_size(struct exam *exam)
{
    struct coord *coord = exam->coord;
    struct table_size *size = table_size_new(&coord->caps, &exam->graph->tables[exam->filled]);
    if (size)
        table_size_check(size, coord->client, size_known, exam);
    else
        exam_next(exam, NULL);
}

static void room_known(void *arg, int code, struct error *error, uint64_t delay_ms)
{
    struct exam *exam = arg;
    const struct ch_table *table = &exam->graph->tables[exam->filled];
    if (code == 0 && delay_ms)
        finding_set(exam->finding, DOCTOR_WARNING,
                    "writable, but slowed down: merges are behind in %s.%s", table->database,
                    table->table);
    exam_next(exam, code ? error : NULL);
}

static void check_room(struct exam *exam)
{
    struct coord *coord = exam->coord;
    if (coord->rooms == NULL)
        coord->rooms = table_rooms_new();
    if (table_room_check(coord->rooms, coord->client, &coord->caps,
                         &exam->graph->tables[exam->filled], 1, room_known, exam))
        exam_next(exam, NULL);
}

static void part_checked(void *arg)
{
    exam_next(arg, NULL);
}

static void check_rights(struct exam *exam)
{
    doctor_rights(&exam->request, &exam->graph->tables[exam->filled], exam->finding, part_checked,
                  exam);
}

static void check_copies(struct exam *exam)
{
    if (exam->request.is_brief) /* that depends on all tables of the graph */
        exam_next(exam, NULL);
    else
        doctor_copies(exam->coord, exam->graph, exam->replicas, exam->finding, part_checked, exam);
}

/* ---- shards ---- */

static void profile_told(void *arg, int code, struct error *error,
                         const struct caller_profile *profile)
{
    struct exam *exam = arg;
    if (code == 0)
        exam->request.avoids_local = setting_is_off(
            ch_params_find(profile->settings.items, profile->settings.n, PREFERS_LOCAL));
    exam_next(exam, code ? error : NULL);
}

static void check_route(struct exam *exam)
{
    const struct caller_profile_key key = {.caller = exam->request.caller};
    const struct caller_profile *profile;
    if (!outbox_in(exam->graph) || (exam->request.hop && doctor_is_node(&exam->request)))
        exam_next(exam, NULL);
    else if ((profile = caller_profile_get(exam->coord->profiles, &key, profile_told, exam)))
        profile_told(exam, 0, NULL, profile);
}

static void read_files(uv_work_t *work)
{
    struct exam *exam = work->data;
    exam->files = policy_files_read(exam->graph->tables[0].server_path, false);
}

/* Ends the step, whatever the status. Only a node that stops cancels the work, and exam_end reports
 * that. */
static void files_read(uv_work_t *work, int status)
{
    (void)status;
    exam_next(work->data, NULL);
}

static void check_secrets(struct exam *exam)
{
    exam->work.data = exam;
    if (outbox_in(exam->graph))
        uv_queue_work(ch_client_loop(exam->coord->client), &exam->work, read_files, files_read);
    else
        exam_next(exam, NULL);
}

static void shards_checked(void *arg)
{
    struct exam *exam = arg;
    const json_t *shards = json_object_get(exam->finding, "shards"), *shard;
    size_t i, n_failed = 0, n_warned = 0;
    json_array_foreach (shards, i, shard) {
        n_failed += finding_status(shard) == DOCTOR_FAILED;
        n_warned += finding_status(shard) == DOCTOR_WARNING;
    }
    if (n_failed && finding_status(exam->finding) != DOCTOR_FAILED)
        finding_set(exam->finding, DOCTOR_FAILED, "not writable on %zu of %zu shards", n_failed,
                    json_array_size(shards));
    else if (n_warned)
        finding_set(exam->finding, DOCTOR_WARNING, "writable, but see its shards");
    exam_next(exam, NULL);
}

static void check_shards(struct exam *exam)
{
    json_t *shards = json_array();
    if (exam->request.hop < HOPS_MAX &&
        doctor_shards(&exam->request, exam->graph, &exam->files, shards, shards_checked, exam)) {
        json_object_set_new(exam->finding, "shards", shards);
        return;
    }
    json_decref(shards);
    exam_next(exam, NULL);
}
