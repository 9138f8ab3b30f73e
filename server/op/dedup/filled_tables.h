/* SPDX-License-Identifier: Apache-2.0
 *
 * Goes through the tables that a committed transaction has filled, and loads the window of each.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_DEDUP_FILLED_TABLES_H
#define CHXA_OP_DEDUP_FILLED_TABLES_H

#include "op/coord.h"
#include "tables/table_window.h"

struct filled {
    char *database, *table;
    char *key;           /* in the note */
    bool has_other_name; /* than the key says */
    bool by_view;
    char **partitions; /* none: the record does not list them */
    size_t n_partitions;
};

/* The first member of its user's struct. */
struct filled_tables {
    struct coord *coord;
    struct chxa_record record; /* without its writes */
    struct filled *filled;
    size_t n_filled, at;
    json_t *note;
};

/* Returns the key of the write's table in a note, malloc'd. */
char *filled_tables_key(const struct chxa_write *write);
/* The record must have its writes. */
void filled_tables_list(struct filled_tables *tables, const struct chxa_record *record);
/* Keeps one entry for each table. It drops those that views have filled, unless there are no others. */
void filled_tables_narrow(struct filled_tables *tables);
/* Loads the window of the table tables->at; done gets the tables. False if there is none. */
bool filled_tables_load(struct filled_tables *tables, table_window_cb *done);
/* What the note says of the table tables->at, or NULL. */
const json_t *filled_tables_noted(const struct filled_tables *tables);
void filled_tables_clear(struct filled_tables *tables);

#endif
