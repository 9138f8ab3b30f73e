/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_forward.h.
 */
#include "op/shards/write_forward.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/shards/peers.h"
#include "op/shards/shards_state.h"
#include "op/shards/share_access.h"
#include "op/shards/share_member.h"
#include "op/txn/write_limits.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "record/record_overwrite.h"
#include "scratch/outbox.h"
#include "sql/key/partition_key.h"
#include "sql/sql.h"
#include "views/clock_keys.h"
#include "views/readers/policy_files.h"
#include "views/readers/view_readers.h"

#include <stdlib.h>
#include <string.h>

/* How long, and for how many tables, the node remembers that their members allow batches. */
#define JOINING_MS  60000u
#define JOINING_MAX 10000u

struct forward {
    struct share_origin origin; /* its settings are ours */
    struct ch_params settings;
    const struct view_graph *graph;
    struct txn_target *target;
    void *arg;
    /* forward_is_ready */
    forward_ready_cb *on_ready;
    size_t n_asking;
    const char *obstacle;
    /* the rows, by outbox and shard */
    struct share_rows *rows;
    size_t n_rows;
    uint64_t content; /* of all of them */
    /* the shares */
    forward_cb *done;
    struct share **running;
    size_t n_running;
    json_t *staged, *reads;
    struct claims claims; /* of the shares that have ended */
    uint64_t n_blocks;    /* of those */
    json_t *key;          /* of an overwrite: the first that a member has told, with its "node" */
    char *own_key;        /* see forward_expect_key; or NULL */
    struct error error;   /* the first */
    bool spoiled;
    bool lacks_claims;      /* a member has got rows that it would store again */
    json_t *clock_defaults; /* NULL: a member's views would treat joined writes differently */
    size_t n_joined;        /* the writes of its batch; 0: it is no batch */
    json_t *sent;           /* columns that each row of that batch has */
    /* of all members' answers */
    json_t *key_sources;
    bool reads_id;
};

/* ---- settings ---- */

/* True if the setting is passed on to the members. A share's rows are parsed already, and the
 * member decides how it reads them. Other settings of formats go along, because functions in a
 * shard's defaults and views obey them. */
static bool is_for_members(const char *name)
{
    static const char *const prefixes[] = {"input_format_native_", "input_format_null_as_default",
                                           "format_schema", "param_"};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++)
        if (strncmp(name, prefixes[i], strlen(prefixes[i])) == 0)
            return false;
    return !insert_setting_refused(name);
}

/* Adds a setting, if it is for the members. A later value replaces an earlier one. */
static void add_setting(struct forward *forward, const char *name, const char *value)
{
    struct ch_params *settings = &forward->settings;
    size_t at = 0;
    if (!is_for_members(name))
        return;
    while (at < settings->n && strcmp(settings->items[at].name, name) != 0)
        at++;
    if (at == settings->n) {
        ch_params_add(settings, name, value);
    } else {
        mem_free_text(settings->items[at].value);
        settings->items[at].value = mem_strdup(value);
    }
    forward->origin.settings = settings->items;
    forward->origin.n_settings = settings->n;
}

struct forward *forward_new(const struct share_origin *origin, const struct insert_head *head,
                            const struct view_graph *graph, struct txn_target *target)
{
    struct forward *forward = mem_alloc(sizeof *forward);
    forward->origin = *origin;
    forward->origin.settings = NULL;
    forward->origin.n_settings = 0;
    forward->origin.has_settings = origin->n_settings > 0 || head->n_settings > 0;
    forward->graph = graph;
    forward->target = target;
    forward->clock_defaults = json_copy(graph->clock_defaults);
    for (size_t i = 0; i < origin->n_settings; i++)
        add_setting(forward, origin->settings[i].name, origin->settings[i].value);
    for (size_t i = 0; i < head->n_settings; i++) {
        const char *name = head->settings[i].name;
        add_setting(forward, name, insert_head_setting(head, name));
    }
    return forward;
}

void forward_free(struct forward *forward)
{
    if (forward == NULL)
        return;
    for (size_t i = 0; i < forward->n_rows; i++) {
        mem_free_texts(forward->rows[i].parts, forward->rows[i].n_parts);
        free(forward->rows[i].view);
        free(forward->rows[i].definers);
    }
    free(forward->rows);
    free(forward->running);
    ch_params_clear(&forward->settings);
    json_decref(forward->staged);
    json_decref(forward->reads);
    claims_clear(&forward->claims);
    json_decref(forward->key);
    free(forward->own_key);
    json_decref(forward->key_sources);
    json_decref(forward->clock_defaults);
    json_decref(forward->sent);
    error_clear(&forward->error);
    free(forward);
}

void forward_add_delete(struct forward *forward, const struct share_delete *deletion)
{
    forward->origin.deletion = *deletion;
}

void forward_only_remove(struct forward *forward)
{
    forward->origin.only_removes = true;
}

void forward_expect_key(struct forward *forward, const struct table_structure *structure)
{
    forward->own_key = partition_key_describe(structure);
}

int forward_check(const struct forward *forward, struct error *error)
{
    const struct share_origin *origin = &forward->origin;
    if (origin->txn->coord->config->scratch_tables_max < 2)
        return error_set(error, CHXA_E_TARGET_UNSUPPORTED,
                         "a write into a Distributed table needs two scratch tables: raise "
                         "scratch_tables_max");
    int code = 0;
    for (size_t i = 0; code == 0 && i < origin->n_settings; i++)
        code = outbox_check_setting(forward->graph, origin->settings[i].name,
                                    origin->settings[i].value, error);
    return code;
}

/* ---- before a batch takes the rows ---- */

static char *joining_key(const struct forward *forward)
{
    const struct view_graph *graph = forward->graph;
    return mem_printf("%d %s %s.%s", forward->origin.skip_views, graph->shape,
                      graph->tables[0].database, graph->tables[0].table);
}

/* Returns what the members have recently told about batches, or NULL. It has "clock_defaults" if
 * they allow batches. Only the members know their views, and they tell with each share. */
static json_t *recall_joining(const struct forward *forward)
{
    char *key = joining_key(forward);
    json_t *told = json_object_get(forward->origin.txn->coord->shards->joining, key);
    free(key);
    return (int64_t)clock_monotonic_ms() < member_number(told, "until_ms") ? told : NULL;
}

/* Remembers for JOINING_MS whether the members allow batches. A no outlasts the yes of writes that
 * did not reach that member, and so do the columns that it needs. */
static void note_joining(struct forward *forward)
{
    struct coord *coord = forward->origin.txn->coord;
    json_t *told = recall_joining(forward), *needed = json_object_get(told, "clock_defaults");
    if (forward->clock_defaults && told && needed == NULL)
        return;
    if (forward->clock_defaults && needed)
        json_object_update(forward->clock_defaults, needed);
    if (coord->shards->joining == NULL)
        coord->shards->joining = mem_made(json_object());
    if (json_object_size(coord->shards->joining) >= JOINING_MAX)
        json_object_clear(coord->shards->joining);
    char *key = joining_key(forward);
    json_object_set_new(coord->shards->joining, key,
                        json_pack("{s:I,s:O*,s:b}", "until_ms",
                                  (json_int_t)clock_monotonic_ms() + JOINING_MS, "clock_defaults",
                                  forward->clock_defaults, "failed", forward->error.code != 0));
    free(key);
}

static const char unready[] = "a shard has no running node, or would refuse the write";

static void member_told(void *arg, int code, struct error *error)
{
    struct forward *forward = arg;
    (void)error; /* the write reports it later, if it has rows for that shard */
    if (code)
        forward->obstacle = unready;
    if (--forward->n_asking == 0)
        forward->on_ready(forward->arg, forward->obstacle);
}

/* Checks that the shard has a member, and that the caller may insert at each of its replicas. Sets
 * forward->obstacle if not. Any replica may become the member, and all of them may be needed. */
static void ask_shard(struct forward *forward, const struct ch_table *table,
                      const struct cluster_shard *shard, struct access_caller *caller)
{
    struct txn *txn = forward->origin.txn;
    struct error ignored = {0};
    char *node = NULL;
    if (member_choose(txn, table->route, shard, NULL, &node, &ignored) != 0)
        forward->obstacle = unready;
    for (size_t i = 0; i < shard->n_replicas && !forward->obstacle; i++) {
        mem_replace(&node, NULL);
        if (member_at_replica(txn->coord, &shard->replicas[i], &node, &ignored) == 0)
            forward->n_asking +=
                !share_access(txn->coord, caller, table, node, member_told, forward);
        else if (shard->replication != CLUSTER_INTERNAL)
            forward->obstacle = unready;
    }
    free(node);
    error_clear(&ignored);
}

bool forward_is_ready(struct forward *forward, const char **ret_obstacle, forward_ready_cb *done,
                      void *arg)
{
    const struct view_graph *graph = forward->graph;
    struct access_caller *caller = forward->origin.caller;
    json_t *told = recall_joining(forward), *needed = json_object_get(told, "clock_defaults");
    forward->on_ready = done;
    forward->arg = arg;
    if (told == NULL)
        forward->obstacle = "no write of the last minute has shown that the shards allow it";
    else if (needed == NULL)
        forward->obstacle = "a view or a default would treat a batch differently on a shard";
    else if (member_true(told, "failed"))
        forward->obstacle = "the last write to these shards has failed";
    else
        json_object_update(forward->clock_defaults, needed);
    forward->target->has_guests |= share_access_applies(caller);
    for (size_t i = 0; i < graph->n_tables; i++) {
        const struct cluster_route *route = graph->tables[i].route;
        for (size_t j = 0; route && j < route->n_shards && !forward->obstacle; j++)
            if (route->shards[j].weight || route->n_shards == 1)
                ask_shard(forward, &graph->tables[i], &route->shards[j], i ? NULL : caller);
    }
    if (forward->n_asking == 0)
        *ret_obstacle = forward->obstacle;
    return forward->n_asking == 0;
}

void forward_note_batch(struct forward *forward, size_t n_writes, uint64_t partitions_max,
                        json_t *sent)
{
    forward->n_joined = n_writes;
    forward->sent = json_incref(sent);
    if (partitions_max == 0 || n_writes == 0 || partitions_max > UINT32_MAX)
        return;
    char *most = mem_printf("%llu", (unsigned long long)partitions_max * n_writes);
    add_setting(forward, BATCH_PARTITIONS_SETTING, most);
    free(most);
}

bool forward_is_joined(const struct forward *forward)
{
    return forward->n_joined > 1;
}

json_t *forward_reads(const struct forward *forward)
{
    return forward->reads;
}

json_t *forward_clock_defaults(const struct forward *forward)
{
    return forward->clock_defaults;
}

bool forward_reads_id(const struct forward *forward)
{
    return forward && forward->reads_id;
}

json_t *forward_key_sources(const struct forward *forward)
{
    return forward ? forward->key_sources : NULL;
}

uint64_t forward_content(const struct forward *forward)
{
    return forward->content;
}

void forward_want_claims(struct forward *forward, const char *token, bool views_too)
{
    forward->origin.wants_claims = true;
    forward->origin.token = token;
    if (views_too)
        add_setting(forward, INSERT_VIEWS_TOO, "1");
}

bool forward_take_claims(const struct forward *forward, const struct claim *like,
                         struct claims *claims)
{
    for (size_t i = 0; i < forward->claims.n; i++) {
        struct claim claim = forward->claims.items[i];
        claim.write_id = like->write_id;
        claim.n_blocks = forward->n_blocks;
        claim.is_sure &= like->is_sure && !forward->lacks_claims;
        claim.on_shards = true;
        claims_add(claims, &claim);
    }
    return forward->claims.n != 0;
}

/* ---- the rows ---- */

/* Returns the entry for the outbox and shard of `like`, and adds it if there is none. `like` has
 * all but the view and the parts. */
static struct share_rows *rows_for(struct forward *forward, const struct share_rows *like,
                                   const char *view)
{
    for (size_t i = forward->n_rows; i > 0; i--)
        if (forward->rows[i - 1].outbox == like->outbox &&
            forward->rows[i - 1].shard == like->shard)
            return &forward->rows[i - 1];
    forward->rows = mem_grow(forward->rows, forward->n_rows, sizeof *forward->rows);
    struct share_rows *rows = &forward->rows[forward->n_rows++];
    *rows = *like;
    rows->view = mem_strdup(view);
    rows->definers = mem_strdup(like->definers);
    return rows;
}

int forward_list(struct forward *forward, size_t i, struct scratch *outbox, const char *view,
                 uint64_t *ret_rows, struct error *error)
{
    struct share_rows like = {.table = &forward->graph->tables[i], .outbox = outbox};
    struct part_list fresh = {0};
    uint64_t total = 0, n;
    int code = scratch_list(outbox, &fresh, error);
    const struct cluster_route *route = like.table->route;
    struct policy_files files = policy_files_read(like.table->server_path, false);
    like.has_secret = policy_files_has_secret(&files, route->cluster);
    like.definers = view_readers_definers(forward->graph, i, forward->origin.as_share.definers);
    bool removes = forward->origin.overwrite.value || forward->origin.deletion.condition;
    for (size_t j = 0; i == 0 && removes && j < route->n_shards; j++) {
        like.shard = &route->shards[j]; /* it loses rows, even if it gets none */
        rows_for(forward, &like, view);
    }
    for (size_t j = 0; code == 0 && j < fresh.n_entries; j++) {
        const struct part_entry *part = &fresh.entries[j];
        like.shard = outbox_shard(like.table, part->name);
        if (like.shard == NULL) {
            code = scratch_tampered(outbox, "added parts to", error);
            break;
        }
        code = part_count_rows(outbox->paths[part->disk], part->name, &n, error);
        uint64_t content = 0, names;
        if (code == 0 && n)
            code =
                part_read_content(outbox->paths[part->disk], part->name, &content, &names, error);
        if (code || n == 0)
            continue;
        forward->content += content * (2 * (uint64_t)like.shard->number + 1);
        struct share_rows *rows = rows_for(forward, &like, view);
        rows->parts = mem_grow(rows->parts, rows->n_parts, sizeof *rows->parts);
        rows->parts[rows->n_parts++] = mem_strdup(part->name);
        rows->rows += n;
        total += n;
    }
    part_list_clear(&fresh);
    policy_files_clear(&files);
    free(like.definers);
    if (code == 0)
        *ret_rows = total;
    return code;
}

/* ---- the shares ---- */

/* Sets *error to the share's error, with its table, shard and cluster. A message of ClickHouse
 * stays in front, where clients look for its code. */
static void name_place(struct error *error, const struct share_result *result)
{
    const struct cluster_route *route = result->rows->table->route;
    const char *text = error_message(result->error), *theirs = strstr(text, "Code: ");
    char *place = mem_printf("table %s.%s on shard %u of cluster %s", route->database, route->table,
                             (unsigned)result->rows->shard->number, route->cluster);
    if (result->code == CHXA_E_CLICKHOUSE_REJECTED && theirs && result->node)
        error_set(error, result->code, "%s (%s, node %s)", theirs, place, result->node);
    else
        error_set_caused(error, result->code, result->error->causes & CAUSES_OF_SHARES, "%s: %s",
                         place, text);
    free(place);
}

void forward_cancel(struct forward *forward)
{
    if (forward->n_running && forward->error.code == 0)
        forward->error.code = CHXA_E_CANCELLED;
    for (size_t i = 0; i < forward->n_running; i++)
        share_cancel(forward->running[i]);
}

static void share_ended(void *arg, const struct share_result *ended);

static void send_rows(struct forward *forward, const struct share_rows *rows,
                      const struct cluster_replica *replica)
{
    forward->running = mem_grow(forward->running, forward->n_running, sizeof *forward->running);
    forward->running[forward->n_running++] =
        share_start(&forward->origin, rows, replica, share_ended, forward);
}

/* Refuses a share whose table is Distributed too, if the caller's grants must be checked behind it.
 * The next hop runs with the nodes' account, and no longer knows the caller. */
static int check_next_hop(const struct forward *forward, const struct share_result *result)
{
    const struct share_origin *origin = &forward->origin;
    bool is_guest = share_access_applies(origin->caller) ||
                    (origin->as_share.batched && forward->target->has_guests);
    if (!is_guest || result->rows->view || !member_true(result->answer, "distributed") ||
        origin->txn->coord->config->shard_access == CONFIG_SHARD_ACCESS_NODE)
        return 0;
    return error_set(result->error, CHXA_E_ACCESS_DENIED,
                     "it is a Distributed table itself, so chxad cannot check the user's grants on "
                     "the tables behind it: insert into it directly, or set shard_access = node");
}

/* Notes that a member's defaults or views read the query id, and then refuses the share if the
 * client has chosen that id. A share runs with an id of its member's. */
static int check_query_id(struct forward *forward, const struct share_result *result)
{
    const struct access_caller *caller = forward->origin.caller;
    if (!member_true(result->answer, "reads_id"))
        return 0;
    forward->reads_id = true;
    if (forward->origin.as_share.hop || caller == NULL || caller->query == NULL)
        return 0;
    return error_set(result->error, CHXA_E_TARGET_UNSUPPORTED,
                     "a default or a view there reads the query id, and would see one of chxad's "
                     "instead of yours: give the Distributed table a column with DEFAULT "
                     "initialQueryID(), and let the shards store or read that column");
}

static bool has_all_keys(const json_t *object, json_t *keys)
{
    const char *key;
    json_t *unused;
    json_object_foreach (keys, key, unused)
        if (json_object_get(object, key) == NULL)
            return false;
    return true;
}

static int check_joins(struct forward *forward, const struct share_result *result)
{
    json_t *sources = json_object_get(result->answer, "key_sources");
    json_t *needed =
        member_true(result->answer, "joins") ? clock_keys_defaults(forward->graph, sources) : NULL;
    bool fits = needed && has_all_keys(forward->sent, needed);
    if (forward->key_sources == NULL)
        forward->key_sources = mem_made(json_object());
    json_object_update(forward->key_sources, sources);
    if (needed && forward->clock_defaults) {
        json_object_update(forward->clock_defaults, needed);
    } else {
        json_decref(forward->clock_defaults);
        forward->clock_defaults = NULL;
    }
    json_decref(needed);
    if (fits || forward->n_joined < 2)
        return 0;
    return error_set(result->error, CHXA_E_SCHEMA_CHANGED,
                     "node %s has a view or a default that treats a batch differently from its "
                     "writes. The next writes are not batched",
                     result->node);
}

/* Refuses a share of an overwrite whose partition key differs from the first that a member has
 * told. All shards lose the same ids, so an id must mean the same rows on each. */
static int check_key(struct forward *forward, const struct share_result *result)
{
    const json_t *key = json_object_get(result->answer, "key");
    if (key && forward->key == NULL) {
        forward->key = mem_made(json_deep_copy(key));
        json_object_set_new(forward->key, "node", json_string(result->node));
    }
    if (key == NULL || strcmp(member_text(key, "cut"), member_text(forward->key, "cut")) == 0)
        return 0;
    return error_set(
        result->error, CHXA_E_OUTSIDE_OVERWRITE,
        "node %s has PARTITION BY %.200s on a server in %s, and node %s has %.200s in "
        "%s. The keys, their columns or their time zones differ, so one partition id "
        "may mean other rows on each: make them alike, or overwrite each shard's table "
        "through its own node",
        result->node, member_text(key, "text"), member_text(key, "zone"),
        member_text(forward->key, "node"), member_text(forward->key, "text"),
        member_text(forward->key, "zone"));
}

static int check_own_key(const struct forward *forward, const struct share_result *result)
{
    const char *key = json_string_value(json_object_get(result->answer, "partition_by"));
    if (key == NULL || forward->own_key == NULL || strcmp(key, forward->own_key) == 0)
        return 0;
    return error_set(result->error, CHXA_E_OUTSIDE_OVERWRITE,
                     "node %s has PARTITION BY %.200s, and this one has %.200s. So the statement's "
                     "partition may mean other rows on each: make them alike, or send a DELETE "
                     "that has only a WHERE",
                     result->node, key, forward->own_key);
}

/* Adds a staged share, and those that it has caused, to the write's list. As in a transaction's
 * totals, only a client's rows count, and they count where they stay. */
static void note_staged(struct forward *forward, const struct share_result *result)
{
    const struct share_rows *rows = result->rows;
    const json_t *answer = result->answer;
    bool counts = rows->view == NULL && !member_true(answer, "distributed");
    json_array_append_new(forward->staged,
                          json_pack("{s:s,s:s,s:s,s:I,s:I,s:I,s:I}", "node", result->node, "id",
                                    result->write_id, "cluster", rows->table->route->cluster,
                                    "shard", (json_int_t)rows->shard->number, "rows",
                                    (json_int_t)(counts ? rows->rows : 0), "bytes",
                                    (json_int_t)member_number(answer, "bytes"), "parts",
                                    (json_int_t)member_number(answer, "parts")));
    json_t *staged = json_array_get(forward->staged, json_array_size(forward->staged) - 1);
    const struct cluster_route *route = rows->table->route;
    const char *overwrite = share_overwrite(&forward->origin, rows);
    json_object_set_new(staged, "table", json_sprintf("%s.%s", route->database, route->table));
    if (json_is_string(json_object_get(answer, "partitions")))
        json_object_set(staged, "partitions", json_object_get(answer, "partitions"));
    if (json_object_size(json_object_get(answer, "views"))) {
        json_object_set_new(staged, "format", json_integer(CHXA_SHARE_FORMAT_WITH_VIEWS));
        json_object_set(staged, "views", json_object_get(answer, "views"));
    }
    json_object_set(staged, "unfed", json_object_get(answer, "unfed"));
    if (json_array_size(json_object_get(answer, "combining"))) {
        json_object_set_new(staged, "format", json_integer(CHXA_SHARE_FORMAT_WITH_COMBINING));
        json_object_set(staged, "combining", json_object_get(answer, "combining"));
    }
    if (json_object_size(json_object_get(answer, "replicas"))) {
        json_object_set_new(staged, "format", json_integer(CHXA_SHARE_FORMAT_WITH_REPLICAS));
        json_object_set(staged, "replicas", json_object_get(answer, "replicas"));
    }
    if (share_condition(&forward->origin, rows)) {
        json_object_set_new(staged, "format", json_integer(CHXA_SHARE_FORMAT_WITH_DELETES));
        json_object_set_new(staged, "deletes", json_true());
    }
    if (overwrite) {
        json_object_set_new(
            staged, "overwrites",
            json_string(strcmp(overwrite, OVERWRITE_WRITTEN) == 0 ? overwrite : ""));
    }
    json_array_extend(forward->staged, json_object_get(answer, "shares"));
    json_array_extend(forward->reads, json_object_get(answer, "reads"));
    write_limits_note_room(forward->origin.txn, forward->target,
                           (size_t)member_number(answer, "room"));
}

/* A node of 0.9.0 answers with `pieces` if its table deduplicates. */
static int check_claims(const struct forward *forward, const struct share_result *result)
{
    if (!forward->origin.wants_claims || result->rows->view ||
        json_array_size(json_object_get(result->answer, "pieces")) == 0)
        return 0;
    return error_set(result->error, CHXA_E_BUSY,
                     "node %s has an older chxad, which cannot tell whether these rows repeat an "
                     "INSERT: try again when it is upgraded, or give the transaction an id and "
                     "the INSERT a write_id",
                     result->node);
}

static void note_claims(struct forward *forward, const struct share_result *result)
{
    struct claims *claims = &forward->claims;
    size_t first = claims->n;
    claims_decode(json_object_get(result->answer, "claims"), "", claims);
    forward->lacks_claims |= claims->n == first && result->rows->view == NULL && result->rows->rows;
    for (size_t i = first; i < claims->n; i++)
        claims->items[i].block += forward->n_blocks;
    forward->n_blocks += claims->n > first ? claims->items[first].n_blocks : 0;
}

static void share_ended(void *arg, const struct share_result *ended)
{
    struct forward *forward = arg;
    struct share_result result = *ended;
    const struct cluster_shard *shard = result.rows->shard;
    struct peers *peers = forward->origin.txn->coord->peers;
    size_t at = 0;
    while (forward->running[at] != result.share)
        at++;
    forward->running[at] = forward->running[--forward->n_running];
    forward->spoiled |= result.spoiled;
    if (result.code == 0)
        result.code = check_next_hop(forward, &result);
    if (result.code == 0)
        result.code = check_joins(forward, &result);
    if (result.code == 0)
        result.code = check_query_id(forward, &result);
    if (result.code == 0)
        result.code = check_key(forward, &result);
    if (result.code == 0)
        result.code = check_own_key(forward, &result);
    if (result.code == 0)
        result.code = check_claims(forward, &result);
    if (forward->error.code == 0 && result.code) {
        name_place(&forward->error, &result);
        forward_cancel(forward);
    } else if (forward->error.code == 0) {
        note_staged(forward, &result);
        note_claims(forward, &result);
        for (size_t i = 0; result.needs_all && i < shard->n_replicas; i++)
            if (!peers_stands_at(peers, result.node, shard->replicas[i].address))
                send_rows(forward, result.rows, &shard->replicas[i]);
    }
    if (forward->n_running)
        return;
    note_joining(forward);
    forward->done(forward->arg, &forward->error, forward->spoiled, forward->staged);
}

bool forward_start(struct forward *forward, forward_cb *done, void *arg)
{
    forward->done = done;
    forward->arg = arg;
    forward->staged = mem_made(json_array());
    forward->reads = mem_made(json_array());
    for (size_t i = 0; i < forward->n_rows; i++)
        send_rows(forward, &forward->rows[i], NULL);
    return forward->n_rows > 0;
}

void forward_add_totals(struct chxa_write *shown)
{
    for (size_t i = 0; i < shown->sent.n; i++) {
        const struct chxa_share *share = &shown->sent.items[i];
        if (share->rows) {
            shown->bytes += share->bytes;
            shown->parts_dropped += share->parts;
        }
    }
}
