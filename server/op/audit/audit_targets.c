/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the tables that an audit shows. The step table is in audit.c.
 *
 * A record names a view's table only if that has got rows. But a check must find its audit table on an
 * empty day too, so the views are followed again. Null and Distributed tables have no disks, and get none.
 */
#include "op/audit/audit_private.h"

#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "scratch/audit_name.h"

#include <stdlib.h>
#include <string.h>

/* Returns the entry of that table. Adds one without parts if there is none. */
static struct audit_target *ensure_target(struct audit *audit, const struct chxa_target *named)
{
    for (size_t i = 0; i < audit->n_targets; i++)
        if (target_equal(&audit->targets[i].target, named))
            return &audit->targets[i];
    audit->targets = mem_grow(audit->targets, audit->n_targets, sizeof *audit->targets);
    audit->targets[audit->n_targets] = (struct audit_target){
        .target = {.database = mem_strdup(named->database), .table = mem_strdup(named->table)},
        .name = audit_name(audit->op.xid, named->database, named->table),
    };
    return &audit->targets[audit->n_targets++];
}

void audit_list_targets(struct audit *audit, const struct txn *txn)
{
    size_t n = 0;
    const struct chxa_target **targets = txn_targets(txn, &n);
    for (size_t i = 0; i < n; i++)
        if (targets[i]->n_roots)
            mem_replace(&ensure_target(audit, targets[i])->target.schema, targets[i]->schema);
    free(targets);
    audit->sources = mem_made(json_array());
    for (size_t i = 0; i < txn->record.n_writes; i++) {
        const struct chxa_target *target = &txn->record.writes[i].target;
        if (target->views && strcmp(target->views, VIEW_STAMP_NONE) != 0)
            json_array_append_new(audit->sources,
                                  json_pack("[ss]", target->database, target->table));
    }
}

/* Adds the graph's tables. The commit needs no view, so one that has changed since is no error. */
static void views_loaded(void *arg, int code, struct error *error, struct view_graph *graph)
{
    struct audit *audit = arg;
    if (code && code != CHXA_E_TARGET_HAS_VIEWS && code != CHXA_E_TARGET_NOT_FOUND) {
        op_next_or_end(&audit->op, code, error);
        return;
    }
    for (size_t i = 0; code == 0 && graph && i < graph->n_tables; i++) {
        const struct ch_table *table = &graph->tables[i];
        if (table->n_disks)
            ensure_target(
                audit, &(struct chxa_target){.database = table->database, .table = table->table});
    }
    json_array_remove(audit->sources, 0);
    op_goto(&audit->op, audit_views);
}

/* Loads the views of a table that was written to, if it still has any. */
static void source_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct coord *coord = ((struct audit *)arg)->op.coord;
    if (code == 0 && table->n_views)
        view_graph_load(coord->client, coord->tables, &coord->caps, table, views_loaded, arg);
    else
        views_loaded(arg, code, error, NULL);
}

/* Loads the next table whose views must be followed. The step repeats until none is left. */
void audit_views(struct op *op)
{
    const json_t *source = json_array_get(((struct audit *)op)->sources, 0);
    if (source)
        table_cache_load(op->coord->tables, &op->coord->caps, TABLE_VIEWS, member_at(source, 0),
                         member_at(source, 1), NULL, source_loaded, op);
    else
        op_next(op);
}
