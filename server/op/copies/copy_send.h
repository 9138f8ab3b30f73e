/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends a transaction's staged parts, as files, into a copy at the node of another replica.
 * Private to server/op. staging/stream/part_stream.h has the format, op/write/write_parts.c the other end.
 *
 * There is one request for each table that has parts, and it becomes one write in the copy. A
 * failed request is not repeated: the copy may or may not have that write.
 *
 * Threads: the loop's. The callback comes exactly once, on a later turn.
 */
#ifndef CHXA_OP_COPIES_COPY_SEND_H
#define CHXA_OP_COPIES_COPY_SEND_H

#include "op/txn/txn.h"

struct copy_send;

/*
 * The error may be moved out. It is one of the other node's, or
 *   MEMBER_UNAVAILABLE  that node has taken no byte, or not answered, for session_timeout_ms; or its
 *                       replica lacks an ALTER so far
 *   TARGET_UNSUPPORTED  its table is not another replica of ours
 *   PARTS_LOST          a staged part is missing or damaged here
 *   CLICKHOUSE_UNAVAILABLE, CLICKHOUSE_UNKNOWN
 *                       always of this node's ClickHouse
 *   CANCELLED           by copy_send_cancel
 */
typedef void copy_sent_cb(void *arg, int code, struct error *error);

/* Streams the parts, those of views too, into the Initialized copy `xid` at `node`. txn is a root
 * or a branch. It must have a token, and its writes must not change until done. The texts are
 * copied. The result is valid until done. */
struct copy_send *copy_send(struct txn *txn, const char *node, const char *xid, copy_sent_cb *done,
                            void *arg);
/* Stops the transfer. The callback still comes, usually with CANCELLED. */
void copy_send_cancel(struct copy_send *send);

/* Returns the ids of the writes that copy_send leaves in the copy, as an array. The caller frees
 * it. */
json_t *copy_send_ids(const struct txn *txn);

#endif
