/* SPDX-License-Identifier: Apache-2.0
 *
 * See view_readers.h.
 */
#include "views/readers/view_readers.h"

#include "base/mem.h"
#include "ch/ch_version.h"
#include "proto/member.h"
#include "proto/text.h"
#include "sql/setting.h"
#include "sql/sql.h"
#include "sql/user_functions.h"
#include "views/readers/view_definer.h"
#include "views/readers/view_policies.h"

#include <stdlib.h>
#include <string.h>

/* ---- who reads ---- */

/* Appends the views on a table that the chain lacks. Those with a definer need passes_definers. */
static void chain_add(struct view_chain *chain, const struct view_graph *graph, size_t table,
                      bool passes_definers)
{
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++) {
        if ((view->definer && !passes_definers) ||
            strcmp(view->from_table, graph->tables[table].table) != 0 ||
            strcmp(view->from_database, graph->tables[table].database) != 0)
            continue;
        size_t i = 0;
        while (i < chain->n && chain->views[i] != view)
            i++;
        if (i == chain->n)
            chain->views[chain->n++] = view;
    }
}

struct view_chain view_readers_chain(const struct view_graph *graph, const struct view *first,
                                     bool passes_definers)
{
    struct view_chain chain = {mem_array(graph->n_views, sizeof(const struct view *)), 0};
    if (first)
        chain.views[chain.n++] = first;
    else
        chain_add(&chain, graph, 0, passes_definers);
    for (size_t i = 0; i < chain.n; i++)
        chain_add(&chain, graph, chain.views[i]->target, passes_definers);
    return chain;
}

/* True if rows get from the view `first` to the table without passing another definer. NULL stands
 * for the INSERT. */
static bool chain_fills_table(const struct view_graph *graph, const struct view *first,
                              size_t table)
{
    struct view_chain chain = view_readers_chain(graph, first, false);
    size_t i = 0;
    while (i < chain.n && chain.views[i]->target != table)
        i++;
    free(chain.views);
    return i < chain.n;
}

char *view_readers_definers(const struct view_graph *graph, size_t table, const char *earlier)
{
    struct buf names = {0};
    if (earlier && (table == 0 || chain_fills_table(graph, NULL, table)))
        buf_puts(&names, earlier);
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++)
        if (view->definer && chain_fills_table(graph, view, table))
            buf_printf(&names, "%s\n", view->definer);
    return names.len ? buf_take(&names) : NULL;
}

/* True if the user has this name, and has the default roles. */
static bool is_user(const struct view_user *user, const char *name)
{
    return user->n_roles == 0 && strcmp(user->name, name) == 0;
}

/* ---- row policies ---- */

/* True if this entry of RULES_FAR describes a server that the view's read goes to. */
static bool is_server_of_read(const struct view_writer *writer, const struct view *view,
                              const struct view_read *read, const json_t *server)
{
    return member_number(server, "view") == view - writer->graph->views && read->cluster &&
           strcmp(member_text(server, "cluster"), read->cluster) == 0 &&
           member_true(server, "has_addresses") == read->has_addresses;
}

/* True if any user, role or profile turns prefer_localhost_replica off. */
static bool somebody_avoids_local(const json_t *rules)
{
    const json_t *row;
    size_t i;
    json_array_foreach (json_array_get(rules, RULES_SETTINGS), i, row)
        if (strcmp(member_at(row, SETTING_NAME), PREFERS_LOCAL) == 0 &&
            setting_is_off(member_at(row, SETTING_VALUE)))
            return true;
    return false;
}

/* True if prefer_localhost_replica may be off for this read, so that ClickHouse connects even to
 * its own shard. The view's own definer has the INSERT's value, or view_definer_choose refuses.
 * Plain views have the settings of their definers. A read knows only the last of those, so
 * anybody's setting counts. */
static bool avoids_local(const struct view_writer *writer, const struct view *view,
                         const struct view_read *read)
{
    return (writer->setting && setting_is_off(writer->setting(writer->arg, PREFERS_LOCAL))) ||
           strstr(view->definition, PREFERS_LOCAL) || strstr(view->reached, PREFERS_LOCAL) ||
           (read->definer && somebody_avoids_local(writer->rules));
}

/* True if this read goes over a connection to a server that may have policies. */
static bool meets_policies(const struct view_writer *writer, const struct view *view,
                           const struct view_read *read, const json_t *server)
{
    return is_server_of_read(writer, view, read, server) &&
           (json_object_get(server, "policies") ||
            (json_object_get(server, "is_own") &&
             (!member_true(server, "is_local") || avoids_local(writer, view, read))));
}

/* Returns the entry of RULES_FAR for this read that has the key, or NULL. */
static const json_t *find_server_with(const struct view_writer *writer, const struct view *view,
                                      const struct view_read *read, const char *key)
{
    const json_t *server;
    size_t i;
    json_array_foreach (json_array_get(writer->rules, RULES_FAR), i, server)
        if (is_server_of_read(writer, view, read, server) && json_object_get(server, key))
            return server;
    return NULL;
}

/* Returns a policy in `rules` that may give this read other rows in a mirror than in a direct
 * INSERT, or NULL. The rules may be those of another server. That one reads as the cluster's user
 * or, if the cluster has a secret, as the same user as ours. In both cases, currentUser() is the
 * user here. */
static const char *policy_of_read(const struct view_writer *writer, const json_t *rules,
                                  const struct view_read *read, const struct view_user *reader)
{
    const struct view_user account = {.name = writer->account}, nobody = {.name = VIEW_NOBODY};
    const struct view_user definer = {.name = read->definer};
    const json_t *users =
        rules == writer->rules ? NULL : json_array_get(rules, RULES_CLUSTER_USERS);
    struct view_sight sight = {rules, read, reader, &account, false};
    if (read->definer)
        sight.direct = sight.staged = &definer;
    else if (read->is_source)
        sight.staged = &nobody;
    sight.is_one_user =
        is_user(&writer->user, account.name) && is_user(sight.direct, sight.staged->name);
    const char *policy = view_policies_differ(&sight);
    for (size_t i = 0; policy == NULL && i < json_array_size(users); i++) {
        const struct view_user user = {.name = member_at(json_array_get(users, i), 0)};
        policy = view_policies_differ(
            &(struct view_sight){rules, read, &user, &user, sight.is_one_user});
    }
    return policy;
}

static char *text_or_null(const json_t *object, const char *name)
{
    return mem_strdup(json_string_value(json_object_get(object, name)));
}

struct view_reads view_readers_reads_at(const json_t *server)
{
    const json_t *told = json_object_get(server, "reads"), *one;
    struct view_reads reads = {mem_array(json_array_size(told), sizeof *reads.items), 0};
    json_array_foreach (told, reads.n, one)
        reads.items[reads.n] = (struct view_read){
            .database = text_or_null(one, "database"),
            .table = text_or_null(one, "table"),
            .pattern = text_or_null(one, "pattern"),
            .definer = text_or_null(json_object_get(one, "definer") ? one : server, "definer"),
            .knows_user = member_true(one, "knows_user")};
    return reads;
}

json_t *view_readers_rules_at(const json_t *own, const json_t *server)
{
    json_t *rules = mem_made(json_array());
    for (size_t part = 0; part < RULES_PARTS; part++)
        json_array_append(rules, json_array_get(own, part));
    json_array_set_new(rules, RULES_CLUSTER_USERS,
                       member_true(server, "has_secret")
                           ? json_array()
                           : json_pack("[[s]]", member_text(server, "user")));
    if (json_object_get(server, "is_own"))
        return rules;
    json_array_set(rules, RULES_POLICIES, json_object_get(server, "policies"));
    json_array_set(rules, RULES_ROLES, json_object_get(server, "roles"));
    json_array_set(rules, RULES_FUNCTIONS, json_object_get(server, "functions"));
    json_array_set(rules, RULES_PLAIN_VIEWS, json_object_get(server, "views"));
    return rules;
}

/* Returns a policy on one other server that may change the rows of this read, or NULL. It checks
 * the tables that the server's node reported. If there are none, or the read lacks a full table
 * name, it checks the read itself as well. */
static const char *policy_at(const struct view_writer *writer, const json_t *server,
                             const struct view_read *read, const struct view_user *reader)
{
    struct view_reads reads = view_readers_reads_at(server);
    json_t *rules = view_readers_rules_at(writer->rules, server);
    bool is_told = reads.n && read->database && read->table;
    const char *policy = is_told ? NULL : policy_of_read(writer, rules, read, reader);
    for (size_t i = 0; policy == NULL && i < reads.n; i++)
        policy = policy_of_read(writer, rules, &reads.items[i], reader);
    view_reads_clear(&reads);
    json_decref(rules);
    return policy;
}

/* Returns a policy that may change the rows of this read on any server that it connects to, or
 * NULL. */
static const char *policy_elsewhere(const struct view_writer *writer, const struct view *view,
                                    const struct view_read *read, const struct view_user *reader)
{
    const char *policy = NULL;
    const json_t *server;
    size_t i;
    json_array_foreach (json_array_get(writer->rules, RULES_FAR), i, server)
        if (policy == NULL && meets_policies(writer, view, read, server))
            policy = policy_at(writer, server, read, reader);
    return policy;
}

/* True if the view reads only MergeTree tables and plain views. Other engines, such as Merge, may
 * reach a table in a way that bypasses our filters. */
static bool reads_plainly(const struct view *view)
{
    for (const struct view_read *read = view->reads.items; read < view->reads.items + view->reads.n;
         read++)
        if (!(read->is_source || read->is_missing || read->is_unread || read->is_merge_tree ||
              read->is_plain_view))
            return false;
    return true;
}

/* True if ClickHouse applies a filter of view_filters.h to this read, just as it applies a policy. */
static bool takes_filter(const struct view_writer *writer, const struct view *view,
                         const struct view_read *read)
{
    const char *own = writer->setting ? writer->setting(writer->arg, VIEW_FILTERS_SETTING) : NULL;
    if (ch_version_compare(writer->version, "24.8") < 0 || (own && strcmp(own, "{}") != 0) ||
        strstr(view->definition, VIEW_FILTERS_SETTING) ||
        strstr(view->reached, VIEW_FILTERS_SETTING) ||
        chxa_has_prefix(view->definition, TABLE_ALIAS))
        return false;
    return read->is_source || (read->is_merge_tree && !read->cluster && !read->definer &&
                               (read->is_direct || reads_plainly(view)));
}

/* Why a policy makes chxad refuse a view. */
enum cause {
    CAUSE_ACCOUNT, /* it hides more from the account than from the reader */
    CAUSE_FILTER,  /* the account cannot evaluate the reader's filter */
    CAUSE_READER,  /* it limits the reader, and the read takes no filter */
    CAUSE_BOTH,    /* the same, and the account is limited too */
    CAUSE_DEFINER, /* it limits the definer of a plain view, and may depend on who writes */
    CAUSE_SERVER,  /* it is met over a connection */
};

struct obstacle {
    const char *policy; /* NULL: there is none */
    enum cause cause;
    const char *definer; /* for CAUSE_DEFINER */
};

/* True if a policy may hide rows of this read from the user. */
static bool is_limited(const json_t *rules, const struct view_read *read,
                       const struct view_user *user)
{
    const struct view_user nobody = {.name = VIEW_NOBODY};
    return view_policies_differ(&(struct view_sight){rules, read, user, &nobody, false}) != NULL;
}

/* Returns whose policies are to blame, for a read that takes no filter and may get other rows on
 * this server. That selects the advice in the error. */
static enum cause cause_here(const struct view_writer *writer, const struct view_read *read,
                             const struct view_user *reader)
{
    const struct view_user account = {.name = writer->account};
    if (read->definer)
        return CAUSE_DEFINER;
    if (read->is_source || !is_limited(writer->rules, read, &account))
        return CAUSE_READER;
    return is_limited(writer->rules, read, reader) ? CAUSE_BOTH : CAUSE_ACCOUNT;
}

/* Adds the reader's filter for one read of a view. If the read takes no filter, checks instead that
 * the account sees the same rows anyway, here and on other servers. Returns the policy that is in
 * the way, if any. */
static struct obstacle plan_read(const struct view_writer *writer, const struct view *view,
                                 const struct view_read *read, const struct view_reader *reader,
                                 struct view_filters *filters)
{
    const char *policy;
    if (takes_filter(writer, view, read)) {
        bool limits_account = false;
        policy = view_policies_apply(writer->rules, view, read, reader, writer->account, filters,
                                     &limits_account);
        return (struct obstacle){policy, limits_account ? CAUSE_ACCOUNT : CAUSE_FILTER, NULL};
    }
    if (read->cluster || read->table) /* the setting goes along to other servers */
        view_filters_keep_bare(filters, read->cluster ? NULL : read->table);
    if (find_server_with(writer, view, read, "is_elsewhere"))
        return (struct obstacle){0};
    policy = policy_of_read(writer, writer->rules, read, &reader->user);
    if (policy)
        return (struct obstacle){policy, cause_here(writer, read, &reader->user), read->definer};
    policy = policy_elsewhere(writer, view, read, &reader->user);
    return (struct obstacle){policy, CAUSE_SERVER, NULL};
}

/* Runs plan_read for each table from which the view gets rows, and returns the first obstacle. */
static struct obstacle plan_view(const struct view_writer *writer, const struct view *view,
                                 const struct view_reader *reader, struct view_filters *filters)
{
    struct obstacle obstacle = {0};
    for (size_t i = 0; obstacle.policy == NULL && i < view->reads.n; i++)
        if (view_read_gets_rows(&view->reads.items[i], writer->current))
            obstacle = plan_read(writer, view, &view->reads.items[i], reader, filters);
    return obstacle;
}

/* Sets MEMBER_UNAVAILABLE if the view reads from a shard whose policies no node has reported. Those
 * of the caller or of the view's reader may apply there. So it is only safe if both are the node's
 * account. */
static void check_unknown_policies(const struct view_writer *writer, const struct view *view,
                                   const struct view_user *reader, struct error *error)
{
    bool is_account = is_user(reader, writer->account) && is_user(&writer->user, writer->account);
    for (size_t i = 0; i < view->reads.n && !is_account; i++) {
        const struct view_read *read = &view->reads.items[i];
        const json_t *server = find_server_with(writer, view, read, "untold");
        if (server && view_read_gets_rows(read, writer->current))
            error_set(
                error, CHXA_E_MEMBER_UNAVAILABLE,
                "the materialized view %s.%s reads from %s, whose row policies may show "
                "chxad's account other rows than a direct INSERT gets, and no node of this "
                "release answers beside that shard. Start one there, or write with views=skip",
                view->database, view->name, member_text(server, "untold"));
        server = find_server_with(writer, view, read, "nodeless");
        if (server && view_read_gets_rows(read, writer->current) &&
            !is_user(reader, writer->account))
            error_set(error, CHXA_E_MEMBER_UNAVAILABLE,
                      "the materialized view %s.%s reads from %s, where chxad cannot check what "
                      "depends on the user, because no node is known at that address. Start one "
                      "there, or give the view the DEFINER %s",
                      view->database, view->name, member_text(server, "nodeless"), writer->account);
        server = find_server_with(writer, view, read, "hidden");
        if (server && view_read_gets_rows(read, writer->current))
            error_set(error, CHXA_E_ACCESS_DENIED,
                      "the materialized view %s.%s reads from %s, and on that server %s",
                      view->database, view->name, member_text(server, "hidden"),
                      member_text(server, "why"));
    }
}

#define TAKES_NO_FILTER                                                                            \
    "chxad can apply a reader's filter only to a local MergeTree table, not to a view or through " \
    "a Merge or Distributed table, and not beside " VIEW_FILTERS_SETTING

static const char *const advice[] = {
    [CAUSE_ACCOUNT] = "That account must see every row that the reader sees: exempt the account",
    [CAUSE_FILTER] = "A filter would give that account another result: let it read only local "
                     "tables without policies, and ask only for the user's name and roles. Or "
                     "exempt the reader",
    [CAUSE_READER] =
        TAKES_NO_FILTER ": exempt the reader, or give the view a DEFINER who is exempt",
    [CAUSE_BOTH] = TAKES_NO_FILTER ": exempt both, or give them the same policies, which must not "
                                   "ask who the user is",
    [CAUSE_SERVER] = "On the servers behind a Distributed table or a cluster, all who read need "
                     "the same policies, which must not ask who the user is. Or exempt them there",
};

/* Sets TARGET_HAS_VIEWS, with the view, the policy, and the advice for the obstacle's cause. */
static void refuse_policy(const struct view_writer *writer, const struct view *view,
                          const struct view_user *reader, struct obstacle obstacle,
                          struct error *error)
{
    struct buf why = {0};
    if (obstacle.cause == CAUSE_DEFINER)
        buf_printf(&why,
                   "It reads that table through a view with the DEFINER %s, whose filter may "
                   "depend on who writes: exempt the reader %s",
                   obstacle.definer, obstacle.definer);
    else
        buf_printf(
            &why, "There it may read %s%s%s%s, and in a transaction as chxad's account %s. %s",
            *reader->name ? "as user " : "with SQL SECURITY NONE", reader->name,
            reader->n_roles ? " with the role " : "", reader->n_roles ? reader->roles[0].value : "",
            writer->account, advice[obstacle.cause]);
    error_set(error, CHXA_E_TARGET_HAS_VIEWS,
              "the materialized view %s.%s could get other rows than in a direct INSERT, because "
              "of the row policy %s. %s. Or write with views=skip",
              view->database, view->name, obstacle.policy, buf_str(&why));
    buf_clear(&why);
}

/* The state of finding a write's filters. If `error` is NULL, an obstacle only sets `policy`. */
struct planning {
    const struct view_writer *writer;
    struct view_filters *filters;
    struct error *error;
    const char *policy;
};

/* Adds one reader's filters for `first` and the views that inherit its reader (view_readers_chain).
 * Stops at the first policy that is in the way. */
static void plan_chain(struct planning *planning, const struct view *first,
                       const struct view_reader *reader)
{
    const struct view_writer *writer = planning->writer;
    struct view_chain chain = view_readers_chain(writer->graph, first, false);
    for (size_t i = 0; planning->policy == NULL && i < chain.n; i++) {
        if (planning->error)
            check_unknown_policies(writer, chain.views[i], &reader->user, planning->error);
        struct obstacle obstacle = plan_view(writer, chain.views[i], reader, planning->filters);
        planning->policy = obstacle.policy;
        if (planning->policy && planning->error)
            refuse_policy(writer, chain.views[i], &reader->user, obstacle, planning->error);
    }
    free(chain.views);
}

/* True if one of the rows has the name in its first column. */
static bool is_listed(const json_t *rows, const char *name)
{
    for (size_t i = 0; i < json_array_size(rows); i++)
        if (strcmp(member_at(json_array_get(rows, i), 0), name) == 0)
            return true;
    return false;
}

/* Plans a chain of views that read as `user`. If the rows come through a cluster without a secret,
 * the writer's policies apply too, provided that this server has a user of that name. */
static void plan_reader(struct planning *planning, const struct view *first, struct view_user user)
{
    const struct view_writer *writer = planning->writer;
    const char *name = writer->user.name;
    bool holds = writer->is_foreign && is_listed(json_array_get(writer->rules, RULES_USERS), name);
    plan_chain(planning, first, &(struct view_reader){user, holds ? name : NULL, name});
}

/* Plans a chain of views that read as a definer. After ClickHouse 25.8, the definer may also
 * replace the user who began the INSERT, so that case is planned as well. */
static void plan_definer(struct planning *planning, const struct view *first, const char *name)
{
    const struct view_user user = {.name = name};
    plan_reader(planning, first, user);
    if (*name && ch_version_compare(planning->writer->version, "25.8") > 0)
        plan_chain(planning, first, &(struct view_reader){user, NULL, name});
}

/* Collects the filters of each view, for every user as whom it may read. Returns the name of a
 * policy that is in the way, or NULL. `error` may be NULL. */
static const char *plan_filters(const struct view_writer *writer, struct view_filters *filters,
                                struct error *error)
{
    struct planning planning = {writer, filters, error, NULL};
    const struct view_graph *graph = writer->graph;
    if (json_array_size(json_array_get(writer->rules, RULES_POLICIES)) == 0 &&
        json_array_size(json_array_get(writer->rules, RULES_FAR)) == 0)
        return NULL;
    if (writer->is_foreign)
        plan_reader(
            &planning, NULL,
            (struct view_user){.name = writer->cluster_user ? writer->cluster_user : "default"});
    else
        plan_reader(&planning, NULL, writer->user);
    if (!writer->is_foreign && writer->may_lose_roles)
        plan_reader(&planning, NULL, (struct view_user){.name = writer->user.name});
    for (const char *at = writer->definers, *end; at && (end = strchr(at, '\n')); at = end + 1) {
        char *definer = mem_strndup(at, (size_t)(end - at));
        plan_definer(&planning, NULL, definer);
        free(definer);
    }
    for (const struct view *view = graph->views; view < graph->views + graph->n_views; view++)
        if (view->definer)
            plan_definer(&planning, view, view->definer);
    if (writer->head && writer->head->reads)
        view_filters_keep_bare(filters, NULL);
    return planning.policy;
}

/* ---- the caller's policies, in spite of a definer ---- */

/* Returns a policy that may show the caller other rows of this read than the user `staged`, or
 * NULL. */
static const char *policy_of_caller(const struct view_writer *writer, const json_t *rules,
                                    const struct view_read *read, const char *staged)
{
    return view_policies_differ(&(struct view_sight){rules, read, &writer->user,
                                                     &(struct view_user){.name = staged},
                                                     is_user(&writer->user, staged)});
}

/* Returns a policy on another server that may show the caller other rows than the account, or NULL.
 * A query tells that server who began it, and that user's policies apply there. A definer on that
 * server lifts them only if the cluster has a secret. */
static const char *callers_policy_at(const struct view_writer *writer, const json_t *server,
                                     const struct view_read *read)
{
    struct view_reads reads = view_readers_reads_at(server);
    json_t *rules = view_readers_rules_at(writer->rules, server);
    bool is_told = reads.n && read->database && read->table;
    const char *policy = is_told ? NULL : policy_of_caller(writer, rules, read, writer->account);
    for (size_t i = 0; policy == NULL && i < reads.n; i++) {
        const json_t *told = json_array_get(json_object_get(server, "reads"), i);
        if (!member_true(server, "has_secret") || json_object_get(told, "definer") == NULL)
            policy = policy_of_caller(writer, rules, &reads.items[i], writer->account);
    }
    view_reads_clear(&reads);
    json_decref(rules);
    return policy;
}

/* Returns a policy on this server that limits the caller in a way that the mirror would not, or
 * NULL. The caller's policies apply on a shard if the rows come through a cluster without a
 * secret. */
static const char *callers_policy_here(const struct view_writer *writer,
                                       const struct view_read *read)
{
    const char *policy = policy_of_caller(writer, writer->rules, read, VIEW_NOBODY);
    if (policy == NULL || read->is_source)
        return policy;
    return policy_of_caller(writer, writer->rules, read,
                            read->definer ? read->definer : writer->account);
}

/* Refuses the view if the caller's own policies may change its rows. On any server but the one that
 * got the INSERT, they apply even if the view has a definer. */
static void check_caller_policies(const struct view_writer *writer, const struct view *view,
                                  struct error *error)
{
    const char *policy = NULL;
    const json_t *server;
    size_t j;
    for (size_t i = 0; policy == NULL && i < view->reads.n; i++) {
        const struct view_read *read = &view->reads.items[i];
        if (!view_read_gets_rows(read, writer->current) ||
            find_server_with(writer, view, read, "is_elsewhere"))
            continue;
        if (writer->is_foreign && !takes_filter(writer, view, read))
            policy = callers_policy_here(writer, read);
        json_array_foreach (json_array_get(writer->rules, RULES_FAR), j, server)
            if (policy == NULL && meets_policies(writer, view, read, server))
                policy = callers_policy_at(writer, server, read);
    }
    if (policy)
        error_set(
            error, CHXA_E_TARGET_HAS_VIEWS,
            "the materialized view %s.%s could get other rows than in a direct INSERT, because "
            "of the row policy %s. On another server than that of the INSERT, the policies of "
            "user %s hold in spite of a DEFINER. On a joined table, that user, the DEFINER and "
            "chxad's account %s need the "
            "same filter, or none. Or let the view join a local table, and give a secret to the "
            "cluster that you write to. Or write with views=skip",
            view->database, view->name, policy, writer->user.name, writer->account);
}

/* ---- views that ask who the user is ---- */

/* Returns what the rules of the table's columns ask, as user_functions_in does. */
static unsigned user_functions_in_rules(const struct ch_table *table)
{
    if (!user_functions_may_be_in(table->schema))
        return 0;
    unsigned asks = 0;
    structure_foreach (table->structure, column)
        asks |= user_functions_in(column->rule);
    return asks;
}

/* Refuses a view with a definer if it, or anything downstream, calls a function such as
 * currentRoles() or currentProfiles(). In a mirror, that would describe the node's account. */
static void check_role_functions(const struct view_writer *writer, const struct view *view,
                                 struct error *error)
{
    struct view_chain chain = view_readers_chain(writer->graph, view, true);
    unsigned asks = 0;
    for (size_t i = 0; i < chain.n; i++) {
        const struct view *behind = chain.views[i];
        asks |= user_functions_in(behind->definition + behind->select) |
                user_functions_in(behind->reached) |
                user_functions_in_rules(&writer->graph->tables[behind->target]);
    }
    if (asks & USER_ASKS_ROLES)
        error_set(error, CHXA_E_TARGET_HAS_VIEWS,
                  "the materialized view %s.%s asks for the roles or profiles of its DEFINER, and "
                  "would see those of chxad's account: let it read a column instead, or write with "
                  "views=skip",
                  view->database, view->name);
    free(chain.views);
}

/* Refuses the view if something that it reads on another server asks for the user or the roles, and
 * would wrongly see the node's account. op/write/write_settings.c checks this server's
 * definitions. */
static void check_remote_user_functions(const struct view_writer *writer, const struct view *view,
                                        struct error *error)
{
    bool is_account = is_user(&writer->user, writer->account), has_definer = false;
    for (size_t i = 0; i < writer->graph->n_views; i++)
        has_definer = has_definer || writer->graph->views[i].definer;
    for (size_t i = 0; error->code == 0 && i < view->reads.n; i++) {
        const struct view_read *read = &view->reads.items[i];
        const char *key = !is_account && find_server_with(writer, view, read, "asks_user")
                              ? "asks_user"
                              : "asks_roles";
        const json_t *server = find_server_with(writer, view, read, key);
        if (server && (!is_account || has_definer) && view_read_gets_rows(read, writer->current))
            error_set(error, CHXA_E_TARGET_HAS_VIEWS,
                      "the materialized view %s.%s reads a view or an ALIAS column on %s that asks "
                      "who the user is, and would see chxad's account: let it read a stored column "
                      "instead, or write with views=skip",
                      view->database, view->name, member_text(server, key));
    }
}

/* ---- the plan ---- */

struct planned_settings {
    const struct view_writer *writer;
    const struct ch_params *changes;
};

/* Returns a setting's value from the plan or, if the plan does not change it, from the write. */
static const char *planned_setting(const void *arg, const char *name)
{
    const struct planned_settings *planned = arg;
    const char *value = ch_params_find(planned->changes->items, planned->changes->n, name);
    return value ? value : planned->writer->setting(planned->writer->arg, name);
}

int view_readers_plan(const struct view_writer *writer, struct view_plan *plan, struct error *error)
{
    const struct view_graph *graph = writer->graph;
    struct view_writer planned = *writer;
    planned.setting = planned_setting;
    planned.arg = &(struct planned_settings){writer, &plan->settings};
    if (writer->has_settings || view_definer_choose(writer, &plan->settings, error) == 0)
        plan_filters(&planned, &plan->filters, error);
    if (error->code == 0)
        view_filters_check(&plan->filters, graph, error);
    for (size_t i = 0; error->code == 0 && i < graph->n_views; i++) {
        const struct view *view = &graph->views[i];
        if (view->definer && !is_user(&planned.user, view->definer))
            check_role_functions(&planned, view, error);
        if (error->code == 0)
            check_caller_policies(&planned, view, error);
        check_remote_user_functions(&planned, view, error);
    }
    return error->code;
}

void view_plan_clear(struct view_plan *plan)
{
    view_filters_clear(&plan->filters);
    ch_params_clear(&plan->settings);
}

/* Returns a policy for which a write by this user or role may be refused, or NULL. */
static const char *policy_against_user(struct view_writer writer, const char *name)
{
    struct view_filters filters = {0};
    writer.user = (struct view_user){.name = name};
    const char *policy = plan_filters(&writer, &filters, NULL);
    const char *doubt = policy ? NULL : view_filters_doubt(&filters);
    const json_t *row;
    size_t i;
    json_array_foreach (json_array_get(writer.rules, RULES_POLICIES), i, row)
        if (doubt && strcmp(member_at(row, RULE_NAME), doubt) == 0)
            policy = member_at(row, RULE_NAME); /* it outlives the filters */
    view_filters_clear(&filters);
    return policy;
}

const char *view_readers_limit(const struct view_writer *writer)
{
    const json_t *rules = writer->rules;
    const char *found = policy_against_user(*writer, "a user whom no policy names");
    const json_t *policy;
    size_t i;
    if (json_is_null(json_array_get(rules, RULES_ROLES))) /* no policy concerns the graph */
        return found;
    json_array_foreach (json_array_get(rules, RULES_POLICIES), i, policy)
        for (size_t list = RULE_TO; list <= RULE_EXCEPT; list++) {
            const json_t *names = json_array_get(policy, list);
            for (size_t j = 0; found == NULL && j < json_array_size(names); j++)
                found = policy_against_user(*writer, member_at(names, j));
        }
    return found;
}
