/* SPDX-License-Identifier: Apache-2.0
 *
 * The graph of an INSERT: the materialized views that it fires, the tables that they write to, the
 * views that these fire, and so on.
 *
 * Versions chain views differently; view_probe.h finds out how. Newer servers fire the views that
 * read from a view's target table, older ones those that read from the view itself.
 *
 * An Alias hands its rows to another table, and fires its own views, too. So the graph has it as a
 * table without rows, and a made-up view from it into the other table.
 *
 * Ownership: reference-counted (view_graph_hold). A graph never changes once it is shared.
 * Threads: the loop's. Callbacks on a later turn, exactly once.
 */
#ifndef CHXA_CH_VIEW_GRAPH_H
#define CHXA_CH_VIEW_GRAPH_H

#include "sql/view_reads.h"
#include "tables/table.h"

#include <jansson.h>

struct view {
    char *database, *name;
    char *from_database, *from_table; /* its source: a table or a view */
    char *definition; /* may contain secrets (table_file.h); the SELECT begins at `select` */
    size_t select;
    char *reached; /* the plain views and ALIAS columns that run with the SELECT: view_text.h */
    struct view_reads reads;
    char *definer;  /* or VIEW_NOBODY, or NULL */
    char *identity; /* changes when the view is dropped and created again */
    size_t target;  /* index into graph->tables */
    json_t *types;  /* of the SELECT's columns, by name; or NULL: see view_types.h */
    bool is_alias;  /* it is made up, and stands for an Alias */
};

/* A column's rule, or a constraint, that reads something: it has dictGet, say, or a subquery. */
struct lookup {
    size_t table; /* index into graph->tables */
    char *name, *rule;
    bool needs_grant; /* for a function that it calls */
    bool is_column;   /* and no constraint */
    bool is_default;  /* it runs only for rows that lack the column */
    struct view_reads reads;
};

struct view_graph {
    unsigned holders;
    struct ch_table *tables; /* the INSERT's own table comes first */
    size_t n_tables;
    struct view *views; /* each view comes after its source */
    size_t n_views;
    struct lookup *lookups;
    size_t n_lookups;
    int64_t asked_ms;   /* by the wall clock: when its load began */
    bool lacks_lookups; /* its table may have some: see view_graph_load_alone */
    char *shape; /* a hash of tables and views: graphs with the same shape can share copies */
    char *stamp; /* a hash of the views and their targets' routes; changes when any of them does */
    struct json_t *clock_defaults; /* see clock_keys_defaults */
    /* See view_swaps.h. With a base, only the swaps and the shape are this graph's own. */
    struct view_graph *base;
    struct view_swap *swaps;
    size_t n_swaps;
};

/* The stamp of a graph without views. */
#define VIEW_STAMP_NONE "none"

struct view_graph *view_graph_hold(struct view_graph *graph); /* NULL is fine, here and below */
void view_graph_release(struct view_graph *graph);
/* Holds `graph` in *place, and releases what was there. */
void view_graph_replace(struct view_graph **place, struct view_graph *graph);

/* True if no table or view of the graph was altered, renamed or dropped since it was loaded. A doubt
 * means "no". It does not look for new views. Blocks: call it on a worker thread. */
bool view_graph_is_current(const struct view_graph *graph);

/* True if a view or a lookup may read stored rows of that table. */
bool view_graph_reads(const struct view_graph *graph, const char *database, const char *table);
/* The same for any table that an INSERT into `filled` fills. */
bool view_graph_reads_from(const struct view_graph *graph, const struct view_graph *filled);

/* Makes a graph with only this table and no views. Takes ownership of the table's contents. */
struct view_graph *view_graph_alone(struct ch_table *table);

/*
 * Asks ClickHouse for the graph. table: freshly loaded, with at least one view (ch_table.n_views).
 * The other tables will be as fresh as that one. TARGET_HAS_VIEWS: a view cannot be applied;
 * the message has its name, the reason, and what to do. Other errors as in ch_http.h. caps must
 * live until the callback, which may hold the graph.
 */
typedef void view_graph_cb(void *arg, int code, struct error *error, struct view_graph *graph);
void view_graph_load(struct ch_client *client, struct table_cache *tables,
                     const struct ch_caps *caps, const struct ch_table *table, view_graph_cb *done,
                     void *arg);

/* The same without the table's views, for a graph that lacks its lookups. */
void view_graph_load_alone(struct ch_client *client, const struct ch_caps *caps,
                           const struct ch_table *table, view_graph_cb *done, void *arg);

/* Finds what a SELECT reads. The graph has no table, and one view with only `reads` and `reached`. */
void view_graph_trace(struct ch_client *client, const struct ch_caps *caps, const char *select,
                      view_graph_cb *done, void *arg);

/* Sets TARGET_HAS_VIEWS. The message is "… the materialized view a.b, ", followed by `why` ("whose
 * …") and `more`. */
int view_refuse(struct error *error, const struct ch_table *table, const char *database,
                const char *name, const char *why, const char *more);

/* Pure. How the views differ from `seen`, as a malloc'd sentence; NULL: they are the same. */
char *view_graph_changed(const struct view_graph *seen, const struct view_graph *now);

#endif
