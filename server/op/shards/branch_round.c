/* SPDX-License-Identifier: Apache-2.0
 *
 * See branch_round.h.
 */
#include "op/shards/branch_round.h"

#include "base/buf.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "op/shards/peers.h"
#include "op/shards/shards_state.h"
#include "proto/member.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define SLOW_MS   500u /* a round that takes longer shows in the reason and the metrics */
#define NAMED_MAX 3u   /* branches in one reason */

static char *name_of(const json_t *branch)
{
    const json_t *shards = json_object_get(branch, "shards");
    size_t n = json_array_size(shards);
    struct buf name = {0};
    for (size_t i = 0; i < n; i++)
        buf_printf(&name, "%s%lld",
                   i       ? ", "
                   : n > 1 ? "shards "
                           : "shard ",
                   (long long)json_integer_value(json_array_get(shards, i)));
    if (member_true(branch, "copy"))
        buf_puts(&name, "its copy");
    buf_printf(&name, name.len ? " (node %s)" : "node %s", member_text(branch, "node"));
    return buf_take(&name);
}

struct branch_round *branch_round_new(struct coord *coord, json_t *branches)
{
    size_t n = json_array_size(branches);
    if (n == 0) {
        json_decref(branches);
        return NULL;
    }
    struct branch_round *round = mem_alloc(sizeof *round);
    round->coord = coord;
    round->started_ms = clock_monotonic_ms();
    round->replies = mem_array(n, sizeof *round->replies);
    round->n_replies = n;
    TAILQ_INSERT_TAIL(&coord->shards->rounds, round, link);
    for (size_t i = 0; i < n; i++) {
        const json_t *branch = json_array_get(branches, i);
        round->replies[i] = (struct branch_reply){.round = round,
                                                  .xid = mem_strdup(member_text(branch, "xid")),
                                                  .node = mem_strdup(member_text(branch, "node")),
                                                  .name = name_of(branch),
                                                  .is_copy = member_true(branch, "copy")};
    }
    json_decref(branches);
    return round;
}

static void destroy(struct branch_round *round)
{
    for (size_t i = 0; i < round->n_replies; i++) {
        struct branch_reply *reply = &round->replies[i];
        free(reply->xid);
        free(reply->node);
        free(reply->name);
        free(reply->keep);
        free(reply->unconverted);
        free(reply->reason);
        free(reply->cover);
        error_clear(&reply->error);
    }
    free(round->waiver);
    free(round->replies);
    free(round);
}

void branch_round_free(struct branch_round *round)
{
    if (round == NULL)
        return;
    TAILQ_REMOVE(&round->coord->shards->rounds, round, link);
    round->freed = true;
    if (round->n_running == 0)
        destroy(round);
}

/* ---- requests ---- */

static void replied(struct branch_reply *reply)
{
    struct branch_round *round = reply->round;
    reply->running = false;
    if (--round->n_running > 0)
        return;
    if (round->freed)
        destroy(round);
    else if (round->sleeper)
        op_wake(round->sleeper);
}

static bool waives_at_copy(struct branch_reply *reply, const struct chxa_record *holder);

static void record_read(void *arg, const struct store_result *result)
{
    struct branch_reply *reply = arg;
    const struct chxa_record *record = result->record;
    reply->missing = result->code == CHXA_E_TXN_NOT_FOUND;
    if (result->code && !reply->missing && reply->error.code == 0)
        error_set(&reply->error, result->code, "cannot read its branch from the store: %s",
                  chxa_error_text(result->code));
    if (record) {
        reply->state = record->state;
        reply->heuristic = record->heuristic;
        reply->blocked = record->blocked;
        reply->placed = record->placed;
        mem_replace(&reply->reason, record->reason);
        reply->causes = record->causes;
    }
    if (record == NULL || !waives_at_copy(reply, record))
        replied(reply);
}

static void take_body(struct branch_reply *reply, const json_t *body)
{
    enum chxa_state state = chxa_state_from_name(member_text(body, "state"));
    const char *heuristic = member_text(body, "heuristic"), *reason = member_text(body, "reason");
    reply->state = state == CHXA_STATE_COUNT ? CHXA_UNKNOWN : state;
    reply->heuristic = *heuristic ? chxa_heuristic_from_name(heuristic) : CHXA_HEURISTIC_NONE;
    if (reply->heuristic == CHXA_HEURISTIC_COUNT) /* of a later release */
        reply->heuristic = CHXA_HEURISTIC_HAZARD;
    reply->blocked = member_true(body, "blocked");
    reply->placed = member_true(body, "placed");
    /* Without a reason of its own, a record shows the given one. */
    bool is_own = *reason && strcmp(reason, member_text(body, "given_reason")) != 0;
    mem_replace(&reply->reason, is_own ? reason : NULL);
    reply->causes = chxa_causes_of(body);
    mem_replace(&reply->cover, json_string_value(json_object_get(body, "cover")));
}

static void ask(struct branch_reply *reply, const char *xid, const char *node,
                const struct branch_request *request, peer_answer_cb *done)
{
    char *path = mem_printf("/v1/%s/%s/%s", request->ordinary ? "transactions" : "branches", xid,
                            request->action);
    char *wait_ms = mem_printf("%llu", (unsigned long long)request->wait_ms);
    char *quorum = mem_printf("%llu", (unsigned long long)request->quorum);
    json_t *keep = reply->keep ? json_pack("{s:s}", "keep", reply->keep) : NULL;
    const struct ch_param params[] = {{"wait_ms", wait_ms}, {"quorum", quorum}};
    struct peer_request sent = {
        .node = node,
        .method = "POST",
        .path = path,
        .params = params,
        .n_params = request->quorum > 1 ? 2 : 1,
        .body = keep ? keep : request->body,
        .timeout_ms = request->wait_ms + BRANCH_GRACE_MS,
    };
    peers_ask(reply->round->coord->peers, &sent, done, reply);
    json_decref(keep);
    free(quorum);
    free(wait_ms);
    free(path);
}

/* Returns the request that waives the quorum. The caller releases *ret_body. */
static struct branch_request waiver_of(const char *reason, json_t **ret_body)
{
    *ret_body = json_pack("{s:s,s:s}", "action", "waive_quorum", "reason", reason);
    return (struct branch_request){.action = "resolve",
                                   .ordinary = true,
                                   .wait_ms = BRANCH_COMMIT_WAIT_MS,
                                   .body = *ret_body,
                                   .reads = true};
}

/* Ends the reply, whatever the copy has answered to the waiver. The branch's record shows the
 * result later. */
static void copy_waived(void *arg, const struct peer_answer *answer)
{
    branch_count_request("resolve", answer->code);
    replied(arg);
}

static bool waives_at_copy(struct branch_reply *reply, const struct chxa_record *holder)
{
    const struct branch_round *round = reply->round;
    bool is_due = round->waiver && holder->picked && holder->state == CHXA_COMMITTING &&
                  !round->freed && !round->coord->halted;
    json_t *body, *copy = is_due ? chxa_copy_read(holder) : NULL;
    if (copy == NULL)
        return false;
    const struct branch_request request = waiver_of(round->waiver, &body);
    ask(reply, member_text(copy, "id"), member_text(copy, "node"), &request, copy_waived);
    json_decref(body);
    json_decref(copy);
    return true;
}

static void copy_answered(void *arg, const struct peer_answer *answer)
{
    struct branch_reply *reply = arg;
    branch_count_request(reply->round->action, answer->code);
    reply->pending = answer->http_status == 202;
    if (answer->code)
        error_set_caused(&reply->error, reply->error.code,
                         reply->error.causes | answer->error->causes, "%s; and its copy: %s",
                         error_message(&reply->error), error_message(answer->error));
    else
        error_clear(&reply->error);
    replied(reply);
}

/* Repeats a failed check at the branch's copy, if the branch is Prepared and has one. If it has no
 * parts, the error is dropped. After the decision, the branch's node or a stand-in picks the copy
 * (op/copies/stand_in.h). */
static void holder_read(void *arg, const struct store_result *result)
{
    struct branch_reply *reply = arg;
    const struct branch_round *round = reply->round;
    const struct chxa_record *record = result->record;
    bool is_prepared = record && record->state == CHXA_PREPARED && record->copies;
    json_t *copy = is_prepared && !round->freed ? chxa_copy_read(record) : NULL;
    if (is_prepared && record->total_parts == 0 && !chxa_record_removes(record))
        error_clear(&reply->error);
    if (copy && !round->coord->halted)
        ask(reply, member_text(copy, "id"), member_text(copy, "node"),
            &(struct branch_request){
                .action = round->action, .wait_ms = round->wait_ms, .quorum = round->quorum},
            copy_answered);
    else
        replied(reply);
    json_decref(copy);
}

/* True if the error is about that node, and not about the transaction or its tables. */
static bool is_local_trouble(int code)
{
    return chxa_error_retryable(code) || code == CHXA_E_PARTS_LOST || code == CHXA_E_IO_FAILED;
}

static void answered(void *arg, const struct peer_answer *answer)
{
    struct branch_reply *reply = arg;
    struct branch_round *round = reply->round;
    branch_count_request(round->action, answer->code);
    error_clear(&reply->error);
    if (answer->code)
        error_move(&reply->error, answer->error);
    reply->pending = answer->http_status == 202;
    reply->missing = false;
    take_body(reply, answer->body);
    if (answer->code && round->reads && !round->freed && !round->coord->halted) {
        reply->state = CHXA_UNKNOWN; /* an error has the state, but not the outcome */
        store_get(round->coord->store, reply->xid, record_read, reply);
    } else if (answer->code && round->tries_copies && is_local_trouble(answer->code) &&
               !reply->is_copy && !round->freed && !round->coord->halted) {
        store_get(round->coord->store, reply->xid, holder_read, reply);
    } else {
        replied(reply);
    }
}

static void send_all(struct branch_round *round, const struct branch_request *request,
                     const char *waiver)
{
    assert(round->n_running == 0);
    mem_replace(&round->waiver, waiver);
    round->action = request->action;
    round->reads = request->reads;
    round->tries_copies = request->tries_copies;
    round->wait_ms = request->wait_ms;
    round->quorum = request->quorum;
    round->sleeper = NULL;
    for (size_t i = 0; i < round->n_replies; i++) {
        struct branch_reply *reply = &round->replies[i];
        if (reply->settled)
            continue;
        reply->running = true;
        round->n_running++;
        ask(reply, reply->xid, reply->node, request, answered);
    }
}

void branch_round_send(struct branch_round *round, const struct branch_request *request)
{
    send_all(round, request, NULL);
}

void branch_round_waive(struct branch_round *round, const char *reason)
{
    json_t *body;
    const struct branch_request request = waiver_of(reason, &body);
    send_all(round, &request, reason);
    json_decref(body);
}

void branch_round_read(struct branch_round *round)
{
    assert(round->n_running == 0);
    mem_replace(&round->waiver, NULL);
    round->n_running = round->n_replies;
    for (size_t i = 0; i < round->n_replies; i++) {
        round->replies[i].running = true;
        store_get(round->coord->store, round->replies[i].xid, record_read, &round->replies[i]);
    }
}

bool branch_reply_pass_committed(struct branch_reply *reply)
{
    if (reply->state != CHXA_COMMITTING && reply->state != CHXA_COMMITTED)
        return false;
    error_clear(&reply->error);
    reply->pending = false;
    return true;
}

bool branch_round_has_failed(const struct branch_round *round)
{
    for (size_t i = 0; round && i < round->n_replies; i++)
        if (!round->replies[i].running && round->replies[i].error.code)
            return true;
    return false;
}

/* ---- the outcome ---- */

static enum chxa_heuristic outcome_of(const struct branch_reply *reply)
{
    return reply->missing                 ? CHXA_HEURISTIC_HAZARD
           : reply->state == CHXA_ABORTED ? CHXA_HEURISTIC_ROLLED_BACK
                                          : reply->heuristic;
}

static enum chxa_heuristic combine(enum chxa_heuristic a, enum chxa_heuristic b)
{
    if (a == CHXA_HEURISTIC_HAZARD || b == CHXA_HEURISTIC_HAZARD)
        return CHXA_HEURISTIC_HAZARD;
    return a == b ? a : CHXA_HEURISTIC_MIXED;
}

void branch_round_outcome(const struct branch_round *round, bool counts, struct chxa_record *record)
{
    struct buf reason = {0};
    for (size_t i = 0; round && i < round->n_replies; i++) {
        const struct branch_reply *reply = &round->replies[i];
        enum chxa_heuristic outcome = outcome_of(reply);
        record->heuristic = counts ? combine(record->heuristic, outcome) : outcome;
        counts = true;
        const char *before = reason.len ? "; " : "";
        if (outcome)
            buf_printf(&reason, "%s%s: %s%s ended %s", before, reply->name,
                       reply->is_copy ? "" : "its branch ", reply->xid,
                       chxa_heuristic_name(outcome));
        else if (reply->reason)
            buf_printf(&reason, "%s%s: %s", before, reply->name, reply->reason);
    }
    if (reason.len && record->reason)
        buf_printf(&reason, "; %s", record->reason);
    if (reason.len)
        mem_replace(&record->reason, buf_str(&reason));
    buf_clear(&reason);
}

/* ---- whom a round waits for ---- */

static bool is_slow(const struct branch_round *round)
{
    return clock_monotonic_ms() >= round->started_ms + SLOW_MS;
}

static bool is_awaited(const struct branch_reply *reply)
{
    return reply->round->n_running ? reply->running : !reply->settled;
}

bool branch_round_ends_step(struct branch_round *round, struct op *op)
{
    round->sleeper = round->n_running ? op : NULL;
    if (round->sleeper == NULL)
        return false;
    /* A blocked commit has a better reason in its record. */
    if (op->txn && !op->txn->record.blocked && is_slow(round)) {
        char *whom = branch_round_explain(round);
        txn_note_caused(op->txn, branch_round_causes(round), "waiting for %s", whom);
        free(whom);
    }
    if (op->txn)
        txn_pump(op->txn); /* a rollback may be queued */
    op_retry(op, NULL, SLOW_MS);
    return true;
}

/* Returns the reply's error or reason, or NULL. Strips the node's name, which reply->name has
 * already. */
static const char *why_of(const struct branch_reply *reply)
{
    const char *why = reply->error.code ? error_message(&reply->error) : reply->reason;
    char *prefix = mem_printf("node %s: ", reply->node);
    if (why && strncmp(why, prefix, strlen(prefix)) == 0)
        why += strlen(prefix);
    free(prefix);
    return why;
}

char *branch_round_explain(const struct branch_round *round)
{
    struct buf text = {0};
    size_t n = 0;
    for (size_t i = 0; i < round->n_replies; i++) {
        const struct branch_reply *reply = &round->replies[i];
        if (!is_awaited(reply) || n++ >= NAMED_MAX)
            continue;
        const char *why = why_of(reply);
        buf_printf(&text, "%s%s%s%s", n > 1 ? "; " : "", reply->name, why ? ": " : "",
                   why ? why : "");
    }
    if (n > NAMED_MAX)
        buf_printf(&text, "; and %zu more nodes", n - NAMED_MAX);
    return buf_take(&text);
}

enum causes branch_round_causes(const struct branch_round *round)
{
    enum causes causes = 0;
    for (size_t i = 0; i < round->n_replies; i++)
        if (is_awaited(&round->replies[i]))
            causes |= round->replies[i].error.causes | round->replies[i].causes;
    return chxa_causes_inherited(causes);
}

/* ---- metrics ---- */

void branch_count_request(const char *action, int code)
{
    metrics_count(METRIC_branch_requests_total, 1, action, code ? chxa_error_name(code) : "ok");
}

/* Sets the metric of how many slow rounds wait for each node. coord->shards->awaited remembers the
 * nodes, so that their series return to 0. */
static void count_awaited(struct coord *coord)
{
    const struct branch_round *round;
    const char *node;
    json_t *count;
    coord->shards->awaited = coord->shards->awaited ? coord->shards->awaited : json_object();
    json_object_foreach (coord->shards->awaited, node, count)
        json_integer_set(count, 0);
    TAILQ_FOREACH (round, &coord->shards->rounds, link)
        for (size_t i = 0; is_slow(round) && i < round->n_replies; i++) {
            const struct branch_reply *reply = &round->replies[i];
            bool waits = reply->running || reply->pending || reply->error.code || reply->blocked;
            json_int_t n =
                member_number(coord->shards->awaited, reply->node) + (waits && !reply->settled);
            json_object_set_new(coord->shards->awaited, reply->node, json_integer(n));
        }
    json_object_foreach (coord->shards->awaited, node, count)
        metrics_set(METRIC_roots_waiting, (double)json_integer_value(count), node);
}

void branch_collect_metrics(struct coord *coord)
{
    size_t n = 0;
    const struct txn *txn;
    TAILQ_FOREACH (txn, &coord->txns, link)
        n += txn->record.parent && txn_is_ours(txn) && txn_is_open(txn);
    metrics_set(METRIC_branches, (double)n, NULL);
    count_awaited(coord);
}
