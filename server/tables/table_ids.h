/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks up the *block ids* by which a table knows earlier INSERTs: "<partition id>_<hash>". A
 * replicated table has them in ZooKeeper, and a plain one in its deduplication log.
 *
 * Threads: the loop's. The log is read by a worker.
 */
#ifndef CHXA_TABLES_TABLE_IDS_H
#define CHXA_TABLES_TABLE_IDS_H

#include "tables/table.h"

#include <jansson.h>

struct ids_question {
    const struct ch_table *table;
    json_t *ids;        /* as keys */
    const char *folder; /* a replicated table's, in ZooKeeper; a literal */
    uint64_t window;    /* the number of ids that a plain table keeps */
    uint64_t n_ahead;   /* how many it is about to get */
};

/* ids: {id: the name of the part that it made, or null if n_ahead would push it out}, valid during the call.
 * is_behind: with ids, this replica has work left, so it may lack those parts.
 * Errors: as in ch_ask.h; IO_FAILED. */
typedef void table_ids_cb(void *arg, int code, struct error *error, json_t *ids, bool is_behind);
/* Finds those of the ids that the table has. They must not change until done. */
void table_ids_find(struct ch_client *client, const struct ch_caps *caps,
                    const struct ids_question *question, table_ids_cb *done, void *arg);

/* Adds all ids of a plain table to `ids`, in the same form. paths: its folders; some may be NULL.
 * 0 or IO_FAILED. Worker thread. */
int table_ids_read(char *const *paths, size_t n_paths, uint64_t window, json_t *ids,
                   struct error *error);

#endif
