/* SPDX-License-Identifier: Apache-2.0
 *
 * See txn_claims.h.
 */
#include "op/txn/txn_claims.h"

#include "base/hash.h"
#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "proto/member.h"
#include "proto/text.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"
#include "sql/sql.h"

#include <fnmatch.h>
#include <stdlib.h>

/* They must fit into one change. A second run of a job with more tables meets those of its first. */
#define CLAIMS_MAX 100U
#define PARTS_MAX  500U /* that they list */

#define HEX4 "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]"
#define UUID HEX4 HEX4 "-" HEX4 "-" HEX4 "-" HEX4 "-" HEX4 HEX4 HEX4

/* The ids that chxa's clients make up: Python, chxa load, Spark and JDBC. So do they their write ids. */
static const char *const made_up[] = {"chxa-unnamed:*", "load:*:" HEX4 HEX4 HEX4 HEX4,
                                      "spark." UUID, "*jdbc-" UUID};

bool txn_claims_are_needed(const struct chxa_record *record, bool has_write_id)
{
    if (record->sink)
        return false;
    for (size_t i = 0; i < sizeof made_up / sizeof *made_up; i++)
        if (fnmatch(made_up[i], record->xid, 0) == 0)
            return true;
    return !has_write_id && (chxa_has_prefix(record->xid, SQL_XID_PREFIX) ||
                             chxa_has_prefix(record->xid, INSERT_XID_PREFIX));
}

struct chxa_target txn_claims_table(const json_t *claim)
{
    return (struct chxa_target){.database = (char *)(uintptr_t)member_text(claim, "database"),
                                .table = (char *)(uintptr_t)member_text(claim, "table")};
}

/* True if a second run would first remove the rows of this write. */
static bool is_replaced(const struct chxa_record *record, const struct chxa_write *write)
{
    if (!removal_in(record))
        return false;
    if (delete_find(record, &write->target))
        return true;
    const struct chxa_write *first = overwrite_find(record, &write->target);
    if (first == NULL || !overwrite_is_drop(first) || write->shares == NULL)
        return overwrite_covers(record, write);
    json_t *dropped = overwrite_partitions(record, first), *filled = json_object(), *unused;
    overwrite_add_filled(filled, record, &write->target);
    bool covers = true;
    const char *id;
    json_object_foreach (filled, id, unused)
        covers = covers && json_object_get(dropped, id);
    json_decref(filled);
    json_decref(dropped);
    return covers;
}

/* Adds the hash of a write's claim to that of its table, so the order of the writes does not matter. */
static void add_claim(json_t *tables, json_t *claim)
{
    struct buf key = {0};
    sql_table(&key, member_text(claim, "database"), member_text(claim, "table"));
    json_t *first = json_object_get(tables, buf_str(&key));
    uint64_t sum = (uint64_t)member_number(first, "hash") + (uint64_t)member_number(claim, "hash");
    if (first)
        json_object_set_new(first, "hash", json_integer((json_int_t)(sum & INT64_MAX)));
    else if (json_object_size(tables) < CLAIMS_MAX)
        json_object_set(tables, buf_str(&key), claim);
    buf_clear(&key);
}

json_t *txn_claims_list(const struct chxa_record *record)
{
    json_t *tables = json_object(), *claims = json_object(), *claim;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (write->claim == NULL || write->dropped || is_replaced(record, write))
            continue;
        json_t *own = mem_made(json_loads(write->claim, 0, NULL));
        for (size_t j = 0; j < json_array_size(own); j++)
            add_claim(tables, json_array_get(own, j));
        json_decref(own);
    }
    const char *table;
    json_object_foreach (tables, table, claim) {
        char digest[HASH_HEX_BYTES + 1];
        char *sum = mem_printf("rows %lld", (long long)member_number(claim, "hash"));
        struct hash *hash = hash_new();
        hash_text(hash, sum);
        hash_final(hash, digest);
        char *xid = mem_printf(CHXA_CLAIM_PREFIX "%s", digest);
        json_object_set(claims, xid, claim);
        free(xid);
        free(sum);
    }
    json_decref(tables);
    return claims;
}

/* Lists the table's parts as op/dedup/part_fate.h takes them, because a restart forgets their
 * identities. Returns NULL if they are more than *room, or unknown. */
static json_t *list_parts(const struct chxa_record *record, const json_t *claim, size_t *room)
{
    const struct chxa_target table = txn_claims_table(claim);
    size_t n = 0;
    struct chxa_part *parts = record_parts(record, &table, &n);
    json_t *list = json_array();
    for (size_t i = 0; n <= *room && i < n && parts[i].content; i++)
        json_array_append_new(list, json_pack("[s, o]", parts[i].partition_id,
                                              json_sprintf("%0*llx", (int)CHXA_IDENTITY_DIGITS,
                                                           (unsigned long long)parts[i].identity)));
    free(parts);
    *room -= json_array_size(list);
    if (n && json_array_size(list) == n)
        return list;
    json_decref(list);
    return NULL;
}

char *txn_claims_encode(const struct txn *txn)
{
    const struct chxa_record *record = &txn->record;
    json_t *claims = txn_claims_list(record), *changes = json_object(), *claim;
    size_t room = PARTS_MAX;
    const char *xid;
    json_object_foreach (claims, xid, claim) {
        json_t *stale = json_object_get(txn->stale_claims, xid);
        if (json_is_null(stale))
            continue;
        const struct chxa_target table = txn_claims_table(claim);
        json_t *meta = json_pack("{s:s, s:I, s:s, s:s, s:o*}", "xid", record->xid, "created_ms",
                                 (json_int_t)record->created_ms, "database", table.database,
                                 "table", table.table, "parts", list_parts(record, claim, &room));
        json_object_set_new(changes, xid,
                            json_pack("{s:o, s:O*}", "meta", meta, "replaces", stale));
    }
    char *text = json_object_size(changes) ? mem_made(json_dumps(changes, JSON_COMPACT)) : NULL;
    json_decref(changes);
    json_decref(claims);
    return text;
}
