/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs a handle of the single-threaded libzookeeper on the loop, with store_zookeeper_order.h
 * between it and its server.
 *
 * The library starts to connect. We then take its socket, and put one end of a socket pair
 * under the same descriptor:
 *
 *   library <── socket pair ──> order <── TCP ──> server
 *
 * Threads: the loop's. The library's callbacks may run inside these calls, and must not call back.
 */
#ifndef CHXA_STORE_STORE_ZOOKEEPER_WIRE_H
#define CHXA_STORE_STORE_ZOOKEEPER_WIRE_H

#include "store/store_zookeeper_servers.h"

#include <stdbool.h>
#include <uv.h>
#include <zookeeper/zookeeper.h>

struct zk_wire;

/* Takes ownership of a new handle, and keeps it connected until its session is over. It uses
 * `servers` until zk_wire_close; NULL: only the handle's own. */
struct zk_wire *zk_wire_open(uv_loop_t *loop, zhandle_t *zh, struct zk_servers *servers);
/* Sends what the library has queued. Call it after each request to the library. */
void zk_wire_send(struct zk_wire *wire);
/* True if a server has lacked a leader, and none has given us a connection since. */
bool zk_wire_lacks_leader(const struct zk_wire *wire);
/* Completes the pending requests with ZCLOSING, and ends the session. `closed` runs on a later turn,
 * when the server has hung up or has taken too long. The wire is then freed. */
void zk_wire_close(struct zk_wire *wire, void (*closed)(void *arg), void *arg);

#endif
