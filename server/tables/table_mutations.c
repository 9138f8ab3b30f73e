/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_mutations.h. ClickHouse writes mutation_<number>.txt before it lists that mutation, and
 * removes the file only after it has stopped listing it.
 */
#include "tables/table_mutations.h"

#include "base/buf.h"
#include "proto/text.h"
#include "staging/part_dirs.h"

#include <string.h>

#define FILE_BYTES_MAX (1u << 20)

/* Returns 1, which ends the listing, for a mutation file that renames a column, or that cannot be
 * read or understood. */
static int file_may_rename(void *arg, int dir, const struct dirent64 *entry)
{
    (void)arg;
    if (!chxa_has_prefix(entry->d_name, "mutation_"))
        return 0;
    struct buf text = {0};
    bool is_harmless = dirs_read_file(dir, entry->d_name, FILE_BYTES_MAX, &text) == 0 &&
                       chxa_has_prefix(buf_str(&text), "format version: 1\n") &&
                       strstr(buf_str(&text), "RENAME COLUMN") == NULL;
    buf_clear(&text);
    return !is_harmless;
}

bool table_may_have_renames(const struct ch_table *table)
{
    bool may = table->replicated || table->tiered;
    for (size_t i = 0; !may && i < table->n_disks; i++) {
        int dir = dirs_open(table->disks[i].table_path);
        may = dir < 0 || dirs_each(dir, file_may_rename, NULL) != 0;
    }
    return may;
}
