/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares scratch tables with their originals, once, before they get any rows. ClickHouse
 * prints both in one answer, as hex. So whatever went wrong between reading a definition and
 * creating the mirror shows here, also if chxad has misread it.
 *
 *   a table  its columns with their defaults and TTLs, indexes, projections and constraints, and its
 *            engine clause without replication and the settings that a scratch table overrides
 *   a view   its SELECT; if an inbox feeds it, also that it has no definer
 *   a plain inbox  the columns that it has, with their defaults
 *
 * Pure; any thread.
 */
#ifndef CHXA_SCRATCH_MIRROR_COMPARE_H
#define CHXA_SCRATCH_MIRROR_COMPARE_H

#include "scratch/inbox.h"
#include "tables/scratch_table.h"
#include "views/view_graph.h"

#include <jansson.h>

struct mirror_copies {
    const struct ch_caps *caps;
    const struct view_graph *graph;
    const struct scratch *tables;
    char *const *view_databases;        /* of each view's copy */
    const char *mirror;                 /* how the names of the mirror's databases begin; or NULL */
    const struct inbox_columns *listed; /* the table is a plain inbox for these; or NULL */
    bool has_sealed_key;                /* SEAL_KEY */
    bool is_inbox;                      /* the first table is one, and feeds the views */
};

/* Appends the query. Its format is JSONCompact. */
void mirror_compare_put_sql(const struct mirror_copies *copies, struct buf *sql);

/* Compares each copy with its original. Returns NULL if all are equal, or else a malloc'd sentence.
 * That quotes no definition, because the caller may not be allowed to see it.
 * rows: the answer's, which are changed. */
char *mirror_compare(const struct mirror_copies *copies, const json_t *rows);

#endif
