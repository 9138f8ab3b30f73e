/* SPDX-License-Identifier: Apache-2.0
 *
 * See staging_format.h.
 */
#include "staging/staging_format.h"

#include "base/mem.h"
#include "staging/part_dirs.h"
#include "staging/staging_journal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FOLDER_TEXT "2\n"
#define HEAD_BYTES  32u

/* Creates a file unless it exists. 0 or negative errno. */
static int create(int folder, const char *name, const char *text)
{
    int fd = openat(folder, name, O_WRONLY | O_CREAT | O_EXCL | O_APPEND | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno == EEXIST ? 0 : -errno;
    int number = dirs_write(fd, text, strlen(text));
    close(fd);
    return number;
}

int staging_format_begin(int folder)
{
    int number = create(folder, JOURNAL_FILE, JOURNAL_HEAD);
    return number ? number : create(folder, FORMAT_FILE, FOLDER_TEXT);
}

/* ---- reading ---- */

/* Reads the start of a file. 0 or negative errno. */
static int head_read(int folder, const char *name, char ret_head[HEAD_BYTES + 1])
{
    memset(ret_head, 0, HEAD_BYTES + 1);
    int fd = openat(folder, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int number = read(fd, ret_head, HEAD_BYTES) < 0 ? -errno : 0;
    close(fd);
    return number;
}

/* Parses a format number, and returns at least 2, because a power cut before the prepare can leave
 * a file without its number. */
static int number_of(const char *text)
{
    long number = strtol(text, NULL, 10);
    if (number > INT_MAX)
        return INT_MAX;
    return number < 2 ? 2 : (int)number;
}

int staging_format_of_folder(int folder)
{
    char head[HEAD_BYTES + 1];
    int number = head_read(folder, FORMAT_FILE, head);
    if (number)
        return number == -ENOENT ? 1 : number;
    return number_of(head);
}

int staging_format_of_journal(const char *text)
{
    static const char word[] = "format ";
    return strncmp(text, word, sizeof word - 1) == 0 ? number_of(text + sizeof word - 1) : 1;
}

/* Returns the journal's format, 0 if there is no journal, or a negative errno. */
static int journal_format(int folder)
{
    char head[HEAD_BYTES + 1];
    int number = head_read(folder, JOURNAL_FILE, head);
    if (number)
        return number == -ENOENT ? 0 : number;
    return staging_format_of_journal(head);
}

int staging_format_check(int folder, bool journal, const char *root, bool in_lost, const char *name,
                         struct error *error)
{
    const char *what = "folder";
    int ours = FOLDER_FORMAT, format = staging_format_of_folder(folder);
    if (journal && format > 0 && format <= ours) {
        what = "journal in";
        ours = JOURNAL_FORMAT;
        format = journal_format(folder);
    }
    if (format < 0)
        return dirs_folder_failed(error, format, "read the format of", root, in_lost, name);
    if (format <= ours)
        return 0;
    return error_set(error, CHXA_E_INVALID_RECORD,
                     "the %s %s/" STAGING_AREA "/%s%s has format %d, and this chxad reads up to "
                     "%d. A newer chxad wrote it: run that version to end the transaction",
                     what, root, in_lost ? STAGING_LOST "/" : "", name, format, ours);
}

/* ---- from format 1 ---- */

/* Appends a "link" line if the entry is a staged part, because format 1 has none. The commit has
 * checked these parts by the rules of that format. */
static int say_linked(void *arg, int dir, const struct dirent64 *entry)
{
    uint64_t number = staged_entry_number(entry->d_name);
    (void)dir;
    if (number)
        buf_printf(arg, "link %" PRIu64 " ;\n", number);
    return 0;
}

static int journal_upgrade(int folder)
{
    struct buf old = {0}, text = {0};
    struct staging_journal journal;
    int number = staging_journal_read(folder, &journal);
    if (number == 0 && !journal.missing)
        number = dirs_read_file(folder, JOURNAL_FILE, 0, &old);
    buf_puts(&text, JOURNAL_HEAD);
    buf_append(&text, buf_str(&old), old.len);
    buf_puts(&text, "\n");
    for (size_t i = 0; i < journal.n_notes; i++)
        if (journal.notes[i].done)
            buf_printf(&text, "done %" PRIu64 " ;\n", journal.notes[i].number);
    if (number == 0) {
        int again = dirs_open_at(folder, ".");
        number = again < 0 ? again : dirs_each(again, say_linked, &text);
    }
    if (number == 0)
        number = dirs_put_file(folder, JOURNAL_FILE, text.data, text.len, 0600, true);
    staging_journal_clear(&journal);
    buf_clear(&text);
    buf_clear(&old);
    return number;
}

int staging_format_upgrade(int folder)
{
    int format = journal_format(folder);
    if (format < 0 || format >= JOURNAL_FORMAT)
        return format < 0 ? format : 0;
    int number = journal_upgrade(folder);
    if (number)
        return number;
    return dirs_put_file(folder, FORMAT_FILE, FOLDER_TEXT, strlen(FOLDER_TEXT), 0600, true);
}
