/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts a part's rows from its files: part_rows_read of part_dirs.h. Blocks; any worker thread.
 *
 * The number is in count.txt. A wide part of an old-syntax table has no such file (seen on
 * 18.16.1). For those we take the uncompressed size of a Date column from checksums.txt, and divide
 * it by two. Every such table is partitioned by a Date column.
 */
#include "staging/part_dirs.h"

#include "base/buf.h"
#include "proto/text.h"
#include "sql/sql.h"
#include "staging/part_checksums.h"
#include "staging/part_files.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define COUNT_BYTES_MAX 21u /* a 64-bit number and a newline */

/* Uses the first non-empty Date column whose name has no escapes. Never reports zero rows, because
 * such a part would be skipped silently. */
static int rows_from_dates(int dir, const char *path, const char *columns, uint64_t *ret_rows,
                           struct error *error)
{
    struct part_checksums listed;
    uint64_t rows = 0;
    const char *line = columns;
    int result = part_checksums_read(dir, &listed);
    while (result == 0 && rows == 0 && (line = strchr(line, '\n')) != NULL) {
        char name[256], type[6];
        if (sscanf(++line, "`%255[^`\\\n]` %5[^\n]", name, type) != 2 || strcmp(type, "Date") != 0)
            continue;
        struct buf file = {0};
        sql_file_name(&file, name, strlen(name));
        buf_puts(&file, ".bin");
        const struct part_checksum *found = part_checksums_find(&listed, buf_str(&file));
        buf_clear(&file);
        rows = found ? found->plain_bytes / 2 : 0;
    }
    part_checksums_clear(&listed);
    if (result != 0)
        return dirs_failed(error, result, "read", path, CHECKSUMS_FILE);
    *ret_rows = rows;
    if (rows)
        return 0;
    return error_set(
        error, CHXA_E_IO_FAILED,
        "cannot count the rows of %s: it has neither count.txt nor a column of type Date", path);
}

int part_rows_read(int dir, const char *path, bool old_syntax, uint64_t *ret_rows,
                   struct error *error)
{
    struct buf text = {0};
    int result = dirs_read_file(dir, "count.txt", COUNT_BYTES_MAX, &text);
    if (result == 0 && text.len == 0) { /* some builds of ClickHouse overlook a failed write */
        buf_clear(&text);
        return error_set(error, CHXA_E_IO_FAILED,
                         "ClickHouse has left %s/count.txt empty: check that its disk is not full",
                         path);
    }
    if (result == 0) {
        if (text.data[text.len - 1] == '\n')
            text.data[--text.len] = '\0';
        bool fine = chxa_number(buf_str(&text), 0, UINT64_MAX - 1, ret_rows);
        buf_clear(&text);
        return fine ? 0
                    : error_set(error, CHXA_E_IO_FAILED, "%s/count.txt does not contain a number",
                                path);
    }
    if (result != -ENOENT || !old_syntax)
        return dirs_failed(error, result, "read", path, "count.txt");
    result = dirs_read_file(dir, "columns.txt", COLUMNS_BYTES_MAX, &text);
    if (result != 0)
        return dirs_failed(error, result, "read", path, "columns.txt");
    result = rows_from_dates(dir, path, buf_str(&text), ret_rows, error);
    buf_clear(&text);
    return result;
}

int part_count_rows(const char *table_path, const char *name, uint64_t *ret_rows,
                    struct error *error)
{
    int dir = dirs_open_below(table_path, name);
    if (dir < 0)
        return dirs_failed(error, dir, "open", table_path, name);
    int result = part_rows_read(dir, table_path, false, ret_rows, error);
    dirs_close(&dir);
    return result;
}
