/* SPDX-License-Identifier: Apache-2.0
 *
 * Asks ClickHouse about all tables of a commit at once, for the pass before the decision. That pass
 * takes the tables in turn, and each replicated one needs its signs and ZooKeeper's lists.
 *
 * It only keeps good answers. The steps ask again for whatever is missing, and handle the errors.
 */
#include "op/commit/commit_private.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#define AT_ONCE 64u /* their names must fit into a query */

/* The load of one table. */
struct slot {
    struct ahead *ahead;
    struct commit_table *table;
};

struct ahead {
    struct commit *commit;
    size_t next; /* the first table that is not asked for yet */
    struct slot slots[AT_ONCE];
    size_t n_slots, n_loading;
    /* Those of them whose lists are asked for */
    struct commit_table *listed[AT_ONCE];
    const struct replica *replicas[AT_ONCE];
    size_t n_listed;
};

static void load_more(struct ahead *ahead);

static void lists_loaded(void *arg, int code, struct error *error,
                         const struct replica_lists *lists)
{
    struct ahead *ahead = arg;
    (void)error;
    for (size_t i = 0; code == 0 && i < ahead->n_listed; i++)
        commit_take_lists(ahead->listed[i], &lists[i]);
    load_more(ahead);
}

/* Asks for the lists of the writable replicas that use the default ZooKeeper. */
static void load_lists(struct ahead *ahead)
{
    const struct coord *coord = ahead->commit->op.coord;
    ahead->n_listed = 0;
    for (size_t i = 0; i < ahead->n_slots; i++) {
        struct commit_table *table = ahead->slots[i].table;
        if (table->ahead.replica_path == NULL ||
            strcmp(table->ahead.zookeeper_name, "default") != 0)
            continue;
        table->replica = replica_of(&table->ahead, &coord->caps);
        ahead->replicas[ahead->n_listed] = table->replica;
        ahead->listed[ahead->n_listed++] = table;
    }
    if (ahead->n_listed && coord->caps.may_drop_repeats)
        replica_lists_load_several(coord->client, ahead->replicas, ahead->n_listed, lists_loaded,
                                   ahead);
    else
        load_more(ahead);
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    const struct slot *slot = arg;
    (void)error;
    if (code == 0)
        ch_table_copy(table, &slot->table->ahead);
    if (--slot->ahead->n_loading == 0)
        load_lists(slot->ahead);
}

/* Loads the next tables. After the last one, it runs the step "check" again. */
static void load_more(struct ahead *ahead)
{
    struct commit *commit = ahead->commit;
    const struct coord *coord = commit->op.coord;
    struct ch_table_wanted wanted[AT_ONCE];
    size_t n = 0;
    for (; n < AT_ONCE && ahead->next < commit->n_tables; n++) {
        ahead->slots[n] = (struct slot){ahead, &commit->tables[ahead->next++]};
        const struct chxa_target *target = ahead->slots[n].table->target;
        wanted[n] = (struct ch_table_wanted){target->database, target->table, target->schema,
                                             &ahead->slots[n]};
    }
    if (n == 0) {
        free(ahead);
        op_goto(&commit->op, commit_check);
        return;
    }
    const struct table_request request = {.ask = TABLE_KNOWN, .fresh = commit->fresh};
    ahead->n_slots = ahead->n_loading = n;
    table_cache_request(coord->tables, &coord->caps, &request, wanted, n, table_loaded);
}

bool commit_ahead_ends_step(struct commit *commit)
{
    if (commit->n_tables < 2 || commit_is_decided(commit) || commit->blocks)
        return false;
    struct ahead *ahead = mem_alloc(sizeof *ahead);
    ahead->commit = commit;
    load_more(ahead);
    return true;
}
