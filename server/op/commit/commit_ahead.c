/* SPDX-License-Identifier: Apache-2.0
 *
 * Asks ClickHouse about all tables of a commit at once, for the pass before the decision. That pass
 * takes the tables in turn, and a replicated one needs three queries.
 *
 * It only keeps good answers. The steps ask again for whatever is missing, and handle the errors.
 */
#include "op/commit/commit_private.h"

#include "base/mem.h"

#include <stdlib.h>

#define AT_ONCE 16u

struct ahead {
    struct commit *commit;
    struct commit_table *table;
};

static void start_more(struct commit *commit);

static void ahead_end(struct ahead *ahead)
{
    struct commit *commit = ahead->commit;
    free(ahead);
    commit->n_ahead--;
    start_more(commit);
    if (commit->n_ahead == 0)
        op_goto(&commit->op, commit_check);
}

static void lists_loaded(void *arg, int code, struct error *error,
                         const struct replica_lists *lists)
{
    struct ahead *ahead = arg;
    (void)error;
    if (code == 0) {
        ahead->table->counts = lists->now;
        ahead->table->replica->newer_ids = lists->newer_ids;
    }
    ahead_end(ahead);
}

static void replica_loaded(void *arg, int code, struct error *error, struct replica *replica)
{
    struct ahead *ahead = arg;
    const struct coord *coord = ahead->commit->op.coord;
    (void)error;
    ahead->table->replica = code ? NULL : replica;
    if (code == 0 && !replica->readonly && coord->caps.may_drop_repeats)
        replica_lists_load(coord->client, replica, false, lists_loaded, ahead);
    else
        ahead_end(ahead);
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct ahead *ahead = arg;
    const struct coord *coord = ahead->commit->op.coord;
    (void)error;
    if (code == 0)
        ch_table_copy(table, &ahead->table->ahead);
    if (code == 0 && table->replicated)
        replica_load(coord->client, &coord->caps, table->database, table->table, replica_loaded,
                     ahead);
    else
        ahead_end(ahead);
}

static void start_more(struct commit *commit)
{
    const struct coord *coord = commit->op.coord;
    while (commit->next_ahead < commit->n_tables && commit->n_ahead < AT_ONCE) {
        struct ahead *ahead = mem_alloc(sizeof *ahead);
        *ahead = (struct ahead){commit, &commit->tables[commit->next_ahead++]};
        const struct chxa_target *target = ahead->table->target;
        commit->n_ahead++;
        table_cache_load(coord->tables, &coord->caps, TABLE_KNOWN, target->database, target->table,
                         target->schema, table_loaded, ahead);
    }
}

bool commit_loads_ahead(struct commit *commit)
{
    if (commit->n_tables < 2 || commit_is_decided(commit) || commit->blocks)
        return false;
    commit->next_ahead = 0;
    start_more(commit);
    return true;
}
