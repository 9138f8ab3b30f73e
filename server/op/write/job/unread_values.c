/* SPDX-License-Identifier: Apache-2.0
 *
 * See unread_values.h.
 */
#include "op/write/job/unread_values.h"

#include "base/mem.h"

struct values_guard *unread_values_new(void)
{
    struct values_guard *guard = mem_alloc(sizeof *guard);
    guard->refuses_only_queries = true;
    return guard;
}

int unread_values_put(struct values_guard *guard, const char *data, size_t len, struct error *error)
{
    struct buf unused = {0};
    bool passes = values_guard_put(guard, data, len, &unused);
    buf_clear(&unused);
    if (passes)
        return 0;
    return error_set(
        error, CHXA_E_TARGET_UNSUPPORTED,
        "row %llu may have a subquery, and chxad cannot tell whether it would miss what this "
        "transaction has changed: the VALUES are longer than batch_body_bytes_max, or have a "
        "comment or quote that chxad cannot read. Send that row in an INSERT of its own, or add "
        "SETTINGS chxa_committed_reads = 1 to let it read the old rows",
        (unsigned long long)guard->row);
}
