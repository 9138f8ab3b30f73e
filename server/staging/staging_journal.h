/* SPDX-License-Identifier: Apache-2.0
 *
 * A transaction's journal: a text file in its folder on each disk. It records facts that the
 * locations of the parts do not show.
 *
 * While the transaction is Initialized, the journal on one disk, its home, lists the writes. A
 * write is acknowledged when its line is added, without a sync. So the list survives a crash of
 * chxad, but not a power cut, after which the transaction is rolled back.
 *
 *   format 2 ;                 the first line (staging_format.h)
 *   link 1000 ;                a write is about to stage this part; on the part's own disk
 *   begin 1766073600000 ;      start time; earlier lines belong to an older use of the same id
 *   write [{"write_id":…}] ;   an INSERT, with all its entries (record/record.def). Or entries
 *                              with `merged` or `repeats`, which replace the earlier ones of their seq
 *
 * The prepare moves the writes into the store. Later lines are about the commit, and are synced. If
 * they pile up, the file is replaced by a shorter one with the same meaning.
 *
 *   sent 1000 1001 above 16 ;  an ALTER that attaches these parts is about to be sent to a plain
 *                              table, whose highest block number is 16 (format 1 lacks that)
 *   sent 1000 log 17 ids 30 ;  the same for a replica, with the positions of the log and the
 *                              deduplication ids in ZooKeeper at that time (tables/replica.h)
 *   clone 1000 inode 4711 birth 17… hash a1e1… made 8123@4f2c… ;
 *                              ClickHouse gets a clone of the part, not the part itself
 *   seen 1000 all_17_17_0 ;    the name that the clone had in the table
 *   gone 1000 ;                the clone was missing before the machine restarted
 *   done 1000 1001 ;           these parts are attached, durably
 *   back 1000 ;                ClickHouse does not have the part: ignore its earlier lines
 *   anew 1000 ;                the same, and the next clone must differ from the last one
 *
 * A line counts only if it ends in " ;". Each addition begins with a newline, so that a line that
 * was cut short by a crash or a full disk does not damage the next one. A person may add lines.
 *
 * Threads: any worker; everything blocks.
 */
#ifndef CHXA_CH_STAGING_JOURNAL_H
#define CHXA_CH_STAGING_JOURNAL_H

#include "base/buf.h"
#include "base/error.h"
#include "record/record.h"
#include "staging/part_checksums.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define JOURNAL_FILE "journal"

/* Positions in a replicated table's ZooKeeper lists: the number of entries ever added to the log,
 * and the zxid of the last change to the deduplication ids. */
struct replica_counts {
    uint64_t log, ids;
};

/* A part's state after all journal lines are applied. */
struct staged_note {
    uint64_t number;
    bool linked;                  /* a write began to stage it */
    bool sent;                    /* an ALTER that attaches it may have been sent */
    bool done;                    /* it is attached */
    bool gone;                    /* its clone is missing, and no power cut took it */
    bool plain;                   /* it was sent to a plain table, and `above` is known */
    uint64_t above;               /* the table's highest block number at that time */
    struct replica_counts counts; /* when it was sent; 0: not known */
    uint64_t inode;               /* the clone's; 0: there is no clone */
    uint64_t birth_ns;            /* the clone's; 0: unknown */
    /* ClickHouse's hash of the clone if that is unique; else "". */
    char hash[PART_HASH_BYTES + 1];
    int64_t age_ms; /* the clone's; -1: the machine has restarted since */
    char *seen;     /* the clone's last name in the table (points into text), or NULL */
    unsigned anew;  /* number of earlier clones that the next one must differ from */
};

struct staging_journal {
    char *text;
    bool missing; /* there is no such file */
    bool lost;    /* … although the folder must have had one */
    int format;
    size_t bytes;              /* size of the commit's lines */
    size_t writes_bytes;       /* size of the write lines, which the store has by then */
    struct staged_note *notes; /* sorted by number */
    size_t n_notes;
};

/* ---- writes; root is the home disk, or a candidate for it ---- */

/* Creates the folder, if need be, and begins the list. This disk becomes the transaction's home. */
int staged_writes_begin(const char *root, const char *xid, int64_t created_ms, struct error *error);
/* Adds the entries of one INSERT or merge: all, or on failure none. It never creates the journal: if
 * that is gone, earlier writes are lost, too (ROLLBACK_ONLY). TOO_MANY_PARTS: the journal is full. */
int staged_writes_add(const char *root, const char *xid, const struct chxa_write *writes,
                      size_t n_writes, struct error *error);
/* Adds the line "link" to the journal in `staged`, if there is one. 0 or negative errno. */
int staging_journal_link(int staged, uint64_t number);
/* Finds the transaction's home, and reads its writes into the record, unsorted. *ret_home is the
 * home's root, or NULL if the journal is missing or damaged. A disk that cannot be read always sets
 * *error, but the call fails only if no other disk has the journal. If the record's created_ms is
 * 0, it gets that of the id's last use. */
int staged_writes_read(char *const *roots, size_t n_roots, struct chxa_record *record,
                       const char **ret_home, struct error *error);

/* ---- the commit ---- */

/* `staged` is the transaction's folder. A missing journal reads as empty. 0 or negative errno;
 * -EPROTONOSUPPORT: its format is newer. */
int staging_journal_read(int staged, struct staging_journal *ret_journal);
void staging_journal_clear(struct staging_journal *journal);
/* All zero if the journal does not mention the part. */
struct staged_note staging_journal_note(const struct staging_journal *journal, uint64_t number);

/* Appends the note to `lines` in journal format. */
void staging_journal_write(const struct staged_note *note, struct buf *lines);
/* Appends lines, each ending in " ;\n", and syncs them if `durable`. 0 or negative errno; after an
 * error, some lines may have been written. */
int staging_journal_add(int staged, const struct buf *lines, bool durable);
/* Compacts a long journal: keeps the commit's state and drops the writes. (Each retry of a blocked
 * commit adds lines, and each ALTER reads them all.) 0, or negative errno with nothing changed. */
int staging_journal_shorten(int staged, const struct staging_journal *journal);

#endif
