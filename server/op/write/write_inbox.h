/* SPDX-License-Identifier: Apache-2.0
 *
 * A write through an inbox (scratch/inbox.h). Private to the files with its steps:
 *
 *   write_source.c  decides whether the write needs an inbox, and of which kind
 *   write_inbox.c   creates it, and runs the statement into it with the caller's login
 *   inbox_read.c    reads a plain inbox, as the body of an ordinary write
 *   write_blocks.c  takes a native client's small blocks as that body, also for a batch
 *
 * A full inbox becomes the write's scratch table. For a plain one, the other steps see the INSERT in
 * `query` (insert_of) and get their body from inbox_read.c. That INSERT runs with the node's account.
 * So it has none of the caller's text but the parsed names of columns, and settings only as parameters.
 *
 * A table with views is planned and checked for a plain inbox. The step "inbox" then tries a full one
 * that feeds the views, and goes back to the plan if ClickHouse will not have that.
 */
#ifndef CHXA_OP_WRITE_WRITE_INBOX_H
#define CHXA_OP_WRITE_WRITE_INBOX_H

#include "callers/session.h"
#include "op/coord.h"
#include "scratch/inbox.h"

struct write_inbox {
    char *database;
    bool is_wish;   /* without the grant, the write goes on without an inbox */
    char *occasion; /* which value needs it, for a refusal; or NULL */
    bool is_full;
    /* Only the views keep it from being full. Its statement has no body, so it can run again. */
    bool may_feed;
    bool keeps_order;    /* the caller's statement gets one thread for its blocks */
    bool may_lose_order; /* it should, as in a direct INSERT, but a constraint forbids that */
    bool was_collected;  /* the filler was asked to collect the rows for a batch */
    bool lacks_setting;  /* `query` would not get one of the statement's settings */
    /* `listed` with their types, if the client's blocks can be the body of `query`; else NULL. For a
     * batch, even a full inbox has these three. */
    struct batch_column *columns;
    struct inbox_columns listed;
    const char *format; /* of the copy */
    char *query;        /* the copy's INSERT */
    struct insert_head head;
    struct scratch *table; /* NULL: not made yet, or it is write->scratch now */
    char *running; /* the id of the caller's statement, while ClickHouse may be running it */
    struct part_list parts; /* of a plain inbox, in the order of their rows */
    struct inbox_read *reader;
    struct session_turn turn; /* of that statement, if it runs in the caller's session */
};

/* Gives the inbox back to the pool, and stops reading it. Only a small write that has succeeded
 * leaves it for the next one. A write without an inbox is fine, here and below. */
void write_inbox_return(struct coord_write *write, int code);
void write_inbox_free(struct write_inbox *inbox);

/* Sets an error that names the GRANT that the caller lacks: ACCESS_DENIED, or CLICKHOUSE_REJECTED
 * if a value needs the inbox (`occasion`). */
int write_inbox_refuse(const struct coord_write *write, struct error *error);

/* Makes the rows of the inbox the write's body from now on, and returns their reader. */
struct inbox_read *inbox_read_start(struct coord_write *write);
/* Frees it. It makes no more calls. */
void inbox_read_end(struct inbox_read *reader);

#endif
