/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs one statement of a session: finds the facts, and does what sql_rules.h says.
 *
 * After a crash                  the session is
 *   before "reserve"             as it was.
 *   before "mark" of a BEGIN     bound to no transaction. An empty one may be left, and times out.
 *                                The record of a rolled-back attempt may be gone.
 *   later, until it is freed     bound. Recovery rolls back an Initialized transaction, unless its
 *                                commit goes on. COMMIT then reports the outcome.
 *   after "mark" has freed it    free. COMMIT finds no transaction, and says so.
 */
#include "op/session/session_state.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "callers/session.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "op/commit/commit.h"
#include "op/session/outcome.h"
#include "op/txn/patience.h"

#include <stdlib.h>
#include <string.h>

/* It needs no grant, and works only with allow_experimental_transactions. */
#define ASK_OWN "SELECT transactionLatestSnapshot() FORMAT TabSeparated"
/* So much of a session_id is kept, for operators. */
#define SHOWN_ID_BYTES_MAX 100U
/* A BEGIN waits so long for the rollback of an earlier attempt. */
#define EARLIER_PAUSE_MS  50U
#define EARLIER_TRIES_MAX 200U

struct statement {
    struct op op; /* its error is the cause of SQL_CAUSE */
    struct sql_turn *turn;
    struct sql_request request;
    char *named;
    char xid[CHXA_XID_BYTES_MAX + 1]; /* the subject; "": none */
    int64_t created_ms;               /* if that is the session's own; else 0 */
    struct error heuristic;           /* outcome_check of the subject of a commit */
    char *state_text;                 /* the subject's last state, with its reason; or NULL */
    struct sql_facts facts;
    struct sql_ruling ruling;
    struct session_marker marker;
    bool binds; /* it makes a new binding, which "mark" must sync */
    bool replay;
    uint64_t n_repeats;
    int64_t earlier_ms;     /* the created_ms of a rolled-back attempt with the BEGIN's id, or 0 */
    struct statement *next; /* in binding->waiting */
    sql_cb *done;
    void *arg;
};

static op_step_run statement_ask, statement_tell, statement_read, statement_reserve,
    statement_begin, statement_forget, statement_end, statement_mark;

static const struct op_step statement_steps[] = {
    /* once: find out if ClickHouse has transactions of its own */
    {"ask", statement_ask, STEP_READS, FOR_SQL},
    /* BEGIN, ROLLBACK: tell the other nodes; nothing changes here */
    {"tell", statement_tell, STEP_READS, FOR_SQL},
    /* read the transaction's state, and apply the rules */
    {"read", statement_read, STEP_READS, FOR_SQL},
    /* BEGIN: write a marker without a transaction */
    {"reserve", statement_reserve, STEP_SENDS, FOR_SQL},
    /* BEGIN: begin the transaction */
    {"begin", statement_begin, STEP_LEADS, FOR_SQL},
    /* BEGIN: remove the record of a rolled-back attempt with this id; back to begin */
    {"forget", statement_forget, STEP_LEADS, FOR_SQL},
    /* prepare, audit, commit or roll it back */
    {"end", statement_end, STEP_LEADS, FOR_SQL},
    /* sync the marker of a BEGIN, or remove that of a free session */
    {"mark", statement_mark, STEP_SENDS, FOR_SQL},
};

OP_KIND(statement);

/* Returns the session's state. Until the node has read its markers, any session may be bound, so
 * one without a binding counts as SQL_RESTORED. */
static enum sql_state state_of(const struct sql_turn *turn)
{
    if (turn->binding)
        return turn->binding->state;
    return turn->is_bound ? SQL_RESTORED : SQL_FREE;
}

/* True if the session is bound at another node, and not at this one. */
static bool strays(const struct sql_turn *turn)
{
    return !sql_state_is_bound(state_of(turn)) && sql_stray_node(turn);
}

static struct sql_facts facts_of(const struct sql_turn *turn, const struct sql_request *request)
{
    const struct txn_statement *statement = &request->statement;
    const char *own = turn->binding && turn->binding->xid ? turn->binding->xid : "";
    bool is_inside = sql_rules_subject(state_of(turn), statement->verb) == SQL_ABOUT_OWN;
    const char *meant = *statement->xid && !is_inside ? statement->xid : own;
    return (struct sql_facts){
        .verb = statement->verb,
        .is_malformed = statement->problem != NULL,
        .is_second = turn->is_second,
        .has_session = *turn->key != '\0',
        .names_own = *own && strcmp(statement->xid, own) == 0,
        .names_other = request->named && strcmp(request->named, meant) != 0 &&
                       (turn->binding || !turn->is_bound),
        .has_changed = request->has_changed,
        .only_appends =
            is_inside && turn->binding && turn->binding->owes_overwrite && turn->binding->n_writes,
        .has_moved = turn->binding && turn->binding->has_moved && request->named == NULL,
        .is_restored = turn->binding && turn->binding->is_restored,
        .may_stray =
            request->is_implicit || (turn->coord->config->forward && !request->requires_txn),
    };
}

static struct statement *statement_new(struct sql_turn *turn, sql_cb *done, void *arg)
{
    struct statement *statement = mem_alloc(sizeof *statement);
    statement->turn = turn;
    statement->done = done;
    statement->arg = arg;
    turn->has_run = true;
    return statement;
}

/* Counts the session of a BEGIN against the limits. Beyond them the BEGIN fails, and binds its
 * session only in memory. */
static void ask_for_place(struct statement *statement, const struct sql_request *request)
{
    struct coord *coord = statement->turn->coord;
    struct binding *binding = statement->turn->binding;
    bool had_place = binding->has_place;
    place_set(coord->sessions, binding, false); /* an old marker names no user */
    mem_replace(&binding->user, request->caller->login);
    if (request->session_id == NULL)
        mem_replace(&binding->address, request->caller->address);
    else if (binding->session_id == NULL)
        binding->session_id = chxa_text_repair(request->session_id, SHOWN_ID_BYTES_MAX);
    if (had_place ||
        (!request->is_stranger && place_find(coord, binding, &statement->op.error) == 0))
        place_set(coord->sessions, binding, true);
}

/* Returns true for a COMMIT that repeats one whose client has hung up, and ends the wait of that one. */
static bool takes_over_commit(const struct statement *statement)
{
    const struct binding *binding = statement->turn->binding;
    const struct txn *txn =
        statement->facts.verb == VERB_COMMIT ? binding_txn(statement->turn->coord, binding) : NULL;
    return txn && binding->state == SQL_ENDING && patience_end_deserted(txn);
}

/* Makes a ROLLBACK or such a COMMIT the next statement of a session that was in use when it came. */
static void wait_for_lock(struct statement *statement)
{
    struct binding *binding = statement->turn->binding;
    struct statement **last = &binding->waiting;
    while (*last)
        last = &(*last)->next;
    *last = statement;
    if (binding->is_locked)
        binding_interrupt(statement->turn->coord, binding, statement->request.caller);
    else
        statement_resume(binding);
}

void statement_resume(struct binding *binding)
{
    struct statement *statement = binding->waiting;
    binding->waiting = statement->next;
    sql_turn_lock(statement->turn);
    statement->facts = facts_of(statement->turn, &statement->request);
    statement->facts.has_waited = true;
    op_start(&statement->op, &statement_kind, statement->turn->coord, NULL, NULL);
}

bool sql_turn_run(struct sql_turn *turn, const struct sql_request *asked, sql_cb *done, void *arg)
{
    struct sql_request whole = *asked, *request = &whole;
    if (whole.statement.verb == VERB_BEGIN && whole.statement.problem == NULL)
        whole.statement.problem = txn_options_add(&whole.statement.options, whole.options);
    enum txn_verb verb = request->statement.verb;
    if (!turn->is_bound && turn->binding == NULL && *turn->key)
        sql_turn_bind(turn);
    const struct sql_facts facts = facts_of(turn, request);
    if ((verb == VERB_READ || verb == VERB_SET) &&
        sql_rules_decide(state_of(turn), &facts).action == SQL_PASS)
        return true;
    struct statement *statement = statement_new(turn, done, arg);
    statement->request = *request;
    statement->request.named = statement->named = mem_strdup(request->named);
    statement->facts = facts;
    access_hold(request->caller);
    if (verb == VERB_BEGIN && turn->has_lock)
        ask_for_place(statement, request);
    if (request->cause)
        error_set(&statement->op.error, request->cause->code, "%s", error_message(request->cause));
    if (turn->is_second && !turn->coord->not_ready &&
        (sql_rules_interrupts(&facts) || takes_over_commit(statement)))
        wait_for_lock(statement);
    else
        op_start(&statement->op, &statement_kind, turn->coord, NULL, NULL);
    return false;
}

void sql_turn_fail(struct sql_turn *turn, const struct error *error, sql_cb *done, void *arg)
{
    struct statement *statement = statement_new(turn, done, arg);
    statement->facts.has_failed = true;
    error_set(&statement->op.error, error->code, "%s", error_message(error));
    op_start(&statement->op, &statement_kind, turn->coord, NULL, statement_read);
}

void statement_free_session(struct sql_turn *turn, sql_cb *done, void *arg)
{
    struct statement *statement = statement_new(turn, done, arg);
    binding_set_state(turn->coord, turn->binding, SQL_FREE);
    op_start(&statement->op, &statement_kind, turn->coord, NULL, statement_mark);
}

/* Gives the session the ruling's state, and goes to the step that does its action. */
static void follow(struct statement *statement, struct sql_ruling ruling)
{
    struct binding *binding = statement->turn->binding;
    bool rolls_back = statement->facts.verb == VERB_ROLLBACK && ruling.refusal == SQL_ACCEPTED;
    statement->ruling = ruling;
    if (statement->turn->has_lock && !sql_state_is_bound(ruling.state) &&
        (rolls_back || sql_state_is_bound(binding->state)))
        strays_forget(statement->op.coord->sessions, &(struct sql_news){.key = binding->key});
    /* Without the lock, a statement can only make the transaction fail. */
    if (statement->turn->has_lock ||
        (binding && binding->state == SQL_OPEN && ruling.state == SQL_FAILED))
        binding_set_state(statement->op.coord, binding, ruling.state);
    if (binding && ruling.action == SQL_STAGE && statement->named == NULL)
        binding->has_unnamed = true;
    if (ruling.action == SQL_BEGIN)
        op_goto(&statement->op, statement_reserve);
    else if (ruling.action > SQL_BEGIN)
        op_goto(&statement->op, statement_end);
    else
        op_goto(&statement->op, statement_mark);
}

/* ---- ask ---- */

/* True if the statement may be meant for ClickHouse's own transactions. */
static bool may_be_clickhouses(const struct statement *statement)
{
    const struct sql_request *request = &statement->request;
    return request->statement.is_clickhouses && !request->requires_txn &&
           !txn_options_ask(request->options) && !sql_state_is_bound(state_of(statement->turn));
}

struct asking {
    struct coord_sessions *sessions;
    sql_own_cb *done;
    void *arg;
};

static void own_answered(void *arg, const struct ch_answer *answer)
{
    struct asking *asking = arg;
    struct error error = {0};
    if (answer->code == 0)
        asking->sessions->clickhouses_own = OWN_ON;
    else if (answer->ch_code == CH_NOT_IMPLEMENTED || answer->ch_code == CH_UNKNOWN_FUNCTION)
        asking->sessions->clickhouses_own = OWN_OFF;
    else
        error_set(&error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "cannot find out if ClickHouse has transactions of its own: %s",
                  error_message(answer->error));
    asking->done(asking->arg, error.code, &error, answer->code == 0);
    error_clear(&error);
    free(asking);
}

void sql_find_clickhouses_own(struct coord *coord, sql_own_cb *done, void *arg)
{
    if (coord->sessions->clickhouses_own != OWN_UNKNOWN) {
        done(arg, 0, NULL, coord->sessions->clickhouses_own == OWN_ON);
        return;
    }
    struct asking *asking = mem_alloc(sizeof *asking);
    *asking = (struct asking){coord->sessions, done, arg};
    ch_run(coord->client, NULL, own_answered, asking, ASK_OWN);
}

static void asked(void *arg, int code, struct error *error, bool has_own)
{
    struct op *op = arg;
    (void)has_own;
    if (code)
        error_move(&op->error, error);
    op_next(op);
}

static void statement_ask(struct op *op)
{
    if (may_be_clickhouses((struct statement *)op))
        sql_find_clickhouses_own(op->coord, asked, op);
    else
        op_next(op);
}

/* ---- tell ---- */

/* Returns the news for a node that a balancer may have sent this client to; no event if none. */
static struct sql_news move_of(const struct statement *statement)
{
    const struct sql_request *request = &statement->request;
    const struct sql_facts *facts = &statement->facts;
    const struct sql_turn *turn = statement->turn;
    bool forwards = turn->coord->config->forward;
    bool is_here = sql_rules_subject(state_of(turn), facts->verb) == SQL_ABOUT_OWN &&
                   !facts->has_moved && !facts->is_restored;
    bool begins = facts->verb == VERB_BEGIN && forwards && !facts->may_stray && !is_here;
    bool rolls_back = facts->verb == VERB_ROLLBACK && (forwards ? !is_here : strays(turn));
    if (turn->coord->not_ready || statement->op.error.code || facts->is_malformed ||
        facts->names_other)
        return (struct sql_news){0};
    if (request->session_id && (begins || rolls_back))
        return (struct sql_news){.event = SQL_NEWS_MOVED, .key = turn->key};
    if (begins && turn->coord->config->implicit_transactions)
        return (struct sql_news){.event = SQL_NEWS_BEGIN,
                                 .login = request->caller->login,
                                 .address = request->caller->address};
    return (struct sql_news){0};
}

/* Returns the news that the session is bound here, with a new token. The other nodes must know that
 * even if the BEGIN is about to be refused. */
static struct sql_news bind_elsewhere(const struct sql_turn *turn, bool requires_txn)
{
    struct binding *binding = turn->binding;
    free(binding->token);
    binding->token = coord_op_id(turn->coord);
    binding->is_untold = false;
    return (struct sql_news){.event = SQL_NEWS_BOUND,
                             .key = turn->key,
                             .node = turn->coord->config->node,
                             .token = binding->token,
                             .may_be_missed = requires_txn};
}

static void told(void *arg, const struct error *refusal)
{
    struct statement *statement = arg;
    (void)refusal; /* only an INSERT can get one */
    if (statement->facts.verb == VERB_BEGIN && statement->request.session_id)
        statement->facts.may_stray |=
            statement->turn->binding->is_untold && !statement->request.requires_txn;
    op_next(arg);
}

static void statement_tell(struct op *op)
{
    const struct statement *statement = (struct statement *)op;
    const struct sql_turn *turn = statement->turn;
    enum txn_verb verb = statement->facts.verb;
    if (!turn->has_lock || (verb != VERB_BEGIN && verb != VERB_ROLLBACK) ||
        (may_be_clickhouses(statement) && op->coord->sessions->clickhouses_own == OWN_ON)) {
        op_next(op);
        return;
    }
    struct sql_news news[2] = {move_of(statement)};
    size_t n = news[0].event != NULL;
    if (verb == VERB_BEGIN && statement->request.session_id)
        news[n++] = bind_elsewhere(turn, statement->request.requires_txn);
    else if (verb == VERB_ROLLBACK && n && strays(turn))
        news[n++] = (struct sql_news){.event = SQL_NEWS_FREED, .key = turn->key};
    if (elsewhere_tell(op->coord, news, n, &turn->binding->is_untold, told, op))
        told(op, NULL);
}

/* ---- read ---- */

/* Notes the record of the statement's transaction, and returns its state. UNKNOWN if the xid was
 * forgotten, and stands for another transaction now. */
static enum chxa_state take_record(struct statement *statement, const struct chxa_record *record)
{
    if (record == NULL || (statement->created_ms && statement->created_ms != record->created_ms))
        return CHXA_UNKNOWN;
    if (!access_sees(statement->request.caller, record->user)) {
        mem_replace(&statement->state_text, "another user's");
        return record->state;
    }
    const char *name = chxa_state_name(record->state);
    const char *reason = record->reason ? record->reason : record->given_reason;
    free(statement->state_text);
    statement->state_text = reason ? mem_printf("%s (%s)", name, reason) : mem_strdup(name);
    if (statement->facts.verb == VERB_COMMIT || statement->facts.verb == VERB_COMMIT_PREPARED)
        outcome_check(record, &statement->heuristic);
    return record->state;
}

static void decide(struct statement *statement)
{
    struct sql_facts *facts = &statement->facts;
    struct sql_turn *turn = statement->turn;
    facts->is_clickhouses =
        may_be_clickhouses(statement) && turn->coord->sessions->clickhouses_own == OWN_ON;
    struct sql_ruling ruling = sql_rules_decide(state_of(turn), facts);
    bool begins = facts->verb == VERB_BEGIN && ruling.state == SQL_REFUSED;
    statement->binds = begins && turn->binding && turn->binding->has_place;
    if (begins) { /* it is no longer about a transaction that the session has left behind */
        *statement->xid = '\0';
        statement->created_ms = 0;
        mem_replace(&statement->state_text, NULL);
    }
    follow(statement, ruling);
}

static void record_read(void *arg, const struct coord_reply *reply)
{
    struct statement *statement = arg;
    statement->facts.is_unread = reply->code && reply->code != CHXA_E_TXN_NOT_FOUND;
    if (statement->facts.is_unread && !statement->facts.has_failed)
        error_set(&statement->op.error, reply->code, "%s", error_message(reply->error));
    statement->facts.record = take_record(statement, reply->code ? NULL : reply->record);
    const struct txn *txn = txn_find(statement->op.coord, statement->xid);
    statement->facts.is_rerun = statement->facts.record == CHXA_INITIALIZED && txn &&
                                txn->rerun_ms == reply->record->created_ms;
    decide(statement);
}

static void statement_read(struct op *op)
{
    struct statement *statement = (struct statement *)op;
    const struct sql_turn *turn = statement->turn;
    const struct binding *binding = turn->binding;
    const char *not_ready = op->coord->not_ready;
    bool is_newer = binding && binding->is_newer;
    enum sql_subject subject = sql_rules_subject(state_of(turn), statement->facts.verb);
    if (sql_rules_may_repeat(state_of(turn), &statement->facts)) {
        subject = SQL_ABOUT_NAMED;
        if (chxa_xid_valid(statement->named))
            snprintf(statement->xid, sizeof statement->xid, "%s", statement->named);
    } else if (subject == SQL_ABOUT_NAMED) {
        memcpy(statement->xid, statement->request.statement.xid, sizeof statement->xid);
    } else if (binding && binding->xid &&
               (subject == SQL_ABOUT_OWN || statement->facts.verb == VERB_COMMIT)) {
        memcpy(statement->xid, binding->xid, strlen(binding->xid) + 1);
        statement->created_ms = binding->created_ms;
    }
    if (op->error.code == 0 && is_newer)
        error_set(&op->error, CHXA_E_INVALID_RECORD,
                  "a newer chxad has bound this session to a transaction: run that version to end "
                  "it, or use another session");
    else if (op->error.code == 0 && (not_ready || (turn->is_bound && binding == NULL)))
        error_set(&op->error, CHXA_E_NOT_READY, "%s", not_ready ? not_ready : "recovering");
    statement->facts.is_unread = statement->facts.has_failed ? not_ready != NULL : op->error.code;
    if (subject == SQL_ABOUT_NONE || *statement->xid == '\0' || statement->facts.is_unread)
        decide(statement);
    else
        coord_get(op->coord, statement->xid, record_read, statement);
}

/* ---- reserve, begin ---- */

/* Copies the binding for a worker thread. Its texts stay while the turn has the lock. */
static void copy_marker(struct statement *statement)
{
    struct binding *binding = statement->turn->binding;
    struct session_marker *marker = &statement->marker;
    if (binding->root == NULL)
        binding->root = mem_strdup(statement->op.coord->roots[0]);
    *marker = (struct session_marker){.root = binding->root,
                                      .created_ms = binding->created_ms,
                                      .user = binding->user,
                                      .address = binding->address};
    memcpy(marker->key, binding->key, sizeof marker->key);
    if (binding->xid)
        memcpy(marker->xid, binding->xid, strlen(binding->xid) + 1);
}

static void reserve_work(struct op *op)
{
    op->work_code = session_marker_put(&((struct statement *)op)->marker, false, &op->work_error);
}

static void conclude(struct statement *statement, enum sql_outcome outcome, enum chxa_state record)
{
    follow(statement, sql_rules_conclude(statement->ruling, outcome, record));
}

/* Goes on if the worker has written the session's marker. Otherwise the BEGIN fails. */
static void reserved(struct op *op)
{
    if (op->work_code == 0) {
        op_next(op);
        return;
    }
    error_move(&op->error, &op->work_error);
    conclude((struct statement *)op, SQL_NOT_DONE, CHXA_UNKNOWN);
}

static void statement_reserve(struct op *op)
{
    copy_marker((struct statement *)op);
    op_blocking(op, reserve_work, reserved);
    op_sent(op);
}

/* True if the record is of the same user's earlier attempt, and proves that it has stored nothing. */
static bool has_failed_before(const struct statement *statement, const struct chxa_record *record)
{
    const char *user = statement->request.caller->signature;
    return (record->state == CHXA_ABORTED || record->state == CHXA_ABORTING) &&
           !record->heuristic && record->sink == NULL && record->parent == NULL &&
           strcmp(record->user ? record->user : "", user ? user : "") == 0;
}

/* Returns what to do about an id that is taken. */
static const char *advice_for(enum chxa_state state)
{
    if (state == CHXA_INITIALIZED)
        return "if its job has died, end it with chxa rollback or wait for its idle_timeout_ms, "
               "and then begin it again";
    return state == CHXA_PREPARED ? "commit it, or roll it back and begin it again"
                                  : "use a new id for new rows";
}

static void begun(void *arg, const struct coord_reply *reply)
{
    struct statement *statement = arg;
    struct binding *binding = statement->turn->binding;
    enum chxa_state record = take_record(statement, reply->record);
    bool exists = reply->code ? record && !chxa_error_retryable(reply->code) : reply->replay;
    if (exists && statement->earlier_ms == 0 && has_failed_before(statement, reply->record)) {
        statement->earlier_ms = reply->record->created_ms;
        op_next(&statement->op);
        return;
    }
    if (exists) {
        bool is_seen = access_sees(statement->request.caller, reply->record->user);
        error_set(&statement->op.error, CHXA_E_WRONG_STATE,
                  "transaction %s exists already, and is %s. Joining it could double its rows: %s",
                  statement->xid, statement->state_text,
                  advice_for(is_seen ? record : CHXA_UNKNOWN));
    } else if (reply->code) {
        error_set(&statement->op.error, reply->code, "%s", error_message(reply->error));
    } else {
        mem_replace(&binding->xid, statement->xid);
        statement->created_ms = binding->created_ms = reply->record->created_ms;
        binding->n_writes = 0;
        binding->owes_overwrite = statement->request.overwrites;
        binding->has_unnamed = binding->has_moved = false;
        struct txn *txn = txn_ensure(statement->op.coord, statement->xid);
        if (statement->earlier_ms)
            txn->rerun_ms = binding->created_ms;
        txn->joining.is_on = !txn->record.batch &&
                             !txn_options_forbid_batch(statement->request.statement.options) &&
                             !txn_options_forbid_batch(statement->request.options);
    }
    conclude(statement, statement->op.error.code ? SQL_NOT_DONE : SQL_DONE, record);
}

/* Ends the statement and returns true if the node takes no requests, because it has begun to stop
 * or has lost its store. */
[[nodiscard]] static bool hold_up_ends_step(struct statement *statement)
{
    const char *not_ready = statement->op.coord->not_ready;
    if (not_ready == NULL)
        return false;
    if (statement->ruling.refusal == SQL_ACCEPTED)
        error_set(&statement->op.error, CHXA_E_NOT_READY, "%s", not_ready);
    conclude(statement, SQL_UNSURE, CHXA_UNKNOWN);
    return true;
}

static void statement_begin(struct op *op)
{
    struct statement *statement = (struct statement *)op;
    const struct sql_request *request = &statement->request;
    const struct coord_begin params = {.options = request->statement.options,
                                       .caller = request->caller};
    if (hold_up_ends_step(statement))
        return;
    memcpy(statement->xid, statement->request.statement.xid, sizeof statement->xid);
    if (*statement->xid == '\0') {
        char *made = coord_op_id(op->coord);
        snprintf(statement->xid, sizeof statement->xid, SQL_XID_PREFIX "%s", made);
        free(made);
    }
    coord_begin(op->coord, statement->xid, &params, begun, statement);
}

static void forgotten(void *arg, const struct coord_reply *reply)
{
    struct statement *statement = arg;
    if (reply->code == 0 || reply->code == CHXA_E_TXN_NOT_FOUND) {
        mem_replace(&statement->state_text, NULL);
        op_goto(&statement->op, statement_begin);
        return;
    }
    if (reply->code == CHXA_E_WRONG_STATE && reply->record &&
        reply->record->state == CHXA_ABORTING && statement->op.tries < EARLIER_TRIES_MAX) {
        op_retry(&statement->op, NULL, EARLIER_PAUSE_MS);
        return;
    }
    error_set(&statement->op.error, CHXA_E_BUSY,
              "the earlier attempt has not ended yet: try again. %s", error_message(reply->error));
    conclude(statement, SQL_NOT_DONE, CHXA_UNKNOWN);
}

static void statement_forget(struct op *op)
{
    struct statement *statement = (struct statement *)op;
    if (!hold_up_ends_step(statement))
        coord_forget_seen(op->coord, statement->request.caller, statement->xid,
                          statement->earlier_ms, forgotten, statement);
}

/* ---- end ---- */

static void ended(void *arg, const struct coord_reply *reply)
{
    struct statement *statement = arg;
    struct error *error = &statement->op.error;
    enum chxa_state record = take_record(statement, reply->record);
    int code = reply->code;
    bool is_pending =
        reply->pending && !(statement->ruling.action == SQL_ROLLBACK && record == CHXA_ABORTING);
    bool is_unsure =
        is_pending || (code && (chxa_error_retryable(code) || !chxa_error_outcome_known(code)));
    statement->replay = reply->replay;
    statement->n_repeats =
        record && record != CHXA_ABORTED ? chxa_record_count_repeats(reply->record) : 0;
    /* Its sender may have got the session from a pool, and know nothing of those INSERTs. */
    if (statement->ruling.refusal == SQL_NESTED && code == 0 && statement->turn->binding->n_writes)
        rollback_warn_unasked(reply->record, "its session got another BEGIN");
    if (statement->ruling.refusal == SQL_ACCEPTED && is_pending)
        error_set(error, reply->record->blocked ? CHXA_E_BLOCKED : CHXA_E_CLICKHOUSE_UNKNOWN,
                  "the statement is still running, and its outcome is not known yet");
    else if (statement->ruling.refusal == SQL_ACCEPTED && code)
        error_set_caused(error, code, reply->error->causes & CAUSE_STILL_OPEN, "%s",
                         error_message(reply->error));
    conclude(statement, is_unsure ? SQL_UNSURE : code ? SQL_NOT_DONE : SQL_DONE, record);
}

/* Returns the reason to store with the rollback (malloc'd), or NULL if the client asked for it.
 * Every user can read it, so it has no text of the statement or its rows. */
static char *rollback_reason(const struct statement *statement)
{
    if (statement->ruling.refusal == SQL_ACCEPTED)
        return NULL;
    if (statement->ruling.refusal == SQL_LOCKED)
        return mem_strdup("its session got two statements at once");
    if (statement->ruling.refusal != SQL_CAUSE)
        return mem_strdup("a statement of its session was refused");
    return mem_printf("a statement of its session failed with %s",
                      chxa_error_name(statement->op.error.code));
}

static void statement_end(struct op *op)
{
    struct statement *statement = (struct statement *)op;
    struct access_caller *caller = statement->request.caller;
    uint64_t wait_ms = op->coord->config->wait_ms_default;
    uint64_t n_writes = statement->created_ms ? statement->turn->binding->n_writes : 0;
    if (hold_up_ends_step(statement))
        return;
    if (statement->ruling.action == SQL_PREPARE) {
        coord_prepare(op->coord, caller, statement->xid, (struct coord_stated){.count = n_writes},
                      NULL, wait_ms, ended, statement);
    } else if (statement->ruling.action == SQL_AUDIT) {
        mem_replace(&statement->state_text, NULL); /* its errors name the state if that matters */
        coord_audit(op->coord, caller, statement->xid, ended, statement);
    } else if (statement->ruling.action == SQL_COMMIT) {
        coord_commit(op->coord, caller, statement->xid, 0, n_writes, NULL, NULL, wait_ms, ended,
                     statement);
    } else {
        char *reason = rollback_reason(statement);
        coord_rollback(op->coord, reason ? NULL : caller, statement->xid, reason, false, wait_ms,
                       ended, statement);
        free(reason);
    }
}

/* ---- mark ---- */

static void mark_work(struct op *op)
{
    const struct statement *statement = (struct statement *)op;
    bool durable = op->coord->config->fsync;
    op->work_code = statement->binds
                        ? session_marker_put(&statement->marker, durable, &op->work_error)
                        : session_marker_remove(&statement->marker, durable, &op->work_error);
}

static void marked(struct op *op)
{
    struct statement *statement = (struct statement *)op;
    struct binding *binding = statement->turn->binding;
    if (op->work_code)
        log_warn("cannot change the marker of a session", "xid=%s error=\"%s\"", statement->xid,
                 error_message(&op->work_error));
    /* A marker that stays binds the session again after a restart, until its ROLLBACK. */
    if (op->work_code == 0 && !statement->binds)
        mem_replace(&binding->root, NULL);
    if (op->work_code == 0 || !statement->binds || statement->ruling.refusal) {
        op_next(op);
        return;
    }
    const struct sql_facts facts = {.has_failed = true, .record = CHXA_INITIALIZED};
    statement->binds = false;
    error_move(&op->error, &op->work_error);
    follow(statement, sql_rules_decide(binding->state, &facts));
}

static void statement_mark(struct op *op)
{
    struct statement *statement = (struct statement *)op;
    const struct binding *binding = statement->turn->binding;
    if (!statement->turn->has_lock || op->coord->sessions->markers != MARKERS_OURS ||
        !(statement->binds || (binding->root && !sql_state_is_bound(binding->state)))) {
        op_next(op);
        return;
    }
    copy_marker(statement);
    op_blocking(op, mark_work, marked);
    op_sent(op);
}

/* ---- the reply ---- */

static const struct {
    int code;
    const char *text;
} refusals[] = {
    [SQL_LOCKED] = {CHXA_E_WRONG_STATE,
                    "the session is locked by another statement: send one at a time. For INSERTs "
                    "side by side, leave out the session, and name the transaction with chxa_txn"},
    [SQL_MALFORMED] = {CHXA_E_INVALID_QUERY, NULL},
    [SQL_NO_SESSION] = {CHXA_E_INVALID_REQUEST,
                        "BEGIN needs a session: put the same session_id into the URL of each "
                        "statement of the transaction"},
    [SQL_MAY_STRAY] =
        {CHXA_E_INVALID_REQUEST,
         "BEGIN needs chxa_txn_required=1 in the URL of each statement, because a statement that "
         "reaches another node would otherwise run outside the transaction (forward = true, or a "
         "node does not answer). If a proxy drops that parameter, send the header "
         "X-Chxa-Transaction-Required: 1"},
    [SQL_NAMES_OTHER] = {CHXA_E_WRONG_STATE,
                         "chxa_txn or X-Chxa-Transaction names a transaction that is not the "
                         "session's: leave it out, or begin and end that one at /v1/transactions"},
    [SQL_NO_TRANSACTION] =
        {CHXA_E_WRONG_STATE,
         "the session has no transaction. If the answer to an earlier COMMIT was "
         "lost, that one may have succeeded: a transaction that is begun with "
         "BEGIN TRANSACTION 'id' can be looked up"},
    [SQL_NESTED] = {CHXA_E_WRONG_STATE, "the session has a transaction already"},
    [SQL_IRREVERSIBLE] = {CHXA_E_WRONG_STATE, SQL_IRREVERSIBLE_TEXT},
    [SQL_NOT_OPEN] = {CHXA_E_WRONG_STATE, "the session's transaction cannot take this statement"},
    [SQL_OTHER_ID] = {CHXA_E_WRONG_STATE, "the session's transaction has another id, and an id is "
                                          "fixed at the begin: use BEGIN TRANSACTION 'id'"},
    [SQL_NOT_PREPARED] = {CHXA_E_WRONG_STATE, "no prepared transaction has this id"},
    [SQL_CHANGED] = {CHXA_E_SETTING_REFUSED, SESSION_CHANGED_DIRECTLY},
    [SQL_ONLY_APPENDS] =
        {CHXA_E_INVALID_REQUEST,
         "the BEGIN had chxa_overwrite or chxa_delete, but no INSERT, so the rows would be "
         "appended: give it to an INSERT of each table that is to lose rows"},
    [SQL_TOO_LATE] = {CHXA_E_WRONG_STATE,
                      "the ROLLBACK came while the session's COMMIT was running, and that has "
                      "succeeded: the rows are stored, and the session is free"},
    [SQL_AUDIT_INSIDE] =
        {CHXA_E_WRONG_STATE,
         "an audit needs a session without a transaction: send PREPARE TRANSACTION 'id' first"},
    [SQL_MOVED] = {CHXA_E_WRONG_STATE,
                   "the session has got a BEGIN or a ROLLBACK at another node since its BEGIN at "
                   "this one: keep a session at one node, or name the transaction with chxa_txn "
                   "in each statement"},
};

#define UNKNOWN_WORD "chxad knows no statement that begins with this word: check its spelling"
#define RECONNECTS                                                                                 \
    "BEGIN needs the setting or query parameter chxa_txn_required = 1 in each statement, because " \
    "a client that reconnects would commit its INSERTs one by one (implicit_transactions = true)"

/* True if the statement's error already ends with the transaction's state. */
static bool ends_with_state(const struct statement *statement)
{
    const char *found = statement->state_text
                            ? strstr(error_message(&statement->op.error), statement->state_text)
                            : NULL;
    return found && strcmp(found, statement->state_text) == 0;
}

/* Adds what has become of the transaction, and what the client can do now. */
static void explain(const struct statement *statement, struct buf *text)
{
    enum sql_refusal refusal = statement->ruling.refusal;
    enum sql_state state = statement->ruling.state;
    int code = statement->op.error.code;
    bool is_unsure = refusal == SQL_CAUSE && statement->facts.verb > VERB_BEGIN &&
                     (chxa_error_retryable(code) || !chxa_error_outcome_known(code));
    bool is_told = refusal == SQL_CAUSE && (statement->binds || ends_with_state(statement));
    if (statement->state_text && !is_told)
        buf_printf(text, ". Transaction %s is %s", statement->xid, statement->state_text);
    else if (*statement->xid && statement->created_ms && refusal != SQL_CAUSE)
        buf_printf(text, ". The store no longer has transaction %s", statement->xid);
    else if (refusal == SQL_NOT_OPEN)
        buf_puts(text, ", because its BEGIN has failed");
    if (refusal == SQL_NO_TRANSACTION && strays(statement->turn))
        buf_printf(text, ". The session's BEGIN went to node %s. " SQL_STRAY_ADVICE,
                   sql_stray_node(statement->turn));
    if (statement->op.error.causes & CAUSE_STILL_OPEN)
        buf_puts(text, ". Nothing is committed: send ROLLBACK, or COMMIT once the cause is gone");
    else if (is_unsure)
        buf_puts(text, ". Send the statement again");
    else if (refusal == SQL_LOCKED || statement->turn->binding == NULL)
        return;
    else if (state == SQL_ENDING)
        buf_puts(text, ". Send COMMIT or PREPARE TRANSACTION again to learn its outcome");
    else if (sql_state_is_bound(state) && state != SQL_OPEN)
        buf_printf(text, ". The session takes no INSERT until you send ROLLBACK%s",
                   statement->turn->binding->is_untold
                       ? ", except at another node that could not be told of its BEGIN"
                       : "");
}

static void statement_finished(struct op *op, int code)
{
    struct statement *statement = (struct statement *)op;
    enum sql_refusal refusal = statement->ruling.refusal;
    struct error error = {0};
    struct buf text = {0};
    (void)code; /* every step goes on */
    if (state_of(statement->turn) == SQL_ENDING && txn_verb_controls(statement->facts.verb))
        statement->turn->binding->is_denied = op->error.causes & CAUSE_STILL_OPEN;
    if (statement->facts.has_failed) {
        error_move(&error, &op->error); /* unchanged, because clients parse ClickHouse's */
    } else if (statement->heuristic.code && refusal == SQL_ACCEPTED) {
        refusal = SQL_CAUSE;
        error_move(&error, &statement->heuristic);
        if (state_of(statement->turn) == SQL_COMMITTED) /* or a repeated COMMIT would succeed */
            binding_set_state(op->coord, statement->turn->binding, SQL_FREE);
    } else if (refusal) {
        bool reconnects = refusal == SQL_MAY_STRAY && statement->request.is_implicit;
        const char *advice = statement->request.advice;
        bool is_unknown =
            refusal == SQL_IRREVERSIBLE && statement->facts.verb == VERB_OTHER && !advice;
        buf_puts(&text, reconnects                 ? RECONNECTS
                        : is_unknown               ? UNKNOWN_WORD
                        : refusal == SQL_CAUSE     ? error_message(&op->error)
                        : refusal == SQL_MALFORMED ? statement->request.statement.problem
                                                   : refusals[refusal].text);
        if (refusal == SQL_IRREVERSIBLE && advice)
            buf_printf(&text, ". %s", advice);
        explain(statement, &text);
        error = (struct error){.code = refusal == SQL_CAUSE ? op->error.code
                                       : is_unknown         ? CHXA_E_INVALID_QUERY
                                                            : refusals[refusal].code,
                               .causes = op->error.causes & CAUSE_STILL_OPEN,
                               .message = buf_take(&text)};
        if (refusal != SQL_CAUSE)
            metrics_error(error.code);
    }
    const struct sql_reply reply = {
        .action = statement->ruling.action,
        .refusal = refusal,
        .error = refusal ? &error : NULL,
        .xid = statement->xid,
        .n_repeats = statement->n_repeats,
        .replay = statement->replay ||
                  (statement->ruling.state == SQL_COMMITTED && statement->state_text == NULL),
    };
    statement->done(statement->arg, &reply);
    error_clear(&error);
}

static void statement_release(struct op *op)
{
    struct statement *statement = (struct statement *)op;
    access_release(statement->request.caller);
    error_clear(&statement->heuristic);
    free(statement->named);
    free(statement->state_text);
    free(statement);
}
