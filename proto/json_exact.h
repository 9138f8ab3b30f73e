/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and writes JSON without changing its numbers. jansson refuses 18446744073709551615, and
 * turns 0.1 into 0.10000000000000001, but a transaction's meta must come back as it was sent.
 *
 * Whole numbers that fit 64 bits with a sign are jansson's integers, as usual. Any other number
 * becomes a string: a NUL, then the number's text. So it reads as "" to code that expects a string.
 *
 * Pure; any thread. Memory comes from malloc, and a failure is reported.
 */
#ifndef CHXA_PROTO_JSON_EXACT_H
#define CHXA_PROTO_JSON_EXACT_H

#include <jansson.h>
#include <stdbool.h>

/* Parses JSON as json_loadb does, but keeps all numbers exact. Even with JSON_ALLOW_NUL, no string
 * should start with a NUL. */
json_t *chxa_json_load(const char *text, size_t len, size_t flags, json_error_t *where);
/* Returns the value's text as json_dumps does, with the numbers that chxa_json_load has kept. */
char *chxa_json_dump(const json_t *value, size_t flags);

/* What parsing a text would take. It costs no memory to find out. */
struct chxa_json_shape {
    size_t depth;  /* of arrays and objects within each other */
    size_t values; /* at most; an empty array or object counts twice */
};
struct chxa_json_shape chxa_json_measure(const char *text, size_t len);

#endif
