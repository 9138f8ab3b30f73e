/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives a write's views the settings that they have under their definers, and a shard's table those of
 * the cluster's user. Pure.
 *
 * ClickHouse begins with that user's profile. Then it applies what the INSERT has changed, as far as
 * the user's constraints allow. In a mirror, all views have the settings of the one INSERT. So that
 * INSERT takes the user's value, unless this could change other rows of it.
 */
#ifndef CHXA_VIEWS_READERS_VIEW_DEFINER_H
#define CHXA_VIEWS_READERS_VIEW_DEFINER_H

#include "views/readers/view_readers.h"

/* Adds to `changes` the settings that the INSERT into the mirror must override, so that its views
 * compute what they would under their definers. Fails as view_readers_plan does if no one value
 * suits the table and all the views. */
int view_definer_choose(const struct view_writer *writer, struct ch_params *changes,
                        struct error *error);

/* True if the setting is in view_settings.def. */
bool view_definer_may_change_rows(const char *name);

/* Sets TARGET_UNSUPPORTED, because that user's settings are not known. */
int view_definer_refuse_unseen(const char *cluster_user, struct error *error);

/* Appends all that an INSERT may compute: defaults, constraints, views and their row policies. */
void view_definer_put_expressions(const struct view_graph *graph, const json_t *rules,
                                  struct buf *text);

#endif
