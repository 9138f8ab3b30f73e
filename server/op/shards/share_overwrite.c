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

static json_t *own_share(const struct chxa_record *root, const struct chxa_write *write,
                         const char *partitions)
{
    return json_pack("{s:s,s:o,s:s}", "node", root->owner, "table",
                     json_sprintf("%s.%s", write->target.database, write->target.table),
                     "partitions", partitions);
}

/* Returns the shares that count. The root's own parts are among them, as shares without an id. */
static json_t *list_shares(const struct chxa_record *root)
{
    json_t *all = mem_made(json_array());
    for (size_t i = 0; i < root->n_writes; i++) {
        const struct chxa_write *write = &root->writes[i];
        if (write->dropped || chxa_is_share(root, write->write_id))
            continue;
        json_t *shares = write->shares ? json_loads(write->shares, 0, NULL) : NULL;
        json_array_extend(all, shares);
        json_decref(shares);
        for (size_t j = 0; j < write->n_parts; j++)
            json_array_append_new(all, own_share(root, write, write->parts[j].partition_id));
        if (write->merged) /* it may have left no part */
            json_array_append_new(all, own_share(root, write, write->merged));
    }
    return all;
}

/* Returns the ids for the share's table at its "node", or in its "cluster". */
static json_t *ids_at(json_t *tables, const json_t *share, const char *place)
{
    return member_object(member_object(member_object(tables, member_text(share, "table")), place),
                         member_text(share, place));
}

static void spread_ids(json_t *tables, const json_t *shares, const char *from, const char *to)
{
    for (size_t i = 0; i < json_array_size(shares); i++) {
        const json_t *share = json_array_get(shares, i);
        if (json_object_get(share, "overwrites"))
            json_object_update(ids_at(tables, share, to), ids_at(tables, share, from));
    }
}

json_t *shares_written(const struct chxa_record *root)
{
    json_t *written = mem_made(json_object());
    if (!overwrite_in(root))
        return written;
    json_t *shares = list_shares(root);
    json_t *tables = mem_made(json_object());
    for (size_t i = 0; i < json_array_size(shares); i++) {
        const json_t *share = json_array_get(shares, i);
        overwrite_ids_add(ids_at(tables, share, "node"), member_text(share, "partitions"));
    }
    /* Another cluster may have a table of the same name. */
    spread_ids(tables, shares, "node", "cluster");
    spread_ids(tables, shares, "cluster", "node");
    for (size_t i = 0; i < json_array_size(shares); i++) {
        const json_t *share = json_array_get(shares, i);
        if (strcmp(member_text(share, "overwrites"), OVERWRITE_WRITTEN) != 0)
            continue;
        char *ids = overwrite_ids_text(ids_at(tables, share, "node"));
        json_object_set_new(written, member_text(share, "id"), json_string(ids));
        free(ids);
    }
    json_decref(tables);
    json_decref(shares);
    return written;
}

int shares_check_overwrites(const struct chxa_record *root, struct error *error)
{
    if (!removal_in(root))
        return 0;
    json_t *shares = list_shares(root);
    json_t *members = mem_made(json_object()); /* {table: {node: true}} */
    int code = 0;
    for (size_t i = 0; i < json_array_size(shares); i++) {
        const json_t *share = json_array_get(shares, i);
        if (json_object_get(share, "overwrites") || member_true(share, "deletes"))
            json_object_set_new(member_object(members, member_text(share, "table")),
                                member_text(share, "node"), json_true());
    }
    for (size_t i = 0; code == 0 && json_object_size(members) && i < json_array_size(shares); i++) {
        const json_t *share = json_array_get(shares, i);
        const json_t *nodes = json_object_get(members, member_text(share, "table"));
        if (json_object_get(share, "partitions") == NULL)
            code = error_set(error, CHXA_E_INVALID_REQUEST,
                             "node %s took rows with an older release, so their partitions are not "
                             "known: roll back and write the rows again",
                             member_text(share, "node"));
        else if (nodes && json_object_get(nodes, member_text(share, "node")) == NULL)
            code = error_set(error, CHXA_E_INVALID_REQUEST,
                             "node %s has rows for %s, which other nodes overwrite or delete from: "
                             "roll back, and "
                             "write all its rows through the one Distributed table",
                             member_text(share, "node"), member_text(share, "table"));
    }
    json_decref(members);
    json_decref(shares);
    return code;
}
