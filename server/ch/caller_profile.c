/* SPDX-License-Identifier: Apache-2.0
 *
 * See caller_profile.h.
 *
 * A profile also applies to the query that reads it, and may cut or refuse the answer. We first ask
 * without any setting, because a constraint could forbid it. Only then do we lift the limits.
 */
#include "ch/caller_profile.h"

#include "base/clock.h"
#include "base/mem.h"
#include "ch/ch_ask.h"
#include "ch/profile_compare.h"

#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

/* Cached profiles. Beyond that, the least recently used one is dropped. */
#define ENTRIES_MAX 256U

#define CH_UNKNOWN_SETTING 115
#define CH_NO_SUCH_PROFILE 180
#define CH_BAD_ARGUMENTS   36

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
    bool lifts;
    struct buf answer;
};

struct entry {
    TAILQ_ENTRY(entry) link;
    struct caller_profiles *profiles;
    char *user, *named, *compatibility; /* the key; "": not set */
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
    else if (ch_code == CH_NO_SUCH_PROFILE || ch_code == CH_UNKNOWN_SETTING ||
             ch_code == CH_BAD_ARGUMENTS)
        error_set(&entry->error, CHXA_E_CLICKHOUSE_REJECTED, "%s", text);
    else if (reading->lifts)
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
        reading->lifts = true;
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
    struct ch_param params[2];
    size_t n = 0;
    if (of_caller && *entry->named)
        params[n++] = (struct ch_param){"profile", entry->named};
    if (of_caller && *entry->compatibility)
        params[n++] = (struct ch_param){"compatibility", entry->compatibility};
    char *sql = profile_sql(is_old, reading->lifts);
    const struct ch_statement statement = {
        .sql = sql,
        .params = params,
        .n_params = n,
        .account = reading->account,
        .n_account = reading->n_account,
        .timeout_ms = profiles->config->clickhouse_timeout_ms,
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
    free(entry->named);
    free(entry->compatibility);
    free(entry);
}

/* Finds or makes the entry, and marks it as used. */
static struct entry *entry_of(struct caller_profiles *profiles, const char *user, const char *named,
                              const char *compatibility)
{
    struct entry *entry;
    TAILQ_FOREACH (entry, &profiles->entries, link)
        if (strcmp(entry->user, user) == 0 && strcmp(entry->named, named) == 0 &&
            strcmp(entry->compatibility, compatibility) == 0)
            break;
    if (entry) {
        TAILQ_REMOVE(&profiles->entries, entry, link);
    } else {
        if (profiles->n_entries >= ENTRIES_MAX)
            drop_oldest(profiles);
        entry = mem_alloc(sizeof *entry);
        entry->profiles = profiles;
        entry->user = mem_strdup(user);
        entry->named = mem_strdup(named);
        entry->compatibility = mem_strdup(compatibility);
        STAILQ_INIT(&entry->waiters);
        profiles->n_entries++;
    }
    TAILQ_INSERT_TAIL(&profiles->entries, entry, link);
    return entry;
}

const struct caller_profile *caller_profile_get(struct caller_profiles *profiles,
                                                const struct caller_profile_key *key,
                                                caller_profile_cb *done, void *arg)
{
    const struct access_caller *guest = key->caller && !key->caller->is_node ? key->caller : NULL;
    struct entry *entry =
        entry_of(profiles, guest ? guest->user : profiles->config->clickhouse_user,
                 key->profile ? key->profile : "", key->compatibility ? key->compatibility : "");
    if (entry->n_running == 0 && clock_monotonic_ms() < entry->until_ms)
        return &entry->profile;
    struct waiter *waiter = mem_alloc(sizeof *waiter);
    *waiter = (struct waiter){.done = done, .arg = arg};
    STAILQ_INSERT_TAIL(&entry->waiters, waiter, link);
    if (entry->n_running == 0) {
        reading_start(&entry->of_node, entry, NULL);
        if (guest || *entry->named || *entry->compatibility)
            reading_start(&entry->of_caller, entry, guest);
    }
    return NULL;
}
