/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit step "confirm" for plain tables. The step table is in commit.c.
 *
 * The answer to an ATTACH was lost, and the part is neither in the table nor in detached/. It may be
 * attached and merged away. Or somebody emptied detached/, or ClickHouse deleted the part as broken
 * after a power cut, or somebody dropped, detached or moved its partition.
 *
 * Only the part itself proves that it was attached. That a merged part has room for it
 * (staging/part_attached.h) does not: other writers' parts leave the same room. So the operator is
 * asked, unless the part was never sent, or all of this says that a power cut has destroyed it:
 *   - The machine has restarted since it was sent, and it was not missing before that.
 *   - No merged part has room for it.
 *   - Nothing else links to its files: no detached part, and no part of another table.
 *
 * A part may also have moved to another disk: see commit_moved.h. If some disk has no folders, we
 * cannot tell whether there is room, and only the part itself is evidence.
 */
#include "op/commit/commit_moved.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "sql/sql.h"
#include "sql/table_engine.h"
#include "staging/part_attached.h"

#include <stdlib.h>
#include <string.h>

/* Looks for traces of a part. The journal keeps what a look after a reboot could not tell. */
static int trace_part(struct commit *commit, struct commit_part *part, struct error *error)
{
    const char *root = commit_table(commit)->target->roots[part->part.disk];
    struct staged_note *note = &part->place.note;
    part->shared = false;
    if (note->plain && !note->gone && note->age_ms >= 0 && !part->place.active) {
        note->gone = true;
        return staged_note_gone(root, commit->op.xid, &part->part, 1,
                                commit->op.coord->config->fsync, error);
    }
    if (note->age_ms >= 0 || !part->place.kept)
        return 0;
    return staged_is_shared(root, commit->op.xid, &part->part, &part->shared, error);
}

static void room_work(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    struct commit_table *table = commit_table(commit);
    struct part_list list = {0};
    commit_look_work(op);
    size_t n_paths;
    char **paths = commit_all_paths(table, &n_paths);
    if (op->work_code == 0)
        op->work_code =
            table_parts_read(paths, n_paths, table->now.old_syntax, &list, &op->work_error);
    for (size_t i = 0; op->work_code == 0 && i < table->n_parts; i++) {
        struct commit_part *part = &table->parts[i];
        if (!commit_is_in_doubt(part))
            continue;
        op->work_code = table_room_for(&list, paths, &part->part, part->place.note.above,
                                       &part->room, &op->work_error);
        if (op->work_code == 0)
            op->work_code = commit_moved_find(table, op->xid, table->hashes, part, &op->work_error);
        if (op->work_code == 0)
            op->work_code = trace_part(commit, part, &op->work_error);
    }
    free(paths);
    part_list_clear(&list);
}

/* True if a merge can cancel all rows of a part, and the server then removes the empty result. */
static bool may_leave_nothing(const struct commit *commit)
{
    const char *engine = commit_table(commit)->now.engine;
    return !commit->op.coord->caps.keeps_empty_parts && table_engine_cancels(engine);
}

static enum verdict judge(const struct commit *commit, const struct commit_part *part)
{
    const struct staged_note *note = &part->place.note;
    bool any_room = part->room.blocks || part->room.copy;
    if (part->place.active || part->room.ours)
        return VERDICT_ATTACHED;
    if (commit_table(commit)->now.hides_parts && note->sent)
        return VERDICT_UNKNOWN;
    if (!note->sent) /* somebody has removed it from detached/, or attached it by hand */
        return any_room && !part->place.idle ? VERDICT_UNKNOWN : VERDICT_AGAIN;
    if (any_room || note->gone || !note->plain) /* a journal of format 1 has no block number */
        return VERDICT_UNKNOWN;
    bool cut_off = note->age_ms < 0 && part->place.kept && !part->shared;
    return cut_off && !may_leave_nothing(commit) ? VERDICT_AGAIN : VERDICT_UNKNOWN;
}

static void room_known(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    struct tally tallies[VERDICT_COUNT] = {{0}};
    if (commit_work_failed(op))
        return;
    for (size_t i = 0; i < table->n_parts; i++)
        if (commit_is_in_doubt(&table->parts[i]))
            commit_give_verdict(&table->parts[i], judge(commit, &table->parts[i]), tallies);
    commit_tell_doubts(commit, tallies);
    op_next(op);
}

static void hashes_known(void *arg, const struct ch_answer *answer)
{
    struct commit *commit = arg;
    if (answer->code) {
        commit_wait_for_clickhouse(commit, answer->error);
        return;
    }
    mem_replace(&commit_table(commit)->hashes, ch_text(answer->rows, 0, 1));
    op_blocking(&commit->op, room_work, room_known);
}

void commit_confirm_plain(struct commit *commit)
{
    struct op *op = &commit->op;
    const struct commit_table *table = commit_table(commit);
    for (size_t i = 0; i < table->n_parts; i++) {
        const struct staged_note *note = &table->parts[i].place.note;
        if (!commit_is_in_doubt(&table->parts[i]) || !note->sent || !note->inode || note->plain)
            continue;
        error_set(&op->error, CHXA_E_BLOCKED,
                  "%s.%s is not replicated any more: its ZooKeeper cannot tell which parts it has",
                  table->target->database, table->target->table);
        commit_trouble(commit, &op->error);
        return;
    }
    struct buf sql = {0}; /* the answer also shows that ClickHouse has loaded the table */
    sql_put(&sql, "SELECT (SELECT count() FROM system.tables WHERE database = %q AND name = %q), ",
            table->target->database, table->target->table);
    commit_moved_put_sql(table, &sql);
    ch_select_tables(op->coord->client, CH_ROW("nt"), hashes_known, commit, "%b", &sql);
}
