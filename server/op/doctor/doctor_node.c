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
#include "op/node/growth/growth.h"
#include "op/node/node.h"
#include "proto/human.h"
#include "sql/sql.h"
#include "tables/hidden/account_grants.h"

#include <stdlib.h>
#include <string.h>

#define FREE_PERCENT_MIN 10u

struct inspection {
    struct doctor_request request;
    struct coord *coord;
    size_t at;
    json_t *checks, *tables;
    json_t *finding; /* of the current step; in `checks` */
    char *version;   /* NULL: ClickHouse does not answer */
    size_t need;     /* in needs */
    struct ch_params settings;
};

typedef void inspection_step(struct inspection *inspection);
static inspection_step check_node, check_clickhouse, check_grants, check_profile, check_caller,
    check_readers, check_inbox, check_watcher, check_store, check_disks, check_mutations,
    list_tables;

static const struct {
    inspection_step *run;
    bool asks_clickhouse;
} steps[] = {
    {check_node, false},   {check_clickhouse, false}, {check_grants, true},
    {check_profile, true}, {check_caller, true},      {check_readers, true},
    {check_inbox, true},   {check_watcher, true},     {check_store, false},
    {check_disks, false},  {check_mutations, false},  {list_tables, true},
};
#define N_STEPS (sizeof steps / sizeof steps[0])

static void inspection_next(struct inspection *inspection)
{
    while (inspection->at < N_STEPS && steps[inspection->at].asks_clickhouse &&
           inspection->version == NULL)
        inspection->at++;
    if (inspection->at < N_STEPS && !inspection->coord->halted) {
        steps[inspection->at++].run(inspection);
        return;
    }
    inspection->request.done(
        inspection->request.arg,
        json_pack("{s:s, s:s, s:b, s:o, s:o}", "node", inspection->coord->config->node, "user",
                  doctor_user(&inspection->request), "ready",
                  coord_trouble(inspection->coord) == NULL && inspection->version, "checks",
                  inspection->checks, "tables", inspection->tables));
    ch_params_clear(&inspection->settings);
    free(inspection->version);
    free(inspection);
}

static json_t *add_finding(struct inspection *inspection, const char *name)
{
    inspection->finding = finding_new(name);
    json_array_append_new(inspection->checks, inspection->finding);
    return inspection->finding;
}

void doctor_node(const struct doctor_request *request)
{
    struct inspection *inspection = mem_alloc(sizeof *inspection);
    inspection->request = *request;
    inspection->coord = request->coord;
    inspection->checks = json_array();
    inspection->tables = json_array();
    inspection_next(inspection);
}

static void check_node(struct inspection *inspection)
{
    const char *node = inspection->coord->config->node, *why = coord_trouble(inspection->coord);
    json_t *finding = add_finding(inspection, "node");
    char *outdated = store_outdated(inspection->coord->store, NULL);
    if (why)
        finding_set(finding, DOCTOR_FAILED, "%s is not ready: %s", node, why);
    else if (outdated)
        finding_set(finding, DOCTOR_FAILED, "%s", outdated);
    else
        finding_set(finding, DOCTOR_OK, "%s is ready, chxad " CHXA_VERSION, node);
    free(outdated);
    inspection_next(inspection);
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
    struct inspection *inspection = arg;
    if (answer->code) {
        finding_set(inspection->finding, DOCTOR_FAILED,
                    "%s. Check that it runs, and chxad's settings clickhouse, clickhouse_user and "
                    "clickhouse_password_file",
                    error_message(answer->error));
    } else {
        inspection->version = mem_strndup(answer->body, strcspn(answer->body, "\r\n"));
        rank_version(inspection->finding, inspection->version);
    }
    inspection_next(inspection);
}

static void check_clickhouse(struct inspection *inspection)
{
    struct buf sql = {0};
    add_finding(inspection, "clickhouse");
    buf_puts(&sql, "SELECT version() FORMAT TSV");
    doctor_ask(inspection->coord, NULL, &sql, version_told, inspection);
}

/* ---- the grants of the node's account ---- */

/* What the account needs whatever its tables are. */
static const enum grant_id needs[] = {GRANT_SCRATCH, GRANT_MIRRORS, GRANT_SYSTEM, GRANT_SEE,
                                      GRANT_ENGINES};
#define N_NEEDS (sizeof needs / sizeof needs[0])

static void ask_need(struct inspection *inspection);

static bool is_denial(const char *message)
{
    return message && strstr(message, "Not enough privileges");
}

/* Adds the grants that ClickHouse's earlier refusals point to. Without CHECK GRANT, only a refusal
 * shows that a grant is missing. */
static void guess_needs(struct inspection *inspection)
{
    const struct coord *coord = inspection->coord;
    if (is_denial(coord->not_ready)) {
        finding_grant_need(inspection->finding, coord, GRANT_SCRATCH, inspection->version);
        finding_grant_need(inspection->finding, coord, GRANT_SYSTEM, inspection->version);
    }
    const char *refusal =
        is_denial(coord->not_ready) ? coord->not_ready : coord->caps.views_trouble;
    if (is_denial(refusal)) {
        finding_grant_need(inspection->finding, coord, GRANT_MIRRORS, inspection->version);
        if (strstr(refusal, "TABLE ENGINE"))
            finding_grant_need(inspection->finding, coord, GRANT_ENGINES, inspection->version);
    }
}

/* Ends the check of the grants. `code` is that of account_grants_ask. */
static void sight_told(void *arg, int code, struct error *error)
{
    struct inspection *inspection = arg;
    const char *user = inspection->coord->config->clickhouse_user;
    if (error && error->grant) {
        finding_set(inspection->finding, DOCTOR_FAILED,
                    "chxad's account %s lacks grants, so all writes are refused", user);
        finding_grant(inspection->finding, "%s", error->grant);
    } else if (code)
        finding_fail(inspection->finding, inspection->coord, error);
    else if (json_array_size(json_object_get(inspection->finding, "grants")) == 0)
        finding_set(inspection->finding, DOCTOR_OK, "chxad's account %s may stage rows", user);
    else
        finding_set(inspection->finding,
                    inspection->coord->not_ready ? DOCTOR_FAILED : DOCTOR_WARNING,
                    "chxad's account %s lacks grants", user);
    if (inspection->coord->caps.views_trouble)
        finding_set(add_finding(inspection, "views"), DOCTOR_WARNING,
                    "tables with materialized views are refused. Mend this, then restart chxad: %s",
                    inspection->coord->caps.views_trouble);
    inspection_next(inspection);
}

static void grants_known(struct inspection *inspection)
{
    struct coord *coord = inspection->coord;
    if (coord->caps.version == NULL || coord->caps.lacks_access_control || coord->halted)
        sight_told(inspection, 0, NULL);
    else
        account_grants_ask(coord->client, &coord->caps, sight_told, inspection);
}

static void need_told(void *arg, const struct ch_answer *answer)
{
    struct inspection *inspection = arg;
    if (answer->ch_code == CH_SYNTAX_ERROR)
        guess_needs(inspection);
    else if (answer->code)
        finding_fail(inspection->finding, inspection->coord, answer->error);
    else if (ch_denies(answer))
        finding_grant_need(inspection->finding, inspection->coord, needs[inspection->need],
                           inspection->version);
    if (answer->code == 0 && ++inspection->need < N_NEEDS)
        ask_need(inspection);
    else
        grants_known(inspection);
}

static void ask_need(struct inspection *inspection)
{
    doctor_check_grant(&inspection->request, needs[inspection->need], NULL, need_told, inspection);
}

static void check_grants(struct inspection *inspection)
{
    add_finding(inspection, "grants");
    ask_need(inspection);
}

/* ---- profiles ---- */

static void profile_tried(void *arg, int code, struct error *error)
{
    struct inspection *inspection = arg;
    if (code)
        finding_fail(inspection->finding, inspection->coord, error);
    else
        finding_set(inspection->finding, DOCTOR_OK, "the profile of %s allows what a write sets",
                    inspection->coord->config->clickhouse_user);
    inspection_next(inspection);
}

/* Checks that the profile of the node's account allows what a write sets, because a constraint may
 * have been added since the start. Skipped until ClickHouse is probed: the finding "node" then
 * names the constraint. */
static void check_profile(struct inspection *inspection)
{
    struct coord *coord = inspection->coord;
    if (coord->caps.version == NULL) {
        inspection_next(inspection);
        return;
    }
    add_finding(inspection, "profile");
    ch_params_append(&inspection->settings, &coord->caps.insert_params);
    ch_profile_try(coord->client, &inspection->settings, inspection->settings.n, profile_tried,
                   inspection);
}

static void caller_known(void *arg, int code, struct error *error,
                         const struct caller_profile *profile)
{
    struct inspection *inspection = arg;
    struct buf names = {0};
    for (size_t i = 0; code == 0 && i < profile->differences.n; i++)
        buf_printf(&names, "%s%s", i ? ", " : ", which differs in ",
                   profile->differences.items[i].name);
    if (code)
        finding_fail(inspection->finding, inspection->coord, error);
    else
        finding_set(inspection->finding, DOCTOR_OK, "writes of %s get that user's profile%s",
                    doctor_user(&inspection->request), buf_str(&names));
    buf_clear(&names);
    inspection_next(inspection);
}

static void check_caller(struct inspection *inspection)
{
    struct coord *coord = inspection->coord;
    const struct caller_profile_key key = {.caller = inspection->request.caller};
    if (doctor_is_node(&inspection->request) || coord->caps.version == NULL) {
        inspection_next(inspection);
        return;
    }
    add_finding(inspection, "profile");
    const struct caller_profile *known =
        caller_profile_get(coord->profiles, &key, caller_known, inspection);
    if (known)
        caller_known(inspection, 0, NULL, known);
}

/* ---- who reads scratch tables ---- */

static void readers_checked(void *arg)
{
    inspection_next(arg);
}

/* Runs before check_inbox, because its REVOKEs would undo that GRANT. */
static void check_readers(struct inspection *inspection)
{
    if (coord_trouble(inspection->coord) == NULL && !inspection->coord->caps.lacks_access_control)
        doctor_readers(&inspection->request, add_finding(inspection, "readers"), readers_checked,
                       inspection);
    else
        inspection_next(inspection);
}

/* ---- the caller's inbox ---- */

static void advise_writer(struct inspection *inspection)
{
    const struct coord *coord = inspection->coord;
    finding_grant_listed(inspection->finding, &inspection->request, GRANT_INBOX, NULL);
    if (!doctor_account_names(coord, coord->caps.version).lacks_wildcards)
        finding_grant_listed(inspection->finding, &inspection->request, GRANT_DRY_RUN, NULL);
}

static void last_grant_told(void *arg, const struct ch_answer *answer)
{
    struct inspection *inspection = arg;
    if (ch_denies(answer)) {
        finding_set(inspection->finding, DOCTOR_WARNING,
                    "%s may stage INSERT … SELECT, but an audit or a DELETE needs a grant",
                    doctor_user(&inspection->request));
        advise_writer(inspection);
    } else if (answer->code && answer->ch_code != CH_SYNTAX_ERROR) {
        finding_set(inspection->finding, DOCTOR_WARNING, "not all grants were checked: %s",
                    error_message(answer->error));
    }
    inspection_next(inspection);
}

static void whole_inbox_told(void *arg, const struct ch_answer *answer)
{
    struct inspection *inspection = arg;
    if (ch_grants(answer) && !inspection->coord->halted)
        doctor_check_grant(&inspection->request, GRANT_DRY_RUN, NULL, last_grant_told, inspection);
    else
        last_grant_told(inspection, answer);
}

static void inbox_told(void *arg, bool is_granted)
{
    struct inspection *inspection = arg;
    const char *user = doctor_user(&inspection->request),
               *database = inspection->coord->config->database;
    char *own = inbox_database(database, user);
    if (is_granted) {
        finding_set(inspection->finding, DOCTOR_OK, "%s may stage INSERT … SELECT", user);
    } else if (!inspection->coord->caps.lacks_access_control) {
        finding_set(inspection->finding, DOCTOR_WARNING,
                    "%s may send rows, but no INSERT … SELECT, and no expressions in VALUES", user);
        advise_writer(inspection);
    } else {
        finding_set(inspection->finding, DOCTOR_WARNING,
                    "for INSERT … SELECT, add %s to the allow_databases of %s", own, user);
    }
    free(own);
    if (is_granted && !inspection->coord->halted)
        doctor_check_grant(&inspection->request, GRANT_INBOX, NULL, whole_inbox_told, inspection);
    else
        inspection_next(inspection);
}

static void check_inbox(struct inspection *inspection)
{
    struct coord *coord = inspection->coord;
    if (doctor_is_node(&inspection->request) || coord->caps.version == NULL) {
        inspection_next(inspection);
        return;
    }
    add_finding(inspection, "inbox");
    char *own = inbox_database(coord->config->database, doctor_user(&inspection->request));
    inbox_grant_check(coord->client, inspection->request.caller, own, inbox_told, inspection);
    free(own);
}

/* ---- store and disks ---- */

static void watcher_told(void *arg, int code, struct error *error)
{
    (void)code, (void)error; /* the caller then sees less */
    inspection_next(arg);
}

static void check_watcher(struct inspection *inspection)
{
    if (access_watch(inspection->request.caller, watcher_told, inspection))
        inspection_next(inspection);
}

/* Returns a path or an address for a watcher, and else the general words. */
static const char *place_or(const struct inspection *inspection, const char *place,
                            const char *words)
{
    return access_sees_all(inspection->request.caller) ? place : words;
}

static void nodes_listed(void *arg, const struct store_result *result)
{
    struct inspection *inspection = arg;
    const struct coord *coord = inspection->coord;
    const char *uri = place_or(inspection, coord->config->store, store_kind(coord->store));
    size_t n_live = 0, n_nodes = 0;
    for (size_t i = 0; result->code == 0 && i < result->n_nodes; i++) {
        n_live += result->nodes[i].live;
        n_nodes += !result->nodes[i].retired;
    }
    char *warning = coord_store_warning(coord);
    if (result->code || coord->store_trouble)
        finding_set(inspection->finding, DOCTOR_FAILED, "%s: %s", uri,
                    coord->store_trouble ? coord->store_trouble : chxa_error_text(result->code));
    else if (store_budget_is_full(coord))
        finding_set(inspection->finding, DOCTOR_FAILED, "%s: %s", uri, warning);
    else if (n_live < n_nodes)
        finding_set(inspection->finding, DOCTOR_WARNING,
                    "%s, %zu of %zu nodes are down: see chxa nodes%s%s", uri, n_nodes - n_live,
                    n_nodes, warning ? ". Besides, " : "", warning ? warning : "");
    else if (warning)
        finding_set(inspection->finding, DOCTOR_WARNING, "%s: %s", uri, warning);
    else
        finding_set(inspection->finding, DOCTOR_OK, "%s, %zu node%s", uri, n_live,
                    n_live == 1 ? "" : "s");
    free(warning);
    inspection_next(inspection);
}

static void check_store(struct inspection *inspection)
{
    struct coord *coord = inspection->coord;
    json_t *finding = add_finding(inspection, "store");
    if (coord->store_ready) {
        store_nodes(coord->store, nodes_listed, inspection);
        return;
    }
    if (resign_is_done(coord))
        finding_set(finding, DOCTOR_WARNING,
                    "the node has given up its lock until it can be ready, so that other nodes can "
                    "stand in for it");
    else
        finding_set(finding, DOCTOR_FAILED, "%s is not open: check the setting store",
                    place_or(inspection, coord->config->store, "the store"));
    inspection_next(inspection);
}

static void disks_seen(void *arg, const struct coord_disk *disks, size_t n_disks)
{
    struct inspection *inspection = arg;
    for (const struct coord_disk *disk = disks; disk < disks + n_disks; disk++) {
        json_t *finding = add_finding(inspection, "disk");
        bool is_low = disk->free_bytes < disk->bytes / 100 * FREE_PERCENT_MIN;
        const char *path = place_or(inspection, disk->path, "a disk");
        if (disk->trouble)
            finding_set(finding, DOCTOR_FAILED, "%s: %s (" STAGING_DISK_ADVICE ")", path,
                        disk->trouble);
        else
            finding_set(finding, is_low ? DOCTOR_WARNING : DOCTOR_OK, "%s%s, %s%s of %s free", path,
                        disk->has_store ? " (the store)" : "", is_low ? "only " : "",
                        human_size(HUMAN_ROOM, disk->free_bytes),
                        human_size(HUMAN_ROOM, disk->bytes));
    }
    if (!inspection->coord->config->fsync)
        finding_set(add_finding(inspection, "fsync"), DOCTOR_WARNING,
                    "the setting fsync is off: a power cut can lose committed rows");
    inspection_next(inspection);
}

/* Names the commits that wait for a DELETE. There is no finding without one. */
static void check_mutations(struct inspection *inspection)
{
    const struct txn *txn;
    TAILQ_FOREACH (txn, &inspection->coord->txns, link)
        if (txn->note && (txn->note_causes & CAUSE_MUTATION_AWAITED) &&
            access_sees(inspection->request.caller, txn->record.user))
            finding_set(add_finding(inspection, "delete"), DOCTOR_WARNING,
                        "a commit is %s. See chxa show %s", txn->note, txn_xid(txn));
    inspection_next(inspection);
}

static void check_disks(struct inspection *inspection)
{
    coord_disks(inspection->coord, disks_seen, inspection);
}

/* ---- tables ---- */

static void database_counted(void *arg, const struct ch_answer *answer)
{
    struct inspection *inspection = arg;
    const char *user = doctor_user(&inspection->request), *database = inspection->request.database;
    if (answer->code)
        finding_set(inspection->finding, DOCTOR_FAILED, "%s", error_message(answer->error));
    else if (ch_row_count(answer->rows) == 0)
        finding_set(inspection->finding, DOCTOR_FAILED,
                    "database %s does not exist, or user %s has no grant on it", database, user);
    else
        finding_set(inspection->finding, DOCTOR_WARNING, "user %s sees no tables in %s", user,
                    database);
    inspection_next(inspection);
}

static void tables_listed(void *arg, json_t *tables, const struct error *error)
{
    struct inspection *inspection = arg;
    const struct doctor_request *request = &inspection->request;
    json_array_extend(inspection->tables, tables);
    json_decref(tables);
    bool is_empty = json_array_size(inspection->tables) == 0 && request->table == NULL;
    if (error) {
        finding_set(add_finding(inspection, "tables"), DOCTOR_FAILED, "%s", error_message(error));
    } else if (is_empty && request->database == NULL) {
        finding_set(add_finding(inspection, "tables"), DOCTOR_WARNING, "user %s sees no tables",
                    doctor_user(request));
    } else if (is_empty && !inspection->coord->halted) {
        struct buf sql = {0};
        add_finding(inspection, "tables");
        sql_put(&sql, "SELECT 1 FROM system.databases WHERE name = %q", request->database);
        doctor_select(inspection->coord, request->caller, CH_JSON_ROWS("n"), &sql, database_counted,
                      inspection);
        return;
    }
    inspection_next(inspection);
}

static void list_tables(struct inspection *inspection)
{
    doctor_list_tables(&inspection->request, tables_listed, inspection);
}
