/* SPDX-License-Identifier: Apache-2.0
 *
 * Refuses a write whose views could make other rows than in a direct INSERT, because of who reads.
 *
 * In an INSERT, a view reads as its definer. Without one, it reads as the view before it does, or as
 * the caller. Even the new rows pass that reader's row policies. In a mirror, every view reads as the
 * node's account, and the scratch table of its source has no policy.
 *
 * Pure.
 */
#ifndef CHXA_SCRATCH_VIEW_READERS_H
#define CHXA_SCRATCH_VIEW_READERS_H

#include "scratch/view_rules.h"

/* If this setting is off, ClickHouse treats its own shard like any other. */
#define PREFERS_LOCAL "prefer_localhost_replica"

/* All of it is borrowed. */
struct view_writer {
    const struct view_graph *graph;
    const json_t *rules;
    const char *account; /* the node's */
    struct view_user user;
    const char *current;      /* the INSERT's database; NULL: any */
    bool is_share;            /* or a batch: the roles that the user chose are not known */
    bool is_foreign;          /* … and a direct INSERT would log in here as the cluster's user */
    const char *definers;     /* of a share: see view_readers_definers */
    const char *cluster_user; /* the cluster's own, with whose settings it would run; or NULL */
    bool checks_join_get;     /* the server demands SELECT on the table of a joinGet */
    /* Returns the value that the write or its caller's profile gives a setting, or NULL. */
    const char *(*setting)(const void *arg, const char *name);
    const void *arg;
};

struct view_chain {
    const struct view **views;
    size_t n;
};

/* Returns `first` and the views behind it; with NULL, those behind the INSERT. Unless it passes
 * definers, they all have one reader. Free its array. */
struct view_chain view_readers_chain(const struct view_graph *graph, const struct view *first,
                                     bool passes_definers);

/* Returns the definers of the views through which rows reach a table of the graph. The views behind
 * a Distributed table may read as these. Each name ends with a line break (malloc'd); NULL: none.
 * earlier: the same for the graph's first table. */
char *view_readers_definers(const struct view_graph *graph, size_t table, const char *earlier);

/* 0, or TARGET_HAS_VIEWS with the view, the cause and the way out. MEMBER_UNAVAILABLE: a view reads
 * from a server whose policies matter, and no node tells them. SETTING_REFUSED: there is no view,
 * and the cluster's user has other settings. */
int view_readers_check(const struct view_writer *writer, struct error *error);

/* Returns the name of a row policy for which some user's write is refused, or NULL. */
const char *view_readers_limit(const struct view_graph *graph, const json_t *rules,
                               const char *account);

#endif
