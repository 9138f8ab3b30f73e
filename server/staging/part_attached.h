/* SPDX-License-Identifier: Apache-2.0
 *
 * Parts in a table's own folder: making attached ones durable, and what the folder shows about a
 * part that is not there.
 *
 * A plain table gives each new part the next block number, and a merged part's name has the range
 * of its sources. So the journal notes the highest number before an ATTACH. If the part was
 * attached and merged away, some part of its partition has a higher number in its range that no
 * other part has to itself.
 *
 * Threads: any worker; everything blocks. Errors: IO_FAILED. A NULL among the paths is skipped.
 */
#ifndef CHXA_STAGING_PART_ATTACHED_H
#define CHXA_STAGING_PART_ATTACHED_H

#include "staging/part_files.h"

/* A staged part, and its name in the table's folder. */
struct attached_part {
    uint64_t number;
    const char *name;
};

/* Replaces each attached part's columns.txt that is cut short with a link to the staged file. The
 * ATTACH of 18.16 writes that file anew, and succeeds if the disk is full. No replica can fetch
 * such a part, and ClickHouse removes it at its next start. Call it before attached_sync. */
int attached_mend(const char *root, const char *xid, const char *table_path,
                  const struct attached_part *parts, size_t n, struct error *error);

/* Makes the ATTACH of these parts durable: the files that ClickHouse wrote into them, their
 * folders, the table's folder and its detached/. ClickHouse syncs none of them. Whatever is gone
 * by now, by a merge or a DROP, is fine. files_max: as for staged_sync; a part counts as one file. */
int attached_sync(const char *root, const char *xid, const char *table_path,
                  const struct attached_part *parts, size_t n, size_t files_max,
                  struct error *error);

/* Lists all parts in the table's folders, also the outdated ones, sorted by their highest block.
 * Only name, blocks and disk are set, and `mutated`, which here includes merged parts. */
int table_parts_read(char *const *paths, size_t n_paths, bool old_syntax,
                     struct part_list *ret_list, struct error *error);
/* Reads the highest block number that the table has used; 0: it has no parts. */
int table_highest_block(char *const *paths, size_t n_paths, bool old_syntax, uint64_t *ret_block,
                        struct error *error);

/* Where the table may have a missing part by now. With neither, it does not have the part. */
struct part_room {
    /* Block numbers that a merged or mutated part of its partition covers, and that no other part
     * has to itself. */
    uint64_t blocks;
    bool copy; /* another disk has an equal part: a storage policy moves a part by copying it */
    bool ours; /* that copy has the part's mark; not set here, see op/commit/commit_moved.h */
};
/* Finds where the table may have the missing part. Looks only at block numbers after `above`. */
int table_room_for(const struct part_list *list, char *const *paths, const struct chxa_part *part,
                   uint64_t above, struct part_room *ret_room, struct error *error);
/* Finds out whether the staged part's files have other hard links. A clone keeps them when its
 * partition is detached, attached again, or moved to another table. */
int staged_is_shared(const char *root, const char *xid, const struct chxa_part *part,
                     bool *ret_shared, struct error *error);

#endif
