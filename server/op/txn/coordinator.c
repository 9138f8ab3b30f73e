/* SPDX-License-Identifier: Apache-2.0
 *
 * See coordinator.h.
 */
#include "op/txn/coordinator.h"

#include "base/mem.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

const char *coord_error_text(const struct coord *coord, int code)
{
    bool is_store = code == CHXA_E_STORE_UNAVAILABLE || code == CHXA_E_STORE_UNKNOWN;
    return is_store && coord->store_trouble ? coord->store_trouble : chxa_error_text(code);
}

char *coord_op_id(struct coord *coord)
{
    return mem_printf(
        "%s-%llu-%016llx-%llu", coord->config->node, (unsigned long long)store_epoch(coord->store),
        (unsigned long long)coord->random_id, (unsigned long long)++coord->op_counter);
}

uint64_t coord_number(struct coord *coord)
{
    uint64_t number = atomic_fetch_add(&coord->next_number, 1);
    assert(number >= PART_NUMBER_FIRST);
    return number;
}

char *coord_query_id(struct coord *coord, const char *xid, const char *kind)
{
    char *prefix = coord_query_prefix(xid, kind);
    char *id = mem_printf("%s%llu:%llu", prefix, (unsigned long long)store_epoch(coord->store),
                          (unsigned long long)++coord->op_counter);
    free(prefix);
    return id;
}

char *coord_query_prefix(const char *xid, const char *kind)
{
    return mem_printf("chxa:%s:%zu:%s:", kind, strlen(xid), xid);
}
