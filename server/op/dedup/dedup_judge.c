/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether the tables of a committed INSERT would still drop a repeat of it. See dedup.h.
 *
 * The tables are judged one by one, first by their block numbers, and if necessary by their parts
 * and rows. If two tables disagree, ClickHouse would store a part of the repeat: DEDUP_UNKNOWN.
 */
#include "op/dedup/dedup.h"

#include "base/mem.h"
#include "op/dedup/dedup_step.h"
#include "op/dedup/filled_tables.h"
#include "op/dedup/part_fate.h"
#include "op/dedup/rows_left.h"
#include "record/record_branch.h"
#include "sql/table_engine.h"
#include "tables/replica.h"

#include <stdlib.h>
#include <string.h>

struct judging {
    struct op op;
    struct filled_tables tables;
    enum dedup_scope scope;
    json_t *parts;
    const char *repeat, *write_id;
    enum dedup_likeness likeness;
    bool is_ours;               /* this node committed the INSERT, into this replica */
    bool has_window;            /* one of the tables so far deduplicates */
    enum dedup_verdict verdict; /* on all tables so far */
    /* About the current table */
    bool has_new_view;
    bool may_lag;                 /* this replica may not have fetched the rows yet */
    enum dedup_verdict by_blocks; /* the verdict if the rows prove to be there */
    json_t *emptied;              /* see list_emptied */
    struct fate_question question;
    dedup_verdict_cb *done;
    void *arg;
};

static op_step_run read_window, check_emptied, check_ids, find_fate, find_rows, check_view;

static const struct op_step dedup_judge_steps[] = {
    /* for each table: compare its window and block numbers with the note */
    {"window", read_window, STEP_READS, FOR_DEDUP},
    /* if the blocks are gone: tell a drop from a merge in which the rows cancelled out */
    {"emptied", check_emptied, STEP_READS, FOR_DEDUP},
    /* a replica that has the blocks: check that INSERTs into other partitions have not pushed them out */
    {"ids", check_ids, STEP_READS, FOR_DEDUP},
    /* if the blocks are there: find out what has become of the INSERT's own parts */
    {"fate", find_fate, STEP_READS, FOR_DEDUP},
    /* after a DELETE: look for the rows themselves */
    {"rows", find_rows, STEP_LEADS, FOR_DEDUP},
    /* if the first table would drop the repeat: check that each view's table has its rows too */
    {"view", check_view, STEP_READS, FOR_DEDUP},
};

OP_KIND(dedup_judge);

void dedup_judge(struct coord *coord, const struct dedup_question *question, dedup_verdict_cb *done,
                 void *arg)
{
    const struct chxa_record *record = question->record;
    struct judging *judging = mem_alloc(sizeof *judging);
    *judging = (struct judging){
        .op.xid = mem_strdup(record->xid),
        .tables.note = json_incref(question->note),
        .scope = question->scope,
        .parts = json_incref(question->parts),
        .repeat = question->repeat,
        .write_id = question->write_id,
        .likeness = question->likeness,
        .is_ours = strcmp(record->owner, coord->config->node) == 0,
        .verdict = record->total_rows ? DEDUP_UNKNOWN : DEDUP_STORES,
        .done = done,
        .arg = arg,
    };
    filled_tables_list(&judging->tables, record);
    filled_tables_merge(&judging->tables, true);
    if (question->partition && judging->tables.n_filled)
        filled_tables_keep(&judging->tables, question->partition);
    if (question->table && judging->tables.n_filled) {
        struct filled *first = judging->tables.filled;
        first->has_other_name = strcmp(first->database, question->database) != 0 ||
                                strcmp(first->table, question->table) != 0;
        mem_replace(&first->database, question->database);
        mem_replace(&first->table, question->table);
    }
    op_start(&judging->op, &dedup_judge_kind, coord, NULL, NULL);
}

/* Adds the current table's verdict to the total, and goes on to the next table if that matters. It
 * does not if the first table drops the rows, unless the views deduplicate by themselves. */
static void table_judged(struct judging *judging, enum dedup_verdict verdict)
{
    struct filled_tables *tables = &judging->tables;
    judging->verdict = tables->at == 0 || verdict == judging->verdict ? verdict : DEDUP_UNKNOWN;
    bool is_source = !tables->filled[tables->at++].by_view;
    bool asks_views = judging->verdict == DEDUP_DROPS && judging->scope == DEDUP_VIEWS_TOO;
    if (asks_views && judging->has_new_view) {
        judging->verdict = DEDUP_UNKNOWN;
        op_end(&judging->op, 0);
    } else if (!is_source || judging->verdict == DEDUP_STORES) {
        op_goto(&judging->op, read_window);
    } else if (asks_views) {
        op_goto(&judging->op, check_view);
    } else {
        op_end(&judging->op, 0);
    }
}

/* ---- the window ---- */

/* Judges one partition by its block numbers. `noted` is its number in the note; if that is NULL,
 * only the age of its parts can tell. */
static enum dedup_verdict judge_partition(const struct table_window *window, const char *id,
                                          const json_t *noted, uint64_t committed_s)
{
    const struct window_partition *partition = table_window_partition(window, id);
    if (partition == NULL)
        return DEDUP_STORES;
    bool is_replicated = chxa_has_prefix(window->engine, "Replicated");
    bool has_old_part = partition->oldest_s <= committed_s;
    if (noted == NULL)
        return has_old_part ? DEDUP_DROPS : DEDUP_UNKNOWN;
    uint64_t block = (uint64_t)json_integer_value(noted);
    if (partition->first_block > block ||
        table_window_has_passed(window, partition, block, committed_s))
        return DEDUP_STORES;
    /* After a restart, a plain table may give out the numbers of dropped blocks again. */
    return is_replicated || has_old_part || window->started_s <= committed_s ? DEDUP_DROPS
                                                                             : DEDUP_UNKNOWN;
}

static bool deduplicates(const struct judging *judging, const struct table_window *window)
{
    const struct filled *filled = &judging->tables.filled[judging->tables.at];
    return window->blocks && (!filled->by_view || judging->scope == DEDUP_VIEWS_TOO);
}

static bool has_other_path(const struct judging *judging, const struct table_window *window)
{
    const json_t *noted = filled_tables_noted(&judging->tables);
    const char *path = json_string_value(json_object_get(noted, "path"));
    return path && strcmp(path, window->path) != 0;
}

/* True if the current table deduplicates this INSERT, and is the same table that got its rows. */
static bool may_remember(const struct judging *judging, const struct table_window *window)
{
    const json_t *noted = filled_tables_noted(&judging->tables);
    const char *identity = json_string_value(json_object_get(noted, "identity"));
    return deduplicates(judging, window) && !has_other_path(judging, window) &&
           (!judging->is_ours || identity == NULL || strcmp(identity, window->identity) == 0);
}

/* True if the INSERT went to shards, and our table is not that of its root's shard. */
static bool is_other_shard(const struct judging *judging, const struct table_window *window)
{
    return !judging->is_ours && chxa_record_is_root(&judging->tables.record) &&
           deduplicates(judging, window) && has_other_path(judging, window);
}

/* Judges the current table by its block numbers. All partitions that got rows must agree. */
static enum dedup_verdict judge_table(const struct judging *judging,
                                      const struct table_window *window)
{
    const struct chxa_record *record = &judging->tables.record;
    const struct filled *filled = &judging->tables.filled[judging->tables.at];
    const json_t *noted = filled_tables_noted(&judging->tables);
    if (!may_remember(judging, window))
        return is_other_shard(judging, window) ? DEDUP_UNKNOWN : DEDUP_STORES;
    if (!judging->is_ours && !chxa_has_prefix(window->engine, "Replicated"))
        return DEDUP_UNKNOWN;
    enum dedup_verdict verdict = DEDUP_UNKNOWN;
    for (size_t i = 0; i < filled->n_partitions; i++) {
        const char *id = filled->partitions[i];
        enum dedup_verdict own =
            judge_partition(window, id, json_object_get(json_object_get(noted, "blocks"), id),
                            (uint64_t)record->changed_ms / 1000);
        if (own == DEDUP_STORES && judging->may_lag)
            return DEDUP_LAGS;
        if (i > 0 && own != verdict)
            return DEDUP_UNKNOWN; /* ClickHouse would store a part of the rows */
        verdict = own;
    }
    return verdict;
}

/* True if the current table has more views than when the note was made. */
static bool has_new_view(const struct filled_tables *tables, const struct table_window *window)
{
    const json_t *n_views = json_object_get(filled_tables_noted(tables), "views");
    return n_views && window->n_views > (uint64_t)json_integer_value(n_views);
}

/* True if the INSERT had rows for this partition of the current table, and the noted block is gone.
 * The note has the partitions of its whole transaction. */
static bool is_emptied(const struct judging *judging, const struct table_window *window,
                       const char *id, const json_t *block)
{
    const struct filled *filled = &judging->tables.filled[judging->tables.at];
    const struct window_partition *partition = table_window_partition(window, id);
    return filled_may_have(filled, id) &&
           (partition == NULL || partition->first_block > (uint64_t)json_integer_value(block));
}

/* Lists the noted blocks that have no rows left, if the engine's merges can cancel rows. Returns
 * false if there are none. After such a merge, unlike after a drop, ClickHouse still remembers the
 * INSERT. */
static bool list_emptied(struct judging *judging, const struct table_window *window)
{
    const char *id;
    json_t *block;
    if (!may_remember(judging, window) || !table_engine_cancels(window->engine))
        return false;
    json_decref(judging->emptied);
    judging->emptied = json_array();
    json_object_foreach (json_object_get(filled_tables_noted(&judging->tables), "blocks"), id,
                         block)
        if (is_emptied(judging, window, id, block))
            json_array_append_new(judging->emptied, json_pack("[s, s, O]", id, "", block));
    return json_array_size(judging->emptied) != 0;
}

/* True if the repeat goes to another replica than the first try. One server may have several
 * replicas of a table, each under its own name. */
static bool is_other_replica(const struct filled_tables *tables, const struct table_window *window)
{
    const struct filled *filled = &tables->filled[tables->at];
    const char *identity =
        json_string_value(json_object_get(filled_tables_noted(tables), "identity"));
    return filled->has_other_name && *window->path && identity && window->identity &&
           strcmp(identity, window->identity) != 0;
}

static void blocks_judged(struct judging *judging)
{
    if (judging->parts)
        op_goto(&judging->op, find_fate);
    else
        table_judged(judging, judging->by_blocks);
}

static void window_read(void *arg, int code, struct error *error, const struct table_window *window)
{
    struct judging *judging = arg;
    const struct filled_tables *tables = &judging->tables;
    if (dedup_failure_ends_step(&judging->op, code, error))
        return;
    judging->has_new_view = has_new_view(tables, window);
    judging->has_window |= window->blocks != 0;
    judging->is_ours &= !is_other_replica(tables, window);
    judging->may_lag = !judging->is_ours && window->queued;
    if (window->is_unlisted && may_remember(judging, window)) {
        table_judged(judging, DEDUP_UNKNOWN);
        return;
    }
    enum dedup_verdict verdict = judge_table(judging, window);
    const struct filled *filled = &tables->filled[tables->at];
    if (verdict == DEDUP_STORES && list_emptied(judging, window)) {
        op_goto(&judging->op, check_emptied);
        return;
    }
    if (verdict == DEDUP_STORES || verdict == DEDUP_LAGS) {
        table_judged(judging, verdict);
        return;
    }
    judging->question = (struct fate_question){
        .database = filled->database,
        .table = filled->table,
        .parts = json_object_get(judging->parts, filled->key),
        .blocks = json_object_get(filled_tables_noted(tables), "blocks"),
        .since_s = (uint64_t)tables->record.created_ms / 1000,
        .has_marks = *window->path != '\0',
        .may_cancel = table_engine_cancels(window->engine),
    };
    /* Without a note, the verdict came from the parts' age. Finding the parts is better proof. */
    judging->by_blocks = judging->question.blocks || !judging->parts ? verdict : DEDUP_DROPS;
    if (*window->path && judging->question.blocks && judging->op.coord->caps.attach_adds_id)
        op_goto(&judging->op, check_ids);
    else
        blocks_judged(judging);
}

/* Loads the next table's window, or ends. There is no table at all if the INSERT had no rows, or if
 * all of them went to other shards. */
static void read_window(struct op *op)
{
    struct judging *judging = (struct judging *)op;
    if (!filled_tables_load(op->coord, &judging->tables, window_read, judging))
        op_end(op, 0);
}

/* True if the window, as replica_id_blocks_load gives it, has moved past that block. ClickHouse
 * keeps the newest id, so an empty window proves nothing. */
static bool has_left(const json_t *rows, const char *id, const json_t *noted)
{
    for (size_t i = 0; noted && i < ch_row_count(rows); i++)
        if (strcmp(ch_text(rows, i, 0), id) == 0)
            return ch_number(rows, i, 1) > (uint64_t)json_integer_value(noted);
    return noted && ch_row_count(rows);
}

static void ids_read(void *arg, const struct ch_answer *answer)
{
    struct judging *judging = arg;
    const struct filled *filled = &judging->tables.filled[judging->tables.at];
    size_t n_left = 0;
    if (dedup_failure_ends_step(&judging->op, answer->code, answer->error))
        return;
    for (size_t i = 0; i < filled->n_partitions; i++)
        n_left += has_left(answer->rows, filled->partitions[i],
                           json_object_get(judging->question.blocks, filled->partitions[i]));
    if (n_left == 0)
        blocks_judged(judging);
    else
        table_judged(judging, n_left == filled->n_partitions ? DEDUP_STORES : DEDUP_UNKNOWN);
}

static void replica_loaded(void *arg, int code, struct error *error, struct replica *replica)
{
    struct judging *judging = arg;
    if (!dedup_failure_ends_step(&judging->op, code, error))
        replica_id_blocks_load(judging->op.coord->client, replica, ids_read, judging);
    replica_free(replica);
}

static void check_ids(struct op *op)
{
    const struct fate_question *question = &((struct judging *)op)->question;
    replica_load(op->coord->client, &op->coord->caps, question->database, question->table,
                 replica_loaded, op);
}

/* ---- the parts and rows ---- */

static void emptied_checked(void *arg, int code, struct error *error, enum part_fate fate)
{
    struct judging *judging = arg;
    if (!dedup_failure_ends_step(&judging->op, code, error))
        table_judged(judging, fate == FATE_DROPPED ? DEDUP_STORES : DEDUP_UNKNOWN);
}

static void check_emptied(struct op *op)
{
    struct judging *judging = (struct judging *)op;
    const struct filled *filled = &judging->tables.filled[judging->tables.at];
    const struct fate_question question = {filled->database, filled->table, judging->emptied,
                                           .may_cancel = true};
    part_fate_find(op->coord->client, &question, emptied_checked, judging);
}

static void fate_found(void *arg, int code, struct error *error, enum part_fate fate)
{
    struct judging *judging = arg;
    if (dedup_failure_ends_step(&judging->op, code, error))
        return;
    if (fate == FATE_KEPT)
        table_judged(judging, judging->by_blocks);
    else if (judging->may_lag)
        table_judged(judging, DEDUP_LAGS);
    else if (fate == FATE_THINNED && judging->likeness != LIKE_IN_NOTHING)
        op_goto(&judging->op, find_rows);
    else
        table_judged(judging, fate == FATE_DROPPED ? DEDUP_STORES : DEDUP_UNKNOWN);
}

static void find_fate(struct op *op)
{
    struct judging *judging = (struct judging *)op;
    part_fate_find(op->coord->client, &judging->question, fate_found, judging);
}

static void rows_found(void *arg, int code, struct error *error, enum rows_left left)
{
    struct judging *judging = arg;
    if (dedup_failure_ends_step(&judging->op, code, error))
        return;
    if (left == LEFT_ALL)
        table_judged(judging, judging->by_blocks);
    else
        table_judged(judging, left == LEFT_NONE ? DEDUP_STORES : DEDUP_UNKNOWN);
}

static void find_rows(struct op *op)
{
    struct judging *judging = (struct judging *)op;
    const struct filled *filled = &judging->tables.filled[judging->tables.at];
    const struct rows_leeway leeway = {.has_defaults = judging->likeness == LIKE_BUT_DEFAULTS,
                                       .partitions = filled->partitions,
                                       .n_partitions = filled->n_partitions,
                                       .write_id = judging->write_id};
    rows_left_find_like(op->coord, judging->repeat, filled->database, filled->table, &leeway,
                        rows_found, judging);
}

/* ---- the views ---- */

/* True if a noted block of the current table has no rows left. Rows that a merge has cancelled
 * count too, because a TRUNCATE after that merge would leave no trace. */
static bool has_lost_rows(const struct judging *judging, const struct table_window *window)
{
    const char *id;
    json_t *block;
    if (!judging->is_ours && *window->path == '\0')
        return false;
    json_object_foreach (json_object_get(filled_tables_noted(&judging->tables), "blocks"), id,
                         block)
        if (is_emptied(judging, window, id, block))
            return true;
    return false;
}

/* Withdraws DEDUP_DROPS if a view's table lacks the rows, or has a new view of its own. Views that
 * deduplicate by themselves would then store the repeat. */
static void view_checked(void *arg, int code, struct error *error,
                         const struct table_window *window)
{
    struct judging *judging = arg;
    if (dedup_failure_ends_step(&judging->op, code, error))
        return;
    if (has_new_view(&judging->tables, window))
        judging->verdict = DEDUP_UNKNOWN;
    else if (has_lost_rows(judging, window))
        judging->verdict = !judging->is_ours && window->queued ? DEDUP_LAGS : DEDUP_UNKNOWN;
    judging->tables.at++;
    op_goto(&judging->op, check_view);
}

static void check_view(struct op *op)
{
    struct judging *judging = (struct judging *)op;
    if (judging->verdict != DEDUP_DROPS ||
        !filled_tables_load(op->coord, &judging->tables, view_checked, judging))
        op_end(op, 0);
}

/* ---- the end ---- */

static void dedup_judge_finished(struct op *op, int code)
{
    struct judging *judging = (struct judging *)op;
    const struct filled *first = judging->tables.filled;
    bool is_unpartitioned = first->n_partitions && strcmp(first->partitions[0], "all") == 0;
    judging->done(judging->arg, code, &op->error, judging->verdict, is_unpartitioned,
                  judging->has_window);
}

static void dedup_judge_release(struct op *op)
{
    struct judging *judging = (struct judging *)op;
    filled_tables_clear(&judging->tables);
    json_decref(judging->parts);
    json_decref(judging->emptied);
    free(judging);
}
