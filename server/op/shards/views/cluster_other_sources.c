/* SPDX-License-Identifier: Apache-2.0
 *
 * See cluster_other_sources.h. The question has the `tables` of other_sources_tables. A replicated
 * one also has its `path` in ZooKeeper, and the names of its other `replicas` as keys. In a
 * transaction over several nodes, each has the `token` and the id of the `root`.
 *
 * Such a transaction may overwrite another server's source, too, and through any replica of it. So an
 * answer has the paths of the replicated sources whose rows would stay as `kept`, each with its
 * refusal, and those that its node overwrites as `replaced`.
 */
#include "op/shards/views/cluster_other_sources.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/shards/branch.h"
#include "op/shards/peers.h"
#include "op/txn/coordinator.h"
#include "op/txn/txn.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "sql/sql.h"
#include "tables/hidden/account_grants.h"
#include "views/other_sources.h"

#include <stdlib.h>
#include <string.h>

#define NAME_SQL "concat(database, '.', table)"

/* The rows from system.replicas. REPLICAS: when asking, the others; when answering, the own one. */
enum { NAME, PATH, REPLICAS };

/* ---- asking ---- */

struct check {
    struct coord *coord;
    const struct chxa_record *record;
    json_t *tables;          /* each answer takes its `replicas` out */
    json_t *kept, *replaced; /* of all answers */
    char *denial;            /* of a node whose account may not look; or NULL */
    bool are_alike;
    size_t n_running;
    cluster_other_sources_cb *done; /* NULL: answered */
    void *arg;
};

/* Calls the callback, unless that has happened already. Frees the check once no request is
 * running. */
static void conclude(struct check *check, struct error *error)
{
    cluster_other_sources_cb *done = check->done;
    check->done = NULL;
    if (done)
        done(check->arg, error->code, error);
    if (check->n_running == 0) {
        json_decref(check->tables);
        json_decref(check->kept);
        json_decref(check->replaced);
        free(check->denial);
        free(check);
    }
}

/* Returns a table with a replica for which no node has answered, or NULL. */
static const char *find_unanswered_replica(const struct check *check, const char **ret_replica)
{
    const char *name;
    const json_t *table;
    json_object_foreach (check->tables, name, table) {
        *ret_replica = json_object_iter_key(json_object_iter(json_object_get(table, "replicas")));
        if (*ret_replica)
            return name;
    }
    return NULL;
}

/* Returns the refusal for a source that no node overwrites, or NULL. */
static const char *find_kept(const struct check *check)
{
    const char *path;
    const json_t *refusal;
    json_object_foreach (check->kept, path, refusal)
        if (!member_true(check->replaced, path))
            return json_string_value(refusal);
    return NULL;
}

/* Ends the check, unless an outstanding answer could still change the result. Refuses if a source
 * would keep its rows. Only warns about a replica for which no node has answered, unless a node
 * that lacks a grant may stand beside it. */
static void conclude_if_complete(struct check *check)
{
    const char *replica = NULL;
    const char *table = find_unanswered_replica(check, &replica);
    const char *refusal = find_kept(check);
    struct error error = {0};
    if ((table || refusal) && check->n_running)
        return;
    if (refusal)
        error_set(&error, CHXA_E_OUTSIDE_OVERWRITE, "%s", refusal);
    else if (table && check->denial)
        error_set(&error, CHXA_E_ACCESS_DENIED,
                  "views=overwrite must know the views at the replica %s of %s, but another node "
                  "says: %s",
                  replica, table, check->denial);
    else if (table && check->done && !check->are_alike)
        log_warn("views=overwrite cannot see a server whose views' tables may no longer match "
                 "their sources",
                 "xid=%s table=\"%s\" replica=\"%s\"", check->record->xid, table, replica);
    conclude(check, &error);
    error_clear(&error);
}

/* Merges one node's answer into the check, and ticks off its replicas. A refusal ends the check;
 * any other failure counts as no answer, but a missing grant is noted. */
static void node_answered(void *arg, const struct peer_answer *answer)
{
    struct check *check = arg;
    const char *name;
    const json_t *replica;
    check->n_running--;
    json_object_foreach (json_object_get(answer->body, "replicas"), name, replica)
        json_object_del(json_object_get(json_object_get(check->tables, name), "replicas"),
                        json_is_string(replica) ? json_string_value(replica) : "");
    json_object_update(check->kept, json_object_get(answer->body, "kept"));
    json_object_update(check->replaced, json_object_get(answer->body, "replaced"));
    if (answer->code == CHXA_E_ACCESS_DENIED)
        mem_replace(&check->denial, error_message(answer->error));
    if (answer->code == CHXA_E_OUTSIDE_OVERWRITE)
        conclude(check, answer->error);
    else
        conclude_if_complete(check);
}

/* Sends the overwritten tables to every other live node. */
static void ask_nodes(struct check *check)
{
    struct coord *coord = check->coord;
    size_t n;
    const struct store_node *nodes = store_directory(coord->store, &n);
    json_t *body = mem_made(json_pack("{s:O}", "tables", check->tables));
    for (size_t i = 0; i < n; i++) {
        const struct peer_request request = {.node = nodes[i].name,
                                             .method = "POST",
                                             .path = "/v1/fillers",
                                             .body = body,
                                             .timeout_ms = BRANCH_GRACE_MS};
        if (nodes[i].live && strcmp(nodes[i].name, coord->config->node) != 0) {
            check->n_running++;
            peers_ask(coord->peers, &request, node_answered, check);
        }
    }
    json_decref(body);
}

/* True if all tables that store rows have the same number of replicas. */
static bool are_replicated_alike(json_t *tables)
{
    const char *name;
    const json_t *table, *first = NULL;
    json_object_foreach (tables, name, table) {
        if (!member_true(table, "keeps_rows"))
            continue;
        first = first ? first : table;
        if (json_object_size(json_object_get(table, "replicas")) !=
            json_object_size(json_object_get(first, "replicas")))
            return false;
    }
    return true;
}

/* Adds each table's ZooKeeper path and other replicas to the question. Asks the nodes if there are
 * any such replicas. */
static void own_replicas_known(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    if (answer->code) {
        conclude(check, answer->error);
        return;
    }
    for (size_t i = 0; i < ch_row_count(answer->rows); i++) {
        json_t *table = json_object_get(check->tables, ch_text(answer->rows, i, NAME));
        const json_t *others = json_array_get(json_array_get(answer->rows, i), REPLICAS);
        json_object_set_new(table, "path", json_string(ch_text(answer->rows, i, PATH)));
        for (size_t j = 0; j < json_array_size(others); j++)
            json_object_set_new(member_object(table, "replicas"), member_at(others, j),
                                json_true());
    }
    check->are_alike = are_replicated_alike(check->tables);
    if (find_unanswered_replica(check, &(const char *){NULL}))
        ask_nodes(check);
    conclude_if_complete(check);
}

/* Adds the transaction's token and root to the question, and asks our server for the tables'
 * replicas. */
static void ask_own_replicas(struct check *check)
{
    const struct chxa_record *record = check->record;
    struct buf names = {0};
    const char *name;
    json_t *table;
    json_object_foreach (check->tables, name, table) {
        sql_put(&names, ", %q", name);
        if (record->token == NULL)
            continue;
        json_object_set_new(table, "token", json_string(record->token));
        json_object_set_new(table, "root",
                            json_string(record->parent ? record->parent : record->xid));
    }
    ch_select_tables(check->coord->client, CH_JSON_ROWS("tta"), own_replicas_known, check,
                     "SELECT " NAME_SQL ", zookeeper_path, arrayFilter(r -> r != replica_name,"
                     " mapKeys(replica_is_active)) FROM system.replicas"
                     " WHERE " NAME_SQL " IN (''%b)",
                     &names);
    buf_clear(&names);
}

/* Checks this server for other sources. If that passes, goes on to the tables' replicas. */
static void own_flows_listed(void *arg, const struct ch_answer *answer)
{
    struct check *check = arg;
    if (answer->code || other_sources_check(check->record, answer->rows, answer->error)) {
        conclude(check, answer->error);
        return;
    }
    check->tables = other_sources_tables(check->record, answer->rows);
    ask_own_replicas(check);
}

static struct check *check_new(struct coord *coord, const struct chxa_record *record,
                               cluster_other_sources_cb *done, void *arg)
{
    struct check *check = mem_alloc(sizeof *check);
    *check = (struct check){.coord = coord,
                            .record = record,
                            .kept = mem_made(json_object()),
                            .replaced = mem_made(json_object()),
                            .done = done,
                            .arg = arg};
    return check;
}

void cluster_other_sources_check(struct coord *coord, const struct chxa_record *record,
                                 cluster_other_sources_cb *done, void *arg)
{
    other_sources_list(coord->client, coord->config->database, own_flows_listed,
                       check_new(coord, record, done, arg));
}

void cluster_other_sources_check_lone(struct coord *coord, const struct chxa_record *record,
                                      const struct chxa_target *source,
                                      cluster_other_sources_cb *done, void *arg)
{
    struct check *check = check_new(coord, record, done, arg);
    check->tables = other_sources_lone_source(source);
    ask_own_replicas(check);
}

/* ---- answering ---- */

struct reply {
    struct coord *coord;
    json_t *tables;      /* those with a replica here get its name as their `local_replica` */
    json_t *replicas;    /* for the answer */
    json_t *apart;       /* as from other_sources_check_far */
    json_t *paths;       /* of this server's replicated tables, by their names */
    json_t *overwritten; /* the names of those that the transaction overwrites here, as keys */
    json_t *kept, *replaced;
    cluster_other_sources_answer_cb *done;
    void *arg;
};

/* Passes the answer or the error to the callback, and frees the reply. */
static void reply_end(struct reply *reply, struct error *error)
{
    account_grants_explain(reply->coord->client, error->code, error);
    reply->done(reply->arg, error->code, error,
                error->code ? NULL
                            : json_pack("{s:O, s:O, s:O}", "replicas", reply->replicas, "kept",
                                        reply->kept, "replaced", reply->replaced));
    json_decref(reply->tables);
    json_decref(reply->replicas);
    json_decref(reply->apart);
    json_decref(reply->paths);
    json_decref(reply->overwritten);
    json_decref(reply->kept);
    json_decref(reply->replaced);
    free(reply);
}

/* Returns the question's `token` or `root`, or "". All its tables have the same, so this reads the
 * first. */
static const char *asked_text(const struct reply *reply, const char *key)
{
    return member_text(json_object_iter_value(json_object_iter(reply->tables)), key);
}

/* Collects the tables that the asking transaction overwrites at this node, in its branch or its
 * root. */
static void list_overwritten_here(struct reply *reply)
{
    const char *token = asked_text(reply, "token");
    char *branch = chxa_branch_xid(token, reply->coord->config->node);
    const struct txn *txn = txn_find(reply->coord, branch);
    free(branch);
    txn = txn ? txn : txn_find(reply->coord, asked_text(reply, "root"));
    for (size_t i = 0; txn && txn_is_ours(txn) && i < txn->record.n_writes; i++) {
        const struct chxa_write *entry = &txn->record.writes[i];
        char *name = mem_printf("%s.%s", entry->target.database, entry->target.table);
        if (entry->overwrite && !entry->dropped)
            json_object_set_new(reply->overwritten, name, json_true());
        free(name);
    }
}

/* Sets the error if a table here has rows in a partition that must be empty, and the transaction
 * does not overwrite it here. If another node of the transaction may overwrite a replica of it, the
 * refusal goes into `kept` instead, and the asking node decides. */
static void check_partition(struct reply *reply, const char *table, const char *partition_id,
                            struct error *error)
{
    const char *path = member_text(reply->paths, table);
    if (member_true(reply->overwritten, table) ||
        other_sources_check_apart(reply->apart, table, partition_id, error) == 0 || *path == '\0' ||
        *asked_text(reply, "token") == '\0')
        return;
    json_object_set_new(
        reply->kept, path,
        json_sprintf("node %s: %s", reply->coord->config->node, error_message(error)));
    error_clear(error);
}

/* Checks each partition that has rows, and sends the reply. */
static void partitions_known(void *arg, const struct ch_answer *answer)
{
    struct reply *reply = arg;
    for (size_t i = 0; answer->error->code == 0 && i < ch_row_count(answer->rows); i++)
        check_partition(reply, ch_text(answer->rows, i, 0), ch_text(answer->rows, i, 1),
                        answer->error);
    reply_end(reply, answer->error);
}

/* Checks this server for other sources. Then asks which partitions have rows in the tables that the
 * overwrite cannot reach. */
static void flows_listed(void *arg, const struct ch_answer *answer)
{
    struct reply *reply = arg;
    struct buf names = {0};
    if (answer->code ||
        other_sources_check_far(reply->tables, answer->rows, reply->apart, answer->error) ||
        json_object_size(reply->apart) == 0) {
        reply_end(reply, answer->error);
        return;
    }
    for (void *at = json_object_iter(reply->apart); at;
         at = json_object_iter_next(reply->apart, at))
        sql_put(&names, ", %q", json_object_iter_key(at));
    ch_select_tables(reply->coord->client, CH_JSON_ROWS("tt"), partitions_known, reply,
                     "SELECT DISTINCT " NAME_SQL ", partition_id FROM system.parts"
                     " WHERE active AND rows > 0 AND " NAME_SQL " IN (''%b)",
                     &names);
    buf_clear(&names);
}

/* Finds this server's replicas of the overwritten tables, by their ZooKeeper paths. If there are
 * any, goes on to list its views. */
static void replicas_known(void *arg, const struct ch_answer *answer)
{
    struct reply *reply = arg;
    const char *name;
    json_t *table;
    for (size_t i = 0; i < ch_row_count(answer->rows); i++) {
        const char *replica = ch_text(answer->rows, i, REPLICAS);
        const char *own = ch_text(answer->rows, i, NAME), *path = ch_text(answer->rows, i, PATH);
        json_object_set_new(reply->paths, own, json_string(path));
        if (member_true(reply->overwritten, own))
            json_object_set_new(reply->replaced, path, json_true());
        json_object_foreach (reply->tables, name, table)
            if (strcmp(member_text(table, "path"), path) == 0 &&
                member_true(json_object_get(table, "replicas"), replica)) {
                json_object_set_new(table, "local_replica", json_string(own));
                json_object_set_new(reply->replicas, name, json_string(replica));
            }
    }
    if (json_object_size(reply->replicas))
        other_sources_list(reply->coord->client, reply->coord->config->database, flows_listed,
                           reply);
    else
        reply_end(reply, answer->error);
}

static void sight_told(void *arg, int code, struct error *error)
{
    struct reply *reply = arg;
    if (code)
        reply_end(reply, error);
    else
        ch_select_tables(reply->coord->client, CH_JSON_ROWS("ttt"), replicas_known, reply,
                         "SELECT " NAME_SQL ", zookeeper_path, replica_name FROM system.replicas");
}

void cluster_other_sources_answer(struct coord *coord, const json_t *question,
                                  cluster_other_sources_answer_cb *done, void *arg)
{
    struct reply *reply = mem_alloc(sizeof *reply);
    *reply = (struct reply){.coord = coord,
                            .tables = json_deep_copy(json_object_get(question, "tables")),
                            .replicas = mem_made(json_object()),
                            .apart = mem_made(json_object()),
                            .paths = mem_made(json_object()),
                            .overwritten = mem_made(json_object()),
                            .kept = mem_made(json_object()),
                            .replaced = mem_made(json_object()),
                            .done = done,
                            .arg = arg};
    list_overwritten_here(reply);
    if (coord->caps.lacks_access_control)
        sight_told(reply, 0, NULL);
    else /* the answer allows a removal, so a cached yes will not do */
        account_grants_ask(coord->client, &coord->caps, sight_told, reply);
}
