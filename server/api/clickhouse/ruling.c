/* SPDX-License-Identifier: Apache-2.0
 *
 * Transactions in SQL: asks op/session/ what becomes of a statement, and follows its ruling.
 */
#include "api/clickhouse/proxy.h"

#include "api/relay/relay.h"
#include "base/metrics.h"

void proxy_ask_ruling(struct api_call *call)
{
    struct proxy *proxy = call->proxy;
    const struct sql_request request = {
        .statement = proxy->statement,
        .advice = proxy->advice,
        .caller = call->caller,
        .named = proxy->in.options.txn,
        /* A BEGIN with a bad option was meant for chxad, too. */
        .requires_txn =
            proxy->in.options.txn_required || proxy->cause.code == CHXA_E_INVALID_REQUEST,
        .options = proxy->in.options.begin,
        .session_id = http_request_param(proxy->request, "session_id"),
        .cause = proxy->cause.code ? &proxy->cause : NULL,
        .is_stranger = proxy->is_stranger,
        .has_changed = session_has_changed(call->caller),
        .overwrites = options_remove_rows(&proxy->in.options),
    };
    proxy->is_ruled = sql_turn_run(&proxy->sql, &request, proxy_ruled, proxy);
    if (proxy->is_ruled)
        proxy_forward(proxy);
    else
        proxy_begin_waiting(proxy);
}

void proxy_served_elsewhere(struct api_call *call)
{
    write_request_close(&call->proxy->in);
    proxy_free(call->proxy);
}

/* Retries a refused statement about a prepared transaction, by relaying it to the owner or by
 * checking whether the caller is an operator. Returns true if it has taken over the request. Any
 * node and any operator may end or audit a prepared transaction. */
static bool ends_another_way(struct proxy *proxy, const struct sql_reply *reply)
{
    enum txn_verb verb = proxy->statement.verb;
    if (verb != VERB_COMMIT_PREPARED && verb != VERB_ROLLBACK_PREPARED && verb != VERB_AUDIT)
        return false;
    if (reply->error->code != CHXA_E_NOT_OWNER || !proxy->api->config->forward)
        return api_asks_operator(proxy->call, reply->error->code, reply->error);
    if (proxy->is_relayed) {
        relay_answer_missed(proxy->call, reply->xid, NULL);
        return true;
    }
    proxy->is_relayed = true;
    relay_read_or(proxy->call, reply->xid, &proxy->raw, proxy_ask_ruling, proxy_served_elsewhere);
    return true;
}

static void answer_repeats(struct proxy *proxy, const struct sql_reply *reply)
{
    char count[sizeof "18446744073709551615"];
    snprintf(count, sizeof count, "%llu", (unsigned long long)reply->n_repeats);
    proxy_answer_written(proxy, reply->replay, "X-Chxa-Repeats", count);
}

void proxy_ruled(void *arg, const struct sql_reply *reply)
{
    struct proxy *proxy = arg;
    proxy->is_ruled = reply->action != SQL_STAGE;
    proxy->is_locked = reply->refusal == SQL_LOCKED;
    if (reply->action == SQL_PASS) {
        proxy_forward(proxy);
    } else if (reply->refusal == SQL_ACCEPTED) {
        snprintf(proxy->xid, sizeof proxy->xid, "%s", reply->xid);
        if (proxy->statement.verb == VERB_BEGIN)
            session_begin(proxy->call->caller);
        if (reply->action == SQL_STAGE)
            proxy_start_insert(proxy);
        else if (reply->n_repeats)
            answer_repeats(proxy, reply);
        else
            proxy_answer_rows(proxy, reply->replay, 0, 0);
    } else if (!ends_another_way(proxy, reply)) {
        proxy_answer_error(proxy->call, reply->error);
    }
}

/* Runs the statement, now that its ClickHouse session is renewed. */
static void session_touched(void *arg)
{
    struct proxy *proxy = arg;
    session_turn_leave(&proxy->turn);
    proxy_ask_ruling(proxy->call);
}

/* Keeps the error of the session's check, if any, and renews the session before the statement
 * runs. */
static void session_confirmed(void *arg, int code, struct error *error)
{
    struct proxy *proxy = arg;
    if (code)
        error_move(&proxy->cause, error);
    proxy->turn = (struct session_turn){.go = session_touched, .arg = proxy, .is_unsent = true};
    if (session_turn_take(proxy->call->caller, &proxy->turn))
        session_touched(proxy);
}

/* Goes on with a BEGIN, COMMIT or similar once its login is checked. A COMMIT or PREPARE first
 * checks that its session has not changed. A BEGIN whose login cannot be checked now still goes to
 * op/session/, with that error. */
static void login_checked(void *arg, int code, struct error *refusal)
{
    struct proxy *proxy = arg;
    enum txn_verb verb = proxy->statement.verb;
    bool promises = (verb == VERB_COMMIT || verb == VERB_PREPARE) && proxy->sql.has_lock;
    if (code && chxa_error_retryable(code) && verb == VERB_BEGIN && proxy_may_bind(proxy)) {
        proxy->is_stranger = true;
        error_move(&proxy->cause, refusal);
        proxy_ask_ruling(proxy->call);
    } else if (code) {
        api_refuse(proxy->call, refusal);
    } else if (!promises || session_confirm(proxy->call->caller, session_confirmed, proxy)) {
        session_confirmed(proxy, 0, NULL);
    } else {
        sql_turn_end_batches(&proxy->sql); /* while the look runs */
    }
}

void proxy_control(struct proxy *proxy)
{
    struct access_caller *caller = proxy->call->caller;
    proxy_begin_waiting(proxy);
    if (proxy->sql.is_bound || (proxy->statement.verb == VERB_AUDIT
                                    ? access_enter(caller, login_checked, proxy)
                                    : access_enter_to_transact(caller, login_checked, proxy)))
        login_checked(proxy, 0, NULL);
}

void proxy_interrupt(void *arg, const struct error *why)
{
    struct proxy *proxy = arg;
    error_set(&proxy->abort, why->code, "%s", error_message(why));
    if (proxy->state == PROXY_SNIFFING) /* its client may never send the rest */
        api_answer_error(proxy->call, why->code, "%s", error_message(why));
    else if (proxy->forwarded)
        ch_request_cancel(proxy->forwarded);
}

void proxy_refuse_begin(struct proxy *proxy)
{
    metrics_error(proxy->cause.code);
    session_turn_leave(&proxy->turn);
    sql_turn_leave(&proxy->sql);
    sql_turn_open(&proxy->sql, proxy->api->coord, proxy->call->caller,
                  http_request_param(proxy->request, "session_id"));
    proxy->statement = (struct txn_statement){.verb = VERB_BEGIN};
    proxy->is_ruled = proxy->sql.is_bound; /* another request has bound it meanwhile */
    if (proxy->is_ruled)
        proxy_answer_error(proxy->call, &proxy->cause);
    else
        proxy_control(proxy);
}

/* Refuses a statement whose session is bound at another node, once that node has been told. */
static void stray_told(void *arg, const struct error *refusal)
{
    struct proxy *proxy = arg;
    (void)refusal; /* only a native INSERT can get one */
    api_answer_error(
        proxy->call, CHXA_E_WRONG_STATE,
        "the session's BEGIN went to node %s, so this statement would be outside of its "
        "transaction. Nothing was inserted or deleted: send ROLLBACK. " SQL_STRAY_ADVICE,
        proxy->bound_at);
}

static void tell_stray(void *arg, int code, struct error *refusal)
{
    struct proxy *proxy = arg;
    if (code)
        api_refuse(proxy->call, refusal);
    else if (sql_stray_refuse(proxy->api->coord, proxy->call->caller,
                              http_request_param(proxy->request, "session_id"), stray_told, proxy))
        stray_told(proxy, NULL);
}

void proxy_refuse_stray(struct proxy *proxy)
{
    proxy_begin_waiting(proxy);
    if (access_transact(proxy->call->caller, tell_stray, proxy))
        tell_stray(proxy, 0, NULL);
}

void proxy_refuse_statement(struct proxy *proxy, bool may_be_begin)
{
    if (may_be_begin && proxy_may_bind(proxy))
        proxy_refuse_begin(proxy);
    else
        api_answer_error(proxy->call, proxy->cause.code, "%s", error_message(&proxy->cause));
}
