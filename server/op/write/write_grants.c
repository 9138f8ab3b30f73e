/* SPDX-License-Identifier: Apache-2.0
 *
 * Refuses a write if a definer lacks a grant for its view, or if the writer lacks one for what a
 * view or a default reads (views/readers/view_grants.h). A yes is kept for
 * access_cache_ms.
 *
 * It looks only as far as it must:
 *   1. at system.grants and the roles;
 *   2. at ClickHouse's files, which tell a prefix from a name, and the clusters with a secret;
 *   3. at SHOW GRANTS, if the files lack the grant.
 * If the account may not read system.grants, it asks with the caller's login, and only about the caller.
 */
#include "op/write/write_private.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "ch/ch_version.h"
#include "op/write/write_state.h"
#include "proto/member.h"
#include "sql/sql.h"
#include "tables/hidden/account_grants.h"
#include "views/readers/policy_files.h"
#include "views/readers/view_grants.h"

#include <stdlib.h>
#include <string.h>

#define GRANTED_MAX 10000U
#define TIMEOUT_MS  10000U

struct grant_check {
    struct coord_write *write;
    write_grants_cb *done;
    struct view_needs needs;
    char key[HASH_HEX_BYTES + 1];
    struct view_grants grants;
    bool is_hidden; /* the account may not read the grants */
    struct policy_files files;
    uv_work_t work;
};

/* ---- the end ---- */

/* Remembers for access_cache_ms that these needs are met. A full cache is emptied first. */
static void cache_success(const struct grant_check *check)
{
    struct coord *coord = check->write->op.coord;
    if (coord->writes->granted == NULL)
        coord->writes->granted = mem_made(json_object());
    if (json_object_size(coord->writes->granted) >= GRANTED_MAX)
        json_object_clear(coord->writes->granted);
    uint64_t until_ms = clock_monotonic_ms() + coord->config->access_cache_ms;
    json_object_set_new(coord->writes->granted, check->key, json_integer((json_int_t)until_ms));
}

/* Frees the check, and reports its result. `error` is NULL if all grants are there. */
static void check_end(struct grant_check *check, struct error *error)
{
    struct coord_write *write = check->write;
    write_grants_cb *done = check->done;
    if (error == NULL)
        cache_success(check);
    json_decref(check->grants.rows);
    json_decref(check->grants.rules);
    policy_files_clear(&check->files);
    view_needs_clear(&check->needs);
    free(check);
    if (!write_gave_up(write))
        done(write, error);
}

/* Fails the write for a grant that is missing (is_sure), or that the node's account may not look
 * up. */
static void refuse(struct grant_check *check, const struct view_need *need, bool is_sure)
{
    struct error error = {0};
    struct buf grant = {0};
    if (is_sure) {
        view_need_refuse(&check->needs, need, &error);
    } else {
        view_need_put(need, &grant);
        error_set(&error, CHXA_E_TARGET_HAS_VIEWS,
                  "a %s runs as user %s, who needs %s, and chxad's "
                  "account may not look at that user's grants. ",
                  need->lookup ? "rule of a table" : "materialized view", need->user,
                  buf_str(&grant));
        buf_clear(&grant);
        sql_put(&grant, ACCOUNT_RULES_GRANT "%i", check->write->op.coord->config->clickhouse_user);
        error_advise_grant(&error, buf_str(&grant));
    }
    check_end(check, &error);
    error_clear(&error);
    buf_clear(&grant);
}

/* ---- with the caller's login ---- */

static void ask_as_caller(struct grant_check *check, const char *sql, ch_answer_cb *done)
{
    const struct access_caller *caller = check->write->caller;
    const struct ch_params *plain = &check->write->op.coord->caps.answer_params;
    struct ch_param account[ACCESS_ACCOUNT_HEADERS];
    const struct ch_statement statement = {
        .sql = sql,
        .params = plain->items,
        .n_params = plain->n,
        .account = account,
        .n_account = access_account(caller, account),
        .timeout_ms = TIMEOUT_MS,
        .is_patient = true,
    };
    ch_query(check->write->op.coord->client, &statement, done, check);
}

static void own_grants_checked(void *arg, const struct ch_answer *answer)
{
    struct grant_check *check = arg;
    if (ch_grants(answer))
        check_end(check, NULL);
    else if (answer->code && answer->code != CHXA_E_CLICKHOUSE_REJECTED)
        check_end(check, answer->error);
    else
        refuse(check, &check->needs.items[check->needs.n - 1], false);
}

/* Checks all needs with one CHECK GRANT, as the caller. Refuses if any need is another user's,
 * because that statement only knows the user who sends it. */
static void check_with_callers_login(struct grant_check *check)
{
    const struct access_caller *caller = check->write->caller;
    const struct view_needs *needs = &check->needs;
    struct buf sql = {0};
    size_t i = 0;
    for (;
         i < needs->n && caller && caller->user && strcmp(needs->items[i].user, caller->user) == 0;
         i++) {
        buf_puts(&sql, i ? ", " : "CHECK GRANT ");
        view_need_put(&needs->items[i], &sql);
    }
    if (i < needs->n)
        refuse(check, &needs->items[i], false);
    else
        ask_as_caller(check, buf_str(&sql), own_grants_checked);
    buf_clear(&sql);
}

/* ---- with the node's account ---- */

/* Judges the needs again with the output of SHOW GRANTS, which shows wildcards. If that leaves a
 * doubt, asks with the caller's login. */
static void statements_shown(void *arg, const struct ch_answer *answer)
{
    struct grant_check *check = arg;
    bool is_sure;
    check->grants.statements = answer->code ? NULL : answer->body;
    const struct view_need *need = view_grants_lack(&check->grants, &check->needs, &is_sure);
    if (answer->code && answer->ch_code != CH_ACCESS_DENIED)
        check_end(check, answer->error);
    else if (need && !is_sure)
        check_with_callers_login(check);
    else if (need)
        refuse(check, need, true);
    else
        check_end(check, NULL);
}

/* Removes the needs of whoever has sent the rows, and keeps those of this server's definers. Without
 * a secret, a direct INSERT reaches another server as the cluster's user. */
static void drop_writer_needs(struct view_needs *needs)
{
    size_t n = 0;
    for (size_t i = 0; i < needs->n; i++)
        if (!needs->items[i].is_writer && !needs->items[i].is_sender)
            needs->items[n++] = needs->items[i];
    needs->n = n;
}

/* Reads ClickHouse's access files and configuration, on a worker thread. */
static void read_files(uv_work_t *work)
{
    struct grant_check *check = work->data;
    check->files = policy_files_read(check->needs.graph->tables[0].server_path, !check->is_hidden);
}

/* Judges the needs again with what the files say. If that does not decide it, asks with the
 * caller's login, or sends SHOW GRANTS. */
static void files_read(uv_work_t *work, int status)
{
    struct grant_check *check = work->data;
    struct coord_write *write = check->write;
    struct error error = {0};
    bool is_sure = false;
    if (write->share.hop && write->caller && check->files.secretive == NULL)
        drop_writer_needs(&check->needs);
    check->grants.statements = check->files.grants;
    const struct view_need *need = check->is_hidden
                                       ? (check->needs.n ? check->needs.items : NULL)
                                       : view_grants_lack(&check->grants, &check->needs, &is_sure);
    if (status != 0 && error_set(&error, CHXA_E_CANCELLED, "the node is stopping"))
        check_end(check, &error);
    else if (need == NULL)
        check_end(check, NULL);
    else if (check->is_hidden)
        check_with_callers_login(check);
    else if (is_sure)
        refuse(check, need, true);
    else
        ch_run(write->op.coord->client, NULL, statements_shown, check, "SHOW GRANTS FOR ALL");
    error_clear(&error);
}

/* Judges the needs by system.grants and the roles. If one may be unmet, or the account may not read
 * those tables, goes on to ClickHouse's files. */
static void roles_loaded(void *arg, const struct ch_answer *answer)
{
    struct grant_check *check = arg;
    check->is_hidden = answer->ch_code == CH_ACCESS_DENIED;
    if (answer->code == 0)
        check->grants.rules = mem_made(json_pack("[n, O]", answer->rows));
    check->work.data = check;
    if (answer->code && !check->is_hidden)
        check_end(check, answer->error);
    else if (check->is_hidden || view_grants_lack(&check->grants, &check->needs, &(bool){false}))
        uv_queue_work(ch_client_loop(check->write->op.coord->client), &check->work, read_files,
                      files_read);
    else
        check_end(check, NULL);
}

/* Returns the roles that this write has read with its rules, or NULL. Kept ones will not do, or a REVOKE
 * would take twice access_cache_ms. */
static json_t *roles_just_read(const struct coord_write *write)
{
    json_t *roles = json_array_get(write->rules, RULES_ROLES);
    bool are_old =
        write->has_old_rules || json_is_true(json_array_get(write->rules, RULES_ARE_KEPT));
    return json_is_array(roles) && !are_old ? roles : NULL;
}

/* Keeps the rows of system.grants, and loads the roles unless this write has just read them. */
static void grants_loaded(void *arg, const struct ch_answer *answer)
{
    struct grant_check *check = arg;
    json_t *roles = roles_just_read(check->write);
    check->grants.rows = json_incref(answer->rows);
    view_grants_drop_namesakes(answer->rows, &check->needs);
    if (answer->code)
        roles_loaded(check, answer);
    else if (roles)
        roles_loaded(check, &(struct ch_answer){.rows = roles});
    else
        view_rules_ask(check->write->op.coord->client, RULES_ROLES, roles_loaded, check);
}

/* ---- the start ---- */

/* Computes the key under which a successful check of these needs is cached. */
static void make_key(const struct coord_write *write, const struct view_needs *needs,
                     char ret_key[HASH_HEX_BYTES + 1])
{
    struct hash *hash = hash_new();
    hash_text(hash, needs->graph->shape);
    hash_text(hash, write->share.hop && write->caller ? "remote" : "");
    for (const struct view_need *need = needs->items; need < needs->items + needs->n; need++) {
        hash_text(hash, need->user);
        hash_text(hash, view_need_right(need));
        hash_text(hash, need->database ? need->database : "");
        hash_text(hash, need->table);
    }
    hash_final(hash, ret_key);
}

static bool runs_lookup(const void *write, const struct lookup *lookup)
{
    return write_runs_lookup(write, lookup);
}

void write_check_grants(struct coord_write *write, const char *user, write_grants_cb *done)
{
    struct coord *coord = write->op.coord;
    const char *account = coord->config->clickhouse_user;
    const struct view_writer writer = {
        .graph = write->graph,
        .account = account,
        .user = {.name = user ? user : account},
        .current = write_current_database(write),
        .definers = write->share.definers,
        .runs = runs_lookup,
        .arg = write,
        .checks_join_get = ch_version_compare(coord->caps.version, "26.7") >= 0,
        .checks_sets = ch_version_compare(coord->caps.version, "26.11") >= 0};
    struct grant_check check = {.write = write, .done = done};
    if (!coord->caps.lacks_access_control)
        check.needs = view_needs_list(&writer);
    if (check.needs.n)
        make_key(write, &check.needs, check.key);
    if (check.needs.n == 0 ||
        (!write->is_trial &&
         (int64_t)clock_monotonic_ms() < member_number(coord->writes->granted, check.key))) {
        view_needs_clear(&check.needs);
        done(write, NULL);
        return;
    }
    struct buf sql = {0};
    view_grants_put_query(&check.needs, &sql);
    ch_select_tables(coord->client, CH_JSON_ROWS(""), grants_loaded,
                     memcpy(mem_alloc(sizeof check), &check, sizeof check), "%b", &sql);
}
