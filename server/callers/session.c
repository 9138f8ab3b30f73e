/* SPDX-License-Identifier: Apache-2.0
 *
 * See session.h. There is an entry for each session, and one without an id for each user. That one
 * keeps the usual answer. An ask waits first at the user's entry, then at the session's. A look has
 * the login and the parameters of the entry's first ask.
 */
#include "callers/session.h"

#include "base/clock.h"
#include "base/mem.h"
#include "callers/session_answer.h"
#include "callers/session_kept.h"
#include "callers/session_trust.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"
#include "proto/text.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

/* Beyond that, the least recently used entry that is idle is dropped. */
#define ENTRIES_MAX 1024U
/* Up to that, it stays while a transaction may rely on its memory. */
#define MEMORIES_MAX 8192U
/* An empty session gets this many looks in a period. */
#define LOOKS_MAX 2U
#define PERIOD_MS 1000U
/* How long a write waits for a session that is locked, and how often it tries. */
#define LOCKED_MS       3000U
#define LOCKED_RETRY_MS 50U
/* The request that made a session has fixed its time-out. If we have not seen it, that may be one
 * second. */
#define TOUCH_MS         500U
#define HOLD_TICK_MS     100U
#define TOUCH_TIMEOUT_MS 5000U
/* ClickHouse's default_session_timeout. */
#define USUAL_TIMEOUT_S 60U
/* Touches within one time-out. The client's idle time after a long write counts from the last one,
 * so a session that has something to lose gets more. */
#define TOUCHES_EMPTY  3U
#define TOUCHES_FILLED 10U

struct ask {
    TAILQ_ENTRY(ask) link;
    const struct access_caller *caller;
    struct session_name name;
    struct session *session;
    struct session unread;             /* the result of session_confirm */
    struct session_entry *usual, *own; /* it counts among their users; own may be NULL */
    uint64_t until_ms;                 /* 0: it has not found the session locked yet */
    session_cb *done;
    void *arg;
};
TAILQ_HEAD(ask_list, ask);

enum entry_state { ENTRY_IDLE, ENTRY_LOOKS, ENTRY_CLOSES, ENTRY_TOUCHES, ENTRY_SLEEPS };

struct session_entry {
    TAILQ_ENTRY(session_entry) link;
    struct sessions *sessions;
    char *user, *id;
    enum entry_state state;
    size_t n_users; /* asks, holds, turns, a touch and the timer */
    struct ask_list asks;
    bool lifts;        /* the look lifts the session's limits */
    bool compares;     /* it has the guard's if_other, because if_set has failed */
    struct buf answer; /* of the last look; a session's is not kept */
    uint64_t read_ms;  /* when the usual answer came, or a session's period began */
    unsigned n_empty;  /* looks of that period that found nothing; 0: it may hold something */
    size_t n_proxied;  /* running */
    struct session_turn *turns;
    struct session_memory memory;
    struct session_kept kept; /* of a bound session */
    uint64_t kept_until_ms;
    struct session_trust trust;
    bool may_differ;     /* a proxied statement may have changed it since the last look */
    bool is_shared;      /* it has changed without one, so it is also used directly at ClickHouse */
    uint64_t seen_ms;    /* when ClickHouse last saw the session; 0: never */
    uint64_t timeout_s;  /* the longest session_timeout of its requests */
    uint64_t shortest_s; /* the shortest, or the usual one */
    bool missed_touch;   /* the last one did not reach ClickHouse */
};

struct session_hold {
    uv_timer_t timer;
    struct session_entry *entry;
    const struct access_caller *caller;
    struct session_name name;
    enum session_binding binding;
};

struct sessions {
    struct ch_client *client;
    const struct config *config;
    const struct ch_caps *caps;
    TAILQ_HEAD(entry_list, session_entry) entries; /* most recently used first */
    size_t n_entries;
};

struct sessions *sessions_new(struct ch_client *client, const struct config *config,
                              const struct ch_caps *caps)
{
    struct sessions *sessions = mem_alloc(sizeof *sessions);
    *sessions = (struct sessions){.client = client, .config = config, .caps = caps};
    TAILQ_INIT(&sessions->entries);
    return sessions;
}

/* ---- entries ---- */

static uint64_t unseen_ms(const struct session_entry *entry)
{
    return entry->seen_ms ? clock_monotonic_ms() - entry->seen_ms : UINT64_MAX;
}

static bool must_stay(const struct session_entry *entry)
{
    const struct sessions *sessions = entry->sessions;
    bool is_needed = entry->trust.state != TRUST_SETTLED ||
                     (entry->memory.state != MEMORY_EMPTY && sessions->n_entries < MEMORIES_MAX);
    return entry->n_users || (is_needed && unseen_ms(entry) < sessions->config->idle_timeout_ms);
}

/* Forgets what the session held, because it has ended as its client expects. */
static void entry_forget(struct session_entry *entry)
{
    entry->memory = (struct session_memory){0};
    entry->seen_ms = entry->timeout_s = 0;
    entry->shortest_s = USUAL_TIMEOUT_S;
    entry->is_shared = false;
    session_kept_clear(&entry->kept);
}

static void drop_oldest(struct sessions *sessions)
{
    struct session_entry *entry = TAILQ_LAST(&sessions->entries, entry_list);
    while (entry && must_stay(entry))
        entry = TAILQ_PREV(entry, entry_list, link);
    if (entry == NULL)
        return; /* http_connections_max bounds those that are in use */
    TAILQ_REMOVE(&sessions->entries, entry, link);
    sessions->n_entries--;
    buf_clear(&entry->answer);
    session_kept_clear(&entry->kept);
    free(entry->user);
    free(entry->id);
    free(entry);
}

/* Finds or makes the entry, and counts one more user. */
static struct session_entry *entry_use(struct sessions *sessions, const char *user, const char *id)
{
    struct session_entry *entry;
    TAILQ_FOREACH (entry, &sessions->entries, link)
        if ((id ? entry->id && strcmp(entry->id, id) == 0 : entry->id == NULL) &&
            strcmp(entry->user, user) == 0)
            break;
    if (entry) {
        TAILQ_REMOVE(&sessions->entries, entry, link);
    } else {
        if (sessions->n_entries >= ENTRIES_MAX)
            drop_oldest(sessions);
        entry = mem_alloc(sizeof *entry);
        entry->sessions = sessions;
        entry->user = mem_strdup(user);
        entry->id = mem_strdup(id);
        entry->shortest_s = USUAL_TIMEOUT_S;
        TAILQ_INIT(&entry->asks);
        sessions->n_entries++;
    }
    TAILQ_INSERT_HEAD(&sessions->entries, entry, link);
    entry->n_users++;
    assert(entry->n_users > 0); /* so drop_oldest spares it */
    return entry;
}

static bool is_recent(const struct session_entry *entry)
{
    uint64_t most_ms = entry->sessions->config->access_cache_ms;
    if (entry->id && most_ms > PERIOD_MS)
        most_ms = PERIOD_MS;
    return entry->read_ms && clock_monotonic_ms() - entry->read_ms < most_ms;
}

/* Returns when the user's answer without a session came, or 0 if it has expired. */
static uint64_t usual_ms(const struct session_entry *usual)
{
    return is_recent(usual) ? usual->read_ms : 0;
}

/* Returns how long we rely on a session being there after ClickHouse has seen it. */
static uint64_t touch_ms(const struct session_entry *entry)
{
    return entry->n_empty ? PERIOD_MS : TOUCH_MS;
}

/* ---- asks ---- */

/* True if only a look of its own can answer it. */
static bool is_special(const struct ask *ask)
{
    return ask->name.checks || ask->name.closes || ask->name.guard;
}

static bool has_binding(const struct ask *ask)
{
    return ask->own && ask->caller->hold && ask->caller->hold->binding != SESSION_FREE;
}

static bool only_confirms(const struct ask *ask)
{
    return ask->session == &ask->unread;
}

/* Keeps the ask's result for the next ones, and frees what has expired in other sessions. */
static void ask_keep(const struct ask *ask)
{
    uint64_t now_ms = clock_monotonic_ms();
    struct session_entry *entry;
    TAILQ_FOREACH (entry, &ask->own->sessions->entries, link)
        if (entry->kept.usual_ms && now_ms >= entry->kept_until_ms)
            session_kept_clear(&entry->kept);
    session_kept_put(&ask->own->kept, ask->session, usual_ms(ask->usual));
    ask->own->kept_until_ms = now_ms + touch_ms(ask->own);
}

/* Returns true if a kept result has answered the ask. */
static bool ask_recall(const struct ask *ask)
{
    struct session_entry *entry = ask->own;
    if (!has_binding(ask) || is_special(ask) || ask->name.insert == NULL)
        return false;
    bool may_rely = ask->caller->hold->binding == SESSION_BATCHED ||
                    session_trust_repeats(&entry->trust, ask->name.insert);
    if (!may_rely || clock_monotonic_ms() >= entry->kept_until_ms ||
        !session_kept_get(&entry->kept, usual_ms(ask->usual), ask->session))
        return false;
    session_trust_rely(&entry->trust);
    return true;
}

static bool needs_look(const struct ask *ask)
{
    return ask->own && (is_special(ask) || has_binding(ask) || ask->own->n_empty < LOOKS_MAX ||
                        !is_recent(ask->own));
}

static void ask_free(struct ask *ask)
{
    ask->usual->n_users--;
    if (ask->own)
        ask->own->n_users--;
    session_clear(&ask->unread);
    free(ask);
}

/* Ends each ask of the list. failure: NULL for success. */
static void asks_end(struct ask_list *asks, const struct error *failure)
{
    struct ask *next;
    for (struct ask *ask = TAILQ_FIRST(asks); ask; ask = next) {
        struct error error = {0};
        next = TAILQ_NEXT(ask, link);
        if (failure && !(only_confirms(ask) && ask->own->trust.state != TRUST_OWED))
            error_set(&error, failure->code, "%s", error_message(failure));
        ask->done(ask->arg, error.code, &error);
        error_clear(&error);
        ask_free(ask);
    }
}

static void ask_move(struct ask *ask, struct ask_list *from, struct ask_list *to)
{
    TAILQ_REMOVE(from, ask, link);
    TAILQ_INSERT_TAIL(to, ask, link);
}

/* ---- looks ---- */

static void answered(void *arg, const struct ch_answer *answer);

/* Undoes the settings that reshape a look's answer. `format` also names the format of an INSERT's rows,
 * so the look must see it; output_format wins over it. */
static void add_answer_params(const struct ch_caps *caps, struct ch_params *params)
{
    for (size_t i = 0; i < caps->answer_params.n; i++) {
        const struct ch_param *param = &caps->answer_params.items[i];
        if (strcmp(param->name, "output_format") == 0)
            ch_params_add(params, param->name, "TabSeparatedRaw");
        else if (strcmp(param->name, "format") != 0)
            ch_params_add_item(params, *param);
    }
}

/* Completes the statement, and runs it in the entry's session. */
static void entry_query(struct session_entry *entry, const struct access_caller *caller,
                        const struct session_name *name, struct ch_statement statement,
                        ch_answer_cb *done)
{
    struct ch_param account[ACCESS_ACCOUNT_HEADERS];
    struct ch_params params = {0};
    if (name->guard)
        ch_params_append(&params, &name->guard->params);
    /* A touch must not make a lost session anew: a write may be about to run in it. */
    bool is_expected = entry->state == ENTRY_TOUCHES ? entry->memory.state != MEMORY_EMPTY
                                                     : session_memory_expects(&entry->memory);
    ch_params_add(&params, "session_id", entry->id);
    if (entry->id && name->timeout)
        ch_params_add(&params, "session_timeout", name->timeout);
    if (entry->id && (name->checks || is_expected))
        ch_params_add(&params, "session_check", "1");
    if (entry->state == ENTRY_CLOSES)
        ch_params_add(&params, "close_session", "1");
    if (entry->lifts)
        add_answer_params(entry->sessions->caps, &params);
    statement.params = params.items;
    statement.n_params = params.n;
    statement.account = account;
    statement.n_account = access_account(caller, account);
    ch_query(entry->sessions->client, &statement, done, entry);
    ch_params_clear(&params);
}

static void look_send(struct session_entry *entry)
{
    const struct sessions *sessions = entry->sessions;
    const struct ask *ask = TAILQ_FIRST(&entry->asks);
    const struct session_guard *guard = ask->name.guard;
    const char *checks = guard ? buf_str(entry->compares ? &guard->if_other : &guard->if_set) : "";
    char *sql = session_answer_sql(checks, sessions->caps->lacks_get_setting, entry->lifts);
    bool lifts_filter = entry->lifts && sessions->caps->has_filter;
    char *lifted = mem_printf("%s%s", sql, lifts_filter ? " SETTINGS filter = ''" : "");
    const struct ch_statement statement = {.sql =
                                               entry->state == ENTRY_CLOSES ? "SELECT 1" : lifted};
    entry_query(entry, ask->caller, &ask->name, statement, answered);
    free(lifted);
    free(sql);
}

static void entry_locked(struct session_entry *entry);

static void woke(uv_timer_t *timer);

static void entry_sleep(struct session_entry *entry, uint64_t ms)
{
    uv_timer_t *timer = mem_alloc(sizeof *timer);
    uv_timer_init(ch_client_loop(entry->sessions->client), timer);
    timer->data = entry;
    uv_timer_start(timer, woke, ms, 0);
    entry->state = ENTRY_SLEEPS;
    entry->n_users++;
}

/* Starts what waits, if it can. Calls no ask's callback. */
static void entry_pump(struct session_entry *entry)
{
    while (entry->turns && (entry->state == ENTRY_IDLE || entry->state == ENTRY_SLEEPS)) {
        struct session_turn *turn = entry->turns;
        entry->turns = turn->next;
        entry->n_proxied++;
        turn->go(turn->arg);
    }
    if (entry->state != ENTRY_IDLE || TAILQ_EMPTY(&entry->asks))
        return;
    if (entry->n_proxied) {
        entry_sleep(entry, 0);
        return;
    }
    entry->state = ENTRY_LOOKS;
    entry->lifts = entry->compares = false;
    session_kept_clear(&entry->kept);
    look_send(entry);
}

static void timer_free(uv_handle_t *timer)
{
    free(timer);
}

static void woke(uv_timer_t *timer)
{
    struct session_entry *entry = timer->data;
    uv_close((uv_handle_t *)timer, timer_free);
    entry->state = ENTRY_IDLE;
    if (entry->n_proxied)
        entry_locked(entry);
    else
        entry_pump(entry);
    entry->n_users--;
}

/* Handles the waiting asks while another statement locks the session: each retries until LOCKED_MS
 * has passed. If the session was empty, ordinary asks are answered now, because it stays empty
 * until that statement has ended. */
static void entry_locked(struct session_entry *entry)
{
    struct ask_list empty = TAILQ_HEAD_INITIALIZER(empty), late = TAILQ_HEAD_INITIALIZER(late);
    uint64_t now_ms = clock_monotonic_ms();
    struct ask *next;
    for (struct ask *ask = TAILQ_FIRST(&entry->asks); ask; ask = next) {
        next = TAILQ_NEXT(ask, link);
        if (ask->until_ms == 0)
            ask->until_ms = now_ms + LOCKED_MS;
        if (entry->n_empty && !is_special(ask) && !has_binding(ask)) {
            session_answer_empty(&ask->usual->answer, ask->session);
            ask_move(ask, &entry->asks, &empty);
        } else if (now_ms >= ask->until_ms) {
            ask_move(ask, &entry->asks, &late);
        }
    }
    struct error error = {0};
    error_set(&error, CHXA_E_BUSY,
              "session %.200s is locked by another statement, so chxad cannot read what it holds: "
              "try again when that has ended, or write without session_id",
              entry->id);
    entry->state = ENTRY_IDLE;
    if (!TAILQ_EMPTY(&entry->asks))
        entry_sleep(entry, LOCKED_RETRY_MS);
    entry_pump(entry);
    asks_end(&empty, NULL);
    asks_end(&late, &error);
    error_clear(&error);
}

/* Ends these asks, and goes on with the others. */
static void look_end(struct session_entry *entry, struct ask_list *asks, const struct error *error)
{
    if (entry->id)
        buf_clear(&entry->answer);
    entry->state = ENTRY_IDLE;
    entry_pump(entry);
    asks_end(asks, error);
}

/* Goes on with the asks that waited for the user's answer without a session. */
static void usual_read(struct session_entry *entry)
{
    struct ask_list ended = TAILQ_HEAD_INITIALIZER(ended);
    struct ask *ask;
    entry->read_ms = clock_monotonic_ms();
    while ((ask = TAILQ_FIRST(&entry->asks))) {
        if (needs_look(ask)) {
            ask_move(ask, &entry->asks, &ask->own->asks);
            entry_pump(ask->own);
        } else {
            session_answer_empty(&entry->answer, ask->session);
            ask_move(ask, &entry->asks, &ended);
        }
    }
    look_end(entry, &ended, NULL);
}

/* Compares a look with the earlier ones, and sets the error if a write must be refused. */
static void remember(struct session_entry *entry, const struct ask *ask, struct error *error)
{
    const char *digest = ask->session->digest;
    struct session_memory memory = entry->memory;
    entry->is_shared |= !entry->may_differ && *digest && strcmp(digest, memory.digest) != 0;
    entry->may_differ = false;
    bool is_lost = !session_memory_looked(&memory, digest);
    if (!is_lost || !only_confirms(ask)) /* whose client is not told of the loss */
        entry->memory = memory;
    session_trust_looked(&entry->trust, &entry->answer, is_lost);
    entry->is_shared |= entry->trust.state == TRUST_BROKEN;
    if (is_lost)
        error_set(error, CHXA_E_SETTING_REFUSED,
                  "ClickHouse has lost what USE and SET have put into the session, so this INSERT "
                  "could mean something else. Send them again, or use a new session_id. If the "
                  "session was idle, raise session_timeout");
    else if (has_binding(ask) && entry->trust.state == TRUST_BROKEN)
        error_set(error, CHXA_E_SETTING_REFUSED, SESSION_CHANGED_DIRECTLY);
}

static void session_looked(struct session_entry *entry)
{
    struct ask_list ended = TAILQ_HEAD_INITIALIZER(ended);
    struct ask *first = TAILQ_FIRST(&entry->asks), *next;
    for (struct ask *ask = first; ask; ask = next) {
        next = TAILQ_NEXT(ask, link);
        if (ask == first || !is_special(ask)) {
            session_answer_compare(&entry->answer, &ask->usual->answer, ask->session);
            ask_move(ask, &entry->asks, &ended);
        }
    }
    if (!is_recent(entry)) {
        entry->read_ms = clock_monotonic_ms();
        entry->n_empty = 0;
    }
    struct error refusal = {0};
    remember(entry, first, &refusal);
    entry->n_empty = entry->memory.state == MEMORY_EMPTY ? entry->n_empty + 1 : 0;
    entry->seen_ms = clock_monotonic_ms();
    if (entry->state == ENTRY_CLOSES)
        entry_forget(entry);
    else if (refusal.code == 0 && has_binding(first) && !entry->is_shared)
        ask_keep(first);
    look_end(entry, &ended, refusal.code ? &refusal : NULL);
    error_clear(&refusal);
}

/* Sets the error, or returns false if a look that lifts the limits may help. */
static bool read_failure(const struct session_entry *entry, const struct ch_answer *answer,
                         struct error *error)
{
    const char *text = answer->code ? error_message(answer->error) : "The answer is empty";
    int ch_code = answer->ch_code;
    if (ch_refuses_login(ch_code))
        error_set(error, CHXA_E_UNAUTHENTICATED, "ClickHouse does not let user %s in: %s",
                  entry->user, text);
    else if (answer->code && (answer->code != CHXA_E_CLICKHOUSE_REJECTED ||
                              ch_refusal_passes(ch_code) || ch_is_overloaded(ch_code, text)))
        error_set(error, CHXA_E_CLICKHOUSE_UNAVAILABLE, "cannot read the session of user %s: %s",
                  entry->user, text);
    else if (ch_code == CH_SESSION_NOT_FOUND || ch_code == CH_INVALID_SESSION_TIMEOUT ||
             ch_code == CH_BAD_ARGUMENTS || entry->state == ENTRY_CLOSES)
        error_set(error, CHXA_E_CLICKHOUSE_REJECTED, "%s", text);
    else if (ch_code == CH_FUNCTION_THROW_IF_VALUE_IS_NON_ZERO) /* see session_guard.h */
        error_set(error, CHXA_E_SETTING_REFUSED,
                  "a query parameter has one value in the URL, and another from SET param_NAME in "
                  "the session: rename it, or write in another session");
    else if (ch_code == CH_INVALID_TRANSACTION)
        error_set(error, CHXA_E_SETTING_REFUSED,
                  "the session has a transaction of ClickHouse's own, which a write cannot join: "
                  "end it with ROLLBACK, or write in another session");
    else if (entry->lifts)
        error_set(error, CHXA_E_SETTING_REFUSED,
                  "cannot read the %s of user %s: change it so that this user can select all of "
                  "system.settings. %s",
                  entry->id ? "session" : "profile", entry->user, text);
    return error->code != 0;
}

/* Fails the first ask, or all of them if ClickHouse is unavailable. The others get another look,
 * because the first ask's login or parameters may be at fault. */
static void look_failed(struct session_entry *entry, const struct error *error)
{
    struct ask_list ended = TAILQ_HEAD_INITIALIZER(ended);
    do
        ask_move(TAILQ_FIRST(&entry->asks), &entry->asks, &ended);
    while (error->code == CHXA_E_CLICKHOUSE_UNAVAILABLE && !TAILQ_EMPTY(&entry->asks));
    /* With access = none, nobody needs a login. A caller without one has no session. */
    bool has_none = error->code == CHXA_E_UNAUTHENTICATED && !TAILQ_FIRST(&ended)->caller->user;
    look_end(entry, &ended, has_none ? NULL : error);
}

static void answered(void *arg, const struct ch_answer *answer)
{
    struct session_entry *entry = arg;
    struct error error = {0};
    struct buf body = {0};
    bool closed = entry->state == ENTRY_CLOSES && answer->code == 0;
    if (answer->code == 0)
        buf_append(&body, answer->body, answer->body_bytes);
    if (closed) {
        session_looked(entry);
    } else if (session_answer_is_whole(&body)) {
        buf_clear(&entry->answer);
        entry->answer = body;
        body = (struct buf){0};
        if (entry->id == NULL) {
            usual_read(entry);
        } else if (TAILQ_FIRST(&entry->asks)->name.closes) {
            entry->state = ENTRY_CLOSES;
            look_send(entry);
        } else {
            session_looked(entry);
        }
    } else if (answer->ch_code == CH_SESSION_IS_LOCKED) {
        entry_locked(entry);
    } else if (answer->ch_code == CH_SESSION_NOT_FOUND && session_memory_expects(&entry->memory)) {
        session_memory_gone(&entry->memory);
        look_send(entry);
    } else if (answer->ch_code == CH_FUNCTION_THROW_IF_VALUE_IS_NON_ZERO && !entry->compares) {
        entry->compares = true;
        look_send(entry);
    } else if (read_failure(entry, answer, &error)) {
        look_failed(entry, &error);
    } else {
        entry->lifts = true;
        look_send(entry);
    }
    buf_clear(&body);
    error_clear(&error);
}

bool session_read(struct sessions *sessions, const struct access_caller *caller,
                  const struct session_name *name, struct session *ret_session, session_cb *done,
                  void *arg)
{
    if (caller->login == NULL)
        return true;
    struct ask *ask = mem_alloc(sizeof *ask);
    *ask = (struct ask){
        .caller = caller, .name = *name, .session = ret_session, .done = done, .arg = arg};
    if (ret_session == NULL) /* from session_confirm */
        ask->session = &ask->unread;
    ask->usual = entry_use(sessions, caller->login, NULL);
    ask->own = name->id ? entry_use(sessions, caller->login, name->id) : NULL;
    if (ask_recall(ask)) {
        ask_free(ask);
        return true;
    }
    struct session_entry *entry = !is_recent(ask->usual) ? ask->usual
                                  : needs_look(ask)      ? ask->own
                                                         : NULL;
    if (entry == NULL) {
        session_answer_empty(&ask->usual->answer, ret_session);
        ask_free(ask);
        return true;
    }
    TAILQ_INSERT_TAIL(&entry->asks, ask, link);
    entry_pump(entry);
    return false;
}

uint64_t session_usual_ms(struct sessions *sessions, const struct access_caller *caller)
{
    struct session_entry *usual = entry_use(sessions, caller->login, NULL);
    usual->n_users--;
    return usual_ms(usual);
}

void session_compare(struct sessions *sessions, const struct access_caller *caller,
                     const struct buf *answer, struct session *session)
{
    struct session_entry *usual = entry_use(sessions, caller->login, NULL);
    session_clear(session);
    session_answer_compare(answer, &usual->answer, session);
    usual->n_users--;
}

/* ---- holds ---- */

/* Records the result of a touch, and starts what waits. Even a query that fails has kept the
 * session alive. If not, the next look finds out. */
static void touched(void *arg, const struct ch_answer *answer)
{
    struct session_entry *entry = arg;
    if (answer->code)
        session_kept_clear(&entry->kept);
    if (answer->ch_code == CH_SESSION_NOT_FOUND)
        session_memory_gone(&entry->memory);
    entry->missed_touch = answer->code && answer->ch_code == 0;
    entry->seen_ms = clock_monotonic_ms();
    entry->state = ENTRY_IDLE;
    entry_pump(entry);
    entry->n_users--;
}

/* Sends a query that keeps the session alive, unless something else runs in the session. */
static void touch(const struct session_hold *hold)
{
    const struct ch_statement statement = {.sql = "SELECT 1", .timeout_ms = TOUCH_TIMEOUT_MS};
    struct session_entry *entry = hold->entry;
    if (entry->state != ENTRY_IDLE || entry->n_proxied)
        return;
    entry->state = ENTRY_TOUCHES;
    entry->n_users++;
    entry_query(entry, hold->caller, &hold->name, statement, touched);
}

static bool needs_touch(const struct session_entry *entry)
{
    return unseen_ms(entry) >= touch_ms(entry);
}

/* Returns how long a held session may go without a touch, by its time-out. */
static uint64_t pause_ms(const struct session_entry *entry)
{
    if (entry->is_shared || entry->missed_touch)
        return 0;
    return entry->shortest_s * 1000 /
           (entry->memory.state == MEMORY_EMPTY ? TOUCHES_EMPTY : TOUCHES_FILLED);
}

static void hold_tick(uv_timer_t *timer)
{
    const struct session_hold *hold = timer->data;
    if (needs_touch(hold->entry) && unseen_ms(hold->entry) >= pause_ms(hold->entry))
        touch(hold);
}

void session_hold(struct sessions *sessions, struct access_caller *caller,
                  const struct session_name *name, enum session_binding binding)
{
    if (caller == NULL || caller->login == NULL || caller->hold || name->id == NULL)
        return;
    struct session_entry *entry = entry_use(sessions, caller->login, name->id);
    uint64_t idle_s = unseen_ms(entry) / 1000, timeout_s = 0;
    /* Tools leave a session idle and use its id again. ClickHouse gives them a new one, too. */
    if (binding == SESSION_FREE && entry->n_users == 1 && idle_s >= USUAL_TIMEOUT_S &&
        idle_s >= entry->timeout_s)
        entry_forget(entry);
    if (name->timeout && chxa_number(name->timeout, entry->timeout_s, UINT32_MAX, &timeout_s))
        entry->timeout_s = timeout_s;
    if (name->timeout && chxa_number(name->timeout, 0, entry->shortest_s, &timeout_s))
        entry->shortest_s = timeout_s;
    struct session_hold *hold = caller->hold = mem_alloc(sizeof *hold);
    *hold =
        (struct session_hold){.entry = entry, .caller = caller, .name = *name, .binding = binding};
    uv_timer_init(ch_client_loop(sessions->client), &hold->timer);
    hold->timer.data = hold;
    if (!name->closes)
        uv_timer_start(&hold->timer, hold_tick, HOLD_TICK_MS, HOLD_TICK_MS);
}

static void hold_free(uv_handle_t *timer)
{
    free(timer->data);
}

void session_release(struct access_caller *caller)
{
    if (caller == NULL || caller->hold == NULL)
        return;
    caller->hold->entry->n_users--;
    uv_close((uv_handle_t *)&caller->hold->timer, hold_free);
    caller->hold = NULL;
}

/* ---- transactions in SQL ---- */

void session_begin(const struct access_caller *caller)
{
    if (caller && caller->hold)
        session_trust_begin(&caller->hold->entry->trust);
}

bool session_confirm(const struct access_caller *caller, session_cb *done, void *arg)
{
    const struct session_hold *hold = caller ? caller->hold : NULL;
    if (hold == NULL || hold->binding == SESSION_FREE || hold->entry->trust.state != TRUST_OWED)
        return true;
    const struct session_name name = {.id = hold->name.id, .timeout = hold->name.timeout};
    return session_read(hold->entry->sessions, caller, &name, NULL, done, arg);
}

bool session_has_changed(const struct access_caller *caller)
{
    return caller && caller->hold && caller->hold->entry->trust.state == TRUST_BROKEN;
}

/* ---- turns ---- */

bool session_turn_take(const struct access_caller *caller, struct session_turn *turn)
{
    if (caller == NULL || caller->hold == NULL)
        return true;
    struct session_entry *entry = turn->entry = caller->hold->entry;
    turn->closes = caller->hold->name.closes;
    entry->n_users++;
    /* The statement would make a lost session anew, and hide the loss. */
    if ((turn->is_unsent || session_turn_expects(turn)) &&
        (needs_touch(entry) || turn->effect != SESSION_KEEPS))
        touch(caller->hold);
    if (entry->state == ENTRY_IDLE || entry->state == ENTRY_SLEEPS) {
        entry->n_proxied++;
        return true;
    }
    struct session_turn **last = &entry->turns;
    while (*last)
        last = &(*last)->next;
    *last = turn;
    return false;
}

bool session_turn_expects(const struct session_turn *turn)
{
    return turn->entry && turn->entry->memory.state != MEMORY_EMPTY;
}

void session_turn_affects(struct session_turn *turn, enum session_effect effect)
{
    turn->effect = effect;
    if (turn->entry == NULL || effect == SESSION_KEEPS)
        return;
    turn->entry->n_empty = 0;
    turn->entry->may_differ = true;
    session_kept_clear(&turn->entry->kept);
}

void session_turn_answered(const struct session_turn *turn, bool has_succeeded)
{
    if (turn->entry && turn->closes)
        entry_forget(turn->entry);
    else if (turn->entry && has_succeeded)
        session_memory_passed(&turn->entry->memory, turn->effect);
}

void session_turn_leave(struct session_turn *turn)
{
    if (turn->entry == NULL)
        return;
    if (!turn->is_unsent && !turn->closes)
        turn->entry->seen_ms = clock_monotonic_ms();
    turn->entry->n_proxied--;
    turn->entry->n_users--;
    turn->entry = NULL;
}
