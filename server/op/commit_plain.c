/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit step "confirm" for plain tables. The step table is in commit.c.
 *
 * The answer to an ATTACH was lost, and the part is neither in the table nor in detached/. It may be
 * attached and merged away. Or somebody emptied detached/, or ClickHouse deleted the part as broken
 * after a power cut. Two facts decide: whether a merged part has room for it (staging/
 * part_attached.h), and whether ClickHouse has run without a break since it was sent.
 *
 *            ClickHouse ran on                       ClickHouse was restarted
 *   room     attached                                unknown: the room may be that of a broken part
 *   no room  unknown: the partition may be dropped   not attached: send it again
 */
#include "op/commit_private.h"

#include "base/mem.h"
#include "staging/part_attached.h"

#include <stdlib.h>
#include <string.h>

static void room_work(struct op *op)
{
    struct commit_table *table = commit_table((struct commit *)op);
    struct part_list list = {0};
    commit_look_work(op); /* a clone's age must be read after ClickHouse's uptime */
    if (op->work_code == 0)
        op->work_code = table_parts_read(table->paths, table->n_paths, table->now.old_syntax, &list,
                                         &op->work_error);
    for (size_t i = 0; op->work_code == 0 && i < table->n_parts; i++) {
        struct commit_part *part = &table->parts[i];
        if (commit_is_in_doubt(part))
            op->work_code = table_room_for(&list, table->paths, &part->part, part->place.note.above,
                                           &part->room, &op->work_error);
    }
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
    return part->room.blocks >= n;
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
    if (part->place.active)
        return VERDICT_ATTACHED;
    if (!note->sent) /* somebody has removed it from detached/, or attached it by hand */
        return any_room ? VERDICT_UNKNOWN : VERDICT_AGAIN;
    if (!note->plain) /* a journal of format 1 has neither the block number nor the time */
        return any_room ? VERDICT_ATTACHED : VERDICT_UNKNOWN;
    bool ran_on = note->inode && note->age_ms >= 0 && (uint64_t)note->age_ms <= commit->uptime_ms;
    if (any_room)
        return ran_on && all_have_room(commit_table(commit), part) ? VERDICT_ATTACHED
                                                                   : VERDICT_UNKNOWN;
    return ran_on || !part->place.kept || may_leave_nothing(commit) ? VERDICT_UNKNOWN
                                                                    : VERDICT_AGAIN;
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
    commit->uptime_ms = strtoull(answer->body, NULL, 10) * 1000;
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
    struct ch_statement statement = {
        .sql = "SELECT uptime() FORMAT TabSeparated",
        .timeout_ms = op->coord->config->clickhouse_timeout_ms,
    };
    ch_query(op->coord->client, &statement, uptime_known, commit);
}
