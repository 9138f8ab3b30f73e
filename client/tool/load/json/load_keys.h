/* SPDX-License-Identifier: Apache-2.0
 *
 * Matches the keys of a JSON file with the columns.
 *
 * Objects may leave keys out, so one object says little about a key that is no column. Such a key
 * is taken for a renamed column if, in the whole file, some column never stands beside it.
 */
#ifndef CHXA_TOOL_LOAD_KEYS_H
#define CHXA_TOOL_LOAD_KEYS_H

#include "client/tool/load/load_table.h"
#include "load_object.h"

/* What one key means. */
struct load_key {
    const struct load_column
        *column;          /* or a group of columns; NULL: ClickHouse passes over the value */
    const char *spelling; /* the column's name as a JSON key; NULL: the key is right */
};

/* Starts with only `table` and `is_inner` set. */
struct load_keys {
    const struct load_table *table;
    struct load_key *keys;   /* of the last object, in its order */
    struct load_bytes shape; /* that object's keys, each with its length before it */
    size_t n, room;
    bool is_inner;   /* the table is a tuple, which may be all defaults */
    bool any_key;    /* an object had a key */
    bool is_loose;   /* a key differed from its column's name in more than case */
    json_t *columns; /* remembers load_table_find, by key */
    json_t *unknown; /* by key: its first line, and the columns that stood beside it */
};

/* Matches the object's keys with the columns, and fills keys->keys. Costs little if the object has
 * the keys of the one before. */
bool load_keys_match(struct load_keys *keys, const struct load_object *object, uint64_t line,
                     struct load_fault *fault);
/* Judges the unknown keys, after the last object. */
bool load_keys_end(const struct load_keys *keys, struct load_fault *fault);
void load_keys_free(struct load_keys *keys);

#endif
