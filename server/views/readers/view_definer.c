/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_definer.h. A user's settings are an object. Each value is a row of RULES_SETTINGS, merged
 * from all rows that apply.
 *
 * For each setting, we follow the rows from the INSERT's table through its views. Each of these
 * *votes* for the value that it has in a direct INSERT. If they disagree, only those count whose text
 * has something that the setting acts on.
 */
#include "views/readers/view_definer.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/setting.h"
#include "sql/values_guard.h"
#include "views/readers/view_policies.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* ---- the settings that can change rows ---- */

/* As in view_settings.def. */
enum scope { SCOPE_REMOTE, SCOPE_STORED, SCOPE_QUERY, SCOPE_VALUE, SCOPE_INPUT };

static const struct effect {
    enum scope scope;
    const char *words;
    const char *const *names;
} effects[] = {
#define SETTINGS(scope, words, ...)                                                                \
    {SCOPE_##scope, words, (const char *const[]){__VA_ARGS__, NULL}},
#include "views/readers/view_settings.def"
#undef SETTINGS
};

/* Returns the setting's entry in view_settings.def, or NULL if it is not known to change rows. */
static const struct effect *effect_of(const char *name)
{
    for (size_t i = 0; i < sizeof effects / sizeof *effects; i++)
        for (const char *const *at = effects[i].names; *at; at++)
            if (fnmatch(*at, name, 0) == 0)
                return &effects[i];
    return NULL;
}

bool view_definer_may_change_rows(const char *name)
{
    return effect_of(name) != NULL;
}

/* True if the text contains one of the words, in any letter case, or if there are no words. They
 * are separated by "|". */
static bool contains_any_word(const char *text, const char *words)
{
    bool has = *words == '\0';
    while (!has && *words) {
        char *word = mem_strndup(words, strcspn(words, "|"));
        has = strcasestr(text, word) != NULL;
        words += strlen(word);
        words += *words == '|';
        free(word);
    }
    return has;
}

/* ---- a user's settings ---- */

struct gathering {
    const json_t *rows;
    json_t *settings;
    json_t *entered; /* the profiles so far; they may inherit in a circle */
};

/* Adds the settings of one user, role or profile, including the profiles that it inherits. `column`
 * says which of the three `holder` names. In ClickHouse a later row wins, so this goes backwards
 * and only fills gaps.
 * NOLINTNEXTLINE(misc-no-recursion): each profile is entered once */
static void collect_settings(struct gathering *gathering, size_t column, const char *holder)
{
    if (column == SETTING_OF_PROFILE) {
        if (*holder == '\0' || json_object_get(gathering->entered, holder))
            return;
        json_object_set_new(gathering->entered, holder, json_true());
    }
    for (size_t i = json_array_size(gathering->rows); i-- > 0;) {
        json_t *row = json_array_get(gathering->rows, i);
        if (strcmp(member_at(row, column), holder) != 0)
            continue;
        const char *name = member_at(row, SETTING_NAME);
        json_t *merged = json_object_get(gathering->settings, name);
        if (merged == NULL && *name)
            json_object_set_new(gathering->settings, name, json_copy(row));
        for (size_t j = SETTING_VALUE; j <= SETTING_WRITABILITY; j++)
            if (json_is_null(json_array_get(merged, j)))
                json_array_set(merged, j, json_array_get(row, j));
        collect_settings(gathering, SETTING_OF_PROFILE, member_at(row, SETTING_INHERITS));
    }
}

/* Adds the settings of several roles or profiles, in the list's order or in reverse. Both are
 * tried, because ClickHouse applies them in no fixed order. */
static void collect_settings_of_each(struct gathering *gathering, size_t column,
                                     const json_t *holders, bool backwards)
{
    size_t n = json_array_size(holders);
    for (size_t i = 0; i < n; i++)
        collect_settings(gathering, column, member_at(holders, backwards ? n - 1 - i : i));
}

/* Returns a new object with the user's settings by name. The user's own come first, then those of
 * the roles, of the profiles that apply to the user, and of the profile "default". */
static json_t *settings_of(const json_t *rules, const struct view_user *user, bool backwards)
{
    struct gathering gathering = {json_array_get(rules, RULES_SETTINGS), mem_made(json_object()),
                                  mem_made(json_object())};
    json_t *roles = view_rules_roles(rules, user), *names = mem_made(json_array()), *item;
    const char *role;
    size_t i;
    collect_settings(&gathering, SETTING_OF_USER, user->name);
    json_object_foreach (roles, role, item)
        json_array_append_new(names, json_string(role));
    collect_settings_of_each(&gathering, SETTING_OF_ROLE, names, backwards);
    json_array_clear(names);
    json_array_foreach (json_array_get(rules, RULES_PROFILES), i, item)
        if (view_rule_applies(item, user->name, roles))
            json_array_append(names, json_array_get(item, RULE_NAME));
    collect_settings_of_each(&gathering, SETTING_OF_PROFILE, names, backwards);
    collect_settings(&gathering, SETTING_OF_PROFILE, "default");
    json_decref(gathering.entered);
    json_decref(names);
    json_decref(roles);
    return gathering.settings;
}

/* ---- the value of one setting ---- */

static const char *value_in(const json_t *row)
{
    return json_string_value(json_array_get(row, SETTING_VALUE));
}

/* Returns the value that a setting has for a view in a direct INSERT. That is the definer's value,
 * unless the INSERT has changed the setting and the definer may change it. Then it is the INSERT's
 * value (`written`), clamped to the definer's MIN and MAX. */
static const char *direct_value(const json_t *of_definer, const char *written, bool is_changed)
{
    const char *min = member_at(of_definer, SETTING_MIN), *max = member_at(of_definer, SETTING_MAX);
    if (!is_changed || strcmp(member_at(of_definer, SETTING_WRITABILITY), "CONST") == 0)
        return value_in(of_definer) ? value_in(of_definer) : member_at(of_definer, SETTING_DEFAULT);
    if (*min && strtod(written, NULL) < strtod(min, NULL))
        return min;
    return *max && strtod(written, NULL) > strtod(max, NULL) ? max : written;
}

/* The value that one view or table has for a setting in a direct INSERT. */
struct vote {
    const char *value;
    bool is_changed;         /* it overrides the profile of a later definer */
    const char *user;        /* whose profile gives it; NULL: it is the write's */
    const struct view *view; /* of that definer; NULL for the cluster's user */
};

struct tally {
    struct vote vote; /* of another user, if there is one; its value is NULL without votes */
    bool is_split;
};

/* Collects the votes on one setting: those of all voters, and those whose rows it can change. */
struct poll {
    const struct view_writer *writer;
    json_t *users; /* their settings by name, for both orders of settings_of */
    size_t order;
    const char *name;
    const struct effect *effect; /* or NULL */
    bool is_custom;
    const char *server_zone; /* "" unless an empty value of this setting stands for it */
    struct tally of_all, of_affected;
};

/* Adds a vote to the tally, and notes if it disagrees with the earlier ones. The tally keeps the
 * first vote that comes from a user other than the writer. */
static void count_vote(struct tally *tally, struct vote vote)
{
    if (tally->vote.value && strcmp(tally->vote.value, vote.value) != 0)
        tally->is_split = true;
    if (tally->vote.user == NULL)
        tally->vote = vote;
}

/* Returns the polled setting's row from one user's settings, or NULL if the user does not set
 * it. */
static const json_t *row_of(const struct poll *poll, const json_t *settings)
{
    return json_object_get(json_array_get(settings, poll->order), poll->name);
}

/* Returns the value in a form that can be compared. Only session_timezone changes: "" becomes the
 * server's time zone, and "Etc/UTC" becomes "UTC". */
static const char *comparable_value(const struct poll *poll, const char *value)
{
    if (*poll->server_zone == '\0')
        return value;
    const char *zone = *value ? value : poll->server_zone;
    return strcmp(zone, "Etc/UTC") == 0 ? "UTC" : zone;
}

/* Returns the setting's value for a view or table that runs as `user`. `before` is the value of
 * whatever hands it the rows, and stays in force if `user` is NULL or does not set it. */
static struct vote vote_as(const struct poll *poll, const char *user, const struct view *view,
                           struct vote before)
{
    const json_t *row = user ? row_of(poll, json_object_get(poll->users, user)) : NULL;
    if (row == NULL)
        return before;
    const char *value = setting_normal(direct_value(row, before.value, before.is_changed));
    if (strcmp(comparable_value(poll, value), comparable_value(poll, before.value)) != 0)
        return (struct vote){value, true, user, view};
    before.is_changed |= value_in(row) != NULL;
    return before;
}

/* True if the setting can change what this text computes. Settings of a scope before `first` cannot,
 * unless the text asks for them by name. */
static bool affects(const struct poll *poll, const char *text, enum scope first)
{
    const struct effect *effect = poll->effect;
    if (strstr(text, "getSetting") && strstr(text, poll->name))
        return true;
    return effect && effect->scope >= first && contains_any_word(text, effect->words) &&
           (effect->scope != SCOPE_QUERY || strcasestr(text, "SELECT"));
}

/* Appends the table's schema and column list, which hold the expressions that it computes. */
static void put_table_expressions(const struct ch_table *table, struct buf *text)
{
    buf_printf(text, "\n%s\n%s", table->schema, table->column_list ? table->column_list : "");
}

void view_definer_put_expressions(const struct view_graph *graph, const json_t *rules,
                                  struct buf *text)
{
    for (size_t i = 0; i < graph->n_tables; i++)
        put_table_expressions(&graph->tables[i], text);
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++) {
        buf_printf(text, "\n%s\n%s", view->definition + view->select, view->reached);
        for (size_t i = 0; i < view->reads.n; i++)
            view_policies_put_all(rules, &view->reads.items[i], text);
    }
}

/* True if the table is Distributed, and the setting could change rows on its shards. We do not know
 * what runs there, so every setting of view_settings.def counts, and every custom one. */
static bool may_affect_shards(const struct poll *poll, const struct ch_table *table)
{
    return table->route && (poll->effect || poll->is_custom);
}

/* True if the setting can change the rows that the view stores: through its SELECT, what that
 * reads, the row policies on those tables, or the expressions of its target. */
static bool affects_view(const struct poll *poll, const struct view *view)
{
    const struct ch_table *target = &poll->writer->graph->tables[view->target];
    struct buf text = {0};
    enum scope first = SCOPE_QUERY;
    buf_printf(&text, "%s\n%s\n%s", view->definition + view->select, view->reached, target->engine);
    put_table_expressions(target, &text);
    for (const struct view_read *read = view->reads.items; read < view->reads.items + view->reads.n;
         read++) {
        enum scope own = read->cluster || read->table == NULL ? SCOPE_REMOTE : SCOPE_STORED;
        if (!read->is_source && !read->is_missing && own < first)
            first = own;
        view_policies_put_all(poll->writer->rules, read, &text);
    }
    bool is_affected = may_affect_shards(poll, target) || affects(poll, buf_str(&text), first);
    buf_clear(&text);
    return is_affected;
}

/* Counts the votes of the views on a table, and of all views downstream of them. `before` is the
 * value with which the table gets its rows.
 * NOLINTNEXTLINE(misc-no-recursion): a path has each view at most once */
static void count_view_votes(struct poll *poll, size_t table, struct vote before, size_t depth)
{
    const struct view_graph *graph = poll->writer->graph;
    for (const struct view *view = graph->views;
         depth < graph->n_views && view < graph->views + graph->n_views; view++) {
        if (strcmp(view->from_table, graph->tables[table].table) != 0 ||
            strcmp(view->from_database, graph->tables[table].database) != 0)
            continue;
        const struct vote vote = vote_as(poll, view->definer, view, before);
        count_vote(&poll->of_all, vote);
        if (affects_view(poll, view))
            count_vote(&poll->of_affected, vote);
        count_view_votes(poll, view->target, vote, depth + 1);
    }
}

/* True if the setting may change an expression in the INSERT's VALUES. The rows have not arrived
 * yet, so this goes by the functions that sql/values_guard.h lets them call. */
static bool may_affect_values(const struct poll *poll)
{
    struct buf words = {0};
    values_guard_put_words(&words);
    bool is_affected =
        !poll->writer->is_guarded || contains_any_word(buf_str(&words), poll->effect->words);
    buf_clear(&words);
    return is_affected;
}

/* Counts the vote of the INSERT's own table, if the setting can matter to the statement, to parsing
 * its body, or to the table's expressions. */
static void count_table_vote(struct poll *poll, struct vote vote)
{
    const struct view_writer *writer = poll->writer;
    const struct insert_head *head = writer->head;
    const struct ch_table *table = &writer->graph->tables[0];
    enum scope scope = poll->effect ? poll->effect->scope : SCOPE_QUERY;
    bool has_expressions =
        head->source == INSERT_VALUES || (head->format && strcasecmp(head->format, "Values") == 0);
    struct buf text = {0};
    buf_puts(&text, table->engine);
    if (writer->computes)
        put_table_expressions(table, &text);
    bool is_affected =
        may_affect_shards(poll, table) || affects(poll, buf_str(&text), SCOPE_QUERY) ||
        (poll->effect && head->reads) || (scope == SCOPE_INPUT && !writer->is_parsed);
    if (is_affected || (scope >= SCOPE_VALUE && has_expressions && may_affect_values(poll)))
        count_vote(&poll->of_affected, vote);
    if (is_affected || (scope >= SCOPE_VALUE && (has_expressions || writer->computes)))
        count_vote(&poll->of_all, vote);
    buf_clear(&text);
}

/* ---- choosing ---- */

/* Sets the error for a setting whose value under a definer, or the cluster's user, cannot apply. */
static int refuse_setting(const struct poll *poll, struct error *error)
{
    const struct vote *vote = &poll->of_affected.vote;
    const struct view_graph *graph = poll->writer->graph;
    if (vote->view)
        return error_set(
            error, CHXA_E_TARGET_HAS_VIEWS,
            "the materialized view %s.%s has the DEFINER %s, whose value of the setting %s can "
            "change rows, and cannot apply to that view alone in a transaction: remove it from "
            "that "
            "user's profile, or write with views=skip. Or give the write the same value, which "
            "then "
            "holds for all views and for the write's own rows, and can change those too",
            vote->view->database, vote->view->name, vote->user, poll->name);
    return error_set(error, graph->n_views ? CHXA_E_TARGET_HAS_VIEWS : CHXA_E_SETTING_REFUSED,
                     "in a direct INSERT, %s.%s gets its rows as the cluster's user %s, whose "
                     "value of the setting "
                     "%s can change them, and cannot apply in a transaction: give the write the "
                     "same value, or remove it from that user's profile",
                     graph->tables[0].database, graph->tables[0].table, vote->user, poll->name);
}

/* True if chxad may give the INSERT another value of this setting. It cannot if the statement has
 * one in its SETTINGS clause, for example, because that wins over the URL. */
static bool can_override(const struct poll *poll)
{
    return poll->effect && !insert_setting_refused(poll->name) &&
           !insert_setting_reads(poll->name) &&
           insert_head_setting(poll->writer->head, poll->name) == NULL;
}

/* Decides one setting: keeps the write's value, adds another to `changes`, or refuses the write.
 * `usual` is the setting's default, and `own` has the writer's settings. */
static int choose_value(struct poll poll, const char *usual, const json_t *own,
                        struct ch_params *changes, struct error *error)
{
    const struct view_writer *writer = poll.writer;
    const char *sent = writer->setting(writer->arg, poll.name), *written = NULL;
    for (poll.order = 0; poll.order < 2; poll.order++) {
        const char *profiled = value_in(row_of(&poll, own));
        written = setting_normal(sent ? sent : profiled ? profiled : usual);
        /* ClickHouse drops a value that the user has anyway. */
        struct vote vote = {written, profiled || strcmp(written, usual) != 0, NULL, NULL};
        vote = vote_as(&poll, writer->cluster_user, NULL, vote);
        count_table_vote(&poll, vote);
        count_view_votes(&poll, 0, vote, 0);
    }
    bool is_free = can_override(&poll);
    const struct tally *tally = is_free && !poll.of_all.is_split ? &poll.of_all : &poll.of_affected;
    if (tally->vote.user == NULL || (!tally->is_split && strcmp(tally->vote.value, written) == 0))
        return 0;
    if (tally->is_split || !is_free)
        return refuse_setting(&poll, error);
    ch_params_add(changes, poll.name, tally->vote.value);
    return 0;
}

/* Returns a new array with the user's settings twice: once for each order of roles and profiles. */
static json_t *settings_in_both_orders(const json_t *rules, const struct view_user *user)
{
    return mem_made(
        json_pack("[o, o]", settings_of(rules, user, false), settings_of(rules, user, true)));
}

/* Adds the user's settings to `users`, and their rows to `rows`. */
static void add_user(const json_t *rules, const char *name, json_t *users, json_t *rows)
{
    if (name == NULL || *name == '\0' || json_object_get(users, name))
        return;
    json_t *settings = settings_in_both_orders(rules, &(struct view_user){.name = name});
    json_object_update(rows, json_array_get(settings, 0));
    json_object_set_new_nocheck(users, name, settings);
}

/* True if the write may reach another server, which has a time zone of its own. */
static bool leaves_server(const struct view_graph *graph)
{
    bool leaves = false;
    for (size_t i = 0; i < graph->n_tables; i++)
        leaves = leaves || graph->tables[i].route;
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++)
        for (size_t i = 0; i < view->reads.n; i++)
            leaves = leaves || view->reads.items[i].cluster;
    return leaves;
}

int view_definer_refuse_unseen(const char *cluster_user, struct error *error)
{
    return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                     "in a direct INSERT, this server computes defaults and views as the cluster's "
                     "user %s, whose settings chxad cannot see: let remote_servers name a user "
                     "that this server lists in system.users, or none",
                     cluster_user);
}

static bool is_listed(const json_t *rules, const char *user)
{
    const json_t *rows = json_array_get(rules, RULES_SETTINGS);
    for (size_t i = 0; i < json_array_size(rows); i++)
        if (strcmp(member_at(json_array_get(rows, i), SETTING_OF_USER), user) == 0)
            return true;
    return !json_is_array(rows); /* they were not needed */
}

/* True if this value lets a SELECT leave out rows without an error. chxad's statements never do that. */
static bool leaves_out_rows(const char *name, const char *value)
{
    if (strcmp(name, "limit") == 0 || strcmp(name, "offset") == 0)
        return strcmp(value, "0") != 0;
    if (strcmp(name, "additional_result_filter") == 0)
        return *value;
    return fnmatch("*_overflow_mode*", name, 0) == 0 && strcmp(value, "throw") != 0 &&
           !chxa_has_prefix(name, "result_") && !chxa_has_prefix(name, "timeout_");
}

/* Refuses a view whose definer has such a limit. users: as in struct poll. */
static void check_limits(const struct view *view, const json_t *users, struct error *error)
{
    const json_t *orders = view->definer ? json_object_get(users, view->definer) : nullptr;
    const char *name = nullptr;
    const json_t *row = nullptr;
    for (size_t i = 0; i < json_array_size(orders); i++)
        json_object_foreach (json_array_get(orders, i), name, row)
            if (error->code == 0 && value_in(row) && leaves_out_rows(name, value_in(row)))
                error_set(error, CHXA_E_TARGET_HAS_VIEWS,
                          "the materialized view %s.%s has the DEFINER %s, whose setting %s can "
                          "leave out rows, and cannot apply in a transaction: remove it from that "
                          "user's profile, or write with views=skip",
                          view->database, view->name, view->definer, name);
}

int view_definer_choose(const struct view_writer *writer, struct ch_params *changes,
                        struct error *error)
{
    if (writer->cluster_user && *writer->cluster_user &&
        !is_listed(writer->rules, writer->cluster_user))
        return view_definer_refuse_unseen(writer->cluster_user, error);
    json_t *users = mem_made(json_object()), *rows = mem_made(json_object()), *row;
    const char *name;
    add_user(writer->rules, writer->cluster_user, users, rows);
    for (size_t i = 0; i < writer->graph->n_views; i++) {
        add_user(writer->rules, writer->graph->views[i].definer, users, rows);
        check_limits(&writer->graph->views[i], users, error);
    }
    json_t *own =
        json_object_size(rows) ? settings_in_both_orders(writer->rules, &writer->user) : NULL;
    json_object_foreach (rows, name, row) {
        bool has_zone = strcmp(name, "session_timezone") == 0 && !leaves_server(writer->graph);
        const struct poll poll = {.writer = writer,
                                  .server_zone =
                                      has_zone ? member_at(row, SETTING_SERVER_ZONE) : "",
                                  .users = users,
                                  .name = name,
                                  .effect = effect_of(name),
                                  .is_custom = json_is_null(json_array_get(row, SETTING_DEFAULT))};
        if (error->code == 0)
            choose_value(poll, member_at(row, SETTING_DEFAULT), own, changes, error);
    }
    json_decref(own);
    json_decref(rows);
    json_decref(users);
    return error->code;
}
