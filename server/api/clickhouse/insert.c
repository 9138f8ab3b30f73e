/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a write of an INSERT.
 *
 * An INSERT with a transaction of its own (implicit) is also begun, committed, and rolled back when
 * it fails:
 *
 *   begin ──> write ──> commit ──> answered
 *     │          └──failed──> rollback ──> answered with the write's error
 *     └──Committed before, by the same query id──> compare ──> answered again, or refused
 *                 └──its rows are gone──> begin another (implicit_reused_id.h)
 */
#include "api/clickhouse/proxy.h"

#include "api/relay/relay.h"
#include "base/mem.h"
#include "op/dedup/kept_rows.h"
#include "op/dedup/retried_batch.h"
#include "op/session/outcome.h"
#include "sql/job/temporary.h"

#include <stdlib.h>
#include <string.h>

/* Answers with the coordinator's error. */
static void answer_reply_error(struct proxy *proxy, const struct coord_reply *reply)
{
    const struct chxa_record *record = reply->record;
    struct error error = {0};
    if (reply->code == CHXA_E_NOT_OWNER && proxy->implicit) {
        api_answer_error(proxy->call, CHXA_E_BUSY,
                         "an INSERT with this query id has not ended at another node "
                         "(transaction %s): try again",
                         proxy->xid);
        return;
    }
    if (reply->code == CHXA_E_NOT_OWNER && proxy->api->config->forward) {
        relay_answer_missed(proxy->call, proxy->xid, record);
        return;
    }
    if (reply->code == CHXA_E_NOT_OWNER && record && record->owner_url)
        error_set(&error, reply->code,
                  "transaction %s is owned by node %s: write at %s" API_BALANCER_ADVICE, proxy->xid,
                  record->owner, record->owner_url);
    else if (reply->code == CHXA_E_WRITE_ID_REUSED && proxy->implicit)
        error_set(&error, reply->code, IMPLICIT_ID_REUSED, proxy->write_id, proxy->xid);
    else if (reply->code == CHXA_E_WRITE_ID_REUSED && proxy->in.options.write_id == NULL &&
             proxy->query_id)
        error_set(
            &error, reply->code,
            "another INSERT of this transaction had the query_id %.200s, with another body or "
            "statement, so this one was not run. chxad knows a retry by that id: give each "
            "INSERT its own query_id or chxa_write_id, and use log_comment to name the task",
            proxy->query_id);
    proxy_answer_error(proxy->call, error.code ? &error : reply->error);
    error_clear(&error);
}

static void begin_implicit(struct proxy *proxy);

/* Goes on after an implicit transaction was removed: answers with the failure that caused it, or
 * begins again. */
static void forgotten(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    (void)reply; /* on failure, retention removes the record */
    if (proxy->failure.code)
        proxy_answer_error(proxy->call, &proxy->failure);
    else
        begin_implicit(proxy);
}

/* Forgets the rolled-back transaction, so that its id is free again. */
static void rolled_back(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    if (reply->code || reply->pending)
        forgotten(proxy, reply); /* the transaction's timeout will end it */
    else
        coord_forget(proxy->api->coord, proxy->call->caller, proxy->xid, forgotten, proxy);
}

/* True if another request at this node is using the same implicit transaction. */
static bool has_other_try(const struct proxy *proxy)
{
    const struct proxy *other;
    LIST_FOREACH (other, &proxy->api->tries, try_link)
        if (other != proxy && strcmp(other->xid, proxy->xid) == 0)
            return true;
    return false;
}

/* True if a failed implicit transaction must be kept. Either another try of the INSERT may still
 * succeed with it, or somebody else wrote under this query id, and only they may roll back. A later
 * try has no use for it: at another node, it would have to wait for the time-out. */
static bool must_keep_transaction(const struct proxy *proxy, int code)
{
    if (code == CHXA_E_WRITE_ID_REUSED || code == CHXA_E_NOT_OWNER)
        return true;
    return (!chxa_error_outcome_known(code) || chxa_error_retryable(code)) && has_other_try(proxy);
}

/* Rolls back and forgets an implicit transaction, so that a later INSERT can reuse its id. */
static void remove_implicit(struct proxy *proxy)
{
    coord_finish(proxy->api->coord, proxy->call->caller, proxy->xid, TXN_ROLLBACK, NULL, NULL,
                 proxy->api->config->wait_ms_default, rolled_back, proxy);
}

/* Answers an implicit INSERT that has failed before the commit decision. Removes its transaction
 * first, unless that must be kept. */
static void implicit_failed(struct proxy *proxy, const struct coord_reply *reply)
{
    if (must_keep_transaction(proxy, reply->code)) {
        answer_reply_error(proxy, reply);
        return;
    }
    error_copy(&proxy->failure, reply->error);
    remove_implicit(proxy);
}

/* Answers a committed INSERT with its rows and bytes, or with an error if the outcome is not clean. */
static void answer_committed(struct proxy *proxy, const struct coord_reply *reply)
{
    struct error error = {0};
    if (outcome_check(reply->record, &error)) {
        api_answer_error(proxy->call, error.code, "%s", error_message(&error));
        error_clear(&error);
        return;
    }
    struct chxa_totals totals = chxa_record_totals(reply->record);
    if (reply->record->n_writes == 0)
        totals = (struct chxa_totals){.rows = reply->record->total_rows,
                                      .bytes = reply->record->total_bytes};
    snprintf(proxy->xid, sizeof proxy->xid, "%s",
             reply->record->xid); /* of a repeat, the earlier */
    proxy_answer_rows(proxy, reply->replay, totals.rows, totals.bytes);
}

/* Answers the INSERT according to its commit: failed, still running, or done. */
static void committed(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    const struct chxa_record *record = reply->record;
    if (reply->code && record && record->state == CHXA_INITIALIZED)
        implicit_failed(proxy, reply);
    else if (reply->code)
        answer_reply_error(proxy, reply);
    else if (reply->pending) /* maybe still undecided; a retry of the INSERT joins this commit */
        api_answer_error(proxy->call, CHXA_E_CLICKHOUSE_UNKNOWN,
                         "the INSERT is still being committed, and its outcome is not known yet. "
                         "If it has a query_id, send it again to find out");
    else
        answer_committed(proxy, reply);
}

static const char *setting_of(const void *arg, const char *name)
{
    const struct proxy *proxy = arg;
    return write_params_setting(&proxy->in.taken, proxy->call, name);
}

/* Commits the implicit transaction, unless op/dedup/ finds that it repeats an earlier batch. */
static void commit_implicit(struct proxy *proxy, const struct chxa_record *record)
{
    retried_batch_commit(proxy->api->coord, &proxy->in.dedup, record, committed, proxy);
}

/* Answers a retry with the earlier run's result, once its own staged rows are discarded. */
static void retry_forgotten(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    (void)reply; /* on failure, its timeout and retention end it */
    answer_committed(proxy, &(struct coord_reply){.record = &proxy->rerun.earlier, .replay = true});
}

static void retry_rolled_back(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    (void)reply;
    coord_forget(proxy->api->coord, proxy->call->caller, proxy->xid, retry_forgotten, proxy);
}

static void rerun_read(void *arg, const struct coord_reply *reply)
{
    if (reply->code)
        answer_reply_error(arg, reply);
    else
        commit_implicit(arg, reply->record);
}

/* Acts on the comparison with an earlier run of this query id: discards the staged rows after an
 * error or for a retry, and else commits them. */
static void rerun_judged(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    if (reply->code == CHXA_E_WRITE_ID_REUSED) {
        error_set(&proxy->failure, reply->code, "%s", error_message(reply->error));
        remove_implicit(proxy);
    } else if (reply->code) {
        implicit_failed(proxy, reply);
    } else if (reply->replay) {
        coord_finish(proxy->api->coord, proxy->call->caller, proxy->xid, TXN_ROLLBACK, NULL, NULL,
                     proxy->api->config->wait_ms_default, retry_rolled_back, proxy);
    } else {
        coord_get(proxy->api->coord, proxy->xid, rerun_read, proxy);
    }
}

/* Commits the staged INSERT, after comparing it with an earlier run of its query id if there is
 * one. */
static void implicit_written(struct proxy *proxy, const struct chxa_record *record)
{
    if (!implicit_reused_id_staged(&proxy->rerun, record, rerun_judged, proxy))
        commit_implicit(proxy, record);
}

/* True if the statement reads, and only its query id could make it a retry. ClickHouse lets a client
 * use that id again, as in each round of a loop. */
static bool needs_equal_rows(const struct proxy *proxy)
{
    const char *token = setting_of(proxy, INSERT_TOKEN);
    return proxy->in.taken.head.reads && proxy->in.options.write_id == NULL &&
           (token == NULL || *token == '\0');
}

/* True for such a repeat in an open transaction, which cannot stage one write twice. */
static bool is_unproven_retry(const struct proxy *proxy, const struct coord_reply *reply)
{
    return reply->code == 0 && reply->replay && !proxy->implicit && reply->record &&
           reply->record->state == CHXA_INITIALIZED && needs_equal_rows(proxy) &&
           (reply->write == NULL || strcmp(reply->write->write_id, proxy->write_id) == 0);
}

void proxy_written(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    const struct coord_reply killed = {.code = proxy->abort.code, .error = &proxy->abort};
    if (killed.code && !reply->replay)
        reply = &killed;
    if (api_asks_operator(proxy->call, reply->code, reply->error))
        return;
    if (reply->code == 0 && !reply->replay && proxy->sql.is_bound)
        sql_turn_staged(&proxy->sql, options_remove_rows(&proxy->in.options));
    proxy->not_batched = proxy->implicit ? NULL : reply->not_batched;
    mem_replace(&proxy->slow_parsing, reply->slow_parsing);
    if (reply->code && proxy->implicit)
        implicit_failed(proxy, reply);
    else if (reply->code)
        answer_reply_error(proxy, reply);
    else if (proxy->implicit)
        implicit_written(proxy, reply->record);
    else if (is_unproven_retry(proxy, reply))
        api_answer_error(proxy->call, CHXA_E_WRITE_ID_REUSED, QUERY_ID_PROVES_NOTHING,
                         proxy->write_id, "is part of this transaction");
    else if (reply->rows)
        proxy_answer_rows(proxy, reply->replay, reply->rows, reply->body_bytes);
    else if (reply->batched) /* the row and byte counts are not known yet */
        proxy_answer_written(proxy, reply->replay, "X-Chxa-Batched", "true");
    else
        proxy_answer_rows(proxy, reply->replay, reply->write->rows, reply->write->bytes);
}

/* Starts the write or, if the INSERT belongs to another run of its query id, begins that run's
 * transaction. */
static void run_found(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    if (reply->code) {
        proxy_answer_error(proxy->call, reply->error);
    } else if (strcmp(proxy->xid, proxy->rerun.xid) == 0) {
        write_request_start(&proxy->in, proxy_written, proxy);
    } else {
        memcpy(proxy->xid, proxy->rerun.xid, sizeof proxy->xid);
        proxy->begun_anew = false;
        begin_implicit(proxy);
    }
}

/* Starts the write once its implicit transaction has begun. The xid derives from the query id. If
 * that transaction already committed, we compare its INSERT with this one and replay the answer. If
 * it rolled back (on timeout, say) or has lost its hashes, we start over. */
static void begun(void *arg, const struct coord_reply *reply)
{
    struct proxy *proxy = arg;
    enum chxa_state state = reply->record ? reply->record->state : CHXA_UNKNOWN;
    bool is_there = reply->code == CHXA_E_WRONG_STATE;
    if (*proxy->write_id && (reply->code == 0 || is_there) && reply->record &&
        implicit_reused_id_find(&proxy->rerun, reply->record, run_found, proxy))
        return;
    bool is_aborted = is_there && (state == CHXA_ABORTED || state == CHXA_ABORTING);
    bool is_stale = retried_batch_lacks_hashes(proxy->api->coord, proxy->call->caller, reply) &&
                    !has_other_try(proxy);
    if ((is_aborted || is_stale) && !proxy->begun_anew) {
        proxy->begun_anew = true;
        remove_implicit(proxy);
    } else if (reply->code == 0 ||
               (is_there && (state == CHXA_COMMITTED || state == CHXA_COMMITTING))) {
        write_request_start(&proxy->in, proxy_written, proxy);
    } else if (is_aborted) {
        api_answer_error(proxy->call, CHXA_E_BUSY,
                         "an earlier try of this INSERT is not yet rolled back on all nodes "
                         "(transaction %s): try again",
                         proxy->xid);
    } else {
        answer_reply_error(proxy, reply);
    }
}

/* Begins the INSERT's own transaction, and lists the request among the node's running tries. */
static void begin_implicit(struct proxy *proxy)
{
    if (!proxy->is_trying)
        LIST_INSERT_HEAD(&proxy->api->tries, proxy, try_link);
    proxy->is_trying = true;
    const struct coord_begin params = {.caller = proxy->call->caller,
                                       .meta = *proxy->write_id ? kept_rows_meta : NULL,
                                       .options = proxy->in.options.begin};
    coord_begin(proxy->api->coord, proxy->xid, &params, begun, proxy);
}

/* Chooses the implicit transaction's id, from the query id or a new one, and begins it. */
static void name_implicit(struct proxy *proxy)
{
    char *made = *proxy->write_id ? NULL : coord_op_id(proxy->api->coord);
    int bytes =
        snprintf(proxy->xid, sizeof proxy->xid, IMPLICIT_XID, made ? made : proxy->write_id);
    free(made);
    proxy->rerun.in = &proxy->in;
    proxy->rerun.needs_equal_rows = needs_equal_rows(proxy);
    memcpy(proxy->rerun.named, proxy->xid, sizeof proxy->xid);
    const char *token = write_params_setting(&proxy->in.taken, proxy->call, INSERT_TOKEN);
    if (options_remove_rows(&proxy->in.options) && token && *token)
        api_answer_error(proxy->call, CHXA_E_SETTING_REFUSED,
                         "%s takes no " INSERT_TOKEN ": give it a query_id instead",
                         proxy->in.options.overwrite ? "an overwrite"
                                                     : "an INSERT with chxa_delete");
    else if (bytes >= (int)sizeof proxy->xid)
        api_answer_error(proxy->call, CHXA_E_INVALID_REQUEST, "the query id is too long");
    else
        begin_implicit(proxy);
}

/* Fails the INSERT for a KILL QUERY or a query that replaces it. Returns false if it is too late.
 * After its body, a write may be past stopping, but we can still roll back an implicit or a
 * session's transaction. */
static bool stop_insert(void *arg, const struct error *why)
{
    struct proxy *proxy = arg;
    if (proxy->in.write == NULL || (proxy->in.ended && !proxy->implicit && !proxy->sql.is_bound))
        return false;
    error_set(&proxy->abort, why->code, "%s", error_message(why));
    coord_write_fail(proxy->in.write, why->code, error_message(why));
    return true;
}

/* Registers the INSERT under its query id, so that KILL QUERY finds it and a duplicate id is
 * noticed. */
static int name_query(struct proxy *proxy, struct error *error)
{
    proxy->query = (struct named_query){
        .id = proxy->query_id,
        .caller = proxy->call->caller,
        .replaces = setting_of(proxy, "replace_running_query"),
        .xid = proxy->implicit ? "" : proxy->xid,
        .may_share = !proxy->implicit && !proxy->sql.is_bound && !proxy->in.taken.head.reads,
        .stop = stop_insert,
        .arg = proxy,
    };
    return named_query_start(&proxy->query, error);
}

/* ---- the start ---- */

static bool has_session(const struct proxy *proxy)
{
    const char *session_id = http_request_param(proxy->request, "session_id");
    return session_id && *session_id;
}

/* Sets the error for a write that requires a transaction, and has none. */
static int refuse_without_transaction(const struct proxy *proxy, struct error *error)
{
    if (insert_head_removes(proxy->insert, strlen(proxy->insert)))
        return sql_refuse_removal(error);
    if (has_session(proxy))
        return error_set(error, CHXA_E_INVALID_REQUEST,
                         "this INSERT requires a transaction, but its session has none at node %s; "
                         "nothing was inserted. The session has sent no BEGIN, its transaction has "
                         "ended, or its BEGIN went to another node, as when that one has stopped. "
                         "Send ROLLBACK and start again with BEGIN, or name a transaction with "
                         "chxa_txn",
                         proxy->api->config->node);
    return error_set(
        error, CHXA_E_INVALID_REQUEST,
        "this INSERT requires a transaction, but names none (chxa_txn); nothing was inserted");
}

/* Validates the INSERT before anything is begun. */
static int check_insert(struct proxy *proxy, const char *statement, struct error *error)
{
    const char *why = coord_not_ready(proxy->api->coord);
    struct write_params *taken = &proxy->in.taken;
    if (proxy->needs_txn && (why || !has_session(proxy)))
        return refuse_without_transaction(proxy, error);
    if (why)
        return error_set_caused(error, CHXA_E_NOT_READY, coord_not_ready_causes(proxy->api->coord),
                                "%s", why);
    proxy->in.is_implicit = proxy->implicit;
    proxy->in.takes_token = proxy->implicit || (proxy->in.options.write_id == NULL &&
                                                sql_turn_takes_token(&proxy->sql));
    int code = write_request_name(&proxy->in, proxy->xid, statement, NULL, error);
    proxy->in.params.write_id = *proxy->write_id ? proxy->write_id : NULL;
    proxy->in.params.created_ms = sql_turn_created_ms(&proxy->sql);
    if (!taken->is_parsed)
        temporary_read(statement, strlen(statement), &taken->head);
    if (proxy->needs_txn && taken->head.database) /* else it may be a temporary table */
        return refuse_without_transaction(proxy, error);
    return code;
}

static void temporary_checked(void *arg, int code, struct error *error)
{
    struct proxy *proxy = arg;
    proxy->is_temporary = !temporary_is_lasting(&proxy->in.taken.head);
    proxy->is_checked = true;
    if (code)
        proxy_answer_failure(proxy, error);
    else
        proxy_forward_checked(proxy);
}

/* Returns true, and takes the request, if its statement is about a temporary table. */
static bool passes_as_temporary(struct proxy *proxy)
{
    const struct write_params *taken = &proxy->in.taken;
    struct ch_params params = {0};
    const char *text = buf_str(&proxy->text);
    bool has_values = insert_head_has_values(&taken->head);
    bool has_all = proxy->in.body_over ||
                   (proxy->in.clear && proxy->text.len - proxy->body_at == proxy->raw.len &&
                    (int64_t)proxy->raw.len == http_request_body_bytes(proxy->request));
    bool is_whole = has_all && strlen(text) == proxy->text.len &&
                    (has_values || taken->head.source == INSERT_SELECT);
    const struct sql_write write = {
        .text = has_values || is_whole ? text : proxy->insert,
        .renamed = is_whole ? &proxy->renamed : NULL,
        .head = &taken->head,
        .session = &proxy->call->session,
        .options = &proxy->in.options,
        .database = taken->database ? taken->database : proxy->call->session.database,
        .xid = proxy->xid,
        .is_bound = proxy->sql.is_bound,
        .caller = proxy->call->caller,
        .params = &params,
    };
    if (write.database == NULL || !sql_write_is_temporary(&write) ||
        !write_params_keep_session(proxy->call))
        return false;
    proxy_add_session_params(proxy, write.database, &params);
    sql_temporary_check(proxy->api->coord, &write, temporary_checked, proxy);
    ch_params_clear(&params);
    return true;
}

/* Starts a statement on a lasting table. */
static void start_lasting(void *arg, int code, struct error *error)
{
    struct proxy *proxy = arg;
    if (code == 0 && proxy->needs_txn)
        code = refuse_without_transaction(proxy, error);
    proxy->state = PROXY_WRITING;
    mem_replace(&proxy->insert, NULL);
    proxy_forget_beginning(proxy);
    if (code || write_request_take_session(&proxy->in, error) || name_query(proxy, error))
        proxy_answer_failure(proxy, error);
    else if (proxy->abort.code)
        proxy_answer_error(proxy->call, &proxy->abort);
    else if (proxy->implicit)
        name_implicit(proxy);
    else
        write_request_start(&proxy->in, proxy_written, proxy);
}

/* Starts the INSERT once its session's state is known. */
static void session_known(void *arg, int code, struct error *error)
{
    struct proxy *proxy = arg;
    if (code == 0 && proxy->in.taken.head.table && passes_as_temporary(proxy))
        return;
    if (code || access_transact(proxy->call->caller, start_lasting, proxy))
        start_lasting(proxy, code, error);
}

void proxy_start_insert(struct proxy *proxy)
{
    struct error error = {0};
    int code = check_insert(proxy, proxy->insert, &error);
    if (code || write_request_read_session(&proxy->in, session_known, proxy))
        session_known(proxy, code, &error);
}

/* ---- an INSERT whose statement asks for a transaction ---- */

/* Makes the checks that a request for ClickHouse has not needed, and starts the INSERT. */
static void asker_let_in(void *arg, int code, struct error *refusal)
{
    struct proxy *proxy = arg;
    struct error error = {0};
    proxy->implicit = true;
    proxy->needs_txn = false;
    if (code)
        api_refuse(proxy->call, refusal);
    else if (proxy_check_names(proxy, &error) || proxy_check_size(proxy, &error))
        proxy_answer_failure(proxy, &error);
    else
        proxy_start_insert(proxy);
}

static void owner_found(void *arg, int code, struct error *error, bool is_clickhouses)
{
    struct proxy *proxy = arg;
    if (code)
        proxy_answer_failure(proxy, error);
    else if (is_clickhouses)
        proxy_forward(proxy);
    else if (access_enter(proxy->call->caller, asker_let_in, proxy))
        asker_let_in(proxy, 0, NULL);
}

void proxy_start_asking(struct proxy *proxy, bool may_be_clickhouses)
{
    if (may_be_clickhouses)
        sql_find_clickhouses_own(proxy->api->coord, owner_found, proxy);
    else
        owner_found(proxy, 0, NULL, false);
}
