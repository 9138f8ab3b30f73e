/* SPDX-License-Identifier: Apache-2.0
 *
 * See write_limits.h.
 */
#include "op/txn/write_limits.h"

#include "op/txn/txn_writes.h"

#include <jansson.h>
#include <string.h>

#define MONTH_BYTES 6u /* an old-syntax name starts with its month, which is its partition */

int write_limits_of_insert(const struct config *config, const struct part_list *parts,
                           bool old_syntax, struct error *error)
{
    size_t most = config->parts_per_transaction_max;
    if (parts->n_entries <= most)
        return 0;
    json_t *ids = json_object();
    for (size_t i = 0; i < parts->n_entries; i++) {
        const char *name = parts->entries[i].name;
        json_object_setn_new(ids, name, old_syntax ? MONTH_BYTES : strcspn(name, "_"), json_true());
    }
    size_t n_partitions = json_object_size(ids);
    json_decref(ids);
    return error_set(error, CHXA_E_TOO_MANY_PARTS,
                     "the INSERT made %zu parts in %zu partition%s, and parts_per_transaction_max "
                     "is %zu: %s",
                     parts->n_entries, n_partitions, n_partitions == 1 ? "" : "s", most,
                     n_partitions > most
                         ? "it writes to too many partitions"
                         : "it has too many rows, because each block of rows becomes a part in "
                           "each of its partitions. Split it over several transactions");
}

/* Adds the entry's parts to those partitions that `counts` has. */
static void count_parts(json_t *counts, const struct chxa_target *table,
                        const struct chxa_write *entry)
{
    if (!target_equal(&entry->target, table))
        return;
    for (size_t i = 0; i < entry->n_parts; i++) {
        json_t *count = json_object_get(counts, entry->parts[i].partition_id);
        if (count)
            json_integer_set(count, json_integer_value(count) + 1);
    }
}

/* Returns the most parts that the transaction would have in one of the entry's partitions. */
static size_t fullest_partition(const struct txn *txn, const struct write_pending *pending,
                                const struct chxa_write *entry, const char **ret_id)
{
    json_t *counts = json_object();
    size_t most = 0;
    for (size_t i = 0; i < entry->n_parts; i++)
        json_object_set_new(counts, entry->parts[i].partition_id, json_integer(0));
    for (size_t i = 0; i < txn->record.n_writes; i++)
        count_parts(counts, &entry->target, &txn->record.writes[i]);
    for (size_t i = 0; i < pending->n; i++)
        count_parts(counts, &entry->target, pending->entries[i]);
    for (size_t i = 0; i < entry->n_parts; i++) {
        const char *id = entry->parts[i].partition_id;
        size_t n = (size_t)json_integer_value(json_object_get(counts, id));
        if (n > most) {
            most = n;
            *ret_id = id;
        }
    }
    json_decref(counts);
    return most;
}

int write_limits_check(const struct txn *txn, struct txn_target *target,
                       const struct write_pending *pending, struct error *error)
{
    const struct config *config = txn->coord->config;
    size_t parts = txn->n_parts;
    for (size_t i = 0; i < pending->n; i++)
        parts += pending->entries[i]->n_parts;
    if (parts > config->parts_per_transaction_max)
        return error_set(error, CHXA_E_TOO_MANY_PARTS,
                         "transaction %s would have %zu parts, and parts_per_transaction_max is "
                         "%zu: commit it, and send this write in another one",
                         txn_xid(txn), parts, config->parts_per_transaction_max);
    if (txn->record.compact) /* each partition gets one part */
        return 0;
    if (parts <= config->parts_per_partition_max && !txn->record.batch && !pending->is_share)
        return 0;
    for (size_t i = 0; i < pending->n_own; i++) {
        /* The scratch table of one with the old syntax takes no settings, so nothing merges there. */
        if (pending->may_merge && !pending->graph->tables[i].old_syntax)
            continue;
        const struct chxa_write *entry = pending->entries[i];
        const char *id = "";
        size_t most = fullest_partition(txn, pending, entry, &id);
        if (most > config->parts_per_partition_max && !pending->answered)
            return error_set(error, CHXA_E_TOO_MANY_PARTS,
                             "transaction %s would have %zu parts in partition %s of %s.%s, and "
                             "parts_per_partition_max is %zu: commit it, and send this write in "
                             "another one. Larger writes%s make fewer parts",
                             txn_xid(txn), most, id, entry->target.database, entry->target.table,
                             config->parts_per_partition_max,
                             pending->may_merge ? "" : ", batch or compact");
        if (most > target->fullest)
            target->fullest = most;
    }
    return 0;
}

bool write_limits_are_near(const struct txn *txn, const struct txn_target *target, size_t open)
{
    const struct config *config = txn->coord->config;
    return target->fullest + open >= config->parts_per_partition_max ||
           txn->n_parts + open >= config->parts_per_transaction_max;
}

static size_t left_of(size_t most, size_t used)
{
    return most > used ? most - used : 0;
}

size_t write_limits_room(const struct txn *txn, const struct txn_target *target)
{
    const struct config *config = txn->coord->config;
    size_t in_partition = left_of(config->parts_per_partition_max, target->fullest);
    size_t in_all = left_of(config->parts_per_transaction_max, txn->n_parts);
    return in_partition < in_all ? in_partition : in_all;
}

void write_limits_note_room(const struct txn *txn, struct txn_target *target, size_t room)
{
    size_t fullest = left_of(txn->coord->config->parts_per_partition_max, room);
    if (fullest > target->fullest)
        target->fullest = fullest;
}
