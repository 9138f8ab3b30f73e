/* SPDX-License-Identifier: Apache-2.0
 *
 * The file operations of a commit: moving parts out of the staging area and back, and removing
 * them. See part_files.h, staging_journal.h and part_places.c. Threads: any worker.
 *
 * A crash may interrupt these sequences anywhere:
 *   out    rename staged → detached, journal "sent" (both durable), ALTER
 *   back   rename detached → staged, sync both folders, journal "back"
 *   clone  make the clone, journal it (durable), run "out" on it; journal "done" once the clone is
 *          durably attached. Until then a power cut may break it: it is only a clone.
 * So the journal lists every part that ClickHouse was asked to attach, and a staged part is never
 * lost. A clone that is not in the journal was never moved, and is made again.
 */
#include "staging/part_files.h"

#include "base/mem.h"
#include "staging/part_dirs.h"
#include "staging/part_mark.h"
#include "staging/staging_format.h"
#include "staging/staging_journal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* ---- moves ---- */

/* Opens <table>/detached, and creates it if it is missing. */
static int detached_open(const char *table_path, int *ret_fd, struct error *error)
{
    int table = dirs_open(table_path);
    int fd = table < 0 ? table : dirs_open_at(table, DETACHED);
    if (fd == -ENOENT && table >= 0) {
        /* ClickHouse creates it with the table, but somebody may have removed it. */
        if (mkdirat(table, DETACHED, 0750) != 0 && errno != EEXIST)
            fd = -errno;
        else
            fd = dirs_open_at(table, DETACHED);
    }
    dirs_close(&table);
    *ret_fd = fd;
    return fd < 0 ? dirs_failed(error, fd, "open", table_path, DETACHED) : 0;
}

/* Renames the part's directory, unless it has already moved. Checks the inode first, so that only
 * the recorded part is ever moved. */
static int part_move(int from_dir, const char *from, int to_dir, const char *to,
                     const struct chxa_part *part, const char *shown, struct error *error)
{
    int number = 0;
    if (dirs_inode(from_dir, from, &number) == part->inode) {
        number = dirs_rename(from_dir, from, to_dir, to);
        char what[NAME_MAX + 64];
        snprintf(what, sizeof what, "move the part %s into or out of", part->name);
        return dirs_failed(error, number, what, shown, DETACHED);
    }
    if (dirs_inode(to_dir, to, &number) == part->inode)
        return 0;
    if (number)
        return dirs_failed(error, number, "look for a part to move in", shown, to);
    return error_set(error, CHXA_E_IO_FAILED,
                     "the directory recorded for part %s (inode %llu) is neither %s nor %s (%s)",
                     part->name, (unsigned long long)part->inode, from, to, shown);
}

/* Returns the part as it appears outside the staging area: with its clone's inode, if any. */
static struct chxa_part as_handed_out(const struct chxa_part *part, const struct staged_note *note)
{
    struct chxa_part moved = *part;
    if (note->inode)
        moved.inode = note->inode;
    return moved;
}

static struct staged_entry_name handed_name(const struct chxa_part *part,
                                            const struct staged_note *note)
{
    return note->inode ? staged_out_name(part->number) : staged_part_name(part->number);
}

static int journal_failed(struct error *error, int number, const char *root)
{
    return dirs_failed(error, number, "write the journal under", root, STAGING_AREA);
}

/* Opens the transaction's folder for a commit that will add to its journal. */
static int open_to_commit(const char *root, const char *xid, int *ret_fd, struct error *error)
{
    int result = dirs_need_staged(root, xid, ret_fd, error);
    if (result == 0)
        result = journal_failed(error, staging_format_upgrade(*ret_fd), root);
    if (result != 0)
        dirs_close(ret_fd);
    return result;
}

/* Appends "<what> <numbers>[ <more>] ;" to the journal. */
static int note(const char *root, const char *xid, const char *what, const struct chxa_part *parts,
                size_t n, const char *more, bool durable, struct error *error)
{
    int staged = -1;
    int result = open_to_commit(root, xid, &staged, error);
    if (result != 0)
        return result;
    struct buf line = {0};
    buf_puts(&line, what);
    for (size_t i = 0; i < n; i++)
        buf_printf(&line, " %" PRIu64, parts[i].number);
    buf_printf(&line, "%s%s ;\n", more ? " " : "", more ? more : "");
    int number = staging_journal_add(staged, &line, durable);
    buf_clear(&line);
    dirs_close(&staged);
    return journal_failed(error, number, root);
}

int staged_note_sent(const char *root, const char *xid, const struct chxa_part *parts, size_t n,
                     const struct replica_counts *counts, uint64_t above, bool durable,
                     struct error *error)
{
    char *more = counts ? mem_printf("log %" PRIu64 " ids %" PRIu64, counts->log, counts->ids)
                        : mem_printf("above %" PRIu64, above);
    int result = note(root, xid, "sent", parts, n, more, durable, error);
    free(more);
    return result;
}

int staged_note_done(const char *root, const char *xid, const struct chxa_part *parts, size_t n,
                     bool durable, struct error *error)
{
    return note(root, xid, "done", parts, n, NULL, durable, error);
}

int staged_note_gone(const char *root, const char *xid, const struct chxa_part *parts, size_t n,
                     bool durable, struct error *error)
{
    return note(root, xid, "gone", parts, n, NULL, durable, error);
}

int staged_note_back(const char *root, const char *xid, const struct chxa_part *part, bool anew,
                     bool durable, struct error *error)
{
    return note(root, xid, anew ? "anew" : "back", part, 1, NULL, durable, error);
}

int staged_note_seen(const char *root, const char *xid, const struct chxa_part *part,
                     const char *name, struct error *error)
{
    return note(root, xid, "seen", part, 1, name, true, error);
}

bool staged_may_be_sent(const char *root, const char *xid, const uint64_t *numbers, size_t n,
                        bool if_lost)
{
    int staged = -1;
    struct error error = {0};
    struct staging_journal journal = {0};
    bool sent = dirs_open_staged(root, xid, false, &staged, &error) != 0 ||
                (staged >= 0 && staging_journal_read(staged, &journal) != 0);
    sent = sent || (if_lost && (staged < 0 || journal.lost));
    for (size_t i = 0; !sent && i < n; i++)
        sent = staging_journal_note(&journal, numbers[i]).sent;
    staging_journal_clear(&journal);
    error_clear(&error);
    dirs_close(&staged);
    return sent;
}

bool staged_forgot_done(const char *root, const char *xid, const uint64_t *numbers, size_t n)
{
    int staged = -1;
    struct error error = {0};
    struct staging_journal journal = {0};
    bool forgot = false;
    if (dirs_open_staged(root, xid, false, &staged, &error) == 0 &&
        (staged < 0 || staging_journal_read(staged, &journal) == 0))
        for (size_t i = 0; !forgot && i < n; i++)
            forgot = !staging_journal_note(&journal, numbers[i]).done;
    staging_journal_clear(&journal);
    error_clear(&error);
    dirs_close(&staged);
    return forgot;
}

static int move_out(int staged, const struct staging_journal *journal, int detached,
                    const struct chxa_part *part, const char *table_path, struct error *error)
{
    struct staged_note note = staging_journal_note(journal, part->number);
    struct chxa_part moved = as_handed_out(part, &note);
    return part_move(staged, handed_name(part, &note).text, detached, part->name, &moved,
                     table_path, error);
}

int staged_move_out(const char *root, const char *xid, const struct chxa_part *parts, size_t n,
                    const char *table_path, struct error *error)
{
    int staged = -1, detached = -1;
    struct staging_journal journal = {0};
    int result = open_to_commit(root, xid, &staged, error);
    if (result == 0)
        result = detached_open(table_path, &detached, error);
    if (result == 0) {
        int number = staging_journal_read(staged, &journal);
        if (number == 0)
            number = staging_journal_shorten(staged, &journal);
        result = journal_failed(error, number, root);
    }
    for (size_t i = 0; result == 0 && i < n; i++)
        result = move_out(staged, &journal, detached, &parts[i], table_path, error);
    staging_journal_clear(&journal);
    dirs_close(&detached);
    dirs_close(&staged);
    return result;
}

/* Links a part into the detached/ of another table. Closes `from`. Returns 0 or negative errno. */
static int link_apart(int from, int detached, const char *name)
{
    int to = dirs_link_part(from, detached, name, nullptr);
    int number = to < 0 ? to : part_mark_unshare(to);
    dirs_close(&to);
    return number;
}

static int link_out(int staged, int detached, const struct chxa_part *part)
{
    int from = dirs_open_at(staged, staged_part_name(part->number).text);
    if (from < 0)
        return from;
    int number = -ESTALE;
    if (dirs_inode(staged, staged_part_name(part->number).text, &number) != part->inode) {
        dirs_close(&from);
        return number;
    }
    return link_apart(from, detached, part->name);
}

int staged_link_out(const char *root, const char *xid, const struct chxa_part *part,
                    const char *table_path, struct error *error)
{
    int staged = -1, detached = -1;
    int result = dirs_need_staged(root, xid, &staged, error);
    if (result == 0)
        result = detached_open(table_path, &detached, error);
    if (result == 0)
        result = dirs_failed(error, link_out(staged, detached, part), "link a staged part into",
                             table_path, part->name);
    dirs_close(&detached);
    dirs_close(&staged);
    return result;
}

/* ClickHouse renames a part before it removes the files. */
int table_part_link_out(const char *from_path, const char *name, const char *table_path,
                        bool *ret_found, struct error *error)
{
    int detached = -1;
    if (detached_open(table_path, &detached, error))
        return error->code;
    int from = dirs_open_below(from_path, name);
    int linked = from < 0 ? from : link_apart(from, detached, name);
    int still = linked < 0 ? linked : dirs_open_below(from_path, name);
    int number = still < 0 && still != -ENOENT ? still : 0;
    *ret_found = still >= 0;
    dirs_close(&still);
    dirs_close(&detached);
    return dirs_failed(error, number, "link the part", from_path, name);
}

int detached_rename(const char *table_path, const char *from, const struct chxa_part *part,
                    struct error *error)
{
    int detached;
    int result = detached_open(table_path, &detached, error);
    if (result == 0)
        result = part_move(detached, from, detached, part->name, part, table_path, error);
    dirs_close(&detached);
    return result;
}

int detached_remove(const char *table_path, const char *from, uint64_t inode, struct error *error)
{
    int detached;
    int result = detached_open(table_path, &detached, error);
    int number = 0;
    if (result == 0 && dirs_inode(detached, from, &number) == inode)
        number = dirs_remove_tree(detached, from);
    dirs_close(&detached);
    return result ? result : dirs_failed(error, number, "remove a clone from", table_path, from);
}

int staged_move_back(const char *root, const char *xid, const struct chxa_part *part,
                     const char *table_path, const char *from, struct error *error)
{
    int staged = -1, detached = -1;
    struct staging_journal journal = {0};
    int result = dirs_need_staged(root, xid, &staged, error);
    if (result == 0)
        result = detached_open(table_path, &detached, error);
    if (result == 0)
        result = journal_failed(error, staging_journal_read(staged, &journal), root);
    struct staged_note note = staging_journal_note(&journal, part->number);
    if (result == 0) {
        struct chxa_part moved = as_handed_out(part, &note);
        result = part_move(detached, from, staged, handed_name(part, &note).text, &moved,
                           table_path, error);
    }
    if (result == 0 && (fsync(staged) != 0 || fsync(detached) != 0))
        result = dirs_failed(error, errno, "make durable", root, STAGING_AREA);
    if (result == 0)
        result = staged_note_back(root, xid, part, false, true, error);
    if (result == 0 && note.inode)
        dirs_remove_tree(staged, handed_name(part, &note).text);
    staging_journal_clear(&journal);
    dirs_close(&detached);
    dirs_close(&staged);
    return result;
}

/* ---- clones ---- */

/* Makes this clone differ from the previous one, whose content ClickHouse may remember. 0 or
 * negative errno. */
static int clone_mark(int clone, const struct chxa_part *part, unsigned anew, bool durable)
{
    char *name = mem_printf("minmax_chxa-id-%u.idx", anew);
    char *text = mem_printf("%s %u", part->name, anew);
    int number = part_mark_add(clone, name, text, durable);
    free(name);
    free(text);
    return number;
}

/* Creates <number>.out, and puts its inode, birth time and hash in `note`. 0 or negative errno. */
static int clone_make(int staged, const struct chxa_part *part, struct staged_note *note,
                      bool durable)
{
    struct staged_entry_name name = staged_out_name(part->number);
    int from = dirs_open_at(staged, staged_part_name(part->number).text);
    int to = from < 0 ? from : dirs_link_part(from, staged, name.text, NULL);
    if (to < 0)
        return to;
    int result = note->anew ? clone_mark(to, part, note->anew, durable) : 0;
    if (result == 0 && faccessat(to, PART_MARK_FILE, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
        result = part_mark_hash(to, note->hash);
    else if (result == 0 && errno != ENOENT)
        result = -errno;
    if (result == -EBADMSG) /* damaged: ClickHouse will say so */
        result = 0;
    dirs_close(&to);
    if (result == 0)
        result = dirs_identity(staged, name.text, &note->inode, &note->birth_ns);
    /* In the journal, inode 0 means no clone, so the staged part itself would be moved out. */
    return result == 0 && note->inode == 0 ? -EIO : result;
}

/* Clones one part, and appends its journal entry to `lines`. 0 or negative errno. */
static int clone_one(int staged, const struct staging_journal *journal,
                     const struct chxa_part *part, bool durable, struct buf *lines)
{
    struct staged_note note = staging_journal_note(journal, part->number);
    int number = -ENOENT;
    if (dirs_inode(staged, staged_part_name(part->number).text, &number) != part->inode)
        return number;
    if (note.inode && note.inode == dirs_inode(staged, staged_out_name(part->number).text, &number))
        return 0; /* already cloned before a crash */
    note = (struct staged_note){.number = part->number, .anew = note.anew};
    number = clone_make(staged, part, &note, durable);
    note.anew = 0; /* the "anew" lines are already in the journal */
    staging_journal_write(&note, lines);
    return number;
}

int staged_clone(const char *root, const char *xid, const struct chxa_part *parts, size_t n,
                 bool durable, struct error *error)
{
    int staged = -1;
    size_t at = 0;
    struct buf lines = {0};
    struct staging_journal journal = {0};
    int result = open_to_commit(root, xid, &staged, error);
    if (result != 0)
        return result;
    int number = staging_journal_read(staged, &journal);
    for (size_t i = 0; number == 0 && i < n; i++) {
        at = i;
        number = clone_one(staged, &journal, &parts[i], durable, &lines);
    }
    if (number == 0 && lines.len)
        number = staging_journal_add(staged, &lines, durable);
    result = dirs_failed(error, number, "clone a staged part under", root,
                         staged_part_name(parts[at].number).text);
    staging_journal_clear(&journal);
    buf_clear(&lines);
    dirs_close(&staged);
    return result;
}

/* ---- removal ---- */

static int remove_record(const char *root, const char *xid, struct error *error)
{
    int staged = -1;
    int result = dirs_open_staged(root, xid, false, &staged, error);
    if (result == 0 && staged >= 0 && unlinkat(staged, RECORD_FILE, 0) != 0 && errno != ENOENT)
        result = dirs_failed(error, errno, "remove a transaction's record under", root, NULL);
    dirs_close(&staged);
    return result;
}

/* ret_was_there may be NULL. */
static int remove_folder(const char *root, bool in_lost, const char *name, bool *ret_was_there,
                         struct error *error)
{
    int area;
    int number = dirs_open_area(root, in_lost, &area);
    if (ret_was_there)
        *ret_was_there = area >= 0 && dirs_inode(area, name, &number) != 0;
    if (number == 0 && area >= 0)
        number = dirs_remove_tree(area, name);
    dirs_close(&area);
    return dirs_failed(error, number, "remove a staging folder under", root, name);
}

int staged_remove_set_aside(const char *root, const char *name, bool *ret_was_there,
                            struct error *error)
{
    int folder;
    dirs_open_folder(root, true, name, &folder); /* a failure shows again below */
    int result = folder < 0 ? 0 : staging_format_check(folder, true, root, true, name, error);
    dirs_close(&folder);
    return result ? result : remove_folder(root, true, name, ret_was_there, error);
}

static int remove_records(const char *xid, char *const *roots, size_t n_roots,
                          char ret_name[STAGING_DIR_BYTES_MAX + 1], struct error *error)
{
    int result = 0;
    for (size_t i = 0; result == 0 && i < n_roots; i++)
        result = remove_record(roots[i], xid, error);
    if (result == 0)
        staging_dir_name(xid, ret_name);
    return result;
}

int staged_remove(const char *xid, char *const *roots, size_t n_roots, struct error *error)
{
    char name[STAGING_DIR_BYTES_MAX + 1];
    int result = remove_records(xid, roots, n_roots, name, error);
    for (size_t i = 0; result == 0 && i < n_roots; i++)
        result = remove_folder(roots[i], false, name, NULL, error);
    return result;
}

static struct staged_entry_name spent_name(uint64_t number)
{
    struct staged_entry_name name;
    snprintf(name.text, sizeof name.text, STAGING_SPENT "%" PRIu64, number);
    return name;
}

int staged_spend(const char *xid, char *const *roots, size_t n_roots, uint64_t number,
                 struct error *error)
{
    char name[STAGING_DIR_BYTES_MAX + 1];
    int result = remove_records(xid, roots, n_roots, name, error);
    for (size_t i = 0; result == 0 && i < n_roots; i++) {
        int area;
        int failure = dirs_open_area(roots[i], false, &area);
        if (area >= 0)
            failure = dirs_rename(area, name, area, spent_name(number).text);
        dirs_close(&area);
        if (failure && failure != -ENOENT) /* a full disk may refuse even that */
            result = remove_folder(roots[i], false, name, NULL, error);
    }
    return result;
}

static int remove_if_spent(void *arg, int dir, const struct dirent64 *entry)
{
    (void)arg;
    return chxa_has_prefix(entry->d_name, STAGING_SPENT) ? dirs_remove_tree(dir, entry->d_name) : 0;
}

int staged_remove_spent(const char *root, uint64_t number, struct error *error)
{
    if (number)
        return remove_folder(root, false, spent_name(number).text, NULL, error);
    int area;
    int failure = dirs_open_area(root, false, &area);
    if (area >= 0)
        failure = dirs_each(area, remove_if_spent, NULL);
    return dirs_failed(error, failure, "remove spent folders under", root, STAGING_AREA);
}

int staged_remove_part(const char *xid, const char *root, uint64_t number, struct error *error)
{
    int staged;
    int result = dirs_open_staged(root, xid, false, &staged, error);
    if (result != 0 || staged < 0)
        return result;
    struct staged_entry_name name = staged_part_name(number);
    int failed = dirs_remove_tree(staged, name.text);
    dirs_close(&staged);
    return dirs_failed(error, failed, "remove a staged part under", root, name.text);
}

int staged_remove_rows(const char *xid, char *const *roots, size_t n_roots,
                       const struct chxa_part *parts, size_t n_parts, struct error *error)
{
    char name[STAGING_DIR_BYTES_MAX + 1];
    int result = remove_records(xid, roots, n_roots, name, error);
    for (size_t i = 0; result == 0 && i < n_parts; i++)
        result = staged_remove_part(xid, roots[parts[i].disk], parts[i].number, error);
    return result;
}

struct pruning {
    struct staging_journal journal;
    bool left;
};

static int remove_if_done(void *arg, int dir, const struct dirent64 *entry)
{
    struct pruning *pruning = arg;
    uint64_t number = staged_entry_number(entry->d_name);
    if (number && staging_journal_note(&pruning->journal, number).done)
        return dirs_remove_tree(dir, entry->d_name);
    pruning->left = pruning->left || number;
    return 0;
}

int staged_remove_done(const char *root, const char *xid, bool *ret_left, struct error *error)
{
    int staged = -1;
    struct pruning pruning = {.left = false};
    int result = dirs_open_staged(root, xid, false, &staged, error);
    int number = staged < 0 ? 0 : staging_journal_read(staged, &pruning.journal);
    if (staged >= 0 && number == 0)
        number = dirs_each(staged, remove_if_done, &pruning);
    else
        dirs_close(&staged);
    staging_journal_clear(&pruning.journal);
    *ret_left = pruning.left;
    return result ? result : dirs_failed(error, number, "remove attached parts under", root, NULL);
}

char *staging_folder_xid(const char *root, bool in_lost, const char *name, int *failure)
{
    char *xid = NULL, expected[STAGING_DIR_BYTES_MAX + 1], plain[STAGING_DIR_BYTES_MAX + 1];
    if (strncmp(name, STAGING_PREFIX, strlen(STAGING_PREFIX)) != 0 || strchr(name, '/'))
        return NULL;
    /* Strip the @N suffix that a name may have in lost/. */
    snprintf(plain, sizeof plain, "%.*s", (int)strcspn(name, "@"), name);
    if (strchr(plain, '~') == NULL) {
        xid = mem_strdup(plain + strlen(STAGING_PREFIX));
    } else {
        struct buf text = {0};
        int folder, number = dirs_open_folder(root, in_lost, name, &folder);
        if (folder >= 0)
            number = dirs_read_file(folder, XID_FILE, CHXA_XID_BYTES_MAX, &text);
        if (number && number != -ENOENT && number != -EFBIG)
            *failure = number;
        xid = buf_take(&text);
        dirs_close(&folder);
    }
    if (chxa_xid_valid(xid)) {
        staging_dir_name(xid, expected);
        if (strcmp(expected, plain) == 0)
            return xid;
    }
    free(xid);
    return NULL;
}
