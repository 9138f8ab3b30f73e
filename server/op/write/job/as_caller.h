/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs a statement with a caller's login, roles, session and settings. That is for text of the caller's
 * own, and for what only its session knows.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_WRITE_JOB_AS_CALLER_H
#define CHXA_OP_WRITE_JOB_AS_CALLER_H

#include "callers/session.h"
#include "op/coord.h"

/* Start with it zeroed, and fill `sql`. */
struct as_caller {
    struct buf sql;
    struct ch_shape shape;   /* of the answer, if its rows are wanted */
    struct ch_params params; /* of its URL */
    struct session_turn turn;
    struct coord *coord;
    const struct access_caller *caller;
    struct ch_request **running; /* has the request while it can be cancelled; or NULL */
    ch_answer_cb *done;
    void *arg;
};

/* Runs it over HTTP, and clears `sql` and `params`. Set `coord`, `caller` and `params` first. */
void as_caller_send(struct as_caller *statement, ch_answer_cb *done, void *arg);
/* Runs a SELECT of one string on a native connection, and clears `sql`. Set `coord` first. */
void as_caller_send_connection(struct as_caller *statement, coord_ask *ask, void *ask_arg,
                               ch_answer_cb *done, void *arg);
/* Sets the error that the client gets for a failed answer, and returns its code. */
int as_caller_explain(const struct ch_answer *answer, struct error *error);

/* Both ways for the caller of a write. As in a mutation, a bare name over HTTP is one of the
 * table's database. */
void as_caller_ask(struct as_caller *statement, struct coord_write *write, ch_answer_cb *done,
                   void *arg);
void as_caller_ask_connection(struct as_caller *statement, struct coord_write *write,
                              ch_answer_cb *done, void *arg);
bool as_caller_has_session(const struct coord_write *write);

#endif
