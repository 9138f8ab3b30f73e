/* SPDX-License-Identifier: Apache-2.0
 *
 * The VALUES of a write that must not read: an ordinary user's, because the node's account evaluates
 * them, and those of a session with temporary tables, which that account cannot see. Passes them
 * through sql/values_guard.h, and explains refusals. Pure.
 */
#ifndef CHXA_OP_WRITE_VALUES_H
#define CHXA_OP_WRITE_VALUES_H

#include "op/write/write_settings.h"

struct write_values;

/* Returns a guard for the write's VALUES, or NULL if it needs none. The insert's members and the
 * caller must outlive it. */
struct write_values *write_values_new(const struct write_insert *insert,
                                      const struct access_caller *caller);
/* Frees it. NULL is fine. */
void write_values_free(struct write_values *values);

/* Looks ahead at the body, or its beginning. Returns which value the guard would refuse, as a
 * malloc'd sentence; NULL: none. The insert needs a guard. */
char *write_values_find(const struct write_insert *insert, const struct access_caller *caller,
                        const struct buf *body, bool is_whole);

/* Refusals are CLICKHOUSE_REJECTED, with the number that ClickHouse has for refused expressions. */

/* Appends the rows that stand in the statement. Call it first. */
int write_values_begin(struct write_values *values, struct buf *sql, struct error *error);
/* Replaces the next piece of the body with what to upload, which is valid until the next call. */
int write_values_put(struct write_values *values, const void **data, size_t *len, bool is_last,
                     struct error *error);

/* Adds the column of a bad value to ClickHouse's message, which names only its type. */
void write_values_explain(const struct write_values *values, struct error *error);

#endif
