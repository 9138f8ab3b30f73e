/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives libzookeeper exactly one answer for each request of a connection, in the order of the
 * requests. It aborts or hangs up on anything else, and ClickHouse Keeper promises neither.
 *
 *   the server                          the library gets
 *   answers twice                       the first answer
 *   answers a change or a sync early    that answer, in order
 *   answers a read early                a new answer: the read may have missed what it overtook
 *   skips a read                        a new answer
 *   skips a change or a sync            ZOPERATIONTIMEOUT
 *   reports a watch                     the event, after the read that has set the watch
 *
 * A probe is a sync of our own. It tells a skipped request from a slow server, and keeps the session
 * alive: Keeper's leader hears nothing of reads, and the library pings only when it is idle.
 *
 * No I/O. The queue is as long as the library's own, which store_queue_max bounds.
 */
#ifndef CHXA_STORE_STORE_ZOOKEEPER_ORDER_H
#define CHXA_STORE_STORE_ZOOKEEPER_ORDER_H

#include "base/buf.h"

#include <stdint.h>
#include <sys/queue.h>

/* Keeper's code for a change that it has refused for lack of memory. */
#define ZK_OUT_OF_MEMORY (-10)

enum zk_health {
    ZK_HEALTHY,
    ZK_BROKEN,     /* hang up */
    ZK_LEADERLESS, /* hang up: the server runs, but cannot reach a leader */
};

struct zk_order {
    struct buf to_server, to_library; /* the caller sends and consumes them */
    enum zk_health health;
    /* Private */
    struct buf from_server, from_library; /* incomplete frames */
    TAILQ_HEAD(, zk_queued) queue;        /* the first one has no answer yet */
    bool has_greeted;
    uint64_t session_ms; /* as the server has granted it; 0: not yet */
    uint64_t unheard_ms; /* since the last answer that needed a leader */
    int32_t probe_xid;
};

void zk_order_init(struct zk_order *order);
void zk_order_clear(struct zk_order *order);

/* These two take the bytes from the library and from the server, in pieces of any size. */
void zk_order_requests(struct zk_order *order, const char *bytes, size_t n);
void zk_order_answers(struct zk_order *order, const char *bytes, size_t n);
/* Finds skipped requests and a lost leader, and sends probes. Call it every tick_ms. A skipped
 * request takes up to four ticks. */
void zk_order_tick(struct zk_order *order, uint64_t tick_ms);

#endif
