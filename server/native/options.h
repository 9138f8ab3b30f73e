/* SPDX-License-Identifier: Apache-2.0
 *
 * What a Query packet asks of chxad, and what is left of it for ClickHouse. Pure; any thread.
 */
#ifndef CHXA_NATIVE_OPTIONS_H
#define CHXA_NATIVE_OPTIONS_H

#include "base/error.h"
#include "native/client_packet.h"
#include "sql/options.h"

/* Start with it zeroed. */
struct native_options {
    struct options own;  /* the chxa_… settings and parameters */
    struct buf settings; /* the list of all other settings */
    /* An INSERT as HTTP would have it: without these options and the name of the file that
     * clickhouse-client reads, and with a format. Also set for any other statement of VERB_INSERT. NULL for any
     * other statement, and for one with a NUL. */
    char *insert;
    bool asks_implicit; /* an INSERT has implicit_transaction = 1, which `settings` then lacks */
};

/* Reads the packet's settings and parameters, and an INSERT's SETTINGS clauses.
 * INVALID_REQUEST, INVALID_XID: a name is unknown, has two values, or a bad one; or a SET has it. */
int native_options_read(const struct client_query *query, struct native_options *ret_options,
                        struct error *error);
void native_options_clear(struct native_options *options);

#endif
