/* SPDX-License-Identifier: Apache-2.0
 *
 * See staging_upgrade.h.
 */
#include "staging/staging_upgrade.h"

#include "base/clock.h"
#include "base/mem.h"
#include "record/record_summary.h"
#include "staging/part_dirs.h"
#include "staging/part_mark.h"
#include "staging/staging_journal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define JOURNAL_START "converted from 8f42924 ;\n" /* readers skip a line that they do not know */
#define PLACEHOLDER   "rows of 8f42924 without a record\n"
#define MARKER_BYTES_MAX 320u

/* ---- what a folder has ---- */

struct contents {
    struct chxa_range *sent;
    size_t n_sent;
    uint64_t *parts;
    size_t n_parts;
    bool syncing;
    bool has_format; /* so a later revision has worked on it */
};

static void contents_clear(struct contents *contents)
{
    free(contents->sent);
    free(contents->parts);
}

static int contents_visit(void *arg, int dir, const struct dirent64 *entry)
{
    struct contents *contents = arg;
    char *rest;
    struct chxa_range range = {.first = strtoull(entry->d_name, &rest, 10)};
    range.last = *rest == '-' ? strtoull(rest + 1, &rest, 10) : range.first;
    (void)dir;
    if (strcmp(entry->d_name, "format") == 0) {
        contents->has_format = true;
    } else if (strcmp(rest, ".syncing") == 0) {
        contents->syncing = true;
    } else if (strcmp(rest, ".sent") == 0) {
        contents->sent = mem_grow(contents->sent, contents->n_sent, sizeof range);
        contents->sent[contents->n_sent++] = range;
    } else if (staged_entry_number(entry->d_name)) {
        contents->parts = mem_grow(contents->parts, contents->n_parts, sizeof range.first);
        contents->parts[contents->n_parts++] = range.first;
    }
    return 0;
}

/* Lists the folder's parts and markers. Returns 0 or a negative errno, like the other static
 * functions here that take no `error`. */
static int contents_read(int folder, struct contents *ret_contents)
{
    int again = openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return again < 0 ? -errno : dirs_each(again, contents_visit, ret_contents);
}

/* Sets *ret_other if the file exists, and does not begin with `start`. Never clears it. */
static int begins_otherwise(int folder, const char *name, const char *start, bool *ret_other)
{
    char text[64] = "";
    int fd = openat(folder, name, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : -errno;
    int number = read(fd, text, strlen(start)) < 0 ? -errno : 0;
    close(fd);
    *ret_other = *ret_other || strcmp(text, start) != 0;
    return number;
}

static int folder_open(const struct staging_folder *folder, int *ret_fd)
{
    return dirs_open_folder(folder->root, folder->kind == STAGING_SET_ASIDE, folder->name, ret_fd);
}

static int folder_failed(struct error *error, int number, const struct staging_folder *folder)
{
    return dirs_folder_failed(error, number, "convert", folder->root,
                              folder->kind == STAGING_SET_ASIDE, folder->name);
}

int staging_upgrade_look(const struct staging_folder *folder, bool *ret_may_be, struct error *error)
{
    int fd, number = folder_open(folder, &fd);
    bool is_later = fd < 0 || faccessat(fd, "format", F_OK, 0) == 0;
    if (number == 0 && !is_later)
        number = begins_otherwise(fd, RECORD_FILE, PLACEHOLDER, &is_later);
    if (number == 0 && !is_later)
        number = begins_otherwise(fd, JOURNAL_FILE, JOURNAL_START, &is_later);
    dirs_close(&fd);
    *ret_may_be = !is_later;
    return folder_failed(error, number, folder);
}

/* ---- markers ---- */

static int64_t age_of(int64_t wall_ms)
{
    int64_t age_ms = clock_wall_ms() - wall_ms;
    return age_ms >= 0 && (uint64_t)age_ms <= clock_monotonic_ms() ? age_ms : -1;
}

/* Reads what the markers say of one part. ret_note->seen points into `text`. Revision 8f42924 took
 * a clone for sent as soon as it existed. */
static int note_read(int folder, const struct contents *contents, uint64_t number, struct buf *text,
                     struct staged_note *ret_note)
{
    struct staged_note note = {.number = number};
    char *name = mem_printf("%" PRIu64 ".moved", number);
    int failed = dirs_read_file(folder, name, MARKER_BYTES_MAX, text);
    free(name);
    if (failed && failed != -ENOENT)
        return failed;
    if (text->len && text->data[text->len - 1] == '\n') {
        char *at = text->data;
        at[text->len - 1] = '\0';
        note.inode = strtoull(at, &at, 10);
        note.birth_ns = strtoull(at, &at, 10);
        note.age_ms = age_of(strtoll(at, &at, 10));
        note.seen = *at == ' ' && strcmp(at, " -") != 0 ? at + 1 : NULL;
    }
    note.sent = note.inode != 0;
    for (size_t i = 0; i < contents->n_sent; i++)
        note.sent |= number >= contents->sent[i].first && number <= contents->sent[i].last;
    *ret_note = note;
    return 0;
}

static bool is_on(const struct chxa_write *write, const struct chxa_part *part, const char *root)
{
    return strcmp(write->target.roots[part->disk], root) == 0;
}

static int journal_put(int folder, const struct contents *contents, const char *root,
                       const struct chxa_record *record)
{
    struct buf lines = {0};
    int number = 0;
    buf_puts(&lines, JOURNAL_START);
    for (size_t i = 0; number == 0 && i < record->n_writes; i++)
        for (size_t j = 0; number == 0 && j < record->writes[i].n_parts; j++) {
            const struct chxa_part *part = &record->writes[i].parts[j];
            struct staged_note note = {0};
            struct buf text = {0};
            if (is_on(&record->writes[i], part, root))
                number = note_read(folder, contents, part->number, &text, &note);
            if (note.sent)
                staging_journal_write(&note, &lines);
            buf_clear(&text);
        }
    if (number == 0)
        number = dirs_put_file(folder, JOURNAL_FILE, lines.data, lines.len, 0600, true);
    buf_clear(&lines);
    return number;
}

/* ---- marks ---- */

static int mark_part(int folder, const struct contents *contents, const struct chxa_record *record,
                     struct chxa_part *part)
{
    struct staged_note note = {0};
    struct buf text = {0};
    int number = note_read(folder, contents, part->number, &text, &note);
    buf_clear(&text);
    int dir =
        number || note.sent ? -ENOENT : dirs_open_at(folder, staged_part_name(part->number).text);
    if (dir < 0)
        return dir == -ENOENT ? number : dir;
    char *mark = mem_printf("chxa %s %" PRIu64 " %s-%" PRId64 "\n", record->xid, part->number,
                            record->owner, record->created_ms);
    number = part_mark_add(dir, PART_MARK_FILE, mark, true);
    if (number == 0)
        number = dirs_file_hash(dir, CHECKSUMS_FILE, part->checksum);
    free(mark);
    dirs_close(&dir);
    /* A damaged part is for the prepare, or for ClickHouse, to report. */
    return number == -EBADMSG || number == -ENOENT ? 0 : number;
}

static int mark_on_root(struct chxa_record *record, const char *root, struct error *error)
{
    struct contents contents = {0};
    int folder, code = dirs_open_staged(root, record->xid, false, &folder, error);
    if (code || folder < 0)
        return code;
    int number = contents_read(folder, &contents);
    for (size_t i = 0; number == 0 && i < record->n_writes; i++)
        for (size_t j = 0; number == 0 && j < record->writes[i].n_parts; j++)
            if (record->writes[i].bare_hash &&
                is_on(&record->writes[i], &record->writes[i].parts[j], root))
                number = mark_part(folder, &contents, record, &record->writes[i].parts[j]);
    contents_clear(&contents);
    dirs_close(&folder);
    return dirs_failed(error, number, "mark the staged parts under", root, STAGING_AREA);
}

int staging_upgrade_mark(struct chxa_record *record, char *const *roots, size_t n_roots,
                         struct error *error)
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < n_roots; i++)
        code = mark_on_root(record, roots[i], error);
    return code;
}

/* ---- folders ---- */

static int writes_put(const struct chxa_record *record, const char *root, struct error *error)
{
    char *writes;
    int folder = -1, code = chxa_writes_encode(record->writes, record->n_writes, &writes);
    if (code)
        return error_set(error, code, "%s", chxa_error_text(code));
    char *lines =
        mem_printf(JOURNAL_START "begin %" PRId64 " ;\nwrite %s ;\n", record->created_ms, writes);
    code = dirs_open_staged(root, record->xid, true, &folder, error);
    if (code == 0)
        code = dirs_failed(error,
                           dirs_put_file(folder, JOURNAL_FILE, lines, strlen(lines), 0600, true),
                           "write the transaction's journal under", root, STAGING_AREA);
    dirs_close(&folder);
    free(lines);
    free(writes);
    return code;
}

static bool lists_all(const struct chxa_record *listed, const struct chxa_record *record)
{
    size_t at = 0;
    for (size_t i = 0; i < listed->n_writes && at < record->n_writes; i++)
        at += strcmp(listed->writes[i].write_id, record->writes[at].write_id) == 0;
    return at == record->n_writes;
}

/* Replaces the journal with one that lists no writes. Without that list, the transaction can only
 * be rolled back, and says so. */
static int writes_spoil(const struct chxa_record *record, const char *home, struct error *error)
{
    int folder = -1, code = dirs_need_staged(home, record->xid, &folder, error);
    if (code == 0)
        code = dirs_failed(
            error,
            dirs_put_file(folder, JOURNAL_FILE, JOURNAL_START, strlen(JOURNAL_START), 0600, true),
            "write the transaction's journal under", home, STAGING_AREA);
    dirs_close(&folder);
    return code;
}

/* Writes the journal unless it lists writes already. A journal that has our writes stays: if the
 * store is an old backup, it may have more of them. One with only the writes of 7a0c8d8 cannot be
 * completed, since the order of the two lists is lost, so it is emptied. */
int staging_upgrade_initialized(const struct chxa_record *record, const char *root,
                                char *const *roots, size_t n_roots, struct error *error)
{
    struct chxa_record listed = {.xid = mem_strdup(record->xid), .created_ms = record->created_ms};
    const char *home;
    int code = staged_writes_read(roots, n_roots, &listed, &home, error);
    if (code == 0 && listed.n_writes == 0 && !record->later_writes)
        code = writes_put(record, root, error);
    else if (code == 0 && home && !lists_all(&listed, record))
        code = writes_spoil(record, home, error);
    chxa_record_clear(&listed);
    return code;
}

static int number_compare(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

/* Removes the parts that the record lists from contents->parts. *ret_any: one is in the folder. */
static int strike_listed(int folder, struct contents *contents, const struct chxa_record *record,
                         bool *ret_any)
{
    int number = 0;
    size_t n = contents->n_parts;
    bool *is_listed = mem_array(n, sizeof *is_listed);
    if (n)
        qsort(contents->parts, n, sizeof *contents->parts, number_compare);
    for (size_t i = 0; n && i < record->n_writes; i++)
        for (size_t j = 0; j < record->writes[i].n_parts; j++) {
            const struct chxa_part *part = &record->writes[i].parts[j];
            const uint64_t *found =
                bsearch(&part->number, contents->parts, n, sizeof *found, number_compare);
            if (found == NULL)
                continue;
            is_listed[found - contents->parts] = true;
            *ret_any = *ret_any ||
                       dirs_inode(folder, staged_part_name(*found).text, &number) == part->inode;
        }
    contents->n_parts = 0;
    for (size_t i = 0; i < n; i++)
        if (!is_listed[i])
            contents->parts[contents->n_parts++] = contents->parts[i];
    free(is_listed);
    return number;
}

/* Removes an open transaction's unlisted parts, whose writes were never acknowledged. Also gives a
 * note of an unfinished sync today's name, because nobody knows what the disk answered. */
static int tidy_open(int folder, const struct contents *contents)
{
    int number = 0;
    for (size_t i = 0; number == 0 && i < contents->n_parts; i++)
        number = dirs_remove_tree(folder, staged_part_name(contents->parts[i]).text);
    if (number == 0 && contents->syncing)
        number = dirs_put_file(folder, "syncing", "", 0, 0600, true);
    return number;
}

static int put_record(int folder, const char *text)
{
    return dirs_put_file(folder, RECORD_FILE, text, strlen(text), 0600, true);
}

static int convert(int fd, struct contents *contents, const struct staging_folder *folder,
                   const struct chxa_record *record, const char *text)
{
    bool is_staged = folder->kind == STAGING_FOLDER, has_listed = false;
    int number = record ? strike_listed(fd, contents, record, &has_listed) : 0;
    if (number)
        return number;
    if (record == NULL || (!is_staged && !has_listed))
        return contents->n_parts ? put_record(fd, PLACEHOLDER) : 0;
    if (is_staged && chxa_record_ended_normally(record))
        return 0;                          /* a crash kept it from being removed */
    if (is_staged && record->later_writes) /* the journal is that of 7a0c8d8, and is right */
        return record->state == CHXA_INITIALIZED ? 0 : put_record(fd, text);
    if (is_staged && record->old_writes && chxa_state_kind(record->state) != CHXA_KIND_FINAL)
        number = tidy_open(fd, contents);
    if (number || record->state == CHXA_INITIALIZED)
        return number;
    number = journal_put(fd, contents, folder->root, record);
    return number ? number : put_record(fd, text);
}

int staging_upgrade_folder(const struct staging_folder *folder, const struct chxa_record *record,
                           const char *text, struct error *error)
{
    struct contents contents = {0};
    int fd, number = folder_open(folder, &fd);
    if (number == 0 && fd >= 0)
        number = contents_read(fd, &contents);
    if (number == 0 && fd >= 0 && !contents.has_format)
        number = convert(fd, &contents, folder, record, text);
    contents_clear(&contents);
    dirs_close(&fd);
    return folder_failed(error, number, folder);
}
