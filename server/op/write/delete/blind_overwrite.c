/* SPDX-License-Identifier: Apache-2.0
 *
 * Refuses an overwrite of a table that its job has read through a row policy. Such a job writes back the
 * rows that are to stay, and would lose all that the policy hides from it.
 */
#include "op/write/delete/write_delete.h"

#include "op/shards/views/cluster_rules.h"
#include "op/write/job/noted_reads.h"
#include "record/record_overwrite.h"
#include "views/readers/view_policies.h"

/* Returns the table that stores the target's rows, on this server or on the shards. */
static struct view_read stored_in(const struct coord_write *write)
{
    const struct ch_table *table = &write->graph->tables[0];
    return table->route ? (struct view_read){.database = table->route->database,
                                             .table = table->route->table}
                        : (struct view_read){.database = table->database, .table = table->table};
}

op_step_run *write_after_reads(const struct coord_write *write)
{
    const struct txn *txn = write->op.txn;
    if (write->caller == nullptr || write->share.hop || write->replaying || write->write.truncates)
        return write_source;
    const struct view_read stored = stored_in(write);
    if (!noted_reads_have(txn, stored.database, stored.table))
        return write_source;
    const struct chxa_write *earlier = overwrite_find(&txn->record, &write->write.target);
    return write->overwrite.value || (earlier && !earlier->truncates) ? write_blind : write_source;
}

static void rules_loaded(void *arg, int code, struct error *error, json_t *rules)
{
    struct coord_write *write = arg;
    const struct chxa_target *target = &write->write.target;
    const struct view_user nobody = {.name = VIEW_NOBODY}, caller = write_reader(write);
    const struct view_read reads[] = {{.database = target->database, .table = target->table},
                                      stored_in(write)};
    const char *policy = nullptr;
    for (size_t i = 0; code == 0 && policy == nullptr && i < sizeof reads / sizeof *reads; i++)
        policy =
            view_policies_differ(&(struct view_sight){rules, &reads[i], &nobody, &caller, false});
    struct error refusal = {};
    if (policy)
        code =
            error_set(error = &refusal, CHXA_E_INVALID_QUERY,
                      "the transaction has read %s.%s, where the row policy %s may hide rows "
                      "from you, and an overwrite would remove those too. Replace your rows with "
                      "a DELETE that repeats the policy's condition, or run the job as a user who "
                      "sees all rows",
                      target->database, target->table, policy);
    json_decref(rules);
    if (!write_gave_up(write))
        op_next_or_end(&write->op, code, error);
    error_clear(&refusal);
}

void write_blind(struct op *op)
{
    struct ch_table table;
    ch_table_copy(&((struct coord_write *)op)->graph->tables[0], &table);
    struct view_graph *alone = view_graph_alone(&table);
    cluster_rules_load(op->coord, alone, (struct view_rules_wants){.all_policies = true},
                       rules_loaded, op);
    view_graph_release(alone);
}
