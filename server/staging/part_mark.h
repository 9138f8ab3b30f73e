/* SPDX-License-Identifier: Apache-2.0
 *
 * The files that chxad adds to parts staged for replicated tables.
 *
 * The mark is a small file that makes a part unique. ClickHouse 23.8 and later silently drops an
 * attached part if it has seen the same content before. With a mark, equal rows of two writes are
 * both kept, while a part that is sent twice is still deduplicated.
 *
 * Parts for a table with several disks get a mark, too, which identifies them after a move.
 *
 * Files are replaced, never written in place, because they are hard links shared with ClickHouse.
 *
 * Threads: any worker; everything blocks. Without `durable`, changes are synced only with the part.
 */
#ifndef CHXA_CH_PART_MARK_H
#define CHXA_CH_PART_MARK_H

#include "base/error.h"
#include "record/record.h"
#include "staging/part_checksums.h"

/* ClickHouse 18.16 discards a part that contains an unknown file, listed or not, but it accepts
 * minmax_*.idx. The name cannot clash with a column's file, where "-" would be %2D. */
#define PART_MARK_FILE    "minmax_chxa-id.idx"
#define PART_VERSION_FILE "metadata_version.txt"

/* Adds a file to the open part and lists it in checksums.txt. Idempotent, even after a crash.
 * Returns 0, -EEXIST (listed with other content), -EBADMSG (checksums.txt is damaged), or another
 * negative errno. */
int part_mark_add(int dir, const char *name, const char *text, bool durable);

/* Computes the open part's future system.parts.hash_of_all_files, which ClickHouse deduplicates by.
 * 0, -EBADMSG, or another negative errno. */
int part_mark_hash(int dir, char ret_hex[PART_HASH_BYTES + 1]);

/* Adds the mark (unless NULL) and metadata_version.txt (unless negative) to an open part for a
 * replicated table. The version tells ClickHouse 26.2 and later which of the table's ALTERs the
 * part has seen. 0 or negative errno. */
int part_mark_staged(int dir, const char *mark, int64_t metadata_version);

/* Gives the open part a version file of its own, if it has any. An ATTACH of ClickHouse 25.8 writes its
 * table's version into that file, and so into each link of it. 0 or negative errno. */
int part_mark_unshare(int dir);

/* Sets the metadata version of <table_path>/detached/<part>, unless it is negative. Call it right
 * before attaching a part that fits the current table. Otherwise 26.2 and later apply ALTERs from
 * before the commit to the part: a CLEAR COLUMN, or the DROP of a column that was re-added. */
int part_mark_version(const char *table_path, const struct chxa_part *part,
                      int64_t metadata_version, bool durable, struct error *error);

#endif
