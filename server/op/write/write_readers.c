/* SPDX-License-Identifier: Apache-2.0
 *
 * Refuses a write whose scratch tables would let somebody read too much (scratch/readers.h).
 *
 * The node keeps its last survey, and renews it by the clock, so that a steady writer sends no query
 * for it. A kept survey only lets a write pass, and only until the rules change (op/node/rule_changes.c).
 * A refusal asks anew, so that a REVOKE helps at once.
 */
#include "op/write/write_private.h"

#include "base/clock.h"
#include "base/mem.h"
#include "op/write/write.h"
#include "op/write/write_state.h"
#include "scratch/readers.h"

#include <stdlib.h>

constexpr uint64_t KEPT_MS = 60'000;
constexpr uint64_t RENEWED_MS = 45'000;

static void keep(struct coord_writes *writes, struct readers *readers)
{
    if (readers == nullptr)
        return;
    readers_free(writes->readers);
    writes->readers = readers;
    writes->readers_ms = clock_monotonic_ms();
    writes->renewal_ms = writes->readers_ms + RENEWED_MS;
}

/* Returns the last survey, or NULL if that may be outdated. */
static const struct readers *kept(const struct coord *coord)
{
    const struct coord_writes *writes = coord->writes;
    bool is_young = clock_monotonic_ms() < writes->readers_ms + KEPT_MS;
    return is_young && readers_are_current(writes->readers, &coord->caps) ? writes->readers
                                                                          : nullptr;
}

static void survey(const struct coord *coord, readers_cb *done, void *arg)
{
    readers_load(coord->client, &coord->caps, coord->config->database,
                 scratch_pool_is_private(coord->pool), done, arg);
}

static void renewed(void *arg, int, struct error *, struct readers *readers)
{
    keep(arg, readers);
}

/* After a failure, the next write that needs a survey asks for it. */
void write_sweep(struct coord *coord, uint64_t now_ms)
{
    struct coord_writes *writes = coord->writes;
    if (writes->renewal_ms == 0 || now_ms < writes->renewal_ms)
        return;
    writes->renewal_ms = 0;
    survey(coord, renewed, writes);
}

/* ---- readers of the tables that a write fills ---- */

static void readers_loaded(void *arg, int code, struct error *error, struct readers *readers)
{
    struct coord_write *write = arg;
    struct op *op = &write->op;
    keep(op->coord->writes, readers);
    if (write_gave_up(write))
        return;
    char *exposed = readers ? readers_find_exposed(readers, write->graph) : nullptr;
    write->has_asked_readers = true;
    if (code)
        op_next_or_end(op, code, error);
    else if (exposed)
        op_fail(op, CHXA_E_ACCESS_DENIED,
                "scratch tables would show rows of %s to a user who may not read all of it. For "
                "the REVOKE that allows this write, run chxa doctor as an admin or operator",
                exposed);
    else
        op_goto(op, write_source);
    free(exposed);
}

bool write_readers_end_step(struct coord_write *write)
{
    const struct coord *coord = write->op.coord;
    if (coord->caps.lacks_access_control || write->has_asked_readers || write->replaying ||
        !txn_has_new_rows(write->op.txn))
        return false;
    const struct readers *readers = kept(coord);
    char *exposed = readers ? readers_find_exposed(readers, write->graph) : nullptr;
    bool asks = readers == nullptr || exposed;
    free(exposed);
    if (asks)
        survey(coord, readers_loaded, write);
    return asks;
}

/* ---- mutators of its inbox ---- */

static void mutators_loaded(void *arg, int code, struct error *error, struct readers *readers)
{
    struct coord_write *write = arg;
    struct coord_writes *writes = write->op.coord->writes;
    keep(writes, readers);
    if (write_gave_up(write))
        return;
    if (code || readers_check_mutators(readers, write->inbox->database, error)) {
        op_next_or_end(&write->op, error->code, error);
        return;
    }
    write->has_asked_mutators = true;
    json_object_set_new_nocheck(writes->inboxes, write->inbox->database, json_true());
    op_goto(&write->op, write_inbox);
}

/* The first inbox of a user asks anew too, because their grants may be newer than the survey. */
bool write_mutators_end_step(struct coord_write *write)
{
    const struct coord *coord = write->op.coord;
    if (coord->caps.lacks_access_control || write->has_asked_mutators || write->caller->is_node)
        return false;
    const struct readers *readers = kept(coord);
    struct error error = {};
    bool asks = readers == nullptr ||
                !json_object_get(coord->writes->inboxes, write->inbox->database) ||
                readers_check_mutators(readers, write->inbox->database, &error);
    error_clear(&error);
    if (asks)
        survey(coord, mutators_loaded, write);
    return asks;
}
