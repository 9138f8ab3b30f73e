/* SPDX-License-Identifier: Apache-2.0
 *
 * Stages a write: its journal, the scratch tables that it borrows, and the parts that they get.
 *
 * It deletes only the parts of its own write, when that has failed before it was answered.
 */
#include "op/write/write_private.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/shards/branch.h"
#include "op/txn/roots.h"
#include "op/txn/txn_claims.h"
#include "op/txn/txn_writes.h"
#include "op/txn/write_limits.h"
#include "op/write/delete/late_delete.h"
#include "op/write/delete/sight.h"
#include "op/write/delete/write_delete.h"
#include "op/write/job/write_claims.h"
#include "op/write/write_replay.h"
#include "op/write/write_state.h"
#include "sql/sql.h"
#include "staging/delete/staging_delete.h"
#include "staging/delete/staging_reads.h"
#include "tables/insert_quorum.h"
#include "tables/schema/table_schema.h"
#include "tables/table_replace.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* ---- journal, announce ---- */

#define ANNOUNCE_POLL_MS 2u

static void journal_work(struct op *op)
{
    const struct txn *txn = op->txn;
    op->work_code =
        staged_writes_begin(txn->home, op->xid, txn->record.created_ms, &op->work_error);
}

static void journal_made(struct op *op)
{
    if (op->work_code)
        op->txn->announcing = false;
    op_worked(op);
}

static op_step_run *after_announce(const struct coord_write *write)
{
    if (write->parts)
        return write_parts_unpack;
    return write->forward ? root_announce : write_scope;
}

[[nodiscard]] static bool disk_locking_ends_step(struct coord_write *write)
{
    for (size_t i = 0; i < write->graph->n_tables; i++)
        if (roots_locking_ends_step(&write->op, &write->graph->tables[i]))
            return true;
    return false;
}

/* Returns the root of the disk for the journal: the table's first, or the node's first if the table
 * has none or defines its own. ClickHouse lists such a disk only once the table is loaded, so a
 * start might not find the journal there. */
static const char *home_for(const struct coord *coord, const struct ch_table *table)
{
    bool is_listed = table->n_disks && strstr(table->engine_plain, "disk = disk(") == NULL;
    return is_listed ? table->disks[0].root : coord->roots[0];
}

void write_journal(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct txn *txn = op->txn;
    if (write_gave_up(write) || disk_locking_ends_step(write))
        return;
    if (write->only_plans) {
        op_fail(op, CHXA_E_CANCELLED, "the write was only to be planned");
    } else if (txn->record.batch && write->reads && write_check_reads(write)) {
        op_end(op, op->error.code);
    } else if (txn->record.has_writes) {
        op_goto(op, after_announce(write));
    } else if (txn->announcing) {
        op_retry(op, NULL, ANNOUNCE_POLL_MS);
    } else {
        txn->announcing = true;
        if (txn->home == NULL)
            txn->home = mem_strdup(home_for(op->coord, &write->graph->tables[0]));
        op_blocking(op, journal_work, journal_made);
        op_sent(op);
    }
}

/* Goes on if the store has noted the first write, and otherwise fails. Nothing is staged yet, so
 * even an unknown outcome is a plain failure for the client. */
static void announced(struct op *op, int code)
{
    op->txn->announcing = false;
    if (code == 0)
        op_goto(op, after_announce((struct coord_write *)op));
    else if (code == CHXA_E_STORE_UNKNOWN || code == CHXA_E_STORE_CONFLICT)
        op_fail(op, CHXA_E_STORE_UNAVAILABLE,
                "the store has not confirmed the transaction's first write: try again");
    else
        op_end(op, code);
}

static void amend_has_writes(struct op *op, struct chxa_record *record)
{
    record->has_writes = true;
    if (((struct coord_write *)op)->forward)
        root_amend_token(op, record);
}

void write_announce(struct op *op)
{
    txn_store_amended(op, CHXA_INITIALIZED, chxa_record_reason(&op->txn->record), false,
                      amend_has_writes, announced);
}

/* ---- turn, scratch ---- */

void write_turn(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (!write_gave_up(write) &&
        !slot_wait_ends_step(&write->slot, op, SLOT_OUTBOX, write->share.hop))
        op_next(op);
}

static void scratch_check_work(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    for (size_t i = 0; i < n_filled(write) && op->work_code == 0; i++)
        if (!scratch_is_untouched(op->coord->pool, &write->scratch[i]))
            op->work_code = scratch_tampered(&write->scratch[i], "changed", &op->work_error);
}

/* Goes on if the scratch tables are untouched, and otherwise retries with others, because nothing
 * was sent yet. A RESTORE may have spoiled the whole pool. */
static void scratch_checked(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (op->work_code) {
        scratch_retire(op->coord->pool, write->scratch, NULL);
        write->scratch = NULL;
    }
    if (op->work_code && op->tries <= op->coord->config->scratch_tables_max)
        op_retry(op, NULL, 0);
    else if (op->work_code || write_has_previews(write))
        op_worked(op);
    else
        op_goto(op, write_insert);
}

static void scratch_lent(void *arg, int code, struct error *error, struct scratch *scratch)
{
    struct coord_write *write = arg;
    if (code) {
        if (!write_preview_failure_ends_step(write, code, error))
            op_next_or_end(&write->op, code, error);
        return;
    }
    write->scratch = scratch;
    op_blocking(&write->op, scratch_check_work, scratch_checked);
}

void write_scratch(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_gave_up(write))
        return;
    struct view_graph *graph = write_graph_to_mirror(write);
    if (graph)
        scratch_acquire(op->coord->pool, graph, write->repeat.use, scratch_lent, write);
}

/* ---- link ---- */

static void unlink_entry(const struct coord_write *write, const struct chxa_write *entry)
{
    struct error ignored = {0};
    for (size_t i = 0; i < entry->n_parts; i++)
        if (entry->parts[i].name)
            staged_remove_part(write->op.xid, entry->target.roots[entry->parts[i].disk],
                               entry->parts[i].number, &ignored);
    error_clear(&ignored);
}

static void unlink_parts(struct coord_write *write)
{
    for (size_t i = 0; i < n_filled(write); i++)
        unlink_entry(write, i ? &write->views[i - 1] : &write->write);
}

static void forget_parts(struct chxa_write *entry)
{
    while (entry->n_parts)
        chxa_part_clear(&entry->parts[--entry->n_parts]);
    entry->rows = entry->bytes = 0;
}

/* Takes the rows of the unchanged views out of a replay. Their staged ones count. */
static void unlink_unchanged(struct coord_write *write)
{
    for (size_t i = 1; i < n_filled(write); i++) {
        struct chxa_write *entry = &write->views[i - 1];
        char *table = mem_printf("%s.%s", entry->target.database, entry->target.table);
        if (json_object_get(write->share.replayed, table) == nullptr) {
            unlink_entry(write, entry);
            forget_parts(entry);
        }
        free(table);
    }
}

static int link_parts(struct coord_write *write, const struct filled *filled,
                      const struct part_list *fresh, struct error *error)
{
    const struct coord *coord = write->op.coord;
    const struct scratch *scratch = filled->scratch;
    struct chxa_write *entry = filled->entry;
    if (write_limits_of_insert(coord->config, fresh, scratch->old_syntax, error))
        return error->code;
    entry->parts = mem_array(fresh->n_entries, sizeof *entry->parts);
    for (size_t i = 0; i < fresh->n_entries; i++) {
        const struct part_entry *found = &fresh->entries[i];
        struct chxa_part *part = &entry->parts[entry->n_parts];
        uint64_t number = coord_number(write->op.coord);
        char *mark = txn_part_mark(&write->op, filled->table, number);
        int code = part_link(scratch->paths[found->disk], found->name, scratch->old_syntax,
                             entry->target.roots[found->disk], found->disk, write->op.xid, number,
                             mark, scratch->metadata_version, part, error);
        free(mark);
        if (code)
            return code;
        if (part->name == NULL)
            continue;
        entry->n_parts++;
        entry->rows += part->rows;
        entry->bytes += part->bytes;
        if (entry == &write->write && write_claims_note(write, found, part, error))
            return error->code;
    }
    return 0;
}

/* Links the new parts of one table. */
static int link_table(struct coord_write *write, const struct filled *filled, struct error *error)
{
    struct scratch *scratch = filled->scratch;
    struct part_list fresh = {0};
    int code = scratch_list(scratch, &fresh, error);
    for (size_t i = 0; scratch->is_substitute && i < fresh.n_entries && code == 0; i++)
        code = write_claims_note(write, &fresh.entries[i], nullptr, error);
    if (code == 0 && !scratch->is_substitute)
        code = link_parts(write, filled, &fresh, error);
    scratch->n_staged += filled->entry->n_parts;
    scratch->staged_bytes += filled->entry->bytes;
    /* A part that has moved may have lost files while they were being linked. */
    for (size_t i = 0; i < fresh.n_entries && code == 0; i++)
        if (!part_stands(&fresh.entries[i], scratch->paths))
            code = scratch_tampered(scratch, "moved or removed parts of", error);
    part_list_clear(&fresh);
    return code;
}

static int check_rows(struct coord_write *write, struct error *error)
{
    uint64_t *rows = mem_array(n_filled(write), sizeof *rows);
    for (size_t i = 0; i < n_filled(write); i++)
        rows[i] = filled_at(write, i).entry->rows;
    int code = write_funnel_count(write, rows, error);
    bool fit = write_count_rows(write->graph, rows, write->rows_written, &write->rows_read);
    free(rows);
    if (code)
        return code;
    if (!fit && write->scratch->keeps_ids && write->op.coord->caps.hashes_parts &&
        !write->repeat.token)
        return error_set(
            error, CHXA_E_REPEATED,
            "a block of this INSERT looks like a repeat of another one, and ClickHouse "
            "would drop it. Nothing was inserted. " REPEAT_ADVICE);
    if (!fit)
        return scratch_tampered(write->scratch, "changed", error);
    uint64_t sent = write->rows_sent;
    const struct write_count *read = &write->rows_read;
    if (sent == WRITE_COUNT_UNKNOWN || (sent >= read->least && sent <= read->most))
        return 0;
    return error_set(
        error, CHXA_E_CLICKHOUSE_REJECTED,
        "the statement gave %llu rows, but %llu were staged: look for a full disk, and "
        "for limits in the profile of chxad's account",
        (unsigned long long)sent,
        (unsigned long long)(sent < read->least ? read->least : read->most));
}

/* Stages the new parts of each table, or lists them for an outbox, and checks their rows. It runs
 * on a worker thread, and touches only this write and its own scratch tables' directories. */
static void link_work(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    for (size_t i = 0; i < n_filled(write) && op->work_code == 0; i++) {
        struct filled filled = filled_at(write, i);
        const char *view = i ? filled.entry->view : write->share.view;
        op->work_code = filled.table->route ? forward_list(write->forward, i, filled.scratch, view,
                                                           &filled.entry->rows, &op->work_error)
                                            : link_table(write, &filled, &op->work_error);
    }
    if (op->work_code == 0)
        op->work_code = check_rows(write, &op->work_error);
    if (op->work_code)
        unlink_parts(write);
    else if (write->share.replayed)
        unlink_unchanged(write);
}

void write_go_to_record(struct coord_write *write)
{
    write->write.is_delete = write_is_delete(write);
    if (write_may_be_late(write))
        op_goto(&write->op, write_late);
    else if (write_lacks_sight(write))
        op_goto(&write->op, write_sight);
    else
        op_goto(&write->op, write->repeat.scope != DEDUP_NOWHERE ? write_repeat : write_record);
}

static void go_past_empty(void *arg)
{
    struct coord_write *write = arg;
    if (write->forward)
        op_goto(&write->op, write_forward);
    else
        write_go_to_record(write);
}

static void write_linked(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    write->retire = op->work_code != 0; /* possibly tampered with */
    op->coord->writes->distrusts_funnels |= write->funnel.state == FUNNEL_MISCOUNTED;
    if (op->work_code || write->scratch->ids)
        op_worked(op);
    else
        go_past_empty(write);
}

void write_link(struct op *op)
{
    if (write_reloads_rules((struct coord_write *)op))
        return;
    op_blocking(op, link_work, write_linked);
    op_sent(op);
}

/* ---- empty, forward, record ---- */

/* The rows are staged, so the write goes on even if this fails. The pool then retires the table. */
void write_empty(struct op *op)
{
    scratch_empty(op->coord->pool, ((struct coord_write *)op)->scratch, go_past_empty, op);
    op_sent(op);
}

static void unlink_work(struct op *op)
{
    unlink_parts((struct coord_write *)op);
}

static void unlinked(struct op *op)
{
    if (!write_gave_up((struct coord_write *)op))
        op_end(op, op->error.code);
}

void write_unstage(struct coord_write *write)
{
    op_blocking(&write->op, unlink_work, unlinked);
}

static void rows_dropped(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    for (size_t i = 0; i < n_filled(write); i++)
        forget_parts(filled_at(write, i).entry);
    mem_replace(&write->write.repeats, CHXA_REPEATS_DIRECT);
    op_goto(op, write_record);
}

void write_drop_rows(struct coord_write *write)
{
    op_blocking(&write->op, unlink_work, rows_dropped);
}

static void forwarded(void *arg, struct error *error, bool spoiled, const json_t *shares)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    write->retire = spoiled;
    char *text = mem_made(json_dumps(shares, JSON_COMPACT));
    int code = error->code;
    if (code)
        error_move(&op->error, error);
    else if (!chxa_write_set_shares(&write->write, text))
        code = error_set(&op->error, CHXA_E_MEMBER_UNAVAILABLE,
                         "a shard's node has listed its rows in a form that this chxad cannot "
                         "read: upgrade this node");
    free(text);
    if (code || write_check_unseen_on_shards(write))
        write_unstage(write);
    else
        write_go_to_record(write);
}

void write_forward(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    if (write_is_delete(write))
        forward_only_remove(write->forward);
    if (write->abort.code)
        write_unstage(write);
    else if (forward_start(write->forward, forwarded, write))
        op_sent(op);
    else
        write_go_to_record(write);
}

/* Writes the entries, with their overwrites or DELETE, into the journal. Worker thread. txn->home
 * does not change while there are writes. */
static void record_work(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct chxa_write *entries = mem_array(n_filled(write), sizeof *entries); /* shallow */
    size_t n = 0;
    for (size_t i = 0; i < n_filled(write); i++) {
        const struct chxa_write *entry = filled_at(write, i).entry;
        if (i == 0 || changes_table(entry))
            entries[n++] = *entry;
    }
    op->work_code = write_begin_overwrites(write, &op->work_error);
    if (op->work_code == 0 && write->condition && write->write.target.n_roots)
        op->work_code = staged_delete_begin(op->xid, &write->write, write->condition,
                                            op->coord->config->fsync, &op->work_error);
    if (op->work_code == 0 && write->sight)
        op->work_code = staged_reads_add(write->write.target.roots[0], op->xid, NOTES_OF_REMOVAL,
                                         coord_number(op->coord), write->sight,
                                         op->coord->config->fsync, &op->work_error);
    if (op->work_code == 0)
        op->work_code = staged_writes_add(op->txn->home, op->xid, entries, n, &op->work_error);
    free(entries);
}

static void write_recorded(struct op *op)
{
    if (op->work_code == 0) {
        op_next(op);
    } else {
        if (op->work_code == CHXA_E_ROLLBACK_ONLY && op->txn->lost == NULL)
            op->txn->lost = mem_strdup(error_message(&op->work_error));
        error_move(&op->error, &op->work_error);
        write_unstage((struct coord_write *)op);
    }
}

/* True if an earlier write to the table recorded this schema (of_views: this view stamp). It can
 * differ after an ALTER. Entries from views and from clients count separately, because the first
 * of either kind may represent the table (txn_targets). */
static bool is_described(const struct txn *txn, const struct chxa_write *entry, bool of_views,
                         const char *text)
{
    for (size_t i = 0; i < txn->record.n_writes; i++) {
        const struct chxa_write *earlier = &txn->record.writes[i];
        const char *said = of_views ? earlier->target.views : earlier->target.schema;
        if (said && (earlier->view == NULL) == (entry->view == NULL) &&
            target_equal(&earlier->target, &entry->target) && strcmp(said, text) == 0)
            return true;
    }
    return false;
}

static void add_pending(struct write_pending *pending, struct coord_write *write)
{
    for (size_t i = 0; i < n_filled(write); i++) {
        pending->entries = mem_grow(pending->entries, pending->n, sizeof(struct chxa_write *));
        pending->entries[pending->n++] = filled_at(write, i).entry;
    }
}

static int check_limits(struct coord_write *write)
{
    struct txn *txn = write->op.txn;
    struct write_pending pending = {.n_own = n_filled(write),
                                    .answered = write->batches || write->share.batched,
                                    .is_share = write->share.hop > 0,
                                    .may_merge = txn->record.batch || write->share.may_merge,
                                    .graph = write->graph};
    struct coord_write *other;
    add_pending(&pending, write);
    TAILQ_FOREACH (other, &txn->write->writes, link)
        if (other->recording)
            add_pending(&pending, other);
    int code = write_limits_check(txn, write->target, &pending, &write->op.error);
    free(pending.entries);
    write->recording = code == 0;
    return code;
}

void write_record(struct op *op)
{
    struct coord_write *write = (struct coord_write *)op;
    struct txn *txn = op->txn;
    if (write_check_overwrites(write) || write_check_deletes(write) || check_limits(write)) {
        write_unstage(write);
        return;
    }
    /* The views' entries share the INSERT's write_id and hashes. */
    struct chxa_write *own = &write->write;
    hash_final(write->hash, own->body_hash);
    write->hash = NULL;
    own->view = mem_strdup(write->share.view);
    own->reads = write->head.reads;
    own->is_literal = write->head.format && !write->head.reads && own->view == NULL &&
                      strcasecmp(write->head.format, "Values") != 0;
    const char *views = write->graph->stamp;
    if (!write->skip_views && !is_described(txn, own, true, views))
        own->target.views = mem_strdup(views);
    own->replay = write_replay_describe(write);
    write_note_reload(write);
    for (size_t i = 0; i < n_filled(write); i++) {
        struct filled filled = filled_at(write, i);
        struct chxa_write *entry = filled.entry;
        char *schema = table_schema_add_replicas(filled.scratch->schema, write->share.n_replicas);
        table_schema_add_drop_limit(&schema, entry->overwrite ? write->drop_bytes_max : 0);
        table_schema_add_replica_id(&schema, i ? filled.table->replica_id : NULL);
        if (!is_described(txn, entry, false, schema))
            entry->target.schema = mem_strdup(schema);
        free(schema);
        mem_replace(&entry->write_id, write->write_id);
        entry->seq = ++txn->last_seq;
        entry->time_ms = clock_wall_ms();
        if (i < write->target->n_quorums) {
            entry->quorum = write->target->quorums[i].replicas;
            entry->awaits_active = write->target->quorums[i].awaits_active;
        }
        if (i) {
            memcpy(entry->query_hash, own->query_hash, sizeof entry->query_hash);
            memcpy(entry->body_hash, own->body_hash, sizeof entry->body_hash);
        }
    }
    op_blocking(op, record_work, write_recorded);
    op_sent(op);
}
