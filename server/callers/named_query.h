/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes the query id of a staged INSERT work as in ClickHouse. Its statements run with that id, but
 * they are several, with gaps between them, and some have the node's login. So we refuse a second run
 * ourselves, and carry out a KILL QUERY where ClickHouse would not.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CALLERS_NAMED_QUERY_H
#define CHXA_CALLERS_NAMED_QUERY_H

#include "callers/access.h"

#include <sys/queue.h>

/* The caller owns it and all that it points to, and sets the fields before `link`. */
struct named_query {
    const char *id; /* NULL or "": it has none */
    struct access_caller *caller;
    const char *replaces; /* its replace_running_query, or NULL */
    /* If the id also names the write: its transaction, or "" for an implicit one. Else NULL. */
    const char *xid;
    bool may_share; /* other transactions may have a write of that name */
    /* Fails the INSERT, on a later turn. False: it is too late. */
    bool (*stop)(void *arg, const struct error *why);
    void *arg;
    LIST_ENTRY(named_query) link;
    bool is_running;
    bool lends_id;      /* its statements may have the id */
    bool has_own_login; /* the statement that runs now has its caller's login */
};

/* Registers the INSERT as running, and sets caller->query. Fails with CLICKHOUSE_REJECTED, as
 * ClickHouse would, if one with this id is running and cannot be replaced. */
int named_query_start(struct named_query *query, struct error *error);
/* Unregisters the INSERT. Does nothing if it was never registered. */
void named_query_end(struct named_query *query);
/* True if the statement is the KILL QUERY of an id, and has stopped an INSERT with the same login. */
bool named_query_kill(const struct access_caller *caller, const char *statement, size_t len);

#endif
