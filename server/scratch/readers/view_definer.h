/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives a write's views the settings that they have under their definers, and a shard's table those of
 * the cluster's user. Pure.
 *
 * ClickHouse begins with that user's profile. Then it applies what the INSERT has changed, as far as
 * the user's constraints allow. In a mirror, all views have the settings of the one INSERT. So that
 * INSERT takes the user's value, unless this could change other rows of it.
 */
#ifndef CHXA_SCRATCH_READERS_VIEW_DEFINER_H
#define CHXA_SCRATCH_READERS_VIEW_DEFINER_H

#include "scratch/readers/view_readers.h"

/* Adds the values that the INSERT must have in place of the write's. Errors as of view_readers_plan,
 * if no value suits all of its parts. */
int view_definer_choose(const struct view_writer *writer, struct ch_params *changes,
                        struct error *error);

#endif
