/* SPDX-License-Identifier: Apache-2.0
 *
 * See staged_batch.h.
 */
#include "op/dedup/staged_batch.h"

#include "base/mem.h"
#include "proto/member.h"
#include "record/record_branch.h"

#include <stdlib.h>
#include <string.h>

static const char *user_of(const struct chxa_record *record)
{
    return record->user ? record->user : "";
}

/* True if the write sends rows to shards, and is not an overwrite. */
static bool appends_to_shards(const struct chxa_write *write)
{
    return write->sent.n && write->sent.items[0].overwrites == NULL;
}

/* Returns the entry whose parts or shares identify the batch: the target's, or behind a Null table
 * a view's. Returns NULL if there is none, or if an earlier process has staged it. */
static const struct chxa_write *first_filled(const struct chxa_record *record)
{
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (chxa_is_share(record, write->write_id))
            continue;
        if (write->overwrite || write->condition)
            break;
        if (write->n_parts)
            return write->parts[0].content ? write : NULL;
        if (write->shares)
            return appends_to_shards(write) ? write : NULL;
    }
    return NULL;
}

/* Returns the first entry with rows for this node's own shard, or NULL. */
static const struct chxa_write *own_share(const struct chxa_record *record)
{
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].n_parts && chxa_is_share(record, record->writes[i].write_id))
            return &record->writes[i];
    return NULL;
}

/* True if no rows go on through a second Distributed table. */
static bool has_one_hop(const struct chxa_write *write)
{
    const struct chxa_share *shares = write->sent.items;
    bool has_one = true;
    for (size_t i = 0; has_one && i < write->sent.n; i++)
        has_one = shares[i].table && strcmp(shares[i].table, shares[0].table) == 0;
    return has_one;
}

/* Returns why equal hashes do not prove that ClickHouse would drop the batch, or NULL if they
 * do. */
static const char *doubt_about(const struct dedup_insert *insert, const struct chxa_write *filled)
{
    if (filled->n_parts == 0)
        return "the rows go through a Distributed table";
    return filled->view && insert->head->source == INSERT_SELECT
               ? "only views keep the rows of its SELECT"
               : NULL;
}

/* Starts the hash that names the batch's claim. */
static struct hash *hash_rows(const struct chxa_record *record, const struct chxa_write *filled,
                              const char *sent)
{
    struct hash *hash = hash_new();
    uint64_t sum = 0; /* the order of the parts does not matter */
    hash_text(hash, user_of(record));
    /* Add what was sent where the parts do not identify the batch: a view may make the same rows
     * of another batch, and the parts of other shards are not here. */
    if (filled->view || filled->n_parts == 0) {
        hash_text(hash, filled->target.database);
        hash_text(hash, filled->target.table);
        hash_text(hash, sent);
    }
    for (size_t i = 0; i < filled->n_parts; i++)
        sum += filled->parts[i].content;
    sum += filled->n_parts ? filled->rows : chxa_record_totals(record).rows;
    hash_update(hash, &sum, sizeof sum);
    return hash;
}

static json_t *list_view_tables(const struct chxa_record *record)
{
    json_t *tables = json_array();
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (write->view && write->n_parts)
            json_array_append_new(tables,
                                  json_pack("[s, s]", write->target.database, write->target.table));
    }
    return tables;
}

static json_t *list_views(const struct chxa_record *record)
{
    json_t *views = json_object();
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].view && record->writes[i].n_parts)
            json_object_set_new(views, record->writes[i].view, json_true());
    return views;
}

/* Returns a hash of all rows that views have made. It has 63 bits, to fit a JSON integer. */
static json_int_t hash_view_rows(const struct chxa_record *record)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < record->n_writes; i++)
        for (size_t j = 0; record->writes[i].view && j < record->writes[i].n_parts; j++)
            sum += record->writes[i].parts[j].content;
    return (json_int_t)(sum >> 1U);
}

bool staged_batch_describe(const struct dedup_insert *insert, struct hash *sent,
                           const struct chxa_record *record, struct staged_batch *ret_batch)
{
    const char *token = insert->setting(insert->arg, INSERT_TOKEN);
    const struct chxa_write *filled = first_filled(record);
    const struct chxa_write *stored = filled && filled->n_parts == 0 ? own_share(record) : filled;
    bool has_token = token && *token;
    if (record->state != CHXA_INITIALIZED || filled == NULL || (!has_token && sent == NULL)) {
        hash_free(sent);
        return false;
    }
    struct staged_batch batch = {
        .totals = chxa_record_totals(record),
        .selects = insert->head->source == INSERT_SELECT,
        .needed_scope = filled->view ? DEDUP_VIEWS_TOO : DEDUP_TABLE,
        .doubt = doubt_about(insert, filled),
        .parts = dedup_list_parts(record),
        .token = has_token ? mem_strdup(token) : NULL,
        .database = stored ? mem_strdup(stored->target.database) : NULL,
        .table = stored ? mem_strdup(stored->target.table) : NULL,
        .own_rows = stored ? stored->rows : 0,
        .is_by_view = stored && stored->view,
        .is_alone = record->n_writes == 1 && filled->n_parts && !filled->shares &&
                    filled->quorum <= 1 && record->quorum <= 1,
        .is_sharded = filled->n_parts == 0,
        .views = list_views(record),
        .view_tables = list_view_tables(record),
        .views_hash = hash_view_rows(record),
    };
    if (batch.is_sharded && stored && !stored->view && !filled->view && has_one_hop(filled))
        batch.distributed = (struct chxa_target){.database = mem_strdup(filled->target.database),
                                                 .table = mem_strdup(filled->target.table)};
    if (has_token) {
        hash_free(sent);
    } else {
        hash_text(sent, filled->query_hash);
        hash_final(sent, batch.sent);
        batch.rows = hash_rows(record, filled, batch.sent);
    }
    chxa_record_copy(record, &batch.record);
    *ret_batch = batch;
    return true;
}

void staged_batch_clear(struct staged_batch *batch)
{
    chxa_record_clear(&batch->record);
    json_decref(batch->parts);
    free(batch->token);
    hash_free(batch->rows);
    free(batch->database);
    free(batch->table);
    chxa_target_clear(&batch->distributed);
    json_decref(batch->views);
    json_decref(batch->view_tables);
}

char *staged_batch_claim_meta(const struct staged_batch *batch, json_t *note)
{
    json_t *meta =
        json_pack("{s:s, s:I, s:s, s:I, s:O, s:O, s:O*}", "xid", batch->record.xid, "created_ms",
                  (json_int_t)batch->record.created_ms, "sent", batch->sent, "viewed",
                  batch->views_hash, "fired", batch->views, "parts", batch->parts, "note", note);
    char *text = mem_made(json_dumps(meta, JSON_COMPACT));
    json_decref(meta);
    return text;
}

bool staged_batch_has_user_of(const struct staged_batch *batch, const struct chxa_record *record)
{
    return strcmp(user_of(record), user_of(&batch->record)) == 0;
}
