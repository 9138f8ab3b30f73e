/* SPDX-License-Identifier: Apache-2.0
 *
 * The native port: ClickHouse's TCP protocol, with transactions. It is one more way in. Its rules are
 * those of op/session/, and its rows go through an inbox (op/write/write_inbox.h) or a batch.
 *
 * Each client gets a connection to ClickHouse with its own login. We parse the handshake and the
 * client's Query packets. Rows and results pass unparsed, so every type and compression works.
 *
 * Invariants
 *   - No connection has the node's login: unparsed bytes could hold a Query.
 *   - An INSERT is staged or refused. A client that reconnects unasked cannot write into a table.
 *   - An INSERT counts only if its rows have ended, and ClickHouse has read all that was sent.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_NATIVE_NATIVE_H
#define CHXA_NATIVE_NATIVE_H

#include "callers/session.h"
#include "op/coord.h"

/* What the port uses. All of it must outlive the port. */
struct native_node {
    const struct config *config;
    struct coord *coord;
    struct access *access;
    struct sessions *sessions;
    struct budget *budget;
};

struct native_port;

/* Listens at native_listen. INVALID_REQUEST: an address or a certificate is bad. IO_FAILED. */
int native_start(uv_loop_t *loop, const struct native_node *node, struct native_port **ret_port,
                 struct error *error);
/* Returns the host:port on which it listens, with the port that it got. */
const char *native_address(const struct native_port *port);
/* Reads the TLS certificate again, if there is one. */
void native_reload(struct native_port *port);
/* Closes each connection after its staged INSERT or its COMMIT, or at the deadline. The port is never
 * freed. */
void native_stop(struct native_port *port, uint64_t deadline_ms, void (*on_closed)(void *arg),
                 void *arg);

#endif
