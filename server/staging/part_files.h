/* SPDX-License-Identifier: Apache-2.0
 *
 * Part directories on disk: listing, linking into the staging area, moving to detached/ and back,
 * durability.
 *
 * The staging area of a disk is <root>/chxa (mode 0700 beneath). A transaction's folder is
 * <root>/chxa/<staging_dir_name(xid)>; in it a staged part is the directory <number>, a clone to be
 * moved out is <number>.out, and the journal (staging_journal.h) records what was sent to
 * ClickHouse. staging_format.h has the folder's formats.
 *
 * Threads: everything here blocks; call it on a worker thread (uv_queue_work), never on the loop.
 * Different transactions may be handled concurrently. Xids are validated again before they become
 * paths; callers validate other names. Roots and table paths come from ClickHouse's configuration
 * and may contain symbolic links. Every component below them is opened with O_NOFOLLOW.
 *
 * Errors: IO_FAILED, with path and errno text (ENOSPC, EACCES, …). The operation did not happen, or
 * only in part where a function says so. TARGET_UNSUPPORTED for EXDEV: the table and its disk's
 * root are on different filesystems. INVALID_RECORD: the folder is of a newer format.
 */
#ifndef CHXA_CH_PART_FILES_H
#define CHXA_CH_PART_FILES_H

#include "base/error.h"
#include "record/record.h"
#include "staging/staging_journal.h"

#include <stdint.h>

#define STAGING_DIR_BYTES_MAX 255u

/* A transaction's folder name: "t-" and the xid. A longer xid is cut at 200 characters, followed by
 * "~" and 32 hex digits of its SHA-256. No xid has a "~", so names never collide. Pure. */
void staging_dir_name(const char *xid, char ret_name[STAGING_DIR_BYTES_MAX + 1]);

/* A parsed part name. */
struct part_name {
    /* Length of the prefix: 202401, all, a hash, -5, 202401-0; old syntax: 20240101_20240131. */
    size_t partition_len;
    uint64_t min_block, max_block;
    bool merged;  /* a merge has made it */
    bool mutated; /* an ALTER has rewritten it */
};
/* False when it is not a part's name (tmp_*, detached, delete_tmp_*, format_version.txt …). */
bool part_name_parse(const char *name, bool old_syntax, struct part_name *ret_name);
/* Gives a part that has its number the name that it is attached under, and its partition id. `name`
 * is its present one. False, with nothing changed, if the new name would be too long. Pure. */
bool part_name_give(const char *name, const struct part_name *parsed, bool old_syntax,
                    struct chxa_part *part);

/* ---- staging ---- */

/* A part in a table's folder. */
struct part_entry {
    char *name;
    uint64_t inode;
    uint64_t birth_ns; /* detects a reused inode number; 0: unknown */
    uint64_t min_block, max_block;
    bool mutated;
    uint32_t disk;
};
struct part_list {
    struct part_entry *entries;
    size_t n_entries;
};
void part_list_clear(struct part_list *list);
/* Lists the parts after the highest block of `last` (all, if `last` has no name), sorted by block.
 * paths: one per disk. A part that moves between disks meanwhile is listed once. */
int part_list_read(const struct part_entry *last, char *const *paths, size_t n_paths,
                   bool old_syntax, struct part_list *ret_list, struct error *error);
/* True if any part came from a merge or mutation. An INSERT's part has a single, unique block. */
bool part_list_is_merged(const struct part_list *list);
/* True when the part is still where it was listed (by name, inode and birth). */
bool part_stands(const struct part_entry *part, char *const *paths);
/* Like part_stands, but also true if the storage policy has moved the part to another disk. */
bool part_remains(const struct part_entry *part, char *const *paths, size_t n_paths);

/* Counts the rows of <table_path>/<name>, a part that has count.txt. */
int part_count_rows(const char *table_path, const char *name, uint64_t *ret_rows,
                    struct error *error);
/* Reads the hash of its values, as in struct chxa_part, and one of the names of their files. */
int part_read_content(const char *table_path, const char *name, uint64_t *ret_content,
                      uint64_t *ret_files, struct error *error);

/*
 * Hard-links the files and projections of <table_path>/<entry_name> into the new directory
 * <root>/chxa/<txn dir>/<number>. It replaces a leftover of an earlier attempt, and removes the
 * directory on error. Fills *ret_part: future name, rows, bytes, inode, checksum. A part without
 * rows is skipped, and ret_part->name is NULL. For mark and metadata_version see part_mark_staged.
 * The result is not durable yet.
 */
int part_link(const char *table_path, const char *entry_name, bool old_syntax, const char *root,
              uint32_t disk, const char *xid, uint64_t number, const char *mark,
              int64_t metadata_version, struct chxa_part *ret_part, struct error *error);

/* ---- durability ---- */

/* Makes staged parts durable, with all folders up to the root. Uses one syncfs per disk if there
 * are more than files_max files, or if little other data is dirty. Otherwise, and always on FUSE
 * and 9p, it fsyncs each file.
 * PARTS_LOST: a sync failed, or an earlier process died during one. A retry could falsely succeed,
 * so the parts must not be used. IO_FAILED: any other failure; the parts are not known to be
 * bad. */
int staged_sync(const char *xid, char *const *roots, size_t n_roots, const struct chxa_part *parts,
                size_t n_parts, size_t files_max, struct error *error);
/* Tells the kernel to start writing the parts in a table's folder, also unfinished ones. Skips those
 * that were finished before the last call, which left *seen_ns (0 at first). Reports no error, and
 * takes none away from a later sync. */
void parts_start_writing(const char *path, int64_t *seen_ns);
/* fsync of one directory. */
int dir_sync(const char *path, struct error *error);

/* ---- commit ---- */

/* Where a part was found. */
struct part_place {
    bool staged;   /* the staging directory exists, or a whole copy of it */
    uint64_t copy; /* that copy's inode, or 0. The functions below need it in part->inode */
    /* From the journal; `seen` is owned. If there is a clone, the fields below describe it. */
    struct staged_note note;
    bool untold;    /* the journal is lost, so the note says nothing */
    bool kept;      /* cloned, and the staging directory is still there */
    bool idle;      /* it was never sent, and the clone or a copy of it is still where we put it */
    bool out;       /* the clone is still in the staging area (<number>.out) */
    uint64_t inode; /* to look for outside the staging area: the clone's, else the part's */
    char *waits;    /* name of the entry in detached/ with that inode, or NULL */
    bool displaced; /* that entry was renamed (attaching_…, ignored_…) */
    char *active;   /* name of the table's part with that inode, or NULL */
};
void part_place_clear(struct part_place *place);
/* Locates parts of one target, and changes nothing. part->disk indexes table_paths and roots. The
 * caller clears the n_parts entries of ret_places. Folders are listed per disk, not per part; a
 * part that has left the staging area costs one or two more system calls. */
int part_places_read(const char *xid, const struct chxa_part *parts, size_t n_parts,
                     char *const *table_paths, char *const *roots, size_t n_disks,
                     struct part_place *ret_places, struct error *error);

enum part_todo {
    PART_DONE,     /* attached */
    PART_MOVE,     /* move it out, attach it */
    PART_ATTACH,   /* it waits in detached/ */
    PART_RENAME,   /* rename it back to its own name in detached/, then attach it */
    PART_DOUBTED,  /* it may be attached: ZooKeeper or the table's other parts must tell */
    PART_VANISHED, /* stop: a hazard for the operator; never reported as Committed */
};
/* The next action for a part, in a live commit or in recovery. Pure. A missing part proves
 * something only if none of our ALTERs is running, and the table is loaded and (if replicated) not
 * read-only. The caller must ensure that. */
enum part_todo part_todo(const struct part_place *place);

/* Renames each staged part (or its clone) to <table_path>/detached/<name>, in order, until one
 * fails. Never replaces an existing entry. */
int staged_move_out(const char *root, const char *xid, const struct chxa_part *parts, size_t n,
                    const char *table_path, struct error *error);
/* Journals "sent" for these parts, all on one root; durably if `fsync`. Call it before the ALTER
 * that attaches them. counts: NULL unless the table is replicated. above: the highest block number
 * of a plain table. */
int staged_note_sent(const char *root, const char *xid, const struct chxa_part *parts, size_t n,
                     const struct replica_counts *counts, uint64_t above, bool fsync,
                     struct error *error);
/* Journals that these parts are attached. Call it once that is durable (part_attached.h). */
int staged_note_done(const char *root, const char *xid, const struct chxa_part *parts, size_t n,
                     bool fsync, struct error *error);
/* Journals that the clones of these parts are missing, and that no power cut took them. */
int staged_note_gone(const char *root, const char *xid, const struct chxa_part *parts, size_t n,
                     bool fsync, struct error *error);
/* Journals that the part was not attached and will not be, so it may be sent again. With `anew`,
 * the next clone must differ from the last one, whose content ClickHouse remembers. */
int staged_note_back(const char *root, const char *xid, const struct chxa_part *part, bool anew,
                     bool fsync, struct error *error);
/* Renames detached/<from> back to detached/<part name> (attaching_…, ignored_…). */
int detached_rename(const char *table_path, const char *from, const struct chxa_part *part,
                    struct error *error);
/* Removes detached/<from>, a clone of the part whose rows are in the table already. */
int detached_remove(const char *table_path, const char *from, uint64_t inode, struct error *error);
/* Removes detached/<part name> if that is a copy of a clone. The part must be staged. */
int detached_remove_copy(const char *table_path, const struct chxa_part *part, struct error *error);
/* True if the record's staged parts are copies, as after a restore from files. False on errors. */
bool staged_is_copy(const struct chxa_record *record);
/* Moves detached/<from> back to the staging area and journals that. A clone is then removed. */
int staged_move_back(const char *root, const char *xid, const struct chxa_part *part,
                     const char *table_path, const char *from, struct error *error);

/* Hard-links the staged part into <table_path>/detached/<name> of a table other than its target,
 * replacing any entry of that name. The part stays staged. */
int staged_link_out(const char *root, const char *xid, const struct chxa_part *part,
                    const char *table_path, struct error *error);
/* The same for a part in the folder `from_path` of a table, which may have merged it away since.
 * *ret_found is false if it is not there, or ClickHouse has begun to remove it. */
int table_part_link_out(const char *from_path, const char *name, const char *table_path,
                        bool *ret_found, struct error *error);

/*
 * Clones parts as <number>.out with hard links; staged_move_out then moves the clones, and the
 * originals stay until the transaction has ended. ClickHouse may destroy what it is given: after a
 * power cut, or if a replica loses ZooKeeper during ATTACH. Journals the clones, durably if `fsync`.
 * After a failure some clones may exist; a retry remakes them.
 */
int staged_clone(const char *root, const char *xid, const struct chxa_part *parts, size_t n,
                 bool fsync, struct error *error);
/* Journals the name that the clone has in the table's folder. */
int staged_note_seen(const char *root, const char *xid, const struct chxa_part *part,
                     const char *name, struct error *error);
/* True if the journal lists one of these part numbers as sent, or cannot be read. If it is lost,
 * the result is `if_lost`. */
bool staged_may_be_sent(const char *root, const char *xid, const uint64_t *numbers, size_t n,
                        bool if_lost);

/* True if the journal can be read, and does not say "done" of all these part numbers. */
bool staged_forgot_done(const char *root, const char *xid, const uint64_t *numbers, size_t n);

/* ---- cleanup ---- */

/* Removes the transaction's folder on each root; missing is fine. It first removes the record file
 * on all roots, so that leftovers of a crash do not look like prepared rows. */
int staged_remove(const char *xid, char *const *roots, size_t n_roots, struct error *error);
/* Like staged_remove, but it only renames each folder to spent-<number>, which nothing reads. */
int staged_spend(const char *xid, char *const *roots, size_t n_roots, uint64_t number,
                 struct error *error);
/* Removes that folder, or with the number 0 all of them. Missing is fine. */
int staged_remove_spent(const char *root, uint64_t number, struct error *error);
/* Removes one staged part (a write that was linked but could not be recorded). Missing is fine. */
int staged_remove_part(const char *xid, const char *root, uint64_t number, struct error *error);
/* Like staged_remove, but after the record files it removes only these parts. */
int staged_remove_rows(const char *xid, char *const *roots, size_t n_roots,
                       const struct chxa_part *parts, size_t n_parts, struct error *error);
/* Removes the staged originals of the parts that the journal calls attached. *ret_left says whether
 * the folder has other parts. A missing folder is fine. */
int staged_remove_done(const char *root, const char *xid, bool *ret_left, struct error *error);
/* Returns the xid of a folder; the caller frees it. NULL: not a transaction's, or unknown. A disk
 * error also sets *failure to a negative errno. */
char *staging_folder_xid(const char *root, bool in_lost, const char *name, int *failure);

/* ---- set-aside folders, in <root>/chxa/lost (part_lost.c) ---- */

/* Moves <root>/chxa/<name> to <root>/chxa/lost/<name>, adding @2, @3, … if that name is taken.
 * Missing is fine. */
int staged_set_aside(const char *root, const char *name, struct error *error);
/* Removes <root>/chxa/lost/<name>. Missing is fine: *ret_was_there says so. */
int staged_remove_set_aside(const char *root, const char *name, bool *ret_was_there,
                            struct error *error);

/* Saves a copy of the store's record in each folder of the transaction, in case the store is lost.
 * Without `durable`, a later staged_sync makes it durable. text NULL: removes the copy. */
int staged_note_record(const char *xid, char *const *roots, size_t n_roots, const char *text,
                       bool durable, struct error *error);
/* Reads that copy from the folder `name` in <root>/chxa or its lost/; the caller frees it. NULL if
 * there is no copy; *ret_was_there says whether the folder exists. */
int staged_record(const char *root, bool in_lost, const char *name, char **ret_text,
                  bool *ret_was_there, struct error *error);
/* Looks for the record's parts in that folder; a missing folder is fine. Sets staged[i] for each
 * part found and not attached, in the record's order. Sets *left if any part went to ClickHouse: the journal says
 * so, or the part was staged on this disk and is gone. */
int staged_look(const char *root, bool in_lost, const char *name, const struct chxa_record *record,
                bool *staged, bool *left, struct error *error);
/* Finds out whether <root>/chxa/<name> has a directory for any of the record's parts, whole or
 * not. */
int staged_has_any(const char *root, const char *name, const struct chxa_record *record,
                   bool *ret_has, struct error *error);
/* True if the folder's journal shows that a commit was decided. False on errors. */
bool staged_was_decided(const char *root, bool in_lost, const char *name);
/* Writes the record `text` into <root>/chxa/lost/<name>, and makes that folder the staging folder
 * of xid. Never replaces an existing folder. */
int staged_put_back(const char *root, const char *name, const char *xid, const char *text,
                    struct error *error);

#endif
