/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the users who can read scratch tables but are limited elsewhere (doctor_private.h). A scratch
 * table has the rows of another table, but none of its grants, row policies and filters.
 *
 * A user has what any *holder* has: the user, or a role that they can enable. Only an operator is
 * told the names, because ClickHouse does not show everybody its users and their rights.
 *
 * It matters only where the scratch databases cannot be closed (scratch/privacy.h). There, writes ask too.
 */
#include "op/doctor/doctor_private.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "ch/ch_shared.h"
#include "proto/member.h"
#include "proto/text.h"
#include "scratch/inbox.h"
#include "sql/sql.h"
#include "tables/hidden/account_grants.h"
#include "views/readers/view_rules.h"

#include <stdlib.h>
#include <string.h>

/* A holder's rows go from the general to the special. system.grants shows chxa_s_*.* without its
 * first star, so a name counts as a prefix unless a database has it. */
#define GRANTS_QUERY                                                                               \
    "SELECT user_name, role_name, toString(access_type) AS kind, database, table,"                 \
    " toUInt8(is_partial_revoke), ifNull(database, '') NOT IN (SELECT name FROM system.databases)" \
    " FROM system.grants WHERE kind IN ('ALL', 'SELECT', 'INSERT')"
enum { OF_USER, OF_ROLE, RIGHT, DATABASE, TABLE, REVOKES, IS_PREFIX };

static const enum view_rules_part parts[] = {RULES_POLICIES, RULES_ROLES, RULES_PROFILES,
                                             RULES_SETTINGS};
#define N_PARTS (sizeof parts / sizeof parts[0])

struct survey {
    struct doctor_request request;
    const char *scratch; /* the node's database */
    char *mirrors;       /* what the names of its other databases begin with */
    char *server_path;   /* ClickHouse's own folder */
    json_t *finding;
    json_t *holders[2]; /* for OF_USER and OF_ROLE: the rows of GRANTS_QUERY, by name */
    json_t *rules;
    size_t at; /* in parts */
    bool is_operator;
    uv_work_t work;
    struct policy_files files;
    struct error refusal; /* of a write */
    void (*done)(void *arg);
    coord_readers_cb *checked; /* in its place, for a write */
    void *arg;
};

/* ---- one holder's rows ---- */

static bool is_set(const json_t *row, size_t cell)
{
    return json_integer_value(json_array_get(row, cell)) != 0;
}

static bool is_about(const json_t *row, const char *right)
{
    return strcmp(member_at(row, RIGHT), right) == 0 || strcmp(member_at(row, RIGHT), "ALL") == 0;
}

/* Returns the row that gives this right on a whole database, or NULL. */
static const json_t *find_grant(const json_t *rows, const char *right, const char *database)
{
    const json_t *row, *last = NULL;
    size_t i;
    json_array_foreach (rows, i, row) {
        const char *name = member_at(row, DATABASE);
        if (is_about(row, right) && *member_at(row, TABLE) == '\0' &&
            (is_set(row, IS_PREFIX) ? chxa_has_prefix(database, name)
                                    : strcmp(database, name) == 0))
            last = row;
    }
    return is_set(last, REVOKES) ? NULL : last;
}

/* True if the holder can read the node's database, its mirrors, or the databases of all users. */
static bool reads_scratch(const struct survey *survey, const json_t *rows)
{
    char *inboxes = inbox_database(survey->scratch, "");
    bool reads = find_grant(rows, "SELECT", survey->scratch) ||
                 find_grant(rows, "SELECT", survey->mirrors) || find_grant(rows, "SELECT", inboxes);
    free(inboxes);
    return reads;
}

/* True if the holder has SELECT on *.*, and has lost it at most for ClickHouse's tables and ours. */
static bool reads_everything(const struct survey *survey, const json_t *rows)
{
    const json_t *row;
    size_t i;
    json_array_foreach (rows, i, row) {
        const char *name = member_at(row, DATABASE);
        if (is_set(row, REVOKES) && is_about(row, "SELECT") && strcmp(name, survey->scratch) != 0 &&
            !chxa_has_prefix(name, survey->mirrors) &&
            chxa_choice(name, "system|information_schema|INFORMATION_SCHEMA") < 0)
            return false;
    }
    return find_grant(rows, "SELECT", "") != NULL;
}

/* ---- one user ---- */

/* True for the node's account, and for a user who was given its grant on the mirrors by name, as
 * another node's account is. */
static bool is_account(const struct survey *survey, const char *user)
{
    const json_t *row =
        find_grant(json_object_get(survey->holders[OF_USER], user), "INSERT", survey->mirrors);
    return strcmp(user, survey->request.coord->config->clickhouse_user) == 0 ||
           strcmp(member_at(row, DATABASE), survey->mirrors) == 0;
}

static bool shows_all_rows(const json_t *policy)
{
    return chxa_choice(member_at(policy, POLICY_FILTER), "1|true|1 = 1") >= 0;
}

/* True if a policy of the user shows all rows of the table that `other` is on. */
static bool is_exempt(const json_t *policies, const json_t *other, const char *user,
                      const json_t *roles)
{
    const json_t *policy;
    size_t i;
    json_array_foreach (policies, i, policy)
        if (shows_all_rows(policy) && !is_set(policy, POLICY_RESTRICTS) &&
            view_rule_applies(policy, user, roles) &&
            view_policy_covers(policy, member_at(other, POLICY_DATABASE),
                               member_at(other, POLICY_TABLE)))
            return true;
    return false;
}

/* True if a row policy hides rows from the user. On a strict server, anybody's policy does. */
static bool has_policy(const struct survey *survey, const char *user, const json_t *roles)
{
    const json_t *policies = json_array_get(survey->rules, RULES_POLICIES), *policy;
    size_t i;
    json_array_foreach (policies, i, policy) {
        bool filters = view_rule_applies(policy, user, roles) && !shows_all_rows(policy);
        if ((filters && is_set(policy, POLICY_RESTRICTS)) ||
            ((filters || survey->files.are_strict) && !is_exempt(policies, policy, user, roles)))
            return true;
    }
    return false;
}

/* True if the user, a role, or a profile at any depth sets additional_table_filters. */
static bool has_filter(const struct survey *survey, const char *user, const json_t *roles)
{
    json_t *profiles = mem_made(json_pack("{s:b}", "default", true)), *row;
    size_t i, before;
    bool has = false;
    json_array_foreach (json_array_get(survey->rules, RULES_PROFILES), i, row)
        if (view_rule_applies(row, user, roles))
            json_object_set_new(profiles, member_at(row, RULE_NAME), json_true());
    do {
        before = json_object_size(profiles);
        json_array_foreach (json_array_get(survey->rules, RULES_SETTINGS), i, row) {
            if (strcmp(member_at(row, SETTING_OF_USER), user) != 0 &&
                !json_object_get(roles, member_at(row, SETTING_OF_ROLE)) &&
                !json_object_get(profiles, member_at(row, SETTING_OF_PROFILE)))
                continue;
            if (*member_at(row, SETTING_INHERITS))
                json_object_set_new(profiles, member_at(row, SETTING_INHERITS), json_true());
            has |= strcmp(member_at(row, SETTING_NAME), "additional_table_filters") == 0 &&
                   strlen(member_at(row, SETTING_VALUE)) > strlen("{}");
        }
    } while (json_object_size(profiles) > before);
    json_decref(profiles);
    return has;
}

/* Returns the user's holders, as a new array of [name, rows]. */
static json_t *holders_of(const struct survey *survey, const char *user, json_t *roles)
{
    json_t *holders = mem_made(
               json_pack("[[s, O?]]", user, json_object_get(survey->holders[OF_USER], user))),
           *value;
    const char *role;
    json_object_foreach (roles, role, value)
        json_array_append_new(
            holders, json_pack("[s, O?]", role, json_object_get(survey->holders[OF_ROLE], role)));
    return holders;
}

/* Returns what limits a user who can read scratch tables, or NULL. Then adds those of the user's
 * holders that can read them to the keys of `open`. */
static const char *judge_user(const struct survey *survey, const char *user, json_t *open)
{
    json_t *roles = view_rules_granted_roles(survey->rules, user),
           *holders = holders_of(survey, user, roles);
    json_t *readers = mem_made(json_object()), *holder;
    bool reads_all = false;
    size_t i;
    json_array_foreach (holders, i, holder) {
        reads_all |= reads_everything(survey, json_array_get(holder, 1));
        if (reads_scratch(survey, json_array_get(holder, 1)))
            json_object_set_new(readers, member_at(holder, 0), json_true());
    }
    const char *limit = json_object_size(readers) == 0    ? NULL
                        : has_policy(survey, user, roles) ? "a row policy"
                        : has_filter(survey, user, roles) ? "additional_table_filters"
                        : !reads_all                      ? "grants"
                                                          : NULL;
    if (limit)
        json_object_update(open, readers);
    json_decref(readers);
    json_decref(holders);
    json_decref(roles);
    return limit;
}

/* ---- the finding ---- */

/* Adds the GRANTs that give a writer or an account back what the REVOKEs from `open` take. */
static void add_regrants(const struct survey *survey, const char *user, const json_t *open,
                         struct grant_names names)
{
    json_t *roles = view_rules_granted_roles(survey->rules, user),
           *holders = holders_of(survey, user, roles), *holder;
    char *inbox = inbox_database(survey->scratch, user);
    bool loses = false, writes = false;
    size_t i;
    json_array_foreach (holders, i, holder) {
        loses |= json_object_get(open, member_at(holder, 0)) != NULL;
        writes |= find_grant(json_array_get(holder, 1), "INSERT", inbox) != NULL;
    }
    names.user = user;
    names.inbox = inbox;
    if (loses && is_account(survey, user)) {
        finding_take_grant(survey->finding, grant_statement(GRANT_SCRATCH, &names));
        finding_take_grant(survey->finding, grant_statement(GRANT_MIRRORS, &names));
    } else if (loses && writes) {
        finding_take_grant(survey->finding, grant_statement(GRANT_INBOX, &names));
    }
    free(inbox);
    json_decref(holders);
    json_decref(roles);
}

static void add_revokes(const struct survey *survey, json_t *open, struct grant_names names)
{
    const json_t *value;
    const char *name;
    json_object_foreach (open, name, value) {
        names.user = name;
        finding_take_grant(survey->finding, grant_revoke("SELECT", GRANT_ON_SCRATCH, &names));
        if (!names.lacks_wildcards)
            finding_take_grant(survey->finding, grant_revoke("SELECT", GRANT_ON_MIRRORS, &names));
    }
    json_object_foreach (survey->holders[OF_USER], name, value)
        add_regrants(survey, name, open, names);
}

static void judge(struct survey *survey)
{
    const struct coord *coord = survey->request.coord;
    const struct grant_names names = doctor_account_names(coord, coord->caps.version);
    json_t *open = mem_made(json_object()), *rows;
    struct buf users = {0};
    const char *user;
    json_object_foreach (survey->holders[OF_USER], user, rows) {
        const char *limit = is_account(survey, user) ? NULL : judge_user(survey, user, open);
        if (limit)
            buf_printf(&users, "%s%s (limited by %s)", users.len ? ", " : "", user, limit);
    }
    if (users.len)
        error_set(&survey->refusal, CHXA_E_ACCESS_DENIED,
                  "scratch tables would show these rows to a user who may not see everything, and "
                  "chxad cannot create row policies against that. For the REVOKE that allows "
                  "writes, run chxa doctor as an admin or operator");
    if (users.len == 0) {
        finding_set(survey->finding, DOCTOR_OK,
                    "no user with limited access can read scratch tables");
    } else if (survey->is_operator) {
        finding_set(survey->finding, DOCTOR_FAILED,
                    "writes are refused, because scratch tables show rows that are hidden "
                    "elsewhere to %s%s",
                    buf_str(&users),
                    names.lacks_wildcards ? ". Grant them single databases instead of *.*" : "");
        add_revokes(survey, open, names);
    } else {
        finding_set(survey->finding, DOCTOR_FAILED,
                    "writes are refused, because scratch tables show some users rows that are "
                    "hidden elsewhere. For their "
                    "names and the REVOKE, run chxa doctor as an admin or operator");
    }
    buf_clear(&users);
    json_decref(open);
}

/* ---- loading ---- */

static void survey_end(struct survey *survey)
{
    if (survey->checked)
        survey->checked(survey->arg, survey->refusal.code, &survey->refusal);
    else
        survey->done(survey->arg);
    error_clear(&survey->refusal);
    json_decref(survey->finding);
    json_decref(survey->holders[OF_USER]);
    json_decref(survey->holders[OF_ROLE]);
    json_decref(survey->rules);
    policy_files_clear(&survey->files);
    free(survey->mirrors);
    free(survey->server_path);
    free(survey);
}

/* Ends the survey with a warning, and returns true, if ClickHouse has not sent the rows. */
static bool ends_unanswered(struct survey *survey, const struct ch_answer *answer)
{
    const struct coord *coord = survey->request.coord;
    if (answer->code == 0 && !coord->halted)
        return false;
    if (answer->ch_code == CH_ACCESS_DENIED) {
        finding_set(survey->finding, DOCTOR_WARNING,
                    "chxad's account may not see users' rights and row policies, which this check, "
                    "audits, materialized views and a DELETE's subqueries need");
        finding_grant(survey->finding, ACCOUNT_RULES_GRANT "%i", coord->config->clickhouse_user);
        struct buf grant = {0};
        sql_put(&grant, ACCOUNT_RULES_GRANT "%i", coord->config->clickhouse_user);
        error_set(&survey->refusal, CHXA_E_ACCESS_DENIED,
                  "chxad can neither create row policies for its scratch tables, nor see who can "
                  "read them. ");
        error_advise_grant(&survey->refusal, buf_str(&grant));
        buf_clear(&grant);
    } else {
        error_set(&survey->refusal, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "cannot tell who can read scratch tables: %s",
                  answer->code ? error_message(answer->error) : "the node is stopping");
        finding_set(survey->finding, DOCTOR_WARNING, "%s", error_message(&survey->refusal));
    }
    survey_end(survey);
    return true;
}

/* Returns the rows of the user or role in the first two cells of `row`, and adds it if it is new. */
static json_t *note_holder(struct survey *survey, const json_t *row)
{
    size_t kind = *member_at(row, OF_USER) ? OF_USER : OF_ROLE;
    if (json_object_get(survey->holders[kind], member_at(row, kind)) == NULL)
        json_object_set_new(survey->holders[kind], member_at(row, kind), json_array());
    return json_object_get(survey->holders[kind], member_at(row, kind));
}

static void read_files(uv_work_t *work)
{
    struct survey *survey = work->data;
    survey->files = policy_files_read(survey->server_path, false);
}

static void files_read(uv_work_t *work, int status)
{
    struct survey *survey = work->data;
    if (status == 0) {
        judge(survey);
    } else {
        error_set(&survey->refusal, CHXA_E_CANCELLED, "the node is stopping");
        finding_set(survey->finding, DOCTOR_WARNING, "the node is stopping");
    }
    survey_end(survey);
}

static void part_loaded(void *arg, const struct ch_answer *answer)
{
    struct survey *survey = arg;
    struct ch_client *client = survey->request.coord->client;
    if (ends_unanswered(survey, answer))
        return;
    json_array_set(survey->rules, parts[survey->at], answer->rows);
    for (size_t i = 0; parts[survey->at] == RULES_ROLES && i < json_array_size(answer->rows); i++)
        note_holder(survey, json_array_get(answer->rows, i)); /* a user may have only roles */
    if (++survey->at < N_PARTS)
        view_rules_ask(client, parts[survey->at], part_loaded, survey);
    else
        uv_queue_work(ch_client_loop(client), &survey->work, read_files, files_read);
}

static void grants_loaded(void *arg, const struct ch_answer *answer)
{
    struct survey *survey = arg;
    json_t *row;
    size_t i;
    if (ends_unanswered(survey, answer))
        return;
    json_array_foreach (answer->rows, i, row)
        json_array_append(note_holder(survey, row), row);
    view_rules_ask(survey->request.coord->client, parts[0], part_loaded, survey);
}

static void operator_told(void *arg, int code, struct error *error)
{
    struct survey *survey = arg;
    (void)error;
    survey->is_operator = code == 0;
    ch_select_shared(survey->request.coord->client, CH_JSON_ROWS(""), grants_loaded, survey, "%s",
                     GRANTS_QUERY);
}

/* Takes the finding over. */
static struct survey *survey_new(const struct doctor_request *request, json_t *finding, void *arg)
{
    const struct coord *coord = request->coord;
    struct survey *survey = mem_alloc(sizeof *survey);
    *survey = (struct survey){.request = *request,
                              .scratch = coord->config->database,
                              .mirrors = mem_printf("%s_s_", coord->config->database),
                              .server_path = mem_strdup(coord->caps.roots[0]),
                              .finding = finding,
                              .holders = {mem_made(json_object()), mem_made(json_object())},
                              .rules = mem_made(json_array()),
                              .work.data = survey,
                              .arg = arg};
    while (json_array_size(survey->rules) < RULES_PARTS)
        json_array_append_new(survey->rules, json_null());
    return survey;
}

void doctor_readers(const struct doctor_request *request, json_t *finding, void (*done)(void *arg),
                    void *arg)
{
    struct survey *survey = survey_new(request, json_incref(finding), arg);
    survey->done = done;
    if (access_operate(request->caller, operator_told, survey))
        operator_told(survey, 0, NULL);
}

void doctor_check_readers(struct coord *coord, coord_readers_cb *done, void *arg)
{
    struct survey *survey =
        survey_new(&(struct doctor_request){.coord = coord}, finding_new("readers"), arg);
    survey->checked = done;
    operator_told(survey, CHXA_E_ACCESS_DENIED, NULL);
}
