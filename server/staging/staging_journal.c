/* SPDX-License-Identifier: Apache-2.0
 *
 * See staging_journal.h.
 */
#include "staging/staging_journal.h"

#include "base/clock.h"
#include "base/mem.h"
#include "staging/part_dirs.h"
#include "staging/staging_format.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#define JOURNAL_BYTES_MAX ((size_t)256 * 1024 * 1024)
#define WRITES_BYTES_MAX  (JOURNAL_BYTES_MAX / 2) /* the rest is reserved for the commit */
#define LINE_END          " ;"
#define LONG_BYTES                                                                                 \
    ((size_t)64 * 1024) /* compact the journal at this size, plus LONG_PART_BYTES per part */
#define LONG_PART_BYTES   1000u
#define LONG_WRITES_BYTES ((size_t)1024 * 1024) /* or at this size of the write lines */

/* ---- reading ---- */

static int note_compare(const void *left, const void *right)
{
    uint64_t a = ((const struct staged_note *)left)->number;
    uint64_t b = ((const struct staged_note *)right)->number;
    return (a > b) - (a < b);
}

static struct staged_note *note_find(const struct staging_journal *journal, uint64_t number)
{
    struct staged_note key = {.number = number};
    return journal->n_notes
               ? bsearch(&key, journal->notes, journal->n_notes, sizeof key, note_compare)
               : NULL;
}

/* Finds or creates the part's note. Numbers usually come in ascending order. */
static struct staged_note *note_of(struct staging_journal *journal, uint64_t number)
{
    struct staged_note *found = note_find(journal, number);
    if (found)
        return found;
    size_t n = journal->n_notes;
    journal->notes = mem_grow(journal->notes, n, sizeof *journal->notes);
    size_t at = n;
    while (at && journal->notes[at - 1].number > number)
        at--;
    memmove(&journal->notes[at + 1], &journal->notes[at], (n - at) * sizeof *journal->notes);
    journal->notes[at] = (struct staged_note){.number = number};
    journal->n_notes++;
    return &journal->notes[at];
}

enum event { EVENT_LINK, EVENT_SENT, EVENT_GONE, EVENT_DONE, EVENT_BACK, EVENT_ANEW };

/* `sent` has the details of an EVENT_SENT. */
static void note_event(struct staged_note *note, enum event event, const struct staged_note *sent)
{
    if (event == EVENT_LINK) {
        note->linked = true;
    } else if (event == EVENT_DONE) {
        note->done = true;
    } else if (event == EVENT_GONE) {
        note->gone = true;
    } else if (event == EVENT_SENT) {
        note->sent = true;
        note->gone = false;
        note->counts = sent->counts;
        note->plain = sent->plain;
        note->above = sent->above;
    } else {
        *note = (struct staged_note){.number = note->number,
                                     .linked = note->linked,
                                     .anew = note->anew + (event == EVENT_ANEW)};
    }
}

static bool read_number(const char **text, uint64_t *ret_number)
{
    char *end;
    errno = 0;
    *ret_number = strtoull(*text, &end, 10);
    bool ok = end != *text && errno == 0 && **text >= '0' && **text <= '9';
    *text = end;
    return ok;
}

/* " 1000 1001 [log 17 ids 30 | above 16]" */
static void read_numbers(struct staging_journal *journal, const char *text, enum event event)
{
    uint64_t number;
    struct staged_note sent = {.number = 0};
    const char *more = text + strspn(text, " 0123456789");
    sent.plain = sscanf(more, "above %" SCNu64, &sent.above) == 1;
    if (*more && !sent.plain &&
        sscanf(more, "log %" SCNu64 " ids %" SCNu64, &sent.counts.log, &sent.counts.ids) != 2)
        return;
    while (*text == ' ') {
        text++;
        if (!read_number(&text, &number))
            return;
        note_event(note_of(journal, number), event, &sent);
    }
}

static void read_clone(struct staging_journal *journal, const char *text)
{
    struct staged_note clone = {.number = 0};
    uint64_t made_ms;
    char boot[CLOCK_BOOT_ID_BYTES + 1];
    if (sscanf(text,
               " %" SCNu64 " inode %" SCNu64 " birth %" SCNu64 " hash %32s made %" SCNu64 "@%36s",
               &clone.number, &clone.inode, &clone.birth_ns, clone.hash, &made_ms, boot) != 6)
        return;
    if (strcmp(clone.hash, "-") == 0)
        clone.hash[0] = '\0';
    uint64_t now_ms = clock_monotonic_ms();
    bool same_boot =
        strcmp(boot, "-") != 0 && strcmp(boot, clock_boot_id()) == 0 && now_ms >= made_ms;
    clone.age_ms = same_boot ? (int64_t)(now_ms - made_ms) : -1;
    struct staged_note *note = note_of(journal, clone.number);
    clone.anew = note->anew;
    clone.linked = note->linked;
    *note = clone;
}

static void read_seen(struct staging_journal *journal, char *text)
{
    const char *at = text + 1;
    uint64_t number;
    if (*text != ' ' || !read_number(&at, &number) || *at != ' ')
        return;
    struct staged_note *note = note_of(journal, number);
    if (note->inode)
        note->seen = text + (at + 1 - text);
}

static void read_line(void *arg, char *line)
{
    struct staging_journal *journal = arg;
    if (strncmp(line, "write ", 6) == 0) {
        journal->writes_bytes += strlen(line);
        return;
    }
    journal->bytes += strlen(line) + sizeof LINE_END; /* sizeof's NUL counts for the newline */
    if (strncmp(line, "sent ", 5) == 0)
        read_numbers(journal, line + 4, EVENT_SENT);
    else if (strncmp(line, "link ", 5) == 0)
        read_numbers(journal, line + 4, EVENT_LINK);
    else if (strncmp(line, "done ", 5) == 0)
        read_numbers(journal, line + 4, EVENT_DONE);
    else if (strncmp(line, "gone ", 5) == 0)
        read_numbers(journal, line + 4, EVENT_GONE);
    else if (strncmp(line, "back ", 5) == 0)
        read_numbers(journal, line + 4, EVENT_BACK);
    else if (strncmp(line, "anew ", 5) == 0)
        read_numbers(journal, line + 4, EVENT_ANEW);
    else if (strncmp(line, "clone ", 6) == 0)
        read_clone(journal, line + 5);
    else if (strncmp(line, "seen ", 5) == 0)
        read_seen(journal, line + 4);
}

/* Calls visit for each complete line, without its LINE_END. The lines point into *ret_text, which
 * the caller frees. A missing journal reads as empty, with *ret_text NULL. 0 or negative errno. */
static int lines_read(int staged, void (*visit)(void *arg, char *line), void *arg, char **ret_text)
{
    struct buf text = {0};
    int number = dirs_read_file(staged, JOURNAL_FILE, JOURNAL_BYTES_MAX, &text);
    *ret_text = NULL;
    if (number != 0)
        return number == -ENOENT ? 0 : number;
    if (staging_format_of_journal(buf_str(&text)) > JOURNAL_FORMAT) {
        buf_clear(&text);
        return -EPROTONOSUPPORT;
    }
    size_t left = text.len, end_len = strlen(LINE_END);
    char *line = *ret_text = buf_take(&text);
    while (left) { /* go by length: a power cut can replace a line with zeros */
        char *end = memchr(line, '\n', left);
        size_t len = end ? (size_t)(end - line) : left;
        line[len] = '\0';
        if (strlen(line) == len && len >= end_len && strcmp(line + len - end_len, LINE_END) == 0) {
            line[len - end_len] = '\0';
            visit(arg, line);
        }
        line += end ? len + 1 : len;
        left -= end ? len + 1 : len;
    }
    return 0;
}

/* A folder of format 1 need not have a journal. But it has a record, unless it lost its files. */
static int judge_missing(int staged, struct staging_journal *journal)
{
    int format = staging_format_of_folder(staged);
    if (format < 0)
        return format;
    journal->lost = format > 1 || faccessat(staged, RECORD_FILE, F_OK, 0) != 0;
    return format == 1 && journal->lost && errno != ENOENT ? -errno : 0;
}

/* In format 1, a commit removed the staged original instead of saying "done". */
static int infer_done(int staged, struct staging_journal *journal)
{
    int failure = 0;
    for (size_t i = 0; i < journal->n_notes; i++) {
        struct staged_note *note = &journal->notes[i];
        if (note->sent && note->inode &&
            dirs_inode(staged, staged_part_name(note->number).text, &failure) == 0)
            note->done = true;
    }
    return failure;
}

int staging_journal_read(int staged, struct staging_journal *ret_journal)
{
    *ret_journal = (struct staging_journal){.format = 1};
    int number = lines_read(staged, read_line, ret_journal, &ret_journal->text);
    if (number)
        return number;
    ret_journal->missing = ret_journal->text == NULL;
    if (ret_journal->missing)
        return judge_missing(staged, ret_journal);
    ret_journal->format = staging_format_of_journal(ret_journal->text);
    return ret_journal->format == 1 ? infer_done(staged, ret_journal) : 0;
}

void staging_journal_clear(struct staging_journal *journal)
{
    free(journal->text);
    free(journal->notes);
    *journal = (struct staging_journal){0};
}

struct staged_note staging_journal_note(const struct staging_journal *journal, uint64_t number)
{
    const struct staged_note *found = note_find(journal, number);
    return found ? *found : (struct staged_note){.number = number};
}

/* ---- writing ---- */

/* Uses one system call, because writes finish concurrently. The leading newline ends a truncated
 * earlier line; the trailing one is optional. 0 or negative errno; after an error, the last line
 * does not count. */
static int append(int fd, const struct buf *lines)
{
    const struct iovec pieces[] = {{"\n", 1}, {lines->data, lines->len}};
    ssize_t written = writev(fd, pieces, 2);
    return written < 0 ? -errno : (size_t)written < lines->len ? -ENOSPC : 0;
}

int staging_journal_add(int staged, const struct buf *lines, bool durable)
{
    int fd =
        openat(staged, JOURNAL_FILE, O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    /* Sync the file's name before its first line, so that a retry after a crash does it, too. */
    bool is_new = durable && lseek(fd, 0, SEEK_END) <= 0;
    int number = is_new && fsync(staged) != 0 ? -errno : append(fd, lines);
    if (number == 0 && durable && fdatasync(fd) != 0)
        number = -errno;
    close(fd);
    return number;
}

void staging_journal_write(const struct staged_note *note, struct buf *lines)
{
    if (note->linked)
        buf_printf(lines, "link %" PRIu64 " ;\n", note->number);
    for (unsigned i = 0; i < note->anew; i++)
        buf_printf(lines, "anew %" PRIu64 " ;\n", note->number);
    if (note->inode)
        buf_printf(lines,
                   "clone %" PRIu64 " inode %" PRIu64 " birth %" PRIu64 " hash %s made %" PRIu64
                   "@%s ;\n",
                   note->number, note->inode, note->birth_ns, note->hash[0] ? note->hash : "-",
                   note->age_ms < 0 ? 0 : clock_monotonic_ms() - (uint64_t)note->age_ms,
                   note->age_ms < 0 ? "-" : clock_boot_id());
    if (note->seen)
        buf_printf(lines, "seen %" PRIu64 " %s ;\n", note->number, note->seen);
    if (note->plain)
        buf_printf(lines, "sent %" PRIu64 " above %" PRIu64 " ;\n", note->number, note->above);
    else if (note->sent)
        buf_printf(lines, "sent %" PRIu64 " log %" PRIu64 " ids %" PRIu64 " ;\n", note->number,
                   note->counts.log, note->counts.ids);
    if (note->gone)
        buf_printf(lines, "gone %" PRIu64 " ;\n", note->number);
    if (note->done)
        buf_printf(lines, "done %" PRIu64 " ;\n", note->number);
}

int staging_journal_shorten(int staged, const struct staging_journal *journal)
{
    if (journal->bytes < LONG_BYTES + LONG_PART_BYTES * journal->n_notes &&
        journal->writes_bytes < LONG_WRITES_BYTES)
        return 0;
    struct buf lines = {0};
    buf_puts(&lines, JOURNAL_HEAD);
    for (size_t i = 0; i < journal->n_notes; i++)
        staging_journal_write(&journal->notes[i], &lines);
    int number = dirs_put_file(staged, JOURNAL_FILE, lines.data, lines.len, 0600, true);
    buf_clear(&lines);
    return number;
}

/* ---- the writes of an Initialized transaction ---- */

int staging_journal_link(int staged, uint64_t number)
{
    int fd = openat(staged, JOURNAL_FILE, O_WRONLY | O_APPEND | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? 0 : -errno;
    struct buf line = {0};
    buf_printf(&line, "link %" PRIu64 LINE_END "\n", number);
    int result = append(fd, &line);
    buf_clear(&line);
    close(fd);
    return result;
}

/* -ENOENT if the journal lists no writes: the folder was removed, and a write has made it anew. */
static int check_begun(int staged, int fd)
{
    static const char anew[] = JOURNAL_HEAD "\nlink ";
    char head[sizeof anew] = "";
    if (pread(fd, head, sizeof head - 1, 0) < 0)
        return -errno;
    if (strcmp(head, anew) != 0)
        return 0;
    struct buf text = {0}; /* "begin" is rarely further down: when the id is used again */
    int number = dirs_read_file(staged, JOURNAL_FILE, JOURNAL_BYTES_MAX, &text);
    if (number == 0 && memmem(buf_str(&text), text.len, "\nbegin ", strlen("\nbegin ")) == NULL)
        number = -ENOENT;
    buf_clear(&text);
    return number;
}

static int writes_lost(const char *root, struct error *error)
{
    return error_set(error, CHXA_E_ROLLBACK_ONLY,
                     "the journal that lists the transaction's writes is gone from %s/%s: roll "
                     "back and write the rows again",
                     root, STAGING_AREA);
}

/* Appends a line to the journal in `staged`, and closes `staged`. */
static int writes_say(int staged, bool begins, const struct buf *line, const char *root,
                      struct error *error)
{
    int fd = openat(staged, JOURNAL_FILE, O_RDWR | O_APPEND | O_NOFOLLOW | O_CLOEXEC);
    int number = fd < 0 ? -errno : begins ? 0 : check_begun(staged, fd);
    off_t end = fd < 0 ? -1 : lseek(fd, 0, SEEK_END);
    bool full = end > 0 && (size_t)end + line->len > WRITES_BYTES_MAX;
    if (number == 0 && !full)
        number = append(fd, line);
    dirs_close(&fd);
    dirs_close(&staged);
    if (number == -ENOENT && !begins)
        return writes_lost(root, error);
    if (full) /* the commit could not read a longer journal */
        return error_set(error, CHXA_E_TOO_MANY_PARTS,
                         "the transaction's journal is full (%zu MiB): write larger batches",
                         WRITES_BYTES_MAX >> 20);
    return dirs_failed(error, number, "write the transaction's journal under", root, STAGING_AREA);
}

int staged_writes_begin(const char *root, const char *xid, int64_t created_ms, struct error *error)
{
    int staged;
    int result = dirs_open_staged(root, xid, true, &staged, error);
    if (result != 0)
        return result;
    int number = faccessat(staged, JOURNAL_FILE, F_OK, 0) == 0 ? 0 : staging_format_begin(staged);
    if (number) { /* an earlier attempt has left the folder without a journal */
        dirs_close(&staged);
        return dirs_failed(error, number, "create a journal under", root, STAGING_AREA);
    }
    struct buf line = {0};
    buf_printf(&line, "begin %" PRId64 LINE_END "\n", created_ms);
    result = writes_say(staged, true, &line, root, error);
    buf_clear(&line);
    return result;
}

int staged_writes_add(const char *root, const char *xid, const struct chxa_write *writes,
                      size_t n_writes, struct error *error)
{
    char *text;
    int staged;
    int result = chxa_writes_encode(writes, n_writes, &text);
    if (result != 0)
        return error_set(error, result, "%s", chxa_error_text(result));
    result = dirs_open_staged(root, xid, false, &staged, error);
    if (result == 0 && staged < 0) {
        result = writes_lost(root, error);
    } else if (result == 0) {
        struct buf line = {0};
        buf_printf(&line, "write %s" LINE_END "\n", text);
        result = writes_say(staged, false, &line, root, error);
        buf_clear(&line);
    }
    free(text);
    return result;
}

struct writes_reading {
    struct chxa_record *record;
    bool takes_last; /* whichever use of the id that is */
    bool found;      /* its "begin" line was seen */
    bool damaged;
};

static void writes_clear(struct chxa_record *record)
{
    chxa_writes_free(record->writes, record->n_writes);
    record->writes = NULL;
    record->n_writes = 0;
}

/* Takes the entry. The search starts at *at, because both lists are nearly in order. */
static bool replace_entry(struct chxa_record *record, struct chxa_write *entry, size_t *at)
{
    for (size_t i = 0; i < record->n_writes; i++, *at = (*at + 1) % record->n_writes)
        if (record->writes[*at].seq == entry->seq) {
            chxa_write_clear(&record->writes[*at]);
            record->writes[*at] = *entry;
            return true;
        }
    chxa_write_clear(entry);
    return false;
}

static void writes_line(void *arg, char *line)
{
    struct writes_reading *reading = arg;
    struct chxa_record *record = reading->record;
    struct chxa_write *writes;
    size_t n;
    if (strncmp(line, "begin ", 6) == 0) {
        int64_t begun_ms = strtoll(line + 6, NULL, 10);
        if (reading->takes_last && begun_ms != record->created_ms) {
            record->created_ms = begun_ms;
            reading->found = false;
        }
        bool is_ours = begun_ms == record->created_ms;
        if (is_ours && reading->found) /* repeated because the store missed the first one */
            return;
        writes_clear(record);
        reading->found = is_ours;
        reading->damaged = false;
    } else if (!reading->found || strncmp(line, "write ", 6) != 0) {
        return;
    } else if (chxa_writes_decode(line + 6, strlen(line + 6), &writes, &n) != 0) {
        reading->damaged = true;
    } else {
        for (size_t i = 0, at = 0; i < n; i++) {
            if (writes[i].merged || chxa_write_was_emptied(&writes[i])) {
                reading->damaged |= !replace_entry(record, &writes[i], &at);
                continue;
            }
            record->writes = mem_grow(record->writes, record->n_writes, sizeof *writes);
            record->writes[record->n_writes++] = writes[i];
        }
        free(writes);
    }
}

int staged_writes_read(char *const *roots, size_t n_roots, struct chxa_record *record,
                       const char **ret_home, struct error *error)
{
    int failure = 0;
    bool takes_last = record->created_ms == 0;
    *ret_home = NULL;
    for (size_t i = 0; i < n_roots; i++) {
        struct writes_reading reading = {.record = record, .takes_last = takes_last};
        char *text = NULL;
        int staged = -1;
        int code = dirs_open_staged(roots[i], record->xid, false, &staged, error);
        if (code == 0 && staged >= 0)
            code = dirs_failed(error, lines_read(staged, writes_line, &reading, &text),
                               "read the transaction's journal under", roots[i], STAGING_AREA);
        dirs_close(&staged);
        free(text);
        if (code == 0 && reading.found && !reading.damaged) {
            *ret_home = roots[i];
            return 0;
        }
        writes_clear(record);
        if (code)
            failure =
                error_set(error, code, "transaction %s: %s", record->xid, error_message(error));
    }
    return failure;
}
