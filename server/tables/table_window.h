/* SPDX-License-Identifier: Apache-2.0
 *
 * A table's deduplication window, and the block numbers that show what it still remembers.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_TABLE_WINDOW_H
#define CHXA_CH_TABLE_WINDOW_H

#include "tables/table.h"

/* The active parts of a partition that have rows. Times are in Unix seconds. */
struct window_partition {
    const char *id;
    uint64_t first_block, last_block;
    uint64_t newest_s; /* when its last part was written */
};

struct table_window {
    const char *engine;       /* NULL: there is no such table */
    const char *identity;     /* another table of this name has another one */
    const char *path;         /* in ZooKeeper, in hex; "": it is not replicated */
    uint64_t blocks, seconds; /* the window's size; blocks 0: the table does not deduplicate */
    uint64_t n_views;
    uint64_t started_s;                  /* when ClickHouse started */
    uint64_t last_block;                 /* of all partitions */
    struct window_partition *partitions; /* of those that were asked for, and have rows */
    size_t n_partitions;
    bool is_unlisted; /* it has rows, but no parts to show: see table_window_may_be_unlisted */
};

/* True if system.parts may never list a table that a lazy database has loaded, as in 26.7. */
bool table_window_may_be_unlisted(const struct ch_caps *caps);

/* True if the table gives its rows to others, which may deduplicate them. */
bool table_window_passes_on(const struct table_window *window);
/* Returns the partition with this id, or NULL if it has no rows. */
const struct window_partition *table_window_partition(const struct table_window *window,
                                                      const char *id);
/* True if later INSERTs have pushed a block of that partition out of the window. */
bool table_window_has_passed(const struct table_window *window,
                             const struct window_partition *partition, uint64_t block,
                             uint64_t written_s);

/* The window is valid during the call. Errors as in ch_ask.h; BUSY: the table is not loaded. */
typedef void table_window_cb(void *arg, int code, struct error *error,
                             const struct table_window *window);
#define TABLE_ALL_PARTITIONS SIZE_MAX /* as n_partitions */
/* Asks ClickHouse for the table's window, and for the blocks of the partitions with these ids. The
 * arguments are copied, but caps must live until done. */
void table_window_load(struct ch_client *client, const struct ch_caps *caps, const char *database,
                       const char *table, const char *const *partitions, size_t n_partitions,
                       table_window_cb *done, void *arg);

#endif
