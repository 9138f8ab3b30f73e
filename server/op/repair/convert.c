/* SPDX-License-Identifier: Apache-2.0
 *
 * Convert: unblocks a commit whose table or views were altered after the rows were staged.
 *
 * The staged parts are attached to a temporary table with the old schema. An ordinary INSERT copies
 * them into a second transaction, <xid>:converted, which is then prepared. Finally, one change to
 * the blocked transaction's record says that the second transaction replaces those parts. The
 * commit waits in "quiet" while txn->convert is set, so it attaches none of them meanwhile.
 *
 * An operator's conversion takes the tables that the parts do not fit. The commit's own (convert_auto.c)
 * takes all of its tables: a record names one conversion, so a part that is left behind could not follow
 * the next ALTER. It goes on only while every change is lossless. It leaves out a dropped column only if
 * no other one shows a sign of having got its values (table_drops.h), and the old parts then stay.
 *
 * If views are new or altered, either kind is a replay (changed_views.h). That goes through the record's
 * entries in place of its tables, so each INSERT is repeated by itself and in its turn. If a replay is
 * not possible, an operator's conversion copies all tables, and the views miss the rows.
 *
 * An operator's conversion fails if a value does not fit its new type, unless it may change values. It
 * fails only after the last table, so that it can say how many rows that concerns.
 *
 * commit_convert.c says what becomes of a DELETE or an overwrite.
 *
 * A SELECT reads parts in any order. If the engine's merges go by the order of the rows, the parts
 * are therefore copied in rounds, each with at most one part of a partition.
 *
 * After a crash      recovery finds
 *   before "record"  the commit still blocked. <xid>:converted may be Initialized, and times out;
 *                    or Prepared, and the next convert rolls it back. The temporary tables are
 *                    scratch tables, which are dropped at startup.
 *   after "record"   a commit that can continue. It never attaches the converted parts, even if the
 *                    table is altered back. It commits <xid>:converted before it records Committed
 *                    (commit_follow in commit_convert.c).
 *
 * A dry run jumps from the last "drop" to "undo". It prepares and records nothing, so a crash is
 * the same as one before "record". A prepared branch makes one for its root (branch_convert.h). No
 * commit runs on it then, so the dry run is its exclusive operation.
 */
#include "op/commit/changed/changed_columns.h"
#include "op/commit/commit.h"
#include "op/commit/commit_private.h"
#include "op/commit/quorum.h"
#include "op/repair/branch_convert.h"
#include "op/repair/convert_overwrite.h"
#include "op/repair/repair.h"
#include "op/repair/repair_state.h"
#include "op/txn/txn_writes.h"
#include "op/write/preview/carrier.h"
#include "op/write/write_replay.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "ch/ch_ask.h"
#include "proto/member.h"
#include "proto/text.h"
#include "record/record_branch.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"
#include "sql/sql.h"
#include "tables/schema/table_convert.h"
#include "tables/schema/table_drops.h"
#include "tables/schema/table_lossless.h"

#include <stdlib.h>
#include <string.h>

#define HOLD_POLL_MS 20u
#define END_WAIT_MS  60000u
#define LOSSLESS     "chxad has converted the rows by itself, after an ALTER that loses no value"
#define REPLAYED                                                                                   \
    "chxad has converted the rows by itself, to feed a new or altered materialized view"
#define MISFIT_ADVICE                                                                              \
    "Undo the ALTER, or let such values change, with chxa resolve --convert --change-values"
#define LEFT_OUT                                                                                   \
    "chxad has converted the rows by itself, after a DROP COLUMN. lost/ has the old ones"

struct convert {
    struct op op;
    char *other;                  /* <xid>:converted */
    struct access_caller *caller; /* the operator; or NULL */
    char *reason;
    struct changed_views views;
    const struct chxa_target **targets; /* in a replay, that of each entry */
    size_t n_targets, at;
    struct ch_table now;     /* current definition of the target at `at` */
    struct chxa_part *parts; /* its parts, shallow; after "look", only the unattached ones */
    size_t n_parts;
    size_t first, end;  /* the parts of this round */
    uint64_t rows;      /* their rows */
    char **table_paths; /* the target's, by root */
    size_t n_paths;
    char *name; /* the temporary table with the old schema, or NULL */
    char *columns;
    struct convert_overwrite overwrite; /* of the target */
    struct coord_write *write;
    uint64_t *numbers; /* numbers of all converted parts */
    size_t n_numbers;
    struct error failure; /* if set: undo, then report it */
    bool tries;           /* dry run: always undo */
    bool is_lossless;     /* the commit has started it */
    bool is_outdated;     /* see commit_outdated.c */
    bool saw_drops;       /* ClickHouse lists the DROP of each column that `now` lacks */
    bool leaves_out;      /* one of the tables lacks a column */
    bool frees_removal;   /* an altered table gets no parts, but is to lose rows */
    uint64_t n_misfits;   /* rows with a value that does not fit its new type */
    char *retyped;        /* the columns of this round that have another type, or NULL */
    char *misfit;         /* where the first such value is, or may be; or NULL */
    struct branch_trial trial;
};

static op_step_run convert_hold, convert_branches, convert_clean, convert_forget, convert_begin,
    convert_views, convert_columns, convert_target, convert_look, convert_drops, convert_create,
    convert_count, convert_write, convert_drop, convert_prepare, convert_record, convert_undo;

static const struct op_step convert_steps[] = {
    /* wait until the commit sleeps, with its parts staged */
    {"hold", convert_hold, STEP_LEADS, FOR_ALL},
    /* an undecided root: see that its branches can follow */
    {"branches", convert_branches, STEP_READS, FOR_SHARDS},
    /* roll back <xid>:converted from an earlier attempt */
    {"clean", convert_clean, STEP_LEADS, FOR_ALL},
    /* remove its record */
    {"forget", convert_forget, STEP_LEADS, FOR_ALL},
    /* begin <xid>:converted */
    {"begin", convert_begin, STEP_LEADS, FOR_ALL},
    /* look for new and altered views, and list the tables */
    {"views", convert_views, STEP_READS | STEP_CACHED, FOR_ALL},
    /* look for columns that only seem to be the staged ones */
    {"columns", convert_columns, STEP_READS | STEP_CACHED, FOR_ALL},
    /* find the next table that its parts do not fit, or "prepare" */
    {"target", convert_target, STEP_READS, FOR_ALL},
    /* find its staged parts */
    {"look", convert_look, STEP_READS, FOR_ALL},
    /* if columns are gone: see whether they were dropped */
    {"drops", convert_drops, STEP_READS, FOR_SOME},
    /* fill a carrier that has the old schema */
    {"create", convert_create, STEP_LEADS, FOR_ALL},
    /* check that it has all rows, and count those that do not fit */
    {"count", convert_count, STEP_SENDS, FOR_ALL},
    /* INSERT INTO the target SELECT … FROM it */
    {"write", convert_write, STEP_LEADS, FOR_ALL},
    /* drop it; back to "create", or to "target" */
    {"drop", convert_drop, STEP_SENDS, FOR_ALL},
    /* prepare <xid>:converted */
    {"prepare", convert_prepare, STEP_LEADS, FOR_ALL},
    /* decide: record that it replaces these parts */
    {"record", convert_record, STEP_SENDS, FOR_ALL},
    /* after a failure or a dry run: roll it back */
    {"undo", convert_undo, STEP_LEADS, FOR_ALL},
};

OP_KIND(convert);

static struct convert *start(struct txn *txn, bool tries)
{
    struct convert *convert = mem_alloc(sizeof *convert);
    convert->other = mem_printf("%s" CHXA_TAIL_CONVERTED, txn_xid(txn));
    convert->tries = txn->repair->convert_tries = tries;
    txn->convert = &convert->op;
    mem_replace(&txn->progress,
                tries ? "trying whether the staged rows can be converted"
                      : "converting the staged rows, because a table or view has changed");
    op_start(&convert->op, &convert_kind, txn->coord, txn, NULL);
    return convert;
}

void convert_start(struct txn *txn, struct access_caller *caller, const char *reason, bool tries)
{
    struct convert *convert = start(txn, tries);
    convert->caller = access_hold(caller);
    convert->reason = mem_strdup(reason);
}

void convert_start_lossless(struct txn *txn, bool tries)
{
    start(txn, tries)->is_lossless = true;
}

void convert_start_trial(struct txn *txn)
{
    start(txn, true);
    txn->op = txn->convert;
}

/* Keeps the first failure, and starts to undo the conversion. */
static void convert_failed(struct convert *convert, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static void convert_failed(struct convert *convert, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *message = mem_vprintf(format, args);
    va_end(args);
    if (convert->failure.code == 0)
        error_set(&convert->failure, CHXA_E_BLOCKED, "cannot convert the staged rows: %s", message);
    free(message);
    op_goto(&convert->op, convert_drop);
}

/* A rollback requested before the decision wins. Returns true if that failed the conversion. */
static bool gives_way(struct convert *convert)
{
    const struct txn *txn = convert->op.txn;
    if (!txn->give_way || txn->record.state != CHXA_PREPARED)
        return false;
    convert_failed(convert, "a rollback was asked for");
    return true;
}

/* Call before using the pool or starting new work. Returns true if it failed the conversion. */
static bool is_stopping(struct convert *convert)
{
    if (gives_way(convert))
        return true;
    if (!convert->op.coord->stopping)
        return false;
    convert_failed(convert, "the node is stopping");
    return true;
}

/* ---- hold ---- */

/* True if the blocked commit is in commit_quiet, where it stays while txn->convert is set. */
static bool commit_sleeps(const struct txn *txn)
{
    const struct op *commit = txn->op;
    return txn->record.blocked && op_sleeps(commit) &&
           commit->kind->steps[commit->at].run == commit_quiet;
}

static void convert_hold(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    struct txn *txn = op->txn;
    if (txn->op == NULL)
        op_end(op, 0); /* the commit ended meanwhile */
    else if (txn->record.converted_to)
        op_end(op, 0); /* already converted */
    else if (!commit_can_convert(txn))
        convert_failed(convert,
                       "the transaction removes rows: roll it back, and run the job again");
    else if (strlen(convert->other) > CHXA_XID_BYTES_MAX)
        convert_failed(convert, "the transaction id is too long: the converted rows need one that "
                                "is longer by \"" CHXA_TAIL_CONVERTED "\"");
    else if (convert->is_lossless) /* its commit sleeps, and has asked the branches */
        op_goto(op, convert_clean);
    else if (txn->op != op && !commit_sleeps(txn))
        op_retry(op, NULL, HOLD_POLL_MS);
    else if (txn->record.branches && txn->record.state == CHXA_PREPARED)
        op_next(op);
    else
        op_goto(op, convert_clean);
}

static void convert_branches(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    struct error error = {0};
    if (is_stopping(convert) || branch_trial_ends_step(&convert->trial, op, &error))
        return;
    if (error.code)
        convert_failed(convert, "%s", error_message(&error));
    else
        op_next(op);
    error_clear(&error);
}

/* True if a root goes on without parts of its own, so that its branches are converted. */
static bool is_for_branches(const struct convert *convert)
{
    const struct chxa_record *record = &convert->op.txn->record;
    return convert->trial.needed ||
           (record->branches && record->state == CHXA_COMMITTING && !convert->tries);
}

/* ---- the other transaction ---- */

static void other_gone(void *arg, const struct coord_reply *reply)
{
    struct convert *convert = arg;
    if (reply->code == 0 && !reply->pending)
        op_next(&convert->op);
    else if (reply->code == CHXA_E_TXN_NOT_FOUND)
        op_next(&convert->op);
    else
        convert_failed(convert, "transaction %s of an earlier conversion has not ended: %s",
                       convert->other,
                       reply->code ? error_message(reply->error) : "it is being rolled back");
}

static void convert_clean(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    coord_finish(op->coord, NULL, convert->other, TXN_ROLLBACK, "the rows are converted again",
                 NULL, END_WAIT_MS, other_gone, convert);
    op_sent(op);
}

static void convert_forget(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    coord_forget(op->coord, NULL, convert->other, other_gone, convert);
    op_sent(op);
}

static void other_begun(void *arg, const struct coord_reply *reply)
{
    struct convert *convert = arg;
    if (reply->code)
        convert_failed(convert, "%s", error_message(reply->error));
    else
        op_next(&convert->op);
}

static void convert_begin(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    if (is_stopping(convert))
        return;
    char *meta = mem_printf("{\"converts\": \"%s\"}", op->xid);
    const struct chxa_record *record = &op->txn->record;
    const struct coord_begin params = {
        .meta = meta, .options = {.compact = record->compact, .copies = 1}, .user = record->user};
    coord_begin(op->coord, convert->other, &params, other_begun, convert);
    op_sent(op);
    free(meta);
}

/* ---- views, columns ---- */

/* Replaces the targets by that of each entry. Only a table's first entry is sure to have its schema. */
static void list_entries(struct convert *convert)
{
    const struct chxa_record *record = &convert->op.txn->record;
    const struct chxa_target **of_entries = mem_array(record->n_writes, sizeof *of_entries);
    for (size_t i = 0; i < record->n_writes; i++)
        for (size_t j = 0; j < convert->n_targets; j++)
            if (target_equal(convert->targets[j], &record->writes[i].target))
                of_entries[i] = convert->targets[j];
    free(convert->targets);
    convert->targets = of_entries;
    convert->n_targets = record->n_writes;
}

static void views_known(struct op *op, int code)
{
    struct convert *convert = (struct convert *)op;
    const struct changed_views *views = &convert->views;
    if (code || (convert->is_lossless && views->error.code && !views->can_replay)) {
        convert_failed(convert, "%s", error_message(&views->error));
        return;
    }
    convert->targets = txn_targets(op->txn, &convert->n_targets);
    if (views->can_replay)
        list_entries(convert);
    op_next(op);
}

static void convert_views(struct op *op)
{
    changed_views_find(op, &((struct convert *)op)->views, views_known);
}

static void columns_known(struct op *op, int code, struct error *error)
{
    struct convert *convert = (struct convert *)op;
    convert->is_outdated = code || convert->views.error.code;
    if (code && (code != CHXA_E_SCHEMA_CHANGED || convert->is_lossless))
        convert_failed(convert, "%s", error_message(error));
    else
        op_next(op);
}

static void convert_columns(struct op *op)
{
    changed_columns_find(op, &((struct convert *)op)->views, columns_known);
}

/* Returns the current entry if a replay gives it this role, or NULL. */
static const struct chxa_write *entry_with_role(const struct convert *convert,
                                                enum replay_role role)
{
    const struct chxa_record *record = &convert->op.txn->record;
    const struct chxa_write *entry =
        convert->views.can_replay ? &record->writes[convert->at] : NULL;
    return entry && replay_role_of(&convert->views, record, entry) == role ? entry : NULL;
}

/* ---- target, look ---- */

/* Adds these parts to those that <xid>:converted replaces. */
static void count_converted(struct convert *convert, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++) {
        convert->numbers = mem_grow(convert->numbers, convert->n_numbers, sizeof *convert->numbers);
        convert->numbers[convert->n_numbers++] = convert->parts[i].number;
    }
}

static void paths_clear(struct convert *convert)
{
    mem_free_texts(convert->table_paths, convert->n_paths);
    convert->table_paths = NULL;
}

static void target_clear(struct convert *convert)
{
    paths_clear(convert);
    convert_overwrite_clear(&convert->overwrite);
    free(convert->parts);
    free(convert->columns);
    ch_table_clear(&convert->now);
    convert->now = (struct ch_table){0};
    convert->parts = NULL;
    convert->columns = NULL;
    convert->n_parts = convert->first = convert->end = 0;
    convert->saw_drops = false;
}

/* Returns true if it failed the conversion: the shard's servers would get a row twice, or not all. */
static bool is_misplaced(struct convert *convert, const struct chxa_target *target)
{
    const struct chxa_record *record = &convert->op.txn->record;
    bool has_shares = false;
    char *why = NULL;
    for (size_t i = 0; i < record->n_writes; i++)
        has_shares |= target_equal(&record->writes[i].target, target) &&
                      chxa_is_share(record, record->writes[i].write_id);
    for (size_t i = 0; has_shares && why == NULL && i < record->n_writes; i++) {
        const struct chxa_target *staged = &record->writes[i].target;
        if (staged->schema && target_equal(staged, target))
            why = table_schema_misplaced(staged->schema, &convert->now);
    }
    if (why == NULL)
        return false;
    convert_failed(convert, "%s.%s: %s", target->database, target->table, why);
    free(why);
    return true;
}

static void missing_judged(struct op *op, bool is_retired)
{
    struct convert *convert = (struct convert *)op;
    if (is_retired) {
        convert->at++;
        op_goto(op, convert_target);
    } else {
        convert_failed(convert, "%s", error_message(&op->work_error));
    }
}

static void target_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct convert *convert = arg;
    struct op *op = &convert->op;
    const struct chxa_target *target = convert->targets[convert->at];
    if (code == CHXA_E_TARGET_NOT_FOUND) {
        error_move(&op->work_error, error);
        commit_ask_retired(op, target, &op->work_error, missing_judged);
        return;
    }
    if (code) {
        convert_failed(convert, "%s", error_message(error));
        return;
    }
    struct error why = {0};
    if (!convert->is_lossless && !convert->is_outdated &&
        txn_check_schema(op->txn, target, table, &why) == 0) {
        convert->at++; /* its parts can be attached as they are */
        op_goto(op, convert_target);
        return;
    }
    error_clear(&why);
    convert->frees_removal |= convert->n_parts == 0;
    convert->now = *table;
    *table = (struct ch_table){0};
    convert->table_paths = table_paths_by_root(&convert->now, target);
    convert->n_paths = target->n_roots;
    for (size_t i = 0; i < convert->n_parts; i++)
        if (convert->table_paths[convert->parts[i].disk] == NULL) {
            convert_failed(convert, "%s.%s is no longer on the disk at %s", target->database,
                           target->table, target->roots[convert->parts[i].disk]);
            return;
        }
    op_next(op);
}

static void convert_target(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    if (is_stopping(convert))
        return;
    target_clear(convert);
    if (convert->at < convert->n_targets) {
        const struct chxa_target *target = convert->targets[convert->at];
        struct chxa_record entries = op->txn->record; /* shallow */
        if (convert->views.can_replay) {
            entries.writes += convert->at;
            entries.n_writes = 1;
        }
        convert->parts = record_parts(&entries, target, &convert->n_parts);
        if (entry_with_role(convert, REPLAY_REPLACES)) {
            count_converted(convert, 0, convert->n_parts);
            convert->n_parts = 0;
        }
        bool loses_rows = target->n_roots && (delete_find(&op->txn->record, target) ||
                                              overwrite_find(&op->txn->record, target));
        if (convert->n_parts == 0 && !loses_rows) { /* the table need not even exist */
            convert->at++;
            op_goto(op, convert_target);
            return;
        }
        table_cache_load(op->coord->tables, &op->coord->caps, TABLE_ANEW, target->database,
                         target->table, target->schema, target_loaded, convert);
    } else if (convert->n_misfits) {
        convert_failed(convert,
                       "%llu row%s a value that does not fit its new type (%s). " MISFIT_ADVICE,
                       (unsigned long long)convert->n_misfits,
                       convert->n_misfits == 1 ? " has" : "s have", convert->misfit);
    } else if (convert->misfit) {
        convert_failed(convert, "values may not fit their new type (%s). " MISFIT_ADVICE,
                       convert->misfit);
    } else if (convert->n_numbers == 0 && !convert->frees_removal && !convert->is_outdated &&
               !is_for_branches(convert)) {
        convert_failed(convert, "the staged rows fit their tables: there is nothing to convert");
    } else {
        op_goto(op, convert->tries ? convert_undo : convert_prepare);
    }
}

/* Keeps the unattached parts, which must all be staged. */
static void look_work(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    const struct chxa_target *target = convert->targets[convert->at];
    struct part_place *places = mem_array(convert->n_parts, sizeof *places);
    op->work_code =
        part_places_read(op->xid, convert->parts, convert->n_parts, convert->table_paths,
                         target->roots, target->n_roots, places, &op->work_error);
    if (op->work_code == 0)
        op->work_code = convert_overwrite_read(&op->txn->record, target, &convert->now,
                                               &convert->overwrite, &op->work_error);
    size_t n = 0;
    for (size_t i = 0; op->work_code == 0 && i < convert->n_parts; i++) {
        enum part_todo todo = part_todo(&places[i]);
        bool replaces = convert_overwrite_take(&convert->overwrite, &convert->parts[i]);
        if (!replaces && (places[i].active || todo == PART_DONE))
            continue;
        if (todo == PART_DOUBTED || (places[i].untold && op->txn->record.state != CHXA_PREPARED))
            op->work_code =
                error_set(&op->work_error, CHXA_E_BLOCKED,
                          "it is not known yet whether part %s is in the table: see the "
                          "transaction's reason",
                          convert->parts[i].name);
        else if (!places[i].staged)
            op->work_code =
                error_set(&op->work_error, CHXA_E_BLOCKED, "the staged part %s is missing on disk",
                          convert->parts[i].name);
        if (places[i].copy)
            convert->parts[i].inode = places[i].copy;
        convert->parts[n++] = convert->parts[i];
    }
    for (size_t i = 0; i < convert->n_parts; i++)
        part_place_clear(&places[i]);
    free(places);
    convert->n_parts = n;
}

/* Returns a schema that fits all of the target's staged rows, malloc'd; NULL if there is none. */
static char *staged_schema(const struct txn *txn, const struct chxa_target *target)
{
    char *schema = NULL;
    for (size_t i = 0; i < 2 * txn->record.n_writes; i++) { /* an entry may have two */
        const struct chxa_write *entry = &txn->record.writes[i / 2];
        const char *staged = i % 2 ? entry->merged_schema : entry->target.schema;
        if (staged == NULL || !target_equal(&entry->target, target))
            continue;
        char *both = schema ? table_schema_merge(schema, staged) : mem_strdup(staged);
        free(schema);
        if (both == NULL)
            return NULL;
        schema = both;
    }
    return schema;
}

/* Returns a new array of the staged columns that the table lacks. */
static json_t *gone_columns(const struct convert *convert)
{
    char *staged = staged_schema(convert->op.txn, convert->targets[convert->at]);
    json_t *gone = table_schema_gone(staged ? staged : convert->now.schema, convert->now.schema);
    free(staged);
    return gone;
}

/* Returns true if it failed the conversion: an ALTER that has come meanwhile needs a person. */
static bool is_lossy(struct convert *convert, const char *schema)
{
    const struct chxa_target *target = convert->targets[convert->at];
    if (!convert->is_lossless ||
        txn_schemas_pass(convert->op.txn, target, table_schema_is_lossless, schema))
        return false;
    convert_failed(convert, "%s.%s was altered again", target->database, target->table);
    return true;
}

static void looked(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    if (op->work_code) {
        convert_failed(convert, "%s", error_message(&op->work_error));
        return;
    }
    if (convert->n_parts == 0) {
        convert->at++;
        op_goto(op, convert_target);
        return;
    }
    if (is_lossy(convert, convert->now.schema) ||
        is_misplaced(convert, convert->targets[convert->at]))
        return;
    json_t *gone = gone_columns(convert);
    op_goto(op, json_array_size(gone) ? convert_drops : convert_create);
    json_decref(gone);
}

static void convert_look(struct op *op)
{
    op_blocking(op, look_work, looked);
}

/* ---- drops ---- */

/* Returns why the commit must not leave out the columns by itself (malloc'd), or NULL. */
static char *doubt_drops(const struct convert *convert, const json_t *rows)
{
    if (!convert->saw_drops)
        return mem_strdup("system.mutations lists no DROP of it, or also a backfill");
    char *staged = staged_schema(convert->op.txn, convert->targets[convert->at]);
    char *doubt = table_drops_doubt(rows, staged, &convert->now);
    free(staged);
    return doubt;
}

static void drops_listed(void *arg, const struct ch_answer *answer)
{
    struct convert *convert = arg;
    if (answer->code) {
        convert_failed(convert, "%s", error_message(answer->error));
        return;
    }
    json_t *gone = gone_columns(convert);
    size_t n = 0;
    while (n < json_array_size(gone) && table_drops_lists(answer->rows, member_at(gone, n)))
        n++;
    convert->saw_drops = n == json_array_size(gone);
    convert->leaves_out = true;
    const char *column = member_at(gone, convert->saw_drops ? 0 : n);
    char *doubt = convert->is_lossless ? doubt_drops(convert, answer->rows) : NULL;
    if (doubt)
        convert_failed(
            convert,
            "the column %s may have been renamed, or copied into another one: %s. If it "
            "was copied, add %s again and convert, and after the commit repeat the backfill only "
            "for this transaction's rows: all others have lost their %s. If it "
            "was only dropped, use chxa resolve --convert",
            column, doubt, column, column);
    else
        op_next(&convert->op);
    free(doubt);
    json_decref(gone);
}

/* ClickHouse forgets old mutations, so it proves nothing that it lists no RENAME. */
static void convert_drops(struct op *op)
{
    const struct convert *convert = (const struct convert *)op;
    struct buf sql = {0};
    table_drops_put_query(&op->coord->caps, &convert->now, op->txn->record.created_ms, &sql);
    ch_select_tables(op->coord->client, TABLE_DROPS_SHAPE, drops_listed, op, "%b", &sql);
}

/* ---- create, count ---- */

/* In the old syntax, a part's name begins with a date, and its month is the partition. */
static bool share_partition(const char *a, const char *b, bool old_syntax)
{
    return strncmp(a, b, old_syntax ? strlen("YYYYMM") : strcspn(a, "_") + 1) == 0;
}

/* True if the part at `end` can be read in any order with the round's other parts. */
static bool fits_round(const struct convert *convert)
{
    const struct ch_table *now = &convert->now;
    const char *name = convert->parts[convert->end].name;
    if (convert->end == convert->first || strcmp(now->engine, "MergeTree") == 0)
        return true;
    for (size_t i = convert->first; i < convert->end; i++)
        if (share_partition(convert->parts[i].name, name, now->old_syntax))
            return false;
    /* A table that was created again may have other partitions. */
    return table_schema_same_table(convert->targets[convert->at]->schema, now->schema);
}

static void next_round(struct convert *convert)
{
    convert->first = convert->end;
    convert->rows = 0;
    while (convert->end < convert->n_parts && fits_round(convert))
        convert->rows += convert->parts[convert->end++].rows;
    mem_replace(&convert->columns, NULL);
}

static void carried(void *arg, int code, struct error *error)
{
    struct convert *convert = arg;
    if (code)
        convert_failed(convert, "%s", error_message(error));
    else
        op_next(&convert->op);
}

static void convert_create(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    if (is_stopping(convert))
        return;
    const struct chxa_target *target = convert->targets[convert->at];
    next_round(convert);
    char *staged = staged_schema(op->txn, target);
    char *name = scratch_pool_name(op->coord->pool), *why = NULL;
    struct buf sql = {0};
    free(convert->name);
    convert->name = name;
    if (staged == NULL) {
        convert_failed(convert,
                       "the table %s.%s was altered between its writes, and rows of different "
                       "structures cannot be converted together",
                       target->database, target->table);
    } else if (!table_schema_old_table(staged, &convert->now, convert->saw_drops,
                                       convert->is_lossless, op->coord->config->database, name,
                                       &sql, &convert->columns, &why)) {
        convert_failed(convert, "%s.%s: %s", target->database, target->table, why);
        free(why);
    } else {
        const struct carrier_plan plan = {
            .name = name,
            .create = buf_str(&sql),
            .target = target,
            .parts = convert->parts + convert->first,
            .n_parts = convert->end - convert->first,
        };
        carrier_make(op, &plan, carried, convert);
    }
    buf_clear(&sql);
    free(staged);
}

/* Takes the statement's text. */
static void count_rows(struct convert *convert, struct buf *sql, ch_answer_cb *done)
{
    const struct coord *coord = convert->op.coord;
    const struct ch_params *params = &coord->caps.create_params;
    const struct ch_statement statement = {
        .sql = buf_str(sql), .params = params->items, .n_params = params->n, .shape = CH_ROW("n")};
    ch_query(coord->client, &statement, done, convert);
    buf_clear(sql);
}

/* If ClickHouse refuses the comparison, the write goes on: its own error may say more. */
static void misfits_counted(void *arg, const struct ch_answer *answer)
{
    struct convert *convert = arg;
    const struct chxa_target *target = convert->targets[convert->at];
    bool is_refused = answer->code == CHXA_E_CLICKHOUSE_REJECTED;
    uint64_t n = answer->code ? 0 : ch_number(answer->rows, 0, 0);
    convert->n_misfits += n;
    if ((n || is_refused) && convert->misfit == NULL)
        convert->misfit =
            mem_printf("%s in %s.%s%s%.300s", convert->retyped, target->database, target->table,
                       is_refused ? ": " : "", is_refused ? error_message(answer->error) : "");
    carried(arg, is_refused ? 0 : answer->code, answer->error);
}

static void count_misfits(struct convert *convert)
{
    char *staged = staged_schema(convert->op.txn, convert->targets[convert->at]);
    struct buf sql = {0};
    buf_puts(&sql, "SELECT countIf(");
    free(convert->retyped);
    convert->retyped = table_schema_put_misfit(staged, convert->now.schema, &sql);
    sql_put(&sql, ") FROM %t", convert->op.coord->config->database, convert->name);
    free(staged);
    if (convert->retyped)
        count_rows(convert, &sql, misfits_counted);
    else
        op_next(&convert->op);
    buf_clear(&sql);
}

static void counted(void *arg, const struct ch_answer *answer)
{
    struct convert *convert = arg;
    unsigned long long rows = answer->code ? 0 : ch_number(answer->rows, 0, 0);
    if (answer->code == 0 && rows != convert->rows)
        convert_failed(convert, "with the old table structure, ClickHouse reads %llu rows of %llu",
                       rows, (unsigned long long)convert->rows);
    else if (answer->code == 0 && !convert->is_lossless && !convert->op.txn->may_change_values)
        count_misfits(convert);
    else
        carried(arg, answer->code, answer->error);
}

static void convert_count(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    struct buf sql = {0};
    sql_put(&sql, "SELECT count() FROM %t", op->coord->config->database, convert->name);
    count_rows(convert, &sql, counted);
    op_sent(op);
}

/* ---- write ---- */

static void written(void *arg, const struct coord_reply *reply)
{
    struct convert *convert = arg;
    convert->write = NULL;
    if (reply->code) {
        convert_failed(
            convert, "%s%s", error_message(reply->error),
            entry_with_role(convert, REPLAY_FEEDS)
                ? ". Mend that, or undo the change of the views until the commit has ended"
                : "");
        return;
    }
    const char *schema = reply->write->target.schema; /* NULL: as in an earlier round */
    if (schema && is_lossy(convert, schema))
        return;
    if (strcmp(convert->now.engine, "MergeTree") == 0 && reply->write->rows != convert->rows) {
        convert_failed(convert, "%llu rows have become %llu", (unsigned long long)convert->rows,
                       (unsigned long long)reply->write->rows);
        return;
    }
    count_converted(convert, convert->first, convert->end);
    op_next(&convert->op);
}

/* The INSERT has no body, so end it as soon as one is requested. */
static void flow(void *arg, bool want)
{
    struct convert *convert = arg;
    if (want)
        coord_write_end(convert->write);
}

static void convert_write(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    if (is_stopping(convert))
        return;
    const struct chxa_target *target = convert->targets[convert->at];
    struct buf sql = {0};
    sql_put(&sql, "INSERT INTO %t (%s) SELECT %s FROM %t", target->database, target->table,
            convert->columns, convert->columns, op->coord->config->database, convert->name);
    char *write_id = mem_printf("target-%zu-%zu", convert->at, convert->first);
    uint64_t replicas = quorum_least_of(&op->txn->record, target);
    if (replicas < op->txn->record.copies_min)
        replicas = op->txn->record.copies_min;
    if (replicas < op->txn->new_quorum) /* the record gets it with the decision */
        replicas = op->txn->new_quorum;
    char *quorum = mem_printf("%llu", (unsigned long long)replicas);
    struct ch_params settings = {0};
    ch_params_add(&settings, "insert_quorum", quorum);
    ch_params_add(&settings, "insert_allow_materialized_columns", "1");
    ch_params_add(&settings, "max_threads", "1"); /* keeps a part's rows in order */
    ch_params_append(&settings, &op->coord->caps.unlimited_params);
    struct coord_overwrite overwrite = {0};
    if (convert->first == 0)
        overwrite = convert_overwrite_option(&convert->overwrite, &settings);
    struct coord_write_params params = {
        .xid = convert->other,
        .query = buf_str(&sql),
        .database = target->database, /* for short names: the writes' own is not recorded */
        .write_id = write_id,
        .skip_views = true,
        .committed_reads = true, /* a column may have the name of a table that loses rows */
        .overwrite = overwrite,
        .flow = flow,
    };
    const struct chxa_write *fed = entry_with_role(convert, REPLAY_FEEDS);
    json_t *replay = nullptr;
    if (fed) {
        const struct chxa_record *record = &op->txn->record;
        replay =
            write_replay_apply(replay_insert_of(record, fed),
                               replay_tables_of(&convert->views, record, fed), &params, &settings);
    }
    params.settings = settings.items;
    params.n_settings = settings.n;
    convert->write = coord_write_start(op->coord, &params, written, convert);
    op_sent(op);
    json_decref(replay);
    free(write_id);
    free(quorum);
    ch_params_clear(&settings);
    buf_clear(&sql);
}

/* ---- drop ---- */

static void dropped(void *arg, const struct ch_answer *answer)
{
    struct convert *convert = arg;
    if (answer->code)
        log_warn("cannot drop the temporary table of a conversion", "name=%s error=\"%s\"",
                 convert->name, error_message(answer->error));
    free(convert->name);
    convert->name = NULL;
    if (convert->failure.code) {
        op_goto(&convert->op, convert_undo);
    } else if (convert->end < convert->n_parts) {
        op_goto(&convert->op, convert_create);
    } else {
        convert->at++;
        op_goto(&convert->op, convert_target);
    }
}

static void convert_drop(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    if (convert->name == NULL) {
        op_goto(op, convert_undo); /* failed before the table was created */
        return;
    }
    carrier_drop(op->coord, convert->name, dropped, convert);
    op_sent(op);
}

/* ---- prepare, record ---- */

static void other_prepared(void *arg, const struct coord_reply *reply)
{
    struct convert *convert = arg;
    if (reply->code || reply->pending)
        convert_failed(convert, "cannot prepare transaction %s: %s", convert->other,
                       reply->code ? error_message(reply->error) : "it did not finish in time");
    else
        op_next(&convert->op);
}

static void convert_prepare(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    coord_finish(op->coord, NULL, convert->other, TXN_PREPARE, NULL, NULL, END_WAIT_MS,
                 other_prepared, convert);
    op_sent(op);
}

static const char *own_reason(const struct convert *convert)
{
    return convert->leaves_out ? LEFT_OUT : convert->views.can_replay ? REPLAYED : LOSSLESS;
}

static void record_amend(struct op *op, struct chxa_record *record)
{
    const struct convert *convert = (const struct convert *)op;
    mem_replace(&record->converted_to, convert->other);
    if (convert->caller)
        record_ender(record, convert->caller);
    if (convert->reason)
        chxa_record_give_reason(record, convert->reason, 0);
    if (convert->is_lossless) {
        char *reason =
            mem_strdup(record->given_reason ? record->given_reason : own_reason(convert));
        chxa_record_give_reason(record, reason,
                                CAUSE_AUTO_CONVERTED |
                                    (convert->leaves_out ? CAUSE_COLUMN_DROPPED : 0));
        free(reason);
    }
    chxa_record_set_discarded(record, &op->txn->record, convert->numbers, convert->n_numbers);
}

static void recorded(struct op *op, int code)
{
    struct convert *convert = (struct convert *)op;
    if (code == 0) {
        log_warn("staged rows converted", "xid=%s to=%s parts=%zu reason=\"%s\"", op->xid,
                 convert->other, convert->n_numbers,
                 convert->is_lossless ? own_reason(convert)
                 : convert->reason    ? convert->reason
                                      : "");
        op->txn->stale = true; /* makes the commit reread the record and start over */
        op_end(op, 0);
    } else if (code == CHXA_E_STORE_UNKNOWN) {
        /* The change may be stored, so undo nothing. The commit rereads the record. */
        error_set(&convert->failure, code, "cannot record the conversion in the store: %s",
                  chxa_error_text(code));
        op_end(op, 0);
    } else {
        convert_failed(convert, "cannot record it in the store: %s", chxa_error_text(code));
    }
}

static void convert_record(struct op *op)
{
    const struct chxa_record *record = &op->txn->record;
    struct convert *convert = (struct convert *)op;
    bool is_blocked = record->blocked && !convert->is_lossless;
    if (gives_way(convert))
        return;
    txn_store_amended(op, CHXA_COMMITTING, is_blocked ? chxa_record_reason(record) : NO_REASON,
                      is_blocked, record_amend, recorded);
}

/* ---- undo, the end ---- */

static void undone(void *arg, const struct coord_reply *reply)
{
    struct convert *convert = arg;
    (void)reply; /* on failure, the next attempt or the timeout rolls it back */
    op_next(&convert->op);
}

static void rolled_back(void *arg, const struct coord_reply *reply)
{
    struct convert *convert = arg;
    if (convert->tries)
        coord_forget(convert->op.coord, NULL, convert->other, undone, convert);
    else
        undone(arg, reply);
}

static void convert_undo(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    if (strlen(convert->other) > CHXA_XID_BYTES_MAX) {
        op_next(op);
        return;
    }
    coord_finish(op->coord, NULL, convert->other, TXN_ROLLBACK,
                 convert->tries ? "the conversion was only tried" : "could not be converted", NULL,
                 END_WAIT_MS, rolled_back, convert);
    op_sent(op);
}

static void convert_finished(struct op *op, int code)
{
    struct convert *convert = (struct convert *)op;
    struct txn *txn = op->txn;
    (void)code;
    branch_round_free(convert->trial.round);
    mem_replace(&txn->progress, NULL);
    if (txn->op == op) {
        txn->convert = NULL;
        error_move(&op->error, &convert->failure);
        txn_op_finished(txn, op, TXN_PREPARE, op->error.code);
        return;
    }
    if (convert->is_lossless)
        convert_note_end(txn, &convert->failure);
    if (!convert->tries && (convert->failure.code || convert->targets))
        metrics_count(METRIC_conversions_total, 1, convert->is_lossless ? "chxad" : "operator",
                      convert->failure.code ? "failed" : "ok");
    if (convert->failure.code) {
        log_warn("cannot convert the staged rows", "xid=%s reason=\"%s\"", op->xid,
                 error_message(&convert->failure));
        txn_answer_not_converted(txn, &convert->failure);
    } else if (convert->tries) {
        txn_answer_tried(txn);
    }
    txn->convert = NULL;
    if (txn->op)
        op_wake(txn->op);
    txn_pump(txn);
}

static void convert_release(struct op *op)
{
    struct convert *convert = (struct convert *)op;
    target_clear(convert);
    changed_views_clear(&convert->views);
    free(convert->targets);
    free(convert->numbers);
    free(convert->name);
    free(convert->other);
    free(convert->retyped);
    free(convert->misfit);
    access_release(convert->caller);
    free(convert->reason);
    error_clear(&convert->failure);
    free(convert);
}
