/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the fingerprint of a table's structure, which table_schema_compatible (table.h) reads.
 * Records store it as text. Other folders parse it only with table_schema_parse. Pure; any thread.
 */
#ifndef CHXA_CH_TABLE_SCHEMA_H
#define CHXA_CH_TABLE_SCHEMA_H

#include "sql/table_structure.h"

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

/* Reads a schema of any format, with one hold on the result. What the text lacks reads as empty, and so
 * does NULL. A ch_table has its own parsed already. */
const struct table_structure *table_schema_parse(const char *schema);
/* The last release frees the structure. NULL is fine for both. */
void table_structure_hold(const struct table_structure *structure);
void table_structure_release(const struct table_structure *structure);
/* True if the server listed this RENAME COLUMN, as in table_schema.alters. */
bool table_structure_has_rename(const struct table_structure *structure, const char *alter);
/* Returns the schema's text for the columns, malloc'd. NULL if it has none, or for NULL. */
char *table_structure_columns_text(const struct table_structure *structure);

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
/* Replaces *schema with one that has a limit of table_replace.h, because a write keeps it there. Does
 * nothing for 0. */
void table_schema_add_drop_limit(char **schema, uint64_t bytes);
/* Returns that limit, or 0. */
uint64_t table_schema_drop_limit(const char *schema);
/* Returns the columns, with their defaults, and the constraints, as in a CREATE TABLE; malloc'd.
 * Codecs and the like are left out. */
char *table_schema_outbox_list(const struct table_schema *schema);

#endif
