/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads which grant is missing from ClickHouse's exception 497. Pure; any thread.
 */
#ifndef CHXA_CH_CH_DENIAL_H
#define CHXA_CH_CH_DENIAL_H

#include <stdbool.h>

/* Gives the two parts of "GRANT rights ON object", malloc'd, without a list of columns. False: the
 * message names no grant, or is about another user than `user` (NULL: any), such as a view's
 * definer. */
bool ch_denial_read(const char *message, const char *user, char **ret_rights, char **ret_object);

#endif
