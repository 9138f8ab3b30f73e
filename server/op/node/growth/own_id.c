/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the ids that chxad makes from those of clients. See growth.h. A prefix alone seldom tells,
 * because a client may choose any id.
 */
#include "op/node/growth/growth.h"

#include "base/hash.h"
#include "op/txn/txn_claims.h"
#include "proto/text.h"

#include <string.h>

#define DIGITS         "0123456789"
#define HEX_DIGITS     DIGITS "abcdef"
#define PROCESS_DIGITS 16U /* see coord_op_id */

static bool is_number(const char *text)
{
    return *text && text[strspn(text, DIGITS)] == '\0';
}

/* True if the id ends as one from coord_op_id does: "-<process>-<number>". */
static bool ends_in_op_id(const char *xid)
{
    const char *dash = strrchr(xid, '-');
    if (dash == NULL || (size_t)(dash - xid) <= PROCESS_DIGITS || !is_number(dash + 1))
        return false;
    const char *process = dash - PROCESS_DIGITS;
    return process[-1] == '-' && strspn(process, HEX_DIGITS) == PROCESS_DIGITS;
}

enum own_id own_id_kind(const char *xid)
{
    const char *colon = strchr(xid, ':');
    if (chxa_has_prefix(xid, "branch.") || chxa_has_prefix(xid, "copy."))
        return OWN_BRANCH;
    if (chxa_has_prefix(xid, "chxa-unnamed:"))
        return OWN_UNNAMED;
    if (chxa_has_prefix(xid, SQL_XID_PREFIX))
        return ends_in_op_id(xid) ? OWN_SQL : OWN_NONE;
    if (chxa_has_prefix(xid, INSERT_XID_PREFIX))
        return ends_in_op_id(xid) ? OWN_INSERT : OWN_NONE;
    if (colon == NULL || strspn(colon + 1, HEX_DIGITS) != HASH_HEX_BYTES ||
        colon[1 + HASH_HEX_BYTES])
        return OWN_NONE;
    return chxa_has_prefix(xid, "rows:") || chxa_has_prefix(xid, "part:") ? OWN_CLAIM : OWN_NONE;
}

/* True if the id has the node, epoch and random number of the process that wrote the record. */
static bool is_of_its_writer(const struct chxa_record *record)
{
    const char *made = strchr(record->xid, ':') + 1;
    return strncmp(made, record->op_id, (size_t)(strrchr(made, '-') + 1 - made)) == 0;
}

enum own_id own_id_of(const struct chxa_record *record)
{
    enum own_id kind = own_id_kind(record->xid);
    if (kind == OWN_BRANCH)
        return record->parent ? kind : OWN_NONE;
    if (record->sink || record->prepared_ms) /* whoever prepares has taken the id */
        return OWN_NONE;
    if (kind == OWN_UNNAMED)
        return kind;
    if (kind == OWN_SQL || kind == OWN_INSERT)
        return is_of_its_writer(record) ? kind : OWN_NONE;
    return record->meta && !record->has_writes ? kind : OWN_NONE;
}
