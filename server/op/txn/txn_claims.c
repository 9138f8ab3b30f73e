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
#include "record/record_summary.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

/* Twice the largest window that ClickHouse has by default. It too remembers only the last blocks. */
#define CLAIMS_MAX 20000U

#define PARTS_MAX            500U /* in one claim */
#define PARTITIONS_BYTES_MAX 400U

#define HEX4 "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]"
#define UUID HEX4 HEX4 "-" HEX4 "-" HEX4 "-" HEX4 "-" HEX4 HEX4 HEX4

/* The ids that chxa's clients make up: Python, chxa load, Spark and JDBC. So do they their write ids. */
static const char *const made_up[] = {"chxa-unnamed:*", "load:*:" HEX4 HEX4 HEX4 HEX4,
                                      "spark." UUID, "*jdbc-" UUID};

/* The members of a claim that the store keeps. */
static const char *const in_meta[] = {"database",  "table",      "write_id", "sent",    "content",
                                      "on_shards", "partitions", "parts",    "is_part", "is_text"};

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

void txn_claims_collect(const struct chxa_record *record, struct claims *claims)
{
    size_t i = txn_claims_are_needed(record, false) ? record->n_writes : 0;
    while (i-- > 0 && claims->n < CLAIMS_MAX) {
        const struct chxa_write *write = &record->writes[i];
        if (write->claim && !write->dropped && !is_replaced(record, write))
            claims_of_entry(write, claims);
    }
}

/* Whole INSERTs come first, because only their claims can show an exact repeat. Otherwise two runs
 * must have the same order, or each could take a claim that the other needs. */
static int compare_claims(const void *a, const void *b)
{
    const json_t *one = *(json_t *const *)a, *other = *(json_t *const *)b;
    int64_t first = member_number(one, "hash"), second = member_number(other, "hash");
    int by_kind = (int)member_true(one, "is_part") - (int)member_true(other, "is_part");
    return by_kind ? by_kind : (first > second) - (first < second);
}

/* True if the prepare has merged parts of this INSERT, or of its views, with those of others. */
static bool is_merged(const struct chxa_record *record, size_t first)
{
    const struct chxa_write *writes = record->writes;
    for (size_t i = first; i < record->n_writes && (i == first || writes[i].view); i++)
        if (writes[i].merged)
            return true;
    return false;
}

/* Limits the claim to these partitions, unless they are unknown or too many. Frees the set. */
static void set_partitions(json_t *claim, json_t *ids)
{
    char *text = overwrite_ids_text(ids);
    json_object_del(claim, "partitions");
    if (*text && strlen(text) <= PARTITIONS_BYTES_MAX && !json_object_get(ids, ""))
        json_object_set_new(claim, "partitions", json_string(text));
    free(text);
    json_decref(ids);
}

/* Returns the set of partitions of the claim's pieces in that range. "" stands for unknown ones. */
static json_t *partitions_of_pieces(const json_t *claim, size_t first, size_t end)
{
    json_t *ids = mem_made(json_object());
    for (size_t i = first; i < end; i++) {
        const char *list = member_at(json_object_get(claim, "pieces"), i);
        if (*list)
            overwrite_ids_add(ids, list);
        else
            json_object_set_new(ids, "", json_true());
    }
    return ids;
}

/* Gives the claim of a merged write, or of one on shards, that write's partitions. */
static void add_partitions(json_t *claim, const struct chxa_write *write)
{
    const struct chxa_target table = txn_claims_table(claim);
    size_t n_pieces = json_array_size(json_object_get(claim, "pieces"));
    if (n_pieces)
        set_partitions(claim, partitions_of_pieces(claim, 0, n_pieces));
    if (write->merged == NULL || !target_equal(&write->target, &table))
        return;
    json_t *ids = mem_made(json_object());
    overwrite_ids_add(ids, write->merged);
    for (size_t i = 0; i < write->n_parts; i++)
        json_object_set_new(ids, write->parts[i].partition_id, json_true());
    set_partitions(claim, ids);
}

/* Adds a claim for each further hash of the INSERT's claim. */
static void add_part_claims(json_t *all, json_t *whole)
{
    json_t *parts = json_object_get(whole, "parts"),
           *hashes = json_object_get(whole, "part_hashes");
    size_t n = json_array_size(hashes);
    for (size_t i = n > CLAIMS_MAX ? n - CLAIMS_MAX : 0; i < n; i++) {
        json_t *claim = mem_made(json_copy(whole)), *part = json_array_get(parts, i);
        json_object_set(claim, "hash", json_array_get(hashes, i));
        json_object_set_new(claim, "is_part", json_true());
        if (i + 1 == n && member_true(whole, "ends_with_text"))
            json_object_set_new(claim, "is_text", json_true());
        else if (member_true(whole, "on_shards"))
            set_partitions(claim, partitions_of_pieces(whole, i, i + 1));
        else if (n - member_true(whole, "ends_with_text") == json_array_size(parts))
            json_object_update_new(
                claim, json_pack("{s:[O], s:s}", "parts", part, "partitions", member_at(part, 0)));
        json_array_append_new(all, claim);
    }
}

/* Returns the claims of the last writes that count, in an array. */
static json_t *collect_claims(const struct chxa_record *record)
{
    json_t *all = json_array();
    size_t i = txn_claims_are_needed(record, false) ? record->n_writes : 0;
    while (i-- > 0 && json_array_size(all) < CLAIMS_MAX) {
        const struct chxa_write *write = &record->writes[i];
        if (write->claim == NULL || write->dropped || is_replaced(record, write))
            continue;
        json_t *own = json_loads(write->claim, 0, NULL), *claim;
        size_t j = 0;
        add_partitions(json_array_get(own, 0), write);
        add_part_claims(own, json_array_get(own, 0));
        json_array_foreach (own, j, claim) {
            if (is_merged(record, i) ||
                json_array_size(json_object_get(claim, "parts")) > PARTS_MAX)
                json_object_del(claim, "parts");
            if (!is_merged(record, i))
                json_object_set_new(claim, "write_id", json_string(write->write_id));
        }
        json_array_extend(all, own);
        json_decref(own);
    }
    return all;
}

json_t *txn_claims_list(const struct chxa_record *record)
{
    json_t *all = collect_claims(record), *claims = json_object();
    size_t n = json_array_size(all);
    json_t **sorted = (json_t **)mem_array(n + 1, sizeof *sorted);
    for (size_t i = 0; i < n; i++)
        sorted[i] = json_array_get(all, i);
    qsort((void *)sorted, n, sizeof *sorted, compare_claims);
    for (size_t i = 0; i < n; i++) {
        char digest[HASH_HEX_BYTES + 1];
        char *name = mem_printf("rows %lld", (long long)member_number(sorted[i], "hash"));
        struct hash *hash = hash_new();
        hash_text(hash, name);
        hash_final(hash, digest);
        char *xid = mem_printf(CHXA_CLAIM_PREFIX "%s", digest);
        /* Of two equal writes, either one may be the last whose rows are left. */
        json_t *twin = json_object_get(claims, xid);
        json_object_del(twin, "write_id");
        json_object_del(twin, "parts");
        if (twin == NULL)
            json_object_set(claims, xid, sorted[i]);
        free(xid);
        free(name);
    }
    free((void *)sorted);
    json_decref(all);
    return claims;
}

/* True if the entry has a part in one of these partitions, or may have. */
static bool touches(const struct chxa_write *write, const json_t *ids)
{
    json_t *listed = write->listed_parts ? chxa_summary_show_parts(write->listed_parts) : NULL;
    bool does = write->parts_dropped && listed == NULL;
    for (size_t i = 0; i < write->n_parts; i++)
        does = does || json_object_get(ids, write->parts[i].partition_id);
    for (size_t i = 0; i < json_array_size(listed); i++)
        does = does || json_object_get(ids, member_text(json_array_get(listed, i), "partition_id"));
    json_decref(listed);
    return does;
}

/* Returns the set of partitions that a claim is limited to, or NULL. It says nothing about views. */
static json_t *partitions_of(const struct chxa_record *record, const json_t *claim, bool with_views)
{
    const char *list = member_text(claim, "partitions");
    for (size_t i = 0; with_views && i < record->n_writes; i++)
        if (record->writes[i].view)
            return NULL;
    if (*list == '\0' || member_true(claim, "on_shards"))
        return NULL;
    json_t *ids = mem_made(json_object());
    overwrite_ids_add(ids, list);
    return ids;
}

struct chxa_record txn_claims_narrow(const struct chxa_record *record, const json_t *claim,
                                     bool with_views)
{
    const struct chxa_target table = txn_claims_table(claim);
    /* A share has an id of its own. */
    const char *write_id = member_true(claim, "on_shards") ? "" : member_text(claim, "write_id");
    json_t *ids = partitions_of(record, claim, with_views);
    struct chxa_record own = *record;
    own.writes = mem_array(record->n_writes + 1, sizeof *own.writes);
    own.n_writes = 0;
    for (size_t i = 0; i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        const char *last = own.n_writes ? own.writes[own.n_writes - 1].write_id : "";
        if ((*write_id && strcmp(write->write_id, write_id) != 0) || (ids && !touches(write, ids)))
            continue;
        if (target_equal(&write->target, &table) ||
            (with_views && strcmp(write->write_id, last) == 0))
            own.writes[own.n_writes++] = *write;
    }
    json_decref(ids);
    if (own.n_writes == 0)
        own.total_parts = 0;
    own.attached = NULL; /* or it would be judged as a named load */
    return own;
}

char *txn_claims_encode(const struct txn *txn)
{
    const struct chxa_record *record = &txn->record;
    json_t *claims = txn_claims_list(record), *changes = json_object(), *claim;
    const char *xid;
    json_object_foreach (claims, xid, claim) {
        json_t *stale = json_object_get(txn->stale_claims, xid);
        if (json_is_null(stale))
            continue;
        json_t *meta = json_pack("{s:s, s:I}", "xid", record->xid, "created_ms",
                                 (json_int_t)record->created_ms);
        for (size_t i = 0; i < sizeof in_meta / sizeof *in_meta; i++)
            json_object_set(meta, in_meta[i], json_object_get(claim, in_meta[i]));
        json_object_set_new(changes, xid,
                            json_pack("{s:o, s:O*}", "meta", meta, "replaces", stale));
    }
    char *text = json_object_size(changes) ? mem_made(json_dumps(changes, JSON_COMPACT)) : NULL;
    json_decref(changes);
    json_decref(claims);
    return text;
}
