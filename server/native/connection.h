/* SPDX-License-Identifier: Apache-2.0
 *
 * A client's connection, and that to ClickHouse beside it. Private to native/.
 *
 *   HELLO ──> ADMITTING ──> GREETING ──> ADDENDUM ──> IDLE <──> STATEMENT
 *     └──────────┴─────────────┴────────────┴──────────┴──────────┴──> ENDING ──> CLOSED
 *
 * In IDLE, whatever ClickHouse sends passes unparsed; so a SELECT runs in that state. Client and
 * server take turns, so the first byte after a Query begins a packet.
 */
#ifndef CHXA_NATIVE_CONNECTION_H
#define CHXA_NATIVE_CONNECTION_H

#include "callers/session_kept.h"
#include "http/address.h"
#include "native/client_packet.h"
#include "native/link.h"
#include "native/native.h"
#include "native/prompts.h"
#include "native/server_packet.h"
#include "op/session/session.h"

#include <sys/queue.h>

struct native_port {
    struct native_node node;
    uv_tcp_t listener;
    uv_timer_t timer; /* for the deadlines of all connections */
    struct sockaddr_storage clickhouse;
    struct tls *tls; /* or NULL */
    char *address;
    struct link_buffers *buffers;
    LIST_HEAD(, connection) connections;
    size_t n_connections;
    uint64_t stop_ms; /* monotonic; 0: it is not stopping */
    void (*on_closed)(void *arg);
    void *on_closed_arg;
};

enum connection_state {
    NATIVE_HELLO, /* reads the client's Hello */
    NATIVE_ADMITTING, /* checks its login, if ClickHouse cannot see where it comes from, or refuses it */
    NATIVE_GREETING, /* connects, and reads ClickHouse's Hello */
    NATIVE_ADDENDUM, /* reads the end of the handshake */
    NATIVE_IDLE,
    NATIVE_STATEMENT, /* one that chxad answers, stages or has yet to judge */
    NATIVE_ENDING,    /* drops what the client still sends, so that our last words arrive */
    NATIVE_CLOSED,
};

/* What some statements have shown. One that lacks chxa_txn_required outweighs all others. */
enum guard { GUARD_UNKNOWN, GUARD_PRESENT, GUARD_MISSING };

/* Bytes that were read, and are not handled yet. */
struct input {
    struct buf bytes;
    size_t wanted; /* the parser needs at least so many */
};

struct connection {
    LIST_ENTRY(connection) link;
    struct native_port *port;
    enum connection_state state;
    uint64_t since_ms; /* monotonic: in this state, or within this packet */
    struct link client, server;
    struct input from_client, from_server;
    size_t held;      /* of the memory budget, for both inputs */
    unsigned n_holds; /* links that are not closed, and callbacks that will come */
    struct buf hello; /* for ClickHouse, until it is connected */
    uint64_t revision;
    struct prompts prompts;
    char address[ADDRESS_BYTES];
    struct access_caller *caller;       /* as in the Hello */
    char *session_id;                   /* for op/session/; NULL before the first BEGIN */
    struct native_statement *statement; /* or NULL */
    /* Whether a new connection of this client would refuse INSERTs. Those since the BEGIN show that
     * best. Without any, all its statements tell, except those that begin or end a transaction. */
    enum guard inserts, statements;
    bool
        removes_always; /* its BEGIN had chxa_overwrite or chxa_delete, so each INSERT may ask for a transaction */
    bool has_temporary;  /* it has sent DDL for a temporary table */
    uint64_t n_disowned; /* for sql_orphans_check */
    bool is_cleared; /* of the orphans at other nodes: there were none, or it has disowned them */
    /* A read in a transaction keeps its turn, which holds off the idle time-out. We do not see its end,
     * but ClickHouse sends progress until then. */
    struct sql_turn read;
    struct sql_renamed renamed; /* it keeps its previews as long */
    /* The last look at its session (look.c), and a hash of the settings that the look had */
    struct session_kept kept;
    char kept_settings[HASH_HEX_BYTES + 1];
};

/* ---- connection.c ---- */

void connection_accept(struct native_port *port);
/* Enforces the deadlines. Call it a few times a second. */
void connection_sweep(struct connection *connection, uint64_t now_ms);
/* Handles the input that waits, and reads more. Call it last in a callback of the statement. */
void connection_advance(struct connection *connection);
/* Sends and clears the packets. */
void connection_send(struct link *link, struct buf *packets);
void connection_send_error(struct connection *connection, const struct error *error);
/* Goes on with the connection after its statement was answered, and may free the connection.
 * is_lost: the next packet of either side cannot be found, so the connection ends. */
void connection_resume(struct connection *connection, bool is_lost);
/* Parses ClickHouse's next packet. On WIRE_OK, the caller consumes its wire.at bytes. */
struct wire connection_peek_server(struct connection *connection, bool is_compressed,
                                   struct server_packet *ret_packet);
void input_consume(struct input *input, size_t len);

/* ---- port.c ---- */

void port_connection_closed(struct native_port *port);

#endif
