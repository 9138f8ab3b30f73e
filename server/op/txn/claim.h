/* SPDX-License-Identifier: Apache-2.0
 *
 * A *claim* says that an INSERT has brought a block into a table that deduplicates. It is named after the
 * table and after what ClickHouse compares: the block's id, or the checksum of its part. So two INSERTs
 * have a claim in common if ClickHouse would drop a block of the second.
 *
 * op/write/job/write_claims.c makes a write's claims, and its entry keeps them. txn_claims.h puts them
 * into the store.
 *
 * Pure; any thread.
 */
#ifndef CHXA_OP_TXN_CLAIM_H
#define CHXA_OP_TXN_CLAIM_H

#include "base/hash.h"
#include "record/record.h"

#include <jansson.h>

constexpr size_t CLAIM_XID_BYTES = sizeof CHXA_CLAIM_PREFIX + HASH_HEX_BYTES;

/* Its texts are borrowed, and never null. */
struct claim {
    int64_t name;
    const char *database, *table; /* whose window would know the block; on shards, theirs */
    const char *write_id;         /* of the INSERT; "" if a stored claim does not say */
    /* The INSERT has n_blocks blocks, counted from 0. One of them may have several claims. */
    uint64_t block, n_blocks;
    const char *partition; /* that the block has filled in that table; "" if that is unknown */
    const char *identity;  /* of its part there, in hex; "" if that is unknown */
    const char *id;        /* ClickHouse's for the block, or a checksum in its place; or "" */
    const char *proof;     /* what else must be equal for equal rows; "" if the name is enough */
    bool is_sure;          /* if that table drops the block, ClickHouse stores nothing of it */
    bool has_token;        /* the name says nothing about the rows */
    bool has_defaults;     /* the name leaves out the values of defaults, such as now() */
    bool on_shards;        /* the rows go through a Distributed table */
    bool by_view;          /* a view fills that table */
    bool views_too;        /* the INSERT's settings let views deduplicate */
};

/* A list that owns its texts. Start with it zeroed. */
struct claims {
    struct claim *items;
    size_t n;
    json_t *texts;
};

/* Appends a copy, and returns it. It moves with the next call. */
struct claim *claims_add(struct claims *claims, const struct claim *claim);
void claims_clear(struct claims *claims);

/* Returns the id of its record in the store. */
const char *claim_xid(const struct claim *claim, char ret_xid[static CLAIM_XID_BYTES]);

enum claim_match {
    CLAIM_OTHER, /* ClickHouse would tell the two blocks apart */
    CLAIM_ALIKE, /* it would drop ours, but that does not prove a repeat of their INSERT */
    CLAIM_SAME,  /* if each block of ours has such a claim of one INSERT, it repeats that one */
};
/* Compares two claims of the same name. */
enum claim_match claim_compare(const struct claim *ours, const struct claim *theirs);

/* Returns a new array for an entry's `claim`, or for the answer to a share. */
json_t *claims_encode(const struct claims *claims);
/* Appends those of such an array. */
void claims_decode(const json_t *array, const char *write_id, struct claims *claims);
/* Appends those of an entry, which may have none. */
void claims_of_entry(const struct chxa_write *entry, struct claims *claims);

/* Adds what the store keeps of a claim to the meta of its record. */
void claim_put_meta(const struct claim *claim, json_t *meta);
/* Returns the claim in such a meta, also of an older release. It has no name, and borrows the texts. */
struct claim claim_of_meta(const json_t *meta);

#endif
