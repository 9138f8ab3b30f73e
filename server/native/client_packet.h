/* SPDX-License-Identifier: Apache-2.0
 *
 * The packets of a native client, but for its rows. Accepts arbitrary bytes. A result counts only if
 * the wire's status is WIRE_OK, and borrows from the wire's input. Pure; any thread.
 */
#ifndef CHXA_NATIVE_CLIENT_PACKET_H
#define CHXA_NATIVE_CLIENT_PACKET_H

#include "native/wire.h"

enum client_packet_kind { CLIENT_HELLO, CLIENT_QUERY, CLIENT_DATA, CLIENT_CANCEL, CLIENT_PING };

/* ---- the handshake ---- */

struct client_hello {
    struct wire_text before, after; /* the bytes around the revision */
    uint64_t revision;
    struct wire_text user, password;
};

void client_hello_read(struct wire *wire, struct client_hello *ret_hello);
/* Reads what the client sends after the server's Hello, from revision WIRE_ADDENDUM on. */
void client_addendum_read(struct wire *wire, uint64_t revision);

/* ---- a statement ---- */

/* A Query, and the empty Data packet that follows it. */
struct client_query {
    struct wire_text id;
    struct client_info {
        struct wire_text before, after; /* the bytes around the revision; no `after`: it has none */
        uint64_t revision;
    } info;
    struct wire_text settings; /* a list for client_setting_next */
    struct wire_text middle;   /* the roles, the secret and the stage */
    bool is_compressed;        /* its Data packets are, in both directions */
    struct wire_text sql;
    struct wire_text parameters; /* likewise a list */
    struct wire_text end;        /* the Data packet */
};

/* Reads a packet between two statements: CLIENT_QUERY, CLIENT_CANCEL or CLIENT_PING. */
enum client_packet_kind client_packet_read(struct wire *wire, uint64_t revision,
                                           struct client_query *ret_query);
/* Appends the Query and its empty Data packet. It lowers the client's revision as in the Hello,
 * because ClickHouse may compare the two. */
void client_query_put(struct buf *out, uint64_t revision, const struct client_query *query);
/* Returns a Query for our own `sql` with the client's settings. Its answer is not compressed. */
struct client_query client_query_own(const struct client_query *query, const char *sql);

struct client_setting {
    struct wire_text name, value;
    bool is_quoted; /* the value is a literal of SQL: a custom setting or a parameter */
    struct wire_text bytes;
};

/* Takes the first entry off a list. False: it is empty. */
bool client_setting_next(struct wire_text *list, struct client_setting *ret_setting);
/* Appends an entry that the server must know. */
void client_setting_put(struct buf *list, const char *name, const char *value);
/* Returns the value without its quotes and escapes, malloc'd, or NULL if it has a NUL. */
char *client_setting_value(const struct client_setting *setting);

/* ---- the rows of an INSERT ---- */

/* The last bytes that the client has sent. Start with it zeroed. */
struct rows_tail {
    char data[64];
    size_t len;
};

void rows_tail_add(struct rows_tail *tail, const char *data, size_t len);
/* True if they look like the empty Data packet, which ends the rows. Rows can look like that too. */
bool rows_tail_ends(const struct rows_tail *tail, bool is_compressed);

#endif
