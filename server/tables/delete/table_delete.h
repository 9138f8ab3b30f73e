/* SPDX-License-Identifier: Apache-2.0
 *
 * The DELETE that a commit sends, and what ClickHouse says about its mutation.
 *
 * Threads: the loop's, unless a function says that it blocks.
 */
#ifndef CHXA_TABLES_TABLE_DELETE_H
#define CHXA_TABLES_TABLE_DELETE_H

#include "tables/replica.h"

struct table_delete {
    const char *database, *table;
    const char *condition; /* frozen: see sql/delete/condition.h */
    const char *partition; /* the only id in which it can match; or NULL */
    bool erases;           /* an ALTER, which rewrites the parts; else the rows are only hidden */
    const char *fence_database, *fence; /* the statement fails unless this table exists */
    const char *tag;      /* a text by which the mutation can be found; it needs no escapes */
    const char *query_id; /* or NULL */
};
/* Queues the mutation, and does not wait for it. */
void table_delete_send(struct ch_client *client, const struct ch_caps *caps,
                       const struct table_delete *what, ch_answer_cb *done, void *arg);

/* Asks whether the node's account may send it. */
void table_delete_ask_grant(struct ch_client *client, const struct chxa_target *table,
                            ch_answer_cb *done, void *arg);
/* Reads that answer: ACCESS_DENIED with the GRANT, or an error of ch_ask.h. A server without CHECK
 * GRANT cannot tell, and passes. */
int table_delete_read_grant(const struct ch_client *client, const struct chxa_target *table,
                            const struct ch_answer *answer, struct error *error);

/* Asks how many of a replicated table's mutations in ZooKeeper have the tag: one number. Unlike
 * system.mutations, that does not depend on what the replica has loaded. */
void table_delete_count(struct ch_client *client, const struct replica *replica, const char *tag,
                        ch_answer_cb *done, void *arg);
/* Looks for the tag in the files of a plain table's mutations, and with `durable` syncs the one that
 * has it. Blocks. IO_FAILED. */
int table_delete_find(const struct ch_table *table, const char *tag, bool durable, bool *ret_found,
                      struct error *error);
/* Makes the parts durable that a mutation has written. Blocks. IO_FAILED. */
int table_delete_sync(const struct ch_table *table, struct error *error);

#endif
