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
 * So a replica only gets clones. The staged part is kept until its clone is certainly attached.
 *
 * On newer servers, a mark gives each staged part a unique hash (staging/part_mark.h), and ZooKeeper's
 * lists (ch/replica.h) show whether that hash was ever published. The journal records their length
 * when the part is sent, so we can tell whether they are still complete. 18.16 has no such hash.
 * There we ask ZooKeeper for the name that the clone had in the table.
 */
#include "op/commit_private.h"

#include "base/log.h"
#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#define READONLY_POLL_MS 200u
/* A replica is read-only for a few seconds after a server start or a lost session. */
#define READONLY_TRIES 25u
#define HASHES_MAX     1000u /* per query */

/* ---- replica ---- */

/* Returns a clone in the table's folder that may keep the table from loading, or NULL. */
static const struct commit_part *find_stray(const struct commit_table *table)
{
    for (size_t i = 0; i < table->n_parts; i++)
        if (table->parts[i].place.kept && table->parts[i].place.active)
            return &table->parts[i];
    return NULL;
}

/* A published part must stay in place: advise a move only if ZooKeeper certainly lacks the part. */
static void stray_known(void *arg, int code, struct error *error, const struct replica_parts *known)
{
    struct commit *commit = arg;
    struct op *op = &commit->op;
    const struct commit_table *table = commit_table(commit);
    const char *database = table->target->database, *name = table->target->table;
    const struct commit_part *stray = code || known == NULL ? NULL : find_stray(table);
    (void)error;
    if (stray && !replica_has(known->registered, stray->place.active))
        error_set(&op->error, CHXA_E_BLOCKED,
                  "%s.%s is read-only. If ClickHouse was killed: it does not load the table, "
                  "because most of its rows are in part %s, which its ZooKeeper does not know. 40 "
                  "s after ClickHouse has started, rename %s/%s to detached/ignored_%s and run "
                  "SYSTEM RESTART REPLICA %s.%s. The commit then continues",
                  database, name, stray->place.active, table->paths[stray->part.disk],
                  stray->place.active, stray->place.active, database, name);
    else
        error_set(
            &op->error, CHXA_E_BLOCKED,
            "%s.%s is read-only: ClickHouse has no session with the table's ZooKeeper, or did "
            "not load the table; then ClickHouse's log says why",
            database, name);
    commit_trouble(commit, &op->error);
}

static void readonly_looked(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    if (op->work_code == 0 && find_stray(table))
        replica_parts_load(op->coord->client, table->replica,
                           op->coord->config->clickhouse_timeout_ms, stray_known, commit);
    else
        stray_known(commit, 0, NULL, NULL);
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
    commit_table(commit)->counts = lists->now;
    commit_table(commit)->replica->newer_ids = lists->newer_ids;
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
        txn_note(op->txn, "waiting until %s.%s is not read-only any more", replica->database,
                 replica->table);
        op_retry(op, NULL, READONLY_POLL_MS);
    } else if (replica->readonly) {
        op_blocking(op, commit_look_work, readonly_looked);
    } else if (table->now.metadata_version == TABLE_VERSION_UNREAD) {
        op_goto(op, commit_check);                  /* ClickHouse has loaded the version since */
    } else if (!op->coord->caps.may_drop_repeats) { /* old server: parts have no marks */
        txn_note(op->txn, NULL);
        op_goto(op, commit_look);
    } else {
        txn_note(op->txn, NULL);
        replica_lists_load(op->coord->client, replica, false,
                           op->coord->config->clickhouse_timeout_ms, lists_known, commit);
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
    else
        replica_load(op->coord->client, &op->coord->caps, table->target->database,
                     table->target->table, op->coord->config->clickhouse_timeout_ms, replica_known,
                     commit);
}

void commit_note_seen(const struct commit *commit)
{
    const struct commit_table *table = commit_table(commit);
    struct error ignored = {0};
    for (size_t i = 0; i < table->n_parts; i++) {
        const struct commit_part *part = &table->parts[i];
        const struct part_place *place = &part->place;
        if (place->kept && place->active && !place->note.hash[0] && part->fate == FATE_OPEN &&
            (place->note.seen == NULL || strcmp(place->note.seen, place->active) != 0))
            staged_note_seen(table->target->roots[part->part.disk], commit->op.xid, &part->part,
                             place->active, &ignored);
    }
    error_clear(&ignored);
}

/* ---- confirm ---- */

static bool is_in_doubt(const struct commit_part *part)
{
    return part->fate == FATE_OPEN && part->todo == PART_DOUBTED;
}

enum verdict {
    VERDICT_ATTACHED,
    VERDICT_AGAIN, /* not published, and never will be */
    VERDICT_ANEW,  /* published, but ClickHouse has since replaced it with an empty part */
    VERDICT_BOTH,
    VERDICT_STRAY,
    VERDICT_UNKNOWN,
    VERDICT_COUNT
};

/* ZooKeeper forgets a published part after kept_ms. Its absence is proof only well before that. */
static bool is_early(const struct part_place *place, uint64_t kept_ms)
{
    return place->note.age_ms >= 0 && (uint64_t)place->note.age_ms < kept_ms / 2;
}

static enum verdict judge_by_hash(const struct part_place *place, const struct replica_trace *trace,
                                  const struct replica_lists *lists, const struct replica *replica)
{
    if (trace->served && trace->listed) /* a stray is served too */
        return VERDICT_ATTACHED;
    if (trace->emptied)
        return VERDICT_ANEW;
    /* Published, and possibly merged. A part that is still registered must have its files in the
     * table. Otherwise it was "both", and someone removed the files from detached/. */
    if (trace->listed && !place->waits && (place->active || !trace->registered))
        return VERDICT_ATTACHED;
    if (trace->registered)
        return VERDICT_BOTH;
    if (trace->listed)
        return VERDICT_UNKNOWN;
    if (place->active)
        return VERDICT_STRAY;
    bool early = is_early(place, replica->ids_kept_ms) && lists->n_ids < replica->ids_max;
    return !place->note.sent || replica_lists_whole(lists, &place->note.counts, early)
               ? VERDICT_AGAIN
               : VERDICT_UNKNOWN;
}

static enum verdict judge_by_name(const struct part_place *place, const struct replica_parts *known,
                                  const struct replica *replica)
{
    const char *name = place->active ? place->active : place->note.seen;
    if (name && replica_has(known->registered, name))
        return VERDICT_ATTACHED;
    if (name && replica_has(known->active, name))
        return VERDICT_STRAY;
    if (!place->note.sent || is_early(place, replica->parts_kept_ms) ||
        (name && !replica_covers(known->registered, name)))
        return VERDICT_AGAIN;
    return VERDICT_UNKNOWN;
}

/* The number of parts with one verdict, and the first of them. */
struct tally {
    size_t n;
    const struct commit_part *first;
};

static void give_verdict(struct commit_part *part, enum verdict verdict, struct tally *tallies)
{
    part->fate = verdict == VERDICT_ATTACHED ? FATE_SURE
                 : verdict == VERDICT_AGAIN  ? FATE_AGAIN
                 : verdict == VERDICT_ANEW   ? FATE_ANEW
                                             : FATE_OPEN;
    part->hopeless = verdict == VERDICT_UNKNOWN;
    if (tallies[verdict].n++ == 0)
        tallies[verdict].first = part;
}

static void tell_unknown(struct commit *commit, const struct tally *tally)
{
    const struct chxa_target *target = commit_table(commit)->target;
    const struct chxa_part *part = &tally->first->part;
    char name[STAGING_DIR_BYTES_MAX + 1];
    staging_dir_name(commit->op.xid, name);
    error_set(&commit->doubt, CHXA_E_BLOCKED,
              "hazard: it is no longer known whether %zu parts of %s.%s were attached; the "
              "first is %s (%llu rows). "
              "They are staged in %s/chxa/%s. Look for their rows in the table: if they are there, "
              "remove the folder %llu; "
              "if not, remove what the table has of them in detached/, and add the line 'back %llu "
              ";' to the file journal",
              tally->n, target->database, target->table, part->name, (unsigned long long)part->rows,
              target->roots[part->disk], name, (unsigned long long)part->number,
              (unsigned long long)part->number);
}

/* Sets commit->doubt if parts must wait for ClickHouse or for an operator. */
static void tell_doubts(struct commit *commit, const struct tally *tallies)
{
    const struct chxa_target *target = commit_table(commit)->target;
    const struct tally *both = &tallies[VERDICT_BOTH], *stray = &tallies[VERDICT_STRAY];
    error_clear(&commit->doubt);
    if (stray->n)
        error_set(&commit->doubt, CHXA_E_BLOCKED,
                  "%zu parts of %s.%s, the first is %s, are on this replica, but not in its "
                  "ZooKeeper. ClickHouse moves them to detached/ within minutes, and the commit "
                  "then continues",
                  stray->n, target->database, target->table, stray->first->part.name);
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
    for (size_t i = 0; i < table->n_parts; i++)
        if (is_in_doubt(&table->parts[i]))
            give_verdict(&table->parts[i],
                         judge_by_name(&table->parts[i].place, known, table->replica), tallies);
    tell_doubts(commit, tallies);
    op_next(&commit->op);
}

/* ---- confirm, by hash ---- */

/* Returns the in-doubt parts that have a hash, as many as fit in one query. */
static struct commit_part **doubted_parts(const struct commit_table *table, size_t *ret_n)
{
    struct commit_part **parts = mem_array(HASHES_MAX, sizeof *parts);
    *ret_n = 0;
    for (size_t i = 0; i < table->n_parts && *ret_n < HASHES_MAX; i++)
        if (is_in_doubt(&table->parts[i]) && table->parts[i].place.note.hash[0])
            parts[(*ret_n)++] = &table->parts[i];
    return parts;
}

static void lists_read(void *arg, int code, struct error *error, const struct replica_lists *lists)
{
    struct commit *commit = arg;
    struct tally tallies[VERDICT_COUNT] = {{0}};
    const struct replica *replica = commit_table(commit)->replica;
    size_t n;
    struct commit_part **parts = doubted_parts(commit_table(commit), &n);
    for (size_t i = 0; code == 0 && i < n; i++)
        give_verdict(parts[i], judge_by_hash(&parts[i]->place, &parts[i]->trace, lists, replica),
                     tallies);
    free(parts);
    if (code) {
        commit_wait_for_clickhouse(commit, error);
        return;
    }
    tell_doubts(commit, tallies);
    op_next(&commit->op);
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
    for (size_t i = 0; i < n; i++)
        parts[i]->trace = traces[i];
    free(parts);
    replica_lists_load(commit->op.coord->client, commit_table(commit)->replica, true,
                       commit->op.coord->config->clickhouse_timeout_ms, lists_read, commit);
}

void commit_confirm(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    uint64_t timeout_ms = op->coord->config->clickhouse_timeout_ms;
    size_t n;
    if (!table->now.replicated) {
        error_set(&op->error, CHXA_E_BLOCKED,
                  "%s.%s is not replicated any more: its ZooKeeper cannot tell which parts it has",
                  table->target->database, table->target->table);
        commit_trouble(commit, &op->error);
        return;
    }
    struct commit_part **parts = doubted_parts(table, &n);
    const char **hashes = mem_array(n, sizeof *hashes);
    for (size_t i = 0; i < n; i++)
        hashes[i] = parts[i]->place.note.hash;
    if (n)
        replica_traces_load(op->coord->client, table->replica, hashes, n, timeout_ms, traces_known,
                            commit);
    else
        replica_parts_load(op->coord->client, table->replica, timeout_ms, parts_known, commit);
    free(hashes);
    free(parts);
}

/* ---- settle ---- */

static bool goes_again(const struct commit_part *part)
{
    return part->fate == FATE_AGAIN || part->fate == FATE_ANEW;
}

/* ClickHouse may have detached a missing clone since we searched for it. Cancels the retry of such
 * a part: it is not lost, and the next "look" finds it. */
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
        if (part->place.waits == NULL && (now[at].waits || now[at].active))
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
    if (code == 0 && (part->place.waits == NULL || part->fate == FATE_ANEW))
        code = staged_note_back(root, commit->op.xid, &part->part, part->fate == FATE_ANEW, fsync,
                                error);
    return code;
}

static void settle_work(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    const struct commit_table *table = commit_table(commit);
    op->work_code = keep_what_came_back(commit, &op->work_error);
    for (size_t i = 0; op->work_code == 0 && i < table->n_parts; i++) {
        const struct commit_part *part = &table->parts[i];
        const char *root = table->target->roots[part->part.disk];
        if (goes_again(part)) {
            op->work_code = take_back(commit, part, &op->work_error);
        } else if (part->fate == FATE_SURE && part->place.kept) {
            /* The table has another copy, fetched from a replica that received the part in time. */
            if (part->place.waits)
                op->work_code = detached_remove(table->paths[part->part.disk], part->place.waits,
                                                part->place.inode, &op->work_error);
            if (op->work_code == 0)
                op->work_code =
                    staged_remove_part(op->xid, root, part->part.number, &op->work_error);
        }
    }
}

static void settled(struct op *op)
{
    struct commit *commit = (struct commit *)op;
    struct commit_table *table = commit_table(commit);
    bool again = false, doubt = commit->doubt.code != 0;
    if (commit_work_failed(op)) {
        error_clear(&commit->doubt); /* must not carry over to the next table */
        return;
    }
    for (size_t i = 0; i < table->n_parts; i++) {
        struct commit_part *part = &table->parts[i];
        if (part->fate == FATE_SURE)
            part->place.kept = false;
        else if (part->fate != FATE_GIVEN_UP && part->todo != PART_DONE)
            again = true; /* a PART_DONE part was unstaged by an earlier attempt */
        if (goes_again(part))
            part->fate = FATE_OPEN;
    }
    if (doubt) {
        commit_trouble(commit, &commit->doubt);
    } else if (!again) {
        table->done = true;
        commit_next_table(commit);
    } else if (commit->rejection.code && !commit->passing) {
        error_set(&op->error, CHXA_E_BLOCKED, "%s", error_message(&commit->rejection));
        op_next(op); /* retreat */
    } else {
        table->unsure = true;
        table->looked = false;
        commit_wait(commit, commit_quiet);
    }
}

bool commit_is_unsettled(const struct commit_table *table)
{
    for (size_t i = 0; i < table->n_parts; i++)
        if (goes_again(&table->parts[i]) ||
            (table->parts[i].fate == FATE_SURE && table->parts[i].place.kept))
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
