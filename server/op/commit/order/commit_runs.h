/* SPDX-License-Identifier: Apache-2.0
 *
 * The order of a job's runs: see commit_runs.c.
 */
#ifndef CHXA_OP_COMMIT_COMMIT_RUNS_H
#define CHXA_OP_COMMIT_COMMIT_RUNS_H

#include "op/commit/commit_private.h"

#define RUNS_SUPERSEDED                                                                            \
    "its client has stopped waiting, and a later commit may have replaced the same rows"

/* Gives its place to a commit that goes on without a request. */
void runs_resume(struct txn *txn);
/* Returns true, and says why, if an earlier run at this node goes first. */
bool runs_must_wait(const struct commit *commit);
/* Learns from the store's removals whether the run is superseded, and sets commit->removals. */
void runs_take_removals(struct commit *commit, const char *removals);
/* Returns true, and ends the step, if the run is superseded and no client waits for it. If the commit
 * then fails with that cause, roll it back. */
[[nodiscard]] bool runs_superseded_ends_step(struct commit *commit);
/* Supersedes the blocked runs that this one passes. Call it right before the decision. */
void runs_decide(const struct txn *txn);

#endif
