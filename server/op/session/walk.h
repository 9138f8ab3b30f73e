/* SPDX-License-Identifier: Apache-2.0
 *
 * Goes through the tables that a committed transaction has filled, and loads the window of each.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_SESSION_WALK_H
#define CHXA_OP_SESSION_WALK_H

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
struct walk {
    struct coord *coord;
    struct chxa_record record; /* without its writes */
    struct filled *filled;
    size_t n_filled, at;
    json_t *note;
};

/* Returns the key of the write's table in a note, malloc'd. */
char *walk_key(const struct chxa_write *write);
/* The record must have its writes. */
void walk_begin(struct walk *walk, const struct chxa_record *record);
/* Keeps one entry for each table. It drops those that views have filled, unless there are no others. */
void walk_narrow(struct walk *walk);
/* Loads the window of the table walk->at; done gets the walk. False if there is none. */
bool walk_on(struct walk *walk, table_window_cb *done);
/* What the note says of the table walk->at, or NULL. */
const json_t *walk_noted(const struct walk *walk);
void walk_clear(struct walk *walk);

#endif
