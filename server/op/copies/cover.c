/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps of a pass. See cover.h.
 *
 * Their order is the proof that a part is absent: "source" sees that the owner's replica is gone,
 * then "traces" does not find the part, and then "gap" shows that the lists have lost nothing.
 * Likewise, "source" and "losses" enclose all that shows a part to be there.
 *
 * After a crash, the next process starts over from the journal, and withdraws or renews all offers.
 */
#include "op/copies/cover_private.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_sync.h"
#include "op/shards/peers.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "record/record_branch.h"
#include "tables/table_order.h"

#include <stdlib.h>

#define HASHES_MAX   1000u  /* per query */
#define PAUSE_MIN_MS 1000u  /* between passes, unless the holder's record has changed */
#define PAUSE_MAX_MS 30000u /* while the source runs: a replica may lag for long */
#define FETCH_MS     3000u  /* until then, a missing part is most likely on its way */
#define JOURNAL_MS   30000u /* between two lines with counts */
/* A member of ZooKeeper that is further behind has lost its sessions. */
#define STALE_MAX_MS 60000u
/* A table is missing for a while when it is restarted, restored or created again. */
#define GONE_MS 30000u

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
    cover_traces, cover_gap, cover_log, cover_queue, cover_prove, cover_losses, cover_offer,
    cover_note;

/* "find" to "offer" run for each table. Parts that were fetched as usual skip "source" to "queue". */
static const struct op_step cover_steps[] = {
    /* read the journal and the hashes */
    {"read", cover_read, STEP_READS, FOR_COPIES},
    /* look for the hashes among the active parts */
    {"find", cover_find, STEP_READS, FOR_COPIES},
    /* check that the table exists and fits the parts */
    {"table", cover_table, STEP_READS | STEP_CACHED, FOR_COPIES},
    /* find its place in ZooKeeper */
    {"replica", cover_replica, STEP_READS, FOR_COPIES},
    /* see whether the source's replica is active, or dropped */
    {"source", cover_source, STEP_READS, FOR_COPIES},
    /* count ZooKeeper's lists; the only step before the decision */
    {"counts", cover_counts, STEP_READS, FOR_COPIES},
    /* look for the hashes in the lists */
    {"traces", cover_traces, STEP_READS, FOR_COPIES},
    /* check that the lists are whole */
    {"gap", cover_gap, STEP_READS, FOR_COPIES},
    /* wait until the queue has the published parts' entries */
    {"log", cover_log, STEP_READS, FOR_COPIES},
    /* wait until it has worked them off */
    {"queue", cover_queue, STEP_READS, FOR_COPIES},
    /* look for the parts among those that are registered */
    {"prove", cover_prove, STEP_READS, FOR_COPIES},
    /* check that the table has not changed meanwhile */
    {"losses", cover_losses, STEP_READS, FOR_COPIES},
    /* put clones into detached/, or take them back */
    {"offer", cover_offer, STEP_SENDS, FOR_COPIES},
    /* sync what was found, and journal it as done */
    {"note", cover_note, STEP_SENDS, FOR_COPIES},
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
    table->is_ordered = table->n_parts && table_order_matters_staged(target->schema);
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
    cover->prepared_s =
        (uint64_t)(txn->record.prepared_ms ? txn->record.prepared_ms : txn->record.created_ms) /
        1000;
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
    table->gone = table->dropped = table->viewed = table->restored = table->losses = false;
    for (size_t i = 0; i < table->n_parts; i++) {
        struct cover_part *part = &table->parts[i];
        if (part->standing == STANDING_UNKNOWN || part->standing == STANDING_ABSENT)
            part->standing = part->before;
        part->proof = PROOF_NONE;
        mem_replace(&part->folder, NULL);
    }
}

/* Sets the awaited and fetched parts back to PUBLISHED, because the replica may have a new
 * queue. */
static void forget_round(struct cover_table *table)
{
    cover_set_standing(table, STANDING_AWAITED, STANDING_PUBLISHED);
    cover_set_standing(table, STANDING_FETCHED, STANDING_PUBLISHED);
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
            free(table->parts[j].name);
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

/* Returns what the holder's record has noted about the current table. */
static const json_t *noted(const struct pass *pass)
{
    return chxa_copy_table(pass->copy, &current(pass)->target);
}

static bool is_decided(const struct pass *pass)
{
    return pass->holder->state != CHXA_PREPARED;
}

/* Gives this standing to all parts that the replica lacks. */
static void set_lacking(struct cover_table *table, enum standing to)
{
    for (enum standing from = STANDING_OPEN; from <= STANDING_UNKNOWN; from++)
        cover_set_standing(table, from, to);
}

static bool lacks_any(const struct cover_table *table)
{
    for (size_t i = 0; i < table->n_parts; i++)
        if (cover_lacks(&table->parts[i]))
            return true;
    return false;
}

/* True if an active part has the hash of each one that is not proven yet. */
static bool seems_whole(const struct cover_table *table)
{
    size_t n = cover_count(table, STANDING_COVERED);
    for (size_t i = 0; i < table->n_parts; i++)
        n += table->parts[i].folder != NULL;
    return n == table->n_parts;
}

static bool is_nameless(const struct cover_part *part)
{
    return cover_lacks(part) && part->standing != STANDING_OPEN && part->name == NULL;
}

static bool has_nameless(const struct cover_table *table)
{
    for (size_t i = 0; i < table->n_parts; i++)
        if (is_nameless(&table->parts[i]))
            return true;
    return false;
}

/* Returns the partitions of the parts with these standings, as the keys of a new object. */
static json_t *partitions_of(const struct cover_table *table, enum standing first,
                             enum standing last)
{
    json_t *partitions = mem_made(json_object());
    for (size_t i = 0; i < table->n_parts; i++)
        if (table->parts[i].standing >= first && table->parts[i].standing <= last)
            json_object_set_new(partitions, table->parts[i].part.partition_id, json_true());
    return partitions;
}

/* True unless the replica has all its parts. */
static bool is_open(const struct cover_table *table)
{
    return cover_count(table, STANDING_FOUND) + cover_count(table, STANDING_COVERED) <
           table->n_parts;
}

/* Continues with the first table from `at` on that has work. */
static void continue_pass(struct pass *pass)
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
    continue_pass(pass);
}

[[nodiscard]] static bool failure_ends_step(struct pass *pass, int code, struct error *error)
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

static const struct store_node *source_node(const struct pass *pass)
{
    const struct cover *cover = pass->cover;
    return peers_find(cover->coord->peers,
                      cover->at_owner ? member_text(pass->copy, "node") : pass->holder->owner);
}

/* True if the source's node is live and, for a copy, has not restarted since it wrote the holder's
 * record. A pod that came back with an empty disk runs again, and serves nothing. */
static bool source_runs(const struct pass *pass)
{
    const struct cover *cover = pass->cover;
    const struct store_node *node = source_node(pass);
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
            cover_set_standing(table, STANDING_OPEN, STANDING_PUBLISHED);
    }
    pass->at = 0;
    continue_pass(pass);
}

static void read_work(struct op *op)
{
    op->work_code = cover_read_files(((struct pass *)op)->cover, &op->work_error);
}

static void was_read(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    if (failure_ends_step(pass, op->work_code, &op->work_error))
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
        continue_pass(pass);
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
    if (cover->published_ms == 0 && cover_is_published(pass->holder))
        cover->published_ms = now_ms;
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
    if (failure_ends_step(pass, code, error))
        return;
    for (; pass->from < pass->until; pass->from++) {
        struct cover_part *part = &table->parts[pass->from];
        if (cover_lacks(part) && json_object_get(folders, part->hash))
            mem_replace(&part->folder, member_text(folders, part->hash));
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
    else if (table->may_have_offers || (is_open(table) && (!is_early || seems_whole(table))))
        op_next(op);
    else
        next_table(pass);
    free(hashes);
}

/* ---- table, replica, source ---- */

static void replica_known(void *arg, int code, struct error *error, struct replica *replica)
{
    struct pass *pass = arg;
    if (failure_ends_step(pass, code, error))
        return;
    current(pass)->replica = replica;
    current(pass)->gone_ms = 0;
    op_goto(&pass->op, !is_decided(pass)            ? cover_counts
                       : seems_whole(current(pass)) ? cover_prove
                                                    : cover_source);
}

/* Loads the replica of a lost table under its current name. If no such table has existed for
 * GONE_MS and the source runs, the lacking parts become UNKNOWN. Without its table, a copy waits
 * only for a source that is down: it may have the only rows. */
static void names_known(void *arg, int code, struct error *error, const char *database,
                        const char *name)
{
    struct pass *pass = arg;
    struct coord *coord = pass->op.coord;
    const struct store_node *source = source_node(pass);
    if (failure_ends_step(pass, code, error))
        return;
    if (name) {
        replica_load(coord->client, &coord->caps, database, name, replica_known, pass);
        return;
    }
    uint64_t *gone_ms = &current(pass)->gone_ms;
    *gone_ms = *gone_ms ? *gone_ms : pass->cover->passed_ms;
    if (source && source->live && pass->cover->passed_ms >= *gone_ms + GONE_MS)
        set_lacking(current(pass), STANDING_UNKNOWN);
    op_goto(&pass->op, cover_offer);
}

/* Marks the table as gone, and looks for it under its current name if the holder has committed. A
 * table that was renamed or created again may still get published parts. Parts that were never sent
 * become ABSENT, because their commit says by itself what is wrong. */
static void lose_table(struct pass *pass)
{
    struct cover_table *table = current(pass);
    table->gone = true;
    table->fits = false;
    if (!pass->withdraws && pass->holder->state == CHXA_COMMITTED && lacks_any(table)) {
        replica_names_load(pass->op.coord, &table->target, names_known, pass);
        return;
    }
    if (!pass->withdraws && chxa_picked_unsent(pass->holder))
        cover_set_standing(table, STANDING_OPEN, STANDING_ABSENT);
    op_goto(&pass->op, cover_offer);
}

static void table_known(void *arg, int code, struct error *error, struct ch_table *found)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    const struct txn *txn = txn_find(pass->op.coord, pass->op.xid);
    if (code == CHXA_E_TARGET_NOT_FOUND || code == CHXA_E_TARGET_UNSUPPORTED) {
        lose_table(pass);
        return;
    }
    if (failure_ends_step(pass, code, error))
        return;
    table->paths = table_paths_by_root(found, &table->target);
    table->fits = txn && txn_check_schema(txn, &table->target, found, error) == 0;
    if (!found->replicated ||
        (!table->fits && !table_schema_same_table(table->target.schema, found->schema)))
        lose_table(pass);
    else
        op_goto(&pass->op, pass->withdraws || !is_open(table) ? cover_offer : cover_replica);
}

static void cover_table(struct op *op)
{
    const struct chxa_target *target = &current((struct pass *)op)->target;
    table_cache_load(op->coord->tables, &op->coord->caps, TABLE_KNOWN, target->database,
                     target->table, target->schema, table_known, op);
}

static void cover_replica(struct op *op)
{
    const struct chxa_target *target = &current((struct pass *)op)->target;
    replica_load(op->coord->client, &op->coord->caps, target->database, target->table,
                 replica_known, op);
}

static void load_view(struct pass *pass, replica_view_cb *done)
{
    replica_view_load(pass->op.coord, current(pass)->replica, member_text(noted(pass), "replica"),
                      done, pass);
}

[[nodiscard]] static bool view_failure_ends_step(struct pass *pass, int code, struct error *error,
                                                 const struct replica_view *view)
{
    const struct cover_table *table = current(pass);
    if (code == 0 && view->readonly)
        code = error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "%s.%s is read-only",
                         table->target.database, table->target.table);
    return failure_ends_step(pass, code, error);
}

static uint64_t noted_number(const struct pass *pass, const char *name)
{
    return (uint64_t)member_number(noted(pass), name);
}

/* True if the table was created anew in ZooKeeper since the prepare. A table is never younger than
 * a replica of it. A new ZooKeeper counts its zxids anew, so there only the time tells. If the
 * clocks make a table seem restored, that only asks for more proof. */
static bool is_restored(const struct pass *pass, const struct replica_view *view)
{
    return view->table_born > noted_number(pass, "born") ||
           view->table_born_s > pass->cover->prepared_s;
}

static bool has_losses(const struct pass *pass, const struct replica_view *view)
{
    return view->lost != (is_restored(pass, view) ? 0 : noted_number(pass, "lost"));
}

static bool may_follow_prepare(const struct pass *pass, uint64_t zxid)
{
    return zxid > (current(pass)->restored ? 0 : noted_number(pass, "ids"));
}

static bool is_same_replica(const struct replica_view *a, const struct replica_view *b)
{
    return a->table_born == b->table_born && a->table_born_s == b->table_born_s &&
           a->own_born == b->own_born;
}

static void take_view(struct pass *pass, const struct replica_view *view)
{
    struct cover_table *table = current(pass);
    if (!is_same_replica(view, &table->view)) {
        forget_round(table);
        for (size_t i = 0; i < table->n_parts; i++) {
            mem_replace(&table->parts[i].name, NULL);
            table->parts[i].replaced = table->parts[i].dropped = false;
        }
    }
    table->view = *view;
    table->viewed = true;
    table->restored = is_restored(pass, view);
    table->losses = has_losses(pass, view);
    table->mutated = may_follow_prepare(pass, view->mutated);
    /* A member of ZooKeeper that is behind may not know the replica yet. */
    table->dropped = view->born != noted_number(pass, "born") &&
                     (table->restored || view->replicas_known >= noted_number(pass, "born"));
    table->served = pass->source_runs && view->active && !table->dropped;
}

static void source_known(void *arg, int code, struct error *error, const struct replica_view *view)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    const struct chxa_record *holder = pass->holder;
    if (code == 0 && view->own_born == 0 && pass->cover->at_owner) { /* it will fetch nothing */
        set_lacking(table, STANDING_UNKNOWN);
        table->served = true;
        op_goto(&pass->op, cover_offer);
        return;
    }
    if (view_failure_ends_step(pass, code, error, view))
        return;
    take_view(pass, view);
    bool waits_for_owner = table->served && holder->state == CHXA_COMMITTING && !holder->picked;
    bool traces = has_nameless(table) || (cover_count(table, STANDING_OPEN) && !waits_for_owner);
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
    if (failure_ends_step(pass, code, error))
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
    replica_lists_load(op->coord->client, current((struct pass *)op)->replica, false, counts_known,
                       op);
}

static void traces_known(void *arg, int code, struct error *error,
                         const struct replica_trace *traces, size_t n)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    if (failure_ends_step(pass, code, error))
        return;
    for (size_t at = 0; at < n; pass->from++) {
        struct cover_part *part = &table->parts[pass->from];
        if (!cover_lacks(part))
            continue;
        const struct replica_trace *trace = &traces[at++];
        if (trace->listed && *trace->name)
            mem_replace(&part->name, trace->name);
        if ((trace->listed || trace->served) && part->standing == STANDING_OPEN)
            part->standing = STANDING_PUBLISHED;
    }
    op_goto(&pass->op, cover_traces);
}

/* Reads the source again if ClickHouse's view of ZooKeeper is current by now, and else goes on to
 * "gap". The holder's record says that a part was published, and ZooKeeper shows no trace of it.
 * Either ZooKeeper has forgotten the part, or the member that ClickHouse reads from is behind. */
static void synced(void *arg, int code, struct error *error)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    (void)error; /* without the grant, time does the same */
    table->is_current = code == 0 || table->restored ||
                        clock_monotonic_ms() > pass->cover->published_ms + STALE_MAX_MS;
    op_goto(&pass->op, table->is_current ? cover_source : cover_gap);
}

static void cover_traces(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    const struct cover_table *table = current(pass);
    size_t n;
    const char **hashes = next_hashes(pass, &n);
    if (n)
        replica_traces_load(op->coord->client, current(pass)->replica, hashes, n, traces_known,
                            pass);
    else if (has_nameless(table) && pass->cover->published_ms && !table->is_current)
        ch_sync_zookeeper(op->coord->client, table->replica->database, table->replica->table,
                          synced, pass);
    else
        op_next(op);
    free(hashes);
}

static void gap_known(void *arg, int code, struct error *error, const struct replica_lists *lists)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    if (failure_ends_step(pass, code, error))
        return;
    bool early = table->counted_ms &&
                 clock_monotonic_ms() - table->counted_ms < table->replica->ids_kept_ms / 2;
    bool whole = !table->restored &&
                 replica_lists_whole(lists, &table->counts, early, table->replica->ids_max);
    cover_set_standing(table, STANDING_OPEN, whole ? STANDING_ABSENT : STANDING_UNKNOWN);
    if (whole)
        take_counts(table);
    op_next(&pass->op);
}

static void cover_gap(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    struct cover_table *table = current(pass);
    if (chxa_picked_unsent(pass->holder))
        cover_set_standing(table, STANDING_OPEN, STANDING_ABSENT);
    if (cover_count(table, STANDING_OPEN))
        replica_lists_load(op->coord->client, table->replica, true, gap_known, pass);
    else
        op_next(op);
}

/* ---- log, queue, prove, losses ---- */

static void log_known(void *arg, int code, struct error *error, const struct replica_view *view)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    if (view_failure_ends_step(pass, code, error, view))
        return;
    if (cover_count(table, STANDING_AWAITED) == 0) {
        cover_set_standing(table, STANDING_PUBLISHED, STANDING_AWAITED);
        table->log_last = view->log_last;
        table->last_fetch = 0;
    }
    bool is_queued = view->log_is_empty || view->log_next > table->log_last;
    op_goto(&pass->op, is_queued ? cover_queue : cover_prove);
}

static void cover_log(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    const struct cover_table *table = current(pass);
    bool may_be_behind = has_nameless(table) && !table->is_current;
    if (!may_be_behind &&
        (cover_count(table, STANDING_PUBLISHED) || cover_count(table, STANDING_AWAITED)))
        load_view(pass, log_known);
    else
        op_goto(op, cover_prove);
}

static void fetches_known(void *arg, int code, struct error *error, uint64_t first, uint64_t last)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    if (failure_ends_step(pass, code, error))
        return;
    table->last_fetch = table->last_fetch ? table->last_fetch : last;
    bool is_over = first == 0 || first > table->last_fetch;
    if (is_over)
        cover_set_standing(table, STANDING_AWAITED, STANDING_FETCHED);
    op_next(&pass->op);
}

static void cover_queue(struct op *op)
{
    const struct cover_table *table = current((struct pass *)op);
    json_t *partitions = partitions_of(table, STANDING_AWAITED, STANDING_AWAITED);
    replica_fetches_load(op->coord, table->replica, partitions, fetches_known, op);
    json_decref(partitions);
}

/* True if a part whose name is forgotten must be in this replica's merged parts, because they cover
 * the source's in that partition. Only the replica that has published a part is sure to have merged
 * it. */
static bool is_in_merged(const struct pass *pass, const struct replica_parts_seen *seen,
                         const struct cover_part *part)
{
    const struct cover_table *table = current(pass);
    return part->standing == STANDING_FETCHED && part->name == NULL && !table->dropped &&
           !table->restored && pass->holder->picked == NULL &&
           replica_proof_matches(seen, member_text(noted(pass), "replica"),
                                 part->part.partition_id);
}

static void proofs_known(void *arg, int code, struct error *error,
                         const struct replica_parts_seen *seen)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    bool has_news = !table->viewed || cover_count(table, STANDING_FETCHED);
    if (code && !table->viewed) { /* that step knows what to do without a replica */
        op_goto(&pass->op, cover_source);
        return;
    }
    if (failure_ends_step(pass, code, error))
        return;
    table->moves = replica_proof_awaits_moves(seen);
    table->mutated = table->mutated || may_follow_prepare(pass, replica_proof_patched(seen));
    for (size_t i = 0; i < table->n_parts; i++) {
        struct cover_part *part = &table->parts[i];
        if (!cover_lacks(part))
            continue;
        part->proof =
            replica_proof_of(seen, part->hash, part->name && table->viewed ? part->name : "");
        if (part->proof == PROOF_NONE && table->viewed && is_in_merged(pass, seen, part))
            part->proof = PROOF_MERGED;
        has_news = has_news || part->proof != PROOF_NONE;
    }
    op_goto(&pass->op, has_news ? cover_losses : cover_offer);
}

static void cover_prove(struct op *op)
{
    const struct cover_table *table = current((struct pass *)op);
    json_t *partitions = partitions_of(table, STANDING_OPEN, STANDING_UNKNOWN);
    bool thorough = table->losses || cover_count(table, STANDING_FETCHED);
    if (json_object_size(partitions))
        replica_proof_load(op->coord->client, table->replica, partitions, thorough, proofs_known,
                           op);
    else
        op_goto(op, cover_offer);
    json_decref(partitions);
}

/* True if nothing has changed since the prepare, and each part is there itself. */
static bool is_usual(const struct pass *pass, const struct replica_view *view)
{
    const struct cover_table *table = current(pass);
    for (size_t i = 0; i < table->n_parts; i++)
        if (cover_lacks(&table->parts[i]) && table->parts[i].proof != PROOF_ITSELF)
            return false;
    return !view->readonly && view->own_born && view->upset_s <= pass->cover->prepared_s &&
           !is_restored(pass, view) && !has_losses(pass, view);
}

static void losses_known(void *arg, int code, struct error *error, const struct replica_view *view)
{
    struct pass *pass = arg;
    struct cover_table *table = current(pass);
    if (!table->viewed && (code || !is_usual(pass, view))) {
        op_goto(&pass->op, cover_source);
        return;
    }
    if (view_failure_ends_step(pass, code, error, view))
        return;
    if (table->viewed && (!is_same_replica(view, &table->view) || view->lost != table->view.lost)) {
        continue_pass(pass); /* the same table, from the start */
        return;
    }
    cover_take_proofs(table);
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
    if (failure_ends_step(pass, op->work_code, &op->work_error))
        return;
    current(pass)->may_have_offers = is_to_offer(pass);
    next_table(pass);
}

static void cover_offer(struct op *op)
{
    struct pass *pass = (struct pass *)op;
    struct cover_table *table = current(pass);
    table->may_have_offers = table->may_have_offers || is_to_offer(pass);
    if (!table->may_have_offers || table->paths == NULL) {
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
    if (failure_ends_step(pass, op->work_code, &op->work_error))
        return;
    if (is_decided(pass)) {
        cover_judge(cover, pass->holder, pass->copy);
    } else {
        mem_replace(&cover->reason, NULL);
        if (cover->verdict <= COVER_WHOLE) /* the store may have gone back since that */
            cover->verdict = COVER_WAITS;
    }
    pass->withdraws = cover->verdict >= COVER_READY;
    pass->at = 0;
    if (pass->withdraws)
        continue_pass(pass);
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
    for (size_t i = 0; code && i < cover->n_tables; i++) {
        forget_pass(&cover->tables[i]);
        forget_round(&cover->tables[i]);
    }
    pass->done(pass->arg, cover->verdict, cover->reason);
}

static void cover_release(struct op *op)
{
    json_decref(((struct pass *)op)->copy);
    free(op);
}
