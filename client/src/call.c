/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs a request to its final answer: chooses the node, follows redirects, retries with back-off
 * until the deadline, and interprets the answer.
 *
 * An attempt is one request with its redirects. After each, judge_end fills *error, and judge_next
 * decides whether to retry. A round tries the preferred node, then the others in write_mode order.
 * Moving to the next node normally needs no pause; retrying a node or starting a new round does.
 * A node that has answered with Retry-After is not asked again before that time.
 * Another node stands in for a dead owner after some seconds. So an attempt ends when its node is
 * silent (away.c), and the pauses stay short for a while. A transaction without writes moves to that
 * node, and its request follows.
 *
 * Invariant: once an attempt may have taken effect (`maybe`), a later failure that does not settle
 * the question leaves the outcome unknown.
 */
#include "client/src/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BACK_OFF_FIRST_MS 100u
#define BACK_OFF_MAX_MS   10000u
#define TAKEOVER_MS       30000u
#define TAKEOVER_PAUSE_MS 1000u
#define ATTEMPT_MIN_MS    250u /* the least time a node gets to answer a retry */
#define WAIT_MARGIN_MS    250u
#define TOLD_BYTES        400u
/* A proxy whose time-out has cut off an INSERT … SELECT so often would do so each time. */
#define CUT_OFF_MAX 2U

/* The progress of a call. */
struct round {
    struct cx_call *call;
    struct chxa_error *error;
    char preferred[CHXA_URL_BYTES_MAX + 1]; /* tried first in each round; "": none */
    unsigned order[CX_URLS_MAX];
    unsigned n_nodes, next; /* next: index into preferred + order */
    char at[CHXA_URL_BYTES_MAX + 1];
    unsigned pauses, n_moves, n_cut_off;
    enum causes causes; /* of the last error that a node has sent */
    uint64_t begun, retry_after_ms;
    uint64_t hurry_until; /* a takeover is expected before this time; 0: none was */
    bool may_move;        /* a begin may go to other nodes, whatever has happened at this one */
    bool maybe;           /* an earlier attempt may have been carried out */
    bool untrusted;       /* every node of this round failed in TLS */
    bool asked_owner;     /* 421 was followed once */
    bool uploaded;        /* the first upload has extended the deadline */
    /* each candidate's last error, by position in the round; "": not tried */
    char told[CX_URLS_MAX + 1][TOLD_BYTES];
    /* when Retry-After allows the next request, for each URL of the client, then for any other */
    uint64_t not_before[CX_URLS_MAX + 1];
};

/* What follows an attempt. */
enum next {
    STOP,
    SAME, /* the same node again, after a pause */
    OTHER /* another node may do better */
};

/* ---- interpreting an answer ---- */

static void note_txn(const json_t *json, struct chxa_error *error)
{
    const char *state = cx_json_text(json, "state"), *url = cx_json_text(json, "owner_url");
    error->state = cx_state_from_name(state);
    error->owner_url[0] = '\0';
    if (url && !cx_url_origin(url, error->owner_url))
        error->owner_url[0] = '\0';
}

static void judge_error(const json_t *detail, struct chxa_error *error)
{
    const char *name = cx_json_text(detail, "code"), *message = cx_json_text(detail, "message");
    const char *outcome = cx_json_text(detail, "outcome");
    int code = chxa_error_from_name(name);
    if (code == 0 || code <= CHXA_ERR_UNREACHABLE)
        cx_fail(error, CHXA_ERR_UNKNOWN_CODE, "%.100s: %.3900s", name, message ? message : "");
    else
        cx_fail(error, code, "%s", chxa_error_text(code));
    if (message && error->code == code) /* whole: cx_fail would drop the end of a long one */
        cx_error_message(error, message);
    error->retryable = json_is_true(json_object_get(detail, "retryable"));
    if (outcome)
        error->outcome = strcmp(outcome, "known") ? CHXA_OUTCOME_UNKNOWN : CHXA_OUTCOME_KNOWN;
}

static void judge_foreign(struct round *round, const struct cx_answer *answer)
{
    struct chxa_error *error = round->error;
    long status = answer->status;
    if (status == 401 || status == 403) {
        cx_fail(error, CHXA_ERR_CREDENTIALS, "%s answered HTTP %ld", round->at, status);
        return;
    }
    if (status == 413)
        cx_fail(error, CHXA_ERR_BAD_ANSWER,
                "%s answered HTTP 413: a proxy in front of chxad limits the size of a body. Raise "
                "that limit; in nginx it is client_max_body_size",
                round->at);
    else if (status == 504)
        cx_fail(error, CHXA_ERR_BAD_ANSWER,
                "%s answered HTTP 504: a proxy in front of chxad did not wait for the answer. "
                "Raise its time-out, such as nginx's proxy_read_timeout or HAProxy's timeout "
                "server",
                round->at);
    else
        cx_fail(error, CHXA_ERR_BAD_ANSWER, "%s answered HTTP %ld, but not as chxad does: %.200s",
                round->at, status, answer->text.data ? answer->text.data : "");
    /* A proxy's 5xx may be transient, and does not say what happened at the node. But 501, "not
     * implemented", is a refusal: ClickHouse's own port answers a PUT with it. So is the 500 with
     * which some versions of ClickHouse deny access, and any exception in answer to SQL. */
    const char *refusal = round->call->raw && status == 500 ? "Code: " : "Code: 497. ";
    bool is_denied = answer->text.data && strncmp(answer->text.data, refusal, strlen(refusal)) == 0;
    bool is_refusal = (status >= 400 && status < 500) || status == 501 || is_denied;
    error->retryable = (status >= 500 && !is_refusal) || status == 408 || status == 429;
    if (is_refusal)
        error->outcome = CHXA_OUTCOME_KNOWN;
}

/* Handles a 202 when the caller waits for completion. Omits a reason that the requester gave,
 * because that does not explain the delay. */
static void judge_pending(struct round *round, const json_t *json)
{
    const char *reason = cx_json_text(json, "reason"), *given = cx_json_text(json, "given_reason");
    bool is_known = reason && (given == NULL || strcmp(reason, given) != 0);
    cx_fail(round->error, CHXA_ERR_PENDING, "the operation is still running at %s%s%.3900s",
            round->at, is_known ? ": " : "", is_known ? reason : "");
}

/* Handles a complete answer other than a redirect. */
static void judge_answer(struct round *round, const struct cx_answer *answer)
{
    struct cx_call *call = round->call;
    struct chxa_error *error = round->error;
    json_error_t where = {0};
    json_t *json = NULL;
    int parsed = CHXA_ERR_BAD_ANSWER;
    if (answer->text.len && strlen(answer->text.data) == answer->text.len)
        parsed = cx_json_parse(answer->text.data, &json, &where);
    const json_t *detail = json_object_get(json, "error");
    bool fine = answer->status >= 200 && answer->status < 300;
    note_txn(json, error);
    if (parsed == CHXA_ERR_NO_MEMORY) {
        cx_no_memory(error);
        error->outcome = CHXA_OUTCOME_UNKNOWN;
        error->retryable = false;
    } else if (fine && (json_is_object(json) || call->raw)) {
        call->json = json_is_object(json) ? json_incref(json) : NULL;
        cx_done(error);
        if (answer->status == 202 && call->to_end)
            judge_pending(round, json);
    } else if (!fine && json_is_object(detail) && cx_json_text(detail, "code")) {
        judge_error(detail, error);
        round->causes = chxa_causes_of(detail);
        if (round->causes & CAUSE_ROWS_CHANGED && round->causes & CAUSE_STILL_OPEN) {
            error->retryable = false; /* only a rollback is left */
            error->outcome = CHXA_OUTCOME_KNOWN;
        }
    } else {
        judge_foreign(round, answer);
    }
    json_decref(json);
}

static void judge_end(struct round *round, const struct cx_answer *answer)
{
    struct chxa_error *error = round->error;
    error->state = CHXA_STATE_UNKNOWN;
    switch (answer->end) {
    case CX_ANSWERED:
        judge_answer(round, answer);
        break;
    case CX_UNREACHABLE:
    case CX_UNTRUSTED:
        cx_fail(error, CHXA_ERR_UNREACHABLE, "%s: %s", round->at, answer->why);
        error->retryable = answer->end != CX_UNTRUSTED;
        break;
    case CX_LOST:
        cx_fail(error, CHXA_ERR_LOST, "%s: %s", round->at, answer->why);
        if (round->call->body.there && !answer->body_ended)
            error->outcome = CHXA_OUTCOME_KNOWN; /* a truncated body has no effect */
        break;
    case CX_GARBAGE:
        cx_fail(error, CHXA_ERR_BAD_ANSWER, "%s: %s", round->at, answer->why);
        break;
    case CX_CANCELLED:
        cx_fail(error, CHXA_ERR_CANCELLED, "%s",
                round->call->body.read ? "the read function stopped the upload"
                                       : "the call was cancelled");
        error->retryable = false;
        if (answer->body_ended)
            error->outcome = CHXA_OUTCOME_UNKNOWN;
        break;
    case CX_NO_MEMORY:
        cx_no_memory(error);
        error->retryable = false;
        if (answer->request_sent)
            error->outcome = CHXA_OUTCOME_UNKNOWN;
        break;
    }
}

/* ---- one attempt ---- */

/* Never downgrades from https to http. If all configured nodes use https, never allows http. */
static bool may_go_to(const struct round *round, const char *origin)
{
    if (cx_url_is_https(origin))
        return true;
    return !round->call->client->only_https && !cx_url_is_https(round->at);
}

static bool body_again(struct round *round)
{
    struct cx_body *body = &round->call->body;
    if (body->read && body->touched)
        body->touched = body->rewind == NULL || body->rewind(body->context) != 0;
    return !body->touched;
}

static char *make_target(const struct round *round)
{
    const struct cx_call *call = round->call;
    const char *path = call->target ? call->target : call->path;
    struct cx_buf target = {0};
    cx_buf_puts(&target, path);
    if (call->waits) {
        uint64_t now = cx_now_ms(), left = call->deadline > now ? call->deadline - now : 0;
        uint64_t most = call->client->options.request_timeout_ms;
        uint64_t wait = left < most ? left : most;
        wait -= wait > 2 * WAIT_MARGIN_MS ? WAIT_MARGIN_MS : wait / 2;
        wait = wait < 30000 ? wait : 30000;
        cx_buf_printf(&target, "%cwait_ms=%llu", strchr(path, '?') ? '&' : '?',
                      (unsigned long long)wait);
    }
    if (target.failed)
        cx_buf_clear(&target);
    return target.data;
}

/* True if the client knows a node besides round->at. */
static bool knows_another(const struct round *round)
{
    return round->n_nodes > 1 || strcmp(round->call->client->urls[0], round->at) != 0;
}

/* Sends the request to round->at, unless that node is known to be silent. */
static void send_request(struct round *round, const char *target, struct cx_answer *ret_answer)
{
    struct cx_call *call = round->call;
    bool has_way_on = !call->only_here || call->once || call->begins || call->probe;
    call->is_watched = !call->is_aside && has_way_on && knows_another(round);
    if (call->is_watched && cx_away_is_still_silent(call, round->at)) {
        *ret_answer = (struct cx_answer){.end = CX_UNREACHABLE, .why = "no answer to a ping"};
        return;
    }
    cx_http_perform(call, round->at, target, ret_answer);
    if (call->is_watched && ret_answer->end == CX_UNREACHABLE && ret_answer->timed_out)
        cx_away_remember(call->client, round->at);
}

/* Follows redirects from round->at. True: no node has answered. */
static bool attempt(struct round *round)
{
    struct cx_call *call = round->call;
    struct cx_answer answer = {.end = CX_NO_MEMORY};
    unsigned redirects = 0;
    bool unanswered = false;
    cx_buf_clear(&call->text);
    round->error->attempts++;
    round->error->http_status = 0;
    round->retry_after_ms = 0;
    for (;;) {
        char *target = make_target(round);
        if (target)
            send_request(round, target, &answer);
        free(target);
        if (answer.end != CX_ANSWERED || answer.status != 307)
            break;
        if (redirects++ == call->client->options.redirects_max) {
            cx_fail(round->error, CHXA_ERR_REDIRECTS, "more than %u redirects; the last is to %s",
                    redirects - 1, answer.location);
            goto out;
        }
        if (answer.location[0] == '\0' || !may_go_to(round, answer.location) ||
            !body_again(round)) {
            cx_fail(round->error, CHXA_ERR_BAD_ANSWER,
                    "%s redirects to \"%s\", which is not followed", round->at, answer.location);
            round->error->outcome = CHXA_OUTCOME_KNOWN;
            goto out;
        }
        snprintf(round->at, sizeof round->at, "%s", answer.location);
        cx_buf_clear(&answer.text);
        answer = (struct cx_answer){.end = CX_NO_MEMORY};
    }
    judge_end(round, &answer);
    if (((call->body.read && call->body.touched) || call->is_long) && !round->uploaded) {
        uint64_t later = cx_client_deadline(call->client, 0);
        call->deadline = later > call->deadline ? later : call->deadline;
        round->uploaded = true;
    }
    round->untrusted = round->untrusted && answer.end == CX_UNTRUSTED;
    round->retry_after_ms = answer.retry_after_ms;
    unanswered = answer.end == CX_UNREACHABLE || answer.end == CX_UNTRUSTED ||
                 answer.end == CX_LOST ||
                 (round->error->code == CHXA_ERR_BAD_ANSWER && answer.status >= 502 &&
                  answer.status <= 504); /* only the node's proxy has answered */
out:
    round->error->http_status = answer.end == CX_ANSWERED ? (int)answer.status : 0;
    snprintf(call->answered_by, sizeof call->answered_by, "%s", round->at);
    call->text = answer.text;
    return unanswered;
}

/* ---- between attempts ---- */

/* How many nodes a round has. */
static unsigned candidates(const struct round *round)
{
    return (round->preferred[0] != '\0') + (round->call->only_here ? 0 : round->n_nodes);
}

/* The node answers, but its ClickHouse may not. */
static bool is_unable(int code)
{
    return code == CHXA_ERR_NOT_READY || code == CHXA_ERR_CLICKHOUSE_UNAVAILABLE;
}

/* A begin stays with a node where it may have happened, and with the node of its sink. If that node
 * is down, it may leave for another one of the same store. */
static void free_begin(struct round *round)
{
    struct cx_call *call = round->call;
    int code = round->error->code;
    bool is_down = code == CHXA_ERR_UNREACHABLE || (is_unable(code) && !round->maybe);
    if (is_down && !round->may_move && (round->maybe || call->only_here) &&
        cx_away_has_cluster(call, round->at)) {
        round->may_move = true;
        call->only_here = false;
    }
}

/* Starts a new round, at that node. */
static void prefer(struct round *round, const char *origin)
{
    snprintf(round->preferred, sizeof round->preferred, "%s", origin);
    round->next = 0;
    memset(round->told, 0, sizeof round->told); /* the candidates have changed */
}

/* True if the transaction has another owner now, which is the next node to try. */
static bool follows_move(struct round *round, bool unanswered)
{
    const struct cx_call *call = round->call;
    const struct chxa_error *error = round->error;
    bool is_left = unanswered || error->code == CHXA_ERR_OWNER_UNAVAILABLE ||
                   (error->code == CHXA_ERR_WRONG_STATE && error->state == CHXA_STATE_ABORTED);
    if (call->moves == NULL || round->n_nodes == 1 || round->n_moves == round->n_nodes ||
        !(error->code == CHXA_ERR_NOT_READY || (is_left && call->probe)))
        return false;
    /* An owner that only restarts, or looks for its store, is soon back with the writes. */
    bool gives_up = error->code == CHXA_ERR_NOT_READY && (round->causes & CAUSE_CLICKHOUSE_AWAY);
    /* A node that has answered may have relayed the request, so it is asked, too. */
    const char *owner = cx_away_move(call, unanswered ? round->at : "", gives_up);
    if (owner == NULL)
        return false;
    round->n_moves++;
    round->maybe = round->maybe || error->outcome == CHXA_OUTCOME_UNKNOWN;
    prefer(round, owner);
    return true;
}

static enum next judge_next(struct round *round, bool unanswered)
{
    struct cx_call *call = round->call;
    struct chxa_error *error = round->error;
    int code = error->code;
    bool hopeless = round->untrusted && round->next >= candidates(round);
    if (error->outcome == CHXA_OUTCOME_UNKNOWN && code != CHXA_ERR_PENDING &&
        code != CHXA_ERR_BLOCKED)
        round->maybe = true;
    if (code == CHXA_ERR_NOT_OWNER && !round->asked_owner && error->owner_url[0] &&
        may_go_to(round, error->owner_url)) {
        prefer(round, error->owner_url);
        round->asked_owner = true;
        return OTHER;
    }
    if (code == CHXA_ERR_TARGET_NOT_FOUND && error->attempts < candidates(round))
        return OTHER;
    if (call->is_long && error->http_status == 504 && ++round->n_cut_off == CUT_OFF_MAX)
        return STOP;
    bool may_pass = error->retryable || (code == CHXA_ERR_UNREACHABLE && !hopeless);
    if (code == CHXA_ERR_BLOCKED && !call->waits)
        may_pass = false; /* final, because the caller does not wait for completion */
    if (!may_pass)
        return STOP;
    if (round->hurry_until == 0 &&
        (((unanswered || is_unable(code)) && knows_another(round)) ||
         code == CHXA_ERR_OWNER_UNAVAILABLE || code == CHXA_ERR_MEMBER_UNAVAILABLE))
        round->hurry_until = cx_now_ms() + TAKEOVER_MS;
    if (call->begins)
        free_begin(round);
    if (round->maybe && call->begins && !round->may_move)
        return SAME;
    bool busy = is_unable(code) || code == CHXA_ERR_STORE_UNAVAILABLE || code == CHXA_ERR_BUSY;
    return unanswered || busy ? OTHER : SAME;
}

/* Saves the error of candidate `index` for the final message. Prefixes a node's own error with its
 * URL; the client's errors already contain it. */
static void note_told(struct round *round, unsigned index)
{
    const struct chxa_error *error = round->error;
    if (error->code > CHXA_ERR_UNREACHABLE)
        snprintf(round->told[index], TOLD_BYTES, "%.150s: %s: %.200s", round->at,
                 chxa_error_name(error->code), error->message);
    else
        snprintf(round->told[index], TOLD_BYTES, "%.380s", error->message);
}

/* If the error is transient, appends the errors of the other nodes that were tried. */
static void tell_of_others(struct round *round, unsigned last)
{
    struct chxa_error *error = round->error;
    if (error->code == 0 || !(error->retryable || error->code == CHXA_ERR_UNREACHABLE))
        return;
    struct cx_buf text = {0};
    cx_buf_puts(&text, error->message);
    const char *before = "; tried before: ";
    for (unsigned i = 0; i <= CX_URLS_MAX; i++) {
        if (i == last || round->told[i][0] == '\0')
            continue;
        cx_buf_puts(&text, before);
        cx_buf_puts(&text, round->told[i]);
        before = "; ";
    }
    if (!text.failed)
        cx_error_message(error, text.data);
    cx_buf_clear(&text);
}

/* False if the error says nothing about an earlier attempt: no node looked at the transaction. */
static bool settles(const struct chxa_error *error)
{
    switch (error->code) {
    case CHXA_ERR_UNAUTHENTICATED:
    case CHXA_ERR_ACCESS_DENIED:
    case CHXA_ERR_ROUTE_NOT_FOUND:
    case CHXA_ERR_METHOD_NOT_ALLOWED:
    case CHXA_ERR_NOT_OWNER:
    case CHXA_ERR_INVALID_RECORD:
    case CHXA_ERR_NO_MEMORY:
    case CHXA_ERR_CANCELLED:
        return false;
    default: /* the library's own codes begin at UNREACHABLE */
        return error->code > CHXA_ERR_UNREACHABLE && !error->retryable;
    }
}

static void judge_whole(struct round *round)
{
    struct chxa_error *error = round->error;
    if (error->code == 0 || !round->maybe || settles(error))
        return;
    if (error->code == CHXA_ERR_UNREACHABLE) {
        char why[sizeof error->message];
        snprintf(why, sizeof why, "%s", error->message);
        cx_fail(error, CHXA_ERR_LOST, "an answer was lost, and then: %.3900s", why);
    }
    error->outcome = CHXA_OUTCOME_UNKNOWN;
}

/* Returns the place of a node in not_before. */
static uint64_t *not_before(struct round *round, const char *origin)
{
    unsigned i = 0;
    while (i < round->n_nodes && strcmp(round->call->client->urls[i], origin) != 0)
        i++;
    return &round->not_before[i];
}

/* How long the node of the next attempt has asked us to stay away. */
static uint64_t held_off_ms(struct round *round)
{
    uint64_t now = cx_now_ms(), until = *not_before(round, round->at);
    return until > now ? until - now : 0;
}

/* Returns false if the deadline is too close, or the call is cancelled. */
static bool pause_before_next(struct round *round)
{
    uint64_t now = cx_now_ms(), deadline = round->call->deadline;
    uint64_t left = deadline > now ? deadline - now : 0, pause = BACK_OFF_FIRST_MS;
    for (unsigned i = 0; i < round->pauses && pause < BACK_OFF_MAX_MS; i++)
        pause *= 2;
    pause = pause < BACK_OFF_MAX_MS ? pause : BACK_OFF_MAX_MS;
    if (now < round->hurry_until && pause > TAKEOVER_PAUSE_MS)
        pause = TAKEOVER_PAUSE_MS;
    uint32_t chance;
    cx_random(&chance, sizeof chance);
    pause = pause / 2 + chance % (pause / 2 + 1);
    /* An early last attempt is better than none. */
    pause = pause < left / 2 ? pause : left / 2;
    pause = pause > round->retry_after_ms ? pause : round->retry_after_ms;
    uint64_t held_ms = held_off_ms(round);
    pause = pause > held_ms ? pause : held_ms;
    if (left < BACK_OFF_FIRST_MS || pause >= left)
        return false;
    /* An attempt cut off by the deadline would make a known outcome unknown. */
    if (left - pause < ATTEMPT_MIN_MS && !round->maybe)
        return false;
    round->pauses++;
    if (round->call->client->watch.retries)
        round->call->client->watch.retries(round->error, now - round->begun);
    return cx_sleep_until(now + pause, round->call->cancel);
}

/* Sets round->at. Returns true if a new round begins. */
static bool choose(struct round *round)
{
    struct cx_call *call = round->call;
    bool again = round->next >= candidates(round);
    if (again)
        round->next = 0;
    if (round->next == 0)
        round->untrusted = true;
    unsigned index = round->next++;
    if (round->preferred[0] && index-- == 0)
        snprintf(round->at, sizeof round->at, "%s", round->preferred);
    else
        snprintf(round->at, sizeof round->at, "%s", call->client->urls[round->order[index]]);
    return again;
}

/* A node may send a begin elsewhere, until all others have done so. */
static const char *fail_over_of(const struct round *round)
{
    unsigned n = round->n_nodes + (round->preferred[0] != '\0');
    if (!round->call->begins || round->n_nodes == 1)
        return NULL;
    return round->error->attempts + 1 < n ? "next" : "last";
}

/* Returns the index of the last candidate tried. */
static unsigned run(struct round *round)
{
    struct cx_call *call = round->call;
    choose(round);
    for (;;) {
        unsigned index = round->next - 1;
        uint64_t begun = cx_now_ms();
        call->fail_over = fail_over_of(round);
        bool unanswered = attempt(round);
        bool is_away = unanswered || round->error->code == CHXA_ERR_NOT_READY;
        if (call->once)
            return index;
        bool has_moved = follows_move(round, unanswered);
        if (is_away && !has_moved && call->probe &&
            cx_away_is_rolled_back(call, round->at, round->error))
            has_moved = follows_move(round, unanswered); /* the lock may have ended in between */
        note_told(round, index);
        if (round->retry_after_ms)
            *not_before(round, round->at) = cx_deadline(cx_now_ms(), round->retry_after_ms);
        enum next next = has_moved ? OTHER : judge_next(round, unanswered);
        /* The node has already made us wait, so there is no need to back off. */
        if (round->error->code == CHXA_ERR_PENDING && cx_now_ms() - begun >= 1000)
            round->pauses = 0;
        if (next == STOP || !body_again(round))
            return index;
        bool pause = next == SAME || choose(round) || (call->waits && round->retry_after_ms) ||
                     held_off_ms(round);
        if ((pause && !pause_before_next(round)) || cx_now_ms() >= call->deadline)
            return index;
        json_decref(call->json);
        call->json = NULL;
    }
}

void cx_client_watch(struct chxa_client *client, struct cx_watch watch)
{
    client->watch = watch;
}

int cx_call_run(struct cx_call *call, struct chxa_error *error)
{
    struct round round = {.call = call,
                          .error = error,
                          .begun = cx_now_ms(),
                          .n_nodes = (unsigned)call->client->options.n_urls};
    cx_client_order(call->client, call->begins, round.order);
    if (call->cancel == NULL)
        call->cancel = call->client->watch.cancel;
    if (call->deadline == 0)
        call->deadline = cx_client_deadline(call->client, 0);
    if (call->origin && call->origin[0]) {
        if (!cx_url_origin(call->origin, round.preferred))
            return cx_fail(error, CHXA_ERR_INVALID_REQUEST, "\"%.200s\" is not the URL of a node",
                           call->origin);
        if (!may_go_to(&round, round.preferred))
            return cx_fail(error, CHXA_ERR_INVALID_REQUEST, "%.200s: this client uses https only",
                           call->origin);
    }
    unsigned last = run(&round);
    judge_whole(&round);
    tell_of_others(&round, last);
    return error->code;
}

int cx_call_get_txn(struct chxa_client *client, const char *xid, uint64_t deadline_ms,
                    struct cx_call *ret_call, struct chxa_error *error)
{
    *ret_call = (struct cx_call){
        .client = client, .method = "GET", .deadline = cx_client_deadline(client, deadline_ms)};
    snprintf(ret_call->path, sizeof ret_call->path, "/v1/transactions/%s", xid);
    return cx_call_run(ret_call, error);
}

void cx_call_clear(struct cx_call *call)
{
    json_decref(call->json);
    call->json = NULL;
    cx_buf_clear(&call->text);
}
