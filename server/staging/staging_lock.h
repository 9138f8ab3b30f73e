/* SPDX-License-Identifier: Apache-2.0
 *
 * Ownership of a staging area. <root>/chxa/owner names the node and its store, and is locked while
 * the node runs. So two nodes never clean up each other's parts (after a wrong `clickhouse`
 * setting), and no node mistakes rows for garbage because it uses the wrong store.
 *
 * An optional second line names the last transaction that the node has committed in that epoch. It is
 * not synced. If the store lacks that record at the next start, it may be an old backup.
 *
 * Threads: blocks; call it on a worker thread.
 */
#ifndef CHXA_CH_STAGING_LOCK_H
#define CHXA_CH_STAGING_LOCK_H

#include "base/error.h"
#include "proto/text.h"

#include <stdbool.h>
#include <stdint.h>

/* For a message about a disk that the node cannot use. */
#define STAGING_DISK_ADVICE                                                                        \
    "chxad must run on ClickHouse's machine, as its user; in a container, mount this disk at the " \
    "same path as for ClickHouse"

/* The node that claims the staging area. */
struct staging_owner {
    const char *identity;  /* "cluster/node" */
    uint64_t epoch;        /* the one just taken from the store */
    const char *store_id;  /* store.h */
    const char *store_uri; /* for messages */
};

struct staging_commit {
    int64_t created_ms, committed_ms; /* 0: there is none */
    char xid[CHXA_XID_BYTES_MAX + 1];
};

/* What the owner files show about the previous run. */
struct staging_history {
    bool ours;    /* a root belonged to this node and this store */
    bool nobodys; /* a root has staged rows and no owner */
    /* The store was wiped, or is an old backup: the saved epoch is not smaller than ours. */
    bool records_lost;
    bool store_changed; /* nothing is staged, and the last rows were staged with another store */
    /* The machine has restarted: anything not prepared was not synced, and may be silently
     * damaged. */
    bool rebooted;
    struct staging_commit last;
};

/*
 * Creates <root>/chxa (mode 0700) if missing, and locks it until *ret_fd is closed or the process
 * ends. Sets the flags in *ret_history that apply, and clears none. Every start reports the same
 * history until staging_lock_note is called.
 * NOT_READY: another process has the lock, or rows were staged by another node or with another
 * store. IO_FAILED: the root is not writable, or its folders belong to another user (chxad must run
 * on ClickHouse's machine, as its user).
 */
int staging_lock(const char *root, const struct staging_owner *owner, int *ret_fd,
                 struct staging_history *ret_history, struct error *error);
/* Records the owner durably in staging_lock's fd. Call it after handling the history, and before
 * staging rows. */
int staging_lock_note(int fd, const struct staging_owner *owner, struct error *error);
/* Notes the last commit. Best effort. Use the same root for all commits. */
void staging_lock_note_commit(const char *root, const char *xid, int64_t created_ms,
                              int64_t committed_ms);
/* Reads that note. 0 or IO_FAILED. */
int staging_lock_last_commit(const char *root, struct staging_commit *ret_commit,
                             struct error *error);

/* Finds out whether <root>/chxa has anything besides its owner file and empty folders. An area that
 * is missing or closed to us has nothing. 0 or IO_FAILED. */
int staging_has_content(const char *root, bool *ret_has, struct error *error);
/*
 * Removes and frees the roots that a starting node need not lock. The first one always stays.
 * Another one stays if it has content or a note of a commit, unless it is another server's: its
 * owner file names neither `owner`, which may be NULL, nor the owner of the first root.
 * 0 or IO_FAILED.
 */
int staging_keep_used(char **roots, size_t *n_roots, const struct staging_owner *owner,
                      struct error *error);

#endif
