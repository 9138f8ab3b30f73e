/* SPDX-License-Identifier: Apache-2.0
 *
 * The addresses of the store's servers, and which one to try next. The library gets one address at
 * a time: it would look names up on the loop, and it skips servers.
 *
 * A name keeps its addresses while DNS is slow or down. It loses them if DNS says that it has none,
 * because they may then go to a stranger.
 *
 * Threads: the loop's. Each lookup has a thread of its own, which nobody waits for.
 */
#ifndef CHXA_STORE_STORE_ZOOKEEPER_SERVERS_H
#define CHXA_STORE_STORE_ZOOKEEPER_SERVERS_H

struct store;
struct zk_servers;

/* hosts: "host:port,…". `resolved` runs whenever the last running lookup has ended. */
struct zk_servers *zk_servers_new(struct store *store, const char *hosts,
                                  void (*resolved)(struct store *store));
/* Call it before store_impl_closed. */
void zk_servers_free(struct zk_servers *servers);
/* Starts a lookup for each name that has none running. */
void zk_servers_resolve(struct zk_servers *servers);
/* Returns the "address:port" to connect to, valid until the next call. NULL: no name has an
 * address. */
const char *zk_servers_current(struct zk_servers *servers);
/* Moves on to the next address, because the current one has failed. All others are tried before it
 * comes again. */
void zk_servers_advance(struct zk_servers *servers);

#endif
