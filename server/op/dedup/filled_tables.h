/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the tables that a committed transaction has filled, with the parts that its note names.
 *
 * A question about claims concerns only some of them. Nodes send it to each other, so it is JSON:
 *
 *   table        the name of the table that would know the rows; missing: each one that an INSERT has named
 *   database     its database; missing: any
 *   partitions   a set of that table's partitions; missing: all
 *   writes       a set of write ids; missing: all
 *   with_views   add the other tables that those writes have filled
 *   views_forget those would take the rows again, whatever their windows have
 *   now          [database, table]: the name that it has now
 *
 * Pure.
 */
#ifndef CHXA_OP_DEDUP_FILLED_TABLES_H
#define CHXA_OP_DEDUP_FILLED_TABLES_H

#include "op/coord.h"
#include "tables/table_window.h"

/* Whether a table still remembers some parts, so that it would drop their repeat. */
enum memory {
    MEMORY_UNSURE,
    MEMORY_NONE,
    MEMORY_SOME,
    MEMORY_ALL,
    MEMORY_PROVEN, /* it has their very ids, which a DROP PART would have taken */
};

constexpr int64_t ROOM_UNLIMITED = INT64_MAX; /* a replicated table forgets only after a while */

struct filled {
    char *database, *table;
    char *key;         /* the table's name in the note */
    bool by_view;      /* it got its rows from a view */
    char **partitions; /* their ids; none if the record does not list them */
    size_t n_partitions;
    /* Before filled_tables_select */
    char *write_id;
    size_t first_part, n_parts; /* among those of its table */
    /* After it */
    json_t *parts;      /* as in part_fate.h */
    bool is_asked;      /* the question is about this table, and not just about its views */
    bool forgets;       /* it is a view's, and would not drop the rows */
    enum memory memory; /* see remembered.h */
    /* So many more blocks would push the first of the parts out of its window, and all of them. */
    int64_t room_least, room_most;
};

struct filled_tables {
    struct chxa_record record; /* without its writes */
    struct filled *filled;
    size_t n_filled;
    size_t at; /* the index of the current table */
    json_t *note;
    json_t *n_parts; /* by key */
};

/* Adds an entry for each write that has parts. The record must have its writes. */
void filled_tables_list(struct filled_tables *tables, const struct chxa_record *record);
/* Gives each table of such a list that the question concerns one entry. If only views have got rows, they
 * stand for the INSERT's table. The result must be zeroed, and gets only the record's owner and times. */
void filled_tables_select(const struct filled_tables *all, const json_t *only,
                          struct filled_tables *ret_tables);
/* Returns what the note says of a table, or NULL. */
const json_t *filled_noted(const struct filled_tables *tables, const struct filled *filled);
void filled_tables_clear(struct filled_tables *tables);

#endif
