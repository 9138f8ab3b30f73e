/* SPDX-License-Identifier: Apache-2.0
 *
 * See account_grants.h. CHECK GRANT on *.* says no after any partial REVOKE.
 *
 * An older server has only EXISTS TABLE, which fails for a hidden name whether the table exists or
 * not. So we try a name on which nobody has a grant, and one for each REVOKE of the account and its
 * roles. Those servers show a definition without SHOW COLUMNS.
 *
 * SHOW CREATE tells which system tables have a policy, because one could also hide rows of
 * system.row_policies. The plan of a query then tells whether a policy applies to the account.
 */
#include "tables/hidden/account_grants.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "ch/ch_denial.h"
#include "proto/grants.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "sql/walk.h"

#include <stdlib.h>
#include <string.h>

#define ANY_NAME "(any)"

static const char *const system_tables[] = {
#include "tables/hidden/system_tables.def"
};

struct question {
    struct ch_client *client;
    struct ch_caps *caps;
    unsigned rule_changes; /* of the caps, when it began */
    json_t *names;         /* [[database, table], …] that are yet to be tried */
    size_t at;             /* in system_tables */
    bool is_filtered;      /* that one is, for the account */
    account_grants_cb *done;
    void *arg;
};

static void put_rights(const struct ch_caps *caps, struct buf *sql)
{
    buf_puts(sql, grant_rows[GRANT_SEE].rights);
    if (caps->hides_policies)
        buf_printf(sql, ", %s", grant_rows[GRANT_POLICIES].rights);
    buf_puts(sql, " ON *.*");
}

static void refuse(const struct question *question, struct error *error)
{
    const char *user = ch_client_user(question->client);
    struct buf grant = {0};
    buf_puts(&grant, "GRANT ");
    put_rights(question->caps, &grant);
    sql_put(&grant, " TO %i", user);
    error_set(error, CHXA_E_ACCESS_DENIED, "chxad's account %s may not see all %s. ", user,
              question->caps->hides_policies ? "tables and row policies, so it could miss one"
                                             : "tables, so it could miss a materialized view");
    error_advise_grant(error, buf_str(&grant));
    buf_clear(&grant);
}

/* Ends the question. Unless it is a yes, `answer` is a no or a failure. */
static void conclude(struct question *question, bool is_yes, const struct ch_answer *answer)
{
    struct error *error = answer->error;
    bool is_no = answer->ch_code == CH_ACCESS_DENIED || ch_denies(answer);
    bool is_current = question->rule_changes == question->caps->rule_changes;
    if (is_current && (answer->code == 0 || answer->code == CHXA_E_CLICKHOUSE_REJECTED)) {
        question->caps->sees_all_tables = is_yes;
        question->caps->sight_ms = clock_monotonic_ms();
    }
    if (!is_yes && question->is_filtered) {
        error_set(error, CHXA_E_ACCESS_DENIED,
                  "a row policy on system.%s applies to chxad's account %s, so it could miss parts "
                  "or views, and lose rows. Exempt the account: see SHOW CREATE ROW POLICIES ON "
                  "system.*",
                  system_tables[question->at], ch_client_user(question->client));
    } else if (!is_yes && is_no) {
        refuse(question, error);
    } else if (!is_yes && (answer->code == 0 || answer->code == CHXA_E_CLICKHOUSE_REJECTED ||
                           answer->code == CHXA_E_CLICKHOUSE_UNKNOWN)) {
        error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "cannot tell whether chxad's account may see all tables: %s",
                  answer->code ? error_message(error) : "ClickHouse says neither yes nor no");
    }
    question->done(question->arg, error->code, error);
    json_decref(question->names);
    free(question);
}

static void ask(struct question *question, struct buf *sql, struct ch_shape shape,
                ch_answer_cb *done)
{
    const struct ch_statement statement = {.sql = buf_str(sql), .shape = shape, .is_routine = true};
    ch_query(question->client, &statement, done, question);
    buf_clear(sql);
}

/* Returns the name at the walk's token, malloc'd, and moves behind it. A prefix stands for itself. */
static char *take_name(struct walk *walk)
{
    char *name = token_name(&walk->lexer, &walk->token);
    if (name)
        walk_next(walk);
    if (walk_is_at(walk, "*"))
        walk_next(walk);
    return name ? name : mem_strdup(ANY_NAME);
}

/* Adds a table for each "ON database.table" of a statement that begins with that word. */
static void add_named(json_t *names, const char *statement, const char *word)
{
    struct walk walk = walk_of(statement);
    if (!walk_next(&walk) || !walk_is_at(&walk, word))
        return;
    while (walk_next(&walk)) {
        if (!walk_is_behind(&walk, "ON"))
            continue;
        char *database = take_name(&walk);
        if (walk_is_at(&walk, ".") && walk_next(&walk)) {
            char *table = take_name(&walk);
            json_array_append_new(names, json_pack("[o, o]", json_string_nocheck(database),
                                                   json_string_nocheck(table)));
            free(table);
        }
        free(database);
    }
}

/* ---- policies on system tables ---- */

static bool may_have_policy(const struct question *question, const char *table)
{
    for (size_t i = 0; i < json_array_size(question->names); i++) {
        const char *name = member_at(json_array_get(question->names, i), 1);
        if (strcmp(name, table) == 0 || strcmp(name, ANY_NAME) == 0)
            return true;
    }
    return false;
}

static ch_answer_cb plan_shown;

/* Asks for the plan of the next table that may have a policy. */
static void explain_next(struct question *question)
{
    constexpr size_t n = sizeof system_tables / sizeof system_tables[0];
    while (question->at < n && !may_have_policy(question, system_tables[question->at]))
        question->at++;
    if (question->at == n) {
        conclude(question, true, &(struct ch_answer){.body = "", .error = &(struct error){}});
        return;
    }
    struct buf sql = {};
    sql_put(&sql, "EXPLAIN optimize = 0 SELECT 1 FROM system.%s", system_tables[question->at]);
    ask(question, &sql, CH_UNREAD, plan_shown);
}

/* The query has no WHERE, so a filter is a policy's. A table that is missing or denied hides nothing
 * silently. */
static void plan_shown(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    question->is_filtered = answer->code == 0 && strstr(answer->body, "Filter");
    bool is_loud = answer->ch_code == CH_UNKNOWN_TABLE || answer->ch_code == CH_ACCESS_DENIED;
    if (question->is_filtered || (answer->code && !is_loud)) {
        conclude(question, false, answer);
        return;
    }
    question->at++;
    explain_next(question);
}

/* If the account may not see the policies, any table may have one. */
static void policies_shown(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    json_decref(question->names);
    question->names = mem_made(json_array());
    if (answer->ch_code == CH_ACCESS_DENIED)
        json_array_append_new(question->names, json_pack("[s, s]", "system", ANY_NAME));
    for (size_t i = 0; i < ch_row_count(answer->rows); i++)
        add_named(question->names, ch_text(answer->rows, i, 0), "CREATE");
    if (answer->code && answer->ch_code != CH_ACCESS_DENIED)
        conclude(question, false, answer);
    else
        explain_next(question);
}

/* Goes on to the policies if the account has its grants. */
static void grants_told(struct question *question, bool is_yes, const struct ch_answer *answer)
{
    if (!is_yes) {
        conclude(question, false, answer);
        return;
    }
    struct buf sql = {};
    buf_puts(&sql, "SHOW CREATE ROW POLICIES ON system.*");
    ask(question, &sql, CH_ROWS("t"), policies_shown);
}

/* ---- without CHECK GRANT ---- */

static void try_name(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    const json_t *name = json_array_get(question->names, 0);
    struct buf sql = {0};
    if (answer->code || name == NULL) {
        grants_told(question, answer->code == 0, answer);
        return;
    }
    sql_put(&sql, "EXISTS TABLE %t", member_at(name, 0), member_at(name, 1));
    json_array_remove(question->names, 0);
    ask(question, &sql, CH_UNREAD, try_name);
}

static void grants_shown(void *arg, const struct ch_answer *answer)
{
    struct question *question = arg;
    question->names = mem_made(json_pack("[[s, s]]", ANY_NAME, ANY_NAME));
    for (size_t i = 0; i < ch_row_count(answer->rows); i++)
        add_named(question->names, ch_text(answer->rows, i, 0), "REVOKE");
    try_name(question, answer);
}

static void roles_listed(void *arg, const struct ch_answer *answer)
{
    struct buf sql = {0};
    if (answer->code) {
        conclude(arg, false, answer);
        return;
    }
    buf_puts(&sql, "SHOW GRANTS FOR CURRENT_USER");
    for (size_t i = 0; i < ch_row_count(answer->rows); i++)
        sql_put(&sql, ", %i", ch_text(answer->rows, i, 0));
    ask(arg, &sql, CH_ROWS("t"), grants_shown);
}

/* ---- the question ---- */

static void grant_checked(void *arg, const struct ch_answer *answer)
{
    grants_told(arg, ch_grants(answer), answer);
}

void account_grants_ask(struct ch_client *client, struct ch_caps *caps, account_grants_cb *done,
                        void *arg)
{
    struct question *question = mem_alloc(sizeof *question);
    struct buf sql = {0};
    *question = (struct question){.client = client,
                                  .caps = caps,
                                  .rule_changes = caps->rule_changes,
                                  .done = done,
                                  .arg = arg};
    if (caps->lacks_check_grant) {
        buf_puts(&sql, "SELECT role_name FROM system.enabled_roles");
        ask(question, &sql, CH_ROWS("t"), roles_listed);
    } else {
        buf_puts(&sql, "CHECK GRANT ");
        put_rights(caps, &sql);
        ask(question, &sql, CH_UNREAD, grant_checked);
    }
}

/* ---- a denied query ---- */

int account_grants_explain(const struct ch_client *client, int code, struct error *error)
{
    const char *user = ch_client_user(client);
    char *rights = NULL;
    char *object = NULL;
    if (code != CHXA_E_CLICKHOUSE_REJECTED ||
        !ch_denial_read(error_message(error), user, &rights, &object))
        return code;
    bool is_table = chxa_has_prefix(object, "system.");
    if (is_table || (chxa_has_prefix(rights, "SHOW ") && strcmp(object, "*.*") == 0)) {
        struct buf grant = {0};
        char *system = mem_made(grant_statement(GRANT_SYSTEM, &(struct grant_names){.user = user}));
        sql_put(&grant, ACCOUNT_RULES_GRANT "%i", user);
        code = error_set(error, CHXA_E_ACCESS_DENIED,
                         "chxad's account may not read a system table: %s. ", error_message(error));
        error_advise_grant(error, is_table ? system : buf_str(&grant));
        free(system);
        buf_clear(&grant);
    }
    free(rights);
    free(object);
    return code;
}
