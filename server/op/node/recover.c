/* SPDX-License-Identifier: Apache-2.0
 *
 * Recovery: runs at startup, and again whenever the store comes back.
 *
 * It probes ClickHouse, locks the staging areas, empties the scratch pool, and loads the node's
 * unfinished transactions. Then it cleans up all other staging folders: those with prepared rows
 * move to lost/ (restore.c), and the rest are removed. Finally the ordinary operations finish the
 * decided transactions (resume_decided in requests.c).
 *
 * op/txn/saved.h has the proofs on which a folder is removed.
 *
 * A crash during recovery is an ordinary crash. No step destroys anything of value, and the owner
 * file keeps describing the previous run until recovery is complete.
 *
 * If ClickHouse, the store or a disk fails, the step retries forever. Requests then get NOT_READY
 * with the reason. Meanwhile the node may give up its lock (resign.c).
 */
#include "op/commit/commit.h"
#include "op/commit/spent.h"
#include "op/node/node.h"
#include "op/node/node_state.h"
#include "op/node/upgrade.h"
#include "op/session/session.h"
#include "op/shards/peers.h"
#include "op/txn/expected_writes.h"
#include "op/txn/promise.h"
#include "op/txn/roots.h"
#include "op/txn/saved.h"
#include "op/txn/store_restored.h"
#include "op/txn/txn.h"
#include "op/txn/txn_writes.h"
#include "op/txn/upward.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/ch_version.h"
#include "proto/text.h"
#include "scratch/mirror.h"
#include "staging/session_marker.h"
#include "staging/staging_lock.h"
#include "staging/staging_request.h"
#include "staging/staging_survey.h"
#include "views/view_probe.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PAGE         1000u
#define GETS_AT_ONCE 64u
#define RETRY_MIN_MS 100u
#define RETRY_MAX_MS 2000u
#define VIEWS_TRIES  3u

struct folder { /* a staging folder without an open transaction, or one in lost/ */
    char *root, *name;
    char *xid; /* NULL: unknown */
    bool in_lost;
    bool decided;      /* its journal shows a commit */
    bool came_back;    /* "clean" has moved it back from lost/ */
    char *newer;       /* the message if it is of a newer format */
    char *request;     /* a commit that got 202 (promise.h), or NULL */
    char *promises[2]; /* in lost/: open transactions that may need it (saved_text), or NULL */
    enum { FOLDER_NEEDED, FOLDER_ORPHAN, FOLDER_ENDED } fate;
    struct chxa_record ended; /* FOLDER_ENDED: the store's record */
};

struct unread { /* a journal to read; staged_writes_read fills it in by xid and created_ms */
    struct chxa_record record;
    const char *home;
    bool newer;  /* its format is newer: "folders" sees to it */
    char *noted; /* the record that a prepare left beside it (saved_text), or NULL */
};

struct recover {
    struct op op;
    char *identity;
    uint64_t epoch;
    char **roots; /* ClickHouse's disks, and then those to lock */
    size_t n_roots;
    char *after; /* page token */
    char **xids; /* unfinished transactions to read */
    size_t n_xids, next_xid, gets;
    size_t n_listed; /* xids listed by the store; the rest are unfinished only in memory */
    bool memory_added;
    int gets_code;
    struct unread *unread;
    size_t n_unread;
    struct folder *folders;
    size_t n_folders, next_folder, n_cleaned;
    int64_t touched_ms; /* see store_restored_survey */
    bool lacks_commit;  /* the store does not have history.last */
    bool went_back;     /* the store did, as more than a folder without a record shows */
    bool relocks;       /* the store has changed under this process */
    bool surveyed;
    bool uses_store; /* the steps that only need ClickHouse and the disks are over */
    char *databases; /* the mirror databases in ClickHouse, one per line */
    struct session_markers markers;
};

static void folder_clear(struct folder *folder)
{
    free(folder->root);
    free(folder->name);
    free(folder->xid);
    free(folder->newer);
    free(folder->request);
    free(folder->promises[0]);
    free(folder->promises[1]);
    chxa_record_clear(&folder->ended);
}

static op_step_run recover_probe, recover_lock, recover_sessions, recover_views, recover_pool,
    recover_sweep, recover_history, recover_list, recover_load, recover_upgrade, recover_journals,
    recover_folders, recover_judge, recover_gap, recover_clean, recover_resume;

static const struct op_step recover_steps[] = {
    /* find ClickHouse's capabilities and disks */
    {"probe", recover_probe, STEP_READS, FOR_ALL},
    /* lock the staging areas that are in use */
    {"lock", recover_lock, STEP_CHANGES, FOR_ALL},
    /* read which sessions are bound to a transaction */
    {"sessions", recover_sessions, STEP_READS, FOR_ALL},
    /* probe how ClickHouse runs materialized views */
    {"views", recover_views, STEP_CHANGES, FOR_ALL},
    /* drop leftover scratch tables and mirrors */
    {"pool", recover_pool, STEP_CHANGES, FOR_ALL},
    /* old servers: remove folders that a dropped mirror left */
    {"sweep", recover_sweep, STEP_LEADS, FOR_SOME},
    /* start a new store's history; read the store's age */
    {"history", recover_history, STEP_CHANGES, FOR_ALL},
    /* list our unfinished transactions */
    {"list", recover_list, STEP_READS, FOR_ALL},
    /* load their records */
    {"load", recover_load, STEP_READS, FOR_ALL},
    /* convert what revision 8f42924 left; then back to load */
    {"upgrade", recover_upgrade, STEP_LEADS, FOR_ALL},
    /* read the writes of the Initialized ones */
    {"journals", recover_journals, STEP_READS, FOR_ALL},
    /* find staging folders that belong to none of them */
    {"folders", recover_folders, STEP_READS, FOR_ALL},
    /* look up each folder's transaction in the store */
    {"judge", recover_judge, STEP_READS, FOR_ALL},
    /* if records were lost, restart the history, as 404s report */
    {"gap", recover_gap, STEP_CHANGES, FOR_ALL},
    /* move prepared rows to lost/, remove the rest */
    {"clean", recover_clean, STEP_CHANGES, FOR_ALL},
    /* after a reboot, abort unprepared writes; resume the rest */
    {"resume", recover_resume, STEP_LEADS, FOR_ALL},
};

OP_KIND(recover);

void recover_again(struct coord *coord)
{
    coord->node->recover_again = coord->recovery != NULL;
    if (coord->recovery || !coord->store_ready || coord->stopping)
        return;
    struct recover *recover = mem_alloc(sizeof *recover);
    recover->identity = mem_printf("%s/%s", coord->config->cluster, coord->config->node);
    recover->epoch = store_epoch(coord->store);
    coord->recovery = &recover->op;
    coord->recovered = false;
    coord_set_not_ready(coord, "recovering");
    recover->relocks = coord->n_roots && coord->node->setbacks != store_setbacks(coord->store);
    coord->node->setbacks = store_setbacks(coord->store);
    if (coord->node->losses != store_losses(coord->store))
        coord->history.records_lost = true;
    coord->node->losses = store_losses(coord->store);
    resign_set_waiting(coord, true);
    /* If only the store was down, the facts about ClickHouse and its disks are still valid. */
    op_start(&recover->op, &recover_kind, coord, NULL,
             recover->relocks ? recover_lock
             : coord->n_roots ? recover_history
                              : recover_probe);
}

/* On an error, reports it as the not-ready reason, schedules a retry, and returns true. */
static bool waits(struct op *op, int code, const struct error *error)
{
    /* These steps run again with each new epoch. If a slow one counted, they might never end. */
    if (((struct recover *)op)->uses_store)
        resign_set_waiting(op->coord,
                           code == CHXA_E_IO_FAILED || code == CHXA_E_CLICKHOUSE_UNAVAILABLE);
    if (code == 0)
        return false;
    if (op->coord->stopping) {
        op_fail(op, CHXA_E_CANCELLED, "stopping");
        return true;
    }
    const char *why = error_message(error);
    if (op->coord->node->waits_for == NULL || strcmp(op->coord->node->waits_for, why) != 0)
        log_warn("recovery waits", "step=%s reason=\"%s\"", op->kind->steps[op->at].name, why);
    coord_set_not_ready(op->coord, why);
    op->coord->node->awaits_clickhouse = code == CHXA_E_CLICKHOUSE_UNAVAILABLE ||
                                         code == CHXA_E_CLICKHOUSE_UNKNOWN ||
                                         code == CHXA_E_CLICKHOUSE_REJECTED;
    op_retry(op, NULL, op_backoff_ms(op->tries, RETRY_MIN_MS, RETRY_MAX_MS));
    return true;
}

static bool waits_for_store(struct op *op, int code)
{
    struct error error = {0};
    if (code)
        error_set(&error, code, "%s", chxa_error_text(code));
    bool result = waits(op, code, &error);
    error_clear(&error);
    return result;
}

/* ---- probe ---- */

static void caps_known(void *arg, int code, struct error *error, struct ch_caps *caps)
{
    struct op *op = arg;
    if (waits(op, code, error))
        return;
    struct coord *coord = op->coord;
    caps->rule_changes = coord->caps.rule_changes + 1;
    coord->caps = *caps;
    *caps = (struct ch_caps){0};
    roots_add(coord, coord->caps.roots[0]);
    rule_changes_watch(coord);
    coord_set_not_ready(coord, "recovering");
    coord->node->seen_ms = clock_monotonic_ms();
    peers_probed(coord->peers);
    log_info("ClickHouse found", "version=%s", coord->caps.version);
    if (ch_version_rank(coord->caps.version) == CH_VERSION_NEWER)
        log_warn("this ClickHouse is newer than the tested ones: run chxa doctor --self-test",
                 "version=%s tested=\"" CH_VERSIONS_TESTED "\"", coord->caps.version);
    op_next(op);
}

static void recover_probe(struct op *op)
{
    ch_caps_probe(op->coord->client, caps_known, op);
}

/* ---- lock ---- */

static struct staging_owner owner_of(const struct recover *recover)
{
    const struct coord *coord = recover->op.coord;
    return (struct staging_owner){recover->identity, recover->epoch, store_id(coord->store),
                                  coord->config->store};
}

/* Sets coord->locks and coord->history, which nobody else uses during a recovery. If no disk with
 * rows has an owner file, someone removed the files: assume the worst. */
static void lock_work(struct op *op)
{
    const struct staging_owner owner = owner_of((struct recover *)op);
    struct coord *coord = op->coord;
    for (; coord->n_locks < coord->n_roots; coord->n_locks++) {
        op->work_code =
            staging_lock(coord->roots[coord->n_locks], &owner, &coord->locks[coord->n_locks],
                         &coord->history, &op->work_error);
        if (op->work_code)
            return;
    }
    if (coord->history.nobodys && !coord->history.ours)
        coord->history.records_lost = coord->history.rebooted = true;
}

static void locked(struct op *op)
{
    if (waits(op, op->work_code, &op->work_error))
        return;
    if (op->coord->history.store_changed)
        log_warn("this is not the store of the last start: it does not know the finished "
                 "transactions and checkpoints of that one",
                 "store=%s", op->coord->config->store);
    op_goto(op, ((struct recover *)op)->relocks ? recover_history : recover_sessions);
}

static void choose_work(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    const struct staging_owner owner = owner_of(recover);
    op->work_code = staging_keep_used(recover->roots, &recover->n_roots, &owner, &op->work_error);
}

static void chosen(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    if (waits(op, op->work_code, &op->work_error))
        return;
    for (size_t i = 0; i < recover->n_roots; i++)
        roots_add(op->coord, recover->roots[i]);
    op_blocking(op, lock_work, locked);
}

static void recover_lock(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    struct coord *coord = op->coord;
    mem_free_texts(recover->roots, recover->n_roots);
    recover->roots = mem_array(coord->caps.n_roots, sizeof *recover->roots);
    for (recover->n_roots = 0; recover->n_roots < coord->caps.n_roots; recover->n_roots++)
        recover->roots[recover->n_roots] = mem_strdup(coord->caps.roots[recover->n_roots]);
    if (recover->relocks && op->tries == 1) { /* the owner files must judge it anew */
        while (coord->n_locks)
            close(coord->locks[--coord->n_locks]);
        coord->history = (struct staging_history){.records_lost = true};
    }
    op_blocking(op, choose_work, chosen);
}

/* ---- sessions ---- */

static void sessions_work(struct op *op)
{
    op->work_code = session_markers_read(op->coord->roots, op->coord->n_roots,
                                         &((struct recover *)op)->markers, &op->work_error);
}

static void sessions_read(struct op *op)
{
    if (waits(op, op->work_code, &op->work_error))
        return;
    bindings_restore(op->coord, &((struct recover *)op)->markers);
    op_next(op);
}

static void recover_sessions(struct op *op)
{
    op_blocking(op, sessions_work, sessions_read);
}

/* ---- views ---- */

static void views_probed(void *arg, int code, struct error *error)
{
    struct op *op = arg;
    if (waits(op, code, error))
        return;
    char **trouble = &op->coord->caps.views_trouble;
    if (*trouble && op->tries < VIEWS_TRIES) {
        mem_replace(trouble, NULL);
        op_retry(op, NULL, RETRY_MIN_MS);
        return;
    }
    if (*trouble)
        log_warn("tables with materialized views take writes with views=skip only", "reason=\"%s\"",
                 *trouble);
    op_next(op);
}

static void recover_views(struct op *op)
{
    struct coord *coord = op->coord;
    char *name = mem_printf("%s_s_%llx_%u", coord->config->database,
                            (unsigned long long)coord->random_id, op->tries);
    view_probe(coord->client, name, &coord->caps, views_probed, op);
    free(name);
}

/* ---- pool ---- */

static void pool_started(void *arg, int code, struct error *error)
{
    struct op *op = arg;
    if (!waits(op, code, error))
        op_next(op);
}

static void recover_pool(struct op *op)
{
    if (op->coord->stopping) /* the pool is closing */
        op_fail(op, CHXA_E_CANCELLED, "stopping");
    else
        scratch_pool_start(op->coord->pool, &op->coord->caps, pool_started, op);
}

/* ---- sweep ---- */

/* On a worker thread. */
static void sweep_work(struct op *op)
{
    const struct coord *coord = op->coord;
    for (size_t i = 0; i < coord->n_roots && op->work_code == 0; i++)
        op->work_code = mirror_sweep(coord->roots[i], coord->config->database,
                                     ((struct recover *)op)->databases, &op->work_error);
}

static void swept(struct op *op)
{
    if (op->work_code)
        log_warn("cannot remove a folder that a dropped database left", "error=\"%s\"",
                 error_message(&op->work_error));
    op_next(op);
}

static void databases_known(void *arg, const struct ch_answer *answer)
{
    struct op *op = arg;
    if (waits(op, answer->code, answer->error))
        return;
    mem_replace(&((struct recover *)op)->databases, answer->body);
    op_blocking(op, sweep_work, swept);
}

/* If ClickHouse 18.16 was killed while creating a table, DROP DATABASE may leave the folder. */
static void recover_sweep(struct op *op)
{
    if (!op->coord->caps.leaves_dropped_folders) {
        op_next(op);
        return;
    }
    ch_select(op->coord->client, CH_ROWS("t"), databases_known, op,
              "SELECT name FROM system.databases WHERE position(name, '%s_s_') = 1",
              op->coord->config->database);
}

/* ---- history ---- */

static void history_known(void *arg, const struct store_result *result)
{
    struct op *op = arg;
    if (!waits_for_store(op, result->code))
        op_next(op);
}

/* A DELETE of that record looks like a restore. Then 404s only prove less than they could. */
static void last_commit_read(void *arg, const struct store_result *result)
{
    struct op *op = arg;
    struct staging_history *history = &op->coord->history;
    bool is_missing = result->code == CHXA_E_TXN_NOT_FOUND ||
                      (result->code == 0 && result->record->created_ms != history->last.created_ms);
    if (!is_missing && result->code != CHXA_E_INVALID_RECORD && waits_for_store(op, result->code))
        return;
    if (is_missing)
        log_warn("the store lacks this node's last commit: it is an old backup, or somebody has "
                 "deleted that record",
                 "xid=%s", history->last.xid);
    ((struct recover *)op)->lacks_commit = is_missing;
    history->last = (struct staging_commit){0};
    store_age_keep(op->coord->store, history_known, op);
}

/* Next, look for our last commit unless it may have expired, and read the store's age for retention. */
static void history_kept(void *arg, const struct store_result *result)
{
    struct op *op = arg;
    if (waits_for_store(op, result->code))
        return;
    const struct staging_commit *last = &op->coord->history.last;
    op->coord->history_ms = result->version;
    if (last->committed_ms && last->committed_ms >= result->version)
        store_get(op->coord->store, last->xid, last_commit_read, op);
    else
        store_age_keep(op->coord->store, history_known, op);
}

/* Starts a new store's history before serving: a 404 proves nothing about earlier transactions. */
static void history_read(void *arg, const struct store_result *result)
{
    struct op *op = arg;
    if (result->code || result->version > 0)
        history_kept(op, result);
    else
        store_history_raise(op->coord->store, clock_wall_ms(), history_kept, op);
}

static void recover_history(struct op *op)
{
    ((struct recover *)op)->uses_store = true;
    resign_set_waiting(op->coord, false);
    store_history_get(op->coord->store, history_read, op);
}

/* ---- list, load ---- */

static void page_listed(void *arg, const struct store_result *result)
{
    struct recover *recover = arg;
    struct op *op = &recover->op;
    if (waits_for_store(op, result->code))
        return;
    recover->xids =
        mem_realloc(recover->xids, (recover->n_xids + result->n_records) * sizeof *recover->xids);
    for (size_t i = 0; i < result->n_records; i++)
        recover->xids[recover->n_xids++] = mem_strdup(result->records[i].xid);
    mem_replace(&recover->after, result->next);
    if (recover->after)
        op_goto(op, recover_list);
    else
        op_next(op);
}

static void recover_list(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    struct store_filter filter = {
        .owner = op->coord->config->node,
        .unfinished = true,
        .xids_only = true,
        .after = recover->after,
        .limit = PAGE,
    };
    store_list(op->coord->store, &filter, page_listed, recover);
}

static void load_more(struct recover *recover);

static void one_loaded(void *arg, struct txn *txn, int code)
{
    struct recover *recover = arg;
    recover->gets--;
    txn->ended_elsewhere = false; /* this recovery checks the folders next */
    if (code == 0)
        txn->touched_ms = clock_monotonic_ms();
    else if (code == CHXA_E_INVALID_RECORD)
        log_error("cannot read the record of a transaction", "xid=%s error=\"%s\"", txn_xid(txn),
                  error_message(&txn->load_error));
    else
        recover->gets_code = code;
    load_more(recover);
}

/* Adds the transactions that are open in memory. Another node may have ended them meanwhile, so
 * that the store no longer lists them. */
static void add_those_in_memory(struct recover *recover)
{
    struct coord *coord = recover->op.coord;
    recover->memory_added = true;
    recover->n_listed = recover->n_xids;
    const struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link) {
        if (!txn->loaded || !txn_is_ours(txn) || !txn_is_open(txn) ||
            txn->read_epoch == recover->epoch)
            continue;
        recover->xids = mem_realloc(recover->xids, (recover->n_xids + 1) * sizeof *recover->xids);
        recover->xids[recover->n_xids++] = mem_strdup(txn_xid(txn));
    }
}

static void load_more(struct recover *recover)
{
    struct op *op = &recover->op;
    while (recover->gets_code == 0 && recover->next_xid < recover->n_xids &&
           recover->gets < GETS_AT_ONCE) {
        const char *xid = recover->xids[recover->next_xid++];
        if (txn_refresh(txn_ensure(op->coord, xid), one_loaded, recover))
            recover->gets++;
    }
    if (recover->gets)
        return;
    if (recover->gets_code) {
        int code = recover->gets_code;
        recover->gets_code = 0;
        recover->next_xid = 0;
        waits_for_store(op, code);
    } else if (!recover->memory_added) {
        add_those_in_memory(recover);
        load_more(recover);
    } else {
        op_next(op);
    }
}

static void recover_load(struct op *op)
{
    load_more((struct recover *)op);
}

/* ---- upgrade ---- */

static void upgraded(void *arg, int code, const struct error *error, bool reload)
{
    struct recover *recover = arg;
    if (waits(&recover->op, code, error))
        return;
    recover->next_xid = 0;
    op_goto(&recover->op, reload ? recover_load : recover_journals);
}

static void recover_upgrade(struct op *op)
{
    upgrade_node_start(op->coord, upgraded, op);
}

/* ---- journals ---- */

static void unread_clear(struct recover *recover)
{
    for (size_t i = 0; i < recover->n_unread; i++) {
        chxa_record_clear(&recover->unread[i].record);
        free(recover->unread[i].noted);
    }
    free(recover->unread);
    recover->unread = NULL;
    recover->n_unread = 0;
}

/* A read error normally makes recovery wait: the file may be all that is left of a prepare. */
static void journals_work(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    for (size_t i = 0; op->work_code == 0 && i < recover->n_unread; i++) {
        struct unread *unread = &recover->unread[i];
        op->work_code = staged_writes_read(op->coord->roots, op->coord->n_roots, &unread->record,
                                           &unread->home, &op->work_error);
        char name[STAGING_DIR_BYTES_MAX + 1], *text = NULL;
        bool is_there;
        staging_dir_name(unread->record.xid, name);
        if (unread->home)
            op->work_code =
                staged_record(unread->home, false, name, &text, &is_there, &op->work_error);
        if (text) /* the record alone: its writes were just read */
            unread->noted = mem_strndup(text, strcspn(text, "\n"));
        free(text);
        unread->newer = op->work_code == CHXA_E_INVALID_RECORD;
        if (unread->newer)
            op->work_code = 0;
        if (op->work_code && op->coord->history.rebooted) { /* "resume" rolls it back anyway */
            log_warn("cannot read a file after the reboot", "error=\"%s\"",
                     error_message(&op->work_error));
            op->work_code = 0;
        }
    }
}

/* True if the store shows no writes. The journal may still have some, if the store was restored
 * from an older backup. */
static bool has_none_yet(const struct txn *txn)
{
    return txn->loaded && txn_is_ours(txn) && txn->record.state == CHXA_INITIALIZED &&
           !txn->record.has_writes && txn->record.n_writes == 0 && txn->writes_in_flight == 0 &&
           txn->op == NULL;
}

static void journal_taken(struct txn *txn, struct unread *unread)
{
    if (unread->newer || (!txn->unread && unread->record.n_writes == 0))
        return;
    if (!txn->record.has_writes)
        txn->coord->history.records_lost = true;
    txn->unread = false;
    txn->record.has_writes = true;
    mem_replace(&txn->noted, unread->noted);
    mem_replace(&txn->home, unread->home);
    for (size_t i = 0; i < unread->record.n_writes; i++)
        txn_add_write(txn, &unread->record.writes[i]);
    if (unread->home)
        expected_writes_resume(txn);
    if (unread->home || txn->lost)
        return;
    txn->lost = mem_strdup("the journal that lists the transaction's writes is missing or damaged: "
                           "roll back and write the rows again");
    log_error("cannot use the journal of an open transaction",
              "xid=%s error=\"missing or damaged\"", txn_xid(txn));
}

static void journals_read(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    for (size_t i = 0; op->work_code == 0 && i < recover->n_unread; i++) {
        struct txn *txn = txn_find(op->coord, recover->unread[i].record.xid);
        if (txn && (txn->unread || has_none_yet(txn)) &&
            txn->record.created_ms == recover->unread[i].record.created_ms)
            journal_taken(txn, &recover->unread[i]);
    }
    unread_clear(recover);
    if (!waits(op, op->work_code, &op->work_error))
        op_next(op);
}

static void recover_journals(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    struct txn *txn;
    TAILQ_FOREACH (txn, &op->coord->txns, link) {
        if (txn->unread ? saved_is_half_restored(&txn->record) : !has_none_yet(txn))
            continue;
        recover->unread = mem_grow(recover->unread, recover->n_unread, sizeof *recover->unread);
        recover->unread[recover->n_unread++] = (struct unread){
            .record = {.xid = mem_strdup(txn_xid(txn)), .created_ms = txn->record.created_ms}};
    }
    if (recover->n_unread)
        op_blocking(op, journals_work, journals_read);
    else
        op_next(op);
}

/* ---- folders, judge ---- */

static void folders_work(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    const struct coord *coord = op->coord;
    struct staging_survey survey = {.names_only = true, .folders_max = SIZE_MAX};
    for (size_t i = 0; op->work_code == 0 && i < coord->n_roots; i++)
        op->work_code = staging_survey_read(&survey, coord->roots[i], &op->work_error);
    recover->folders = mem_array(survey.n_folders, sizeof *recover->folders);
    for (size_t i = 0; i < survey.n_folders; i++) {
        const struct staging_folder *found = &survey.folders[i];
        if (found->kind != STAGING_STRANGE)
            recover->folders[recover->n_folders++] =
                (struct folder){.root = mem_strdup(found->root),
                                .name = mem_strdup(found->name),
                                .xid = mem_strdup(found->xid),
                                .newer = mem_strdup(found->newer),
                                .decided = staged_was_decided(
                                    found->root, found->kind == STAGING_SET_ASIDE, found->name),
                                .in_lost = found->kind == STAGING_SET_ASIDE};
        /* Only an earlier process's: this one knows its own. */
        if (op->work_code == 0 && coord->noted_epoch == 0 && found->kind == STAGING_FOLDER &&
            found->xid && !found->newer)
            op->work_code = staged_request_read(found->root, found->xid,
                                                &recover->folders[recover->n_folders - 1].request,
                                                &op->work_error);
    }
    recover->touched_ms = survey.touched_ms;
    staging_survey_clear(&survey);
}

static bool is_of_open_transaction(struct coord *coord, const struct folder *folder)
{
    const struct txn *txn;
    char open_name[STAGING_DIR_BYTES_MAX + 1];
    if (folder->xid) {
        txn = txn_find(coord, folder->xid);
        return txn && (txn_is_open(txn) || !txn->loaded);
    }
    TAILQ_FOREACH (txn, &coord->txns, link) {
        staging_dir_name(txn->record.xid, open_name);
        if (strcmp(open_name, folder->name) == 0)
            return true;
    }
    return false;
}

/* True if an open transaction may need this folder from lost/. Either the right store is back, or a
 * restore was interrupted after it prepared <xid>:restored. */
static bool is_to_put_back(struct coord *coord, struct folder *folder)
{
    static const char *const tails[] = {"", CHXA_TAIL_RESTORED};
    for (size_t i = 0; folder->xid && i < 2; i++) {
        char *xid = mem_printf("%s%s", folder->xid, tails[i]);
        const struct txn *txn = txn_find(coord, xid);
        struct error error = {0};
        if (txn && txn->loaded && txn_is_ours(txn) &&
            (txn->record.state == CHXA_PREPARED || txn->record.state == CHXA_COMMITTING) &&
            saved_text(&txn->record, NULL, &folder->promises[i], &error))
            log_error("cannot put rows back from lost/", "xid=%s error=\"%s\"", xid,
                      error_message(&error));
        error_clear(&error);
        free(xid);
    }
    return folder->promises[0] || folder->promises[1];
}

static void take_folder(struct txn *txn, const struct folder *folder)
{
    if (txn->home == NULL)
        txn->home = mem_strdup(folder->root); /* so that it is removed, even without writes */
    if (folder->decided)
        store_restored_decided(txn);
}

static void folders_listed(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    if (waits(op, op->work_code, &op->work_error))
        return;
    size_t kept = 0;
    for (size_t i = 0; i < recover->n_folders; i++) {
        struct folder folder = recover->folders[i];
        struct txn *txn = folder.xid ? txn_find(op->coord, folder.xid) : NULL;
        if (txn && !folder.in_lost)
            take_folder(txn, &folder);
        if (txn && folder.request)
            mem_replace(&txn->request, folder.request);
        if (txn && folder.newer && !folder.in_lost)
            mem_replace(&txn->newer, folder.newer);
        if (folder.newer) {
            log_error("staged rows kept: their format is newer", "reason=\"%s\"", folder.newer);
        } else if (folder.in_lost ? is_to_put_back(op->coord, &folder)
                                  : !is_of_open_transaction(op->coord, &folder)) {
            recover->folders[kept++] = folder;
            continue;
        }
        folder_clear(&folder);
    }
    recover->n_folders = kept;
    recover->went_back = op->coord->history.records_lost;
    op->coord->history.records_lost |= recover->lacks_commit;
    op_next(op);
}

static void recover_folders(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    for (size_t i = 0; i < recover->n_folders; i++)
        folder_clear(&recover->folders[i]);
    free(recover->folders);
    recover->folders = NULL;
    recover->n_folders = recover->next_folder = 0;
    op_blocking(op, folders_work, folders_listed);
}

/* Handles a commit that an operator or a stand-in ended while this node was down. It may have left
 * parts in detached/, so the commit operation collects them (commit_blocked.c) and disposes of the
 * folder. */
static bool must_obey(struct recover *recover, struct chxa_record *record)
{
    if ((record->abandoned_by == NULL && record->ended_by_node == NULL) ||
        record->state != CHXA_COMMITTED || record->n_writes == 0)
        return false;
    struct txn *txn = txn_ensure(recover->op.coord, record->xid);
    if (txn->op || txn->loading)
        return true; /* the running operation or read will notice */
    txn_take_record(txn, record);
    txn->node->obey = true; /* takes effect at "resume" */
    return true;
}

static void folder_judged(void *arg, const struct store_result *result)
{
    struct recover *recover = arg;
    struct op *op = &recover->op;
    struct folder *folder = &recover->folders[recover->next_folder];
    struct chxa_record *record = result->record;
    if (result->code == CHXA_E_INVALID_RECORD) {
        log_error("staged rows kept: cannot read the record of their transaction", "folder=\"%s\"",
                  folder->name);
    } else if (result->code == CHXA_E_TXN_NOT_FOUND) {
        folder->fate = FOLDER_ORPHAN;
        op->coord->history.records_lost = true;
    } else if (waits_for_store(op, result->code)) {
        return;
    } else if (chxa_state_kind(record->state) == CHXA_KIND_FINAL && !must_obey(recover, record)) {
        folder->fate = FOLDER_ENDED;
        folder->ended = *record;
        *record = (struct chxa_record){0};
    }
    recover->next_folder++;
    op_goto(op, recover_judge);
}

static void recover_judge(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    for (; recover->next_folder < recover->n_folders; recover->next_folder++) {
        const struct folder *folder = &recover->folders[recover->next_folder];
        if (folder->xid && !folder->in_lost) {
            store_get(op->coord->store, folder->xid, folder_judged, recover);
            return;
        }
        if (!folder->in_lost) /* an open transaction's would have been recognised */
            log_warn("staged rows kept: their transaction is unknown", "folder=\"%s\"",
                     folder->name);
    }
    op_next(op);
}

/* ---- gap ---- */

static void gap_told(void *arg, const struct store_result *result)
{
    struct op *op = arg;
    if (waits_for_store(op, result->code))
        return;
    op->coord->history.records_lost = false;
    op_next(op);
}

/* If the store was restored from an old copy, a 404 proves nothing about any transaction up to now,
 * with or without a folder. */
static void recover_gap(struct op *op)
{
    op->coord->set_back = op->coord->set_back || op->coord->history.records_lost;
    if (op->coord->history.records_lost)
        store_history_raise(op->coord->store, clock_wall_ms(), gap_told, op);
    else
        op_next(op);
}

/* ---- clean ---- */

static int put_back(struct folder *folder, struct error *error)
{
    bool done = false;
    int code = 0;
    for (size_t i = 0; code == 0 && !done && i < 2; i++)
        if (folder->promises[i])
            code = saved_put_back(folder->root, folder->name, folder->promises[i], &done, error);
    folder->came_back = code == 0 && done;
    if (folder->came_back)
        log_warn("rows of an open transaction put back from lost/",
                 "xid=%s folder=\"%s/chxa/lost/%s\"", folder->xid, folder->root, folder->name);
    return code;
}

static int clean_folder(const struct coord *coord, const struct folder *folder, struct error *error)
{
    bool kept = true;
    const struct chxa_record *ended = folder->fate == FOLDER_ENDED ? &folder->ended : NULL;
    /* Without an owner file, the store is a new one: it has not dropped anything. */
    int code = saved_write_unprepared(coord, folder->root, folder->xid, ended,
                                      coord->history.nobodys ? 0 : coord->history_ms, error);
    if (code == 0)
        code = saved_put_away(folder->root, folder->xid, ended, &kept, error);
    if (code && kept && ended == NULL)
        return code; /* a new transaction with this xid would delete the rows */
    if (code)
        log_error("hazard: cannot remove the folder of a finished transaction",
                  "folder=\"%s/chxa/%s\" error=\"%s\"", folder->root, folder->name,
                  error_message(error));
    else if (!kept)
        log_info("folder of a finished transaction removed", "folder=\"%s/chxa/%s\"", folder->root,
                 folder->name);
    else if (ended == NULL)
        log_error("hazard: the store has lost records: their rows were moved to lost/, and "
                  "chxa restore brings them back",
                  "folder=\"%s/chxa/lost/%s\"", folder->root, folder->name);
    else if (ended->abandoned_by || ended->n_discarded)
        log_warn("staged rows moved to lost/: an operator gave them up",
                 "folder=\"%s/chxa/lost/%s\"", folder->root, folder->name);
    else
        log_error("hazard: rows of a finished transaction were still staged, and moved to lost/: "
                  "compare its tables with their source",
                  "folder=\"%s/chxa/lost/%s\"", folder->root, folder->name);
    return 0;
}

static void clean_work(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    for (; recover->n_cleaned < recover->n_folders; recover->n_cleaned++) {
        struct folder *folder = &recover->folders[recover->n_cleaned];
        if (folder->in_lost)
            op->work_code = put_back(folder, &op->work_error);
        else if (folder->fate != FOLDER_NEEDED)
            op->work_code = clean_folder(op->coord, folder, &op->work_error);
        if (op->work_code)
            return;
    }
}

static void cleaned(struct op *op)
{
    if (!waits(op, op->work_code, &op->work_error))
        op_next(op);
}

static void recover_clean(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    for (size_t i = 0; op->tries == 1 && i < op->coord->n_roots; i++)
        spent_remove(op->coord, op->coord->roots[i], 0);
    if (recover->n_folders == 0)
        op_next(op);
    else
        op_blocking(op, clean_work, cleaned);
}

/* ---- resume ---- */

/* The first disk comes last, because its owner file tells which of the others were ours. */
static void note_work(struct op *op)
{
    const struct staging_owner owner = owner_of((struct recover *)op);
    struct coord *coord = op->coord;
    for (size_t i = coord->n_locks; op->work_code == 0 && i > 0; i--)
        op->work_code = staging_lock_note(coord->locks[i - 1], &owner, &op->work_error);
}

/* The store was restored from a backup and may have lost this transaction's prepare. Prepare it
 * again, so that neither a timeout nor a newer sink epoch can cost its rows. If it never was
 * prepared, its client or an operator must end it. */
static void prepare_again(struct txn *txn)
{
    log_warn("prepared again, for the store has lost records and perhaps this one's prepare",
             "xid=%s", txn_xid(txn));
    txn->promised = true;
    prepare_start(txn, false);
}

static void resume(struct op *op)
{
    struct coord *coord = op->coord;
    coord->recovered = true;
    struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link) {
        /* A branch waits for its root, which knows the shares that count. */
        if (txn->noted && !txn->newer && !txn->stale && txn->op == NULL && txn_is_ours(txn) &&
            txn->record.state == CHXA_INITIALIZED && txn->record.parent == NULL)
            prepare_again(txn);
        promise_resume(txn);
        store_restored_resume(txn);
        txn_pump(txn);
    }
    op_next(op);
}

static void noted(struct op *op)
{
    if (waits(op, op->work_code, &op->work_error))
        return;
    op->coord->history.rebooted = false;
    op->coord->noted_epoch = ((struct recover *)op)->epoch;
    resume(op);
}

/* After a reboot, rolls back every unprepared transaction with writes, and returns how many remain.
 * Their rows and journals were never synced, and may be silently damaged. So an empty journal
 * proves nothing: we rely on has_writes, or on the folder if the store is outdated. */
static size_t abort_damaged(struct coord *coord)
{
    size_t n = 0;
    struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link) {
        if (!txn->loaded || txn->newer || txn->doubt || !txn_is_ours(txn) ||
            txn->record.state != CHXA_INITIALIZED || (!txn->record.has_writes && txn->home == NULL))
            continue;
        n++;
        if (txn->stale)
            txn_pump(txn);
        else if (txn->op == NULL)
            rollback_start(
                txn, (struct chxa_reason){.text = "the machine restarted before the transaction "
                                                  "was prepared, so its rows may not be on disk"});
    }
    return n;
}

/* If the store has lost nothing, a record beside the rows is from a prepare that did not finish. */
static void forget_unfinished_prepares(struct coord *coord)
{
    struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link)
        if (!coord->set_back && txn->record.created_ms >= coord->history_ms)
            mem_replace(&txn->noted, NULL);
}

/* Returns true if it has found out that the store may have lost records. */
static bool survey_doubts(struct recover *recover)
{
    struct coord *coord = recover->op.coord;
    if (recover->surveyed)
        return false;
    recover->surveyed = true;
    for (size_t i = 0; i < recover->n_folders; i++) {
        const struct folder *folder = &recover->folders[i];
        for (size_t j = 0; folder->came_back && j < 2; j++) {
            char *xid = mem_printf("%s%s", folder->xid, j ? CHXA_TAIL_RESTORED : "");
            struct txn *txn = folder->promises[j] ? txn_find(coord, xid) : NULL;
            if (txn)
                take_folder(txn, folder);
            free(xid);
        }
    }
    store_restored_survey(coord, recover->went_back, recover->touched_ms);
    return coord->history.records_lost;
}

/* The rollbacks must be stored before the owner file marks the reboot as handled. */
static void recover_resume(struct op *op)
{
    struct coord *coord = op->coord;
    uint64_t epoch = ((struct recover *)op)->epoch;
    if (store_epoch(coord->store) != epoch) { /* the loaded records are outdated */
        coord->node->recover_again = true;
        op_next(op);
        return;
    }
    if (survey_doubts((struct recover *)op)) {
        op_goto(op, recover_gap);
        return;
    }
    forget_unfinished_prepares(coord);
    if (coord->noted_epoch == epoch)
        resume(op);
    else if (coord->stopping)
        op_fail(op, CHXA_E_CANCELLED, "stopping");
    else if ((coord->history.rebooted && abort_damaged(coord)) || bindings_abort_open(coord))
        op_retry(op, NULL, RETRY_MIN_MS);
    else
        op_blocking(op, note_work, noted);
}

static void recover_finished(struct op *op, int code)
{
    struct recover *recover = (struct recover *)op;
    struct coord *coord = op->coord;
    coord->recovery = NULL;
    resign_set_waiting(coord, false);
    if (code || coord->stopping)
        return;
    log_info("recovered", "unfinished=%zu ms=%llu", recover->n_listed,
             (unsigned long long)((clock_monotonic_us() - op->started_us) / 1000));
    if (!coord->store_ready) {
        coord->recovered = false; /* the store is down again: its return restarts recovery */
        return;
    }
    if (coord->node->recover_again) {
        recover_again(coord);
        return;
    }
    coord_set_not_ready(coord, NULL);
    retention_start(coord);
    if (coord->node->on_ready) {
        void (*on_ready)(void *) = coord->node->on_ready;
        coord->node->on_ready = NULL;
        on_ready(coord->node->on_ready_arg);
    }
}

static void recover_release(struct op *op)
{
    struct recover *recover = (struct recover *)op;
    mem_free_texts(recover->roots, recover->n_roots);
    mem_free_texts(recover->xids, recover->n_xids);
    for (size_t i = 0; i < recover->n_folders; i++)
        folder_clear(&recover->folders[i]);
    unread_clear(recover);
    free(recover->folders);
    free(recover->after);
    free(recover->identity);
    free(recover->databases);
    session_markers_clear(&recover->markers);
    free(recover);
}
