/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the tables that a materialized view reads, and as whom. The texts are those of view_text.h.
 * Pure; any thread.
 */
#ifndef CHXA_SQL_VIEW_READS_H
#define CHXA_SQL_VIEW_READS_H

#include "sql/insert_lexer.h"
#include "sql/view_text.h"

/* Stands for the definer of a view with SQL SECURITY NONE. No row policy limits it. */
#define VIEW_NOBODY ""

/* As in ClickHouse's grants, the database of a dictionary in the server's configuration. We also give
 * it to a dictionary whose name is computed. */
#define VIEW_NO_DATABASE "<no_database>"

/* What the reader needs on a table, or on a source such as URL. */
enum view_right { VIEW_NO_RIGHT, VIEW_SELECT, VIEW_DICT_GET, VIEW_SOURCE, VIEW_INSERT };

struct view_read {
    char *database, *table; /* NULL: any, as behind a Merge table */
    char *pattern;          /* for the tables behind a Merge table; else NULL */
    char *definer;          /* of the last plain view on the way that has one; else NULL */
    char *cluster;          /* whose servers are read; "": any; NULL: this server */
    char *current;          /* it is read only while this is the current database; or NULL */
    char *columns;          /* as in the table's CREATE; or NULL */
    /* Of a view whose reads are named, if they are: the SELECT of a plain one, or the quoted name of
     * the table of a materialized one. Else NULL. */
    char *behind;
    enum view_right right;
    bool has_addresses;    /* `cluster` has those of remote(), or is "" */
    bool is_unread;        /* the reader only needs the right */
    bool is_missing;       /* the names are no table's, as with an alias and its column */
    bool is_on_all_shards; /* it is replicated, and its path does not tell the shards apart */
    bool is_dictionary, is_plain_view, is_merge_tree;
    bool keeps_rows;   /* it is a table that has rows on its own server */
    bool is_looked_up; /* it is a Join table, and only joinGet asks it */
    bool is_set;       /* it is a Set table */
    bool is_direct;    /* the SELECT itself names the table */
    bool is_named;     /* … or a view on the way does, and all those have `behind` */
    bool is_source;    /* the SELECT names it, and gets the new rows in its place */
    bool knows_user;   /* an ALIAS column of the table may ask who the user is */
};

struct view_reads {
    struct view_read *items;
    size_t n;
};

/* Returns a view's definer (malloc'd), or NULL if it reads as whoever has invoked it. */
char *view_reads_definer(const char *create);

/* Returns the name (malloc'd) of the table of a materialized view without TO. */
char *view_reads_inner(const char *name, const char *uuid);

/* Returns how many of its first arguments name a table, if the token is a table function such as
 * merge or remote. Else 0. */
size_t view_reads_naming_arguments(const struct insert_lexer *lexer, const struct token *token);

struct view_catalog {
    view_text_find_cb *create;
    view_text_find_cb *uuid; /* of a table that `create` has found; "": it has none */
    /* Gives the next table whose name matches, from *at = 0 on. database NULL: in any. */
    bool (*next)(void *arg, const char *database, const char *pattern, size_t *at,
                 const char **ret_database, const char **ret_table);
    void *arg;
};

/* Lists the tables that a SELECT reads. It follows plain views, and the engines and table functions
 * that stand for other tables. It does not follow the view's source (from_table), which stands for
 * the new rows. For a column's expression, the source is NULL. */
struct view_reads view_reads_find(const char *select, const char *from_database,
                                  const char *from_table, const struct view_catalog *catalog);
void view_reads_clear(struct view_reads *reads);

/* True if an INSERT with this current database gets the table's rows. NULL stands for any. */
bool view_read_gets_rows(const struct view_read *read, const char *current);
/* True if the read happens with this current database, even if it only needs a grant and gets no
 * rows. */
bool view_read_applies(const struct view_read *read, const char *current);

/* True if it gets stored rows, and these may be that table's. */
bool view_read_names(const struct view_read *read, const char *database, const char *table);

/* True if a Merge table with this pattern may cover the name. */
bool view_read_matches(const char *pattern, const char *name);

#endif
