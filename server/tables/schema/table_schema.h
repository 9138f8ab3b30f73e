/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the fingerprint of a table's structure, which table_schema_compatible (table.h) reads.
 * Pure; any thread. Internal to the table files.
 */
#ifndef CHXA_CH_TABLE_SCHEMA_H
#define CHXA_CH_TABLE_SCHEMA_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct table_schema_column {
    const char *name;
    const char *type;
    const char *default_kind; /* "", DEFAULT, MATERIALIZED, ALIAS, EPHEMERAL */
    const char *expression;   /* the expression after default_kind, or "" */
};

/* All borrowed for the call. */
struct table_schema {
    const char *uuid;   /* "": none */
    const char *engine; /* engine_full without replication */
    const char *create; /* create_table_query */
    const char *partition_key, *sorting_key, *primary_key, *sampling_key;
    struct table_schema_column *columns;
    size_t n_columns;
    const char **alters; /* each RENAME COLUMN that the server still lists */
    size_t n_alters;
    bool tiered;
};

/* Canonical JSON text, malloc'd; NULL when the engine cannot be parsed. */
char *table_schema_encode(const struct table_schema *schema);
/* Returns a new object with the columns' types by name. It leaves out a column whose name or type has
 * a double quote or a backslash. */
json_t *table_schema_types(const struct table_schema *schema);
/* True if the table has a column of that name, which is neither ALIAS nor EPHEMERAL. */
bool table_schema_stores(const char *schema, const char *name);
bool table_schema_has_projection(const char *schema);
/* True if a DEFAULT may read a column that has a default itself. */
bool table_schema_chains_defaults(const struct table_schema *schema);
/* True if a column's type may contain Time or Time64. */
bool table_schema_has_time_of_day(const struct table_schema *schema);
/* The table's UUID, malloc'd; "": it has none. */
char *table_schema_uuid(const char *schema);
/* Returns a malloc'd copy of schema with the inode of the table's folder added. Without UUIDs, the
 * inode distinguishes a table from another one that took its name. A rename keeps the inode (tested
 * on 18.16.1). */
char *table_schema_add_folder(const char *schema, uint64_t inode);
/* Returns a malloc'd copy of `staged` with the folder of `now`: a copy of a folder has another
 * inode. */
char *table_schema_take_folder(const char *staged, const char *now);
/* Returns a malloc'd copy of another replica's `staged`, with what replicas do not share taken from
 * `now`: the UUID, the folder, the disks and the settings. */
char *table_schema_at_replica(const char *staged, const char *now);
/* Returns a malloc'd copy of a Distributed table's schema with its route's fingerprint added. */
char *table_schema_add_route(const char *schema, const char *fingerprint);
/* Returns the columns, with their defaults, and the constraints, as in a CREATE TABLE; malloc'd.
 * Codecs and the like are left out. */
char *table_schema_structure(const struct table_schema *schema);

#endif
