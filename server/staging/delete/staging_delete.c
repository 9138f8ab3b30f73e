/* SPDX-License-Identifier: Apache-2.0
 *
 * See staging_delete.h.
 */
#include "staging/delete/staging_delete.h"

#include "base/mem.h"
#include "record/record_delete.h"
#include "sql/delete/condition.h"
#include "staging/part_dirs.h"
#include "staging/part_replaced.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define CONDITION_FILE "delete"
#define FENCE_FILE     "fence"

/* Writes one of the two files. Writes run side by side, so a condition cannot use the folder's one
 * temporary name. It needs none: nothing reads it before its write is recorded. */
static int put_file(const char *xid, const struct chxa_write *entry, const char *kind,
                    const char *text, bool durable, struct error *error)
{
    const char *root = entry->target.roots[0];
    char *name = mem_printf("%s-%" PRIu64, kind, entry->condition_number);
    int staged = -1;
    int code = dirs_need_staged(root, xid, &staged, error);
    if (code == 0) {
        int number = strcmp(kind, FENCE_FILE) == 0
                         ? dirs_put_file(staged, name, text, strlen(text), 0600, durable)
                         : dirs_write_file(root, staged, name, text, durable);
        code = dirs_failed(error, number, "write the file of a DELETE under", root, STAGING_AREA);
    }
    dirs_close(&staged);
    free(name);
    return code;
}

/* Reads one of the two files. A missing one is empty. */
static int read_file(const char *xid, const struct chxa_write *entry, const char *kind,
                     struct buf *text, struct error *error)
{
    const char *root = entry->target.roots[0];
    char *name = mem_printf("%s-%" PRIu64, kind, entry->condition_number);
    int staged = -1;
    int code = dirs_open_staged(root, xid, false, &staged, error);
    int number = staged < 0 ? 0 : dirs_read_file(staged, name, DELETE_BYTES_MAX, text);
    if (number && number != -ENOENT)
        code = dirs_failed(error, number, "read the file of a DELETE under", root, STAGING_AREA);
    dirs_close(&staged);
    free(name);
    return code;
}

int staged_delete_begin(const char *xid, const struct chxa_write *entry, const char *condition,
                        bool durable, struct error *error)
{
    int code = staged_overwrite_begin(entry->target.roots[0], xid, entry->condition_number, durable,
                                      error);
    return code ? code : put_file(xid, entry, CONDITION_FILE, condition, durable, error);
}

void joined_delete_clear(struct joined_delete *joined)
{
    buf_clear(&joined->condition);
    free(joined->partition);
    *joined = (struct joined_delete){0};
}

int staged_delete_join(const struct chxa_record *record, const struct chxa_target *table,
                       struct joined_delete *joined, struct error *error)
{
    const char *joint = "";
    int code = 0;
    joined_delete_clear(joined);
    for (size_t i = 0; code == 0 && i < record->n_writes; i++) {
        const struct chxa_write *entry = &record->writes[i];
        struct buf text = {0};
        char hash[HASH_HEX_BYTES + 1];
        if (!delete_is_for(entry, table))
            continue;
        code = read_file(record->xid, entry, CONDITION_FILE, &text, error);
        hash_of(buf_str(&text), text.len, hash);
        if (code == 0 && strcmp(hash, entry->condition) != 0)
            code = error_set_caused(
                error, CHXA_E_PARTS_LOST, CAUSE_PARTS_GONE,
                "hazard: the condition of the DELETE for %s.%s is gone or damaged: it was in the "
                "file " CONDITION_FILE "-%" PRIu64 " of the transaction's folder under %s/chxa",
                table->database, table->table, entry->condition_number, entry->target.roots[0]);
        char *id = condition_partition(buf_str(&text));
        bool agrees =
            *joint == '\0' || (id && joined->partition && strcmp(id, joined->partition) == 0);
        mem_replace(&joined->partition, agrees ? id : NULL);
        free(id);
        joined->erases |= condition_erases(buf_str(&text));
        buf_printf(&joined->condition, "%s(%s)", joint, buf_str(&text));
        buf_clear(&text);
        joint = " OR ";
    }
    return code;
}

int staged_delete_note(const char *xid, const struct chxa_write *entry, const char *word,
                       bool durable, struct error *error)
{
    const char *root = entry->target.roots[0];
    struct buf line = {0};
    int staged = -1;
    int code = dirs_need_staged(root, xid, &staged, error);
    buf_printf(&line, "%s %" PRIu64 " ;\n", word, entry->condition_number);
    if (code == 0)
        code = dirs_failed(error, staging_journal_add(staged, &line, durable),
                           "write the journal under", root, STAGING_AREA);
    dirs_close(&staged);
    buf_clear(&line);
    return code;
}

int staged_delete_fence(const char *xid, const struct chxa_write *entry, const char *fence,
                        bool durable, struct error *error)
{
    int code = put_file(xid, entry, FENCE_FILE, fence, durable, error);
    return code ? code : staged_delete_note(xid, entry, "sent", durable, error);
}

int staged_delete_read(const char *xid, const struct chxa_write *entry,
                       struct staged_note *ret_note, char **fence, struct error *error)
{
    struct buf name = {0};
    int code = staged_overwrite_read(entry->target.roots[0], xid, entry->condition_number, ret_note,
                                     error);
    if (code == 0 && ret_note->sent)
        code = read_file(xid, entry, FENCE_FILE, &name, error);
    if (code == 0)
        mem_replace(fence, name.len ? name.data : NULL);
    buf_clear(&name);
    return code;
}
