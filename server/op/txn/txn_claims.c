/* SPDX-License-Identifier: Apache-2.0
 *
 * See txn_claims.h.
 */
#include "op/txn/txn_claims.h"

#include "base/mem.h"
#include "op/txn/txn_writes.h"
#include "proto/text.h"
#include "record/record_delete.h"
#include "record/record_overwrite.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

/* Twice the largest window that ClickHouse has by default. It too remembers only the last blocks. */
#define CLAIMS_MAX 20000U

#define HEX4 "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]"
#define LOAD "load:*:" HEX4 HEX4 HEX4 HEX4
#define UUID HEX4 HEX4 "-" HEX4 "-" HEX4 "-" HEX4 "-" HEX4 HEX4 HEX4

/* The ids that chxa's clients make up: Python, chxa load, Spark and JDBC. So do they their write ids. */
static const char *const made_up[] = {"chxa-unnamed:*", LOAD, "spark." UUID, "*jdbc-" UUID};

static bool is_unnamed(const char *xid, bool has_write_id)
{
    for (size_t i = 0; i < sizeof made_up / sizeof *made_up; i++)
        if (fnmatch(made_up[i], xid, 0) == 0)
            return true;
    return !has_write_id &&
           (chxa_has_prefix(xid, SQL_XID_PREFIX) || chxa_has_prefix(xid, INSERT_XID_PREFIX));
}

bool txn_claims_are_needed(const struct chxa_record *record, bool has_write_id)
{
    return record->sink == NULL && is_unnamed(record->xid, has_write_id);
}

bool txn_claims_may_name_root(const struct chxa_record *branch)
{
    return branch->parent && !branch->copy_of && is_unnamed(branch->parent, false);
}

bool txn_claims_may_have_twins(const struct chxa_record *record)
{
    return record->sink == NULL && record->n_writes > 1 && fnmatch(LOAD, record->xid, 0) == 0;
}

/* True if a second run would first remove the rows of this write. */
static bool is_replaced(const struct chxa_record *record, const struct chxa_write *write)
{
    if (!removal_in(record))
        return false;
    const struct chxa_write *deletion = delete_find(record, &write->target);
    if (deletion) /* a later one is known to miss them */
        return deletion->seq <= write->seq;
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

/* The same for the rows that a view has made of it in the claim's table. */
static bool is_view_replaced(const struct chxa_record *record, const struct chxa_write *write,
                             const struct claim *claim)
{
    json_t *table = mem_made(json_object());
    char *name = mem_printf("%s.%s", claim->database, claim->table);
    json_object_set_new(table, name, json_true());
    bool is = false;
    for (const struct chxa_write *it = record->writes;
         !is && it < record->writes + record->n_writes; it++) {
        if (it->dropped || !delete_names_table(table, it))
            continue;
        if (claim->on_shards)
            is = it->sent.n && it->seq <= write->seq &&
                 (it->condition || (it->truncates && !it->drops));
        else if (strcmp(it->write_id, write->write_id) == 0)
            is = is_replaced(record, it);
    }
    free(name);
    json_decref(table);
    return is;
}

/* Appends the write's claims, except those for a view's table that a second run would reload. */
static void collect_write(const struct chxa_record *record, const struct chxa_write *write,
                          struct claims *claims)
{
    size_t n = claims->n;
    struct claim judged = {};
    bool is_left_out = false;
    claims_of_entry(write, claims);
    if (!removal_in(record))
        return;
    for (size_t i = n; i < claims->n; i++) {
        const struct claim claim = claims->items[i];
        /* A list has each text only once. */
        if (claim.by_view && (claim.database != judged.database || claim.table != judged.table)) {
            is_left_out = is_view_replaced(record, write, &claim);
            judged = claim;
        }
        if (!claim.by_view || !is_left_out)
            claims->items[n++] = claim;
    }
    claims->n = n;
}

void txn_claims_collect(const struct chxa_record *record, struct claims *claims)
{
    size_t i = txn_claims_are_needed(record, false) ? record->n_writes : 0;
    while (i-- > 0 && claims->n < CLAIMS_MAX) {
        const struct chxa_write *write = &record->writes[i];
        if (write->claim && !write->dropped && !is_replaced(record, write))
            collect_write(record, write, claims);
    }
}

/* Two runs must make their claims in the same order, or each could take one that the other needs. */
static int by_name(const void *left, const void *right)
{
    int64_t one = ((const struct claim *)left)->name, other = ((const struct claim *)right)->name;
    return (one > other) - (one < other);
}

char *txn_claims_encode(const struct txn *txn)
{
    const struct chxa_record *record = &txn->record;
    struct claims claims = {};
    txn_claims_collect(record, &claims);
    if (claims.n == 0)
        return NULL;
    qsort(claims.items, claims.n, sizeof *claims.items, by_name);
    json_t *changes = mem_made(json_object()), *merged = mem_made(json_object());
    for (size_t i = 0; i < record->n_writes; i++)
        if (record->writes[i].merged)
            json_object_set_new(merged, record->writes[i].write_id, json_true());
    for (const struct claim *claim = claims.items; claim < claims.items + claims.n; claim++) {
        char xid[CLAIM_XID_BYTES];
        json_t *stale = json_object_get(txn->stale_claims, claim_xid(claim, xid));
        if (json_is_null(stale))
            continue;
        /* Of two equal writes, either one may be the last whose rows are left. */
        bool is_mixed = json_object_get(merged, claim->write_id) || json_object_get(changes, xid);
        json_t *meta =
            json_pack("{s:s, s:I, s:o*}", "xid", record->xid, "created_ms",
                      (json_int_t)record->created_ms, "is_mixed", is_mixed ? json_true() : NULL);
        claim_put_meta(claim, meta);
        json_object_set_new(changes, xid,
                            json_pack("{s:o, s:O*}", "meta", meta, "replaces", stale));
    }
    char *text = json_object_size(changes) ? mem_made(json_dumps(changes, JSON_COMPACT)) : NULL;
    json_decref(merged);
    json_decref(changes);
    claims_clear(&claims);
    return text;
}
