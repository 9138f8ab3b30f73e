/* SPDX-License-Identifier: Apache-2.0
 *
 * See share_take.h.
 */
#include "op/shards/share_take.h"

#include "base/mem.h"
#include "op/shards/share_replicas.h"
#include "op/txn/answered_writes.h"
#include "op/txn/write_limits.h"
#include "record/record_branch.h"
#include "record/record_overwrite.h"
#include "scratch/outbox.h"
#include "tables/table_order.h"
#include "views/view_keys.h"

#include <stdlib.h>
#include <string.h>

int share_admit(const struct txn *txn, struct access_caller *caller, const char *write_id,
                const struct coord_share *share, struct error *error)
{
    const struct chxa_record *record = &txn->record;
    if (share->hop && caller && !caller->is_node && !caller->is_operator) {
        caller->wants_operator = true;
        return error_set(error, CHXA_E_ACCESS_DENIED,
                         "only nodes send shares, and user %s is not chxad's account",
                         caller->user);
    }
    if (share->condition_bytes && caller && !caller->is_node)
        return error_set(error, CHXA_E_ACCESS_DENIED,
                         "only chxad's account sends a frozen condition, and user %s is another",
                         caller->user);
    if (share->hop == 0 && record->parent)
        return error_set(error, CHXA_E_WRONG_STATE,
                         "transaction %s is a branch: write into its root, %s", record->xid,
                         record->parent);
    if ((share->hop > 0) != chxa_is_share(record, write_id))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         share->hop ? "%s is not the id of a share of transaction %s"
                                    : "the write_id %s is reserved for a share of transaction %s",
                         write_id, record->xid);
    if (share->hop && batch_find(txn, write_id))
        return error_set(error, CHXA_E_WRITE_ID_REUSED, "the share %s was sent before", write_id);
    return 0;
}

static json_t *partitions_of(const struct chxa_write *entry)
{
    json_t *ids = mem_made(json_object());
    for (size_t i = 0; i < entry->n_parts; i++)
        json_object_set_new(ids, entry->parts[i].partition_id, json_true());
    char *text = overwrite_ids_text(ids);
    json_t *list = json_string(text);
    free(text);
    json_decref(ids);
    return list;
}

static bool is_target(const struct ch_table *table, const struct chxa_write *entry)
{
    return strcmp(table->database, entry->target.database) == 0 &&
           strcmp(table->table, entry->target.table) == 0;
}

/* Returns the index after the write's last entry, or 0 if it has none. Its entries follow each
 * other, usually at the end. */
static size_t end_of_write(const struct chxa_record *record, const char *write_id)
{
    size_t at = record->n_writes;
    while (at && strcmp(record->writes[at - 1].write_id, write_id) != 0)
        at--;
    return at;
}

static void add_overwritten(json_t *tables, const struct view_graph *graph,
                            const struct chxa_write *entry)
{
    for (size_t i = 0; (entry->overwrite || entry->condition) && i < graph->n_tables; i++) {
        const struct ch_table *table = &graph->tables[i];
        if (table->n_disks && is_target(table, entry))
            json_array_append_new(
                tables, json_pack("[s,s,b]", table->database, table->table, table->replicated));
    }
}

static void add_view(json_t *views, const struct ch_table *source, const struct chxa_write *entry)
{
    const struct chxa_target *target = &entry->target;
    if (is_target(source, entry))
        return;
    char *name = mem_printf("%s.%s", target->database, target->table);
    json_object_set_new(views, name, partitions_of(entry));
    free(name);
}

/* Returns a new array with the names of the graph's tables in which the order of the rows decides
 * how they are combined. */
static json_t *combining_of(const struct view_graph *graph)
{
    json_t *names = mem_made(json_array());
    for (size_t i = 0; i < graph->n_tables; i++) {
        const struct ch_table *table = &graph->tables[i];
        if (table->n_disks && table_order_matters(table->structure))
            json_array_append_new(names, json_sprintf("%s.%s", table->database, table->table));
    }
    return names;
}

json_t *share_answer(const struct txn *txn, const struct txn_target *target,
                     const struct view_graph *graph, const char *write_id, bool joins,
                     struct write_count read)
{
    const struct ch_table *table = &target->alone->tables[0];
    const struct chxa_record *record = &txn->record;
    json_t *shares = NULL;
    json_t *overwritten = mem_made(json_array());
    json_t *views = mem_made(json_object());
    uint64_t bytes = 0, parts = 0;
    size_t at = end_of_write(record, write_id);
    for (; at && strcmp(record->writes[at - 1].write_id, write_id) == 0; at--) {
        const struct chxa_write *entry = &record->writes[at - 1];
        bytes += entry->bytes;
        parts += entry->n_parts;
        add_overwritten(overwritten, graph, entry);
        add_view(views, table, entry);
        if (entry->shares)
            shares = json_incref(entry->sent.json);
    }
    return mem_made(json_pack(
        "{s:I,s:I,s:o,s:I,s:b,s:b,s:b,s:I,s:I,s:b,s:o,s:o,s:o,s:o,s:s*,s:o*}", "bytes",
        (json_int_t)bytes, "parts", (json_int_t)parts, "shares", shares ? shares : json_array(),
        "room", (json_int_t)write_limits_room(txn, target), "replicated", outbox_replicates(graph),
        "distributed", table->route != NULL, "joins", joins, "rows_least", (json_int_t)read.least,
        "rows_most", (json_int_t)read.most, "read_only", table->is_stopped, "partitions",
        partitions_of(&record->writes[at]), "overwritten", overwritten, "views", views, "combining",
        combining_of(graph), "condition", record->writes[at].condition, "unfed",
        json_loads(record->writes[at].unfed, 0, nullptr)));
}

void share_answer_add_replicas(json_t *answer, const struct chxa_record *record,
                               const struct view_graph *graph, const char *write_id,
                               const uint64_t *born)
{
    json_t *replicas = mem_made(json_object());
    for (size_t at = end_of_write(record, write_id);
         at && strcmp(record->writes[at - 1].write_id, write_id) == 0; at--) {
        const struct chxa_write *entry = &record->writes[at - 1];
        for (size_t i = 0; i < graph->n_tables; i++)
            if (is_target(&graph->tables[i], entry))
                replicas_add(replicas, &graph->tables[i], entry->n_parts > 0,
                             entry->overwrite || entry->condition, born ? born[i] : 0);
    }
    json_object_set_new(answer, "replicas", replicas);
}

void share_answer_add_key(json_t *answer, const struct view_graph *graph,
                          const struct partition_key *keys)
{
    const struct partition_key *key = &keys[view_keys_first(keys)];
    char *cut = view_keys_cut(graph, keys);
    json_object_set_new(
        answer, "key",
        json_pack("{s:s,s:s,s:s}", "text", key->text, "zone", key->zone, "cut", cut));
    free(cut);
}
