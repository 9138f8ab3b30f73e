/* SPDX-License-Identifier: Apache-2.0
 *
 * The commit steps that only replicated tables need. The step table is in commit.c.
 *
 * If a replica loses ZooKeeper during an ATTACH, its answer does not show which of these happened:
 *   published    ZooKeeper has the part. Only the answer was lost, or the session after it.
 *   both         Published, but the files are back in detached/ (newer servers, error 319).
 *   stray        The part is on this replica and queries see it, but ZooKeeper does not have it.
 *                ClickHouse detaches it (ignored_…) some minutes later.
 *   rolled back  The part is back in detached/. 18.16 deletes it within 30 seconds (error 244).
 * Only ZooKeeper can tell whether the clone is attached, or another one must be sent.
 *
 * On newer servers, a mark gives each staged part a unique hash (staging/part_mark.h), and ZooKeeper's
 * lists (tables/replica.h) show whether that hash was ever published. The journal records their length
 * when the part is sent, so we can tell whether they are still complete. 18.16 has no such hash.
 * There we ask ZooKeeper for the name that the clone had in the table.
 *
 * A published part counts as attached, so that its staged files will be deleted, if it is in the
 * table's folder. One that is not needs a proof of op/copies/replica_proof.h.
 */
#include "op/commit/commit_private.h"

#include "base/mem.h"
#include "sql/sql.h"
#include "staging/part_attached.h"

#include <stdlib.h>
#include <string.h>

#define READONLY_POLL_MS 200u
/* A replica is read-only for a few seconds after a server start or a lost session. */
#define READONLY_TRIES 25u
#define STRAYS_MAX     5u    /* named in one reason; the next one names the rest */
#define HASHES_MAX     1000u /* per query */

/* ---- replica ---- */

/* True if ZooKeeper has neither the part, nor one that it was merged into or from. */
static bool is_stray(const char *registered, const char *name)
{
    return !replica_covers(registered, name) && !replica_has_source(registered, name);
}

/* Says how to move the parts in the table's folder that ZooKeeper lacks. Returns their number. */
static size_t put_strays(const struct commit_table *table, const char *registered, struct buf *text)
{
    const struct part_list *list = &table->listed;
    size_t n = 0;
    for (size_t i = 0; i < list->n_entries; i++) {
        const struct part_entry *part = &list->entries[i];
        char *rename = mem_printf("rename %s/%s to detached/ignored_%s", table->paths[part->disk],
                                  part->name, part->name);
        if (n < STRAYS_MAX && !strstr(buf_str(text), rename) && is_stray(registered, part->name))
            buf_printf(text, "%s%s", n++ ? ", " : "", rename);
        free(rename);
    }
    return n;
}

/* A published part must stay in place: advise a move only if ZooKeeper certainly lacks the part. */
static void strays_known(void *arg, int code, struct error *error,
                         const struct replica_parts *known)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    struct commit_table *table = commit_table(commit);
    const char *database = table->target->database, *name = table->target->table;
    struct buf renames = {0};
    char *restart = sql_text("SYSTEM RESTART REPLICA %t", database, name);
    (void)error;
    if (code)
        error_set(
            &op->error, CHXA_E_BLOCKED,
            "%s.%s is read-only: ClickHouse has no session with the table's ZooKeeper, or did "
            "not load the table; then ClickHouse's log says why",
            database, name);
    else if (put_strays(table, known->registered, &renames))
        error_set(
            &op->error, CHXA_E_BLOCKED,
            "%s.%s is read-only. If ClickHouse was killed: it does not load the table, "
            "because most of its rows are in parts that its ZooKeeper does not know. Wait "
            "until ClickHouse has run for 40 s, then %s and run %s. The commit then continues",
            database, name, buf_str(&renames), restart);
    else
        error_set(&op->error, CHXA_E_BLOCKED,
                  "%s.%s is read-only, although its ZooKeeper answers and knows all its parts. If "
                  "it is still read-only 40 s after ClickHouse has started, run %s. If that does "
                  "not help, ClickHouse's log says why",
                  database, name, restart);
    free(restart);
    buf_clear(&renames);
    part_list_clear(&table->listed);
    commit_trouble(commit, &op->error);
}

/* Before ZooKeeper is asked, so that a part published in between is not taken for a stray. */
static void list_work(struct op *op)
{
    struct commit_table *table = commit_table((struct commit *)op);
    part_list_clear(&table->listed);
    op->work_code = table_parts_read(table->paths, table->n_paths, table->now.old_syntax,
                                     &table->listed, &op->work_error);
}

static void listed(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    if (!commit_work_failed(op))
        replica_parts_load(op->coord->client, commit_table(commit)->replica, strays_known, commit);
}

void commit_take_lists(struct commit_table *table, const struct replica_lists *lists)
{
    table->counts = lists->now;
    table->replica->newer_ids = lists->newer_ids;
}

static void lists_known(void *arg, int code, struct error *error, const struct replica_lists *lists)
{
    struct commit *commit = arg;
    if (code == CHXA_E_CLICKHOUSE_REJECTED) { /* no access to system.zookeeper, or it is down */
        commit_trouble(commit, error);
        return;
    }
    if (code) {
        commit_wait_for_clickhouse(commit, error);
        return;
    }
    commit_take_lists(commit_table(commit), lists);
    op_goto(&commit->op, commit_look);
}

static void replica_known(void *arg, int code, struct error *error, struct replica *replica)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    struct commit_table *table = commit_table(commit);
    if (code == CHXA_E_BLOCKED) {
        commit_trouble(commit, error);
        return;
    }
    if (code) {
        commit_wait_for_clickhouse(commit, error);
        return;
    }
    replica_free(table->replica);
    table->replica = replica;
    if (replica->readonly && op->tries < READONLY_TRIES) {
        if (!op->txn->record.blocked) /* that reason says more, and what to do */
            txn_note(op->txn, "waiting until %s.%s is not read-only any more", replica->database,
                     replica->table);
        op_retry(op, NULL, READONLY_POLL_MS);
    } else if (replica->readonly) {
        op_blocking(op, list_work, listed);
    } else if (table->now.metadata_version == TABLE_VERSION_UNREAD) {
        op_goto(op, commit_check);                  /* ClickHouse has loaded the version since */
    } else if (!op->coord->caps.may_drop_repeats) { /* old server: parts have no marks */
        txn_note(op->txn, NULL);
        op_goto(op, commit_look);
    } else {
        txn_note(op->txn, NULL);
        replica_lists_load(op->coord->client, replica, false, lists_known, commit);
    }
}

void commit_replica(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    bool counted = table->counts.log || !op->coord->caps.may_drop_repeats;
    /* ClickHouse may have restarted since the last check. Never attach without the table's metadata
     * version. */
    bool is_read = table->now.metadata_version != TABLE_VERSION_UNREAD;
    if (table->replica && !table->replica->readonly && counted && is_read && !table->unsure)
        op_goto(op, commit_look);
    else if (table->replica == NULL && table->now.replica_path)
        replica_known(commit, 0, NULL, replica_of(&table->now, &op->coord->caps));
    else
        replica_load(op->coord->client, &op->coord->caps, table->target->database,
                     table->target->table, replica_known, commit);
}

void commit_note_seen(const struct commit *commit)
{
    const struct commit_table *table = commit_table(commit);
    struct error ignored = {0};
    for (size_t i = 0; table->now.replicated && i < table->n_parts; i++) {
        const struct commit_part *part = &table->parts[i];
        const struct part_place *place = &part->place;
        if (!place->kept || !place->active || place->note.hash[0] || part->fate != FATE_OPEN ||
            (place->note.seen && strcmp(place->note.seen, place->active) == 0))
            continue;
        /* If a power cut broke a published part, ZooKeeper would seem never to have had it. */
        const char *root = table->target->roots[part->part.disk], *xid = commit->op.xid;
        const struct attached_part attached = {part->part.number, place->active};
        if (commit_keep_attached(commit, part->part.disk, &attached, 1, &ignored) == 0)
            staged_note_seen(root, xid, &part->part, place->active, &ignored);
    }
    error_clear(&ignored);
}

/* ---- confirm ---- */

/* ZooKeeper forgets a published part after kept_ms. Its absence is proof only well before that. */
static bool is_early(const struct part_place *place, uint64_t kept_ms)
{
    return place->note.age_ms >= 0 && (uint64_t)place->note.age_ms < kept_ms / 2;
}

/* It was published, and is neither registered nor on the disk: merged, deleted or lost. */
static bool has_left(const struct commit_part *part)
{
    return part->trace.listed && !part->trace.registered && !part->place.waits &&
           !part->place.active;
}

static enum verdict judge_by_hash(const struct commit_part *part, const struct replica_lists *lists,
                                  const struct commit_table *table)
{
    const struct replica *replica = table->replica;
    const struct part_place *place = &part->place;
    const struct replica_trace *trace = &part->trace;
    bool losses = lists->lost > place->note.counts.ids;
    if (trace->served && trace->listed) /* a stray is served too */
        return VERDICT_ATTACHED;
    if (trace->emptied)
        return VERDICT_ANEW;
    if (has_left(part))
        return replica_proof_holds(part->proof, losses)     ? VERDICT_ATTACHED
               : replica_proof_is_loss(part->proof, losses) ? VERDICT_ANEW
                                                            : VERDICT_UNKNOWN;
    /* A part that is still registered must have its files in the table. Otherwise it was "both", and
     * someone removed the files from detached/. */
    if (trace->listed && !place->waits && place->active)
        return VERDICT_ATTACHED;
    if (trace->registered)
        return VERDICT_BOTH;
    if (trace->listed)
        return VERDICT_UNKNOWN;
    if (place->active)
        return VERDICT_STRAY;
    bool early = is_early(place, replica->ids_kept_ms);
    return !place->note.sent || table->unasked ||
                   replica_lists_whole(lists, &place->note.counts, early, replica->ids_max)
               ? VERDICT_AGAIN
               : VERDICT_UNKNOWN;
}

static enum verdict judge_by_name(const struct part_place *place, const struct replica_parts *known,
                                  const struct replica *replica)
{
    const char *name = place->active ? place->active : place->note.seen;
    if (place->note.plain) /* the table was not replicated yet */
        return VERDICT_UNKNOWN;
    if (name && replica_has(known->registered, name))
        return VERDICT_ATTACHED;
    if (name && replica_has(known->active, name))
        return VERDICT_STRAY;
    if (!place->note.sent || is_early(place, replica->parts_kept_ms) ||
        (name && !replica_covers(known->registered, name)))
        return VERDICT_AGAIN;
    return VERDICT_UNKNOWN;
}

/* ---- confirm, by name ---- */

static void parts_known(void *arg, int code, struct error *error, const struct replica_parts *known)
{
    struct commit *commit = arg;
    struct commit_table *table = commit_table(commit);
    struct tally tallies[VERDICT_COUNT] = {{0}};
    if (code) {
        commit_wait_for_clickhouse(commit, error);
        return;
    }
    for (size_t i = 0; i < table->n_parts; i++) {
        struct commit_part *part = &table->parts[i];
        const char *name = part->place.active;
        if (!commit_is_in_doubt(part))
            continue;
        part->is_covered =
            name && !replica_has(known->active, name) && replica_covers(known->active, name);
        commit_give_verdict(part, judge_by_name(&part->place, known, table->replica), tallies);
    }
    commit_tell_doubts(commit, tallies);
    op_next(&commit->op);
}

/* ---- confirm, by hash ---- */

/* Returns the in-doubt parts that have a hash, as many as fit in one query. */
static struct commit_part **doubted_parts(const struct commit_table *table, size_t *ret_n)
{
    struct commit_part **parts = mem_array(HASHES_MAX, sizeof *parts);
    *ret_n = 0;
    for (size_t i = 0; i < table->n_parts && *ret_n < HASHES_MAX; i++)
        if (commit_is_in_doubt(&table->parts[i]) && table->parts[i].place.note.hash[0])
            parts[(*ret_n)++] = &table->parts[i];
    return parts;
}

static void lists_read(void *arg, int code, struct error *error, const struct replica_lists *lists)
{
    struct commit *commit = arg;
    struct tally tallies[VERDICT_COUNT] = {{0}};
    size_t n;
    struct commit_part **parts = doubted_parts(commit_table(commit), &n);
    for (size_t i = 0; code == 0 && i < n; i++)
        commit_give_verdict(parts[i], judge_by_hash(parts[i], lists, commit_table(commit)),
                            tallies);
    free(parts);
    if (code) {
        commit_wait_for_clickhouse(commit, error);
        return;
    }
    commit_tell_doubts(commit, tallies);
    op_next(&commit->op);
}

static void read_lists(struct commit *commit)
{
    replica_lists_load(commit->op.coord->client, commit_table(commit)->replica, true, lists_read,
                       commit);
}

static void proofs_known(void *arg, int code, struct error *error,
                         const struct replica_parts_seen *seen)
{
    struct commit *commit = arg;
    size_t n;
    if (code) {
        commit_wait_for_clickhouse(commit, error);
        return;
    }
    struct commit_part **parts = doubted_parts(commit_table(commit), &n);
    for (size_t i = 0; i < n; i++)
        parts[i]->proof = replica_proof_of(seen, parts[i]->place.note.hash, parts[i]->trace.name);
    free(parts);
    read_lists(commit);
}

static void traces_known(void *arg, int code, struct error *error,
                         const struct replica_trace *traces, size_t n)
{
    struct commit *commit = arg;
    if (code) {
        commit_wait_for_clickhouse(commit, error);
        return;
    }
    struct commit_part **parts = doubted_parts(commit_table(commit), &n);
    json_t *partitions = mem_made(json_object());
    for (size_t i = 0; i < n; i++) {
        parts[i]->trace = traces[i];
        if (has_left(parts[i]))
            json_object_set_new(partitions, parts[i]->part.partition_id, json_true());
    }
    free(parts);
    if (json_object_size(partitions))
        replica_proof_load(commit->op.coord->client, commit_table(commit)->replica, partitions,
                           true, proofs_known, commit);
    else
        read_lists(commit);
    json_decref(partitions);
}

static void limits_known(void *arg, int code, struct error *error, struct replica *replica)
{
    struct commit *commit = arg;
    struct commit_table *table = commit_table(commit);
    if (code) {
        commit_wait_for_clickhouse(commit, error);
        return;
    }
    replica->newer_ids = table->replica->newer_ids;
    replica_free(table->replica);
    table->replica = replica;
    commit_confirm(&commit->op);
}

void commit_confirm(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    size_t n;
    if (!table->now.replicated) {
        commit_confirm_plain(commit);
        return;
    }
    if (table->replica->lacks_limits) {
        replica_load(op->coord->client, &op->coord->caps, table->target->database,
                     table->target->table, limits_known, commit);
        return;
    }
    struct commit_part **parts = doubted_parts(table, &n);
    const char **hashes = mem_array(n, sizeof *hashes);
    for (size_t i = 0; i < n; i++)
        hashes[i] = parts[i]->place.note.hash;
    if (n)
        replica_traces_load(op->coord->client, table->replica, hashes, n, traces_known, commit);
    else
        replica_parts_load(op->coord->client, table->replica, parts_known, commit);
    free(hashes);
    free(parts);
}
