/* SPDX-License-Identifier: Apache-2.0
 *
 * The settings that a caller's own INSERT would have.
 *
 * A staged INSERT runs as the node's account, and inherits that account's profile. So we read
 * system.settings with both logins, and the INSERT gets the caller's value wherever the two differ.
 * The values are explicit: `profile` and `compatibility` are resolved by that query, and never reach
 * the INSERT, where they could undo the node's overrides.
 *
 * What the caller's session has set goes into the URL of the caller's query, as do the roles.
 *
 * The caller's constraints are not our job: access.h runs an empty INSERT with the caller's login.
 *
 * An answer is cached for access_cache_ms; an error is not. Writes that need the same profile share
 * one pair of queries.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_CALLER_PROFILE_H
#define CHXA_CH_CALLER_PROFILE_H

#include "callers/access.h"
#include "tables/table.h"

#define INSERT_THREADS "max_insert_threads"

struct caller_profile {
    /* What to add to an INSERT of the node's account. */
    struct ch_params differences;
    /* What that INSERT then has, as far as a profile has set it. Includes the differences. */
    struct ch_params settings;
    /* What the profile of the node's account has set, whether the INSERT keeps it or not. */
    struct ch_params of_account;
    /* The caller's settings about deduplication, which a staged INSERT does not get. */
    struct ch_params deduplication;
    /* Likewise TABLE_DROP_LIMIT and TABLE_TRUNCATE_LIMIT, if the caller's are set. */
    struct ch_params drop_limits;
    uint64_t partitions_max;  /* max_partitions_per_insert_block; 0: no limit */
    bool may_lift_partitions; /* the node's account may set that limit to 0 */
    bool may_drop_threads;    /* the caller may set INSERT_THREADS to 1 */
};

/* Whose profile is wanted. */
struct caller_profile_key {
    const struct access_caller *caller;  /* has logged in; NULL: the node */
    const char *profile, *compatibility; /* as the INSERT sets them, or NULL */
};

struct caller_profiles;

/* Returns an empty cache, which is never freed. The arguments must outlive it. */
struct caller_profiles *caller_profiles_new(struct ch_client *client, const struct config *config,
                                            const struct ch_caps *caps);

/* Appends the mark SETTING_TYPED if the setting is a custom one. That is known once a profile was read. */
void caller_profiles_mark_typed(const struct caller_profiles *profiles, const char *name,
                                const char *value, struct ch_params *params);

/*
 * The profile is valid during the call, and NULL after an error:
 *   SETTING_REFUSED         the node's account may not have a value of the caller's, or the profile
 *                           hides itself
 *   ACCESS_DENIED           the profile is read-only
 *   CLICKHOUSE_REJECTED     no such profile or version
 *   CLICKHOUSE_UNAVAILABLE
 */
typedef void caller_profile_cb(void *arg, int code, struct error *error,
                               const struct caller_profile *profile);
/* Returns the cached profile, valid until the next turn, without calling done. Or returns NULL, and
 * calls done on a later turn. The key is copied. */
const struct caller_profile *caller_profile_get(struct caller_profiles *profiles,
                                                const struct caller_profile_key *key,
                                                caller_profile_cb *done, void *arg);

#endif
