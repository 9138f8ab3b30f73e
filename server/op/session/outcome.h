/* SPDX-License-Identifier: Apache-2.0
 *
 * ClickHouse's clients see no record, so only an error can tell them of a heuristic outcome. Pure.
 */
#ifndef CHXA_OP_SESSION_OUTCOME_H
#define CHXA_OP_SESSION_OUTCOME_H

#include "op/coord.h"

/* WRONG_STATE if the transaction is committed, but its tables may lack rows. record may be NULL. */
int outcome_check(const struct chxa_record *record, struct error *error);

#endif
