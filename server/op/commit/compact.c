/* SPDX-License-Identifier: Apache-2.0
 *
 * See compact.h.
 *
 * The carrier gets the parts in the order of the writes, and has the target's engine. So the result
 * is one that ClickHouse could have reached by itself after direct INSERTs.
 *
 * One line of the journal exchanges the parts, so it lists each row once at any time. The parts that
 * it does not list have their line "link", which explains them (staging/part_explain.h). The
 * old parts are deleted only after that line, and before anything was promised.
 *
 * After a crash     recovery finds Initialized, perhaps a carrier, which it drops, and
 *   before "note"   the parts of the writes. The next prepare merges them again.
 *   after "note"    the merged parts.
 * After a power cut, the transaction is rolled back like any that is not prepared.
 */
#include "op/commit/compact.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "op/txn/txn_writes.h"
#include "op/txn/uncombined.h"
#include "op/txn/waiters.h"
#include "op/txn/write_limits.h"
#include "op/write/preview/carrier.h"
#include "proto/member.h"
#include "record/record_overwrite.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "staging/part_files.h"

#include <stdlib.h>
#include <string.h>

#define TTL_VERSION    "20.1" /* it has SYSTEM STOP TTL MERGES */
#define SLOW_SECOND_MS 1010U  /* the clocks of two programs may drift apart */
#define UPTIME         "uptime"

struct compact {
    struct op op;
    const struct chxa_target *target;
    const struct ch_table *table;
    /* The parts to merge, in the order of the writes. They are shallow
     * copies until the record has the merged ones. */
    struct chxa_part *parts;
    size_t n_parts;
    json_t *rows;  /* {partition id: their rows} */
    char *carrier; /* its name; NULL: there is none yet */
    char **paths;  /* its folder on each of the target's roots */
    uint64_t
        uptime_s; /* the least that ClickHouse can have, unless it has restarted since "time" */
    uint64_t timed_ms; /* monotonic: when that step ended */
    json_t *results;   /* {name of a part in the carrier: its rows} */
    /* The results, staged. They are ours until the record has them. */
    struct chxa_part *merged;
    size_t n_merged;
    /* The entries that change, as they will be. Only `parts` and the merged_… texts are not shared. */
    struct chxa_write *entries;
    size_t n_entries;
    bool is_noted;
    struct error failure; /* if set: clean up, then report it */
    compact_cb *done;
    void *arg;
};

static op_step_run compact_look, compact_carry, compact_compare, compact_time, compact_hold,
    compact_count, compact_signs, compact_merge, compact_list, compact_link, compact_note,
    compact_clear, compact_drop;

static const struct op_step compact_steps[] = {
    /* check that the parts are staged */
    {"look", compact_look, STEP_READS, FOR_COMPACT},
    /* fill a carrier with them */
    {"carry", compact_carry, STEP_LEADS, FOR_COMPACT},
    /* check that the target was not altered meanwhile */
    {"compare", compact_compare, STEP_LEADS | STEP_CACHED, FOR_COMPACT},
    /* ask ClickHouse for its uptime */
    {"time", compact_time, STEP_READS, FOR_COMPACT},
    /* keep the carrier from applying its TTL */
    {"hold", compact_hold, STEP_SENDS, FOR_COMPACT},
    /* check that it has all rows */
    {"count", compact_count, STEP_READS, FOR_COMPACT},
    /* check the signs, if rows for a CollapsingMergeTree were staged uncombined */
    {"signs", compact_signs, STEP_LEADS | STEP_READS, FOR_COMPACT},
    /* OPTIMIZE TABLE … FINAL */
    {"merge", compact_merge, STEP_SENDS, FOR_COMPACT},
    /* find the merged parts, and compare their rows */
    {"list", compact_list, STEP_READS, FOR_COMPACT},
    /* stage them */
    {"link", compact_link, STEP_SENDS, FOR_COMPACT},
    /* exchange the parts in the journal, then in the record */
    {"note", compact_note, STEP_SENDS, FOR_COMPACT},
    /* remove the staged parts that the record does not have */
    {"clear", compact_clear, STEP_SENDS, FOR_COMPACT},
    /* drop the carrier */
    {"drop", compact_drop, STEP_SENDS, FOR_COMPACT},
};

OP_KIND(compact);

/* Returns how many parts a partition may keep. A branch does not know whether its root has `batch`, but
 * only then can its shares pass the limit. Parts that were promised or copied must stay as they are. */
static size_t parts_kept_max(const struct txn *txn)
{
    const struct chxa_record *record = &txn->record;
    if (record->compact)
        return 1;
    bool merges = (record->batch || record->parent) && !record->copy_of && !txn->noted;
    return merges ? txn->coord->config->parts_per_partition_max : SIZE_MAX;
}

/* Returns shallow copies of the parts to merge. */
static struct chxa_part *find_parts(const struct txn *txn, const struct chxa_target *target,
                                    size_t *ret_n)
{
    size_t n_all = 0;
    struct chxa_part *parts = record_parts(&txn->record, target, &n_all);
    json_t *counts = mem_made(json_object());
    for (size_t i = 0; i < n_all; i++)
        json_object_set_new(counts, parts[i].partition_id,
                            json_integer(member_number(counts, parts[i].partition_id) + 1));
    size_t most = uncombined_in(&txn->record, target) ? 0 : parts_kept_max(txn);
    *ret_n = 0;
    for (size_t i = 0; i < n_all; i++)
        if ((size_t)member_number(counts, parts[i].partition_id) > most)
            parts[(*ret_n)++] = parts[i];
    json_decref(counts);
    return parts;
}

bool compact_is_due(const struct txn *txn, const struct chxa_target *target)
{
    size_t n = 0;
    if (txn->n_parts > parts_kept_max(txn) || overwrite_in(&txn->record))
        free(find_parts(txn, target, &n));
    return n > 0;
}

void compact_start(struct txn *txn, const struct chxa_target *target, const struct ch_table *table,
                   compact_cb *done, void *arg)
{
    struct compact *compact = mem_alloc(sizeof *compact);
    compact->target = target;
    compact->table = table;
    compact->parts = find_parts(txn, target, &compact->n_parts);
    compact->rows = carrier_rows(compact->parts, compact->n_parts);
    compact->done = done;
    compact->arg = arg;
    op_start(&compact->op, &compact_kind, txn->coord, txn, NULL);
}

/* Keeps the first failure. Nothing that a client could see has changed, so its outcome is known. */
static void note_failure(struct compact *compact, int code, const char *why)
{
    if (code == CHXA_E_CLICKHOUSE_UNKNOWN)
        code = CHXA_E_CLICKHOUSE_UNAVAILABLE;
    else if (code == CHXA_E_BLOCKED)
        code = CHXA_E_TARGET_UNSUPPORTED;
    if (compact->failure.code == 0)
        error_set(&compact->failure, code, "cannot compact the rows for %s.%s: %s",
                  compact->target->database, compact->target->table, why);
}

static void fail(struct compact *compact, int code, const char *why)
{
    note_failure(compact, code, why);
    op_goto(&compact->op, compact->n_merged ? compact_clear : compact_drop);
}

static void next_or_fail(void *arg, int code, struct error *error)
{
    struct compact *compact = arg;
    if (code)
        fail(compact, code, error_message(error));
    else
        op_next(&compact->op);
}

static void worked(struct op *op)
{
    next_or_fail(op, op->work_code, &op->work_error);
}

static void answered(void *arg, const struct ch_answer *answer)
{
    bool passes = answer->code && ch_is_overloaded(answer->ch_code, error_message(answer->error));
    next_or_fail(arg, passes ? CHXA_E_CLICKHOUSE_UNAVAILABLE : answer->code, answer->error);
}

/* ---- look, carry, compare ---- */

static void look_work(struct op *op)
{
    struct compact *compact = (struct compact *)op;
    const struct chxa_target *target = compact->target;
    char **paths = table_paths_by_root(compact->table, target);
    struct part_place *places = mem_array(compact->n_parts, sizeof *places);
    op->work_code = part_places_read(op->xid, compact->parts, compact->n_parts, paths,
                                     target->roots, target->n_roots, places, &op->work_error);
    for (size_t i = 0; i < compact->n_parts; i++) {
        if (op->work_code == 0 && (!places[i].staged || places[i].copy))
            op->work_code =
                error_set(&op->work_error, CHXA_E_PARTS_LOST,
                          "the staged part %llu is %s: roll back and write the rows again",
                          (unsigned long long)compact->parts[i].number,
                          places[i].copy ? "a copy from before the prepare" : "missing on disk");
        part_place_clear(&places[i]);
    }
    free(places);
    mem_free_texts(paths, target->n_roots);
}

static void compact_look(struct op *op)
{
    op_blocking(op, look_work, worked);
}

static void compact_carry(struct op *op)
{
    struct compact *compact = (struct compact *)op;
    struct coord *coord = op->coord;
    if (coord->pool == NULL) {
        fail(compact, CHXA_E_CANCELLED, "the node is stopping");
        return;
    }
    compact->carrier = scratch_pool_name(coord->pool);
    compact->paths = mem_array(compact->target->n_roots, sizeof *compact->paths);
    struct ch_table like = *compact->table;
    like.hot_disk = carrier_disk(compact->table, compact->target, compact->parts);
    like.engine_full = table_engine_with_settings(like.engine_full, coord->caps.merge_settings, "");
    struct buf create = {0};
    ch_table_scratch_ddl(&like, coord->config->database, compact->carrier, &create);
    const struct carrier_plan plan = {
        .name = compact->carrier,
        .create = buf_str(&create),
        .target = compact->target,
        .parts = compact->parts,
        .n_parts = compact->n_parts,
        .ret_paths = compact->paths,
    };
    carrier_make(op, &plan, next_or_fail, compact);
    buf_clear(&create);
    free(like.engine_full);
}

static void compared(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct compact *compact = arg;
    if (code == CHXA_E_TARGET_NOT_FOUND ||
        (code == 0 && strcmp(table->shape, compact->table->shape) != 0))
        fail(compact, CHXA_E_BUSY, "the table was altered meanwhile: try again");
    else
        next_or_fail(compact, code, error);
}

/* Checks that the target was not altered meanwhile. The carrier has the columns that the target had
 * at its CREATE, and the record must name those. */
static void compact_compare(struct op *op)
{
    const struct chxa_target *target = ((struct compact *)op)->target;
    table_cache_load(op->coord->tables, &op->coord->caps, TABLE_KNOWN, target->database,
                     target->table, NULL, compared, op);
}

/* ---- time, hold, count, signs, merge ---- */

static void timed(void *arg, const struct ch_answer *answer)
{
    struct compact *compact = arg;
    compact->uptime_s = answer->code ? 0 : ch_number(answer->rows, 0, 0);
    compact->timed_ms = clock_monotonic_ms();
    answered(compact, answer);
}

/* Asks ClickHouse for its uptime, so that "list" can notice a restart, which undoes "hold". */
static void compact_time(struct op *op)
{
    ch_select_tables(op->coord->client, CH_ROW("n"), timed, op, "SELECT uptime()");
}

/* Stops the carrier's TTL merges, because an expired row may still have to replace or cancel one in
 * the target. A carrier without the TTL would not do: its parts would never expire. */
static void compact_hold(struct op *op)
{
    struct compact *compact = (struct compact *)op;
    const struct coord *coord = op->coord;
    if (ch_version_compare(coord->caps.version, TTL_VERSION) < 0) {
        op_next(op);
        return;
    }
    ch_run(coord->client, NULL, answered, compact, "SYSTEM STOP TTL MERGES %t",
           coord->config->database, compact->carrier);
    op_sent(op);
}

static void counted(void *arg, const struct ch_answer *answer)
{
    struct compact *compact = arg;
    if (answer->code == 0 && !carrier_has_rows(answer, compact->rows))
        fail(compact, CHXA_E_CLICKHOUSE_REJECTED, "the temporary table lacks some of them");
    else
        answered(compact, answer);
}

static void compact_count(struct op *op)
{
    carrier_count(op->coord, ((struct compact *)op)->carrier, counted, op);
}

static void signs_known(void *arg, const struct ch_answer *answer)
{
    if (answer->code == 0 && ch_number(answer->rows, 0, 0))
        fail(arg, CHXA_E_CLICKHOUSE_REJECTED,
             "the sign of a CollapsingMergeTree must be 1 or -1, and some rows have another. Roll "
             "back, and write them again with a value for that column");
    else
        answered(arg, answer);
}

/* Checks that the uncombined rows for a CollapsingMergeTree have the sign 1 or -1. ClickHouse
 * refuses a wrong sign only while it combines the rows of an INSERT. A merge keeps such a row, and
 * FINAL hides it. */
static void compact_signs(struct op *op)
{
    const struct compact *compact = (struct compact *)op;
    char *engine = NULL;
    char *sign = NULL;
    if (table_engine_split(compact->table->engine_full, &engine, &sign) &&
        strcmp(engine, "CollapsingMergeTree") == 0 &&
        uncombined_in(&op->txn->record, compact->target))
        ch_select_tables(op->coord->client, CH_ROW("n"), signs_known, op,
                         "SELECT count() FROM %t WHERE %s NOT IN (1, -1)",
                         op->coord->config->database, compact->carrier, sign);
    else
        op_next(op);
    free(engine);
    free(sign);
}

static void merged(void *arg, const struct ch_answer *answer)
{
    struct compact *compact = arg;
    compact->op.txn->merge = NULL;
    txn_note(compact->op.txn, NULL);
    if (answer->code && strstr(error_message(answer->error), "different projection sets"))
        fail(
            compact, CHXA_E_SCHEMA_CHANGED,
            "a projection was added between the writes, and ClickHouse merges only parts that have "
            "the same ones: roll back and write the rows again");
    else
        answered(compact, answer);
}

/* Sends OPTIMIZE TABLE … FINAL for the carrier, without a time limit. A rollback cancels the
 * request, and "drop" then ends the merge. */
static void compact_merge(struct op *op)
{
    static const struct ch_param params[] = {{"optimize_throw_if_noop", "1"}};
    struct compact *compact = (struct compact *)op;
    struct buf sql = {0};
    sql_put(&sql, "OPTIMIZE TABLE %t FINAL", op->coord->config->database, compact->carrier);
    const struct ch_statement statement = {
        .sql = buf_str(&sql), .params = params, .n_params = 1, .timeout_ms = CH_NO_TIMEOUT};
    op->txn->merge = ch_query(op->coord->client, &statement, merged, compact);
    op_sent(op);
    buf_clear(&sql);
    txn_note(op->txn, "merging %zu parts for %s.%s", compact->n_parts, compact->target->database,
             compact->target->table);
    txn_pump(op->txn); /* a rollback may be waiting */
}

/* ---- list, link ---- */

/* Returns what is wrong with the merged parts, or NULL. All engines but one may combine rows, and
 * leave none. */
static const char *check_results(const struct compact *compact)
{
    bool keeps_each_row = strcmp(compact->table->engine, "MergeTree") == 0;
    json_t *left = mem_made(json_copy(compact->rows));
    const char *wrong = NULL;
    const char *name = NULL;
    const json_t *value = NULL;
    json_object_foreach (compact->results, name, value) {
        size_t len = strcspn(name, "_");
        json_int_t rows = json_integer_value(value);
        json_int_t before = json_integer_value(json_object_getn(left, name, len));
        if (json_object_deln(left, name, len) != 0)
            wrong = "ClickHouse has left several parts in a partition";
        else if (wrong == NULL && (rows > before || (keeps_each_row && rows < before)))
            wrong = "the merge has changed their number";
    }
    if (wrong == NULL && keeps_each_row && json_object_size(left))
        wrong = "the merge has lost a partition";
    json_decref(left);
    return wrong;
}

static void listed(void *arg, const struct ch_answer *answer)
{
    struct compact *compact = arg;
    if (answer->code) {
        answered(compact, answer);
        return;
    }
    compact->results = ch_numbers_by_name(answer->rows);
    uint64_t uptime_s = (uint64_t)member_number(compact->results, UPTIME);
    const char *wrong = NULL;
    if (json_object_del(compact->results, UPTIME) != 0)
        fail(compact, CHXA_E_CLICKHOUSE_REJECTED, "the list of merged parts cannot be read");
    else if (uptime_s < compact->uptime_s)
        fail(compact, CHXA_E_CLICKHOUSE_UNAVAILABLE, "ClickHouse has restarted: try again");
    else if ((wrong = check_results(compact)) != NULL)
        fail(compact, CHXA_E_CLICKHOUSE_REJECTED, wrong);
    else
        op_next(&compact->op);
}

static void compact_list(struct op *op)
{
    struct compact *compact = (struct compact *)op;
    compact->uptime_s += (clock_monotonic_ms() - compact->timed_ms) / SLOW_SECOND_MS;
    /* The uptime comes last, so it also shows that the list is whole. */
    ch_select_tables(op->coord->client, CH_ROWS("tn"), listed, compact,
                     "SELECT name, rows FROM (SELECT name, rows FROM system.parts"
                     " WHERE active AND rows > 0 AND database = %q AND table = %q"
                     " UNION ALL SELECT %q, toUInt64(uptime())) ORDER BY name = %q",
                     op->coord->config->database, compact->carrier, UPTIME, UPTIME);
}

static int link_result(struct compact *compact, const struct part_entry *found, uint64_t rows,
                       struct error *error)
{
    struct op *op = &compact->op;
    struct chxa_part *part = &compact->merged[compact->n_merged];
    uint64_t number = coord_number(op->coord);
    char *mark = txn_part_mark(op, compact->table, number);
    int code = part_link(compact->paths[found->disk], found->name, false,
                         compact->target->roots[found->disk], found->disk, op->xid, number, mark,
                         compact->table->metadata_version, part, error);
    free(mark);
    compact->n_merged += part->name != NULL;
    /* A part that has moved may have lost files while they were being linked. */
    if (code == 0 && (part->rows != rows || !part_stands(found, compact->paths)))
        return error_set(error, CHXA_E_IO_FAILED, "the merged part %s has changed: try again",
                         found->name);
    return code;
}

static void link_work(struct op *op)
{
    struct compact *compact = (struct compact *)op;
    struct part_list folders = {0};
    op->work_code = part_list_read(&(struct part_entry){0}, compact->paths,
                                   compact->target->n_roots, false, &folders, &op->work_error);
    compact->merged = mem_array(folders.n_entries, sizeof *compact->merged);
    for (size_t i = 0; op->work_code == 0 && i < folders.n_entries; i++) {
        uint64_t rows = (uint64_t)member_number(compact->results, folders.entries[i].name);
        if (rows)
            op->work_code = link_result(compact, &folders.entries[i], rows, &op->work_error);
    }
    if (op->work_code == 0 && compact->n_merged != json_object_size(compact->results))
        op->work_code = error_set(&op->work_error, CHXA_E_IO_FAILED,
                                  "a merged part is not in the temporary table's folders");
    part_list_clear(&folders);
}

static void compact_link(struct op *op)
{
    op_blocking(op, link_work, worked);
    op_sent(op);
}

/* ---- note ---- */

/* Adds the entry, as it will be after the merge, to compact->entries if it changes. last:
 * {partition id: the number of its last part}. places: {partition id: index into `merged`}. */
static void plan_entry(struct compact *compact, const struct chxa_write *entry, const json_t *last,
                       const json_t *places)
{
    struct chxa_write next = *entry;
    json_t *ids = mem_made(json_object());
    next.parts = mem_array(entry->n_parts, sizeof *next.parts);
    next.n_parts = 0;
    for (size_t i = 0; i < entry->n_parts; i++) {
        const char *id = entry->parts[i].partition_id;
        if (json_object_get(last, id) == NULL) {
            next.parts[next.n_parts++] = entry->parts[i];
            continue;
        }
        json_object_set_new(ids, id, json_true());
        if ((uint64_t)member_number(last, id) == entry->parts[i].number &&
            json_object_get(places, id))
            next.parts[next.n_parts++] = compact->merged[member_number(places, id)];
    }
    if (json_object_size(ids)) {
        overwrite_ids_add(ids, entry->merged ? entry->merged : "");
        next.merged = overwrite_ids_text(ids);
        next.merged_schema =
            mem_strdup(compact->n_entries ? entry->merged_schema : compact->table->schema);
        compact->entries = mem_grow(compact->entries, compact->n_entries, sizeof next);
        compact->entries[compact->n_entries++] = next;
    } else {
        free(next.parts);
    }
    json_decref(ids);
}

static void plan_entries(struct compact *compact)
{
    const struct chxa_record *record = &compact->op.txn->record;
    json_t *last = mem_made(json_object());
    json_t *places = mem_made(json_object());
    for (size_t i = 0; i < compact->n_parts; i++)
        json_object_set_new(last, compact->parts[i].partition_id,
                            json_integer((json_int_t)compact->parts[i].number));
    for (size_t i = 0; i < compact->n_merged; i++)
        json_object_set_new(places, compact->merged[i].partition_id, json_integer((json_int_t)i));
    for (size_t i = 0; i < record->n_writes; i++)
        if (target_equal(&record->writes[i].target, compact->target))
            plan_entry(compact, &record->writes[i], last, places);
    json_decref(last);
    json_decref(places);
}

static void note_work(struct op *op)
{
    struct compact *compact = (struct compact *)op;
    plan_entries(compact);
    op->work_code = staged_writes_add(op->txn->home, op->xid, compact->entries, compact->n_entries,
                                      &op->work_error);
}

/* Swaps the new entries into the record if the journal has them. compact->entries then has the old
 * ones, which are freed with it. */
static void noted(struct op *op)
{
    struct compact *compact = (struct compact *)op;
    struct txn *txn = op->txn;
    compact->is_noted = op->work_code == 0;
    for (size_t i = 0, at = 0; compact->is_noted && at < compact->n_entries; i++) {
        struct chxa_write old = txn->record.writes[i];
        if (old.seq != compact->entries[at].seq)
            continue;
        txn->record.writes[i] = compact->entries[at];
        compact->entries[at++] = old;
    }
    if (compact->is_noted)
        txn->n_parts -= compact->n_parts - compact->n_merged;
    worked(op);
}

static void compact_note(struct op *op)
{
    op_blocking(op, note_work, noted);
    op_sent(op);
}

/* ---- clear, drop ---- */

/* Returns the parts that are ours, because the record does not have them. */
static struct chxa_part *spent_parts(const struct compact *compact, size_t *ret_n)
{
    *ret_n = compact->is_noted ? compact->n_parts : compact->n_merged;
    return compact->is_noted ? compact->parts : compact->merged;
}

static void clear_work(struct op *op)
{
    const struct compact *compact = (const struct compact *)op;
    size_t n = 0;
    const struct chxa_part *parts = spent_parts(compact, &n);
    op->work_code = txn_remove_parts(op->txn, compact->target, parts, n, &op->work_error);
}

static void cleared(struct op *op)
{
    if (op->work_code)
        note_failure((struct compact *)op, op->work_code, error_message(&op->work_error));
    op_next(op);
}

static void compact_clear(struct op *op)
{
    op_blocking(op, clear_work, cleared);
    op_sent(op);
}

static void dropped(void *arg, const struct ch_answer *answer)
{
    struct compact *compact = arg;
    if (answer->code && answer->code != CHXA_E_CANCELLED)
        log_warn("cannot drop the temporary table of a compaction", "name=%s error=\"%s\"",
                 compact->carrier, error_message(answer->error));
    op_next(&compact->op);
}

static void compact_drop(struct op *op)
{
    struct compact *compact = (struct compact *)op;
    if (compact->carrier == NULL) {
        op_next(op);
        return;
    }
    carrier_drop(op->coord, compact->carrier, dropped, compact);
    op_sent(op);
}

static void compact_finished(struct op *op, int code)
{
    struct compact *compact = (struct compact *)op;
    struct error *error = code ? &op->error : &compact->failure;
    mem_free_texts(compact->paths, compact->target->n_roots);
    compact->done(compact->arg, error->code, error);
}

static void compact_release(struct op *op)
{
    struct compact *compact = (struct compact *)op;
    size_t n = 0;
    struct chxa_part *spent = spent_parts(compact, &n);
    for (size_t i = 0; i < n; i++)
        chxa_part_clear(&spent[i]);
    for (size_t i = 0; i < compact->n_entries; i++) {
        free(compact->entries[i].parts);
        free(compact->entries[i].merged);
        free(compact->entries[i].merged_schema);
    }
    free(compact->entries);
    free(compact->parts);
    free(compact->merged);
    free(compact->carrier);
    json_decref(compact->rows);
    json_decref(compact->results);
    error_clear(&compact->failure);
    free(compact);
}
