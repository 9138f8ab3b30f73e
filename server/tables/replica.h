/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks up a replicated table's parts in ZooKeeper and in the server. The table's folder is not
 * enough: a replica that loses ZooKeeper in the middle of an ATTACH may keep a part that no other
 * replica ever hears of, or may have published one whose files are back in detached/.
 *
 * Threads: the loop's. Errors as in ch_http.h. Callback arguments are valid during the call.
 */
#ifndef CHXA_CH_REPLICA_H
#define CHXA_CH_REPLICA_H

#include "staging/staging_journal.h"
#include "tables/table.h"

/* This server's replica of a table. */
struct replica {
    char *database, *table;
    bool readonly;         /* ZooKeeper is down or the table is not loaded: ATTACH fails */
    char *zookeeper;       /* the name of an auxiliary ZooKeeper; NULL: the default one */
    char *path, *own_path; /* ZooKeeper paths of the table and of this replica */
    bool attach_adds_id;   /* as in ch_caps */
    bool newer_ids;        /* the caller copies it from replica_lists */
    /* Minimum times that ZooKeeper keeps a merged part, and the deduplication id of a published
     * part. The second applies only while there are fewer than ids_max ids. */
    uint64_t parts_kept_ms, ids_kept_ms, ids_max;
    bool lacks_limits; /* those three were not loaded */
};
/* Returns the replica of a table that has a replica_path, without its limits. Pure. */
struct replica *replica_of(const struct ch_table *table, const struct ch_caps *caps);
void replica_free(struct replica *replica);

/* Appends the FROM and WHERE that list the children of a znode; " AND …" may follow. zookeeper: the
 * name of an auxiliary one, or NULL. Pure. */
void replica_put_from(const char *zookeeper, const char *path, struct buf *sql);

/* BLOCKED if the table is no longer replicated. The caller frees the replica. */
typedef void replica_cb(void *arg, int code, struct error *error, struct replica *replica);
void replica_load(struct ch_client *client, const struct ch_caps *caps, const char *database,
                  const char *table, replica_cb *done, void *arg);

/* A folder of deduplication ids: "blocks", or "deduplication_hashes", which 26.x has added. */
struct replica_ids {
    uint64_t n;
    uint64_t changed; /* no id was added after this zxid */
    uint64_t oldest;  /* zxid that created the oldest id; 0: none, or not requested */
};
enum { REPLICA_BLOCKS, REPLICA_HASHES, REPLICA_ID_FOLDERS };

/* ZooKeeper records every published part in two lists: the log and, on newer servers, the
 * deduplication ids. ClickHouse deletes the oldest entries of both, and the ids of a partition that
 * is dropped or moved. */
struct replica_lists {
    struct replica_counts now; /* journal this before sending a part */
    uint64_t log_deleted;      /* number of deleted log entries */
    struct replica_ids ids[REPLICA_ID_FOLDERS];
    uint64_t cleared; /* zxid of the last change to a whole partition */
    uint64_t lost; /* zxid at which ClickHouse last put an empty part in a lost one's place; or 0 */
    uint64_t born; /* zxid that created the table in ZooKeeper, or restored it there */
    bool newer_ids; /* the table has the folder REPLICA_HASHES */
};
typedef void replica_lists_cb(void *arg, int code, struct error *error,
                              const struct replica_lists *lists);
/* oldest: reads all ids, which takes a while. */
void replica_lists_load(struct ch_client *client, const struct replica *replica, bool oldest,
                        replica_lists_cb *done, void *arg);
/* Loads the lists of n replicas on the default ZooKeeper with one query, and gives done an array of
 * them. The replicas and their array must live until then. */
void replica_lists_load_several(struct ch_client *client, const struct replica *const *replicas,
                                size_t n, replica_lists_cb *done, void *arg);
/* Pure. True if either list still has everything added since `then`, so a part in neither list was
 * never published. early: too little time has passed for an id to expire. ids_max: as in replica. */
bool replica_lists_whole(const struct replica_lists *now, const struct replica_counts *then,
                         bool early, uint64_t ids_max);

/* Gives a row for each part that has a deduplication id: its partition's id, its block number, and when the
 * id was made, in Unix seconds. Reads all ids. The replica need not outlive the call. */
void replica_id_blocks_load(struct ch_client *client, const struct replica *replica,
                            ch_answer_cb *done, void *arg);

/* ---- marked parts, by their unique hash (staging/part_mark.h) ---- */

#define REPLICA_NAME_BYTES 160u

struct replica_trace {
    const char *hash; /* borrowed */
    bool listed;      /* it was published in ZooKeeper at some time */
    bool registered;  /* ZooKeeper lists it among this replica's parts now */
    bool served;      /* queries read it, and its files are in the table's own folder */
    bool emptied;     /* the attached part no longer has rows */
    char name[REPLICA_NAME_BYTES]; /* in the table; "": unknown */
};
typedef void replica_traces_cb(void *arg, int code, struct error *error,
                               const struct replica_trace *traces, size_t n);
void replica_traces_load(struct ch_client *client, const struct replica *replica,
                         const char *const *hashes, size_t n, replica_traces_cb *done, void *arg);

/* ---- other parts, by name ---- */

/* Part names, with a newline before and after each. */
struct replica_parts {
    char *registered; /* in ZooKeeper */
    char *active;     /* visible to queries on this server */
};
typedef void replica_parts_cb(void *arg, int code, struct error *error,
                              const struct replica_parts *parts);
void replica_parts_load(struct ch_client *client, const struct replica *replica,
                        replica_parts_cb *done, void *arg);
/* Pure. */
bool replica_has(const char *names, const char *name);
/* Pure. True if `name` may have been merged into one of `names`. */
bool replica_covers(const char *names, const char *name);
/* Pure. True if one of `names` may have been merged into `name`. */
bool replica_has_source(const char *names, const char *name);

#endif
