/* SPDX-License-Identifier: Apache-2.0
 *
 * See share_overwrite.h.
 */
#include "op/shards/share_overwrite.h"

#include "base/mem.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"

#include <stdlib.h>
#include <string.h>

/* The shares that count. The root's own parts are among them, as shares without an id. */
struct listed {
    struct chxa_share *items;
    size_t n;
    json_t *names; /* of the root's own tables */
};

static void list_add(struct listed *list, struct chxa_share share)
{
    list->items = mem_grow(list->items, list->n, sizeof *list->items);
    list->items[list->n++] = share;
}

static void list_own(struct listed *list, const struct chxa_record *root,
                     const struct chxa_write *write, const char *partitions)
{
    json_t *name = mem_made(json_sprintf("%s.%s", write->target.database, write->target.table));
    json_array_append_new(list->names, name);
    list_add(list, (struct chxa_share){.node = root->owner,
                                       .table = json_string_value(name),
                                       .partitions = partitions});
}

static struct listed list_shares(const struct chxa_record *root)
{
    struct listed list = {.names = mem_made(json_array())};
    for (size_t i = 0; i < root->n_writes; i++) {
        const struct chxa_write *write = &root->writes[i];
        if (write->dropped || chxa_is_share(root, write->write_id))
            continue;
        for (size_t j = 0; j < write->sent.n; j++)
            list_add(&list, write->sent.items[j]);
        for (size_t j = 0; j < write->n_parts; j++)
            list_own(&list, root, write, write->parts[j].partition_id);
        if (write->merged) /* it may have left no part */
            list_own(&list, root, write, write->merged);
    }
    return list;
}

static void list_clear(struct listed *list)
{
    free(list->items);
    json_decref(list->names);
}

/* True if the share says where its rows are. shares_check_overwrites refuses any other. */
static bool is_known(const struct chxa_share *share)
{
    return share->table && share->partitions;
}

/* Returns the ids for the share's table in `places`, which is {table: {node or cluster: ids}}. */
static json_t *ids_at(json_t *places, const struct chxa_share *share, const char *place)
{
    return member_object(member_object(places, share->table), place);
}

json_t *shares_written(const struct chxa_record *root)
{
    json_t *written = mem_made(json_object());
    if (!overwrite_in(root))
        return written;
    struct listed list = list_shares(root);
    json_t *nodes = mem_made(json_object());
    json_t *clusters = mem_made(json_object()); /* another one may have a table of the same name */
    const struct chxa_share *end = list.items + list.n;
    for (const struct chxa_share *share = list.items; share < end; share++)
        if (is_known(share))
            overwrite_ids_add(ids_at(nodes, share, share->node), share->partitions);
    for (const struct chxa_share *share = list.items; share < end; share++)
        if (is_known(share) && share->overwrites)
            json_object_update(ids_at(clusters, share, share->cluster),
                               ids_at(nodes, share, share->node));
    for (const struct chxa_share *share = list.items; share < end; share++)
        if (is_known(share) && share->overwrites)
            json_object_update(ids_at(nodes, share, share->node),
                               ids_at(clusters, share, share->cluster));
    for (const struct chxa_share *share = list.items; share < end; share++) {
        if (!is_known(share) || !share->overwrites ||
            strcmp(share->overwrites, OVERWRITE_WRITTEN) != 0)
            continue;
        char *ids = overwrite_ids_text(ids_at(nodes, share, share->node));
        json_object_set_new(written, share->id, json_string(ids));
        free(ids);
    }
    json_decref(clusters);
    json_decref(nodes);
    list_clear(&list);
    return written;
}

int shares_check_overwrites(const struct chxa_record *root, struct error *error)
{
    if (!removal_in(root))
        return 0;
    struct listed list = list_shares(root);
    json_t *members = mem_made(json_object()); /* {table: {node: true}} */
    int code = 0;
    for (size_t i = 0; code == 0 && i < list.n; i++) {
        const struct chxa_share *share = &list.items[i];
        if (!is_known(share))
            code = error_set(error, CHXA_E_INVALID_REQUEST,
                             "node %s took rows with an older release, so their partitions are not "
                             "known: roll back and write the rows again",
                             share->node);
        else if (share->overwrites || share->deletes)
            json_object_set_new(member_object(members, share->table), share->node, json_true());
    }
    for (size_t i = 0; code == 0 && i < list.n; i++) {
        const struct chxa_share *share = &list.items[i];
        const json_t *nodes = json_object_get(members, share->table);
        if (nodes && json_object_get(nodes, share->node) == NULL)
            code = error_set(error, CHXA_E_INVALID_REQUEST,
                             "node %s has rows for %s, which other nodes overwrite or delete from: "
                             "roll back, and write all its rows through the one Distributed table",
                             share->node, share->table);
    }
    json_decref(members);
    list_clear(&list);
    return code;
}
