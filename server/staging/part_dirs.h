/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers that work on directory descriptors. Internal to ch/. Threads: any worker; everything
 * blocks.
 *
 * Roots and table directories come from ClickHouse's configuration, and may be reached through
 * symbolic links. Every component below them is opened with O_NOFOLLOW. Callers must validate
 * names: a name that is a path fails an assertion.
 */
#ifndef CHXA_CH_PART_DIRS_H
#define CHXA_CH_PART_DIRS_H

#include "base/buf.h"
#include "base/error.h"
#include "base/hash.h"
#include "record/record.h"

#include <dirent.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

/* The staging area in a disk's root, the prefix of a transaction's folder, and the folder for
 * set-aside transactions. */
#define STAGING_AREA   "chxa"
#define STAGING_PREFIX "t-"
#define STAGING_LOST   "lost"
/* Prefix of a committed transaction's folder, while it is being removed. */
#define STAGING_SPENT "spent-"
/* Suffix of a part's clone until it is moved out (part_staged.c). */
#define OUT_SUFFIX ".out"
#define DETACHED   "detached"

#define CHECKSUMS_FILE    "checksums.txt"
#define COLUMNS_FILE      "columns.txt"
#define COLUMNS_BYTES_MAX (16u << 20)
/* In a transaction's folder: the xid, if it is too long for the folder's name. */
#define XID_FILE "xid"
/* In the same folder: the record and the writes as they were prepared (part_lost.c). */
#define RECORD_FILE "record"

/* The directory name of a staged part or its clone: <number> or <number>.out. */
struct staged_entry_name {
    char text[64];
};
struct staged_entry_name staged_part_name(uint64_t number);
struct staged_entry_name staged_out_name(uint64_t number);
/* Parses the name of an entry in a transaction's folder; 0: it is not a staged part. */
uint64_t staged_entry_number(const char *name);

/* Turns an errno of either sign into IO_FAILED, "cannot <what> <path>[/<name>]: <errno text>".
 * EXDEV becomes TARGET_UNSUPPORTED, and EPROTONOSUPPORT INVALID_RECORD. Returns 0 for 0. */
int dirs_failed(struct error *error, int number, const char *what, const char *path,
                const char *name);

/* Opens a directory by absolute path, following links. Negative errno on failure. */
int dirs_open(const char *path);
/* Opens a subdirectory with O_NOFOLLOW. Negative errno on failure. */
int dirs_open_at(int dir, const char *name);
/* Opens <path>/<name>, following links in path only. Negative errno on failure. */
int dirs_open_below(const char *path, const char *name);
/* Like dirs_open_at, but creates a missing directory with mode 0700. */
int dirs_make_at(int dir, const char *name);

/* Opens the transaction's folder on a root. If it is missing, `create` makes it and the staging
 * area; without `create`, *ret_fd is -1. 0, IO_FAILED, INVALID_XID, or INVALID_RECORD for
 * a folder of a newer format. */
int dirs_open_staged(const char *root, const char *xid, bool create, int *ret_fd,
                     struct error *error);

/* Like dirs_open_staged, but a missing folder is an error. */
int dirs_need_staged(const char *root, const char *xid, int *ret_fd, struct error *error);

/* Opens <root>/chxa or its lost/; *ret_fd is -1 if it is missing. 0 or negative errno. */
int dirs_open_area(const char *root, bool in_lost, int *ret_fd);
/* Likewise for a folder in that area. */
int dirs_open_folder(const char *root, bool in_lost, const char *name, int *ret_folder);
/* Like dirs_failed, with the full path of such a folder. */
int dirs_folder_failed(struct error *error, int number, const char *what, const char *root,
                       bool in_lost, const char *name);

/* Renames without replacing an existing entry. 0 or negative errno. */
int dirs_rename(int from_dir, const char *from, int to_dir, const char *to);

/* Identifies a directory by inode and birth time, since inode numbers are reused. Both 0: no such
 * directory. Birth 0: unknown. dir may be AT_FDCWD, with a path as name. 0 or negative errno. */
int dirs_identity(int dir, const char *name, uint64_t *ret_inode, uint64_t *ret_birth_ns);
/* The inode alone, or 0. A failed lookup does not prove that the directory is gone: it also sets
 * *failure to a negative errno. Otherwise *failure stays as it is. */
uint64_t dirs_inode(int dir, const char *name, int *failure);

/* Calls visit for each entry except . and .., in any order, until it returns non-zero. Closes dir.
 * Returns 0, visit's result, or negative errno. d_type may be DT_UNKNOWN; d_ino matches stat on
 * most filesystems. */
typedef int dirs_visit(void *arg, int dir, const struct dirent64 *entry);
int dirs_each(int dir, dirs_visit *visit, void *arg);

/* Removes name recursively, without following links. Missing is fine. 0 or negative errno. */
int dirs_remove_tree(int dir, const char *name);

/* Creates or replaces the directory `name`, with hard links to the files and projections of the
 * part `from`, and closes `from`. *ret_bytes is their size; NULL saves a system call for each file.
 * Returns the new directory's descriptor, or negative errno. In part_files.c. */
int dirs_link_part(int from, int dir, const char *name, uint64_t *ret_bytes);

/* Writes all the data. 0 or negative errno. */
int dirs_write(int fd, const char *data, size_t len);

/* Reads a whole file, without following links. 0 or negative errno; -EFBIG if it is longer than
 * bytes_max (0: no limit). */
int dirs_read_file(int dir, const char *name, size_t bytes_max, struct buf *ret_content);
/* Replaces a file atomically; with `durable`, also across a power cut. 0 or negative errno. */
int dirs_put_file(int dir, const char *name, const char *data, size_t len, mode_t mode,
                  bool durable);
/* Writes a file in place, in a folder of root's staging area. That needs no temporary name, but a
 * crash may leave the file cut short. With `durable`, syncs the file, its folder and, because that
 * may be new, the area. 0 or negative errno. */
int dirs_write_file(const char *root, int dir, const char *name, const char *text, bool durable);

/* SHA-256 of a file's content. 0 or negative errno. */
int dirs_file_hash(int dir, const char *name, char ret_hex[HASH_HEX_BYTES + 1]);

/* The inode of the directory `name` if that is the part or a whole copy of it, else 0. `failure` is
 * as for dirs_inode. In part_restored.c. */
uint64_t part_restored_inode(int dir, const char *name, const struct chxa_part *part, int *failure);

/* Counts the rows of an open part (part_rows.c). `path` is for messages. IO_FAILED if its files do
 * not give the number. */
int part_rows_read(int dir, const char *path, bool old_syntax, uint64_t *ret_rows,
                   struct error *error);

/* True if one syncfs is faster than syncing so many parts one by one, and as safe. too_many: they
 * have more files than sync_files_max. In part_sync.c. */
bool dirs_syncfs_pays(int dir, size_t n_parts, bool too_many);

void dirs_close(int *fd);

#endif
