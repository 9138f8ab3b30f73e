/* SPDX-License-Identifier: Apache-2.0
 *
 * A mirror: empty copies of a table, of the materialized views that an INSERT into it fires, and of
 * the tables that these write to. The copies have the same names, in databases of their own.
 * ClickHouse runs the copied views when an INSERT goes into the copied table, as it would with the
 * originals.
 *
 * In a view's SELECT, the source table is replaced by its copy, and so are the graph's swaps
 * (view_swaps.h). Everything else that it reads is the original, with its committed rows.
 *
 * The copy of the INSERT's own table may be an inbox (inbox.h). That one is in its user's database, and has
 * the mirror's name.
 *
 * Threads: the loop's. The callback comes on a later turn, exactly once.
 */
#ifndef CHXA_CH_MIRROR_H
#define CHXA_CH_MIRROR_H

#include "scratch/inbox.h"
#include "scratch/privacy.h"
#include "tables/scratch_table.h"
#include "views/view_graph.h"

/* Each original database gets one database of copies: <database>_<name>, …_1, …_2, … It gets a
 * second one for its swaps. Without views the names need not be kept, and the copy of the table is
 * <database>.<name>. */
size_t mirror_databases(const struct view_graph *graph);
char *mirror_database(const struct view_graph *graph, const char *database, const char *name,
                      size_t i); /* malloc'd */
/* True if `name` is a mirror's database for the scratch database `database`. */
bool mirror_owns(const char *database, const char *name);

/* Removes the folders of mirrors whose databases no longer exist. `databases` lists the existing
 * ones, one per line. Call it on a worker thread, while no mirror is being made. 0 or IO_FAILED. */
int mirror_sweep(const char *root, const char *database, const char *databases,
                 struct error *error);

struct mirror_params {
    struct ch_client *client;
    struct table_cache *tables;
    const struct ch_caps *caps;
    struct view_graph *graph; /* held by the caller until the callback */
    enum scratch_use use;
    const char *database; /* the scratch database; must exist */
    const char *home;     /* for an inbox of either kind: its user's database; else NULL */
    const char *name;     /* never used before */
    /* Or NULL. The graph has no views then, and the copy is a plain inbox for these columns. */
    const struct inbox_columns *listed;
    /* What to close first: the mirror's databases, and `home`. Each may be NULL, and is read only
     * during the call. */
    const struct privacy *privacy, *home_privacy;
    bool is_trial; /* as in struct inbox_columns */
    bool fsync;
    struct ch_request **running; /* set while a statement runs, for ch_request_cancel */
    /* Each statement gets a new id, because ClickHouse may still list the previous one as running.
     * NULL after an error: the first statement was not sent or was denied, so nothing needs a
     * DROP. */
    char **query_id;
};

/*
 * Makes a mirror, and fills in one scratch table per table of the graph, and then one per swap. The
 * caller clears them, even after an error.
 *   0, now NULL         done
 *   0, another graph    tables or views were altered meanwhile, but compatibly: retry with `now`
 *   SCHEMA_CHANGED      they were altered incompatibly
 *   TARGET_HAS_VIEWS    ClickHouse refuses to copy a view; the message has its name and why
 *   TARGET_UNSUPPORTED  ClickHouse refuses to copy a table that has no views
 *   CLICKHOUSE_REJECTED the account may not make a copy, or not insert into an original
 * Other errors as in ch_http.h. After CLICKHOUSE_UNKNOWN and CANCELLED a statement may still run.
 * After any error, some of the databases may exist.
 */
typedef void mirror_cb(void *arg, int code, struct error *error, struct view_graph *now);
void mirror_make(const struct mirror_params *params, struct scratch *ret_copies, mirror_cb *done,
                 void *arg);

#endif
