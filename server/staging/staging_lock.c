/* SPDX-License-Identifier: Apache-2.0
 *
 * See staging_lock.h. flock(2) is released by the kernel however the process ends.
 */
#include "staging/staging_lock.h"

#include "base/clock.h"
#include "base/mem.h"
#include "staging/part_dirs.h"
#include "staging/session_marker.h"
#include "staging/staging_survey.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define IDENTITY_BYTES_MAX 256u
#define STORE_ID_BYTES     47u
#define STORE_URI_BYTES    1023u

static int failed(struct error *error, const char *path)
{
    return error_set(error, CHXA_E_IO_FAILED, "%s: %s (" STAGING_DISK_ADVICE ")", path,
                     strerror(errno));
}

static bool holds_transactions(const char *root)
{
    struct staging_survey survey = {.names_only = true, .folders_max = SIZE_MAX};
    struct error ignored = {0};
    bool any = staging_survey_read(&survey, root, &ignored) != 0;
    for (size_t i = 0; i < survey.n_folders; i++)
        any = any || survey.folders[i].kind == STAGING_FOLDER;
    staging_survey_clear(&survey);
    error_clear(&ignored);
    return any;
}

/* The file's first line: "<cluster>/<node> <epoch> <boot id> <store's id> <store's uri>". The second
 * is "<created_ms> <committed_ms> <xid>". The rest of a longer one may follow it. */
struct owner_line {
    char identity[IDENTITY_BYTES_MAX];
    uint64_t epoch;
    char boot_id[CLOCK_BOOT_ID_BYTES + 1];
    char store_id[STORE_ID_BYTES + 1]; /* "": written by an older version */
    char store_uri[STORE_URI_BYTES + 1];
    size_t bytes; /* of the first line; 0: it has no end */
    struct staging_commit last;
};

static struct staging_commit parse_commit(char *text)
{
    struct staging_commit commit = {0};
    commit.created_ms = strtoll(text, &text, 10);
    commit.committed_ms = strtoll(text, &text, 10);
    text += *text == ' ';
    size_t len = strcspn(text, "\n");
    if (text[len] == '\n' && len < sizeof commit.xid)
        memcpy(commit.xid, text, len);
    return chxa_xid_valid(commit.xid) ? commit : (struct staging_commit){0};
}

static int read_line(int fd, struct owner_line *ret_line)
{
    char text[sizeof(struct owner_line) + 64] = "";
    ssize_t len = pread(fd, text, sizeof text - 1, 0);
    if (len < 0)
        return -1;
    struct owner_line line = {.epoch = 0};
    unsigned long long epoch = 0;
    if (sscanf(text, "%255s %llu %36s %47s %1023[^\n]", line.identity, &epoch, line.boot_id,
               line.store_id, line.store_uri) >= 1)
        line.epoch = epoch;
    char *end = strchr(text, '\n');
    if (end) {
        line.bytes = (size_t)(end + 1 - text);
        line.last = parse_commit(end + 1);
    }
    *ret_line = line;
    return 0;
}

int staging_lock_note(int fd, const struct staging_owner *owner, struct error *error)
{
    char *text =
        mem_printf("%s %llu %s %s %.*s\n", owner->identity, (unsigned long long)owner->epoch,
                   clock_boot_id(), owner->store_id, (int)STORE_URI_BYTES, owner->store_uri);
    size_t want = strlen(text);
    /* Overwrite in a single write, so that the file always names an owner. */
    bool ok = pwrite(fd, text, want, 0) == (ssize_t)want && ftruncate(fd, (off_t)want) == 0 &&
              fsync(fd) == 0;
    free(text);
    return ok ? 0 : failed(error, "chxa/owner");
}

void staging_lock_note_commit(const char *root, const char *xid, int64_t created_ms,
                              int64_t committed_ms)
{
    char *path = mem_printf("%s/chxa/owner", root);
    char *text = mem_printf("%lld %lld %s\n", (long long)created_ms, (long long)committed_ms, xid);
    struct owner_line line;
    int fd = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW);
    if (fd >= 0 && read_line(fd, &line) == 0 && line.bytes)
        (void)!pwrite(fd, text, strlen(text), (off_t)line.bytes); /* the note is only a hint */
    dirs_close(&fd);
    free(text);
    free(path);
}

int staging_lock_last_commit(const char *root, struct staging_commit *ret_commit,
                             struct error *error)
{
    char *path = mem_printf("%s/chxa/owner", root);
    struct owner_line line = {.epoch = 0};
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    int code = fd >= 0 && read_line(fd, &line) == 0 ? 0 : failed(error, path);
    if (code == 0)
        *ret_commit = line.last;
    dirs_close(&fd);
    free(path);
    return code;
}

static int refuse_store(const struct owner_line *before, const char *root, const char *path,
                        const struct staging_owner *owner, struct error *error)
{
    return error_set(
        error, CHXA_E_NOT_READY,
        "%s/chxa has rows that were staged with the store %s (id %s), but this chxad uses another "
        "one: %s (id %s). Set store to the first one. If it is lost for good, remove %s: the rows "
        "then move to %s/chxa/lost, and chxa restore brings them back",
        root, before->store_uri, before->store_id, owner->store_uri, owner->store_id, path, root);
}

/* Checks that the locked file is ours or free to take. Does not write it. */
static int claim(int fd, const char *root, const char *path, const struct staging_owner *owner,
                 struct staging_history *ret_history, struct error *error)
{
    struct owner_line before;
    if (read_line(fd, &before) != 0)
        return failed(error, path);
    bool nobodys = before.identity[0] == '\0';
    bool same_node = strcmp(before.identity, owner->identity) == 0;
    bool same_store = before.store_id[0] == '\0' || strcmp(before.store_id, owner->store_id) == 0;
    if (!(same_node && same_store) && holds_transactions(root)) {
        if (nobodys) /* somebody removed the file: nothing is known */
            ret_history->nobodys = true;
        else if (!same_node)
            return error_set(
                error, CHXA_E_NOT_READY,
                "%s/chxa has transactions of node %s, but this is %s: correct the settings node "
                "and cluster, or end those transactions at that node and remove %s",
                root, before.identity, owner->identity, path);
        else
            return refuse_store(&before, root, path, owner, error);
    }
    if (!same_store)
        ret_history->store_changed = true;
    if (!same_node || !same_store)
        return 0;
    ret_history->ours = true;
    if (before.last.committed_ms > ret_history->last.committed_ms)
        ret_history->last = before.last;
    if (before.epoch >= owner->epoch)
        ret_history->records_lost = true;
    const char *boot_id = clock_boot_id(); /* "-": unknown, so no restart is ever noticed */
    if (before.boot_id[0] && strcmp(boot_id, "-") != 0 && strcmp(before.boot_id, boot_id) != 0)
        ret_history->rebooted = true;
    return 0;
}

/* ClickHouse created these folders, so their owner is its user. Root could stage rows too, but
 * ClickHouse could not read them, and we would find out only after the commit decision. */
static int check_user(const char *root, struct error *error)
{
    static const char *const folders[] = {"store", "data"};
    unsigned user = geteuid();
    int code = 0;
    for (size_t i = 0; code == 0 && i < sizeof folders / sizeof *folders; i++) {
        char *path = mem_printf("%s/%s", root, folders[i]);
        struct stat found;
        if (stat(path, &found) == 0 && found.st_uid != user)
            code = error_set(error, CHXA_E_IO_FAILED,
                             "%s belongs to user %u, but chxad runs as user %u: run chxad as the "
                             "user that ClickHouse runs as. If ClickHouse runs as user %u too, "
                             "give that user its files: chown -R %u %s/",
                             path, (unsigned)found.st_uid, user, user, user, root);
        free(path);
    }
    return code;
}

int staging_lock(const char *root, const struct staging_owner *owner, int *ret_fd,
                 struct staging_history *ret_history, struct error *error)
{
    char *folder = mem_printf("%s/chxa", root);
    char *path = mem_printf("%s/owner", folder);
    int fd = -1;
    int code = check_user(root, error);
    if (code)
        goto out;
    if (mkdir(folder, 0700) != 0 && errno != EEXIST) {
        code = failed(error, folder);
        goto out;
    }
    fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0) {
        code = failed(error, path);
    } else if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        code = error_set(error, CHXA_E_NOT_READY,
                         "%s is locked: another chxad already serves this ClickHouse", path);
    } else {
        code = claim(fd, root, path, owner, ret_history, error);
    }
out:
    if (code == 0)
        *ret_fd = fd;
    else if (fd >= 0)
        close(fd);
    free(folder);
    free(path);
    return code;
}

/* ---- which disks are in use ---- */

/* True if this errno means that a disk is not there for us, rather than that it has failed. */
static bool is_out_of_reach(int number)
{
    return number == ENOENT || number == ENOTDIR || number == EACCES;
}

static int any_visit(void *arg, int dir, const struct dirent64 *entry)
{
    (void)arg, (void)dir, (void)entry;
    return 1;
}

static int content_visit(void *arg, int dir, const struct dirent64 *entry)
{
    const char *name = entry->d_name;
    if (strcmp(name, STAGING_LOST) != 0 && strcmp(name, STAGING_SESSIONS) != 0)
        return strcmp(name, "owner") != 0;
    int folder = dirs_open_at(dir, name);
    return folder < 0 ? folder : dirs_each(folder, any_visit, arg);
}

int staging_has_content(const char *root, bool *ret_has, struct error *error)
{
    int area = dirs_open_below(root, STAGING_AREA);
    int found = area < 0 ? area : dirs_each(area, content_visit, NULL);
    if (found < 0 && (area >= 0 || !is_out_of_reach(-area)))
        return dirs_failed(error, found, "look into the staging area of", root, STAGING_AREA);
    *ret_has = found > 0;
    return 0;
}

/* A file that is out of reach names nobody. */
static int read_owner(const char *root, struct owner_line *ret_line, struct error *error)
{
    char *path = mem_printf("%s/chxa/owner", root);
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    *ret_line = (struct owner_line){.epoch = 0};
    bool is_read = fd < 0 ? is_out_of_reach(errno) : read_line(fd, ret_line) == 0;
    int code = is_read ? 0 : failed(error, path);
    dirs_close(&fd);
    free(path);
    return code;
}

static int is_used(const char *root, const struct owner_line *first,
                   const struct staging_owner *owner, bool *ret_is_used, struct error *error)
{
    struct owner_line line;
    int code = read_owner(root, &line, error);
    bool is_ours = line.identity[0] == '\0' || strcmp(line.identity, first->identity) == 0 ||
                   (owner && strcmp(line.identity, owner->identity) == 0);
    *ret_is_used = is_ours && line.last.committed_ms;
    return code || !is_ours || *ret_is_used ? code : staging_has_content(root, ret_is_used, error);
}

int staging_keep_used(char **roots, size_t *n_roots, const struct staging_owner *owner,
                      struct error *error)
{
    struct owner_line first;
    int code = read_owner(roots[0], &first, error);
    for (size_t i = *n_roots - 1; code == 0 && i > 0; i--) {
        bool keeps = true;
        code = is_used(roots[i], &first, owner, &keeps, error);
        if (code == 0 && !keeps) {
            free(roots[i]);
            memmove(roots + i, roots + i + 1, (--*n_roots - i) * sizeof *roots);
        }
    }
    return code;
}
