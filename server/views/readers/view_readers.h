/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a write's views make the rows of a direct INSERT, whoever reads there; or refuses the write.
 *
 * In an INSERT, a view reads as its definer. Without one, it reads as the view before it does, or as
 * the caller. Even the new rows pass that reader's row policies. In a mirror, every view reads as the
 * node's account, and the scratch table of its source has no policy. So the mirror's INSERT gets the
 * readers' filters (view_filters.h) and settings (view_definer.h). Where a filter cannot go, as behind
 * a Distributed table, the account must have the reader's policies.
 *
 * Pure.
 */
#ifndef CHXA_VIEWS_READERS_VIEW_READERS_H
#define CHXA_VIEWS_READERS_VIEW_READERS_H

#include "sql/insert_head.h"
#include "views/readers/view_filters.h"
#include "views/readers/view_rules.h"

/* If this setting is off, ClickHouse treats its own shard like any other. */
#define PREFERS_LOCAL "prefer_localhost_replica"

/* Describes a write, and who sends it. All of it is borrowed. */
struct view_writer {
    const struct view_graph *graph;
    const json_t *rules;
    const char *account; /* the node's */
    const char *version; /* ClickHouse's */
    struct view_user user;
    bool may_lose_roles;            /* on a connection to a shard, which leaves the default ones */
    const struct insert_head *head; /* of the INSERT into the mirror */
    bool is_parsed;                 /* its rows come from a shard's sender or from an inbox */
    bool is_guarded;                /* its VALUES must pass sql/values_guard.h */
    bool has_settings;              /* those of an earlier plan */
    bool computes;                  /* as write_settings_computes */
    const char *current;            /* the INSERT's database; NULL: any */
    bool is_foreign;                /* a direct INSERT would log in here as the cluster's user */
    const char *definers;           /* of a share: see view_readers_definers */
    const char *cluster_user; /* the cluster's own, with whose settings it would run; or NULL */
    bool checks_join_get;     /* the server demands SELECT on the table of a joinGet */
    bool checks_sets;         /* IN needs SELECT on a Set table */
    /* Returns the value that the write or its caller's profile gives a setting, or NULL. */
    const char *(*setting)(const void *arg, const char *name);
    /* True if the write may run this lookup of its own table. Only for view_needs.h. */
    bool (*runs)(const void *arg, const struct lookup *lookup);
    const void *arg;
};

struct view_chain {
    const struct view **views;
    size_t n;
};

/* Returns `first` and the views downstream of it; with NULL, those downstream of the INSERT's
 * table. Without passes_definers it stops before each view that has a definer, so that all views in
 * the result read as the same user. The caller frees the array. */
struct view_chain view_readers_chain(const struct view_graph *graph, const struct view *first,
                                     bool passes_definers);

/* Returns the definers of the views through which rows reach a table of the graph. The views behind
 * a Distributed table may read as these. Each name ends with a line break (malloc'd); NULL: none.
 * earlier: the same for the graph's first table. */
char *view_readers_definers(const struct view_graph *graph, size_t table, const char *earlier);

/* Returns the tables that are read on a server of RULES_FAR, as its node reported them. The caller clears
 * the result. */
struct view_reads view_readers_reads_at(const json_t *server);
/* Returns a new array with the rules of that server: our own, with the parts that its node reported in
 * their place. Its cluster user is the one with which ClickHouse logs in there. */
json_t *view_readers_rules_at(const json_t *own, const json_t *server);

/* What the INSERT into the mirror needs. Start with it zeroed. */
struct view_plan {
    struct view_filters filters;
    struct ch_params settings; /* in place of the write's values */
};

/* Works out the filters and settings for the INSERT into the mirror. The caller clears the plan in
 * any case. TARGET_HAS_VIEWS: a view could get other rows, and the message says why and what to do.
 * MEMBER_UNAVAILABLE: a view reads from a server whose policies matter, and no node reports them.
 * SETTING_REFUSED: there is no view, and the cluster's user has a setting that cannot apply. */
int view_readers_plan(const struct view_writer *writer, struct view_plan *plan,
                      struct error *error);
void view_plan_clear(struct view_plan *plan);

/* Returns the name of a row policy for which some user's write may be refused, or NULL. The writer needs
 * no user, statement or settings. */
const char *view_readers_limit(const struct view_writer *writer);

#endif
