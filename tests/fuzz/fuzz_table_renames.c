/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzz target of the renames that system.mutations lists. The first line is a column, and each other line an ALTER.
 */
#include "fuzz/target.h"
#include "tables/schema/table_renames.h"

#define ALTERS_MAX 16

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = fuzz_text(data, size), *rest = text;
    const char *column = strsep(&rest, "\n"), *alters[ALTERS_MAX];
    size_t n = 0, n_renames = 0;
    for (; rest && n < ALTERS_MAX; n++) {
        alters[n] = strsep(&rest, "\n");
        n_renames += strstr(alters[n], "RENAME COLUMN ") && strstr(alters[n], " TO ");
    }
    char *name = table_renames_follow(alters, n, column);
    assert(n_renames > 0 || (name && strcmp(name, column) == 0));
    free(name);
    name = table_renames_origin(alters, n, column);
    assert(n_renames > 0 || (name && strcmp(name, column) == 0));
    free(name);
    free(text);
    return 0;
}
