/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds where the replicas of a share's tables are, if its shard has no internal_replication. A direct
 * INSERT then writes to each server. We write to one, so the share's owner checks that the others
 * replicate it (tables/hosts/replica_hosts.h).
 */
#include "op/write/write_private.h"

#include "base/mem.h"
#include "op/shards/share_member.h"
#include "tables/hosts/replica_hosts.h"

#include <stdlib.h>

static char *name_of(const struct ch_table *table)
{
    return mem_printf("%s.%s", table->database, table->table);
}

/* Returns the first replicated table that the write has no hosts for, or NULL. */
static const struct ch_table *next_table(const struct coord_write *write)
{
    for (size_t i = 0; i < write->graph->n_tables; i++) {
        char *name = name_of(&write->graph->tables[i]);
        bool is_known = json_object_get(write->hosts, name) != NULL;
        free(name);
        if (write->graph->tables[i].replicated && !is_known)
            return &write->graph->tables[i];
    }
    return NULL;
}

static void take_hosts(struct coord_write *write, const struct ch_table *table, json_t *rows)
{
    char *name = name_of(table);
    json_object_set_nocheck(write->hosts, name, rows);
    write->may_lack_replicas |= json_array_size(rows) < write->share.n_replicas;
    free(name);
}

static void hosts_loaded(void *arg, const struct ch_answer *answer)
{
    struct coord_write *write = arg;
    const struct ch_table *table = next_table(write);
    if (write_gave_up(write))
        return;
    if (answer->code) {
        op_fail(&write->op, CHXA_E_CLICKHOUSE_UNAVAILABLE, "cannot ask for the replicas: %s",
                error_message(answer->error));
        return;
    }
    take_hosts(write, table, answer->rows);
    if (table->replica_id)
        member_keep_hosts(write->op.coord, table->replica_id, answer->rows);
    op_goto(&write->op, write_quorum);
}

bool write_hosts_ends_step(struct coord_write *write)
{
    struct coord *coord = write->op.coord;
    if (write->share.n_replicas < 2 || !coord->caps.has_parallel_quorum)
        return false;
    if (write->hosts == NULL)
        write->hosts = mem_made(json_object());
    for (const struct ch_table *table = NULL; (table = next_table(write)) != NULL;) {
        json_t *rows = member_recall_hosts(coord, table->replica_id);
        if (json_array_size(rows) < write->share.n_replicas) {
            replica_hosts_load(coord->client, table->database, table->table, hosts_loaded, write);
            return true;
        }
        take_hosts(write, table, rows);
    }
    return false;
}
