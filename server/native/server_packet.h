/* SPDX-License-Identifier: Apache-2.0
 *
 * The packets that ClickHouse sends for an INSERT or for a query of chxad's own, and those with which
 * chxad answers. Results of the client's queries are never parsed. As in client_packet.h, a result
 * counts only if the wire's status is WIRE_OK. Pure; any thread.
 */
#ifndef CHXA_NATIVE_SERVER_PACKET_H
#define CHXA_NATIVE_SERVER_PACKET_H

#include "native/wire.h"

enum server_packet_kind {
    SERVER_HELLO = 0,
    SERVER_DATA = 1,
    SERVER_EXCEPTION = 2,
    SERVER_PROGRESS = 3,
    SERVER_PONG = 4,
    SERVER_END = 5,
    SERVER_PROFILE = 6,
    SERVER_TOTALS = 7,
    SERVER_EXTREMES = 8,
    SERVER_LOG = 10,
    SERVER_COLUMNS = 11,
    SERVER_EVENTS = 14,
    SERVER_TIMEZONE = 17,
};

struct server_packet {
    enum server_packet_kind kind;
    struct wire_text before; /* SERVER_HELLO: the bytes before the revision */
    uint64_t revision;       /* … which is the last thing that was read of it */
    int code;                /* SERVER_EXCEPTION */
    struct wire_text text; /* its message. SERVER_DATA with rows: the strings of its last column */
    uint64_t rows;         /* SERVER_DATA: in the block. SERVER_PROGRESS: written since the last */
    uint64_t inserted;     /* SERVER_EVENTS: the rows that were inserted since the last */
};

/* Reads one packet of ClickHouse. is_compressed: as in the query. A compressed Data packet must be
 * a header, without rows. */
void server_packet_read(struct wire *wire, uint64_t revision, bool is_compressed,
                        struct server_packet *ret_packet);

void server_put_exception(struct buf *out, int code, const char *message);
/* Appends a Progress packet that reports nothing. It keeps a waiting client from its time-out. */
void server_put_progress(struct buf *out, uint64_t revision);
/* Appends an empty packet of profile events. */
void server_put_events(struct buf *out);
void server_put_end(struct buf *out);

#endif
