/* SPDX-License-Identifier: Apache-2.0
 *
 * Names the rows of a write, so that those which ClickHouse would take for the same get the same name.
 * It comes from the table, and from a digest of
 *   with a token    the token, the statement and its body; for a query, the partitions that it fills
 *   without one     the values in its parts. Also the body, if those parts may lack rows that views get,
 *                   or that ClickHouse would hash. If that table keeps no rows, a query's inbox is the body.
 *                   Only the body and the partitions, if ClickHouse would hash the rows before it adds a
 *                   column such as now(). If a query or an expression makes those rows, also their values,
 *                   which we read from the scratch table
 *
 * Where ClickHouse hashes the rows, equal parts are no proof: the rows may have come in another order, or
 * with fewer columns. There a repeat is dropped only if its body or query is the same too, and is read in
 * the same way.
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
 *     On shards, one for each piece. With a token, each has only that and its partition.
 *   - With digest_names_text, one for its text and the values that it has sent. ClickHouse then hashes
 *     only those, so it knows a retry even if an ADD COLUMN or a view's now() has changed the parts.
 *     With a token that has no other name, one for that. */
json_t *digest_name_parts(struct coord_write *write);
/* Returns a new array of those pieces: as of forward_pieces, but with a token one for each partition. */
json_t *digest_pieces_on_shards(const struct coord_write *write);
bool digest_names_text(const struct coord_write *write);
/* Returns `pieces` of a share's answer (op/shards/share.h). entry: the share's own. */
json_t *digest_list_pieces(const struct coord_write *write, const struct chxa_write *entry);
/* Returns a hash of how the rows were sent, or "" if their name is proof enough. Name them first. */
const char *digest_sent(const struct write_repeat *repeat);
/* Returns a hash of the values in the graph's table i. The order of the parts does not matter. */
uint64_t digest_content(struct coord_write *write, size_t i);
/* True if the digest leaves out the table's defaults, so that a repeat has other values in them. */
bool digest_ignores_defaults(const struct write_repeat *repeat);

#endif
