/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_policies.h. A user sees the rows that pass any of their permissive filters, and all
 * restrictive ones. We compare the texts of these filters. Equal filters still differ if they ask who
 * the user is, read a table whose own policies differ, or one that stands for tables that we do not see.
 * A filter that we apply has the same limits, except that we put in the user's name and roles.
 */
#include "views/readers/view_policies.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/select_text.h"
#include "sql/sql.h"
#include "sql/user_functions.h"
#include "sql/walk.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Engines and table functions that read other tables. remote() reads as a user of its own. */
#define FAR_CALLS  "Distributed cluster clusterAllReplicas"
#define NEAR_CALLS "Merge Buffer Alias"

struct comparison {
    const struct view_sight *sight;
    const json_t *policies;
    json_t *direct_roles, *staged_roles;
    json_t *tables;  /* [database, table] to compare; "" is a table without a policy of its own */
    bool is_applied; /* the account lacks the filter that is being looked at */
};

/* Queues a table in the policy's database for comparison, unless it is queued already. If `table`
 * is NULL, it is the policy's own. */
static void add_table(struct comparison *comparison, const json_t *policy, const char *table)
{
    json_t *pair = json_pack("[s, o]", member_at(policy, POLICY_DATABASE),
                             json_string_nocheck(table ? table : member_at(policy, POLICY_TABLE)));
    size_t i = 0, n = json_array_size(comparison->tables);
    while (i < n && !json_equal(json_array_get(comparison->tables, i), pair))
        i++;
    if (i == n)
        json_array_append(comparison->tables, pair);
    json_decref(pair);
}

static bool is_restrictive(const json_t *policy)
{
    return json_integer_value(json_array_get(policy, POLICY_RESTRICTS));
}

bool view_policy_passes_all(const json_t *policy)
{
    return chxa_choice(member_at(policy, POLICY_FILTER), "1|true|1 = 1|1=1") >= 0;
}

/* Returns the filters that limit the user, as the keys of two objects: [permissive, restrictive]. */
static json_t *filters_of(const struct comparison *comparison, const json_t *table,
                          const char *user, const json_t *roles)
{
    json_t *any = mem_made(json_object()), *all = mem_made(json_object()), *policy;
    bool sees_all = *user == '\0';
    size_t i;
    json_array_foreach (comparison->policies, i, policy) {
        if (!view_policy_covers(policy, member_at(table, 0), member_at(table, 1)) ||
            !view_rule_applies(policy, user, roles))
            continue;
        const char *filter = member_at(policy, POLICY_FILTER);
        bool restricts = is_restrictive(policy);
        if (!view_policy_passes_all(policy))
            json_object_set_new(restricts ? all : any, filter, json_true());
        else if (!restricts)
            sees_all = true;
    }
    if (json_object_size(any) == 0 &&
        json_is_true(json_array_get(comparison->sight->rules, RULES_ARE_STRICT)))
        json_object_set_new(any, "0", json_true());
    if (sees_all)
        json_object_clear(any);
    return mem_made(json_pack("[o, o]", any, all));
}

/* Returns the filter, followed by the definitions of the SQL functions and plain views that it
 * names, at any depth (malloc'd). The result is for searching, and is not valid SQL. */
static char *with_definitions(const json_t *rules, const char *filter)
{
    struct buf text = {0};
    const json_t *named;
    size_t i, before;
    buf_puts(&text, filter);
    do {
        before = text.len;
        for (size_t part = RULES_FUNCTIONS; part <= RULES_PLAIN_VIEWS; part++)
            json_array_foreach (json_array_get(rules, part), i, named)
                if (view_text_has_name(buf_str(&text), member_at(named, 0)) &&
                    !strstr(buf_str(&text), member_at(named, 1)))
                    buf_printf(&text, "\n%s", member_at(named, 1));
    } while (text.len > before);
    return buf_take(&text);
}

/* Queues for comparison each table with a policy that the text of a filter may read. */
static void add_tables_named_in(struct comparison *comparison, const char *text)
{
    const json_t *policy;
    size_t i;
    json_array_foreach (comparison->policies, i, policy) {
        const char *table = member_at(policy, POLICY_TABLE);
        bool is_implied = *table == '\0' && comparison->is_applied && strcasestr(text, "SELECT") &&
                          view_policy_covers(policy, comparison->sight->read->database, NULL);
        if (is_implied ||
            view_text_has_name(text, *table ? table : member_at(policy, POLICY_DATABASE)))
            add_table(comparison, policy, NULL);
    }
}

/* True if the policy is on a table that the read may reach, including through a Merge pattern. */
static bool policy_covers_read(const json_t *policy, const struct view_read *read)
{
    const char *table = member_at(policy, POLICY_TABLE);
    return view_policy_covers(policy, read->database, read->table) &&
           (read->pattern == NULL || *table == '\0' || view_read_matches(read->pattern, table));
}

static const char *find_nothing(void *arg, const char *database, const char *table)
{
    (void)arg, (void)database, (void)table;
    return "";
}

static bool list_nothing(void *arg, const char *database, const char *pattern, size_t *at,
                         const char **ret_database, const char **ret_table)
{
    (void)arg, (void)database, (void)pattern, (void)at, (void)ret_database, (void)ret_table;
    return false;
}

/* True if the read may reach a view, or an engine such as Merge, other than `own`. */
static bool leads_on(const json_t *views, const json_t *own, struct view_read read)
{
    const json_t *view;
    size_t i;
    read.is_missing = false; /* it was not looked up */
    json_array_foreach (views, i, view)
        if (view != own && view_read_names(&read, member_at(view, 2), member_at(view, 0)))
            return true;
    return false;
}

/* True if the text has a call of one of these engines or table functions. */
static bool has_call(const char *text, const char *names)
{
    struct walk walk = walk_of(text);
    while (walk_next(&walk))
        if (walk_is_at(&walk, names) && walk_is_before(&walk, "("))
            return true;
    return walk.token.kind == TOKEN_ERROR;
}

/* True if any of these views or engines reads from other servers. */
static bool any_reads_far(const json_t *views)
{
    for (size_t i = 0; i < json_array_size(views); i++)
        if (has_call(member_at(json_array_get(views, i), 1), FAR_CALLS))
            return true;
    return false;
}

/* Queues the tables with a policy behind each engine such as Merge that the text names. Behind a
 * second one, or a view, that may be any. Returns true if that may be on another server. */
static bool add_tables_behind(struct comparison *comparison, const char *text)
{
    static const struct view_catalog empty = {find_nothing, find_nothing, list_nothing, NULL};
    const json_t *views = json_array_get(comparison->sight->rules, RULES_PLAIN_VIEWS);
    const json_t *view, *policy;
    bool may_be_far = false;
    size_t i, k;
    json_array_foreach (views, i, view) {
        if (!view_text_has_name(text, member_at(view, 0)))
            continue;
        struct view_reads reads = view_reads_find(member_at(view, 3), NULL, NULL, &empty);
        for (size_t n = 0; n < reads.n; n++) {
            bool reads_any = leads_on(views, view, reads.items[n]);
            may_be_far |= reads_any && any_reads_far(views);
            json_array_foreach (comparison->policies, k, policy)
                if (reads_any || policy_covers_read(policy, &reads.items[n]))
                    add_table(comparison, policy, NULL);
        }
        view_reads_clear(&reads);
    }
    return may_be_far;
}

/* True if the text may read a table: it has a SELECT, or a name behind IN. */
static bool may_read_table(const char *text)
{
    struct walk walk = walk_of(text);
    while (walk_next(&walk)) {
        bool is_literal =
            walk_is_at(&walk, "NULL true false inf nan") && !walk_is_before(&walk, ".");
        bool is_name =
            walk.token.kind == TOKEN_QUOTED || (walk.token.kind == TOKEN_WORD && !is_literal);
        if (walk_is_at(&walk, "SELECT") || (walk.place == PLACE_IN && is_name))
            return true;
    }
    return walk.token.kind == TOKEN_ERROR;
}

/* True if a filter on that table asks who the user is, and does not just name a column of it. */
static bool asks_user(const char *filter, const struct view_read *read)
{
    unsigned asks = user_functions_in(filter);
    if (read->columns)
        asks &= ~(user_functions_in(read->columns) & USER_MAY_ASK_NAME);
    return asks != 0;
}

/* True if one and the same filter may give the two users different rows, for example because it
 * calls currentUser(). Also queues the tables that it may read, since their policies may differ. */
static bool filter_differs(struct comparison *comparison, const char *filter)
{
    const struct view_sight *sight = comparison->sight;
    char *text = with_definitions(sight->rules, filter);
    bool reads = may_read_table(text);
    if (reads)
        add_tables_named_in(comparison, text);
    bool reads_unseen = reads && !sight->is_one_user &&
                        (add_tables_behind(comparison, text) || has_call(text, FAR_CALLS) ||
                         (strcasestr(text, "SELECT") && has_call(text, NEAR_CALLS)));
    bool differs = strstr(text, HEADER_FUNCTION) ||
                   (!sight->is_one_user &&
                    (sight->read->knows_user || asks_user(text, sight->read) || reads_unseen));
    free(text);
    return differs;
}

/* True if the policy's filter is in a result of filters_of. */
static bool has_filter(const json_t *filters, const json_t *policy)
{
    return json_object_get(json_array_get(filters, is_restrictive(policy)),
                           member_at(policy, POLICY_FILTER));
}

/* Returns the name of a policy that may show the two users different rows of this table, or
 * NULL. If their filters differ but no single policy explains it, this is the table's first one. */
static const char *compare_table(struct comparison *comparison, const json_t *table)
{
    const struct view_sight *sight = comparison->sight;
    json_t *direct = filters_of(comparison, table, sight->direct->name, comparison->direct_roles);
    json_t *staged = filters_of(comparison, table, sight->staged->name, comparison->staged_roles);
    const json_t *policy;
    const char *found = NULL;
    size_t i;
    json_array_foreach (comparison->policies, i, policy) {
        if (!view_policy_covers(policy, member_at(table, 0), member_at(table, 1)))
            continue;
        bool limits = has_filter(direct, policy);
        if (limits != has_filter(staged, policy) ||
            (limits && filter_differs(comparison, member_at(policy, POLICY_FILTER))) ||
            (found == NULL && !json_equal(direct, staged)))
            found = member_at(policy, RULE_NAME);
    }
    json_decref(direct);
    json_decref(staged);
    return found;
}

static struct comparison comparison_begin(const struct view_sight *sight)
{
    return (struct comparison){
        .sight = sight,
        .policies = json_array_get(sight->rules, RULES_POLICIES),
        .direct_roles = view_rules_roles(sight->rules, sight->direct),
        .staged_roles = view_rules_roles(sight->rules, sight->staged),
        .tables = mem_made(json_array()),
    };
}

/* Compares the queued tables, and frees the comparison. Returns the first policy that differs, or
 * NULL. If the caller has `found` one already, it compares nothing and returns that. */
static const char *comparison_end(struct comparison *comparison, const char *found)
{
    for (size_t i = 0; found == NULL && i < json_array_size(comparison->tables); i++)
        found = compare_table(comparison, json_array_get(comparison->tables, i));
    json_decref(comparison->direct_roles);
    json_decref(comparison->staged_roles);
    json_decref(comparison->tables);
    return found;
}

/* Returns the name of any policy on the table, or NULL. */
static const char *any_policy(const json_t *rules, const struct view_read *read)
{
    const json_t *policy;
    size_t i;
    json_array_foreach (json_array_get(rules, RULES_POLICIES), i, policy)
        if (policy_covers_read(policy, read))
            return member_at(policy, RULE_NAME);
    return NULL;
}

const char *view_policies_differ(const struct view_sight *sight)
{
    if (any_policy(sight->rules, sight->read) == NULL)
        return NULL;
    struct comparison comparison = comparison_begin(sight);
    const json_t *policy;
    size_t i;
    json_array_foreach (comparison.policies, i, policy)
        if (policy_covers_read(policy, sight->read))
            add_table(&comparison, policy, sight->read->table);
    return comparison_end(&comparison, NULL);
}

void view_policies_put_all(const json_t *rules, const struct view_read *read, struct buf *out)
{
    const json_t *policy;
    size_t i;
    json_array_foreach (json_array_get(rules, RULES_POLICIES), i, policy) {
        char *text = policy_covers_read(policy, read)
                         ? with_definitions(rules, member_at(policy, POLICY_FILTER))
                         : NULL;
        if (text)
            buf_printf(out, "\n%s", text);
        free(text);
    }
}

/* True if the policy is for everybody, and its filter depends on the row alone. */
static bool is_common(const json_t *rules, const json_t *policy)
{
    char *text = with_definitions(rules, member_at(policy, POLICY_FILTER));
    bool varies = user_functions_in(text) || strstr(text, HEADER_FUNCTION) ||
                  may_read_table(text) || view_text_has_name(text, "getSetting") ||
                  view_text_has_name(text, "getSettingOrDefault");
    free(text);
    return !varies && json_integer_value(json_array_get(policy, RULE_TO_ALL)) &&
           json_array_size(json_array_get(policy, RULE_EXCEPT)) == 0;
}

bool view_policy_hides_from_all(const json_t *rules, const json_t *policy)
{
    const char *database = member_at(policy, POLICY_DATABASE);
    const char *table = member_at(policy, POLICY_TABLE);
    const json_t *other = NULL;
    size_t i = 0;
    json_array_foreach (json_array_get(rules, RULES_POLICIES), i, other)
        if (!is_restrictive(policy) && !is_restrictive(other) &&
            view_policy_covers(other, database, *table ? table : NULL) && !is_common(rules, other))
            return false;
    return is_common(rules, policy);
}

/* ---- a reader's filter for the account ---- */

/* The state of rewriting a reader's policies as one filter that the node's account can apply. */
struct translation {
    const struct view *view;
    const struct view_read *read;
    const struct view_reader *reader;
    struct view_filters *filters;
    /* Of the reader's user, and of the initiator if there is one, with the account. */
    struct comparison users[2];
    size_t n_users;
    json_t *table, *own; /* `own` has the account's filters, as from filters_of */
    struct buf filter;
    const char *policy; /* of the part that was looked at last */
    bool limits_account;
};

/* Appends an SQL expression for the sorted array of the roles' names. */
static void put_roles(json_t *roles, struct buf *out)
{
    const char *role, *comma = "";
    const json_t *unused;
    buf_puts(out, "arraySort(CAST([");
    json_object_foreach (roles, role, unused) {
        sql_put(out, "%s%q", comma, role);
        comma = ", ";
    }
    buf_puts(out, "], 'Array(String)'))");
}

/* Appends as a constant what currentUser(), currentRoles() or enabledRoles() returns for the
 * reader. Returns false for any other function. */
static bool put_value(const struct translation *translation, const char *function, struct buf *out)
{
    const struct comparison *user = &translation->users[0];
    if (chxa_has_word("currentUser user current_user", function, strncasecmp)) {
        sql_string(out, translation->reader->current);
    } else if (strcmp(function, "enabledRoles") == 0) {
        put_roles(user->direct_roles, out);
    } else if (strcmp(function, "currentRoles") == 0) {
        json_t *roles = view_rules_current_roles(user->sight->rules, user->sight->direct);
        put_roles(roles, out);
        json_decref(roles);
    } else {
        return false;
    }
    return true;
}

/* Returns the filter with the reader's name and roles in place of the calls that ask for them
 * (malloc'd). Returns NULL if the filter cannot be split into tokens. */
static char *with_reader_constants(const struct translation *translation, const char *filter)
{
    struct insert_lexer lexer = {.text = filter, .len = strlen(filter)};
    struct buf text = {0}, value = {0};
    struct token token;
    size_t done = 0, end = 0;
    while ((token = insert_lexer_next(&lexer)).kind != TOKEN_END && token.kind != TOKEN_ERROR) {
        struct insert_lexer ahead = lexer;
        const struct token opening = insert_lexer_next(&ahead), closing = insert_lexer_next(&ahead);
        char *word = mem_strndup(filter + token.begin, token.end - token.begin);
        if (token_is_char(&lexer, &opening, '(') && token_is_char(&lexer, &closing, ')') &&
            put_value(translation, word, &value)) {
            buf_append(&text, filter + done, token.begin - done);
            sql_put(&text, "%b", &value);
            done = closing.end;
            lexer = ahead;
        }
        end = lexer.pos;
        free(word);
    }
    buf_append(&text, filter + done, end - done); /* a comment at the end would hide what follows */
    if (token.kind == TOKEN_END)
        return buf_take(&text);
    buf_clear(&text);
    return NULL;
}

/* Notes the tables that the filter may read, so that the views' filters do not limit those reads.
 * is_applied: we add this filter to the INSERT, so it must not read a table that the write fills. */
static void note_reads(const struct translation *translation, const char *filter, bool is_applied)
{
    char *text = with_definitions(translation->users[0].sight->rules, filter);
    for (struct walk walk = walk_of(text); walk_next(&walk);) {
        struct insert_lexer ahead = walk_lexer(&walk);
        char *path = walk.place ? select_path(&ahead) : NULL;
        const char *name = path && strchr(path, '.') ? strchr(path, '.') + 1 : path;
        if (name)
            view_filters_keep_bare(translation->filters, name);
        if (name && is_applied)
            view_filters_add_read(translation->filters, translation->view, name);
        free(path);
    }
    free(text);
}

/* True if the account gets the same rows from this filter as the reader. */
static bool suits_account(struct translation *translation, const char *filter, bool is_applied)
{
    bool suits = true;
    for (size_t i = 0; i < translation->n_users; i++) {
        translation->users[i].is_applied = is_applied;
        suits = !filter_differs(&translation->users[i], filter) && suits;
        translation->users[i].is_applied = false;
    }
    note_reads(translation, filter, is_applied);
    return suits;
}

/* Remembers the name of the policy that has this filter, for an error message. */
static void note_policy(struct translation *translation, const char *filter)
{
    const json_t *policy;
    size_t i;
    json_array_foreach (translation->users[0].policies, i, policy)
        if (policy_covers_read(policy, translation->read) &&
            strcmp(member_at(policy, POLICY_FILTER), filter) == 0)
            translation->policy = member_at(policy, RULE_NAME);
}

/* True if the filter may depend on the user even after with_reader_constants. Newer servers accept
 * current_user without parentheses, and most system tables differ from user to user. */
static bool still_depends_on_user(const json_t *rules, const char *filter)
{
    char *text = with_definitions(rules, filter);
    const char *table = strstr(text, "system.");
    while (table && chxa_has_prefix(table, "system.role_grants"))
        table = strstr(table + 1, "system.");
    bool asks = table || user_functions_in(text);
    free(text);
    return asks;
}

/* Rewrites one policy's filter for the account and appends it, after the operator `joint` unless it
 * is the first. Returns false if the account could get other rows from it than the reader. */
static bool put_policy_filter(struct translation *translation, const char *filter,
                              const char *joint, struct buf *out)
{
    char *text = with_reader_constants(translation, filter);
    note_policy(translation, filter);
    bool suits = text && suits_account(translation, text, true) &&
                 !still_depends_on_user(translation->users[0].sight->rules, text);
    if (suits)
        buf_printf(out, "%s(%s)", out->len ? joint : "", text);
    free(text);
    return suits;
}

/* Adds those of a user's filters that the account lacks: the permissive ones joined by OR, and the
 * restrictive ones by AND. Returns false if one of them cannot be rewritten. */
static bool add_missing_filters(struct translation *translation, const json_t *wanted)
{
    json_t *any = json_array_get(wanted, 0), *all = json_array_get(wanted, 1), *unused;
    struct buf either = {0}, *out = &translation->filter;
    const char *filter;
    bool suits = true;
    if (!json_equal(any, json_array_get(translation->own, 0)))
        json_object_foreach (any, filter, unused)
            suits = suits && put_policy_filter(translation, filter, " OR ", &either);
    if (either.len)
        sql_put(out, "%s(%b)", out->len ? " AND " : "", &either);
    json_object_foreach (all, filter, unused)
        if (!json_object_get(json_array_get(translation->own, 1), filter))
            suits = suits && put_policy_filter(translation, filter, " AND ", out);
    return suits;
}

/* True if the account's own policies hide no row that the user sees. That is required because an
 * added filter can only take rows away. */
static bool account_sees_enough(struct translation *translation, const json_t *wanted)
{
    const char *filter;
    json_t *unused;
    for (size_t kind = 0; kind < 2; kind++) {
        json_t *own = json_array_get(translation->own, kind),
               *theirs = json_array_get(wanted, kind);
        json_object_foreach (own, filter, unused) {
            note_policy(translation, filter);
            if (!(kind ? json_object_get(theirs, filter) != NULL : json_equal(own, theirs)) ||
                !suits_account(translation, filter, false))
                return false;
        }
    }
    return true;
}

/* Builds translation->filter from the policies of the reader and the initiator. Returns false if no
 * filter gives the account exactly their rows. */
static bool build_filter(struct translation *translation)
{
    bool suits = true;
    for (size_t i = 0; suits && i < translation->n_users; i++) {
        const struct comparison *user = &translation->users[i];
        json_t *wanted =
            filters_of(user, translation->table, user->sight->direct->name, user->direct_roles);
        translation->limits_account = i == 0 && !account_sees_enough(translation, wanted);
        suits = !translation->limits_account && add_missing_filters(translation, wanted);
        json_decref(wanted);
    }
    return suits;
}

const char *view_policies_apply(const json_t *rules, const struct view *view,
                                const struct view_read *read, const struct view_reader *reader,
                                const char *account, struct view_filters *filters,
                                bool *ret_limits_account)
{
    struct translation translation = {view, read, reader, filters,
                                      .policy = any_policy(rules, read)};
    if (translation.policy == NULL)
        return NULL;
    const struct view_user staged = {.name = account}, initiator = {.name = reader->initiator};
    bool is_one_user = strcmp(reader->current, account) == 0 && reader->user.n_roles == 0 &&
                       strcmp(reader->user.name, account) == 0;
    const struct view_sight sights[] = {{rules, read, &reader->user, &staged, is_one_user},
                                        {rules, read, &initiator, &staged, is_one_user}};
    translation.n_users = reader->initiator ? 2 : 1;
    for (size_t i = 0; i < translation.n_users; i++)
        translation.users[i] = comparison_begin(&sights[i]);
    translation.table = mem_made(
        json_pack("[o, o]", json_string_nocheck(read->database), json_string_nocheck(read->table)));
    translation.own =
        filters_of(translation.users, translation.table, read->is_source ? VIEW_NOBODY : account,
                   translation.users[0].staged_roles);
    const char *found = build_filter(&translation) ? NULL : translation.policy;
    *ret_limits_account = translation.limits_account;
    for (size_t i = 0; i < translation.n_users; i++)
        found = comparison_end(&translation.users[i], found);
    if (found == NULL)
        view_filters_add(filters, view, read, buf_str(&translation.filter), translation.policy);
    buf_clear(&translation.filter);
    json_decref(translation.table);
    json_decref(translation.own);
    return found;
}
