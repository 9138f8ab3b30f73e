/* SPDX-License-Identifier: Apache-2.0
 *
 * Cuts one JSON object into its members. Copies nothing, and leaves the finer points of the syntax
 * to ClickHouse: it only has to agree on where keys, values and the object end.
 */
#ifndef CHXA_TOOL_LOAD_OBJECT_H
#define CHXA_TOOL_LOAD_OBJECT_H

#include "client/tool/load/input/load_bytes.h"

#define LOAD_MEMBERS_MAX 100000U

struct load_member {
    const char *key, *value; /* a string without its quotes; escapes are still there */
    uint32_t key_len, value_len;
    bool is_string;
    bool is_high; /* the value has bytes that are not ASCII */
};

/* Starts zeroed, and is used again for each object. Free `members`. */
struct load_object {
    struct load_member *members;
    size_t n, room;
    const char *next;     /* after the closing brace; or the byte that is wrong */
    const char *expected; /* at that byte */
    bool has_lines;       /* there is a line end within it */
};

enum load_scan { LOAD_SCAN_DONE, LOAD_SCAN_MORE, LOAD_SCAN_WRONG };

/* Splits an object into its members. *at is '{', and [at, end) is sealed (load_bytes.h). With MORE,
 * the members so far are there; the last one has a key, and perhaps a value that does not end. */
enum load_scan load_object_scan(const char *at, const char *end, struct load_object *object);

/* Returns what follows the array or object at `at`; NULL unless it ends on the same line. */
const char *load_object_pass_nested(const char *at, const char *end, bool *high);

#endif
