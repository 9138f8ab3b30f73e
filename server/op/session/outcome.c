/* SPDX-License-Identifier: Apache-2.0
 *
 * See outcome.h.
 */
#include "op/session/outcome.h"

int outcome_check(const struct chxa_record *record, struct error *error)
{
    if (record == NULL || record->state != CHXA_COMMITTED || !record->heuristic)
        return 0;
    return error_set(
        error, CHXA_E_WRONG_STATE,
        "transaction %s is committed, but its tables may lack some of what it wrote (%s). "
        "Run chxa show before you write the rows again",
        record->xid, record->reason ? record->reason : "an operator gave up rows");
}
