/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit step "confirm" for plain tables. The step table is in commit.c.
 *
 * The answer to an ATTACH was lost, and the part is neither in the table nor in detached/. It may be
 * attached and merged away. Or somebody emptied detached/, or ClickHouse deleted the part as broken
 * after a power cut, or somebody dropped or detached its partition. Two facts decide: whether a
 * merged part has room for it (staging/part_attached.h), and what has happened since it was sent.
 *
 *            ClickHouse ran on   ClickHouse was restarted   the machine was restarted
 *   room     attached            unknown                    unknown: a broken part leaves room, too
 *   no room  unknown             unknown                    lost in a power cut: send it again
 *
 * Room is the weakest evidence, since other things take block numbers, too. It does not count if
 * the part was missing while ClickHouse would still have kept it as the source of a merge. And a
 * part is not sent again while any folder of the table has its files.
 *
 * A part may also have moved to another disk: see commit_moved.h. If some disk has no folders, we
 * cannot tell whether there is room, and only the part itself is evidence.
 */
#include "op/commit_moved.h"

#include "base/mem.h"
#include "ch/ch_ask.h"
#include "sql/sql.h"
#include "staging/part_attached.h"

#include <stdlib.h>
#include <string.h>

#define LIFETIME_SLACK_MS 5000u /* ClickHouse counts whole seconds, and our look takes time */

static bool ran_on(const struct commit *commit, const struct staged_note *note)
{
    return note->inode && note->age_ms >= 0 && (uint64_t)note->age_ms <= commit->uptime_ms;
}

/* True if the part is missing too early for a merge: their sources stay for old_parts_lifetime. */
static bool is_gone_early(const struct commit *commit, const struct commit_part *part)
{
    const struct staged_note *note = &part->place.note;
    return note->plain && !part->place.active && !part->room.copy && ran_on(commit, note) &&
           (uint64_t)note->age_ms + LIFETIME_SLACK_MS < commit->lifetime_ms;
}

/* Looks for traces of a part. The journal keeps what a later look could not tell any more. */
static int trace_part(struct commit *commit, struct commit_part *part, struct error *error)
{
    const struct commit_table *table = commit_table(commit);
    const char *root = table->target->roots[part->part.disk];
    struct staged_note *note = &part->place.note;
    part->shared = false;
    if (!note->gone && is_gone_early(commit, part)) {
        note->gone = true;
        return staged_note_gone(root, commit->op.xid, &part->part, 1,
                                commit->op.coord->config->fsync, error);
    }
    if (note->age_ms >= 0 || !part->place.kept)
        return 0;
    return table_shares_file(root, commit->op.xid, table->paths[part->part.disk], &part->part,
                             &part->shared, error);
}

static void room_work(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    struct commit_table *table = commit_table(commit);
    struct part_list list = {0}, mutations = {0};
    commit_look_work(op); /* a clone's age must be read after ClickHouse's uptime */
    size_t n_paths;
    char **paths = commit_all_paths(table, &n_paths);
    if (op->work_code == 0)
        op->work_code =
            table_parts_read(paths, n_paths, table->now.old_syntax, &list, &op->work_error);
    if (op->work_code == 0)
        op->work_code = table_mutations_read(paths, n_paths, &mutations, &op->work_error);
    for (size_t i = 0; op->work_code == 0 && i < table->n_parts; i++) {
        struct commit_part *part = &table->parts[i];
        if (!commit_is_in_doubt(part))
            continue;
        op->work_code = table_room_for(&list, &mutations, paths, &part->part,
                                       part->place.note.above, &part->room, &op->work_error);
        if (op->work_code == 0)
            op->work_code = commit_moved_find(table, op->xid, table->hashes, part, &op->work_error);
        if (op->work_code == 0)
            op->work_code = trace_part(commit, part, &op->work_error);
    }
    free(paths);
    part_list_clear(&mutations);
    part_list_clear(&list);
}

/* The missing parts of a partition each need room of their own. */
static bool all_have_room(const struct commit_table *table, const struct commit_part *part)
{
    uint64_t n = 0;
    for (size_t i = 0; i < table->n_parts; i++) {
        const struct commit_part *other = &table->parts[i];
        n += other->todo == PART_DOUBTED && other->place.note.sent &&
             other->place.note.above >= part->place.note.above &&
             strcmp(other->part.partition_id, part->part.partition_id) == 0;
    }
    return part->room.blocks >= n + part->room.mutations;
}

/* True if a merge can cancel all rows of a part, and the server then removes the empty result. */
static bool may_leave_nothing(const struct commit *commit)
{
    const char *engine = commit_table(commit)->now.engine;
    return commit->op.coord->caps.has_drop_sync &&
           (strstr(engine, "Collapsing") || strstr(engine, "Summing"));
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
        return any_room ? VERDICT_UNKNOWN : VERDICT_AGAIN;
    if (!note->plain) /* a journal of format 1 has neither the block number nor the time */
        return any_room ? VERDICT_ATTACHED : VERDICT_UNKNOWN;
    if (note->gone)
        return VERDICT_UNKNOWN;
    if (any_room)
        return ran_on(commit, note) && all_have_room(commit_table(commit), part) ? VERDICT_ATTACHED
                                                                                 : VERDICT_UNKNOWN;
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

static void uptime_known(void *arg, const struct ch_answer *answer)
{
    struct commit *commit = arg;
    if (answer->code) {
        commit_wait_for_clickhouse(commit, answer->error);
        return;
    }
    char *rest, *end;
    commit->uptime_ms = strtoull(answer->body, &rest, 10) * 1000;
    uint64_t of_server = strtoull(rest, &rest, 10), of_table = strtoull(rest, &end, 10);
    commit->lifetime_ms = (end == rest ? of_server : of_table) * 1000;
    mem_replace(&commit_table(commit)->hashes, end);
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
    struct buf sql = {0}; /* the third column is empty unless the table has a lifetime of its own */
    sql_put(&sql,
            "SELECT uptime(), (SELECT any(toUInt64OrZero(value)) FROM system.merge_tree_settings "
            "WHERE name = 'old_parts_lifetime'), (SELECT any(extract(engine_full, "
            "'old_parts_lifetime = [^0-9]?([0-9]+)')) FROM system.tables WHERE database = %q AND "
            "name = %q), ",
            table->target->database, table->target->table);
    commit_moved_put_sql(table, &sql);
    buf_puts(&sql, " FORMAT TabSeparated");
    ch_ask_tables(op->coord->client, buf_str(&sql), op->coord->config->clickhouse_timeout_ms,
                  uptime_known, commit);
    buf_clear(&sql);
}
