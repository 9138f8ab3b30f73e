/* SPDX-License-Identifier: Apache-2.0
 *
 * See caller_profile.h.
 *
 * A profile also applies to the query that reads it, and may cut or refuse the answer. We first ask
 * without any setting, because a constraint could forbid it. Only then do we lift the limits.
 */
#include "callers/caller_profile.h"

#include "base/clock.h"
#include "base/mem.h"
#include "callers/profile_compare.h"
#include "ch/ch_ask.h"
#include "ch/ch_codes.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

/* Cached profiles. Beyond that, the least recently used one is dropped. */
#define ENTRIES_MAX 256U

struct waiter {
    STAILQ_ENTRY(waiter) link;
    caller_profile_cb *done;
    void *arg;
};

/* The query for one account's settings. */
struct reading {
    struct entry *entry;
    struct ch_params account;
    enum profile_lifts lifts;
    struct buf answer;
};

struct entry {
    TAILQ_ENTRY(entry) link;
    struct caller_profiles *profiles;
    /* The key: the user, and the URL parameters of the caller's query. */
    char *user;
    struct ch_params params;
    struct caller_profile profile;
    uint64_t until_ms; /* monotonic; 0: there is no profile */
    /* while it is being read */
    size_t n_running;
    struct reading of_caller, of_node;
    struct error error;
    STAILQ_HEAD(, waiter) waiters;
};

struct caller_profiles {
    struct ch_client *client;
    const struct config *config;
    const struct ch_caps *caps;
    TAILQ_HEAD(, entry) entries; /* least recently used first */
    size_t n_entries;
    struct buf of_node; /* its last answer */
};

struct caller_profiles *caller_profiles_new(struct ch_client *client, const struct config *config,
                                            const struct ch_caps *caps)
{
    struct caller_profiles *profiles = mem_alloc(sizeof *profiles);
    *profiles = (struct caller_profiles){.client = client, .config = config, .caps = caps};
    TAILQ_INIT(&profiles->entries);
    return profiles;
}

void caller_profiles_mark_typed(const struct caller_profiles *profiles, const char *name,
                                const char *value, struct ch_params *params)
{
    if (profiles->of_node.len && profile_is_custom(&profiles->of_node, name))
        profile_mark_typed(params, name, value);
}

/* ---- reading ---- */

static void reading_clear(struct reading *reading)
{
    for (size_t i = 0; i < reading->account.n; i++) /* one of them is the password */
        explicit_bzero((char *)(uintptr_t)reading->account.items[i].value,
                       strlen(reading->account.items[i].value));
    ch_params_clear(&reading->account);
    buf_clear(&reading->answer);
    *reading = (struct reading){0};
}

/* Compares the two accounts' settings once both have answered, and calls every waiter. */
static void entry_read(struct entry *entry)
{
    const struct buf *of_node = &entry->of_node.answer;
    const struct buf *of_caller = entry->of_caller.entry ? &entry->of_caller.answer : of_node;
    struct error failure = {0};
    error_move(&failure, &entry->error);
    profile_clear(&entry->profile);
    if (failure.code == 0)
        profile_compare(of_caller, of_node, entry->user, &entry->profile, &failure);
    if (failure.code == 0) {
        buf_clear(&entry->profiles->of_node);
        buf_append(&entry->profiles->of_node, of_node->data, of_node->len);
    }
    reading_clear(&entry->of_caller);
    reading_clear(&entry->of_node);
    struct waiter *waiter;
    /* n_running is still 1. So the entry stays, and a callback that asks again joins this loop. */
    while ((waiter = STAILQ_FIRST(&entry->waiters)) != NULL) {
        struct error error = {0};
        STAILQ_REMOVE_HEAD(&entry->waiters, link);
        if (failure.code)
            error_set(&error, failure.code, "%s", error_message(&failure));
        waiter->done(waiter->arg, failure.code, &error, failure.code ? NULL : &entry->profile);
        error_clear(&error);
        free(waiter);
    }
    entry->until_ms =
        failure.code ? 0 : clock_monotonic_ms() + entry->profiles->config->access_cache_ms;
    error_clear(&failure);
}

static void reading_send(struct reading *reading);

/* Sets the entry's error, or returns false if another try may help. */
static bool reading_failed(struct reading *reading, const struct ch_answer *answer)
{
    struct entry *entry = reading->entry;
    const char *text =
        answer->code ? error_message(answer->error) : "The answer is empty or malformed";
    const char *user = reading->account.items[0].value;
    int ch_code = answer->ch_code;
    if (answer->code && (answer->code != CHXA_E_CLICKHOUSE_REJECTED || ch_refusal_passes(ch_code) ||
                         ch_is_overloaded(ch_code, text)))
        error_set(&entry->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "cannot read the profile of user %s: %s", user, text);
    else if (ch_refuses_login(ch_code))
        error_set(&entry->error, CHXA_E_CLICKHOUSE_UNAVAILABLE,
                  "ClickHouse does not let user %s in any more: %s", user, text);
    else if (ch_code == CH_THERE_IS_NO_PROFILE || ch_code == CH_UNKNOWN_SETTING ||
             ch_code == CH_BAD_ARGUMENTS)
        error_set(&entry->error, CHXA_E_CLICKHOUSE_REJECTED, "%s", text);
    else if (reading->lifts == PROFILE_LIFTS_ALL)
        error_set(&entry->error, CHXA_E_SETTING_REFUSED,
                  "cannot read the profile of user %s: change it so that this user can select "
                  "all of system.settings. %s",
                  user, text);
    else
        return false;
    return true;
}

static void reading_answered(void *arg, const struct ch_answer *answer)
{
    struct reading *reading = arg;
    struct entry *entry = reading->entry;
    buf_clear(&reading->answer);
    if (answer->code == 0)
        buf_append(&reading->answer, answer->body, answer->body_bytes);
    if (!profile_is_whole(&reading->answer) && !reading_failed(reading, answer)) {
        reading->lifts++;
        reading_send(reading);
        return;
    }
    if (entry->n_running == 1)
        entry_read(entry);
    entry->n_running--;
}

static void reading_send(struct reading *reading)
{
    const struct entry *entry = reading->entry;
    const struct caller_profiles *profiles = entry->profiles;
    bool is_old = profiles->caps->lacks_get_setting, of_caller = reading == &entry->of_caller;
    char *sql = profile_sql("", is_old, reading->lifts);
    static const struct ch_param dialect = {"dialect", "clickhouse"};
    bool is_node_lifted = !of_caller && !is_old && reading->lifts != PROFILE_LIFTS_NONE;
    const struct ch_statement statement = {
        .sql = sql,
        .params = of_caller ? entry->params.items : &dialect,
        .n_params = of_caller ? entry->params.n : is_node_lifted,
        .account = reading->account.items,
        .n_account = reading->account.n,
    };
    ch_query(profiles->client, &statement, reading_answered, reading);
    free(sql);
}

/* Starts to read one account's settings. guest: NULL for the node. The node's login is explicit
 * too, so that the client adds no overrides. */
static void reading_start(struct reading *reading, struct entry *entry,
                          const struct access_caller *guest)
{
    const struct config *config = entry->profiles->config;
    struct ch_param account[ACCESS_ACCOUNT_HEADERS] = {
        {"X-ClickHouse-User", config->clickhouse_user},
        {"X-ClickHouse-Key", config->clickhouse_password}};
    reading->entry = entry;
    ch_params_add_all(&reading->account, account, guest ? access_account(guest, account) : 2);
    entry->n_running++;
    reading_send(reading);
}

/* ---- the cache ---- */

static void drop_oldest(struct caller_profiles *profiles)
{
    struct entry *entry = TAILQ_FIRST(&profiles->entries);
    while (entry && entry->n_running)
        entry = TAILQ_NEXT(entry, link);
    if (entry == NULL)
        return; /* http_connections_max bounds those that are being read */
    TAILQ_REMOVE(&profiles->entries, entry, link);
    profiles->n_entries--;
    profile_clear(&entry->profile);
    free(entry->user);
    ch_params_clear(&entry->params);
    free(entry);
}

/* Returns the URL parameters of the caller's query. Clear the result after use. */
static struct ch_params params_of(const struct caller_profile_key *key)
{
    const struct access_caller *caller = key->caller;
    struct ch_params params = {0};
    if (caller) {
        ch_params_append(&params, &caller->roles);
        ch_params_append(&params, &caller->settings);
    }
    if (key->profile && *key->profile)
        ch_params_add(&params, "profile", key->profile);
    if (key->compatibility && *key->compatibility)
        ch_params_add(&params, "compatibility", key->compatibility);
    return params;
}

/* Finds or makes the entry, and marks it as used. */
static struct entry *entry_of(struct caller_profiles *profiles, const char *user,
                              const struct caller_profile_key *key)
{
    struct ch_params params = params_of(key);
    /* A session's `format` is meant for its INSERTs, but would also apply to our answer. */
    if (ch_params_find(params.items, params.n, "format"))
        ch_params_add(&params, "output_format", "TabSeparatedRaw");
    struct entry *entry;
    TAILQ_FOREACH (entry, &profiles->entries, link)
        if (strcmp(entry->user, user) == 0 &&
            ch_params_equal(&entry->params, params.items, params.n))
            break;
    if (entry) {
        TAILQ_REMOVE(&profiles->entries, entry, link);
    } else {
        if (profiles->n_entries >= ENTRIES_MAX)
            drop_oldest(profiles);
        entry = mem_alloc(sizeof *entry);
        entry->profiles = profiles;
        entry->user = mem_strdup(user);
        ch_params_append(&entry->params, &params);
        STAILQ_INIT(&entry->waiters);
        profiles->n_entries++;
    }
    TAILQ_INSERT_TAIL(&profiles->entries, entry, link);
    ch_params_clear(&params);
    return entry;
}

const struct caller_profile *caller_profile_get(struct caller_profiles *profiles,
                                                const struct caller_profile_key *key,
                                                caller_profile_cb *done, void *arg)
{
    const struct access_caller *guest = key->caller && !key->caller->is_node ? key->caller : NULL;
    struct entry *entry =
        entry_of(profiles, guest ? guest->user : profiles->config->clickhouse_user, key);
    if (entry->n_running == 0 && clock_monotonic_ms() < entry->until_ms)
        return &entry->profile;
    struct waiter *waiter = mem_alloc(sizeof *waiter);
    *waiter = (struct waiter){.done = done, .arg = arg};
    STAILQ_INSERT_TAIL(&entry->waiters, waiter, link);
    if (entry->n_running == 0) {
        /* The caller's first, to reuse the connection of its last query. On another one, ClickHouse may still
         * count that query against the caller's max_concurrent_queries_for_user. */
        if (guest || entry->params.n)
            reading_start(&entry->of_caller, entry, guest);
        reading_start(&entry->of_node, entry, NULL);
    }
    return NULL;
}
