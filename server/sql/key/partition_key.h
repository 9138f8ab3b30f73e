/* SPDX-License-Identifier: Apache-2.0
 *
 * A table's partition key, and the ids that it can produce. Pure; any thread.
 *
 * If all values of a key are integers, its id has them with dashes between them, and a Date as
 * YYYYMMDD. Otherwise the id is a hash.
 */
#ifndef CHXA_SQL_KEY_PARTITION_KEY_H
#define CHXA_SQL_KEY_PARTITION_KEY_H

#include "base/buf.h"
#include "sql/table_structure.h"

#include <jansson.h>
#include <stdbool.h>

struct partition_key {
    char *text; /* for messages; NULL: the key was not read */
    char **expressions, **types;
    size_t n;   /* 0: the table has no key */
    char *zone; /* the server's, with its quotes */
    /* {column: its type with a zone}, for times whose type names none. They have the zone of the
     * session that created or loaded the table. */
    json_t *times;
};

/* Reads the expressions into a zeroed key, and appends the query for the rest. */
void partition_key_begin(struct partition_key *key, const char *database, const char *table,
                         const struct table_structure *structure, struct buf *sql);
/* Takes that query's rows. False if they are not understood. */
bool partition_key_finish(struct partition_key *key, const json_t *rows);
void partition_key_clear(struct partition_key *key);

/* Returns the key's text and the types of its columns (malloc'd). Tables for which that is equal give
 * a value the same id. */
char *partition_key_describe(const struct table_structure *structure);

/* False if no ordinary value has this id. A date outside its type's range may still give it. */
bool partition_key_may_give(const struct partition_key *key, const char *id);
/* True if the id has a date where the key gives a DateTime. As seconds, that number would be an odd
 * moment of 1970. */
bool partition_key_has_date_for_time(const struct partition_key *key, const char *id);

#endif
