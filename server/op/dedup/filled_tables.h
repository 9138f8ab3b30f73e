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
    char *key;           /* the table's name in the note */
    bool has_other_name; /* it is judged under another name than that */
    bool by_view;        /* it got its rows from a view */
    char **partitions;   /* their ids; none if the record does not list them */
    size_t n_partitions;
};

struct filled_tables {
    struct chxa_record record; /* without its writes */
    struct filled *filled;
    size_t n_filled;
    size_t at; /* the index of the current table */
    json_t *note;
};

/* Returns the key of the write's table in a note, malloc'd. */
char *filled_tables_key(const struct chxa_write *write);
/* Adds an entry for each write that has parts. The record must have its writes. */
void filled_tables_list(struct filled_tables *tables, const struct chxa_record *record);
/* Merges the entries of each table. Those of views stay if with_views, or if there are no others. */
void filled_tables_merge(struct filled_tables *tables, bool with_views);
/* Gives the first table only this partition. */
void filled_tables_keep(struct filled_tables *tables, const char *partition);
/* Keeps only the entries whose table has the name `table`, and their `partitions`, if it lists any.
 * Does nothing if `with_views` is set and a view has filled a table. */
void filled_tables_narrow(struct filled_tables *tables, const json_t *only);
/* True if the table has got rows for this partition, or the record does not say. */
bool filled_may_have(const struct filled *filled, const char *id);
/* Starts to load the current table's window. Returns false, without a callback, after the last
 * table. */
bool filled_tables_load(const struct coord *coord, const struct filled_tables *tables,
                        table_window_cb *done, void *arg);
/* Returns what the note says of the current table, or NULL. */
const json_t *filled_tables_noted(const struct filled_tables *tables);
void filled_tables_clear(struct filled_tables *tables);

#endif
