/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit steps that keep what an ATTACH has achieved. The step table is in commit.c.
 *
 * ClickHouse's answer or the step "confirm" gives each part a fate. "sync" makes the attached parts
 * durable, and only then "settle" writes them into the journal as done. From then on it does not
 * matter what becomes of them. A part that is certainly not attached is made ready for another clone.
 */
#include "op/commit/commit_private.h"
#include "op/commit/commit_state.h"

#include "base/log.h"
#include "base/mem.h"
#include "op/commit/merge_wake.h"
#include "sql/sql.h"
#include "staging/part_attached.h"

#include <stdlib.h>

/* ---- verdicts ---- */

void commit_give_verdict(struct commit_part *part, enum verdict verdict, struct tally *tallies)
{
    /* In a copied folder the clone has another inode, so we may have overlooked it. */
    const struct staged_note *note = &part->place.note;
    if (verdict == VERDICT_AGAIN && part->is_from_backup && note->sent &&
        (note->plain || !note->hash[0]))
        verdict = VERDICT_UNKNOWN;
    part->fate = verdict == VERDICT_ATTACHED ? FATE_SURE
                 : verdict == VERDICT_AGAIN  ? FATE_AGAIN
                 : verdict == VERDICT_ANEW   ? FATE_ANEW
                                             : FATE_OPEN;
    part->hopeless = verdict == VERDICT_UNKNOWN;
    if (verdict != VERDICT_ATTACHED) /* another clone gets another name */
        part->trace = (struct replica_trace){0};
    if (tallies[verdict].n++ == 0)
        tallies[verdict].first = part;
}

/* Tells the operator how to settle parts whose fate is unknown. If a power cut has removed a part
 * from every replica, the journal needs 'anew' instead of 'back': from 23.8 on, ZooKeeper remembers
 * the lost part, so ClickHouse would drop an equal one as a duplicate. */
static void tell_unknown(struct commit *commit, const struct tally *tally)
{
    const struct chxa_target *target = commit_table(commit)->target;
    const struct chxa_part *part = &tally->first->part;
    unsigned long long number = part->number;
    char name[STAGING_DIR_BYTES_MAX + 1];
    staging_dir_name(commit->op.xid, name);
    error_set_caused(
        &commit->doubt, CHXA_E_BLOCKED, CAUSE_ATTACH_UNKNOWN,
        "hazard: it is no longer known whether %zu parts of %s.%s were attached; the first "
        "is %s (%llu rows). Look for its rows in the table, and add a line to the file "
        "%s/chxa/%s/journal. If they are there: 'done %llu ;'. If not, remove what the table "
        "has of them in detached/, and add 'back %llu ;'%s",
        tally->n, target->database, target->table, part->name, (unsigned long long)part->rows,
        target->roots[part->disk], name, number, number,
        tally->first->place.kept ? ": the rows are still staged" : "");
}

void commit_tell_doubts(struct commit *commit, const struct tally *tallies)
{
    const struct chxa_target *target = commit_table(commit)->target;
    const struct tally *both = &tallies[VERDICT_BOTH], *stray = &tallies[VERDICT_STRAY];
    error_clear(&commit->doubt);
    char *restart = sql_text("SYSTEM RESTART REPLICA %t", target->database, target->table);
    if (stray->n)
        error_set(
            &commit->doubt, CHXA_E_BLOCKED,
            "%zu parts of %s.%s, the first is %s, are on this replica, but not in its "
            "ZooKeeper. ClickHouse may move them to detached/ within minutes. If it does not, "
            "run %s, at least 40 s after ClickHouse has started. "
            "The commit then continues",
            stray->n, target->database, target->table, stray->first->part.name, restart);
    free(restart);
    if (both->n)
        error_set(&commit->doubt, CHXA_E_BLOCKED,
                  "%zu parts of %s.%s, the first is %s, are published, but ClickHouse has moved "
                  "their files back to "
                  "detached/. ClickHouse repairs this within minutes, and the commit then "
                  "continues",
                  both->n, target->database, target->table, both->first->part.name);
    if (tallies[VERDICT_UNKNOWN].n)
        tell_unknown(commit, &tallies[VERDICT_UNKNOWN]);
    if (tallies[VERDICT_AGAIN].n + tallies[VERDICT_ANEW].n)
        log_warn("ClickHouse dropped parts during ATTACH; retrying",
                 "xid=%s table=\"%s.%s\" parts=%zu", commit->op.xid, target->database,
                 target->table, tallies[VERDICT_AGAIN].n + tallies[VERDICT_ANEW].n);
}

/* ---- sync ---- */

static bool is_newly_attached(const struct commit_part *part)
{
    return part->fate == FATE_SURE && !part->place.note.done;
}

[[nodiscard]] static bool failure_ends_step(struct commit *commit)
{
    if (commit->op.work_code) { /* neither may carry over to the next table */
        error_clear(&commit->doubt);
        commit->recheck = false;
    }
    return commit_work_failed(&commit->op);
}

int commit_keep_attached(const struct commit *commit, size_t disk,
                         const struct attached_part *parts, size_t n, struct error *error)
{
    const struct commit_table *table = commit_table(commit);
    const struct config *config = commit->op.coord->config;
    const char *root = table->target->roots[disk], *xid = commit->op.xid,
               *path = table->paths[disk];
    int code = table->rewrites_columns ? attached_mend(root, xid, path, parts, n, error) : 0;
    if (code == 0 && config->fsync)
        code = attached_sync(root, xid, path, parts, n, config->sync_files_max, error);
    return code;
}

static void sync_work(struct op *op)
{
    const struct commit_table *table = commit_table((struct commit *)op);
    struct attached_part *parts = mem_array(table->n_parts, sizeof *parts);
    for (size_t disk = 0; op->work_code == 0 && disk < table->target->n_roots; disk++) {
        size_t n = 0;
        bool any = false;
        for (size_t i = 0; i < table->n_parts; i++) {
            const struct commit_part *part = &table->parts[i];
            if (part->part.disk != disk || !is_newly_attached(part))
                continue;
            any = true;
            if (part->place.active)
                parts[n++] = (struct attached_part){part->part.number, part->place.active};
        }
        if (any)
            op->work_code =
                commit_keep_attached((struct commit *)op, disk, parts, n, &op->work_error);
    }
    free(parts);
}

static void synced(struct op *op)
{
    if (!failure_ends_step((struct commit *)op))
        op_next(op);
}

void commit_sync(struct op *op)
{
    const struct commit_table *table = commit_table((struct commit *)op);
    if ((op->coord->config->fsync || table->rewrites_columns) && commit_is_unsettled(table)) {
        op_blocking(op, sync_work, synced);
        op_sent(op);
    } else {
        op_next(op);
    }
}

/* ---- settle ---- */

static bool goes_again(const struct commit_part *part)
{
    return part->fate == FATE_AGAIN || part->fate == FATE_ANEW;
}

/* Cancels the retry of each part whose missing clone has turned up. ClickHouse may have detached it
 * since we searched for it. Such a part is not lost, and the next "look" finds it.
 * A covered clone does not count: it stays until ZooKeeper's parts no longer prove anything. */
static int keep_what_came_back(struct commit *commit, struct error *error)
{
    struct commit_table *table = commit_table(commit);
    const struct chxa_target *target = table->target;
    struct chxa_part *parts = mem_array(table->n_parts, sizeof *parts);
    struct part_place *now = mem_array(table->n_parts, sizeof *now);
    size_t n = 0, at = 0;
    for (size_t i = 0; i < table->n_parts; i++)
        if (goes_again(&table->parts[i]))
            parts[n++] = table->parts[i].part;
    int code = part_places_read(commit->op.xid, parts, n, table->paths, target->roots,
                                target->n_roots, now, error);
    for (size_t i = 0; code == 0 && i < table->n_parts; i++) {
        struct commit_part *part = &table->parts[i];
        if (!goes_again(part))
            continue;
        if (part->place.waits == NULL && (now[at].waits || (now[at].active && !part->is_covered)))
            part->fate = FATE_OPEN;
        part_place_clear(&now[at++]);
    }
    free(parts);
    free(now);
    return code;
}

static int take_back(const struct commit *commit, const struct commit_part *part,
                     struct error *error)
{
    const struct commit_table *table = commit_table(commit);
    const char *root = table->target->roots[part->part.disk];
    bool fsync = commit->op.coord->config->fsync;
    int code = 0;
    if (part->place.waits)
        code = staged_move_back(root, commit->op.xid, &part->part, table->paths[part->part.disk],
                                part->place.waits, error);
    else if (part->is_from_backup)
        code = detached_remove_copy(table->paths[part->part.disk], &part->part, error);
    if (code == 0 && (part->place.waits == NULL || part->fate == FATE_ANEW))
        code = staged_note_back(root, commit->op.xid, &part->part, part->fate == FATE_ANEW, fsync,
                                error);
    return code;
}

static int note_done(const struct commit *commit, size_t disk, struct error *error)
{
    const struct commit_table *table = commit_table(commit);
    struct chxa_part *parts = mem_array(table->n_parts, sizeof *parts);
    size_t n = 0;
    int code = 0;
    for (size_t i = 0; code == 0 && i < table->n_parts; i++) {
        const struct commit_part *part = &table->parts[i];
        if (part->part.disk != disk || !is_newly_attached(part))
            continue;
        parts[n++] = part->part;
        /* The table has another copy, fetched from a replica that received the part in time. */
        if (table->now.replicated && part->place.waits && part->place.kept)
            code = detached_remove(table->paths[disk], part->place.waits, part->place.inode, error);
    }
    if (code == 0 && n)
        code = staged_note_done(table->target->roots[disk], commit->op.xid, parts, n,
                                commit->op.coord->config->fsync, error);
    free(parts);
    return code;
}

static void settle_work(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    op->work_code = keep_what_came_back(commit, &op->work_error);
    for (size_t i = 0; op->work_code == 0 && i < table->n_parts; i++)
        if (goes_again(&table->parts[i]))
            op->work_code = take_back(commit, &table->parts[i], &op->work_error);
    for (size_t disk = 0; op->work_code == 0 && disk < table->target->n_roots; disk++)
        op->work_code = note_done(commit, disk, &op->work_error);
}

static void settled(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    struct commit_table *table = commit_table(commit);
    bool left = false, progress = false, recheck = commit->recheck;
    if (failure_ends_step(commit))
        return;
    commit->recheck = false;
    for (size_t i = 0; i < table->n_parts; i++) {
        struct commit_part *part = &table->parts[i];
        progress = progress || is_newly_attached(part);
        if (part->fate == FATE_SURE)
            part->place.note.done = true;
        else if (part->fate != FATE_GIVEN_UP)
            left = true;
        if (goes_again(part))
            part->fate = FATE_OPEN;
    }
    if (commit->doubt.code) {
        commit_trouble(commit, &commit->doubt);
    } else if (recheck) {
        op_goto(op, commit_check);
    } else if (!left) {
        table->done = true;
        merge_wakes_add(op->coord->commits->wakes, &table->now);
        error_clear(&commit->rejection);
        commit_next_table(commit);
    } else if (commit->rejection.code && !commit->passing) {
        error_set(&op->error, CHXA_E_BLOCKED, "%s", error_message(&commit->rejection));
        op_next(op); /* retreat */
    } else {
        table->unsure = true;
        table->looked = false;
        if (progress)
            op_goto(op, commit_quiet);
        else
            commit_wait(commit, commit_quiet);
    }
}

bool commit_is_unsettled(const struct commit_table *table)
{
    for (size_t i = 0; i < table->n_parts; i++)
        if (goes_again(&table->parts[i]) || is_newly_attached(&table->parts[i]))
            return true;
    return false;
}

void commit_settle(struct op *op)
{
    if (commit_is_unsettled(commit_table((struct commit *)op))) {
        op_blocking(op, settle_work, settled);
        op_sent(op);
    } else {
        op->work_code = 0;
        settled(op);
    }
}
