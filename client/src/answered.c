/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the writes that a client had answered in each open transaction. A prepare or a commit
 * states that number, so that a node that has lost writes refuses. The count is the client's and
 * not a handle's, because those calls take only an id.
 *
 * A count that is too low only checks less. So running out of memory here fails nothing.
 *
 * Threads: any; the client's lock protects the list.
 */
#include "client/src/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A process that only writes never learns that its transactions have ended. */
#define TRANSACTIONS_MAX 1024u

struct cx_answered {
    struct cx_answered *older;
    char xid[CHXA_XID_BYTES_MAX + 1];
    uint64_t created_ms; /* tells two transactions with one id apart */
    uint64_t n_random;   /* writes with an id of the library's own, which is never used again */
    json_t *ids;         /* the others, as keys; or NULL */
};

/* Returns the link that points to the entry, or the list's end. */
static struct cx_answered **find(struct chxa_client *client, const char *xid)
{
    struct cx_answered **link = &client->answered;
    while (*link && strcmp((*link)->xid, xid) != 0)
        link = &(*link)->older;
    return link;
}

static void drop(struct cx_answered **link)
{
    struct cx_answered *entry = *link;
    if (entry == NULL)
        return;
    *link = entry->older;
    json_decref(entry->ids);
    free(entry);
}

static void drop_oldest(struct chxa_client *client)
{
    struct cx_answered **link = &client->answered;
    for (unsigned n = 0; *link && n < TRANSACTIONS_MAX; n++)
        link = &(*link)->older;
    drop(link);
}

void cx_answered_open(const struct chxa_txn *txn, uint64_t created_ms)
{
    struct chxa_client *client = txn->client;
    pthread_mutex_lock(&client->lock);
    struct cx_answered **link = find(client, txn->xid), *entry;
    if (*link == NULL || (*link)->created_ms != created_ms) {
        drop(link);
        if ((entry = cx_alloc(sizeof *entry)) != NULL) {
            snprintf(entry->xid, sizeof entry->xid, "%s", txn->xid);
            entry->created_ms = created_ms;
            entry->older = client->answered;
            client->answered = entry;
            drop_oldest(client);
        }
    }
    pthread_mutex_unlock(&client->lock);
}

void cx_answered_add(const struct cx_write *write)
{
    pthread_mutex_lock(&write->client->lock);
    struct cx_answered *entry = *find(write->client, write->xid);
    if (entry && !write->is_named) {
        entry->n_random++;
    } else if (entry) {
        entry->ids = entry->ids ? entry->ids : json_object();
        json_object_set_new(entry->ids, write->write_id, json_true());
    }
    pthread_mutex_unlock(&write->client->lock);
}

uint64_t cx_answered_count(struct chxa_client *client, const char *xid)
{
    pthread_mutex_lock(&client->lock);
    const struct cx_answered *entry = *find(client, xid);
    uint64_t count = entry ? entry->n_random + json_object_size(entry->ids) : 0;
    pthread_mutex_unlock(&client->lock);
    return count;
}

void cx_answered_close(struct chxa_client *client, const char *xid)
{
    pthread_mutex_lock(&client->lock);
    drop(find(client, xid));
    pthread_mutex_unlock(&client->lock);
}

void cx_answered_free(struct chxa_client *client)
{
    while (client->answered)
        drop(&client->answered);
}
