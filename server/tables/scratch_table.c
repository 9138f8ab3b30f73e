/* SPDX-License-Identifier: Apache-2.0
 *
 * See scratch_table.h.
 */
#include "tables/scratch_table.h"

#include "proto/grants.h"
#include "proto/text.h"

#include <string.h>

/* Fewest hex digits in a name of ours: revision 8f42924 used the time in milliseconds. */
#define HEX_MIN 11u

/* Matches [chxad_dry_]s_<hex>_<number>[_<number>]. The hex is a random 64-bit number, so it is long: a name
 * like s_2024_01 is not ours. */
bool scratch_owns(const char *name)
{
    name += chxa_has_prefix(name, DRY_RUN_PREFIX) ? strlen(DRY_RUN_PREFIX) : 0;
    size_t hex = strncmp(name, "s_", 2) == 0 ? strspn(name + 2, "0123456789abcdef") : 0;
    const char *number = hex >= HEX_MIN && name[2 + hex] == '_' ? name + 3 + hex : "";
    return *number && number[strspn(number, "0123456789_")] == '\0';
}
