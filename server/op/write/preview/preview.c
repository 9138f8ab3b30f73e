/* SPDX-License-Identifier: Apache-2.0
 *
 * See preview.h. A preview is an inbox that we borrow from the pool, and retire in the end. So the pool
 * seals it, closes its database, and drops it, also after a crash.
 */
#include "op/write/preview/preview_private.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "op/write/preview/fill.h"
#include "op/write/write_state.h"
#include "proto/text.h"
#include "record/record_branch.h"
#include "record/record_overwrite.h"
#include "scratch/readers.h"
#include "sql/job/simple_select.h"
#include "sql/sql.h"
#include "sql/walk.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

constexpr uint64_t IDLE_MS = 60'000;
constexpr uint64_t SURVEY_MS = 60'000; /* as for a write */
constexpr uint64_t FILES_MAX = 200'000;
constexpr uint64_t FEW_FOLDERS = 12; /* in a table, so that all links cost less than a query */
constexpr unsigned REFILLS_MAX = 2;

/* These would tell of the preview, and not of its table. */
#define VIRTUAL_COLUMNS                                                                            \
    "_table _database _part _part_index _part_uuid _part_starting_offset _part_data_version "      \
    "_block_number _block_offset"

struct preview {
    TAILQ_ENTRY(preview) link;
    struct coord *coord;
    char *xid, *user;
    int64_t created_ms;       /* of the transaction */
    struct view_graph *table; /* alone, as the preview was made for it */
    struct scratch *scratch;  /* NULL until it is made, and once it is retired */
    char *name;               /* quoted, with its database */
    enum { PREVIEW_IDLE, PREVIEW_FILLING, PREVIEW_SHOWN } state;
    bool is_whole;         /* it has all partitions */
    uint64_t idle_ms;      /* since when (monotonic) */
    uint64_t surveyed_ms;  /* when its readers were last checked (monotonic) */
    unsigned rule_changes; /* of the caps, at that time */
};

struct previews {
    size_t n;
    struct preview *items[]; /* for each want, or NULL. One may come twice */
};

static op_step_run preview_owner, preview_readers, preview_create, preview_prune, preview_fill;

static const struct op_step preview_steps[] = {
    /* check that the staged rows are the caller's */
    {"owner", preview_owner, STEP_LEADS, FOR_PREVIEW},
    /* ask for the statement's settings and roles */
    {"session", preview_session, STEP_READS, FOR_PREVIEW},
    /* check that the caller may read all columns of the tables, and their own database, */
    {"grants", preview_grants, STEP_READS, FOR_PREVIEW},
    /* and that no row policy limits them */
    {"policies", preview_policies, STEP_READS, FOR_PREVIEW},
    /* for each table from here on: check that a preview can show it, and take an idle one */
    {"load", preview_load, STEP_LEADS | STEP_CACHED, FOR_PREVIEW},
    /* if only others have a policy: check that the caller sees its rows */
    {"strict", preview_strict, STEP_READS, FOR_PREVIEW},
    /* check that nobody else gains by a table in the caller's database */
    {"readers", preview_readers, STEP_READS, FOR_PREVIEW},
    /* make the preview, unless there was one */
    {"create", preview_create, STEP_CHANGES, FOR_PREVIEW},
    /* ask which partitions a simple SELECT would read */
    {"prune", preview_prune, STEP_READS, FOR_PREVIEW},
    /* bring the preview up to date */
    {"fill", preview_fill, STEP_LEADS, FOR_PREVIEW},
};

OP_KIND(preview);

/* ---- the node's previews ---- */

/* Returns the transaction if this node has it, and it is still Initialized; else NULL. */
static const struct txn *find_open(struct coord *coord, const char *xid, int64_t created_ms)
{
    const struct txn *txn = coord->stopping ? nullptr : txn_find(coord, xid);
    bool is_open = txn && txn->record.state == CHXA_INITIALIZED &&
                   txn->record.created_ms == created_ms && txn_is_ours(txn);
    return is_open ? txn : nullptr;
}

static void retire(struct preview *preview)
{
    if (preview->scratch)
        scratch_retire(preview->coord->pool, preview->scratch, nullptr);
    preview->scratch = nullptr;
}

static void discard(struct preview *preview)
{
    retire(preview);
    TAILQ_REMOVE(&preview->coord->writes->previews, preview, link);
    view_graph_release(preview->table);
    free(preview->xid);
    free(preview->user);
    free(preview->name);
    free(preview);
}

void previews_sweep(struct coord *coord)
{
    struct preview *next = nullptr;
    for (struct preview *preview = TAILQ_FIRST(&coord->writes->previews); preview; preview = next) {
        next = TAILQ_NEXT(preview, link);
        if (preview->state == PREVIEW_SHOWN && coord->stopping)
            retire(preview); /* the pool cannot close without it */
        else if (preview->state == PREVIEW_IDLE &&
                 (clock_monotonic_ms() - preview->idle_ms >= IDLE_MS ||
                  find_open(coord, preview->xid, preview->created_ms) == nullptr))
            discard(preview);
    }
}

const char *previews_name(const struct previews *previews, size_t i)
{
    return previews->items[i]->name;
}

/* Takes the i-th preview out of all its places, and returns it; or NULL. */
static struct preview *take_out(struct previews *previews, size_t i)
{
    struct preview *preview = previews->items[i];
    for (size_t j = 0; j < previews->n; j++)
        if (previews->items[j] == preview)
            previews->items[j] = nullptr;
    return preview;
}

/* One that binds would keep its user from dropping a dictionary right after the commit. */
void previews_release(struct previews *previews)
{
    for (size_t i = 0; previews && i < previews->n; i++) {
        struct preview *preview = take_out(previews, i);
        if (preview == nullptr)
            continue;
        if (preview->state != PREVIEW_SHOWN || preview->coord->stopping ||
            preview->scratch->binds) {
            discard(preview);
            continue;
        }
        preview->state = PREVIEW_IDLE;
        preview->idle_ms = clock_monotonic_ms();
    }
    free(previews);
}

/* ---- a request ---- */

void previews_acquire(struct txn *txn, const struct preview_request *request, previews_cb *done,
                      void *arg)
{
    const struct config *config = txn->coord->config;
    struct access_caller *caller = access_hold(request->caller);
    const char *user = caller->login ? caller->login : config->clickhouse_user;
    size_t n = request->n_wants;
    struct lending *lending = mem_alloc(sizeof *lending);
    *lending = (struct lending){
        .op.xid = mem_strdup(txn_xid(txn)),
        .created_ms = txn->record.created_ms,
        .caller = caller,
        .user = user,
        .database = inbox_database(config->database, user),
        .wants = mem_array(n, sizeof *lending->wants),
        .n_wants = n,
        .text = mem_strdup(request->text ? request->text : ""),
        .repeats = json_copy((json_t *)request->repeats),
        .ask = request->ask,
        .ask_arg = request->ask_arg,
        .asked = {.coord = txn->coord, .caller = caller},
        .roles = mem_made(json_object()),
        .previews = mem_alloc(sizeof *lending->previews + n * sizeof(struct preview *)),
        .done = done,
        .arg = arg,
    };
    lending->previews->n = n;
    for (size_t i = 0; i < n; i++) {
        const struct preview_want *want = &request->wants[i];
        lending->wants[i] = (struct wanted){.database = mem_strdup(want->database),
                                            .table = mem_strdup(want->table),
                                            .view_database = mem_strdup(want->view_database),
                                            .view = mem_strdup(want->view)};
    }
    if (request->params)
        ch_params_append(&lending->params, request->params);
    op_start(&lending->op, &preview_kind, txn->coord, nullptr, nullptr);
}

void lending_ask(struct lending *lending, ch_answer_cb *done)
{
    if (lending->ask) {
        as_caller_send_connection(&lending->asked, lending->ask, lending->ask_arg, done, lending);
    } else {
        ch_params_append(&lending->asked.params, &lending->params);
        as_caller_send(&lending->asked, done, lending);
    }
}

void lending_refuse(struct lending *lending, int code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *why = mem_vprintf(format, args);
    va_end(args);
    op_fail(&lending->op, code, "%s. " COMMITTED_ADVICE, why);
    free(why);
}

static bool is_wanted(const void *arg)
{
    const struct lending *lending = arg;
    const struct access_line *line = &lending->caller->line;
    return (line->waits == nullptr || line->waits(line->arg)) &&
           find_open(lending->op.coord, lending->op.xid, lending->created_ms);
}

/* Returns the transaction if the statement still needs its previews. Otherwise ends the operation, and
 * returns NULL. */
static const struct txn *open_or_end(struct lending *lending)
{
    struct op *op = &lending->op;
    const struct txn *txn = find_open(op->coord, op->xid, lending->created_ms);
    if (op->coord->stopping)
        op_fail(op, CHXA_E_NOT_READY, "the node is stopping");
    else if (txn == nullptr)
        op_fail(op, CHXA_E_WRONG_STATE,
                "transaction %s was prepared or has ended before the statement could read its rows",
                op->xid);
    else if (!is_wanted(lending))
        op_fail(op, CHXA_E_CANCELLED, "the client has left");
    else
        return txn;
    return nullptr;
}

static void preview_owner(struct op *op)
{
    struct lending *lending = (struct lending *)op;
    const struct txn *txn = open_or_end(lending);
    if (txn == nullptr)
        return;
    if (!access_is_owner(lending->caller, txn->record.user))
        lending_refuse(lending, CHXA_E_ACCESS_DENIED,
                       "only the user who has begun transaction %s may read its rows", op->xid);
    else if (txn->newer)
        op_fail(op, CHXA_E_INVALID_RECORD, "%s", txn->newer);
    else if (lending->n_wants == 0)
        op_end(op, 0);
    else
        op_next(op);
}

/* ---- load ---- */

static struct preview *current(const struct lending *lending)
{
    return lending->previews->items[lending->at];
}

static bool is_for(const struct preview *preview, const struct wanted *one)
{
    const struct ch_table *table = preview->table->tables;
    return strcmp(table->table, one->table) == 0 && strcmp(table->database, one->database) == 0;
}

/* True if a write has sent rows or a removal for the table to a shard. That may be this server. */
static bool has_shares(const struct chxa_record *record, const struct ch_table *table)
{
    char *path = mem_printf("%s.%s", table->database, table->table);
    bool has = false;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_shares shares = chxa_shares_of(record, &record->writes[i]);
        for (const struct chxa_share *share = shares.items; share < shares.items + shares.n;
             share++)
            has = has || share->table == nullptr || strcmp(share->table, path) == 0 ||
                  json_object_get(share->views, path);
    }
    free(path);
    return has;
}

static bool names_virtual_column(const char *text, const struct ch_table *table)
{
    bool names = false;
    for (struct walk walk = walk_of(text); !names && walk_next(&walk);) {
        struct insert_lexer lexer = walk.lexer;
        char *name = token_name(&lexer, &walk.token);
        names = name && chxa_has_word(VIRTUAL_COLUMNS, name, strncmp) &&
                ch_table_type(table, name, &(size_t){}) == nullptr;
        free(name);
    }
    return names;
}

/* Returns why no preview of the table can serve the statement, or NULL. */
static const char *find_obstacle(const struct lending *lending, const struct txn *txn,
                                 const struct ch_table *table)
{
    if (table->route)
        return "is a Distributed table. Keep the new rows in a temporary table too, and read that";
    if (table->n_disks == 0)
        return "keeps no rows itself. Read the tables that get them";
    if (has_shares(&txn->record, table))
        return "was changed through a Distributed table";
    if (table->replicated && lending->is_sequential)
        return "is read with select_sequential_consistency";
    if (names_virtual_column(lending->text, table))
        return "is read with a virtual column such as _part or _table, which only the commit "
               "settles";
    return nullptr;
}

/* Returns an idle preview of the current table, or one that is yet to be made. Discards those of an
 * earlier definition. */
static struct preview *take_preview(struct lending *lending)
{
    struct coord *coord = lending->op.coord;
    struct preview *preview = nullptr, *next = nullptr;
    for (preview = TAILQ_FIRST(&coord->writes->previews); preview; preview = next) {
        next = TAILQ_NEXT(preview, link);
        if (preview->state != PREVIEW_IDLE || preview->created_ms != lending->created_ms ||
            strcmp(preview->xid, lending->op.xid) != 0 ||
            strcmp(preview->user, lending->user) != 0 ||
            !is_for(preview, &lending->wants[lending->at]))
            continue;
        if (strcmp(preview->table->shape, lending->table->shape) == 0)
            return preview;
        discard(preview);
    }
    preview = mem_alloc(sizeof *preview);
    *preview = (struct preview){.coord = coord,
                                .xid = mem_strdup(lending->op.xid),
                                .user = mem_strdup(lending->user),
                                .created_ms = lending->created_ms,
                                .table = view_graph_hold(lending->table)};
    TAILQ_INSERT_TAIL(&coord->writes->previews, preview, link);
    return preview;
}

static void table_loaded(void *arg, int code, struct error *error, struct ch_table *table)
{
    struct lending *lending = arg;
    const struct wanted *one = &lending->wants[lending->at];
    const struct chxa_target target = {.database = one->database, .table = one->table};
    const struct txn *txn = open_or_end(lending);
    if (txn == nullptr)
        return;
    const char *obstacle = code ? nullptr : find_obstacle(lending, txn, table);
    if (obstacle) {
        lending_refuse(lending, CHXA_E_TARGET_UNSUPPORTED, "%s.%s %s", one->database, one->table,
                       obstacle);
        return;
    }
    if (code == 0)
        code = txn_check_schema(txn, &target, table, error);
    if (code == 0) {
        view_graph_release(lending->table);
        lending->table = view_graph_alone(table);
        lending->previews->items[lending->at] = take_preview(lending);
        current(lending)->state = PREVIEW_FILLING;
    }
    op_next_or_end(&lending->op, code, error);
}

void preview_load(struct op *op)
{
    const struct lending *lending = (struct lending *)op;
    const struct wanted *one = &lending->wants[lending->at];
    table_cache_load(op->coord->tables, &op->coord->caps, TABLE_KNOWN, one->database, one->table,
                     nullptr, table_loaded, op);
}

/* ---- readers, create ---- */

static void readers_loaded(void *arg, int code, struct error *error, struct readers *readers)
{
    struct lending *lending = arg;
    char *exposed = code ? nullptr : readers_find_exposed(readers, lending->table);
    if (exposed)
        code = error_set(error, CHXA_E_ACCESS_DENIED,
                         "a preview would show rows of %s to a user who may not read all of it. "
                         "For the REVOKE that allows this read, run chxa doctor as an admin or "
                         "operator",
                         exposed);
    if (code == 0)
        code = readers_check_mutators(readers, lending->database, error);
    const struct ch_caps *caps = &lending->op.coord->caps;
    if (code == 0 && readers_are_current(readers, caps)) {
        current(lending)->surveyed_ms = clock_monotonic_ms();
        current(lending)->rule_changes = caps->rule_changes;
    }
    free(exposed);
    readers_free(readers);
    op_next_or_end(&lending->op, code, error);
}

static void preview_readers(struct op *op)
{
    const struct preview *preview = current((struct lending *)op);
    const struct coord *coord = op->coord;
    if (coord->caps.lacks_access_control ||
        (preview->scratch && preview->rule_changes == coord->caps.rule_changes &&
         clock_monotonic_ms() - preview->surveyed_ms < SURVEY_MS))
        op_next(op);
    else
        readers_load(coord->client, &coord->caps, coord->config->database,
                     scratch_pool_is_private(coord->pool), readers_loaded, op);
}

static void created(void *arg, int code, struct error *error, struct scratch *scratch)
{
    struct lending *lending = arg;
    struct preview *preview = current(lending);
    if (code == 0) {
        preview->scratch = scratch;
        preview->name = sql_text("%t", scratch->database, scratch->name);
    }
    op_next_or_end(&lending->op, code, error);
}

static void preview_create(struct op *op)
{
    static const struct inbox_columns all = {};
    struct lending *lending = (struct lending *)op;
    if (open_or_end(lending) == nullptr)
        return;
    if (current(lending)->scratch)
        op_next(op);
    else
        scratch_acquire_inbox(op->coord->pool, lending->table, lending->user, &all, SCRATCH_PREVIEW,
                              created, lending);
}

/* ---- prune ---- */

/* After an exception, the statement gets all partitions, and will fail by itself if it must. */
static void pruned(void *arg, const struct ch_answer *answer)
{
    struct lending *lending = arg;
    struct op *op = &lending->op;
    if (answer->code && answer->code != CHXA_E_CLICKHOUSE_REJECTED) {
        op_end(op, as_caller_explain(answer, &op->error));
        return;
    }
    const char *end = answer->code ? nullptr : strchr(answer->body, '.');
    if (end) {
        char *ids = mem_strndup(answer->body, (size_t)(end - answer->body));
        lending->partitions = mem_made(json_object());
        overwrite_ids_add(lending->partitions, ids);
        free(ids);
    }
    op_next(op);
}

/* An ALIAS column does not count, because it may ask the clock. */
static bool is_column(const void *table, const char *name)
{
    return structure_column(((const struct ch_table *)table)->structure, name).is_stored;
}

/* With indexHint, ClickHouse chooses the parts as it would for the statement, and reads no column. A
 * FINAL would combine matching rows with those of other partitions. */
static void preview_prune(struct op *op)
{
    struct lending *lending = (struct lending *)op;
    const struct ch_table *table = lending->table->tables;
    uint64_t folders = table->tiered ? 0 : table->stamp.subfolders; /* 0: not known */
    struct simple_select select = {};
    json_decref(lending->partitions);
    lending->partitions = nullptr;
    if (current(lending)->is_whole || (folders && folders <= FEW_FOLDERS) ||
        op->coord->caps.lacks_access_control || lending->n_wants > 1 || lending->wants->view ||
        (lending->is_final && strcmp(table->engine, "MergeTree") != 0) ||
        !simple_select_read(lending->text, is_column, table, &select)) {
        op_next(op);
        return;
    }
    sql_put(&lending->asked.sql,
            "SELECT concat(arrayStringConcat(groupUniqArray(_partition_id), ','), '.')"
            " FROM %t AS %s WHERE indexHint(%s)",
            table->database, table->table, select.alias, select.condition);
    simple_select_clear(&select);
    lending_ask(lending, pruned);
}

/* ---- fill ---- */

/* Goes on to the next want that has no preview yet, or ends the operation. */
static void seek_want(struct lending *lending)
{
    struct previews *previews = lending->previews;
    for (size_t i = lending->at + 1; i < previews->n; i++)
        if (is_for(current(lending), &lending->wants[i]))
            previews->items[i] = current(lending);
    while (lending->at < previews->n && current(lending))
        lending->at++;
    if (lending->at < previews->n)
        op_goto(&lending->op, preview_load);
    else
        op_next(&lending->op);
}

/* The transaction must still be open, or the committed parts could include its own. */
static void filled(void *arg, int code, struct error *error)
{
    struct lending *lending = arg;
    if (open_or_end(lending) == nullptr)
        return;
    if (code == 0) {
        current(lending)->is_whole = lending->partitions == nullptr;
        current(lending)->state = PREVIEW_SHOWN;
        seek_want(lending);
    } else if (code == CHXA_E_TARGET_UNSUPPORTED) {
        lending_refuse(lending, code, "%s", error_message(error));
    } else if (code == CHXA_E_CLICKHOUSE_UNAVAILABLE && lending->n_refills++ < REFILLS_MAX) {
        discard(take_out(lending->previews, lending->at));
        op_goto(&lending->op, preview_load);
    } else {
        op_next_or_end(&lending->op, code, error);
    }
}

static void preview_fill(struct op *op)
{
    struct lending *lending = (struct lending *)op;
    const struct ch_table *table = lending->table->tables;
    const struct chxa_target target = {.database = table->database, .table = table->table};
    const struct txn *txn = open_or_end(lending);
    if (txn == nullptr)
        return;
    const struct fill_plan plan = {
        .record = &txn->record,
        .table = table,
        .preview = current(lending)->scratch,
        .overwrite = overwrite_find(&txn->record, &target),
        .repeats = lending->repeats,
        .partitions = lending->partitions,
        .on_fly = lending->is_on_fly ? "1" : "0",
        .files_max = FILES_MAX,
        .is_wanted = is_wanted,
    };
    fill_start(op->coord, &plan, filled, lending);
}

/* ---- the end ---- */

/* Drops the caller's idle previews of the transaction, after they have lost a right. */
static void discard_idle(const struct lending *lending)
{
    struct preview *next = nullptr;
    for (struct preview *preview = TAILQ_FIRST(&lending->op.coord->writes->previews); preview;
         preview = next) {
        next = TAILQ_NEXT(preview, link);
        if (preview->state == PREVIEW_IDLE && strcmp(preview->xid, lending->op.xid) == 0 &&
            strcmp(preview->user, lending->user) == 0)
            discard(preview);
    }
}

static void preview_finished(struct op *op, int code)
{
    struct lending *lending = (struct lending *)op;
    /* The statement has not run, so no outcome is unknown. */
    if (code == CHXA_E_CLICKHOUSE_UNKNOWN)
        code = op->error.code = CHXA_E_CLICKHOUSE_UNAVAILABLE;
    if (code)
        previews_release(lending->previews);
    if (code == CHXA_E_ACCESS_DENIED)
        discard_idle(lending);
    lending->done(lending->arg, code, &op->error, code ? nullptr : lending->previews);
}

static void preview_release(struct op *op)
{
    struct lending *lending = (struct lending *)op;
    for (struct wanted *one = lending->wants; one < lending->wants + lending->n_wants; one++) {
        free(one->database);
        free(one->table);
        free(one->view_database);
        free(one->view);
    }
    access_release(lending->caller);
    view_graph_release(lending->table);
    ch_params_clear(&lending->params);
    json_decref(lending->repeats);
    json_decref(lending->roles);
    json_decref(lending->partitions);
    free(lending->wants);
    free(lending->database);
    free(lending->text);
    free(lending);
}
