/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the engine clause of a Distributed table, as system.tables.engine_full shows it. Pure; any
 * thread.
 */
#ifndef CHXA_SQL_DISTRIBUTED_ENGINE_H
#define CHXA_SQL_DISTRIBUTED_ENGINE_H

#include <stdbool.h>

/* The caller frees each text. */
struct distributed_engine {
    char *cluster; /* may contain macros */
    char *database, *table;
    char *key; /* an expression; "": none */
};

/* Reads the clause's arguments. Returns false if the clause is another engine's, or has an
 * expression in place of a name. 18.16 keeps currentDatabase() that way, and evaluates it anew at
 * each start. */
bool distributed_engine_read(const char *engine_full, struct distributed_engine *ret_engine);

/* Returns the width of a sharding key of this type: 8, 16, 32 or 64. 0: ClickHouse cannot shard by
 * it. */
unsigned distributed_key_bits(const char *type);

#endif
