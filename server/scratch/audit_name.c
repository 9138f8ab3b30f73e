/* SPDX-License-Identifier: Apache-2.0
 *
 * See audit_name.h.
 */
#include "scratch/audit_name.h"

#include "base/mem.h"
#include "sql/sql.h"

#include <string.h>

#define JOINT "__"
/* A dropped table's file is named <database>.<table>.<UUID>.sql, which must fit into 255 bytes. */
#define NAMES_BYTES_MAX 213U

char *audit_name(const char *xid, const char *database, const char *table)
{
    return mem_printf("%s" JOINT "%s" JOINT "%s", xid, database, table);
}

/* Returns the text after the first "__" that has a name before it; "" if there is none. */
static const char *after_separator(const char *text)
{
    const char *joint = *text ? strstr(text + 1, JOINT) : NULL;
    return joint ? joint + strlen(JOINT) : "";
}

bool audit_name_matches(const char *name)
{
    return *after_separator(after_separator(name)) != '\0';
}

size_t audit_name_excess(const char *database, const char *name)
{
    struct buf file = {0};
    sql_file_name(&file, database, strlen(database));
    sql_file_name(&file, name, strlen(name));
    size_t excess = file.len > NAMES_BYTES_MAX ? file.len - NAMES_BYTES_MAX : 0;
    buf_clear(&file);
    return excess;
}
