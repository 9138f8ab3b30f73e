/* SPDX-License-Identifier: Apache-2.0
 *
 * See token_upgrade.h.
 */
#include "op/dedup/token_upgrade.h"

#include "base/hash.h"
#include "op/txn/coordinator.h"

#include <stdio.h>

bool token_upgrade_xid(const struct coord *coord, const struct ch_table *table, const char *token,
                       bool is_second, char ret_xid[static CHXA_XID_BYTES_MAX + 1])
{
    if (is_second && table->zookeeper_path == nullptr)
        return false;
    struct buf place = {};
    for (const char *at = table->zookeeper_path; is_second && *at; at++)
        buf_printf(&place, "%02X", (unsigned char)*at);
    if (!table->replicated && table->route == nullptr)
        buf_puts(&place, coord->config->node);
    char digest[HASH_HEX_BYTES + 1];
    struct hash *hash = hash_new();
    hash_text(hash, buf_str(&place));
    hash_text(hash, table->database);
    hash_text(hash, table->table);
    hash_text(hash, token);
    hash_final(hash, digest);
    snprintf(ret_xid, CHXA_XID_BYTES_MAX + 1, IMPLICIT_TOKEN_PREFIX "%s", digest);
    buf_clear(&place);
    return true;
}
