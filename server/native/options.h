/* SPDX-License-Identifier: Apache-2.0
 *
 * What a Query packet asks of chxad, and what is left of it for ClickHouse. Pure; any thread.
 */
#ifndef CHXA_NATIVE_OPTIONS_H
#define CHXA_NATIVE_OPTIONS_H

#include "base/error.h"
#include "native/client_packet.h"

/* The chxa_… settings and parameters; NULL: not given. Start with it zeroed. */
struct native_options {
    char *txn, *txn_required, *write_id, *views, *epoch;
    struct buf settings; /* the list of all other settings */
};

/* INVALID_REQUEST, INVALID_XID: a name is unknown, has two values, or a bad one. */
int native_options_read(const struct client_query *query, struct native_options *ret_options,
                        struct error *error);
void native_options_clear(struct native_options *options);

/* Returns the INSERT as HTTP would have it, malloc'd: clickhouse-client also sends the name of the
 * file that it reads, and may name no format. NULL if the text has a NUL. */
char *native_insert_text(struct wire_text sql);

#endif
