/* SPDX-License-Identifier: Apache-2.0
 *
 * See session_trust.h.
 */
#include "callers/session_trust.h"

#include <string.h>

/* So many INSERTs of a kind look for themselves. */
#define OWN_LOOKS 2U

void session_trust_begin(struct session_trust *trust)
{
    trust->state = TRUST_SETTLED;
    memset(trust->kinds, 0, sizeof trust->kinds);
}

/* Returns a hash of the INSERT's database, table and format, as they are spelled. */
static uint64_t kind_of(const struct insert_head *head)
{
    char hex[HASH_HEX_BYTES + 1];
    uint64_t kind;
    struct hash *hash = hash_new();
    hash_text(hash, head->database ? head->database : "");
    hash_text(hash, head->table);
    hash_text(hash, head->format ? head->format : "");
    hash_final(hash, hex);
    memcpy(&kind, hex, sizeof kind);
    return kind;
}

bool session_trust_repeats(struct session_trust *trust, const struct insert_head *head)
{
    uint64_t kind = kind_of(head);
    for (size_t i = 0; i < SESSION_KINDS_MAX; i++) {
        if (trust->kinds[i].n_inserts && trust->kinds[i].kind != kind)
            continue;
        if (trust->kinds[i].n_inserts == OWN_LOOKS)
            return true;
        trust->kinds[i].kind = kind;
        trust->kinds[i].n_inserts++;
        break;
    }
    return false;
}

void session_trust_rely(struct session_trust *trust)
{
    if (trust->state == TRUST_SETTLED)
        trust->state = TRUST_OWED;
}

void session_trust_looked(struct session_trust *trust, const struct buf *answer, bool is_lost)
{
    char now[HASH_HEX_BYTES + 1];
    hash_of(answer->data, answer->len, now);
    if (trust->state == TRUST_OWED)
        trust->state = is_lost || strcmp(now, trust->answer) == 0 ? TRUST_SETTLED : TRUST_BROKEN;
    memcpy(trust->answer, now, sizeof now);
}
