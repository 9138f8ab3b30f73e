/* SPDX-License-Identifier: Apache-2.0
 *
 * A table's columns and keys, as table_schema_parse (tables/schema/table_schema.h) has read them.
 * Nothing in it changes, so any thread may read it.
 *
 * No text is NULL. A text that is not UTF-8 has \xNN for each byte outside ASCII.
 */
#ifndef CHXA_SQL_TABLE_STRUCTURE_H
#define CHXA_SQL_TABLE_STRUCTURE_H

#include <stdlib.h>
#include <string.h>

struct table_column {
    const char *name, *type;
    const char *rule; /* such as `DEFAULT a + 1 TTL day + 1`, or "" */
    bool is_stored;   /* neither ALIAS nor EPHEMERAL */
};

struct table_structure {
    const char *uuid;      /* "": it has none */
    const char *engine;    /* without Replicated */
    const char *arguments; /* the engine's, without those for replication */
    const char *partition_key, *sorting_key, *ttl;
    const struct table_column *columns; /* sorted by name */
    size_t n_columns;
    size_t n_renames; /* the RENAME COLUMN commands that the server still lists */
};

#define structure_foreach(structure, column)                                                       \
    for (const struct table_column *(column) = (structure)->columns;                               \
         (column) < (structure)->columns + (structure)->n_columns; (column)++)

static inline int structure_compare_columns(const void *a, const void *b)
{
    return strcmp(((const struct table_column *)a)->name, ((const struct table_column *)b)->name);
}

/* Returns NULL if the table has no such column, or if an argument is NULL. */
static inline const struct table_column *structure_find(const struct table_structure *structure,
                                                        const char *name)
{
    const struct table_column wanted = {.name = name};
    if (structure == nullptr || name == nullptr)
        return nullptr;
    return bsearch(&wanted, structure->columns, structure->n_columns, sizeof wanted,
                   structure_compare_columns);
}

/* The same, but a missing column reads as one whose texts are empty, and that is not stored. */
static inline struct table_column structure_column(const struct table_structure *structure,
                                                   const char *name)
{
    const struct table_column *column = structure_find(structure, name);
    return column ? *column : (struct table_column){.name = "", .type = "", .rule = ""};
}

#endif
