/* SPDX-License-Identifier: Apache-2.0
 *
 * See share_replicas.h.
 */
#include "op/shards/share_replicas.h"

#include "base/mem.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "record/record_delete.h"

#include <string.h>

void replicas_add(json_t *replicas, const struct ch_table *table, bool fills, bool replaces,
                  uint64_t born)
{
    if (*table->path_hash == '\0' || !(fills || replaces))
        return;
    json_t *use = member_object(replicas, table->path_hash);
    if (fills)
        json_object_set_new(use, "fills", json_true());
    if (replaces)
        json_object_set_new(use, "replaces", json_sprintf("%s.%s", table->database, table->table));
    if (born)
        json_object_set_new(use, "born", json_integer((json_int_t)born));
}

/* Merges one node's "replicas" into `tables`, which has the form {path_hash: {node: what all its
 * shares do with the table}}. */
static void add_node(json_t *tables, const char *node, json_t *replicas)
{
    const char *path;
    json_t *use;
    json_object_foreach (replicas, path, use)
        json_object_update(member_object(member_object(tables, path), node), use);
}

/* True if one node overwrites a replicated table that another node fills. Tables with different
 * values of "born" only share a path, in different ZooKeepers. */
static bool deletes_rows_of(const json_t *use, const json_t *other)
{
    int64_t born = member_number(use, "born"), other_born = member_number(other, "born");
    return use != other && json_object_get(use, "replaces") && member_true(other, "fills") &&
           (born == other_born || born == 0 || other_born == 0);
}

/* Refuses if any node's overwrite of this table would delete another node's rows. */
static int check_table(json_t *nodes, struct error *error)
{
    const char *node, *other_node;
    json_t *use, *other;
    json_object_foreach (nodes, node, use)
        json_object_foreach (nodes, other_node, other)
            if (deletes_rows_of(use, other))
                return error_set(
                    error, CHXA_E_INVALID_REQUEST,
                    "node %s overwrites or deletes from %s, which would delete the rows that node "
                    "%s has for "
                    "another "
                    "replica of that table. Roll back, and write all its rows into the table "
                    "itself. "
                    "If a view fills it, use views=skip. If the shards are meant to have separate "
                    "tables, give those different paths in ZooKeeper",
                    node, member_text(use, "replaces"), other_node);
    return 0;
}

int replicas_check(const struct chxa_record *root, json_t *own, struct error *error)
{
    if (!chxa_record_is_root(root) || !removal_in(root))
        return 0;
    json_t *tables = mem_made(json_object());
    add_node(tables, root->owner, own);
    for (size_t i = 0; i < root->n_writes; i++) {
        const struct chxa_shares shares = chxa_shares_of(root, &root->writes[i]);
        for (size_t j = 0; j < shares.n; j++)
            add_node(tables, shares.items[j].node, shares.items[j].replicas);
    }
    int code = 0;
    for (void *at = json_object_iter(tables); at && !code; at = json_object_iter_next(tables, at))
        code = check_table(json_object_iter_value(at), error);
    json_decref(tables);
    return code;
}
