/* SPDX-License-Identifier: Apache-2.0
 *
 * The doctor's checks of the node (doctor.h). They ask ClickHouse and the store anew, and rely on
 * nothing that recovery has found, so they also work while the node is not ready.
 */
#include "op/doctor/doctor_private.h"

#include "base/mem.h"
#include "callers/caller_profile.h"
#include "callers/inbox_grant.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "ch/ch_profile.h"
#include "ch/ch_version.h"
#include "op/node/node.h"
#include "proto/human.h"
#include "sql/sql.h"

#include <stdlib.h>
#include <string.h>

#define FREE_PERCENT_MIN 10u

struct visit {
    struct doctor_request request;
    struct coord *coord;
    size_t at;
    json_t *checks, *tables;
    json_t *finding; /* of the current step; in `checks` */
    char *version;   /* NULL: ClickHouse does not answer */
    enum doctor_need need;
    struct ch_params settings;
};

typedef void visit_step(struct visit *visit);
static visit_step check_node, check_clickhouse, check_grants, check_profile, check_caller,
    check_inbox, check_store, check_disks, check_mutations, list_tables;

static const struct {
    visit_step *run;
    bool asks_clickhouse;
} steps[] = {
    {check_node, false},   {check_clickhouse, false}, {check_grants, true},
    {check_profile, true}, {check_caller, true},      {check_inbox, true},
    {check_store, false},  {check_disks, false},      {check_mutations, false},
    {list_tables, true},
};
#define N_STEPS (sizeof steps / sizeof steps[0])

static void visit_next(struct visit *visit)
{
    while (visit->at < N_STEPS && steps[visit->at].asks_clickhouse && visit->version == NULL)
        visit->at++;
    if (visit->at < N_STEPS && !visit->coord->halted) {
        steps[visit->at++].run(visit);
        return;
    }
    visit->request.done(visit->request.arg,
                        json_pack("{s:s, s:s, s:b, s:o, s:o}", "node", visit->coord->config->node,
                                  "user", doctor_user(&visit->request), "ready",
                                  coord_trouble(visit->coord) == NULL && visit->version, "checks",
                                  visit->checks, "tables", visit->tables));
    ch_params_clear(&visit->settings);
    free(visit->version);
    free(visit);
}

static json_t *add_finding(struct visit *visit, const char *name)
{
    visit->finding = finding_new(name);
    json_array_append_new(visit->checks, visit->finding);
    return visit->finding;
}

void doctor_node(const struct doctor_request *request)
{
    struct visit *visit = mem_alloc(sizeof *visit);
    visit->request = *request;
    visit->coord = request->coord;
    visit->checks = json_array();
    visit->tables = json_array();
    visit_next(visit);
}

static void check_node(struct visit *visit)
{
    const char *node = visit->coord->config->node, *why = coord_trouble(visit->coord);
    json_t *finding = add_finding(visit, "node");
    if (why)
        finding_set(finding, DOCTOR_FAILED, "%s is not ready: %s", node, why);
    else
        finding_set(finding, DOCTOR_OK, "%s is ready, chxad " CHXA_VERSION, node);
    visit_next(visit);
}

/* ---- ClickHouse ---- */

static void rank_version(json_t *finding, const char *version)
{
    enum ch_version_rank rank = ch_version_rank(version);
    if (rank == CH_VERSION_TESTED)
        finding_set(finding, DOCTOR_OK, "%s, a tested version", version);
    else if (rank == CH_VERSION_BETWEEN)
        finding_set(finding, DOCTOR_OK, "%s, between the tested versions (" CH_VERSIONS_TESTED ")",
                    version);
    else
        finding_set(finding, DOCTOR_WARNING,
                    "%s is %s than the tested versions (" CH_VERSIONS_TESTED
                    "): run chxa doctor --self-test",
                    version, rank == CH_VERSION_NEWER ? "newer" : "older");
}

static void version_told(void *arg, const struct ch_answer *answer)
{
    struct visit *visit = arg;
    if (answer->code) {
        finding_set(visit->finding, DOCTOR_FAILED,
                    "%s. Check that it runs, and chxad's settings clickhouse, clickhouse_user and "
                    "clickhouse_password_file",
                    error_message(answer->error));
    } else {
        visit->version = mem_strndup(answer->body, strcspn(answer->body, "\r\n"));
        rank_version(visit->finding, visit->version);
    }
    visit_next(visit);
}

static void check_clickhouse(struct visit *visit)
{
    struct buf sql = {0};
    add_finding(visit, "clickhouse");
    buf_puts(&sql, "SELECT version() FORMAT TSV");
    doctor_ask(visit->coord, NULL, &sql, version_told, visit);
}

/* ---- the grants of the node's account ---- */

static void ask_need(struct visit *visit);

static bool is_denial(const char *message)
{
    return message && strstr(message, "Not enough privileges");
}

/* Without CHECK GRANT, only a refusal shows that a grant is missing. */
static void guess_needs(struct visit *visit)
{
    const struct coord *coord = visit->coord;
    if (is_denial(coord->not_ready)) {
        finding_grant_need(visit->finding, coord, NEED_SCRATCH, visit->version);
        finding_grant_need(visit->finding, coord, NEED_SYSTEM, visit->version);
    }
    const char *refusal =
        is_denial(coord->not_ready) ? coord->not_ready : coord->caps.views_trouble;
    if (is_denial(refusal)) {
        finding_grant_need(visit->finding, coord, NEED_MIRRORS, visit->version);
        if (strstr(refusal, "TABLE ENGINE"))
            finding_grant_need(visit->finding, coord, NEED_ENGINES, visit->version);
    }
}

static void grants_known(struct visit *visit)
{
    const char *user = visit->coord->config->clickhouse_user;
    if (json_array_size(json_object_get(visit->finding, "grants")) == 0)
        finding_set(visit->finding, DOCTOR_OK, "chxad's account %s may stage rows", user);
    else
        finding_set(visit->finding, visit->coord->not_ready ? DOCTOR_FAILED : DOCTOR_WARNING,
                    "chxad's account %s lacks grants", user);
    if (visit->coord->caps.views_trouble)
        finding_set(add_finding(visit, "views"), DOCTOR_WARNING,
                    "tables with materialized views are refused. Mend this, then restart chxad: %s",
                    visit->coord->caps.views_trouble);
    visit_next(visit);
}

static void need_told(void *arg, const struct ch_answer *answer)
{
    struct visit *visit = arg;
    if (answer->ch_code == CH_SYNTAX_ERROR)
        guess_needs(visit);
    else if (answer->code)
        finding_fail(visit->finding, visit->coord, answer->error);
    else if (ch_denies(answer))
        finding_grant_need(visit->finding, visit->coord, visit->need, visit->version);
    if (answer->code == 0 && ++visit->need < NEED_COUNT)
        ask_need(visit);
    else
        grants_known(visit);
}

static void ask_need(struct visit *visit)
{
    const char *database = visit->coord->config->database;
    struct buf sql = {0};
    buf_puts(&sql, "CHECK GRANT ");
    if (visit->need == NEED_SCRATCH)
        sql_put(&sql, "CREATE DATABASE, CREATE TABLE, DROP TABLE, SELECT, INSERT ON %i.*",
                database);
    else if (visit->need == NEED_MIRRORS)
        sql_put(&sql,
                "CREATE DATABASE, DROP DATABASE, CREATE TABLE, CREATE VIEW, SELECT, INSERT "
                "ON %s_s_0_0.*",
                database);
    else
        buf_puts(&sql,
                 visit->need == NEED_SYSTEM ? "SELECT ON system.*" : "TABLE ENGINE ON MergeTree");
    doctor_ask(visit->coord, NULL, &sql, need_told, visit);
}

static void check_grants(struct visit *visit)
{
    add_finding(visit, "grants");
    ask_need(visit);
}

/* ---- profiles ---- */

static void profile_tried(void *arg, int code, struct error *error)
{
    struct visit *visit = arg;
    if (code)
        finding_fail(visit->finding, visit->coord, error);
    else
        finding_set(visit->finding, DOCTOR_OK, "the profile of %s allows what a write sets",
                    visit->coord->config->clickhouse_user);
    visit_next(visit);
}

/* A constraint may have been added since the start. Before that, the node's line names it. */
static void check_profile(struct visit *visit)
{
    struct coord *coord = visit->coord;
    if (coord->caps.version == NULL) {
        visit_next(visit);
        return;
    }
    add_finding(visit, "profile");
    ch_params_append(&visit->settings, &coord->caps.insert_params);
    ch_profile_try(coord->client, &visit->settings, visit->settings.n, profile_tried, visit);
}

static void caller_known(void *arg, int code, struct error *error,
                         const struct caller_profile *profile)
{
    struct visit *visit = arg;
    struct buf names = {0};
    for (size_t i = 0; code == 0 && i < profile->differences.n; i++)
        buf_printf(&names, "%s%s", i ? ", " : ", which differs in ",
                   profile->differences.items[i].name);
    if (code)
        finding_fail(visit->finding, visit->coord, error);
    else
        finding_set(visit->finding, DOCTOR_OK, "writes of %s get that user's profile%s",
                    doctor_user(&visit->request), buf_str(&names));
    buf_clear(&names);
    visit_next(visit);
}

static void check_caller(struct visit *visit)
{
    struct coord *coord = visit->coord;
    const struct caller_profile_key key = {.caller = visit->request.caller};
    if (doctor_is_node(&visit->request) || coord->caps.version == NULL) {
        visit_next(visit);
        return;
    }
    add_finding(visit, "profile");
    const struct caller_profile *known =
        caller_profile_get(coord->profiles, &key, caller_known, visit);
    if (known)
        caller_known(visit, 0, NULL, known);
}

/* ---- the caller's inbox ---- */

static void inbox_told(void *arg, bool is_granted)
{
    struct visit *visit = arg;
    const char *user = doctor_user(&visit->request), *database = visit->coord->config->database;
    char *own = inbox_database(database, user);
    struct buf grant = {0};
    inbox_put_grant(database, user, &grant);
    if (is_granted) {
        finding_set(visit->finding, DOCTOR_OK, "%s may stage INSERT … SELECT", user);
    } else if (visit->coord->caps.has_parallel_quorum) {
        finding_set(visit->finding, DOCTOR_WARNING,
                    "%s may send rows, but no INSERT … SELECT, and no expressions in VALUES", user);
        finding_grant(visit->finding, "%s", buf_str(&grant));
    } else {
        finding_set(visit->finding, DOCTOR_WARNING,
                    "for INSERT … SELECT, add %s to the allow_databases of %s", own, user);
    }
    buf_clear(&grant);
    free(own);
    visit_next(visit);
}

static void check_inbox(struct visit *visit)
{
    struct coord *coord = visit->coord;
    if (doctor_is_node(&visit->request) || coord->caps.version == NULL) {
        visit_next(visit);
        return;
    }
    add_finding(visit, "inbox");
    char *own = inbox_database(coord->config->database, doctor_user(&visit->request));
    inbox_grant_check(coord->client, visit->request.caller, own, inbox_told, visit);
    free(own);
}

/* ---- store and disks ---- */

static void nodes_listed(void *arg, const struct store_result *result)
{
    struct visit *visit = arg;
    const struct coord *coord = visit->coord;
    const char *uri = coord->config->store;
    size_t n_live = 0, n_nodes = 0;
    for (size_t i = 0; result->code == 0 && i < result->n_nodes; i++) {
        n_live += result->nodes[i].live;
        n_nodes += !result->nodes[i].retired;
    }
    if (result->code || coord->store_trouble)
        finding_set(visit->finding, DOCTOR_FAILED, "%s: %s", uri,
                    coord->store_trouble ? coord->store_trouble : chxa_error_text(result->code));
    else if (n_live < n_nodes)
        finding_set(visit->finding, DOCTOR_WARNING, "%s, %zu of %zu nodes are down: see chxa nodes",
                    uri, n_nodes - n_live, n_nodes);
    else
        finding_set(visit->finding, DOCTOR_OK, "%s, %zu node%s", uri, n_live,
                    n_live == 1 ? "" : "s");
    visit_next(visit);
}

static void check_store(struct visit *visit)
{
    struct coord *coord = visit->coord;
    json_t *finding = add_finding(visit, "store");
    if (coord->store_ready) {
        store_nodes(coord->store, nodes_listed, visit);
        return;
    }
    if (resign_is_done(coord))
        finding_set(finding, DOCTOR_WARNING,
                    "the node has given up its lock until it can be ready, so that other nodes can "
                    "stand in for it");
    else
        finding_set(finding, DOCTOR_FAILED, "%s is not open: check the setting store",
                    coord->config->store);
    visit_next(visit);
}

static void disks_seen(void *arg, const struct coord_disk *disks, size_t n_disks)
{
    struct visit *visit = arg;
    for (const struct coord_disk *disk = disks; disk < disks + n_disks; disk++) {
        json_t *finding = add_finding(visit, "disk");
        bool is_low = disk->free_bytes < disk->bytes / 100 * FREE_PERCENT_MIN;
        if (disk->trouble)
            finding_set(finding, DOCTOR_FAILED, "%s: %s (" STAGING_DISK_ADVICE ")", disk->path,
                        disk->trouble);
        else
            finding_set(finding, is_low ? DOCTOR_WARNING : DOCTOR_OK, "%s%s, %s%s of %s free",
                        disk->path, disk->has_store ? " (the store)" : "", is_low ? "only " : "",
                        human_size(HUMAN_ROOM, disk->free_bytes),
                        human_size(HUMAN_ROOM, disk->bytes));
    }
    if (!visit->coord->config->fsync)
        finding_set(add_finding(visit, "fsync"), DOCTOR_WARNING,
                    "the setting fsync is off: a power cut can lose committed rows");
    visit_next(visit);
}

/* Names the commits that wait for a DELETE. There is no finding without one. */
static void check_mutations(struct visit *visit)
{
    const struct txn *txn;
    TAILQ_FOREACH (txn, &visit->coord->txns, link)
        if (txn->note && (txn->note_causes & CAUSE_MUTATION_AWAITED))
            finding_set(add_finding(visit, "delete"), DOCTOR_WARNING,
                        "a commit is %s. See chxa show %s", txn->note, txn_xid(txn));
    visit_next(visit);
}

static void check_disks(struct visit *visit)
{
    coord_disks(visit->coord, disks_seen, visit);
}

/* ---- tables ---- */

static void database_counted(void *arg, const struct ch_answer *answer)
{
    struct visit *visit = arg;
    const char *user = doctor_user(&visit->request), *database = visit->request.database;
    if (answer->code)
        finding_set(visit->finding, DOCTOR_FAILED, "%s", error_message(answer->error));
    else if (ch_row_count(answer->rows) == 0)
        finding_set(visit->finding, DOCTOR_FAILED,
                    "database %s does not exist, or user %s has no grant on it", database, user);
    else
        finding_set(visit->finding, DOCTOR_WARNING, "user %s sees no tables in %s", user, database);
    visit_next(visit);
}

static void tables_listed(void *arg, json_t *tables, const struct error *error)
{
    struct visit *visit = arg;
    const struct doctor_request *request = &visit->request;
    json_array_extend(visit->tables, tables);
    json_decref(tables);
    bool is_empty = json_array_size(visit->tables) == 0 && request->table == NULL;
    if (error) {
        finding_set(add_finding(visit, "tables"), DOCTOR_FAILED, "%s", error_message(error));
    } else if (is_empty && request->database == NULL) {
        finding_set(add_finding(visit, "tables"), DOCTOR_WARNING, "user %s sees no tables",
                    doctor_user(request));
    } else if (is_empty && !visit->coord->halted) {
        struct buf sql = {0};
        add_finding(visit, "tables");
        sql_put(&sql, "SELECT 1 FROM system.databases WHERE name = %q", request->database);
        doctor_select(visit->coord, request->caller, CH_JSON_ROWS("n"), &sql, database_counted,
                      visit);
        return;
    }
    visit_next(visit);
}

static void list_tables(struct visit *visit)
{
    doctor_list_tables(&visit->request, tables_listed, visit);
}
