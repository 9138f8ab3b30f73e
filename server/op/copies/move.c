/* SPDX-License-Identifier: Apache-2.0
 *
 * A transaction without writes begins again at another node, under its id (coord_move).
 *
 * Its owner is unfit (unfit.h) or has no lock (stand_in.h), so the transaction is rolled back first.
 * No write is answered before the store has has_writes. The change that ends a record without that
 * flag has CAUSE_LEFT_EMPTY, and that is the proof that no writer loses a row by the move.
 *
 * One change then replaces the Aborted record, by its version. It is a begin in all else: it is fenced,
 * and keeps the options and the place in the sink's order. After a crash the store has either
 * record, and the same request goes on from there. tests/model/move.pml is the model.
 *
 * A move changes nothing itself: it asks for a stand-in and for a begin.
 */
#include "base/mem.h"
#include "op/copies/stand_in.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>

struct move {
    struct coord *coord;
    struct access_caller *caller; /* a counted reference */
    bool gives_up;
    coord_cb *done;
    void *arg;
};

static void move_end(struct move *move, const struct coord_reply *reply)
{
    move->done(move->arg, reply);
    access_release(move->caller);
    free(move);
}

static void refuse(struct move *move, const struct chxa_record *record, struct error *error)
{
    move_end(move, &(struct coord_reply){.code = error->code, .error = error, .record = record});
    error_clear(error);
}

static bool is_own(const struct move *move, const struct chxa_record *record)
{
    return strcmp(record->owner, move->coord->config->node) == 0;
}

/* Ends the move: with success if the transaction now takes writes at this node, and else with the
 * reason. */
static void answer(struct move *move, const struct chxa_record *record, bool replay)
{
    struct error error = {0};
    if (record->state != CHXA_INITIALIZED)
        record_refuses(record, TXN_WRITE, &error);
    else if (!is_own(move, record))
        record_is_elsewhere(record, &error);
    if (error.code)
        refuse(move, record, &error);
    else
        move_end(move, &(struct coord_reply){.record = record, .replay = replay});
}

static void begun(void *arg, const struct coord_reply *reply)
{
    if (reply->code)
        move_end(arg, reply);
    else
        answer(arg, reply->record, reply->replay);
}

/* Begins the transaction again here, with the same options, if it was rolled back without writes at
 * another node. Otherwise answers according to its state. */
static void begin_if_unwritten(struct move *move, const struct chxa_record *record)
{
    bool is_unwritten = record->state == CHXA_ABORTED && !record->heuristic &&
                        chxa_record_has_cause(record, CAUSE_LEFT_EMPTY);
    if (!is_unwritten || is_own(move, record)) {
        answer(move, record, true);
        return;
    }
    struct coord_begin begin = {
        .timeout_ms = record->timeout_ms,
        .sink = record->sink,
        .epoch = record->sink_epoch,
        .meta = record->meta,
        .options = txn_options_of(record),
        .checkpointed = record->checkpointed,
        .quorum = record->quorum,
        .user = record->user,
        .fails_over = true,
        .moved = record,
    };
    if (record->copies == 0) /* one copy, whatever this node's setting is */
        begin.options.copies = 1;
    coord_begin(move->coord, record->xid, &begin, begun, move);
}

/* Goes on after the attempt to roll back in the owner's place. If another request came first, the
 * record decides. */
static void stood_in(void *arg, const struct coord_reply *reply)
{
    if (reply->code == 0 || reply->code == CHXA_E_WRONG_STATE || reply->code == CHXA_E_NOT_OWNER)
        begin_if_unwritten(arg, reply->record);
    else
        move_end(arg, reply);
}

/* Checks that the caller owns the transaction. Rolls it back in its owner's place if that is due,
 * and then tries to begin it here. */
static void record_read(void *arg, const struct coord_reply *reply)
{
    struct move *move = arg;
    const struct chxa_record *record = reply->record;
    struct error error = {0};
    if (reply->code) {
        move_end(move, reply);
    } else if (!access_owns(move->caller, record->user)) {
        error_set(&error, CHXA_E_ACCESS_DENIED, TXN_OTHER_USER, record->xid, move->caller->user);
        refuse(move, record, &error);
    } else if (stand_in_is_due(move->coord, record, TXN_ROLLBACK)) {
        const struct stand_in_request request = {.xid = record->xid,
                                                 .event = TXN_WRITE,
                                                 .gives_up = move->gives_up || !record->has_writes};
        stand_in(move->coord, &request, stood_in, move);
    } else {
        begin_if_unwritten(move, record);
    }
}

void coord_move(struct coord *coord, struct access_caller *caller, const char *xid, bool gives_up,
                coord_cb *done, void *arg)
{
    struct move *move = mem_alloc(sizeof *move);
    *move = (struct move){coord, access_hold(caller), gives_up, done, arg};
    coord_get(coord, xid, record_read, move);
}
