/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps of a pass. See cover.h.
 *
 * Their order is the proof that a part is absent: "source" sees that the owner's replica is gone,
 * then "traces" does not find the part, and then "gap" shows that the lists have lost nothing.
 *
 * After a crash, the next process starts over from the journal, and withdraws or renews all offers.
 */
#include "op/copies/cover_private.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/record_branch.h"
#include "op/shards/peers.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>

#define HASHES_MAX   1000u  /* per query */
#define PAUSE_MIN_MS 1000u  /* between passes, unless the holder's record has changed */
#define PAUSE_MAX_MS 30000u /* while the source runs: a replica may lag for long */
#define FETCH_MS     3000u  /* until then, a missing part is most likely on its way */
#define JOURNAL_MS   30000u /* between two lines with counts */

struct pass {
    struct op op;
    struct cover *cover;
    const struct chxa_record *holder; /* NULL: it only withdraws */
    json_t *copy;                     /* the holder's */
    cover_cb *done;
    void *arg;
    bool asked;
    bool withdraws;   /* the verdict stands; only offers are left to remove */
    size_t at, from;  /* the current table, and its first part that this step has not asked about */
    size_t until;     /* … and the first one after the running query */
    bool source_runs; /* its node does, and has not restarted since it wrote the record */
    bool writes_counts; /* in "note" */
};

static op_step_run cover_read, cover_find, cover_table, cover_replica, cover_source, cover_counts,
    cover_traces, cover_gap, cover_log, cover_queue, cover_losses, cover_offer, cover_note;

/* "find" to "offer" run for each table. A part that was fetched as usual needs only "find". */
static const struct op_step cover_steps[] = {
    {"read", cover_read},       /* read the journal and the hashes */
    {"find", cover_find},       /* look for the hashes in system.parts */
    {"table", cover_table},     /* check that the table exists and fits the parts */
    {"replica", cover_replica}, /* find its place in ZooKeeper */
    {"source", cover_source},   /* see whether the source's replica is active, or dropped */
    {"counts", cover_counts},   /* count ZooKeeper's lists; the only step before the decision */
    {"traces", cover_traces},   /* look for the hashes in the lists */
    {"gap", cover_gap},         /* check that the lists are whole */
    {"log", cover_log},         /* wait until the queue has the published parts' entries */
    {"queue", cover_queue},     /* wait until it has worked them off */
    {"losses", cover_losses},   /* check that ClickHouse has emptied no part for that */
    {"offer", cover_offer},     /* put clones into detached/, or take them back */
    {"note", cover_note},       /* sync what was found, and journal it as done */
};

OP_KIND(cover);

/* ---- the cover ---- */

static void take_table(struct cover_table *table, const struct chxa_record *record,
                       const struct chxa_target *target)
{
    struct chxa_part *parts = record_parts(record, target, &table->n_parts);
    table->target = (struct chxa_target){.database = mem_strdup(target->database),
                                         .table = mem_strdup(target->table),
                                         .schema = mem_strdup(target->schema),
                                         .roots = mem_array(target->n_roots, sizeof(char *)),
                                         .n_roots = target->n_roots};
    for (size_t i = 0; i < target->n_roots; i++)
        table->target.roots[i] = mem_strdup(target->roots[i]);
    table->parts = mem_array(table->n_parts, sizeof *table->parts);
    for (size_t i = 0; i < table->n_parts; i++) {
        table->parts[i].part = parts[i];
        table->parts[i].part.name = mem_strdup(parts[i].name);
        table->parts[i].part.partition_id = mem_strdup(parts[i].partition_id);
    }
    free(parts);
}

struct cover *cover_new(const struct txn *txn, bool may_have_offers)
{
    struct cover *cover = mem_alloc(sizeof *cover);
    const struct chxa_target **targets = txn_targets(txn, &cover->n_tables);
    cover->coord = txn->coord;
    cover->xid = mem_strdup(txn_xid(txn));
    cover->at_owner = txn->record.copy_of == NULL;
    cover->tables = mem_array(cover->n_tables, sizeof *cover->tables);
    for (size_t i = 0; i < cover->n_tables; i++) {
        take_table(&cover->tables[i], &txn->record, targets[i]);
        cover->tables[i].may_have_offers = may_have_offers && cover->tables[i].n_parts;
    }
    free(targets);
    return cover;
}

static void forget_pass(struct cover_table *table)
{
    replica_free(table->replica);
    mem_free_texts(table->paths, table->target.n_roots);
    table->replica = NULL;
    table->paths = NULL;
    table->gone = table->dropped = table->losses = false;
    for (size_t i = 0; i < table->n_parts; i++) {
        struct cover_part *part = &table->parts[i];
        if (part->standing == STANDING_UNKNOWN || part->standing == STANDING_ABSENT)
            part->standing = part->published ? STANDING_PUBLISHED : STANDING_OPEN;
    }
}

void cover_free(struct cover *cover)
{
    if (cover == NULL)
        return;
    for (size_t i = 0; i < cover->n_tables; i++) {
        struct cover_table *table = &cover->tables[i];
        forget_pass(table);
        for (size_t j = 0; j < table->n_parts; j++) {
            chxa_part_clear(&table->parts[j].part);
            free(table->parts[j].folder);
        }
        free(table->parts);
        chxa_target_clear(&table->target);
    }
    free(cover->tables);
    free(cover->reason);
    free(cover->xid);
    free(cover);
}

static struct pass *start(struct cover *cover, cover_cb *done, void *arg)
{
    struct pass *pass = mem_alloc(sizeof *pass);
    pass->cover = cover;
    pass->done = done;
    pass->arg = arg;
    pass->op.xid = mem_strdup(cover->xid);
    op_start(&pass->op, &cover_kind, cover->coord, NULL, NULL);
    return pass;
}

void cover_pass(struct cover *cover, const struct chxa_record *holder, bool asked, cover_cb *done,
                void *arg)
{
    struct pass *pass = start(cover, done, arg);
    pass->holder = holder;
    pass->copy = chxa_copy_read(holder);
    pass->asked = asked;
}

void cover_withdraw(struct cover *cover, cover_cb *done, void *arg)
{
    cover->verdict = COVER_USELESS;
    mem_replace(&cover->reason, NULL);
    start(cover, done, arg)->withdraws = true;
}

/* ---- iterating ---- */

static struct cover_table *current(const struct pass *pass)
{
    return &pass->cover->tables[pass->at];
}

static const json_t *noted(const struct pass *pass)
{
    return chxa_copy_table(pass->copy, &current(pass)->target);
}

static bool is_decided(const struct pass *pass)
{
    return pass->holder->state != CHXA_PREPARED;
}

static void set_standing(struct cover_table *table, enum standing from, enum standing to)
{
    for (size_t i = 0; i < table->n_parts; i++) {
        struct cover_part *part = &table->parts[i];
        if (part->standing != from)
            continue;
        part->standing = to;
        part->published = part->published || to == STANDING_AWAITED;
    }
}

/* For all parts that the replica lacks. */
static void set_lacking(struct cover_table *table, enum standing to)
{
    for (enum standing from = STANDING_OPEN; from <= STANDING_UNKNOWN; from++)
        set_standing(table, from, to);
}

static bool lacks_any(const struct cover_table *table)
{
    for (size_t i = 0; i < table->n_parts; i++)
        if (cover_lacks(&table->parts[i]))
            return true;
    return false;
}

/* True unless the replica has all its parts. */
static bool is_open(const struct cover_table *table)
{
    return cover_count(table, STANDING_FOUND) + cover_count(table, STANDING_COVERED) <
           table->n_parts;
}

/* Continues with the first table from `at` on that has work. */
static void take_turn(struct pass *pass)
{
    for (; pass->at < pass->cover->n_tables; pass->at++) {
        struct cover_table *table = current(pass);
        op_step_run *step = pass->withdraws    ? (table->may_have_offers ? cover_table : NULL)
                            : is_decided(pass) ? cover_find
                            : is_open(table)   ? cover_replica
                                               : NULL;
        if (step) {
            forget_pass(table);
            pass->from = 0;
            op_goto(&pass->op, step);
            return;
        }
    }
    if (pass->withdraws)
        op_end(&pass->op, 0);
    else
        op_goto(&pass->op, cover_note);
}

static void next_table(struct pass *pass)
{
    pass->at++;
    take_turn(pass);
}

static bool has_failed(struct pass *pass, int code, struct error *error)
{
    if (code)
        op_next_or_end(&pass->op, code, error);
    return code != 0;
}

/* Returns the hashes of the next parts that the replica lacks, as many as fit in one query. */
static const char **next_hashes(struct pass *pass, size_t *ret_n)
{
    const struct cover_table *table = current(pass);
    const char **hashes = mem_array(HASHES_MAX, sizeof *hashes);
    *ret_n = 0;
    for (pass->until = pass->from; pass->until < table->n_parts && *ret_n < HASHES_MAX;
         pass->until++)
        if (cover_lacks(&table->parts[pass->until]))
            hashes[(*ret_n)++] = table->parts[pass->until].hash;
    return hashes;
}

/* ---- read ---- */

/* A pod that came back with an empty disk runs again, and serves nothing. */
static bool source_runs(const struct pass *pass)
{
    const struct cover *cover = pass->cover;
    const char *source = cover->at_owner ? member_text(pass->copy, "node") : pass->holder->owner;
    const struct store_node *node = peers_find(cover->coord->peers, source);
    return node && node->live && (cover->at_owner || node->epoch == pass->holder->node_epoch);
}

static bool is_due(const struct pass *pass, uint64_t now_ms)
{
    const struct cover *cover = pass->cover;
    uint64_t pause_ms =
        cover->since_ms && pass->source_runs && !pass->asked ? (now_ms - cover->since_ms) / 4 : 0;
    pause_ms = pause_ms < PAUSE_MIN_MS ? PAUSE_MIN_MS : pause_ms;
    pause_ms = pause_ms > PAUSE_MAX_MS ? PAUSE_MAX_MS : pause_ms;
    return cover->passed_ms == 0 || cover->version != pass->holder->version ||
           cover->verdict >= COVER_READY || now_ms >= cover->passed_ms + pause_ms;
}

static void take_counts(struct cover_table *table)
{
    if (table->next_counted_ms == 0)
        return;
    table->counts = table->next_counts;
    table->counted_ms = table->next_counted_ms;
    table->next_counted_ms = 0;
}

static void begin_tables(struct pass *pass)
{
    struct cover *cover = pass->cover;
    for (pass->at = 0; pass->at < cover->n_tables; pass->at++) {
        struct cover_table *table = current(pass);
        forget_pass(table);
        table->served = pass->source_runs;
        if ((uint64_t)member_number(noted(pass), "log") > table->counts.log)
            table->counts = (struct replica_counts){(uint64_t)member_number(noted(pass), "log"),
                                                    (uint64_t)member_number(noted(pass), "ids")};
        if (!is_decided(pass)) /* they were read before the holder's record */
            take_counts(table);
        if (cover_is_published(pass->holder))
            set_standing(table, STANDING_OPEN, STANDING_PUBLISHED);
    }
    pass->at = 0;
    take_turn(pass);
}

static void read_work(struct op *op)
{
    op->work_code = cover_read_files(((struct pass *)op)->cover, &op->work_error);
}

static void was_read(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    if (has_failed(pass, op->work_code, &op->work_error))
        return;
    pass->cover->is_read = true;
    begin_tables(pass);
}

static void cover_read(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    struct cover *cover = pass->cover;
    uint64_t now_ms = clock_monotonic_ms();
    if (pass->withdraws) {
        take_turn(pass);
        return;
    }
    pass->source_runs = source_runs(pass);
    if (!is_due(pass, now_ms)) {
        op_end(op, 0);
        return;
    }
    cover->version = pass->holder->version;
    cover->passed_ms = now_ms;
    if (cover->since_ms == 0 && is_decided(pass))
        cover->since_ms = now_ms;
    if (cover->is_read && cover->verdict != COVER_STUCK) /* else a person may have added lines */
        begin_tables(pass);
    else
        op_blocking(op, read_work, was_read);
}

/* ---- find ---- */

static void folders_known(void *arg, int code, struct error *error, const json_t *folders)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    if (has_failed(pass, code, error))
        return;
    for (; pass->from < pass->until; pass->from++) {
        struct cover_part *part = &table->parts[pass->from];
        if (cover_lacks(part) && json_object_get(folders, part->hash)) {
            part->standing = STANDING_FOUND;
            mem_replace(&part->folder, member_text(folders, part->hash));
        }
    }
    op_goto(&pass->op, cover_find);
}

static void cover_find(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    const struct cover_table *table = current(pass);
    bool is_early = pass->source_runs && !pass->asked && pass->holder->picked == NULL &&
                    clock_monotonic_ms() < pass->cover->since_ms + FETCH_MS;
    size_t n;
    const char **hashes = next_hashes(pass, &n);
    if (n)
        replica_folders_load(op->coord, &table->target, hashes, n, folders_known, pass);
    else if (table->may_have_offers || (is_open(table) && !is_early))
        op_next(op);
    else
        next_table(pass);
    free(hashes);
}

/* ---- table, replica, source ---- */

/* If the source runs, it still has the rows, or they were dropped on purpose. A commit of rows that
 * were never sent says by itself what is wrong. */
static void lose_table(struct pass *pass)
{
    struct cover_table *table = current(pass);
    table->gone = true;
    if (pass->withdraws)
        return;
    if (pass->holder->state == CHXA_COMMITTED && pass->source_runs)
        set_lacking(table, STANDING_MISSING);
    else if (chxa_picked_unsent(pass->holder))
        set_standing(table, STANDING_OPEN, STANDING_ABSENT);
}

static void table_known(void *arg, int code, struct error *error, struct ch_table *found)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    const struct txn *txn = txn_find(pass->op.coord, pass->op.xid);
    if (code == CHXA_E_TARGET_NOT_FOUND || code == CHXA_E_TARGET_UNSUPPORTED) {
        lose_table(pass);
        table->may_have_offers = table->may_have_offers && lacks_any(table) && !pass->withdraws;
        next_table(pass);
        return;
    }
    if (has_failed(pass, code, error))
        return;
    table->paths = table_paths_by_root(found, &table->target);
    table->fits = txn && txn_check_schema(txn, &table->target, found, error) == 0;
    if (!found->replicated ||
        (!table->fits && !table_schema_same_table(table->target.schema, found->schema)))
        lose_table(pass);
    op_goto(&pass->op,
            pass->withdraws || table->gone || !is_open(table) ? cover_offer : cover_replica);
}

static void cover_table(struct op *op)
{
    const struct chxa_target *target = &current((struct pass *)op)->target;
    table_cache_load(op->coord->tables, &op->coord->caps, TABLE_KNOWN, target->database,
                     target->table, target->schema, op->coord->config->clickhouse_timeout_ms,
                     table_known, op);
}

static void replica_known(void *arg, int code, struct error *error, struct replica *replica)
{
    struct pass *pass = arg;
    if (has_failed(pass, code, error))
        return;
    current(pass)->replica = replica;
    op_goto(&pass->op, is_decided(pass) ? cover_source : cover_counts);
}

static void cover_replica(struct op *op)
{
    const struct chxa_target *target = &current((struct pass *)op)->target;
    replica_load(op->coord->client, &op->coord->caps, target->database, target->table,
                 op->coord->config->clickhouse_timeout_ms, replica_known, op);
}

static void load_view(struct pass *pass, replica_view_cb *done)
{
    replica_view_load(pass->op.coord, current(pass)->replica, member_text(noted(pass), "replica"),
                      done, pass);
}

static bool view_failed(struct pass *pass, int code, struct error *error,
                        const struct replica_view *view)
{
    const struct cover_table *table = current(pass);
    if (code == 0 && view->readonly)
        code = error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s.%s is read-only",
                         table->target.database, table->target.table);
    return has_failed(pass, code, error);
}

static void source_known(void *arg, int code, struct error *error, const struct replica_view *view)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    const struct chxa_record *holder = pass->holder;
    table->dropped = code == 0 && view->born != (uint64_t)member_number(noted(pass), "born");
    if (table->dropped && pass->cover->at_owner) { /* it is our own, and will never have them */
        set_lacking(table, STANDING_MISSING);
        op_goto(&pass->op, cover_offer);
        return;
    }
    if (view_failed(pass, code, error, view))
        return;
    table->served = pass->source_runs && view->active && !table->dropped;
    table->losses = view->lost != (uint64_t)member_number(noted(pass), "lost");
    bool is_owners_turn = table->served && holder->state == CHXA_COMMITTING && !holder->picked;
    bool traces = table->losses || (cover_count(table, STANDING_OPEN) && !is_owners_turn);
    op_goto(&pass->op, traces ? cover_counts : cover_log);
}

static void cover_source(struct op *op)
{
    load_view((struct pass *)op, source_known);
}

/* ---- counts, traces, gap ---- */

static void counts_known(void *arg, int code, struct error *error,
                         const struct replica_lists *lists)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    if (has_failed(pass, code, error))
        return;
    table->replica->newer_ids = lists->newer_ids;
    table->next_counts = lists->now;
    table->next_counted_ms = clock_monotonic_ms();
    pass->from = 0;
    if (is_decided(pass))
        op_next(&pass->op);
    else
        next_table(pass);
}

static void cover_counts(struct op *op)
{
    replica_lists_load(op->coord->client, current((struct pass *)op)->replica, false,
                       op->coord->config->clickhouse_timeout_ms, counts_known, op);
}

static void traces_known(void *arg, int code, struct error *error,
                         const struct replica_trace *traces, size_t n)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    if (has_failed(pass, code, error))
        return;
    for (size_t at = 0; at < n; pass->from++) {
        struct cover_part *part = &table->parts[pass->from];
        if (!cover_lacks(part))
            continue;
        const struct replica_trace *trace = &traces[at++];
        if (trace->emptied && table->losses && !trace->served)
            part->standing = STANDING_EMPTIED;
        else if ((trace->listed || trace->served) && part->standing == STANDING_OPEN)
            part->standing = STANDING_PUBLISHED;
    }
    op_goto(&pass->op, cover_traces);
}

static void cover_traces(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    size_t n;
    const char **hashes = next_hashes(pass, &n);
    if (n)
        replica_traces_load(op->coord->client, current(pass)->replica, hashes, n,
                            op->coord->config->clickhouse_timeout_ms, traces_known, pass);
    else
        op_next(op);
    free(hashes);
}

static void gap_known(void *arg, int code, struct error *error, const struct replica_lists *lists)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    if (has_failed(pass, code, error))
        return;
    bool early = table->counted_ms &&
                 clock_monotonic_ms() - table->counted_ms < table->replica->ids_kept_ms / 2;
    bool whole = replica_lists_whole(lists, &table->counts, early, table->replica->ids_max);
    set_standing(table, STANDING_OPEN, whole ? STANDING_ABSENT : STANDING_UNKNOWN);
    if (whole)
        take_counts(table);
    op_next(&pass->op);
}

static void cover_gap(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    struct cover_table *table = current(pass);
    if (chxa_picked_unsent(pass->holder))
        set_standing(table, STANDING_OPEN, STANDING_ABSENT);
    if (cover_count(table, STANDING_OPEN))
        replica_lists_load(op->coord->client, table->replica, true,
                           op->coord->config->clickhouse_timeout_ms, gap_known, pass);
    else
        op_next(op);
}

/* ---- log, queue, losses ---- */

static void log_known(void *arg, int code, struct error *error, const struct replica_view *view)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    if (view_failed(pass, code, error, view))
        return;
    if (cover_count(table, STANDING_AWAITED) == 0) {
        set_standing(table, STANDING_PUBLISHED, STANDING_AWAITED);
        table->log_last = view->log_last;
        table->last_fetch = 0;
    }
    op_goto(&pass->op, view->log_next > table->log_last ? cover_queue : cover_offer);
}

static void cover_log(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    const struct cover_table *table = current(pass);
    if (cover_count(table, STANDING_PUBLISHED) || cover_count(table, STANDING_AWAITED))
        load_view(pass, log_known);
    else
        op_goto(op, cover_offer);
}

static void fetches_known(void *arg, int code, struct error *error, uint64_t first, uint64_t last)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    if (has_failed(pass, code, error))
        return;
    table->last_fetch = table->last_fetch ? table->last_fetch : last;
    bool is_over = first == 0 || first > table->last_fetch;
    if (is_over)
        set_standing(table, STANDING_AWAITED, STANDING_FETCHED);
    op_goto(&pass->op, is_over ? cover_losses : cover_offer);
}

static void cover_queue(struct op *op)
{
    const struct cover_table *table = current((struct pass *)op);
    json_t *partitions = mem_made(json_object());
    for (size_t i = 0; i < table->n_parts; i++)
        if (table->parts[i].standing == STANDING_AWAITED)
            json_object_set_new(partitions, table->parts[i].part.partition_id, json_true());
    replica_fetches_load(op->coord, table->replica, partitions, fetches_known, op);
    json_decref(partitions);
}

static void losses_known(void *arg, int code, struct error *error, const struct replica_view *view)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    if (view_failed(pass, code, error, view))
        return;
    bool losses = view->lost != (uint64_t)member_number(noted(pass), "lost");
    /* After a new loss, the next pass looks whether it was ours. */
    set_standing(table, STANDING_FETCHED,
                 !losses         ? STANDING_FOUND
                 : table->losses ? STANDING_UNKNOWN
                                 : STANDING_PUBLISHED);
    op_next(&pass->op);
}

static void cover_losses(struct op *op)
{
    load_view((struct pass *)op, losses_known);
}

/* ---- offer ---- */

static bool is_to_offer(const struct pass *pass)
{
    const struct cover_table *table = current(pass);
    return !pass->withdraws && !table->served && table->fits && lacks_any(table);
}

static void offer_work(struct op *op)
{
    const struct pass *pass = (const struct pass *)op;
    op->work_code = cover_offer_files(pass->cover, current(pass), is_to_offer(pass),
                                      member_number(noted(pass), "version"), &op->work_error);
}

static void offered(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    if (has_failed(pass, op->work_code, &op->work_error))
        return;
    current(pass)->may_have_offers = is_to_offer(pass);
    next_table(pass);
}

static void cover_offer(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    struct cover_table *table = current(pass);
    table->may_have_offers = table->may_have_offers || is_to_offer(pass);
    if (!table->may_have_offers) {
        next_table(pass);
        return;
    }
    op_blocking(op, offer_work, offered);
    op_sent(op);
}

/* ---- note, and the verdict ---- */

static void note_work(struct op *op)
{
    const struct pass *pass = (const struct pass *)op;
    op->work_code = cover_note_files(pass->cover, pass->writes_counts, &op->work_error);
}

static void was_noted(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    struct cover *cover = pass->cover;
    if (has_failed(pass, op->work_code, &op->work_error))
        return;
    if (is_decided(pass))
        cover_judge(cover, pass->holder, pass->copy);
    else
        mem_replace(&cover->reason, NULL);
    pass->withdraws = cover->verdict >= COVER_READY;
    pass->at = 0;
    if (pass->withdraws)
        take_turn(pass);
    else
        op_end(op, 0);
}

static void cover_note(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    struct cover *cover = pass->cover;
    if (cover->journaled_ms == 0)
        cover->journaled_ms = cover->passed_ms;
    pass->writes_counts = cover->passed_ms >= cover->journaled_ms + JOURNAL_MS;
    if (pass->writes_counts)
        cover->journaled_ms = cover->passed_ms;
    op_blocking(op, note_work, was_noted);
    op_sent(op);
}

static void cover_finished(struct op *op, int code)
{
    struct pass *pass = (struct pass *)op;
    struct cover *cover = pass->cover;
    if (code) {
        cover->verdict = COVER_WAITS;
        cover->is_read = false; /* the folder may be gone */
        mem_replace(&cover->reason, error_message(&op->error));
    }
    /* A replica may return with a new queue. */
    for (size_t i = 0; code && i < cover->n_tables; i++) {
        set_standing(&cover->tables[i], STANDING_AWAITED, STANDING_PUBLISHED);
        set_standing(&cover->tables[i], STANDING_FETCHED, STANDING_PUBLISHED);
    }
    pass->done(pass->arg, cover->verdict, cover->reason);
}

static void cover_release(struct op *op)
{
    json_decref(((struct pass *)op)->copy);
    free(op);
}
