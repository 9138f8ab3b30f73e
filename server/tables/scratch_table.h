/* SPDX-License-Identifier: Apache-2.0
 *
 * A scratch table and the form of its name. scratch/mirror.h makes such tables, and
 * scratch/scratch.h lends them.
 */
#ifndef CHXA_TABLES_SCRATCH_TABLE_H
#define CHXA_TABLES_SCRATCH_TABLE_H

#include "staging/part_files.h"
#include "staging/part_watch.h"

#include <jansson.h>

/* What a write wants to learn from the copy of its own table, besides the parts to stage. */
enum scratch_use {
    SCRATCH_PLAIN,
    SCRATCH_PARTS,   /* its parts, even if it keeps no rows. A MergeTree is then its *substitute* */
    SCRATCH_IDS,     /* those, and their block ids. It has a deduplication window */
    SCRATCH_PREVIEW, /* nothing: it gets no INSERT, and is retired after its one loan */
};

/* See scratch/funnel.h. The borrower makes it, and the pool drops it. */
struct funnel {
    char *table, *view;  /* NULL: no statement was sent */
    size_t n_statements; /* that have succeeded */
    bool is_refused;     /* the next one has failed */
};

/* One scratch table. The pool lends an array of them, in the order of the graph's tables. The write
 * inserts into the first, and the views insert into the others. The graph's swaps follow. */
struct scratch {
    char *database;
    char *name;
    char **paths; /* its directory per disk, index = the target's; NULL where it has none */
    size_t n_paths;
    bool old_syntax;
    bool binds; /* while it exists, ClickHouse refuses to drop a dictionary or table of the user */
    const char *schema;       /* the structure its parts are staged with; newer after an ALTER */
    int64_t metadata_version; /* the target's, when it had this structure */
    struct part_entry last;   /* the part with the highest block; no name: no parts yet */
    size_t n_parts;           /* created so far */
    uint64_t n_staged, staged_bytes; /* of those parts; the borrower counts them */
    struct part_watch *watch;        /* NULL until its first write */
    bool is_substitute;              /* its parts are not staged */
    bool keeps_ids;
    json_t *ids;   /* {part: an array of its ids}, from scratch_list until scratch_empty; or NULL */
    json_t *holds; /* of a preview: what it was given (op/write/preview/fill.c); or NULL */
    struct funnel funnel;
};

/* True if any pool, past or present, may have made a table of that name. Pure. */
bool scratch_owns(const char *name);

#endif
