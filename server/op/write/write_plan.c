/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans a write: the tables that it fills, its settings, and the replicas and shards that it needs.
 */
#include "op/write/write_private.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_version.h"
#include "op/copies/copies.h"
#include "op/shards/views/cluster_rules.h"
#include "op/txn/txn_writes.h"
#include "op/write/delete/write_delete.h"
#include "op/write/job/typed_settings.h"
#include "op/write/write_names.h"
#include "proto/member.h"
#include "scratch/mirror.h"
#include "scratch/outbox.h"
#include "sql/setting.h"
#include "sql/table_engine.h"
#include "tables/insert_quorum.h"
#include "views/readers/view_definer.h"
#include "views/view_types.h"

#include <stdlib.h>
#include <string.h>

/* ---- target ---- */

static void name_roots(struct chxa_target *recorded, const struct ch_table *table)
{
    recorded->roots = mem_array(table->n_disks, sizeof *recorded->roots);
    for (size_t i = 0; i < table->n_disks; i++)
        recorded->roots[recorded->n_roots++] = mem_strdup(table->disks[i].root);
}

static void load_rules(struct coord_write *write);

static void tables_known(struct coord_write *write)
{
    for (size_t i = 0; write->op.txn->record.compact && i < write->graph->n_tables; i++) {
        const struct ch_table *table = &write->graph->tables[i];
        if (table->old_syntax) { /* its scratch table takes no settings */
            op_fail(&write->op, CHXA_E_TARGET_UNSUPPORTED,
                    "%s.%s was created with the old MergeTree syntax: write to it in a transaction "
                    "without compact",
                    table->database, table->table);
            return;
        }
    }
    for (size_t i = 0; write->verb == HEAD_INSERT && i < write->graph->n_tables; i++) {
        const struct ch_table *table = &write->graph->tables[i];
        if (cluster_check_key(table->route, table->database, table->table, &write->op.error)) {
            op_end(&write->op, write->op.error.code);
            return;
        }
    }
    write_plan_removal(write);
}

#define ALIASES_MAX 16u

/* Starts over with the table behind the Alias, which the caller must be allowed to write to. */
static void follow_alias(struct coord_write *write, const struct ch_table *alias)
{
    struct chxa_target *named = &write->write.target;
    char *database, *table;
    if (++write->n_aliases > ALIASES_MAX ||
        !table_engine_alias(alias->engine_plain, alias->database, &database, &table)) {
        op_fail(&write->op, CHXA_E_TARGET_UNSUPPORTED,
                "the Alias %s.%s leads to no table: insert into the table itself", alias->database,
                alias->table);
        return;
    }
    free(named->database);
    free(named->table);
    named->database = database;
    named->table = table;
    op_goto(&write->op, write_access);
}

static void lookups_loaded(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct coord_write *write = arg;
    if (write_gave_up(write))
        return;
    if (code) {
        op_next_or_end(&write->op, code, error);
        return;
    }
    if (write->target->alone == write->seen)
        view_graph_replace(&write->target->alone, graph);
    view_graph_replace(&write->seen, graph);
    write->graph = view_graph_hold(graph);
    load_rules(write);
}

static void use_target(struct coord_write *write)
{
    struct op *op = &write->op;
    const struct ch_table *table = &write->seen->tables[0];
    bool feeds = table->n_views && !write->skip_views;
    write_join_plan(write);
    if (!feeds && strcmp(table->engine, TABLE_ALIAS) == 0) {
        follow_alias(write, table);
        return;
    }
    if (!feeds && strcmp(table->engine, TABLE_NULL) == 0) {
        op_fail(
            op, CHXA_E_TARGET_UNSUPPORTED,
            "%s.%s keeps no rows, its engine is Null: only its materialized views get them, and %s",
            table->database, table->table,
            table->n_views ? "this write skips them" : "it has none");
        return;
    }
    if (outbox_check_columns(table, &op->coord->caps, &op->error) ||
        outbox_check_types(table, &op->coord->caps, write->query, &write->head, write->share.types,
                           &op->error)) {
        op_end(op, op->error.code);
        return;
    }
    name_roots(&write->write.target, table);
    if (feeds) {
        op_next(op);
    } else if (write->seen->lacks_lookups) {
        view_graph_load_alone(op->coord->client, &op->coord->caps, table, lookups_loaded, write);
    } else {
        write->graph = view_graph_hold(write->seen);
        load_rules(write);
    }
}

static void target_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    if (write_gave_up(write))
        return;
    const struct chxa_target *named = &write->write.target;
    if ((code == CHXA_E_TARGET_NOT_FOUND || (code && error->causes & CAUSE_TABLE_READ_ONLY)) &&
        write_finds_unfit(write, named->database, named->table))
        return;
    if (code) {
        op_next_or_end(op, code, error);
        return;
    }
    write->target = txn_find_target(op->txn, &write->write.target);
    if (write->target == NULL) {
        write->target = mem_alloc(sizeof *write->target);
        TAILQ_INSERT_TAIL(&op->txn->targets, write->target, link);
    }
    view_graph_release(write->target->alone);
    write->target->alone = view_graph_alone(table);
    view_graph_replace(&write->seen, write->target->alone);
    use_target(write);
}

/* Loads the table, with the signs that the write depends on. A rename that this replica has yet to
 * apply changes no row here, and only a write that may go to another node heeds a read-only replica.
 * But that sign also shows a table that is unlisted because its database loads lazily. */
static void load_target(struct coord_write *write)
{
    struct coord *coord = write->op.coord;
    const struct chxa_target *named = &write->write.target;
    const struct ch_table_wanted wanted = {named->database, named->table, NULL, write};
    struct table_request request = {.ask = TABLE_VIEWS, .fresh = table_cache_now(coord->tables)};
    request.fresh.since[SIGN_RENAMES] = 0;
    if (!write->op.txn->fails_over && write->share.hop == 0 && !coord->caps.has_lazy_tables)
        request.fresh.since[SIGN_REPLICA] = 0;
    table_cache_request(coord->tables, &coord->caps, &request, &wanted, 1, target_loaded);
}

/* Checks whether the definitions that the write goes by are outdated. With an old one, it would
 * silently lose the values of a column that was added. */
static void check_seen_work(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    write->is_outdated = !view_graph_is_current(write->seen);
}

static void seen_checked(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    if (op->work_code || write->is_outdated)
        load_target(write);
    else
        use_target(write);
}

void write_target(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    const char *database = write->write.target.database;
    if (strcmp(database, op->coord->config->database) == 0 ||
        mirror_owns(op->coord->config->database, database) ||
        inbox_owns(op->coord->config->database, database)) {
        /* Parts in a scratch table would be credited to the write that has borrowed it. */
        op_fail(op, CHXA_E_TARGET_UNSUPPORTED,
                "%s is a database that chxad stages rows in: choose another table", database);
        return;
    }
    struct txn_target *known = write->target = txn_find_target(op->txn, &write->write.target);
    if (known == NULL) {
        load_target(write);
        return;
    }
    bool feeds = known->alone->tables[0].n_views && !write->skip_views;
    view_graph_replace(&write->seen, feeds && known->graph ? known->graph : known->alone);
    op_blocking(op, check_seen_work, seen_checked);
}

/* ---- views ---- */

#define VIEW_NAMES_BYTES 200u

/* Returns the names of the views that write to the table, for the record. Shortens a long list. */
static char *views_into(const struct view_graph *graph, size_t table)
{
    struct buf names = {0};
    size_t more = 0;
    for (size_t i = 0; i < graph->n_views; i++) {
        const struct view *view = &graph->views[i];
        if (view->target != table)
            continue;
        if (names.len < VIEW_NAMES_BYTES)
            buf_printf(&names, "%s%s.%s", names.len ? ", " : "", view->database, view->name);
        else
            more++;
    }
    if (more)
        buf_printf(&names, " and %zu more", more);
    return buf_take(&names);
}

/* Gives the rules to the write, and keeps them in its target for later writes. Returns true if it
 * has ended the step. */
[[nodiscard]] static bool taking_rules_ends_step(struct coord_write *write, int code,
                                                 struct error *error, json_t *rules)
{
    struct txn_target *target = write->target;
    json_decref(write->rules);
    write->rules = rules;
    write->has_old_rules = false;
    if (write_gave_up(write))
        return true;
    if (code) {
        op_next_or_end(&write->op, code, error);
    } else if (target->graph == write->graph) {
        json_decref(target->rules);
        target->rules = json_incref(rules);
        target->rules_until_ms = clock_monotonic_ms() + write->op.coord->config->access_cache_ms;
    }
    return code != 0;
}

static void rules_loaded(void *arg, int code, struct error *error, json_t *rules)
{
    if (!taking_rules_ends_step(arg, code, error, rules))
        tables_known(arg);
}

/* Loads the rules for the write's views. is_anew: nothing that the node has kept will do. */
static void ask_rules(struct coord_write *write, bool is_anew, view_rules_cb *done)
{
    struct coord *coord = write->op.coord;
    const struct coord_share *share = &write->share;
    const struct view_rules_wants wants = {
        .settings_of = share->user,
        .users = share->is_foreign,
        .age_ms = is_anew || write->is_trial ? 0 : coord->config->access_cache_ms,
    };
    cluster_rules_load(coord, write->graph, wants, done, write);
}

/* True if a share's values may depend on the settings of the cluster's user. A shard computes them
 * with those in a direct INSERT. */
static bool depends_on_cluster_user(const struct coord_write *write)
{
    const struct write_insert insert = insert_of(write);
    return write->share.user && *write->share.user &&
           (write->graph->n_views || write_settings_computes(&insert));
}

/* Gets the rules if the write needs any, and goes on with tables_known. Batches go by the last
 * rules, because a query for each write would slow them down. Their INSERT compares the rules at
 * its end. */
static void load_rules(struct coord_write *write)
{
    struct coord *coord = write->op.coord;
    const struct txn_target *target = write->target;
    bool are_recent =
        target->graph == write->graph && clock_monotonic_ms() < target->rules_until_ms;
    if (!view_rules_exist(&coord->caps, write->graph) && !depends_on_cluster_user(write)) {
        tables_known(write);
    } else if (coord->caps.lacks_access_control) {
        op_end(&write->op, view_definer_refuse_unseen(write->share.user, &write->op.error));
    } else if (write->batches || (follows_batches(write) && are_recent)) {
        write->has_old_rules = true;
        write->rules = json_incref(target->rules);
        tables_known(write);
    } else {
        ask_rules(write, false, rules_loaded);
    }
}

static void use_graph(struct coord_write *write, struct view_graph *graph)
{
    write->graph = view_graph_hold(graph);
    write->views = mem_array(graph->n_tables - 1, sizeof *write->views);
    for (size_t i = 1; i < graph->n_tables; i++) {
        struct chxa_write *entry = &write->views[i - 1];
        entry->view = views_into(graph, i);
        entry->target.database = mem_strdup(graph->tables[i].database);
        entry->target.table = mem_strdup(graph->tables[i].table);
        name_roots(&entry->target, &graph->tables[i]);
    }
    load_rules(write);
}

static void graph_loaded(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    if (write_gave_up(write))
        return;
    if (code) {
        op_next_or_end(op, code, error);
    } else {
        view_graph_replace(&write->target->graph, graph);
        write->target->rules_until_ms = 0;
        use_graph(write, graph);
    }
}

/* Loads the types of the views' columns if batching, a funnel or grants need them, and goes on with
 * graph_loaded. A share needs them too, because its answer tells its owner whether later writes
 * may be batched. */
static void views_found(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct coord_write *write = arg;
    bool may_batch = write->op.txn->record.batch || write->join.is_due || write->share.may_merge;
    write->target->joining.has_types = may_batch;
    bool for_groups =
        may_batch || write->share.hop || (code == 0 && write_funnel_may_gain(write, graph));
    write->target->joining.has_groups = for_groups;
    if (code || !view_types_load(write->op.coord->client, graph, for_groups, may_batch,
                                 graph_loaded, write))
        graph_loaded(write, code, error, graph);
}

void write_views(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct coord *coord = op->coord;
    const struct target_joining *joining = &write->target->joining;
    if (write->seen->n_views &&
        ((write->join.is_due && !joining->has_types) ||
         (!joining->has_groups && write_funnel_may_gain(write, write->seen))))
        views_found(write, 0, NULL, write->seen);
    else if (write->seen->n_views)
        use_graph(write, write->seen);
    else
        view_graph_load(coord->client, coord->tables, &coord->caps, &write->seen->tables[0],
                        views_found, write);
}

/* ---- profile ---- */

struct profiled_insert {
    struct write_insert insert;
    const struct caller_profile *profile;
};

static const char *setting_of(const void *arg, const char *name)
{
    const struct profiled_insert *profiled = arg;
    return write_setting(&profiled->insert, profiled->profile, name);
}

/* Notes who sends the rows, for the write's batch and its shares. A batch may meet a view that the
 * table does not have yet. */
static void name_writer(struct coord_write *write)
{
    const struct access_caller *caller = write->caller;
    if (write->share.hop || write->share.writer || write->batches)
        return;
    const char *user = write->share.tried_as    ? write->share.tried_as
                       : caller && caller->user ? caller->user
                                                : write->op.coord->config->clickhouse_user;
    json_t *writer = json_pack("{s:s, s:[]}", "user", user, "roles");
    for (size_t i = 0; caller && i < caller->roles.n; i++)
        json_array_append_new(json_object_get(writer, "roles"),
                              json_string(caller->roles.items[i].value));
    write->share.writer = json_dumps(writer, JSON_COMPACT);
    json_decref(writer);
}

/* Fills `plan` with what the views need under the write's rules. has_settings: as in struct
 * view_writer. Sets op.error. */
static int plan_views(struct coord_write *write, const struct caller_profile *profile,
                      bool has_settings, struct view_plan *plan)
{
    if (write->rules == NULL)
        return 0;
    const struct coord *coord = write->op.coord;
    const struct write_insert insert = insert_of(write);
    json_t *told = json_loads(write->share.writer, 0, NULL), *role;
    const char *user = told ? member_text(told, "user") : write->op.txn->record.user;
    struct ch_params roles = {0};
    size_t i;
    json_array_foreach (json_object_get(told, "roles"), i, role)
        ch_params_add(&roles, "role", json_string_value(role));
    const struct view_writer writer = {
        .graph = write->graph,
        .rules = write->rules,
        .account = coord->config->clickhouse_user,
        .version = coord->caps.version,
        .user = {user ? user : coord->config->clickhouse_user, roles.items, roles.n},
        .may_lose_roles = member_true(told, "has_left"),
        .head = insert.head,
        .is_parsed = insert.is_share || write->share.tried_as,
        .is_guarded = write->caller && !write->caller->is_node,
        .has_settings = has_settings,
        .computes = json_array_size(json_array_get(write->rules, RULES_SETTINGS)) &&
                    write_settings_computes(&insert),
        .current = write_current_database(write),
        .is_foreign = write->share.is_foreign,
        .definers = write->share.definers,
        .cluster_user = write->share.user,
        .setting = setting_of,
        .arg = &(struct profiled_insert){insert, profile},
    };
    int code = view_readers_plan(&writer, plan, &write->op.error);
    ch_params_clear(&roles);
    json_decref(told);
    return code;
}

static void rules_renewed(void *arg, int code, struct error *error, json_t *rules)
{
    struct coord_write *write = arg;
    if (!taking_rules_ends_step(write, code, error, rules))
        op_goto(&write->op, write_profile);
}

/* Gives the write what its views need. True: it has ended the step, or will. */
[[nodiscard]] static bool view_planning_ends_step(struct coord_write *write,
                                                  const struct caller_profile *profile)
{
    const struct ch_params *planned = &write->plan.settings;
    name_writer(write);
    view_plan_clear(&write->plan);
    int code = plan_views(write, profile, write->batches, &write->plan);
    if (code &&
        (write->has_old_rules || json_is_true(json_array_get(write->rules, RULES_ARE_KEPT)))) {
        error_clear(&write->op.error);
        ask_rules(write, true, rules_renewed);
        return true;
    }
    if (code) {
        op_end(&write->op, code);
        return true;
    }
    for (size_t i = write->settings.n; i-- > 0;)
        if (ch_params_find(planned->items, planned->n, write->settings.items[i].name))
            ch_params_remove(&write->settings, i);
    ch_params_append(&write->settings, planned);
    return false;
}

/* Fails if the INSERT has run with other filters than it would get now. Sets op.error. */
static int check_filters(struct coord_write *write)
{
    struct view_plan now = {0};
    int code = plan_views(write, NULL, true, &now);
    const char *policy = code ? NULL : view_filters_differ(&write->plan.filters, &now.filters);
    if (policy)
        code = error_set(&write->op.error, CHXA_E_TARGET_HAS_VIEWS,
                         "the row policy %s has changed what the materialized views of %s.%s read "
                         "while they got these rows: write them again",
                         policy, write->graph->tables[0].database, write->graph->tables[0].table);
    view_plan_clear(&now);
    return code;
}

static void rules_reloaded(void *arg, int code, struct error *error, json_t *rules)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    bool have_changed = !json_equal(rules, write->rules);
    json_decref(write->rules);
    write->rules = rules;
    write->has_old_rules = false;
    if (code) {
        error_move(&op->error, error);
    } else if (have_changed) {
        write->target->rules_until_ms = 0;
        code = check_filters(write);
        code = code ? code : write_previews_check_again(write);
    }
    write->retire |= code != 0;
    if (code)
        op_end(op, code);
    else
        op_retry(op, NULL, 0);
}

bool write_reloads_rules(struct coord_write *write)
{
    if (write->has_old_rules)
        ask_rules(write, false, rules_reloaded);
    return write->has_old_rules;
}

/* Adds PREFERS_LOCAL = 0 to the write's settings if only the profile says so. Shares and batches
 * get only the write's own settings, but must know this one. */
static void pass_on_preference(struct coord_write *write, const struct caller_profile *profile)
{
    const struct write_insert insert = insert_of(write);
    if ((outbox_in(write->graph) || write->graph->n_views) &&
        write_setting(&insert, NULL, PREFERS_LOCAL) == NULL &&
        setting_is_off(write_setting(&insert, profile, PREFERS_LOCAL)))
        ch_params_add(&write->settings, PREFERS_LOCAL, "0");
}

/* Returns why the write cannot be batched, or NULL. user: NULL for the node's account. */
static char *check_batching(struct coord_write *write, const struct caller_profile *profile,
                            const char *user)
{
    const struct config *config = write->op.coord->config;
    const struct write_insert joined = insert_for_batch(write);
    if (write->overwrite.value)
        return mem_strdup("it is an overwrite");
    if (write->condition)
        return mem_strdup("it deletes rows");
    if (write->reads_id)
        return mem_strdup("a default or a view reads the query id");
    if (view_graph_reads_from(write->graph, write->graph))
        return mem_strdup("its views read a table that it fills");
    if (write->inbox && !write_blocks_may_join(write, profile, user))
        return mem_strdup(
            "its statement must run with the caller's login, as one with a SELECT does");
    if (write->body_bytes_told > config->batch_body_bytes_max)
        return mem_strdup(WRITE_TOO_LARGE_TO_BATCH);
    char *reason = batch_rules_check(&joined, profile, config, &write->item.partitions_max);
    return reason || !write->join.is_due ? reason : write_join_check(write, profile);
}

static void grants_checked(struct coord_write *write, struct error *error)
{
    if (error)
        op_next_or_end(&write->op, error->code, error);
    else
        write_find_reads(write);
}

/* True if one thread is to fill the inbox. ClickHouse uses only one for a table with views, but a
 * plain inbox lacks them. A full one is filled as its table would be, so only a body that may join
 * several writes needs this. */
static bool inbox_keeps_order(const struct coord_write *write, const struct caller_profile *profile)
{
    bool may_be_joined = !write->own.filler && write->head.source != INSERT_SELECT;
    return (may_be_joined || !write->inbox->is_full) && batch_rules_need_order(write->graph) &&
           (profile ? profile->may_drop_threads : write_settings_may_order(&write->op.coord->caps));
}

/* Refuses a write whose blocks must keep their order, if a constraint leaves the account's INSERT several
 * threads. For the caller's statement, "count" decides, because one block has no order to lose. Sets
 * op.error. */
static int check_threads(struct coord_write *write, const struct caller_profile *profile)
{
    const struct ch_caps *caps = &write->op.coord->caps;
    const struct write_insert insert = insert_of(write);
    struct write_inbox *inbox = write->inbox;
    if (write->verb != HEAD_INSERT || (inbox && inbox->is_full) ||
        !batch_rules_need_order(write->graph))
        return 0;
    bool are_usual = ch_version_compare(caps->version, "26.8") >= 0; /* several threads */
    if (inbox && !inbox->keeps_order && write->graph->n_views) {
        const char *threads = write_setting(&insert, profile, INSERT_THREADS);
        uint64_t n = threads ? strtoull(threads, nullptr, 10) : 0;
        inbox->may_lose_order = n > 1 || (n == 0 && are_usual);
    }
    bool may_have_several = insert.head->source != INSERT_SELECT
                                ? are_usual
                                : !write->caller && ch_version_compare(caps->version, "24.8") >= 0;
    if (!may_have_several || write_settings_may_order(caps))
        return 0;
    return error_set(&write->op.error, CHXA_E_SETTING_REFUSED,
                     "the rows for %s.%s must keep their order, and a constraint forbids chxad's "
                     "account " INSERT_THREADS " = 1: remove it from that account's profile",
                     write->graph->tables[0].database, write->graph->tables[0].table);
}

/* Merges the profile into the write's settings, checks them, and decides whether the write may be
 * batched. profile: NULL if nothing needs it. */
static void use_profile(struct coord_write *write, const struct caller_profile *profile)
{
    struct op *op = &write->op;
    const struct config *config = op->coord->config;
    const char *user = write->share.hop || write->share.replayed ? op->txn->record.user
                       : write->caller                           ? write->caller->user
                                                                 : NULL;
    const struct write_insert sent = insert_of(write);
    if (profile && write_settings_check_order(&sent, write->inbox != NULL, profile, &op->error)) {
        op_end(op, op->error.code);
        return;
    }
    if (view_planning_ends_step(write, profile))
        return;
    if (profile)
        write_settings_merge(profile, &write->settings);
    pass_on_preference(write, profile);
    write_take_sync_settings(write, profile);
    if (write->inbox)
        write->inbox->keeps_order = inbox_keeps_order(write, profile);
    if (check_threads(write, profile) ||
        (write->overwrite.value && write_take_drop_limit(write, profile))) {
        op_end(op, op->error.code);
        return;
    }
    const struct write_insert insert = insert_of(write);
    if (user && strcmp(user, config->clickhouse_user) == 0 &&
        !(write->caller && write->caller->roles.n))
        user = NULL;
    write->reads_id = write_settings_read_query_id(&insert, profile);
    write->may_batch =
        profile && follows_batches(write) && (write->join.is_due || !op->txn->joining.is_on);
    if (write->may_batch)
        write_keep_apart(write, check_batching(write, profile, user));
    /* The caller's statement computes all rows of a full inbox, unless a batch takes them. */
    bool is_computed = write->inbox && write->inbox->is_full && !write->may_batch;
    bool computes = !is_computed && write->verb == HEAD_INSERT; /* other statements have no rows */
    if (!computes)
        user = NULL;
    if (write_name_check(write, &op->error) || typed_settings_check(write, computes) ||
        write_settings_check(&insert, profile, user, &op->error) ||
        write_settings_check_request(&insert, profile, write->caller, &op->error) ||
        (write->share.hop && write->verb == HEAD_INSERT &&
         write_settings_check_share(&insert, &op->error)) ||
        outbox_check_zone(&write->graph->tables[0], write->query, &write->head, write->share.types,
                          write->settings.items, write->settings.n, &op->error))
        op_end(op, op->error.code);
    else
        write_check_grants(write, user, grants_checked);
}

static void profile_told(void *arg, int code, struct error *error,
                         const struct caller_profile *profile)
{
    struct coord_write *write = arg;
    if (write_gave_up(write))
        return;
    if (code)
        op_next_or_end(&write->op, code, error);
    else
        use_profile(write, profile);
}

void write_profile(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    const struct write_insert insert = insert_of(write);
    const struct caller_profile *profile;
    struct caller_profile_key key;
    if (write->batches) { /* its writes have brought their settings along */
        if (!view_planning_ends_step(write, NULL))
            write_find_reads(write);
    } else if (!write_settings_key(&insert, write->caller, &key) && !follows_batches(write) &&
               !outbox_in(write->graph) && !(write_removes(write) && write->share.hop == 0))
        use_profile(write, NULL);
    else if ((profile = caller_profile_get(op->coord->profiles, &key, profile_told, write)))
        use_profile(write, profile);
}

/* ---- quorum ---- */

static void quorum_checked(struct coord_write *write)
{
    op_goto(&write->op, outbox_in(write->graph) ? write_shards : write_batch);
}

static struct insert_quorum quorum_asked(const struct coord_write *write)
{
    const struct write_insert insert = insert_of(write);
    return (struct insert_quorum){
        .tables = write->graph->tables,
        .n_tables = write->graph->n_tables,
        .at_least = write->op.txn->record.quorum,
        .listed = write->hosts && !write->may_lack_replicas ? 0 : write->share.n_replicas,
        .copies = write->op.txn->record.copies_min,
        .removes = write_removes(write),
        .all_active = write_awaits_replicas(write),
        .quorum = write_setting(&insert, NULL, "insert_quorum"),
        .parallel = write_setting(&insert, NULL, "insert_quorum_parallel"),
    };
}

/* Returns a malloc'd key for the quorums that a write asks for. Writes with the same key have the
 * same quorums. */
static char *quorum_key(const struct insert_quorum *asked)
{
    return mem_printf("%zu %llu %d %d\n%s\n%s", asked->n_tables, (unsigned long long)asked->listed,
                      asked->removes, asked->all_active, asked->quorum ? asked->quorum : "\n",
                      asked->parallel ? asked->parallel : "\n");
}

/* Keeps the quorums in the target, so that the INSERT of a batch need not ask again, and goes
 * on. */
static void quorum_known(void *arg, int code, struct error *error,
                         const struct table_quorum *quorums)
{
    struct coord_write *write = arg;
    struct txn_target *target = write->target;
    struct insert_quorum asked = quorum_asked(write);
    if (write_gave_up(write))
        return;
    for (size_t i = 0; code == 0 && i < asked.n_tables; i++) {
        if (i == target->n_quorums) {
            target->quorums = mem_grow(target->quorums, i, sizeof *target->quorums);
            target->quorums[target->n_quorums++] = (struct table_quorum){0};
        }
        if (quorums[i].replicas > target->quorums[i].replicas)
            target->quorums[i].replicas = quorums[i].replicas;
        target->quorums[i].awaits_active |= quorums[i].awaits_active;
    }
    if (code == 0) {
        free(target->quorum_key);
        target->quorum_key = quorum_key(&asked);
        quorum_checked(write);
    } else {
        op_next_or_end(&write->op, code, error);
    }
}

void write_quorum(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct insert_quorum asked = quorum_asked(write);
    bool asks = false;
    int code = outbox_check_replicas(write->graph, write->share.n_replicas, &op->error);
    for (size_t i = 0; code == 0 && i < asked.n_tables; i++) {
        code = ch_table_check_writable(&asked.tables[i], &op->error);
        code = code ? code : copies_check_table(op->txn, &asked.tables[i], &op->error);
        if (asked.tables[i].replicated)
            asks = !write->batches;
        else if (code == 0 && asked.tables[i].route == NULL) /* else the members check it */
            code = insert_quorum_check(&asked.tables[i], asked.at_least, 0, &op->error);
    }
    if (code == 0 && write_hosts_ends_step(write))
        return;
    asked = quorum_asked(write);
    asks = asks && !insert_quorum_is_none(&asked);
    if (asks && write->target->quorum_key) {
        char *key = quorum_key(&asked);
        asks = strcmp(key, write->target->quorum_key) != 0;
        free(key);
    }
    if (code)
        op_end(op, code);
    else if (asks)
        insert_quorum_load(op->coord->client, &op->coord->caps, &asked, quorum_known, write);
    else
        quorum_checked(write);
}

/* ---- shards ---- */

static void shards_asked(void *arg, const char *obstacle)
{
    struct coord_write *write = arg;
    write_keep_apart(write, mem_strdup(obstacle));
    op_next(&write->op);
}

void write_shards(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct share_origin origin = {
        .txn = op->txn,
        .caller = write->caller,
        .settings = write->settings.items,
        .n_settings = write->settings.n,
        .as_share = write->share,
        .overwrite = write->overwrite,
        .only_removes = write->verb != HEAD_INSERT,
        .skip_views = write->skip_views,
    };
    const char *obstacle = NULL;
    origin.as_share.batched |= write->batches;
    write->forward = forward_new(&origin, insert_of(write).head, write->graph, write->target);
    if (write->spread.stored.table && (write->partition || write->write.drops))
        forward_expect_key(write->forward, write->spread.stored.structure);
    if (forward_check(write->forward, &op->error))
        op_end(op, op->error.code);
    else if (!write->may_batch || forward_is_ready(write->forward, &obstacle, shards_asked, write))
        shards_asked(write, obstacle);
}
