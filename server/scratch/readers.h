/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the *limited readers*: users whose grants reach the scratch tables of others, but who may
 * not read everything elsewhere. It also finds the *mutators*: users who may mutate our tables, but
 * no others. See seal.h for the rule.
 *
 * Where privacy.h has closed the databases, only a user's grants count as a limit. A statement that
 * gets past our row policy also gets past one on the original. Elsewhere, row policies and
 * additional_table_filters count too.
 *
 * Threads: the loop's. The callback comes on a later turn, exactly once.
 */
#ifndef CHXA_SCRATCH_READERS_H
#define CHXA_SCRATCH_READERS_H

#include "views/view_graph.h"

struct readers;

/*
 * Asks who the limited readers of the scratch database and its relatives are. The callback owns
 * the result. It usually costs one query, and at most six. `database` must outlive the result.
 * Errors: ACCESS_DENIED, with the grant that the account lacks; CLICKHOUSE_UNAVAILABLE; CANCELLED.
 */
typedef void readers_cb(void *arg, int code, struct error *error, struct readers *readers);
void readers_load(struct ch_client *client, const struct ch_caps *caps, const char *database,
                  bool is_private, readers_cb *done, void *arg);
void readers_free(struct readers *readers); /* NULL is fine */

/* True if no change of the rules was noticed since the survey began. False for NULL. */
bool readers_are_current(const struct readers *readers, const struct ch_caps *caps);

/* Returns {user: what limits them}. */
json_t *readers_limited(const struct readers *readers);

/* Returns the name of a table of the graph that a limited reader may not read in full, malloc'd; or
 * NULL. A table that has passed is not judged again. */
char *readers_find_exposed(const struct readers *readers, const struct view_graph *graph);

/* Checks that this database of a user has no mutator. ACCESS_DENIED, with the REVOKE. */
int readers_check_mutators(const struct readers *readers, const char *database,
                           struct error *error);

/* Returns a new array of the users whose database has a mutator. */
json_t *readers_find_mutable(const struct readers *readers);

/* Returns a new array of the REVOKEs that leave no limited reader and no mutator, and of the GRANTs
 * that give writers and accounts back what they need. */
json_t *readers_remedy(const struct readers *readers);

#endif
