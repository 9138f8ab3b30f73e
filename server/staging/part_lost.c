/* SPDX-License-Identifier: Apache-2.0
 *
 * Rows that were set aside: transactions' folders in <root>/chxa/lost. See part_files.h. Threads:
 * any worker.
 *
 * A folder moves with a single rename, so its rows are always in exactly one place: staged, or set
 * aside. The journal moves with it, so after a restore it still shows which parts were sent to
 * ClickHouse. The file "record" is a copy of the store's record from the prepare.
 */
#include "staging/part_files.h"

#include "base/mem.h"
#include "staging/delete/staging_kept.h"
#include "staging/part_dirs.h"
#include "staging/staging_format.h"
#include "staging/staging_journal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define RECORD_BYTES_MAX (1u << 30)

/* ---- setting aside ---- */

static int set_aside(int area, const char *name)
{
    int lost = dirs_make_at(area, STAGING_LOST);
    if (lost < 0)
        return lost;
    staged_kept_drop(area, name); /* or rows that were deleted would live on there */
    int number = dirs_rename(area, name, lost, name);
    for (unsigned i = 2; number == -EEXIST; i++) {
        char *later = mem_printf("%s@%u", name, i);
        number = dirs_rename(area, name, lost, later);
        free(later);
    }
    dirs_close(&lost);
    return number;
}

int staged_set_aside(const char *root, const char *name, struct error *error)
{
    int area;
    int number = dirs_open_area(root, false, &area);
    if (number == 0 && area >= 0)
        number = set_aside(area, name);
    dirs_close(&area);
    if (number == 0 || number == -ENOENT)
        return 0;
    return dirs_folder_failed(error, number, "set aside", root, false, name);
}

/* ---- the record ---- */

/* Always writes a new file, because a write error on the old one would not be reported again. */
static int write_record(int folder, const char *text, bool durable)
{
    if (text == NULL)
        return unlinkat(folder, RECORD_FILE, 0) == 0 || errno == ENOENT ? 0 : -errno;
    return dirs_put_file(folder, RECORD_FILE, text, strlen(text), 0600, durable);
}

int staged_note_record(const char *xid, char *const *roots, size_t n_roots, const char *text,
                       bool durable, struct error *error)
{
    for (size_t i = 0; i < n_roots; i++) {
        int staged;
        int result = dirs_open_staged(roots[i], xid, false, &staged, error);
        if (result != 0)
            return result;
        int number = staged < 0 ? 0 : write_record(staged, text, durable);
        dirs_close(&staged);
        result = dirs_failed(error, number, "write a transaction's record under", roots[i],
                             STAGING_AREA);
        if (result != 0)
            return result;
    }
    return 0;
}

int staged_record(const char *root, bool in_lost, const char *name, char **ret_text,
                  bool *ret_was_there, struct error *error)
{
    int folder;
    int number = dirs_open_folder(root, in_lost, name, &folder);
    *ret_was_there = folder >= 0;
    *ret_text = NULL;
    int code = folder < 0 ? 0 : staging_format_check(folder, true, root, in_lost, name, error);
    if (code) {
        dirs_close(&folder);
        return code;
    }
    struct buf text = {0};
    if (number == 0 && folder >= 0)
        number = dirs_read_file(folder, RECORD_FILE, RECORD_BYTES_MAX, &text);
    *ret_text = text.len ? buf_take(&text) : NULL;
    dirs_close(&folder);
    if (number == -ENOENT)
        number = 0;
    return dirs_folder_failed(error, number, "read the record in", root, in_lost, name);
}

int staged_look(const char *root, bool in_lost, const char *name, const struct chxa_record *record,
                bool *staged, bool *left, struct error *error)
{
    struct staging_journal journal = {0};
    int folder;
    int number = dirs_open_folder(root, in_lost, name, &folder);
    if (number == 0 && folder >= 0)
        number = staging_journal_read(folder, &journal);
    for (size_t i = 0; number == 0 && folder >= 0 && i < record->n_writes; i++)
        for (size_t j = 0; j < record->writes[i].n_parts; j++, staged++) {
            const struct chxa_part *part = &record->writes[i].parts[j];
            struct staged_note note = staging_journal_note(&journal, part->number);
            if (part_restored_inode(folder, staged_part_name(part->number).text, part, &number))
                *staged = *staged || !note.done;
            else if (strcmp(record->writes[i].target.roots[part->disk], root) == 0)
                *left = true;
            if (note.sent || note.inode || note.done)
                *left = true;
        }
    staging_journal_clear(&journal);
    dirs_close(&folder);
    return dirs_folder_failed(error, number, "look into", root, in_lost, name);
}

int staged_has_any(const char *root, const char *name, const struct chxa_record *record,
                   bool *ret_has, struct error *error)
{
    int folder;
    int number = dirs_open_folder(root, false, name, &folder);
    bool has = false;
    for (size_t i = 0; folder >= 0 && i < record->n_writes; i++)
        for (size_t j = 0; !has && j < record->writes[i].n_parts; j++)
            has = dirs_inode(folder, staged_part_name(record->writes[i].parts[j].number).text,
                             &number) != 0;
    dirs_close(&folder);
    *ret_has = has || number;
    return dirs_folder_failed(error, number, "look into", root, false, name);
}

bool staged_was_decided(const char *root, bool in_lost, const char *name)
{
    struct staging_journal journal = {0};
    int folder;
    bool decided = false;
    if (dirs_open_folder(root, in_lost, name, &folder) == 0 && folder >= 0 &&
        staging_journal_read(folder, &journal) == 0)
        for (size_t i = 0; !decided && i < journal.n_notes; i++)
            decided = journal.notes[i].inode || journal.notes[i].sent || journal.notes[i].done;
    staging_journal_clear(&journal);
    dirs_close(&folder);
    return decided;
}

/* ---- putting back ---- */

int staged_put_back(const char *root, const char *name, const char *xid, const char *text,
                    struct error *error)
{
    char to[STAGING_DIR_BYTES_MAX + 1];
    int folder, area = -1, lost = -1;
    staging_dir_name(xid, to);
    int number = dirs_open_folder(root, true, name, &folder);
    if (number == 0)
        number = folder < 0 ? -ENOENT : write_record(folder, text, false);
    if (number == 0 && syncfs(folder) != 0)
        number = -errno;
    if (number == 0)
        number = dirs_open_area(root, false, &area);
    if (number == 0)
        number = dirs_open_area(root, true, &lost);
    if (number == 0)
        number = dirs_rename(lost, name, area, to);
    if (number == 0 && (fsync(area) != 0 || fsync(lost) != 0))
        number = -errno;
    dirs_close(&lost);
    dirs_close(&area);
    dirs_close(&folder);
    return dirs_folder_failed(error, number, "put back", root, true, name);
}
