/* SPDX-License-Identifier: Apache-2.0
 *
 * See socket.h.
 */
#include "socket.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>

static int is_loopback(const struct sockaddr *address)
{
    struct sockaddr_in four;
    struct sockaddr_in6 six;
    if (address->sa_family == AF_INET) {
        memcpy(&four, address, sizeof four);
        return ntohl(four.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
    }
    memcpy(&six, address, sizeof six);
    return address->sa_family == AF_INET6 && IN6_IS_ADDR_LOOPBACK(&six.sin6_addr);
}

/* Uses Reno on loopback. The default congestion control may pace packets (BBR), which locally only
 * adds timers and latency: half the CPU time for a large body, counting both directions. Every
 * Linux kernel has Reno, and lets any user select it. */
int chxa_socket_open(int family, int type, int protocol, const struct sockaddr *address)
{
    int fd = socket(family, type | SOCK_CLOEXEC, protocol);
    if (fd >= 0 && is_loopback(address))
        (void)setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, "reno", strlen("reno"));
    return fd;
}
