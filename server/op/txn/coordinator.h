/* SPDX-License-Identifier: Apache-2.0
 *
 * What all operations of a node share: its connections, caches and disks, and how it is. A folder
 * keeps everything else in its own state.
 */
#ifndef CHXA_OP_TXN_COORDINATOR_H
#define CHXA_OP_TXN_COORDINATOR_H

#include "base/config.h"
#include "op/coord.h"
#include "staging/staging_lock.h"

#include <sys/queue.h>

/* Part numbers start at 10^15, far above any table's own block numbers. Each node epoch gets 2^32
 * of them, so a node never reuses a number although it stores no counter. */
#define PART_NUMBER_FIRST      1000000000000000u
#define PART_NUMBERS_PER_EPOCH (UINT64_C(1) << 32)

struct coord {
    uv_loop_t *loop;
    const struct config *config;
    const char *url;       /* advertised */
    struct budget *memory; /* for request bodies in flight; or NULL */
    struct store *store;
    struct ch_client *client;
    struct peers *peers;
    struct scratch_pool *pool;
    struct table_cache *tables;
    struct caller_profiles *profiles;
    struct table_rooms *rooms; /* made by the first prepare, or by the doctor */
    struct ch_caps caps;
    char **roots; /* of the disks in use (roots.h); the first one has what belongs to no table */
    _Atomic size_t n_roots;
    int *locks; /* one for each root, once recovery has got them */
    size_t n_locks;
    struct root_claim *claim; /* the disk that a write is locking, or NULL */
    uint64_t noted_epoch; /* the last epoch written to their lock files (staging/staging_lock.h) */
    struct staging_history history;
    /* This process found that the store has lost records, for example to an old backup. Later
     * processes rely on history_ms (store_history_get): no record begun after it was lost. */
    bool set_back;
    int64_t history_ms;
    bool unsure_begins; /* the store may have records of ours that were never in memory */
    char *moving_back;  /* the xid whose folder a restore moves back from lost/; or NULL */

    void *by_xid; /* tsearch tree of struct txn */
    TAILQ_HEAD(, txn) txns;
    size_t n_txns;
    struct kept_writes *kept; /* see kept_writes.h; the newest comes first */
    TAILQ_HEAD(, txn) pumps;
    uv_timer_t pump_timer; /* fires on the next turn when `pumps` is not empty */

    _Atomic uint64_t next_number; /* the next part number; worker threads take numbers too */
    uint64_t op_counter;
    int64_t asked_ms;   /* the last time of patience_now_ms */
    uint64_t random_id; /* identifies this process in operation ids */

    /* Only node/ changes these. */
    uint64_t swept_ms;   /* when the time-outs were last checked; detects a suspended process */
    char *store_trouble; /* why the store is reachable but accepts no changes; or NULL */
    char *not_ready;
    uint64_t n_outages;  /* grows whenever that is set */
    char *silence;       /* why the node steps aside while ClickHouse does not answer; or NULL */
    const char *loading; /* the message while ClickHouse is loading its tables; or NULL */
    bool store_ready, recovered, stopping;
    bool halted;         /* store and client are closing: no step runs, no waiter is served */
    struct op *recovery; /* running, or NULL */

    /* Each is defined in that folder's *_state.h. */
    struct coord_doctor *doctor; /* NULL before the first self-test */
    struct coord_node *node;
    struct coord_sessions *sessions;
    struct coord_audits *audits;
    struct coord_repair *repair;
    struct coord_commits *commits;
    struct coord_writes *writes;
    struct coord_copies *copies;
    struct coord_shards *shards;
};

/* Returns the code's text. For a store error, returns the specific cause if it is known. */
const char *coord_error_text(const struct coord *coord, int code);
/* Returns a new part number. Any thread. */
uint64_t coord_number(struct coord *coord);
/* Return the query id prefix, or a new query id, for a statement of that kind ("write", "attach");
 * malloc'd. The prefix includes the xid's length, so "job" does not match "job:1". */
char *coord_query_prefix(const char *xid, const char *kind);
char *coord_query_id(struct coord *coord, const char *xid, const char *kind);

#endif
