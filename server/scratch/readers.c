/* SPDX-License-Identifier: Apache-2.0
 *
 * See readers.h. A user has what any *holder* has: the user, or a role that they can enable.
 */
#include "scratch/readers.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "ch/ch_shared.h"
#include "ch/ch_version.h"
#include "proto/member.h"
#include "proto/text.h"
#include "scratch/inbox.h"
#include "sql/sql.h"
#include "tables/cluster.h"
#include "tables/hidden/account_grants.h"
#include "views/readers/policy_files.h"
#include "views/readers/view_grants.h"
#include "views/readers/view_rules.h"

#include <stdlib.h>
#include <string.h>

/* The rows are those of view_grants.h. A holder's go from the general to the special. IS_PREFIX says
 * that the name has a wildcard; mark_prefixes sets it for the names that matter. */
#define GRANTS_QUERY                                                                               \
    "SELECT user_name, role_name, toString(access_type) AS what, database, table, column,"         \
    " toUInt8(is_partial_revoke), '', isNull(database), COLUMNS('^is_wildcard$')"                  \
    " FROM system.grants WHERE what IN ('ALL', 'SELECT', 'INSERT') OR match(what, '^ALTER( "       \
    "TABLE| DELETE| UPDATE)?$')"
enum { OF_USER, OF_ROLE, RIGHT, DATABASE, TABLE, COLUMN, REVOKES, SOURCE, IS_PREFIX };
static_assert(IS_PREFIX + 1 == VIEW_GRANTS_IS_WILDCARD);

/* For closed databases, the first is enough. */
static const enum view_rules_part parts[] = {RULES_ROLES, RULES_POLICIES, RULES_PROFILES,
                                             RULES_SETTINGS};

struct readers {
    const char *scratch; /* the node's database */
    char *mirrors;       /* what the names of its other databases begin with */
    char *inboxes;       /* and those of its users' databases */
    char *account;
    bool lacks_wildcards;
    unsigned rule_changes; /* of the caps, when the survey began */
    json_t *grants;        /* the rows of GRANTS_QUERY */
    json_t *holders[2];    /* for OF_USER and OF_ROLE: those rows, by name */
    json_t *rules;
    struct policy_files files;
    json_t *limited;  /* see readers_limited */
    json_t *shown;    /* as keys, the tables that all of these are known to read in full */
    json_t *open;     /* {holder: its rows} through which they reach scratch tables */
    json_t *mutators; /* the same, for those who may mutate them */
    json_t *doubts;   /* as keys, the holders of a name that may or may not have a wildcard */
};

struct survey {
    struct ch_client *client;
    struct readers *readers;
    char *server_path; /* ClickHouse's own folder */
    bool has_asked_statements;
    size_t at; /* in parts */
    size_t n_parts;
    uv_work_t work;
    readers_cb *done;
    void *arg;
};

/* ---- one holder's rows ---- */

static bool is_set(const json_t *row, size_t cell)
{
    return json_integer_value(json_array_get(row, cell)) != 0;
}

static bool is_about(const json_t *row, const char *right)
{
    const char *wider = chxa_has_prefix(right, "ALTER ") ? "ALL|ALTER|ALTER TABLE" : "ALL";
    return strcmp(member_at(row, RIGHT), right) == 0 ||
           chxa_choice(member_at(row, RIGHT), wider) >= 0;
}

/* Returns the row that gives this right on a whole database, or NULL. */
static const json_t *find_grant(const json_t *rows, const char *right, const char *database)
{
    const json_t *row, *last = nullptr;
    size_t i;
    json_array_foreach (rows, i, row) {
        const char *name = member_at(row, DATABASE);
        if (is_about(row, right) && *member_at(row, TABLE) == '\0' &&
            (is_set(row, IS_PREFIX) ? chxa_has_prefix(database, name)
                                    : strcmp(database, name) == 0))
            last = row;
    }
    return is_set(last, REVOKES) ? nullptr : last;
}

static bool is_ours(const struct readers *readers, const char *database)
{
    return strcmp(database, readers->scratch) == 0 || chxa_has_prefix(database, readers->mirrors);
}

/* True if the row lets its holder read the database of one user, who is not this one. */
static bool opens_inbox(const struct readers *readers, const json_t *row, const char *user)
{
    const char *name = member_at(row, DATABASE);
    char *own = inbox_database(readers->scratch, user);
    bool opens = is_about(row, "SELECT") && !is_set(row, REVOKES) &&
                 *member_at(row, TABLE) == '\0' && inbox_owns(readers->scratch, name) &&
                 strcmp(name, own) != 0;
    free(own);
    return opens;
}

/* True if the holder can read the node's database, or a family of its others. */
static bool reads_ours(const struct readers *readers, const json_t *rows)
{
    bool reads = find_grant(rows, "SELECT", readers->scratch) ||
                 find_grant(rows, "SELECT", readers->mirrors);
    for (size_t i = 0; !reads && i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        reads = is_set(row, IS_PREFIX) && is_about(row, "SELECT") && !is_set(row, REVOKES) &&
                chxa_has_prefix(member_at(row, DATABASE), readers->mirrors);
    }
    return reads;
}

/* True if the holder lets that user read scratch tables outside their own database. */
static bool reads_scratch(const struct readers *readers, const json_t *rows, const char *user)
{
    bool reads = reads_ours(readers, rows);
    for (size_t i = 0; !reads && i < json_array_size(rows); i++)
        reads = opens_inbox(readers, json_array_get(rows, i), user);
    return reads;
}

/* True if the holder has SELECT on *.*, and has lost it at most for ClickHouse's tables and ours. */
static bool reads_everything(const struct readers *readers, const json_t *rows)
{
    const json_t *row;
    size_t i;
    json_array_foreach (rows, i, row) {
        const char *name = member_at(row, DATABASE);
        if (is_set(row, REVOKES) && is_about(row, "SELECT") && !is_ours(readers, name) &&
            chxa_choice(name, "system|information_schema|INFORMATION_SCHEMA") < 0)
            return false;
    }
    return find_grant(rows, "SELECT", "") != nullptr;
}

/* True if the holder may mutate some table: one of ours, or with !ours any other. */
static bool mutates(const struct readers *readers, const json_t *rows, bool ours)
{
    const json_t *row = nullptr;
    size_t i = 0;
    json_array_foreach (rows, i, row)
        if ((is_about(row, "ALTER DELETE") || is_about(row, "ALTER UPDATE")) &&
            !is_set(row, REVOKES) && is_ours(readers, member_at(row, DATABASE)) == ours &&
            !(ours && *member_at(row, TABLE)))
            return true;
    return false;
}

static bool mutates_in(const json_t *rows, const char *database)
{
    return find_grant(rows, "ALTER DELETE", database) || find_grant(rows, "ALTER UPDATE", database);
}

/* ---- one user ---- */

/* True for the node's account, and for a user who was given its grant on the mirrors by name, as
 * another node's account is. */
static bool is_account(const struct readers *readers, const char *user)
{
    const json_t *row =
        find_grant(json_object_get(readers->holders[OF_USER], user), "INSERT", readers->mirrors);
    return strcmp(user, readers->account) == 0 ||
           strcmp(member_at(row, DATABASE), readers->mirrors) == 0;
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

/* True if a row policy hides rows of that table from the user. On a strict server, anybody's policy
 * does. NULL names stand for any table, here and below. */
static bool has_policy(const struct readers *readers, const char *user, const json_t *roles,
                       const char *database, const char *table)
{
    const json_t *policies = json_array_get(readers->rules, RULES_POLICIES);
    for (size_t i = 0; i < json_array_size(policies); i++) {
        const json_t *policy = json_array_get(policies, i);
        if (!view_policy_covers(policy, database, table))
            continue;
        bool filters = view_rule_applies(policy, user, roles) && !shows_all_rows(policy);
        if ((filters && is_set(policy, POLICY_RESTRICTS)) ||
            ((filters || readers->files.are_strict) && !is_exempt(policies, policy, user, roles)))
            return true;
    }
    return false;
}

static bool is_filter(const json_t *setting)
{
    return strcmp(member_at(setting, SETTING_NAME), "additional_table_filters") == 0 &&
           strlen(member_at(setting, SETTING_VALUE)) > strlen("{}");
}

/* Keeps only the settings that has_filter needs, because it reads them for each user. */
static void thin_settings(json_t *rules)
{
    json_t *kept = mem_made(json_array()), *row = nullptr;
    size_t i = 0;
    bool has_any = false;
    json_array_foreach (json_array_get(rules, RULES_SETTINGS), i, row) {
        has_any |= is_filter(row);
        if (is_filter(row) || *member_at(row, SETTING_INHERITS))
            json_array_append(kept, row);
    }
    if (!has_any)
        json_array_clear(kept);
    json_array_set_new(rules, RULES_SETTINGS, kept);
}

/* True if the user, a role, or a profile at any depth has additional_table_filters for it. */
static bool has_filter(const struct readers *readers, const char *user, const json_t *roles,
                       const char *table)
{
    json_t *profiles = mem_made(json_pack("{s:b}", "default", true)), *row;
    size_t i, before;
    bool has = false;
    json_array_foreach (json_array_get(readers->rules, RULES_PROFILES), i, row)
        if (view_rule_applies(row, user, roles))
            json_object_set_new(profiles, member_at(row, RULE_NAME), json_true());
    do {
        before = json_object_size(profiles);
        json_array_foreach (json_array_get(readers->rules, RULES_SETTINGS), i, row) {
            if (strcmp(member_at(row, SETTING_OF_USER), user) != 0 &&
                !json_object_get(roles, member_at(row, SETTING_OF_ROLE)) &&
                !json_object_get(profiles, member_at(row, SETTING_OF_PROFILE)))
                continue;
            if (*member_at(row, SETTING_INHERITS))
                json_object_set_new(profiles, member_at(row, SETTING_INHERITS), json_true());
            has |= is_filter(row) && (table == nullptr ||
                                      view_filters_may_name(member_at(row, SETTING_VALUE), table));
        }
    } while (json_object_size(profiles) > before);
    json_decref(profiles);
    return has;
}

/* Returns the user's holders, as a new array of [name, rows]. */
static json_t *holders_of(const struct readers *readers, const char *user, json_t *roles)
{
    json_t *holders = mem_made(
               json_pack("[[s, O?]]", user, json_object_get(readers->holders[OF_USER], user))),
           *value;
    const char *role;
    json_object_foreach (roles, role, value)
        json_array_append_new(
            holders, json_pack("[s, O?]", role, json_object_get(readers->holders[OF_ROLE], role)));
    return holders;
}

/* Notes the user if they are a limited reader, and the holders that make them that or a mutator. */
static void judge_user(struct readers *readers, const char *user)
{
    json_t *roles = view_rules_granted_roles(readers->rules, user);
    json_t *holders = holders_of(readers, user, roles);
    json_t *open = mem_made(json_object());
    json_t *mutators = mem_made(json_object());
    bool reads_all = false;
    bool mutates_others = false;
    for (size_t i = 0; i < json_array_size(holders); i++) {
        json_t *holder = json_array_get(holders, i);
        json_t *rows = json_array_get(holder, 1);
        reads_all |= reads_everything(readers, rows);
        if (reads_scratch(readers, rows, user))
            json_object_set(open, member_at(holder, 0), rows);
        mutates_others |= mutates(readers, rows, false);
        if (mutates(readers, rows, true))
            json_object_set(mutators, member_at(holder, 0), rows);
    }
    if (!mutates_others)
        json_object_update(readers->mutators, mutators);
    json_decref(mutators);
    const char *limit = reads_all ? nullptr : "grants";
    if (has_policy(readers, user, roles, nullptr, nullptr))
        limit = "a row policy";
    else if (has_filter(readers, user, roles, nullptr))
        limit = "additional_table_filters";
    if (limit && json_object_size(open)) {
        json_object_set_new(readers->limited, user, json_string(limit));
        json_object_update(readers->open, open);
    }
    json_decref(open);
    json_decref(holders);
    json_decref(roles);
}

bool readers_are_current(const struct readers *readers, const struct ch_caps *caps)
{
    return readers && readers->rule_changes == caps->rule_changes;
}

json_t *readers_limited(const struct readers *readers)
{
    return readers->limited;
}

/* ---- one table ---- */

static bool is_exposed(const struct readers *readers, const char *database, const char *table)
{
    const struct view_grants grants = {readers->grants, readers->rules, readers->files.grants};
    char *key = sql_text("%t", database, table);
    bool is = false;
    const char *user = nullptr;
    const json_t *limit = nullptr;
    json_object_foreach (readers->limited, user, limit) {
        if (is || json_object_get(readers->shown, key))
            break;
        json_t *roles = view_rules_granted_roles(readers->rules, user);
        is = !view_grants_show_all(&grants, user, database, table) ||
             has_policy(readers, user, roles, database, table) ||
             has_filter(readers, user, roles, table);
        json_decref(roles);
    }
    if (!is)
        json_object_set_new_nocheck(readers->shown, key, json_true());
    free(key);
    return is;
}

char *readers_find_exposed(const struct readers *readers, const struct view_graph *graph)
{
    for (size_t i = 0; i < graph->n_tables; i++) {
        const struct ch_table *table = &graph->tables[i];
        const struct cluster_route *route = table->route;
        if (is_exposed(readers, table->database, table->table) ||
            (route && is_exposed(readers, route->database, route->table)))
            return mem_printf("%s.%s", table->database, table->table);
    }
    return nullptr;
}

/* ---- the remedy ---- */

static void add_statement(json_t *statements, char *statement)
{
    json_array_append_new(statements, json_string_nocheck(mem_made(statement)));
    free(statement);
}

static void add_revokes(const struct readers *readers, const json_t *rows, struct grant_names names,
                        json_t *statements)
{
    if (reads_ours(readers, rows)) {
        add_statement(statements, grant_revoke("SELECT", GRANT_ON_SCRATCH, &names));
        if (!names.lacks_wildcards)
            add_statement(statements, grant_revoke("SELECT", GRANT_ON_MIRRORS, &names));
        return;
    }
    for (size_t i = 0; i < json_array_size(rows); i++) {
        names.inbox = member_at(json_array_get(rows, i), DATABASE);
        if (opens_inbox(readers, json_array_get(rows, i), names.user))
            add_statement(statements, grant_revoke("SELECT", GRANT_ON_INBOX, &names));
    }
}

/* Adds the GRANTs that give a writer or an account back what the REVOKEs take. */
static void add_regrants(const struct readers *readers, struct grant_names names,
                         json_t *statements)
{
    json_t *roles = view_rules_granted_roles(readers->rules, names.user);
    json_t *holders = holders_of(readers, names.user, roles);
    char *inbox = inbox_database(readers->scratch, names.user);
    bool loses = false;
    bool writes = false;
    for (size_t i = 0; i < json_array_size(holders); i++) {
        const json_t *holder = json_array_get(holders, i);
        loses |= json_object_get(readers->open, member_at(holder, 0)) != nullptr;
        writes |= find_grant(json_array_get(holder, 1), "INSERT", inbox) != nullptr;
    }
    names.inbox = inbox;
    if (loses && is_account(readers, names.user)) {
        add_statement(statements, grant_statement(GRANT_SCRATCH, &names));
        add_statement(statements, grant_statement(GRANT_MIRRORS, &names));
    } else if (loses && writes) {
        add_statement(statements, grant_statement(GRANT_INBOX, &names));
    }
    free(inbox);
    json_decref(holders);
    json_decref(roles);
}

/* Adds the statements that leave the mutators of a user's database only its dry runs. */
static void add_narrowings(const struct readers *readers, const char *database, json_t *statements)
{
    struct grant_names names = {.inbox = database};
    const json_t *rows = nullptr;
    json_object_foreach (readers->mutators, names.user, rows) {
        if (!mutates_in(rows, database))
            continue;
        add_statement(statements,
                      grant_revoke("ALTER DELETE, ALTER UPDATE", GRANT_ON_INBOX, &names));
        if (!readers->lacks_wildcards)
            add_statement(statements, grant_statement(GRANT_DRY_RUN, &names));
    }
}

int readers_check_mutators(const struct readers *readers, const char *database, struct error *error)
{
    json_t *statements = mem_made(json_array());
    add_narrowings(readers, database, statements);
    struct buf sql = {};
    for (size_t i = 0; i < json_array_size(statements); i++)
        buf_printf(&sql, "%s%s", i ? "; " : "", member_at(statements, i));
    int code = 0;
    if (sql.len)
        code = error_set(error, CHXA_E_ACCESS_DENIED,
                         "chxad makes no table in %s, because a mutation there could read hidden "
                         "rows for a user who may mutate nowhere else. To allow it: %s",
                         database, buf_str(&sql));
    buf_clear(&sql);
    json_decref(statements);
    return code;
}

json_t *readers_find_mutable(const struct readers *readers)
{
    json_t *users = mem_made(json_array());
    const char *user = nullptr;
    const json_t *rows = nullptr;
    json_object_foreach (readers->holders[OF_USER], user, rows) {
        char *database = inbox_database(readers->scratch, user);
        struct error error = {};
        if (readers_check_mutators(readers, database, &error))
            json_array_append_new(users, json_string(user));
        error_clear(&error);
        free(database);
    }
    return users;
}

json_t *readers_remedy(const struct readers *readers)
{
    struct grant_names names = {.scratch = readers->scratch,
                                .lacks_wildcards = readers->lacks_wildcards};
    json_t *statements = mem_made(json_array());
    const json_t *rows = nullptr;
    bool has_doubt = false;
    json_object_foreach (readers->open, names.user, rows) {
        add_revokes(readers, rows, names, statements);
        has_doubt |= json_object_get(readers->doubts, names.user) != nullptr;
    }
    if (has_doubt)
        add_statement(statements, sql_text(ACCOUNT_RULES_GRANT "%i", readers->account));
    json_object_foreach (readers->holders[OF_USER], names.user, rows) {
        char *database = inbox_database(readers->scratch, names.user);
        add_regrants(readers, names, statements);
        add_narrowings(readers, database, statements);
        free(database);
    }
    return statements;
}

/* ---- loading ---- */

void readers_free(struct readers *readers)
{
    if (readers == nullptr)
        return;
    json_decref(readers->grants);
    json_decref(readers->holders[OF_USER]);
    json_decref(readers->holders[OF_ROLE]);
    json_decref(readers->rules);
    json_decref(readers->limited);
    json_decref(readers->shown);
    json_decref(readers->open);
    json_decref(readers->mutators);
    json_decref(readers->doubts);
    policy_files_clear(&readers->files);
    free(readers->mirrors);
    free(readers->inboxes);
    free(readers->account);
    free(readers);
}

static void survey_end(struct survey *survey, struct error *error)
{
    if (error->code)
        readers_free(survey->readers);
    survey->done(survey->arg, error->code, error, error->code ? nullptr : survey->readers);
    free(survey->server_path);
    free(survey);
}

/* Ends the survey, and returns true, if ClickHouse has not sent the rows. */
static bool ends_unanswered(struct survey *survey, const struct ch_answer *answer)
{
    if (answer->code == 0)
        return false;
    if (answer->ch_code == CH_ACCESS_DENIED) {
        struct buf grant = {};
        sql_put(&grant, ACCOUNT_RULES_GRANT "%i", survey->readers->account);
        if (account_grants_explain(survey->client, answer->code, answer->error) == answer->code) {
            error_set(answer->error, CHXA_E_ACCESS_DENIED,
                      "chxad's account may not see who can read scratch tables. ");
            error_advise_grant(answer->error, buf_str(&grant));
        }
        buf_clear(&grant);
    } else if (answer->code != CHXA_E_CANCELLED) {
        error_set(answer->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "cannot tell who can read scratch tables: %s", error_message(answer->error));
    }
    survey_end(survey, answer->error);
    return true;
}

/* Returns the rows of the user or role in the first two cells of `row`, and adds it if it is new. */
static json_t *note_holder(struct readers *readers, const json_t *row)
{
    size_t kind = *member_at(row, OF_USER) ? OF_USER : OF_ROLE;
    if (json_object_get(readers->holders[kind], member_at(row, kind)) == nullptr)
        json_object_set_new(readers->holders[kind], member_at(row, kind), json_array());
    return json_object_get(readers->holders[kind], member_at(row, kind));
}

/* Sets IS_PREFIX in the rows that may be about our databases. Older servers show ch*.* like ch.*, so
 * their statements must tell. Without those, a shorter name than ours counts as what opens more.
 * Other surveys share the rows, so the holder gets a copy. */
static void mark_prefixes(const struct readers *readers, const char *holder, json_t *rows)
{
    const struct view_grants grants = {.statements = readers->files.grants};
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        const char *name = member_at(row, DATABASE);
        bool is_shorter = !chxa_has_prefix(name, readers->mirrors);
        if (*name == '\0' || *member_at(row, TABLE) ||
            (is_shorter && !chxa_has_prefix(readers->mirrors, name)))
            continue;
        bool if_unknown =
            is_shorter ? !is_set(row, REVOKES) : chxa_has_prefix(readers->inboxes, name);
        bool is_prefix = view_grants_has_wildcard(&grants, row, if_unknown);
        if (is_shorter && is_about(row, "SELECT") &&
            is_prefix != view_grants_has_wildcard(&grants, row, !if_unknown))
            json_object_set_new(readers->doubts, holder, json_true());
        json_array_set_new(rows, i, json_deep_copy(row));
        json_array_set_new(json_array_get(rows, i), IS_PREFIX, json_integer(is_prefix));
    }
}

static void read_names(uv_work_t *work)
{
    const struct survey *survey = work->data;
    struct readers *readers = survey->readers;
    if (!survey->has_asked_statements)
        readers->files = policy_files_read(survey->server_path, true);
    json_object_clear(readers->doubts);
    const char *holder = nullptr;
    json_t *rows = nullptr;
    for (size_t kind = OF_USER; kind <= OF_ROLE && !readers->lacks_wildcards; kind++)
        json_object_foreach (readers->holders[kind], holder, rows)
            mark_prefixes(readers, holder, rows);
}

/* With thousands of users, this takes too long for the loop. */
static void judge_users(uv_work_t *work)
{
    struct readers *readers = ((struct survey *)work->data)->readers;
    thin_settings(readers->rules);
    const char *user = nullptr;
    const json_t *rows = nullptr;
    json_object_foreach (readers->holders[OF_USER], user, rows)
        if (!is_account(readers, user))
            judge_user(readers, user);
}

static void users_judged(uv_work_t *work, int status)
{
    struct error error = {};
    if (status != 0)
        error_set(&error, CHXA_E_CANCELLED, "the node is stopping");
    survey_end(work->data, &error);
    error_clear(&error);
}

static void part_loaded(void *arg, const struct ch_answer *answer)
{
    struct survey *survey = arg;
    if (ends_unanswered(survey, answer))
        return;
    enum view_rules_part part = parts[survey->at++];
    json_array_set(survey->readers->rules, part, answer->rows);
    /* A user may have only roles. */
    for (size_t i = 0; part == RULES_ROLES && i < json_array_size(answer->rows); i++)
        note_holder(survey->readers, json_array_get(answer->rows, i));
    if (survey->at < survey->n_parts)
        view_rules_ask(survey->client, parts[survey->at], part_loaded, survey);
    else
        uv_queue_work(ch_client_loop(survey->client), &survey->work, judge_users, users_judged);
}

/* True if grants could make somebody a limited reader or a mutator, whoever has which role. */
static bool has_suspect(const struct readers *readers)
{
    const char *name = nullptr;
    const json_t *rows = nullptr;
    for (size_t kind = OF_USER; kind <= OF_ROLE; kind++)
        json_object_foreach (readers->holders[kind], name, rows) {
            bool is_limited = reads_scratch(readers, rows, kind == OF_USER ? name : "") &&
                              !reads_everything(readers, rows);
            bool is_mutator = mutates(readers, rows, true) && !mutates(readers, rows, false);
            if ((is_limited || is_mutator) && (kind == OF_ROLE || !is_account(readers, name)))
                return true;
        }
    return false;
}

static void names_read(uv_work_t *work, int status);

/* ClickHouse leaves out the statements that the account may not see. */
static void statements_shown(void *arg, const struct ch_answer *answer)
{
    struct survey *survey = arg;
    if (answer->ch_code != CH_ACCESS_DENIED && ends_unanswered(survey, answer))
        return;
    char **known = &survey->readers->files.grants;
    struct buf all = {};
    for (size_t i = 0; i < ch_row_count(answer->rows); i++)
        buf_printf(&all, "%s\n", ch_text(answer->rows, i, 0));
    buf_puts(&all, *known ? *known : "");
    free(*known);
    *known = buf_take(&all);
    survey->has_asked_statements = true;
    uv_queue_work(ch_client_loop(survey->client), &survey->work, read_names, names_read);
}

static void names_read(uv_work_t *work, int status)
{
    struct survey *survey = work->data;
    struct error error = {};
    if (status != 0)
        error_set(&error, CHXA_E_CANCELLED, "the node is stopping");
    if (error.code || (survey->n_parts == 1 && !has_suspect(survey->readers)))
        survey_end(survey, &error);
    else if (json_object_size(survey->readers->doubts) && !survey->has_asked_statements)
        ch_select(survey->client, CH_ROWS("t"), statements_shown, survey, "SHOW GRANTS FOR ALL");
    else
        view_rules_ask(survey->client, parts[0], part_loaded, survey);
    error_clear(&error);
}

static void grants_loaded(void *arg, const struct ch_answer *answer)
{
    struct survey *survey = arg;
    struct readers *readers = survey->readers;
    if (ends_unanswered(survey, answer))
        return;
    readers->grants = json_incref(answer->rows);
    for (size_t i = 0; i < json_array_size(answer->rows); i++) {
        json_t *row = json_array_get(answer->rows, i);
        json_array_append(note_holder(readers, row), row);
    }
    uv_queue_work(ch_client_loop(survey->client), &survey->work, read_names, names_read);
}

void readers_load(struct ch_client *client, const struct ch_caps *caps, const char *database,
                  bool is_private, readers_cb *done, void *arg)
{
    struct readers *readers = mem_alloc(sizeof *readers);
    *readers = (struct readers){.scratch = database,
                                .mirrors = mem_printf("%s_s_", database),
                                .inboxes = inbox_database(database, ""),
                                .lacks_wildcards = ch_version_compare(caps->version, "24.10") < 0,
                                .rule_changes = caps->rule_changes,
                                .account = mem_strdup(ch_client_user(client)),
                                .holders = {mem_made(json_object()), mem_made(json_object())},
                                .rules = mem_made(json_array()),
                                .limited = mem_made(json_object()),
                                .shown = mem_made(json_object()),
                                .open = mem_made(json_object()),
                                .mutators = mem_made(json_object()),
                                .doubts = mem_made(json_object())};
    while (json_array_size(readers->rules) < RULES_PARTS)
        json_array_append_new(readers->rules, json_null());
    struct survey *survey = mem_alloc(sizeof *survey);
    *survey = (struct survey){.client = client,
                              .readers = readers,
                              .server_path = mem_strdup(caps->roots[0]),
                              .n_parts = is_private ? 1 : sizeof parts / sizeof parts[0],
                              .work.data = survey,
                              .done = done,
                              .arg = arg};
    ch_select_shared(client, CH_JSON_ROWS(""), grants_loaded, survey, "%s", GRANTS_QUERY);
}
