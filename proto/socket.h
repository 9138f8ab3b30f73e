/* SPDX-License-Identifier: Apache-2.0
 *
 * Sockets for libcurl, as client and server open them. Any thread.
 */
#ifndef CHXA_PROTO_SOCKET_H
#define CHXA_PROTO_SOCKET_H

#include <sys/socket.h>

/* socket(2) for a connection to `address`, tuned if that is loopback. -1 and errno on failure. */
int chxa_socket_open(int family, int type, int protocol, const struct sockaddr *address);

#endif
