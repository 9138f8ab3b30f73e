/* SPDX-License-Identifier: Apache-2.0
 *
 * What a conversion (convert.c) asks of the branches of an undecided root. Private to server/op.
 *
 * A conversion decides the commit, so it must first know that every shard can follow. Each branch is
 * checked, and those whose rows do not fit make a dry run. That changes nothing. After the decision
 * the root has them convert in earnest (commit_branches.c).
 */
#ifndef CHXA_OP_BRANCH_CONVERT_H
#define CHXA_OP_BRANCH_CONVERT_H

#include "op/shards/branch_round.h"

/* Starts zeroed. Its owner frees the round. */
struct branch_trial {
    struct branch_round *round;
    bool needed; /* the rows of some branch do not fit, and the round is their dry run */
};

/* Asks the branches whether they can follow a conversion. Call it in a step of the root's
 * conversion. Returns true if it has ended the step, which will run again. Otherwise the trial is
 * over, and *error is set if a branch could not follow. */
[[nodiscard]] bool branch_trial_ends_step(struct branch_trial *trial, struct op *op,
                                          struct error *error);

#endif
