/* SPDX-License-Identifier: Apache-2.0
 *
 * The shares that a write names (record_branch.h says what a share is). They are stored as the text
 * of a JSON array, and parsed once, when the write gets that text:
 *   [{"node": "n2", "id": "share.<token>.…", "cluster": "main", "shard": 2, "rows": 10, …}]
 *
 * Pure; any thread.
 */
#ifndef CHXA_RECORD_SHARE_H
#define CHXA_RECORD_SHARE_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A share has the highest of these numbers whose field it has. */
#define CHXA_SHARE_FORMAT_WITH_VIEWS     2
#define CHXA_SHARE_FORMAT_WITH_COMBINING 3
#define CHXA_SHARE_FORMAT_WITH_REPLICAS  4
#define CHXA_SHARE_FORMAT_WITH_DELETES   5
#define CHXA_SHARE_FORMAT                5 /* the newest that we read */

/* The C type of each kind of share.def. */
#define CHXA_SHARE_TEXT(name)   const char *name
#define CHXA_SHARE_NUMBER(name) uint64_t name
#define CHXA_SHARE_FLAG(name)   bool name
#define CHXA_SHARE_OBJECT(name) json_t *name
#define CHXA_SHARE_ARRAY(name)  json_t *name

/* It borrows everything from its list, and nobody changes it. */
struct chxa_share {
#define SHARE(kind, name, stored) CHXA_SHARE_##kind(name);
#include "record/share.def"
};

struct chxa_shares {
    struct chxa_share *items;
    size_t n;
    json_t *json; /* owns what the items point to */
};

/* Parses a stored text. Returns false if it is damaged, or has a share of a newer format. */
bool chxa_shares_parse(const char *text, struct chxa_shares *ret_shares);
void chxa_shares_clear(struct chxa_shares *shares);

#endif
