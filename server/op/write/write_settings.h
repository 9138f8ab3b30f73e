/* SPDX-License-Identifier: Apache-2.0
 *
 * The settings of a write, which come from its statement, its URL, its caller's session and its
 * caller's profile, in that order of precedence. Also refuses a write whose rows would show that the
 * node's account ran it. Pure.
 */
#ifndef CHXA_OP_WRITE_SETTINGS_H
#define CHXA_OP_WRITE_SETTINGS_H

#include "callers/caller_profile.h"
#include "sql/insert_head.h"
#include "views/view_graph.h"

/* A write's INSERT. All of it is borrowed. */
struct write_insert {
    const char *query;
    const struct insert_head *head;
    const struct view_graph *graph;
    const struct ch_param *settings; /* for the URL; a later one wins */
    size_t n_settings;
    bool is_share; /* from a shard or an inbox: it has a value for each column that it lists */
};

/* Returns the value of a setting, or NULL. profile: where to look last, or NULL. */
const char *write_setting(const struct write_insert *insert, const struct caller_profile *profile,
                          const char *name);

/* Names the profile that applies. Returns false if it is the one of the node's account. */
bool write_settings_key(const struct write_insert *insert, const struct access_caller *caller,
                        struct caller_profile_key *ret_key);

/* Fails with SETTING_REFUSED if a named profile changes a setting that stands before it. The
 * profile would win in a direct INSERT, but does not in a write. Call it before the merge. in_url:
 * the settings of the statement are among those for the URL already. */
int write_settings_check_order(const struct write_insert *insert, bool in_url,
                               const struct caller_profile *profile, struct error *error);

/* Puts the profile's differences before the settings, and removes those that selected it. */
void write_settings_merge(const struct caller_profile *profile, struct ch_params *settings);

/*
 * Checks that the node's account would store the same rows as the caller. Call it after the merge.
 * other_user: the caller's name, if it is not the node's; else NULL. Errors, with the way out:
 *   TARGET_UNSUPPORTED  a default or a constraint asks who the user is
 *   TARGET_HAS_VIEWS    a view does, or its table
 *   SETTING_REFUSED     a filter names a table that views read from
 */
int write_settings_check(const struct write_insert *insert, const struct caller_profile *profile,
                         const char *other_user, struct error *error);

/* Refuses a write whose views or defaults need what the caller has sent, and the node leaves out:
 * filters, or headers. caller may be NULL. */
int write_settings_check_request(const struct write_insert *insert,
                                 const struct caller_profile *profile,
                                 const struct access_caller *caller, struct error *error);

/* Refuses a share if its table would compute a column from the current database. */
int write_settings_check_share(const struct write_insert *insert, struct error *error);

/* True if a view, or a default that may run, has queryID() or its like. */
bool write_settings_read_query_id(const struct write_insert *insert,
                                  const struct caller_profile *profile);

/* True if settings may change what the INSERT's own table makes of the rows: it computes a column,
 * has a constraint, or hands the rows on to shards. Keys and TTLs go by the server's settings. */
bool write_settings_computes(const struct write_insert *insert);

/* Adds a sentence to ClickHouse's refusal. */
void write_settings_advise(struct error *error, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Adds advice to ClickHouse's refusal if the node may be its cause. */
void write_settings_explain(int ch_code, struct error *error);

/* True if every row has the column, so that its default never runs. Call it after the merge. */
bool write_settings_sends(const struct write_insert *insert, const char *column);

/* Gives an INSERT one thread for its blocks. With more, which is the default since 26.8, a later
 * block can overtake an earlier one. Every body may hold several writes, because sinks and streams
 * join theirs before they send them. */
void write_settings_order(struct ch_params *params);
/* True if the server has that setting, and the node's account may send it. */
bool write_settings_may_order(const struct ch_caps *caps);

#endif
