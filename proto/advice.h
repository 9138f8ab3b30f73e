/* SPDX-License-Identifier: Apache-2.0
 *
 * Explains why a transaction or a node is in its state, and what an operator can safely do. The
 * command chxa and the web page both show these texts. They depend on the record, on the running
 * nodes, and on the sink's last commit. Pure.
 *
 * A record is a Transaction of openapi.yaml, as a node returns it.
 */
#ifndef CHXA_PROTO_ADVICE_H
#define CHXA_PROTO_ADVICE_H

#include "proto/causes.h"

#include <jansson.h>
#include <stdbool.h>

/* "Initialized"…; never NULL. */
const char *advice_state(const json_t *record);
bool advice_is(const json_t *record, const char *state);
/* Prepared, Committing or Aborting. */
bool advice_in_doubt(const json_t *record);
/* Committed or Aborted. */
bool advice_finished(const json_t *record);

/* True if it is known to have no rows of its own, and to remove some. */
bool advice_only_removes(const json_t *record);

/* True if an ALTER blocks the commit, so that chxa resolve --convert can rewrite the rows. */
bool advice_converts(const json_t *record);
/* True if its commit is blocked, and chxa resolve --discard can give up rows. */
bool advice_discards(const json_t *record);
/* True while its owner converts the rows. */
bool advice_is_converting(const json_t *record);
/* What follows the state's name: ", converting", ", blocked" or "". */
const char *advice_state_tail(const json_t *record);

/* Says what its commit removes, such as "all rows of shop.orders". NULL if nothing; the caller frees it.
 * Without `writes`, which also lose that when it ends, it can only name its tables. */
char *advice_removal(const json_t *record);
/* What goes before that: "removes", "removed", or after a heuristic end "was to remove". */
const char *advice_removal_verb(const json_t *record);

/* Says which rows a transaction with a heuristic outcome has failed to publish; else "". */
const char *advice_shortfall(const json_t *record);

/* Why the transaction is waiting or blocked, or "". A person's note, such as where it was restored
 * from, does not count. */
const char *advice_obstacle(const json_t *record);

/* Returns the position of the suffix `tail` (CHXA_TAIL_…) in the record's xid, or NULL. */
const char *advice_copy_of(const json_t *record, const char *tail);

/* True for converted rows that their original transaction has committed. Lists of finished transactions
 * leave it out, because the original counts the same rows. */
bool advice_repeats_original(const json_t *record);

/* The Python package keeps each named load as a sink with this prefix. */
#define ADVICE_LOAD_PREFIX "once:"
/* Returns the load's id within the name of such a sink; NULL for any other sink. */
const char *advice_load_of(const char *sink);

/*
 * Adds to the record
 *   in_doubt
 *   owner_live  true, false, or null if unknown or the transaction has ended
 *   passed      it is Prepared, and its sink has committed a later one since
 *   removes     advice_removal; missing if that is NULL
 *   why         the reason for its state, or ""
 *   next        what is safe to do, or "". Lines that begin with "chxa " are commands. A line that
 *               begins with "1. " starts a choice, which lasts until the next one. What the record's
 *               reader may not do (advice_offers.h) is no command, but says whom to ask
 * live: an object keyed by the running nodes' names; NULL: unknown. sink: its SinkState, or NULL.
 */
void advice_add(json_t *record, const json_t *live, const json_t *sink);

/* After advice_add: rewrites `why` and `next` so that they fit every transaction like this one. They
 * then have no counts, `xid` for its id, and this name for its sink, or none if that is "". */
void advice_generalize(json_t *record, const char *xid, const char *sink);

/* Says why an entry of GET /v1/nodes?check=all is not ready; the caller frees it. NULL: it is ready.
 * told: what its /readyz says against that, or NULL. */
char *advice_node_why(const json_t *node, const char *told);
/* Advice for a node that is down; the caller frees it. `waiting` has its transactions "in_doubt",
 * their "rows", "more_rows" (some rows or transactions are not counted), and "longest_ms", the
 * longest time that any has been in its state. "spared" of them can end without the node
 * (advice_copies_spare_owner); the other members leave those out.
 * "only_own" is true if the reader sees no other user's transactions.
 * answers: its chxad runs, and has given up its lock until it can be ready. */
char *advice_node_down(const json_t *waiting, bool answers);
/* True if it is known that no in-doubt transaction waits for the node. */
bool advice_node_idle(const json_t *waiting);

/* Says how many rows an operator gave up in these records, where they are, and how to publish them
 * later. NULL if none; the caller frees it. Leave out transactions that were abandoned during a
 * rollback, because their records no longer show that. */
char *advice_given_up(const json_t *records);

/* True for an undecided transaction whose commit the store may have forgotten. */
bool advice_may_be_committed(const json_t *record);

/* True for an unfinished branch or copy that will not end without an operator. A list shows it, unless
 * its root is unfinished too. The record must have "owner_live". */
bool advice_branch_awaits_person(const json_t *record);

/* True for a branch that a restore has made an ordinary transaction, under its old id. */
bool advice_was_branch(const json_t *record);

/* Returns the length of the "1. " with which this line of advice starts a choice; else 0. */
size_t advice_choice_bytes(const char *line);

#endif
