/* SPDX-License-Identifier: Apache-2.0
 *
 * See table_file.h.
 */
#include "tables/table_file.h"

#include "base/buf.h"
#include "staging/part_dirs.h"
#include "tables/table_stamp.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#define FILE_BYTES_MAX (64u << 20)

bool table_file_is_needed(const char *shown)
{
    return strstr(shown, "[HIDDEN") != NULL;
}

char *table_file_read(const char *server_path, const char *database, const char *name)
{
    if (server_path == NULL)
        return NULL;
    struct buf text = {0};
    char *path = table_definition_path(server_path, database, name);
    int result = dirs_read_file(AT_FDCWD, path, FILE_BYTES_MAX, &text);
    free(path);
    if (result == 0)
        return buf_take(&text);
    buf_clear(&text);
    return NULL;
}
