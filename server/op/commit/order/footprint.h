/* SPDX-License-Identifier: Apache-2.0
 *
 * A footprint: the partitions that a commit fills, and those that it replaces. Two commits clash in
 * a table if one replaces a partition that the other fills or replaces.
 *
 * Two roots also clash if both reach several nodes, and fill a partition of a table in which the
 * order of the parts decides which row wins (tables/table_order.h). The shards must agree on that.
 *
 * It is an object with a key "database.table" for each table. Pure. A record must have its writes,
 * and the caller releases the result.
 */
#ifndef CHXA_OP_COMMIT_FOOTPRINT_H
#define CHXA_OP_COMMIT_FOOTPRINT_H

#include "record/record.h"

/* Returns the footprint on the record's own server. */
json_t *footprint_here(const struct chxa_record *record);
/* Returns the footprint of a root's shares. Tables with the same name count as one. It is empty for
 * other records. */
json_t *footprint_on_shards(const struct chxa_record *record);
/* Returns only what the commit replaces, on any server. */
json_t *footprint_replaced(const struct chxa_record *record);
/* The same without its DELETE statements, which take no row that others have added. */
json_t *footprint_replaced_blindly(const struct chxa_record *record);

bool footprints_clash(const json_t *a, const json_t *b, const char *table);
/* The first table in which both replace the same partition, or NULL. It points into `a`. */
const char *footprints_both_replace(json_t *a, const json_t *b);
bool footprint_replaces(const json_t *footprint, const char *table);
/* Returns the ids of the partitions that it replaces there, as keys; NULL: all. */
json_t *footprint_replaced_ids(const json_t *footprint, const char *table);
/* Returns a table in which both commits replace the same partition, malloc'd; or NULL. */
char *footprint_contested(const struct chxa_record *a, const struct chxa_record *b);

#endif
