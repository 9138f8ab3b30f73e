/* SPDX-License-Identifier: Apache-2.0
 *
 * Names the rows of a write, so that those which ClickHouse would take for the same get the same name.
 * It comes from the table, and from a digest of
 *   with a token    the token, the statement and its body; for a query, the partitions that it fills
 *   without one     the values in its parts. If ClickHouse would hash the rows before it adds a column such
 *                   as now(), only the sent columns, which we read from the scratch table, and the partitions
 *   a Null table    the statement and its body, which for a query is its inbox; mostly also its views' parts
 *
 * Equal parts are no proof where ClickHouse hashes the rows, or where the table combines rows that its views
 * get: they may have come in another order, with fewer columns, or be other rows. There a repeat is dropped
 * only if its body or query is the same too, and is read in the same way.
 *
 * Threads: the loop's. The body must have ended.
 */
#ifndef CHXA_OP_WRITE_DIGEST_H
#define CHXA_OP_WRITE_DIGEST_H

#include "op/write/write_private.h"

/* Returns true, and writes a query, if the names need it. Give its rows to digest_take_values. */
bool digest_needs_values(struct coord_write *write, struct buf *ret_sql);
void digest_take_values(struct coord_write *write, const json_t *rows);
/* Names the rows in the graph's table i. */
json_int_t digest_name_rows(struct coord_write *write, size_t i);
/* Returns an array of further names, which can only get a write refused. Name its rows first.
 *   - One for each part in its own table, if they are several, and ClickHouse compares each by itself.
 *     Else one for all its parts, if its own name is of the sent columns.
 *     On shards, one for each piece. With a token, each has only that and its partition.
 *   - With digest_names_text, one for its rows as text, or else for its statement and values.
 *     ClickHouse then hashes only the sent values, so it knows a retry even if an ADD COLUMN or a view's
 *     now() has changed the parts. With a token that has no other name, one for that. */
json_t *digest_name_parts(struct coord_write *write);
/* Returns a new array of those pieces: as of forward_pieces, but with a token one for each partition. */
json_t *digest_pieces_on_shards(const struct coord_write *write);
bool digest_names_text(const struct coord_write *write);
/* Returns `pieces` of a share's answer (op/shards/share.h). entry: the share's own. */
json_t *digest_list_pieces(const struct coord_write *write, const struct chxa_write *entry);
/* Returns a hash of how the rows were sent, or "" if their name is proof enough. Name them first. */
const char *digest_sent(const struct write_repeat *repeat);
/* False if the same name and text may stand for other rows: they are computed, and the parts do not show
 * all their values, or their order. */
bool digest_proves_rows(const struct coord_write *write);
/* Returns a hash of the values in the graph's table i. The order of the parts does not matter. */
uint64_t digest_content(struct coord_write *write, size_t i);
/* True if the digest leaves out the table's defaults, so that a repeat has other values in them. */
bool digest_ignores_defaults(const struct write_repeat *repeat);

#endif
