/* SPDX-License-Identifier: Apache-2.0
 *
 * The node's table of bound sessions, and their turns. See session.h.
 */
#include "op/session/session_state.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "op/commit/commit.h"
#include "op/txn/waiters.h"
#include "op/write/batch.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

/* Beyond that, the oldest session that is bound without a place is freed. */
#define PLACELESS_MAX 100000U
/* Beyond that, the oldest session forgets that its last statement was a COMMIT. */
#define COMMITTED_MAX     10000U
#define EXPIRED_PER_SWEEP 16U

void bindings_open(struct coord *coord)
{
    coord->sessions = mem_alloc(sizeof *coord->sessions);
    TAILQ_INIT(&coord->sessions->active);
    TAILQ_INIT(&coord->sessions->committed);
    coord->sessions->places = mem_made(json_object());
    coord->sessions->strays = mem_made(json_object());
    coord->sessions->listed_after = UINT64_MAX;
    metrics_count(METRIC_unasked_rollbacks_total, 0, NULL, NULL);
    metrics_collect_add(places_collect_metrics, coord);
}

/* ---- the table ---- */

static int compare_keys(const void *left, const void *right)
{
    return strcmp(left, right);
}

struct binding *binding_find(const struct coord_sessions *sessions, const char *key)
{
    struct binding **found = tfind(key, &sessions->by_key, compare_keys);
    return found ? *found : NULL;
}

static struct binding *binding_new(struct coord_sessions *sessions, const char *key)
{
    struct binding *binding = mem_alloc(sizeof *binding);
    memcpy(binding->key, key, sizeof binding->key);
    mem_made(tsearch(binding, &sessions->by_key, compare_keys));
    TAILQ_INSERT_TAIL(&sessions->active, binding, link);
    sessions->n_active++;
    return binding;
}

/* Removes the binding from the tree, and frees it. It must be in no list. */
static void binding_free(struct coord_sessions *sessions, struct binding *binding)
{
    tdelete(binding, &sessions->by_key, compare_keys);
    free(binding->xid);
    free(binding->root);
    free(binding->user);
    free(binding->session_id);
    free(binding->address);
    free(binding->token);
    free(binding);
}

/* True if the binding is kept only to answer a repeated COMMIT. */
static bool rests(const struct binding *binding)
{
    return binding->state == SQL_COMMITTED && binding->n_turns == 0;
}

static void forget_commit(struct coord_sessions *sessions, struct binding *binding)
{
    TAILQ_REMOVE(&sessions->committed, binding, link);
    sessions->n_committed--;
    binding_free(sessions, binding);
}

/* Counts one more turn that uses the binding, and returns it. */
static struct binding *binding_hold(struct coord_sessions *sessions, struct binding *binding)
{
    if (rests(binding)) {
        TAILQ_REMOVE(&sessions->committed, binding, link);
        TAILQ_INSERT_TAIL(&sessions->active, binding, link);
        sessions->n_committed--;
        sessions->n_active++;
    }
    binding->n_turns++;
    return binding;
}

/* Counts one turn less. After the last, a free session is forgotten, and a committed one is kept
 * for a repeated COMMIT. */
static void binding_release(struct coord_sessions *sessions, struct binding *binding)
{
    if (--binding->n_turns || sql_state_is_bound(binding->state))
        return;
    TAILQ_REMOVE(&sessions->active, binding, link);
    sessions->n_active--;
    if (binding->state == SQL_FREE) {
        binding_free(sessions, binding);
        return;
    }
    TAILQ_INSERT_TAIL(&sessions->committed, binding, link);
    if (++sessions->n_committed > COMMITTED_MAX)
        forget_commit(sessions, TAILQ_FIRST(&sessions->committed));
}

void binding_set_state(struct coord *coord, struct binding *binding, enum sql_state state)
{
    static const char *const names[SQL_STATE_COUNT] = {"free",   "committed", "refused", "open",
                                                       "ending", "failed",    "restored"};
    if (state != binding->state)
        log_debug("session", "key=%.8s xid=%s from=%s to=%s", binding->key,
                  binding->xid ? binding->xid : "-", names[binding->state], names[state]);
    binding->state = state;
    if (state == SQL_FREE || state == SQL_REFUSED) {
        mem_replace(&binding->xid, NULL);
        binding->is_restored = false;
    }
    if (sql_state_is_bound(state))
        return;
    place_set(coord->sessions, binding, false);
    orphan_set(coord->sessions, binding, false);
    /* Nothing waits for this: a node that has not heard it asks before it refuses an INSERT. */
    const struct sql_news freed = {.event = SQL_NEWS_FREED,
                                   .key = binding->key,
                                   .node = coord->config->node,
                                   .token = binding->token};
    if (binding->token)
        elsewhere_tell(coord, &freed, 1, NULL, NULL, NULL);
    mem_replace(&binding->token, NULL);
}

struct txn *binding_txn(struct coord *coord, const struct binding *binding)
{
    struct txn *txn = binding->xid ? txn_find(coord, binding->xid) : NULL;
    bool is_its = txn && txn->loaded && txn->record.created_ms == binding->created_ms;
    return is_its && txn_is_ours(txn) && txn_is_open(txn) ? txn : NULL;
}

/* Resets the idle time of the binding's transaction, if that is open. */
static void binding_touch(struct coord *coord, const struct binding *binding)
{
    struct txn *txn = binding_txn(coord, binding);
    if (txn)
        txn->touched_ms = clock_monotonic_ms();
}

static void ignored(void *arg, const struct coord_reply *reply)
{
    (void)arg, (void)reply; /* after a failure, the idle time-out ends the transaction */
}

void binding_abort(struct coord *coord, struct binding *binding, const char *reason)
{
    const struct txn *txn = binding_txn(coord, binding);
    if (txn && sql_rules_close(binding->state, txn->record.state)) {
        if (binding->state == SQL_OPEN && binding->n_writes)
            rollback_warn_unasked(&txn->record, reason);
        binding_set_state(coord, binding, SQL_FAILED);
        coord_rollback(coord, NULL, txn_xid(txn), reason, false, coord->config->wait_ms_default,
                       ignored, NULL);
    }
}

void binding_interrupt(struct coord *coord, struct binding *binding, struct access_caller *caller)
{
    const struct txn *txn = binding_txn(coord, binding);
    struct error why = {0};
    if (txn && sql_rules_close(binding->state, txn->record.state)) {
        binding_set_state(coord, binding, SQL_FAILED);
        coord_rollback(coord, caller, txn_xid(txn), NULL, false, coord->config->wait_ms_default,
                       ignored, NULL);
    }
    error_set(&why, CHXA_E_WRONG_STATE, "a ROLLBACK of its session has stopped this statement");
    if (binding->holder.stop)
        binding->holder.stop(binding->holder.arg, &why);
    binding->holder = (struct sql_stop){0};
    error_clear(&why);
}

json_t *bindings_xids(const struct coord *coord)
{
    json_t *xids = mem_made(json_object());
    const struct binding *binding;
    TAILQ_FOREACH (binding, &coord->sessions->active, link)
        if (binding->xid)
            json_object_set_new(xids, binding->xid, json_true());
    return xids;
}

/* ---- turns ---- */

void sql_turn_open(struct sql_turn *turn, struct coord *coord, const struct access_caller *caller,
                   const char *session_id)
{
    *turn = (struct sql_turn){.coord = coord};
    if (session_id == NULL || *session_id == '\0')
        return;
    struct hash *hash = hash_new();
    hash_text(hash, caller->login ? caller->login : "");
    hash_text(hash, session_id);
    hash_final(hash, turn->key);
    struct binding *binding = binding_find(coord->sessions, turn->key);
    if (binding && (sql_state_is_bound(binding->state) || binding->is_locked))
        turn->binding = binding_hold(coord->sessions, binding);
    turn->is_bound = turn->binding || coord->sessions->markers == MARKERS_UNREAD;
}

void sql_turn_lock(struct sql_turn *turn)
{
    turn->is_second = false;
    turn->has_lock = turn->binding->is_locked = true;
    turn->binding->holder = turn->on_rollback;
}

void sql_turn_take(struct sql_turn *turn)
{
    struct binding *binding = turn->binding;
    if (binding == NULL)
        return;
    /* If the session is free by now, another statement has overtaken this one. */
    turn->is_second = binding->is_locked || !sql_state_is_bound(binding->state);
    if (!turn->is_second)
        sql_turn_lock(turn);
}

void sql_turn_bind(struct sql_turn *turn)
{
    struct coord_sessions *sessions = turn->coord->sessions;
    struct binding *binding = binding_find(sessions, turn->key);
    turn->binding = binding =
        binding_hold(sessions, binding ? binding : binding_new(sessions, turn->key));
    /* Likewise, if it is bound by now. */
    turn->is_second = binding->is_locked || sql_state_is_bound(binding->state);
    if (!turn->is_second)
        sql_turn_lock(turn);
}

void sql_turn_leave(struct sql_turn *turn)
{
    struct binding *binding = turn->binding;
    if (*turn->key == '\0')
        return;
    struct coord_sessions *sessions = turn->coord->sessions;
    if (turn->has_lock) {
        binding->is_locked = false;
        binding->expires_ms = clock_monotonic_ms() + turn->coord->config->idle_timeout_ms;
        binding_touch(turn->coord, binding);
        if (binding->waiting)
            statement_resume(binding);
    }
    if (binding)
        binding_release(sessions, binding);
    else if (!turn->has_run && (binding = binding_find(sessions, turn->key)) && rests(binding))
        forget_commit(sessions, binding);
    *turn = (struct sql_turn){.coord = turn->coord};
}

int64_t sql_turn_created_ms(const struct sql_turn *turn)
{
    return turn->binding && turn->binding->xid ? turn->binding->created_ms : 0;
}

bool sql_turn_takes_token(const struct sql_turn *turn)
{
    return sql_turn_created_ms(turn) && !chxa_has_prefix(turn->binding->xid, SQL_XID_PREFIX);
}

void sql_turn_abort(struct sql_turn *turn)
{
    if (!turn->has_lock || turn->binding->state != SQL_OPEN)
        return;
    binding_set_state(turn->coord, turn->binding, SQL_FAILED);
    binding_abort(turn->coord, turn->binding,
                  "a statement on a temporary table of its session failed");
}

bool sql_turn_batches(const struct sql_turn *turn)
{
    const struct txn *txn = turn->binding ? binding_txn(turn->coord, turn->binding) : NULL;
    return txn && txn->record.batch && !txn->joining.is_on;
}

void sql_turn_end_batches(const struct sql_turn *turn)
{
    struct txn *txn = binding_txn(turn->coord, turn->binding);
    if (txn)
        batch_end(txn);
}

void sql_turn_staged(struct sql_turn *turn, bool overwrites)
{
    turn->binding->owes_overwrite &= !overwrites;
    turn->binding->n_writes++;
}

/* ---- after a restart ---- */

/* Makes a binding for each marker whose session has none. */
static void take_markers(struct coord *coord, const struct session_markers *markers)
{
    for (size_t i = 0; i < markers->n_items; i++) {
        const struct session_marker *marker = &markers->items[i];
        if (binding_find(coord->sessions, marker->key))
            continue;
        struct binding *binding = binding_new(coord->sessions, marker->key);
        binding->xid = *marker->xid ? mem_strdup(marker->xid) : NULL;
        binding->created_ms = marker->created_ms;
        binding->root = mem_strdup(marker->root);
        binding->is_newer = marker->is_newer;
        binding->is_restored = binding->xid != NULL;
        binding->expires_ms = clock_monotonic_ms() + coord->config->idle_timeout_ms;
        binding->user = mem_strdup(marker->user);
        binding->address = mem_strdup(marker->address);
        place_set(coord->sessions, binding, true);
        orphan_set(coord->sessions, binding, binding->user && binding->address);
        binding_set_state(coord, binding,
                          binding->xid || marker->is_newer ? SQL_RESTORED : SQL_REFUSED);
    }
}

void bindings_restore(struct coord *coord, const struct session_markers *markers)
{
    take_markers(coord, markers);
    coord->sessions->markers = MARKERS_OURS;
}

size_t bindings_abort_open(struct coord *coord)
{
    size_t n = 0;
    struct binding *binding;
    TAILQ_FOREACH (binding, &coord->sessions->active, link) {
        bool is_earlier = binding->state == SQL_RESTORED;
        struct txn *txn = is_earlier ? binding_txn(coord, binding) : NULL;
        if (txn && txn->request) /* its COMMIT was answered "still running" (txn/promise.h) */
            binding_set_state(coord, binding, SQL_ENDING);
        /* With `noted` or `doubt`, the store may have lost its prepare or its commit. */
        if (txn == NULL || txn->newer || txn->noted || txn->doubt ||
            !sql_rules_close(binding->state, txn->record.state))
            continue;
        n++;
        if (txn->stale)
            txn_pump(txn);
        else if (txn->op == NULL)
            rollback_start(txn, (struct chxa_reason){
                                    .text = "chxad was restarted before the session's COMMIT"});
    }
    return n;
}

/* ---- before recovery ---- */

/* Reads the markers before recovery does, because the proxy works without the store and recovery
 * does not. It changes nothing on disk. */
struct bindings {
    struct op op;
    char **roots;
    size_t n_roots;
    struct session_markers markers;
    void (*done)(void *arg);
    void *arg;
};

static op_step_run bindings_probe, bindings_read;

static const struct op_step bindings_steps[] = {
    /* find ClickHouse's disks */
    {"probe", bindings_probe, STEP_READS, FOR_SQL},
    /* read their markers */
    {"read", bindings_read, STEP_READS, FOR_SQL},
};

OP_KIND(bindings);

bool sql_sessions_load(struct coord *coord, void (*done)(void *arg), void *arg)
{
    if (coord->sessions->markers != MARKERS_UNREAD)
        return true;
    struct bindings *load = mem_alloc(sizeof *load);
    load->done = done;
    load->arg = arg;
    op_start(&load->op, &bindings_kind, coord, NULL, NULL);
    return false;
}

static void probed(void *arg, int code, struct error *error, struct ch_caps *caps)
{
    struct bindings *load = arg;
    if (code == 0) {
        load->roots = caps->roots;
        load->n_roots = caps->n_roots;
        caps->roots = NULL;
        caps->n_roots = 0;
    }
    op_next_or_end(&load->op, code, error);
}

static void bindings_probe(struct op *op)
{
    ch_caps_probe(op->coord->client, probed, op);
}

static void read_work(struct op *op)
{
    struct bindings *load = (struct bindings *)op;
    op->work_code = staging_keep_used(load->roots, &load->n_roots, NULL, &op->work_error);
    if (op->work_code == 0)
        op->work_code =
            session_markers_read(load->roots, load->n_roots, &load->markers, &op->work_error);
}

static void bindings_read(struct op *op)
{
    op_blocking(op, read_work, op_worked);
}

static void bindings_finished(struct op *op, int code)
{
    struct bindings *load = (struct bindings *)op;
    struct coord_sessions *sessions = op->coord->sessions;
    if (code == 0 && sessions->markers == MARKERS_UNREAD) {
        take_markers(op->coord, &load->markers);
        sessions->markers = MARKERS_READ;
    }
    load->done(load->arg);
}

static void bindings_release(struct op *op)
{
    struct bindings *load = (struct bindings *)op;
    mem_free_texts(load->roots, load->n_roots);
    session_markers_clear(&load->markers);
    free(load);
}

/* ---- time ---- */

struct expiry {
    struct sql_turn turn;
    void (*done)(void *arg);
    void *arg;
};

static void expired(void *arg, const struct sql_reply *reply)
{
    struct expiry *expiry = arg;
    (void)reply;
    sql_turn_leave(&expiry->turn);
    if (expiry->done)
        expiry->done(expiry->arg);
    free(expiry);
}

void binding_expire(struct coord *coord, struct binding *binding, void (*done)(void *arg),
                    void *arg)
{
    struct expiry *expiry = mem_alloc(sizeof *expiry);
    *expiry = (struct expiry){
        {.coord = coord, .binding = binding_hold(coord->sessions, binding)}, done, arg};
    memcpy(expiry->turn.key, binding->key, sizeof binding->key);
    sql_turn_take(&expiry->turn);
    statement_free_session(&expiry->turn, expired, expiry);
}

void bindings_sweep(struct coord *coord, uint64_t now_ms)
{
    size_t n_expired = 0, n_placeless = coord->sessions->n_active - coord->sessions->n_places;
    struct binding *binding;
    TAILQ_FOREACH (binding, &coord->sessions->active, link) {
        bool is_idle = binding->n_turns == 0 && !binding->is_newer;
        if (binding->is_locked)
            binding_touch(coord, binding);
        /* The time counts from the end of the transaction, at the earliest. */
        if (binding->state != SQL_FAILED && binding_txn(coord, binding)) {
            binding->expires_ms = now_ms + coord->config->idle_timeout_ms;
        } else if (is_idle && !binding->has_place && n_placeless > PLACELESS_MAX) {
            n_placeless--;
            binding_expire(coord, binding, NULL, NULL);
        } else if (is_idle && binding->is_orphan && now_ms >= binding->expires_ms &&
                   n_expired++ < EXPIRED_PER_SWEEP) {
            log_info("session freed: its connection was lost long ago", "xid=%s",
                     binding->xid ? binding->xid : "-");
            binding_expire(coord, binding, NULL, NULL);
        }
    }
}
