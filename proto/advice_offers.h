/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of advice.h that is about who reads it: what this reader may do to a transaction, whom they
 * must ask otherwise, and what each action does. Pure.
 *
 * A "reader" is the `caller` of GET /v1/nodes. NULL stands for an operator.
 */
#ifndef CHXA_PROTO_ADVICE_OFFERS_H
#define CHXA_PROTO_ADVICE_OFFERS_H

#include <jansson.h>

#define ADVICE_ONLY_OWN                                                                            \
    "You see only your own transactions and sinks. For those of other users, ask an operator."

/* False if the reader sees only their own transactions and sinks. */
bool advice_sees_all(const json_t *reader);
/* Notes in the record who reads it, unless that is an operator. Call this before advice_add. */
void advice_set_reader(json_t *record, json_t *reader);

enum advice_right {
    ADVICE_TO_END,    /* the transaction's user has it, and operators */
    ADVICE_TO_WATCH,  /* watchers and operators */
    ADVICE_TO_OPERATE /* operators */
};
/* Returns NULL if the record's reader has the right. Otherwise returns who has it, such as "user ann or
 * an operator", for the caller to free. */
char *advice_whom_to_ask(const json_t *record, enum advice_right right);

enum advice_action {
    ADVICE_COMMIT,
    ADVICE_ROLLBACK,
    ADVICE_RETRY,
    ADVICE_CONVERT,
    ADVICE_DISCARD,
    ADVICE_ABANDON,
    ADVICE_ACTIONS
};
/* Returns NULL if the action is offered to the record's reader. Otherwise says why not, as in "it is
 * Committed", for the caller to free. The record has been through advice_add. */
char *advice_refusal(const json_t *record, enum advice_action action);
/* Says in whole sentences what the action does to this transaction. */
const char *advice_effect(const json_t *record, enum advice_action action);

#endif
