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

#define READS_FORMAT 1

static const char *const heads[] = {[NOTES_OF_READS] = "reads-", [NOTES_OF_REMOVAL] = "sight-"};

int staged_reads_add(const char *root, const char *xid, enum notes_kind kind, uint64_t number,
                     const json_t *notes, bool durable, struct error *error)
{
    int staged = -1;
    if (dirs_open_staged(root, xid, true, &staged, error))
        return error->code;
    char *tables = mem_made(json_dumps(notes, JSON_COMPACT));
    char *text = mem_printf("{\"format\":%d,\"tables\":%s}\n", READS_FORMAT, tables);
    char *name = mem_printf("%s%" PRIu64, heads[kind], number);
    int result = dirs_write_file(root, staged, name, text, durable);
    dirs_close(&staged);
    free(name);
    free(text);
    free(tables);
    return dirs_failed(error, result, "note a transaction's reads under", root, STAGING_AREA);
}

struct loading {
    const char *head;
    json_t *all;
};

/* A file without its last newline was cut by a crash, so its statement has not run. */
static int load_file(void *arg, int dir, const struct dirent64 *entry)
{
    const struct loading *loading = arg;
    struct buf text = {0};
    if (!chxa_has_prefix(entry->d_name, loading->head))
        return 0;
    int result = dirs_read_file(dir, entry->d_name, 0, &text);
    if (result == 0 && strchr(buf_str(&text), '\n')) {
        json_t *file = json_loads(text.data, 0, NULL);
        if (member_number(file, "format") > READS_FORMAT)
            result = -EPROTONOSUPPORT;
        else if (member_number(file, "format") != READS_FORMAT ||
                 json_array_append(loading->all, json_object_get(file, "tables")))
            result = -ENOMSG; /* unlike EBADMSG, no filesystem returns it */
        json_decref(file);
    }
    buf_clear(&text);
    return result;
}

int staged_reads_load(const char *root, const char *xid, enum notes_kind kind, json_t *all,
                      struct error *error)
{
    int staged = -1;
    if (dirs_open_staged(root, xid, false, &staged, error))
        return error->code;
    int result = staged < 0 ? 0 : dirs_each(staged, load_file, &(struct loading){heads[kind], all});
    if (result == -ENOMSG)
        return error_set_caused(
            error, CHXA_E_PARTS_LOST, CAUSE_PARTS_GONE,
            "hazard: the notes of the rows that a removal may take are damaged: "
            "they are in the files %s* of the transaction's folder under %s/chxa",
            heads[kind], root);
    return dirs_failed(error, result, "read the notes of a transaction's reads under", root,
                       STAGING_AREA);
}
