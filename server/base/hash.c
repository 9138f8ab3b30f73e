/* SPDX-License-Identifier: Apache-2.0
 *
 * See hash.h.
 */
#include "base/hash.h"

#include "base/mem.h"
#include "proto/text.h"

#include <openssl/evp.h>
#include <openssl/rand.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#define MAC_KEY_BYTES 16u /* r; the other half of Poly1305's key, s, would only mask the result */
#define MAC_TAG_BYTES 16u

struct hash {
    EVP_MD_CTX *digest; /* SHA-256; NULL if mac is used */
    EVP_MAC_CTX *mac;
    unsigned char key[2 * MAC_KEY_BYTES];
};

static EVP_MAC *poly1305;

static void require(int ok)
{
    if (ok != 1)
        abort(); /* these libcrypto calls only fail when out of memory */
}

static void fetch_poly1305(void)
{
    poly1305 = EVP_MAC_fetch(NULL, "POLY1305", NULL);
    require(poly1305 != NULL);
}

struct hash *hash_new(void)
{
    struct hash *hash = mem_alloc(sizeof *hash);
    hash->digest = EVP_MD_CTX_new();
    require(hash->digest != NULL);
    require(EVP_DigestInit_ex(hash->digest, EVP_sha256(), NULL));
    return hash;
}

struct hash *hash_new_fingerprint(const char *like)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    require(pthread_once(&once, fetch_poly1305) == 0);
    struct hash *hash = mem_alloc(sizeof *hash);
    for (size_t i = 0; like && i < MAC_KEY_BYTES; i++)
        hash->key[i] =
            (unsigned char)(chxa_hex_value(like[2 * i]) * 16 + chxa_hex_value(like[2 * i + 1]));
    if (like == NULL)
        require(RAND_bytes(hash->key, MAC_KEY_BYTES));
    hash->mac = EVP_MAC_CTX_new(poly1305);
    require(hash->mac != NULL);
    require(EVP_MAC_init(hash->mac, hash->key, sizeof hash->key, NULL));
    return hash;
}

void hash_update(struct hash *hash, const void *data, size_t len)
{
    if (hash->mac)
        require(EVP_MAC_update(hash->mac, data, len));
    else
        require(EVP_DigestUpdate(hash->digest, data, len));
}

void hash_text(struct hash *hash, const char *text)
{
    hash_update(hash, text, strlen(text) + 1);
}

void hash_final(struct hash *hash, char ret_hex[HASH_HEX_BYTES + 1])
{
    static const char digits[] = "0123456789abcdef";
    unsigned char bytes[HASH_HEX_BYTES / 2];
    size_t tag_bytes;
    if (hash->mac) {
        memcpy(bytes, hash->key, MAC_KEY_BYTES);
        require(EVP_MAC_final(hash->mac, bytes + MAC_KEY_BYTES, &tag_bytes, MAC_TAG_BYTES));
    } else {
        require(EVP_DigestFinal_ex(hash->digest, bytes, NULL));
    }
    for (size_t i = 0; i < sizeof bytes; i++) {
        ret_hex[2 * i] = digits[bytes[i] >> 4];
        ret_hex[2 * i + 1] = digits[bytes[i] & 15];
    }
    ret_hex[HASH_HEX_BYTES] = '\0';
    hash_free(hash);
}

void hash_free(struct hash *hash)
{
    if (hash == NULL)
        return;
    EVP_MD_CTX_free(hash->digest);
    EVP_MAC_CTX_free(hash->mac);
    free(hash);
}

void hash_of(const void *data, size_t len, char ret_hex[HASH_HEX_BYTES + 1])
{
    struct hash *hash = hash_new();
    hash_update(hash, data, len);
    hash_final(hash, ret_hex);
}
