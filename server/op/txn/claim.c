/* SPDX-License-Identifier: Apache-2.0
 *
 * See claim.h. In an array, a claim has only the members that differ from those of the one before.
 */
#include "op/txn/claim.h"

#include "base/mem.h"
#include "proto/member.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TEXTS(X) X(database) X(table) X(partition) X(identity) X(id) X(proof)
#define FLAGS(X) X(is_sure) X(has_token) X(has_defaults) X(on_shards) X(by_view) X(views_too)

static const char *keep(struct claims *claims, const char *text)
{
    if (text == nullptr || *text == '\0')
        return "";
    if (claims->texts == nullptr)
        claims->texts = mem_made(json_object());
    if (json_object_get(claims->texts, text) == nullptr)
        json_object_set_new_nocheck(claims->texts, text, json_string_nocheck(text));
    return member_text(claims->texts, text);
}

struct claim *claims_add(struct claims *claims, const struct claim *claim)
{
    struct claim copy = *claim;
#define KEEP(member) copy.member = keep(claims, copy.member);
    TEXTS(KEEP)
    copy.write_id = keep(claims, copy.write_id);
    claims->items = mem_grow(claims->items, claims->n, sizeof *claims->items);
    claims->items[claims->n] = copy;
    return &claims->items[claims->n++];
}

void claims_clear(struct claims *claims)
{
    free(claims->items);
    json_decref(claims->texts);
    *claims = (struct claims){};
}

const char *claim_xid(const struct claim *claim, char ret_xid[static CLAIM_XID_BYTES])
{
    char text[sizeof "rows -9223372036854775808"], digest[HASH_HEX_BYTES + 1];
    snprintf(text, sizeof text, "rows %lld", (long long)claim->name);
    struct hash *hash = hash_new();
    hash_text(hash, text);
    hash_final(hash, digest);
    snprintf(ret_xid, CLAIM_XID_BYTES, CHXA_CLAIM_PREFIX "%s", digest);
    return ret_xid;
}

enum claim_match claim_compare(const struct claim *ours, const struct claim *theirs)
{
    if (*ours->id && *theirs->id && strcmp(ours->id, theirs->id) != 0)
        return CLAIM_OTHER;
    bool is_same = ours->is_sure && ours->n_blocks == theirs->n_blocks &&
                   strcmp(ours->proof, theirs->proof) == 0;
    return is_same ? CLAIM_SAME : CLAIM_ALIKE;
}

/* ---- as JSON ---- */

static void put_number(json_t *object, const char *key, uint64_t value, uint64_t before)
{
    if (value != before)
        json_object_set_new(object, key, json_integer((json_int_t)value));
}

/* Adds the members in which the claim differs from `before`, apart from its name and write. */
static void put_members(json_t *object, const struct claim *claim, const struct claim *before)
{
#define PUT_TEXT(member)                                                                           \
    if (strcmp(claim->member, before->member) != 0)                                                \
        json_object_set_new(object, #member, json_string(claim->member));
#define PUT_FLAG(member)                                                                           \
    if (claim->member != before->member)                                                           \
        json_object_set_new(object, #member, json_boolean(claim->member));
    TEXTS(PUT_TEXT) FLAGS(PUT_FLAG) put_number(object, "block", claim->block, before->block);
    put_number(object, "blocks", claim->n_blocks, before->n_blocks);
}

static struct claim read_members(const json_t *object)
{
#define READ_TEXT(member) .member = member_text(object, #member),
#define READ_FLAG(member) .member = member_true(object, #member),
    return (struct claim){.name = member_number(object, "name"),
                          .block = (uint64_t)member_number(object, "block"),
                          .n_blocks = (uint64_t)member_number(object, "blocks"),
                          .write_id = member_text(object, "write_id"),
                          TEXTS(READ_TEXT) FLAGS(READ_FLAG)};
}

json_t *claims_encode(const struct claims *claims)
{
    json_t *array = mem_made(json_array());
    const struct claim none = read_members(nullptr);
    for (size_t i = 0; i < claims->n; i++) {
        json_t *object = json_pack("{s:I}", "name", (json_int_t)claims->items[i].name);
        put_members(object, &claims->items[i], i ? &claims->items[i - 1] : &none);
        json_array_append_new(array, object);
    }
    return array;
}

void claims_decode(const json_t *array, const char *write_id, struct claims *claims)
{
    json_t *members = mem_made(json_object());
    for (size_t i = 0; i < json_array_size(array); i++) {
        json_object_update(members, json_array_get(array, i));
        struct claim claim = read_members(members);
        claim.write_id = write_id;
        claims_add(claims, &claim);
    }
    json_decref(members);
}

/* In format 1, a claim stands for a whole INSERT, unless it has `is_part`. */
static struct claim read_format_1(const json_t *object)
{
    struct claim claim = read_members(object);
    const char *partitions = member_text(object, "partitions");
    const json_t *parts = json_object_get(object, "parts");
    claim.name = member_number(object, "hash");
    claim.n_blocks = !member_true(object, "is_part");
    claim.proof = member_text(object, "sent");
    claim.partition = strchr(partitions, ',') ? "" : partitions;
    if (json_array_size(parts) == 1) {
        claim.partition = member_at(json_array_get(parts, 0), 0);
        claim.identity = member_at(json_array_get(parts, 0), 1);
    }
    claim.has_defaults = member_true(object, "is_literal");
    return claim;
}

void claims_of_entry(const struct chxa_write *entry, struct claims *claims)
{
    json_t *stored = entry->claim ? json_loads(entry->claim, 0, nullptr) : nullptr;
    claims_decode(json_object_get(stored, "claims"), entry->write_id, claims);
    for (size_t i = 0; i < json_array_size(stored); i++) { /* format 1 is an array */
        const json_t *parts = json_object_get(json_array_get(stored, i), "part_hashes");
        struct claim claim = read_format_1(json_array_get(stored, i));
        claim.write_id = entry->write_id;
        claims_add(claims, &claim);
        claim.is_sure = false;
        for (size_t j = 0; j < json_array_size(parts); j++) {
            claim.name = json_integer_value(json_array_get(parts, j));
            claims_add(claims, &claim);
        }
    }
    json_decref(stored);
}

void claim_put_meta(const struct claim *claim, json_t *meta)
{
    const struct claim none = read_members(nullptr);
    put_members(meta, claim, &none);
    json_object_set_new(meta, "write_id", json_string(claim->write_id));
    json_object_set_new(meta, "format", json_integer(2));
}

struct claim claim_of_meta(const json_t *meta)
{
    return json_object_get(meta, "format") ? read_members(meta) : read_format_1(meta);
}
