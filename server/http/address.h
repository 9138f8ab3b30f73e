/* SPDX-License-Identifier: Apache-2.0
 *
 * The addresses of sockets, as text. Nothing here asks DNS.
 */
#ifndef CHXA_HTTP_ADDRESS_H
#define CHXA_HTTP_ADDRESS_H

#include <arpa/inet.h>
#include <stdbool.h>
#include <uv.h>

#define ADDRESS_BYTES INET6_ADDRSTRLEN

/* Parses IPv4:port, [IPv6]:port or localhost:port. Returns false for anything else. */
bool address_parse(const char *listen, struct sockaddr_storage *ret_address);
/* Returns the socket's own host:port, malloc'd. */
char *address_text(uv_tcp_t *tcp);
/* Writes the peer's IP address, or nothing if the peer has gone. */
void address_of_peer(const uv_tcp_t *tcp, char ret_address[ADDRESS_BYTES]);

#endif
