/* SPDX-License-Identifier: Apache-2.0
 *
 * Recognizes a part that was copied, for example by a backup of files. It has lost its inode, but
 * not its name and its checksums. Threads: any worker.
 */
#include "staging/part_files.h"

#include "base/mem.h"
#include "staging/part_checksums.h"
#include "staging/part_dirs.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

/* A copy may have been interrupted. -ENOENT: a file is missing, or has another size. */
static int check_files(int dir)
{
    struct part_checksums listed;
    int number = part_checksums_read(dir, &listed);
    for (size_t i = 0; number == 0 && i < listed.n_files; i++) {
        char *name = mem_strndup(listed.files[i].name, listed.files[i].name_len);
        struct stat status;
        if (fstatat(dir, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
            number = -errno;
        else if (S_ISREG(status.st_mode) && (uint64_t)status.st_size != listed.files[i].bytes &&
                 !part_checksum_is_placeholder(&listed.files[i]))
            number = -ENOENT;
        free(name);
    }
    part_checksums_clear(&listed);
    return number == -EBADMSG ? 0 : number; /* the original's list was no better */
}

uint64_t part_restored_inode(int dir, const char *name, const struct chxa_part *part, int *failure)
{
    uint64_t inode = dirs_inode(dir, name, failure);
    if (inode == 0 || inode == part->inode)
        return inode;
    char hex[HASH_HEX_BYTES + 1];
    int copy = dirs_open_at(dir, name);
    int number = copy < 0 ? copy : dirs_file_hash(copy, CHECKSUMS_FILE, hex);
    if (number == 0)
        number = strcmp(hex, part->checksum) == 0 ? check_files(copy) : -ENOENT;
    dirs_close(&copy);
    if (number && number != -ENOENT)
        *failure = number;
    return number ? 0 : inode;
}

int detached_remove_copy(const char *table_path, const struct chxa_part *part, struct error *error)
{
    int detached = dirs_open_below(table_path, DETACHED);
    int number = detached < 0 && detached != -ENOENT ? detached : 0;
    if (detached >= 0 && part_restored_inode(detached, part->name, part, &number))
        number = dirs_remove_tree(detached, part->name);
    dirs_close(&detached);
    return dirs_failed(error, number, "remove a clone from", table_path, part->name);
}

bool staged_is_copy(const struct chxa_record *record)
{
    bool is_copy = false;
    struct error ignored = {0};
    for (size_t i = 0; !is_copy && i < record->n_writes; i++) {
        const struct chxa_write *write = &record->writes[i];
        if (write->n_parts == 0)
            continue;
        const struct chxa_part *part = &write->parts[0];
        int staged = -1, failure = 0;
        if (dirs_open_staged(write->target.roots[part->disk], record->xid, false, &staged,
                             &ignored) != 0 ||
            staged < 0)
            continue;
        uint64_t inode =
            part_restored_inode(staged, staged_part_name(part->number).text, part, &failure);
        is_copy = inode && inode != part->inode;
        dirs_close(&staged);
    }
    error_clear(&ignored);
    return is_copy;
}
