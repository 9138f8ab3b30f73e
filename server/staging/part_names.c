/* SPDX-License-Identifier: Apache-2.0
 *
 * Names of part directories and of staging folders; see part_files.h. Pure, any thread.
 */
#include "staging/part_files.h"

#include "base/hash.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define XID_KEPT_BYTES 200u
#define XID_HASH_HEX   32u
#define DATES_BYTES    17u /* 20240101_20240131 */
#define DIGITS         "0123456789"
#define LETTERS        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define NUMBER_DIGITS  19u /* of INT64_MAX */

void staging_dir_name(const char *xid, char ret_name[STAGING_DIR_BYTES_MAX + 1])
{
    size_t len = strlen(xid);
    assert(len >= 1 && len <= CHXA_XID_BYTES_MAX);
    if (len <= XID_KEPT_BYTES) {
        snprintf(ret_name, STAGING_DIR_BYTES_MAX + 1, "t-%s", xid);
        return;
    }
    char hex[HASH_HEX_BYTES + 1];
    hash_of(xid, len, hex);
    snprintf(ret_name, STAGING_DIR_BYTES_MAX + 1, "t-%.*s~%.*s", (int)XID_KEPT_BYTES, xid,
             (int)XID_HASH_HEX, hex);
}

/* Reads "_" and a decimal number without a sign or leading zeros. */
static bool number_read(const char **at, uint64_t *ret_number)
{
    const char *text = *at + 1;
    size_t digits = **at == '_' ? strspn(text, DIGITS) : 0;
    if (digits == 0 || digits > NUMBER_DIGITS || (*text == '0' && digits > 1))
        return false;
    *ret_number = strtoull(text, NULL, 10);
    *at = text + digits;
    return *ret_number <= INT64_MAX;
}

/* True for ClickHouse's working directories. Some would parse as parts, for example of a partition
 * "tmp-fetch". */
static bool is_working_name(const char *name)
{
    static const char *const prefixes[] = {"tmp",       "delete", "detached", "ignored",
                                           "attaching", "broken", "moving",   "covered",
                                           "patch",     "clone",  "deleting", "unexpected"};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++)
        if (strncmp(name, prefixes[i], strlen(prefixes[i])) == 0)
            return true;
    return false;
}

/* Returns 0 if the name does not start with a partition. */
static size_t partition_length(const char *name, bool old_syntax)
{
    if (!old_syntax)
        return is_working_name(name) ? 0 : strspn(name, DIGITS LETTERS "-");
    bool dates = strspn(name, DIGITS) == 8 && name[8] == '_' && strspn(name + 9, DIGITS) == 8;
    return dates ? DATES_BYTES : 0;
}

bool part_name_parse(const char *text, bool old_syntax, struct part_name *ret_name)
{
    struct part_name name = {.partition_len = partition_length(text, old_syntax)};
    const char *at = text + name.partition_len;
    uint64_t level, mutation = 0;
    if (name.partition_len == 0 || !number_read(&at, &name.min_block) ||
        !number_read(&at, &name.max_block) || !number_read(&at, &level) ||
        (*at && !number_read(&at, &mutation)) || *at || name.min_block > name.max_block)
        return false;
    name.merged = level != 0 || name.min_block != name.max_block;
    name.mutated = mutation != 0;
    *ret_name = name;
    return true;
}
