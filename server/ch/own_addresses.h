/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out which entries of system.clusters lead to the node's own ClickHouse.
 *
 * Newer servers say so in is_local. 18.16 sets it for every replica of the server's shard, so each
 * such entry is tried once: it is ours if a query through it sees itself in system.processes.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_OWN_ADDRESSES_H
#define CHXA_CH_OWN_ADDRESSES_H

#include "ch/ch_http.h"

struct own_addresses;

/* addresses: "host:port,host:port", sorted, perhaps ""; NULL: ClickHouse did not tell. */
typedef void own_addresses_cb(void *arg, const char *addresses);

/* Returns a finder that reports to `done`. It is never freed. */
struct own_addresses *own_addresses_new(struct ch_client *client, own_addresses_cb *done,
                                        void *arg);
/* Asks ClickHouse for its own addresses. Calls done once, on a later turn. Do not ask again before
 * that. */
void own_addresses_ask(struct own_addresses *own);
/* True if such a list, which may be NULL, has the address. */
bool addresses_contain(const char *addresses, const char *address);

#endif
