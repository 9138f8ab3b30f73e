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
    struct ch_param *account;
    size_t n_account;
    enum profile_lifts lifts;
    struct buf answer;
};

struct entry {
    TAILQ_ENTRY(entry) link;
    struct caller_profiles *profiles;
    /* The key: the user, and the URL parameters of the caller's query. */
    char *user;
    struct ch_param *params;
    size_t n_params;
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
};

struct caller_profiles *caller_profiles_new(struct ch_client *client, const struct config *config,
                                            const struct ch_caps *caps)
{
    struct caller_profiles *profiles = mem_alloc(sizeof *profiles);
    *profiles = (struct caller_profiles){.client = client, .config = config, .caps = caps};
    TAILQ_INIT(&profiles->entries);
    return profiles;
}

/* ---- reading ---- */

static void reading_clear(struct reading *reading)
{
    for (size_t i = 0; i < reading->n_account; i++) /* one of them is the password */
        explicit_bzero((char *)(uintptr_t)reading->account[i].value,
                       strlen(reading->account[i].value));
    ch_params_free(reading->account, reading->n_account);
    buf_clear(&reading->answer);
    *reading = (struct reading){0};
}

/* Both accounts have answered. */
static void entry_read(struct entry *entry)
{
    const struct buf *of_node = &entry->of_node.answer;
    const struct buf *of_caller = entry->of_caller.entry ? &entry->of_caller.answer : of_node;
    struct error failure = {0};
    error_move(&failure, &entry->error);
    profile_clear(&entry->profile);
    if (failure.code == 0)
        profile_compare(of_caller, of_node, entry->user, &entry->profile, &failure);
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
    const char *text = answer->code ? error_message(answer->error) : "The answer is empty";
    const char *user = reading->account[0].value;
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
    bool is_old = !profiles->caps->has_parallel_quorum, of_caller = reading == &entry->of_caller;
    char *sql = profile_sql("", is_old, reading->lifts);
    static const struct ch_param dialect = {"dialect", "clickhouse"};
    bool is_node_lifted = !of_caller && !is_old && reading->lifts != PROFILE_LIFTS_NONE;
    const struct ch_statement statement = {
        .sql = sql,
        .params = of_caller ? entry->params : &dialect,
        .n_params = of_caller ? entry->n_params : is_node_lifted,
        .account = reading->account,
        .n_account = reading->n_account,
    };
    ch_query(profiles->client, &statement, reading_answered, reading);
    free(sql);
}

/* guest: NULL for the node. Its login is explicit too, so that the client adds no overrides. */
static void reading_start(struct reading *reading, struct entry *entry,
                          const struct access_caller *guest)
{
    const struct config *config = entry->profiles->config;
    struct ch_param account[ACCESS_ACCOUNT_HEADERS] = {
        {"X-ClickHouse-User", config->clickhouse_user},
        {"X-ClickHouse-Key", config->clickhouse_password}};
    reading->entry = entry;
    reading->n_account = guest ? access_account(guest, account) : 2;
    reading->account = ch_params_copy(account, reading->n_account);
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
    ch_params_free(entry->params, entry->n_params);
    free(entry);
}

static bool has_params(const struct entry *entry, const struct ch_param *params, size_t n_params)
{
    for (size_t i = 0; entry->n_params == n_params && i < n_params; i++)
        if (strcmp(entry->params[i].name, params[i].name) != 0 ||
            strcmp(entry->params[i].value, params[i].value) != 0)
            return false;
    return entry->n_params == n_params;
}

/* Returns an array for the caller to free. Its texts are borrowed. */
static struct ch_param *params_of(const struct caller_profile_key *key, size_t *ret_n)
{
    const struct access_caller *caller = key->caller;
    size_t n_roles = caller ? caller->n_roles : 0, n_settings = caller ? caller->n_settings : 0;
    struct ch_param *params = mem_array(n_roles + n_settings + 2, sizeof *params);
    size_t n = 0;
    for (size_t i = 0; i < n_roles; i++)
        params[n++] = caller->roles[i];
    for (size_t i = 0; i < n_settings; i++)
        params[n++] = caller->settings[i];
    if (key->profile && *key->profile)
        params[n++] = (struct ch_param){"profile", key->profile};
    if (key->compatibility && *key->compatibility)
        params[n++] = (struct ch_param){"compatibility", key->compatibility};
    *ret_n = n;
    return params;
}

/* Finds or makes the entry, and marks it as used. */
static struct entry *entry_of(struct caller_profiles *profiles, const char *user,
                              const struct caller_profile_key *key)
{
    size_t n_params;
    struct ch_param *params = params_of(key, &n_params);
    struct entry *entry;
    TAILQ_FOREACH (entry, &profiles->entries, link)
        if (strcmp(entry->user, user) == 0 && has_params(entry, params, n_params))
            break;
    if (entry) {
        TAILQ_REMOVE(&profiles->entries, entry, link);
    } else {
        if (profiles->n_entries >= ENTRIES_MAX)
            drop_oldest(profiles);
        entry = mem_alloc(sizeof *entry);
        entry->profiles = profiles;
        entry->user = mem_strdup(user);
        entry->params = ch_params_copy(params, n_params);
        entry->n_params = n_params;
        STAILQ_INIT(&entry->waiters);
        profiles->n_entries++;
    }
    TAILQ_INSERT_TAIL(&profiles->entries, entry, link);
    free(params);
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
        if (guest || entry->n_params)
            reading_start(&entry->of_caller, entry, guest);
        reading_start(&entry->of_node, entry, NULL);
    }
    return NULL;
}
