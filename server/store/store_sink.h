/* SPDX-License-Identifier: Apache-2.0
 *
 * Sink entries, for both stores: how a change affects an entry, and the entry's encoding. Pure; any
 * thread. Private to server/store.
 *
 * An entry is one line of JSON, {"format": 1, "epoch": …, "xid": …, …}, followed by the
 * checkpoint's meta. The meta is not escaped, because it may be large.
 *
 * The entry counts the sink's begins and numbers each record. These numbers order the checkpoints,
 * because clocks jump and differ between nodes. Every begin changes the count, even if it brings
 * its own number, so that a concurrent forget notices.
 */
#ifndef CHXA_STORE_STORE_SINK_H
#define CHXA_STORE_STORE_SINK_H

#include "store/store_impl.h"

#define STORE_SINK_FORMAT 1

/* True if the change reads or writes a sink's entry. */
bool store_op_has_sink(const struct store_op *op);

/* Inserts the sink's next number into a create's text. Call it before using the text, and again if
 * the sink has changed meanwhile. */
void store_sink_number(struct store_op *op, const struct store_sink *sink);

enum store_sink_change {
    SINK_SAME,    /* unchanged, but the change must still fail if the entry changed meanwhile */
    SINK_CHANGED, /* store the new *sink atomically with the change */
    SINK_GONE,    /* remove the entry atomically with the change */
};

/* Returns 0 if the sink allows the change, else ACCESS_DENIED, FENCED or (forget)
 * STORE_CONFLICT. */
int store_sink_check(const struct store_op *op, const struct store_sink *sink);
/* Applies a checked change to *sink. Pass a zeroed sink if there is no entry. */
enum store_sink_change store_sink_apply(const struct store_op *op, struct store_sink *sink);

/* The caller frees the text. */
char *store_sink_encode(const struct store_sink *sink);
/* CHXA_E_INVALID_RECORD: not a valid entry. Release *ret_sink with store_sink_clear. */
int store_sink_decode(const char *text, size_t text_bytes, struct store_sink *ret_sink);
struct store_sink store_sink_copy(const struct store_sink *sink);

#endif
