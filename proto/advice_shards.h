/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of advice.h that is about transactions over several shards. Pure.
 *
 * A "line" is an entry of a root's `branches`: what one node holds of the transaction.
 */
#ifndef CHXA_PROTO_ADVICE_SHARDS_H
#define CHXA_PROTO_ADVICE_SHARDS_H

#include <jansson.h>
#include <stdbool.h>

#define ADVICE_SHARDS_BYTES 48u

/* Writes the line's shards into room, as "2" or "1, 3"; a long list ends with "…". Returns room. */
const char *advice_shards(char room[ADVICE_SHARDS_BYTES], const json_t *line);
/* True if the line stands for the root's own node, and so has no record of its own. */
bool advice_line_is_root(const json_t *root, const json_t *line);
/* Adds state, blocked, reason and copy to the line. branch: its record, or NULL if that is unknown. */
void advice_line_add(const json_t *root, json_t *line, const json_t *branch);
/* Returns "Prepared", "Committing, blocked", "Prepared, node down"…; the caller frees it. */
char *advice_line_state(const json_t *line);
/* True if the line's branch is unfinished, and is blocked or on a node that is down. */
bool advice_line_alarms(const json_t *line);

/* True if this entry of a root's `writes` is its own node's share. The lines stand for those. */
bool advice_is_share(const json_t *root, const json_t *write);
/* True if this write of a root has no parts of its own: the shards have them. */
bool advice_is_spread(const json_t *root, const json_t *write);

/* Adds node_live to each line: true, false, or null if `live` is. For advice.c. */
void advice_lines_add_live(json_t *root, const json_t *live);
/* Returns a line whose node is down, and without which the root cannot commit; or NULL. */
const json_t *advice_line_missing(const json_t *root);

#endif
