/* SPDX-License-Identifier: Apache-2.0
 *
 * See staging_reads.h.
 */
#include "staging/delete/staging_reads.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"
#include "staging/part_dirs.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define FILE_HEAD    "reads-"
#define READS_FORMAT 1

int staged_reads_add(const char *root, const char *xid, uint64_t number, const json_t *notes,
                     bool durable, struct error *error)
{
    int staged = -1;
    if (dirs_open_staged(root, xid, true, &staged, error))
        return error->code;
    char *tables = mem_made(json_dumps(notes, JSON_COMPACT));
    char *text = mem_printf("{\"format\":%d,\"tables\":%s}\n", READS_FORMAT, tables);
    char *name = mem_printf(FILE_HEAD "%" PRIu64, number);
    int result = dirs_write_file(root, staged, name, text, durable);
    dirs_close(&staged);
    free(name);
    free(text);
    free(tables);
    return dirs_failed(error, result, "note a transaction's reads under", root, STAGING_AREA);
}

/* A file without its last newline was cut by a crash, so its statement has not run. */
static int load_file(void *all, int dir, const struct dirent64 *entry)
{
    struct buf text = {0};
    if (!chxa_has_prefix(entry->d_name, FILE_HEAD))
        return 0;
    int result = dirs_read_file(dir, entry->d_name, 0, &text);
    if (result == 0 && strchr(buf_str(&text), '\n')) {
        json_t *file = json_loads(text.data, 0, NULL);
        if (member_number(file, "format") != READS_FORMAT ||
            json_array_append(all, json_object_get(file, "tables")))
            result = -EBADMSG;
        json_decref(file);
    }
    buf_clear(&text);
    return result;
}

int staged_reads_load(const char *root, const char *xid, json_t *all, struct error *error)
{
    int staged = -1;
    if (dirs_open_staged(root, xid, false, &staged, error))
        return error->code;
    return dirs_failed(error, staged < 0 ? 0 : dirs_each(staged, load_file, all),
                       "read the notes of a transaction's reads under", root, STAGING_AREA);
}
