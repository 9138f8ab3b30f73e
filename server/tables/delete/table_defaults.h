/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether columns may have other values although nobody has changed them. A part that is older than
 * ADD COLUMN lacks the column, so each read computes its default anew, and a merge stores yet another
 * result. With a default such as now(), these all differ.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_TABLES_DELETE_TABLE_DEFAULTS_H
#define CHXA_TABLES_DELETE_TABLE_DEFAULTS_H

#include "tables/table.h"

/* True if a column's rule, such as "DEFAULT now()", is more than a literal. Pure. */
bool table_default_is_computed(const char *rule);

/* Nothing must outlive the call. */
struct defaults_question {
    const struct ch_table *table;
    json_t *columns;     /* their names as keys */
    const json_t *parts; /* that had the earlier values, from table_marks_add_parts */
};

/* The only error is CLICKHOUSE_UNAVAILABLE. `vary` is false if ClickHouse has forgotten those parts. */
typedef void table_defaults_cb(void *arg, int code, struct error *error, bool vary);
void table_defaults_ask(struct ch_client *client, const struct ch_caps *caps,
                        const struct defaults_question *question, table_defaults_cb *done,
                        void *arg);

#endif
