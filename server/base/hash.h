/* SPDX-License-Identifier: Apache-2.0
 *
 * Incremental libcrypto digests in lower-case hex: SHA-256 (FIPS 180-4), and body fingerprints. Any
 * thread, one at a time per hash. Never fails.
 *
 * A fingerprint shows whether a resent body is the same. It consists of a fresh 16-byte key and the
 * 16-byte Poly1305 tag under that key (RFC 8439, s = 0). Two different bodies of up to 10 GB
 * collide with a probability below 2^-73, even crafted ones, because their author did not know the
 * key. It is three times as fast as SHA-256 with CPU support, and ten times as fast without.
 */
#ifndef CHXA_BASE_HASH_H
#define CHXA_BASE_HASH_H

#include <stddef.h>

#define HASH_HEX_BYTES 64u

struct hash;

struct hash *hash_new(void);
void hash_update(struct hash *hash, const void *data, size_t len);
/* Includes the NUL, so that the boundaries between strings affect the hash. */
void hash_text(struct hash *hash, const char *text);
/* Writes the hex digest, or fingerprint, and frees the hash. */
void hash_final(struct hash *hash, char ret_hex[HASH_HEX_BYTES + 1]);
/* Frees without a result; NULL is fine. */
void hash_free(struct hash *hash);
void hash_of(const void *data, size_t len, char ret_hex[HASH_HEX_BYTES + 1]);

/* like: NULL for a fresh key, or a fingerprint whose key is reused, so that equal bodies match. */
struct hash *hash_new_fingerprint(const char *like);

#endif
