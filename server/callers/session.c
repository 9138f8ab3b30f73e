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
#include "ch/ch_ask.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

/* Beyond that, the least recently used entry that is idle is dropped. */
#define ENTRIES_MAX 1024U
/* An empty session gets this many looks in a period. */
#define LOOKS_MAX 2U
#define PERIOD_MS 1000U
/* How long a write waits for a session that is locked, and how often it tries. */
#define LOCKED_MS       3000U
#define LOCKED_RETRY_MS 50U

enum {
    CH_BAD_ARGUMENTS = 36,
    CH_SESSION_NOT_FOUND = 372,
    CH_SESSION_IS_LOCKED = 373,
    CH_INVALID_SESSION_TIMEOUT = 374,
    CH_INVALID_TRANSACTION = 649,
};

struct ask {
    TAILQ_ENTRY(ask) link;
    const struct access_caller *caller;
    struct session_name name;
    struct session *session;
    struct session_entry *usual, *own; /* it counts among their users; own may be NULL */
    uint64_t until_ms;                 /* 0: it has not found the session locked yet */
    session_cb *done;
    void *arg;
};
TAILQ_HEAD(ask_list, ask);

enum entry_state { ENTRY_IDLE, ENTRY_LOOKS, ENTRY_CLOSES, ENTRY_SLEEPS };

struct session_entry {
    TAILQ_ENTRY(session_entry) link;
    struct sessions *sessions;
    char *user, *id;
    enum entry_state state;
    size_t n_users; /* asks, turns and the timer */
    struct ask_list asks;
    bool lifts;        /* the look lifts the session's limits */
    struct buf answer; /* of the last look; a session's is not kept */
    uint64_t read_ms;  /* when the usual answer came, or a session's period began */
    unsigned n_empty;  /* looks of that period that found nothing; 0: it may hold something */
    size_t n_proxied;  /* running */
    struct session_turn *turns;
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

static void drop_oldest(struct sessions *sessions)
{
    struct session_entry *entry = TAILQ_LAST(&sessions->entries, entry_list);
    while (entry && entry->n_users)
        entry = TAILQ_PREV(entry, entry_list, link);
    if (entry == NULL)
        return; /* http_connections_max bounds those that are in use */
    TAILQ_REMOVE(&sessions->entries, entry, link);
    sessions->n_entries--;
    buf_clear(&entry->answer);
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
        TAILQ_INIT(&entry->asks);
        sessions->n_entries++;
    }
    TAILQ_INSERT_HEAD(&sessions->entries, entry, link);
    entry->n_users++;
    return entry;
}

static bool is_recent(const struct session_entry *entry)
{
    uint64_t most_ms = entry->sessions->config->access_cache_ms;
    if (entry->id && most_ms > PERIOD_MS)
        most_ms = PERIOD_MS;
    return entry->read_ms && clock_monotonic_ms() - entry->read_ms < most_ms;
}

/* ---- asks ---- */

/* True if only a look of its own can answer it. */
static bool is_special(const struct ask *ask)
{
    return ask->name.checks || ask->name.closes;
}

static bool needs_look(const struct ask *ask)
{
    return ask->own && (is_special(ask) || ask->own->n_empty < LOOKS_MAX || !is_recent(ask->own));
}

static void ask_free(struct ask *ask)
{
    ask->usual->n_users--;
    if (ask->own)
        ask->own->n_users--;
    free(ask);
}

/* Ends each ask of the list. failure: NULL for success. */
static void asks_end(struct ask_list *asks, const struct error *failure)
{
    struct ask *next;
    for (struct ask *ask = TAILQ_FIRST(asks); ask; ask = next) {
        struct error error = {0};
        next = TAILQ_NEXT(ask, link);
        if (failure)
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

static void look_send(struct session_entry *entry)
{
    const struct sessions *sessions = entry->sessions;
    const struct ask *ask = TAILQ_FIRST(&entry->asks);
    bool closes = entry->state == ENTRY_CLOSES;
    struct ch_param account[ACCESS_ACCOUNT_HEADERS], params[4];
    size_t n = 0;
    if (entry->id)
        params[n++] = (struct ch_param){"session_id", entry->id};
    if (entry->id && ask->name.timeout)
        params[n++] = (struct ch_param){"session_timeout", ask->name.timeout};
    if (entry->id && ask->name.checks)
        params[n++] = (struct ch_param){"session_check", "1"};
    if (closes)
        params[n++] = (struct ch_param){"close_session", "1"};
    char *sql = session_answer_sql(!sessions->caps->has_parallel_quorum, entry->lifts);
    const struct ch_statement statement = {
        .sql = closes ? "SELECT 1" : sql,
        .params = params,
        .n_params = n,
        .account = account,
        .n_account = access_account(ask->caller, account),
        .timeout_ms = sessions->config->clickhouse_timeout_ms,
    };
    ch_query(sessions->client, &statement, answered, entry);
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
    entry->lifts = false;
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

/* Another statement runs in the session. One that was empty stays so until that has ended. */
static void entry_locked(struct session_entry *entry)
{
    struct ask_list empty = TAILQ_HEAD_INITIALIZER(empty), late = TAILQ_HEAD_INITIALIZER(late);
    uint64_t now_ms = clock_monotonic_ms();
    struct ask *next;
    for (struct ask *ask = TAILQ_FIRST(&entry->asks); ask; ask = next) {
        next = TAILQ_NEXT(ask, link);
        if (ask->until_ms == 0)
            ask->until_ms = now_ms + LOCKED_MS;
        if (entry->n_empty && !is_special(ask)) {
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
    entry->n_empty = *first->session->digest ? 0 : entry->n_empty + 1;
    look_end(entry, &ended, NULL);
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

/* The first ask's login or parameters may be at fault, so the others get another look. */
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
    ask->usual = entry_use(sessions, caller->login, NULL);
    ask->own = name->id ? entry_use(sessions, caller->login, name->id) : NULL;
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

void session_doubt(struct sessions *sessions, const struct access_caller *caller, const char *id)
{
    if (caller->login == NULL)
        return;
    struct session_entry *entry = entry_use(sessions, caller->login, id);
    entry->n_empty = 0;
    entry->n_users--;
}

void session_compare(struct sessions *sessions, const struct access_caller *caller,
                     const struct buf *answer, struct session *session)
{
    struct session_entry *usual = entry_use(sessions, caller->login, NULL);
    session_clear(session);
    session_answer_compare(answer, &usual->answer, session);
    usual->n_users--;
}

/* ---- proxied requests ---- */

bool session_turn_take(struct sessions *sessions, const struct access_caller *caller,
                       const char *id, struct session_turn *turn)
{
    if (caller == NULL || caller->login == NULL || id == NULL)
        return true;
    struct session_entry *entry = turn->entry = entry_use(sessions, caller->login, id);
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

void session_turn_changes(struct session_turn *turn)
{
    if (turn->entry)
        turn->entry->n_empty = 0;
}

void session_turn_leave(struct session_turn *turn)
{
    if (turn->entry == NULL)
        return;
    turn->entry->n_proxied--;
    turn->entry->n_users--;
    turn->entry = NULL;
}
