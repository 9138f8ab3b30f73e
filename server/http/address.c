/* SPDX-License-Identifier: Apache-2.0
 *
 * See address.h.
 */
#include "http/address.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

bool address_parse(const char *listen, struct sockaddr_storage *ret_address)
{
    const char *colon = strrchr(listen, ':'), *port = colon ? colon + 1 : "";
    size_t digits = strspn(port, "0123456789");
    int number = digits <= 5 ? (int)strtoul(port, NULL, 10) : 0;
    bool six = *listen == '[';
    if (colon == NULL || digits == 0 || digits > 5 || port[digits] != '\0' || number > 65535 ||
        (six && colon[-1] != ']'))
        return false;
    char *host = mem_strndup(listen + six, (size_t)(colon - listen) - (six ? 2 : 0));
    const char *four = strcmp(host, "localhost") == 0 ? "127.0.0.1" : host;
    int code = six ? uv_ip6_addr(host, number, (struct sockaddr_in6 *)ret_address)
                   : uv_ip4_addr(four, number, (struct sockaddr_in *)ret_address);
    free(host);
    return code == 0;
}

char *address_text(uv_tcp_t *tcp)
{
    struct sockaddr_storage address;
    int len = sizeof address;
    char host[INET6_ADDRSTRLEN];
    if (uv_tcp_getsockname(tcp, (struct sockaddr *)&address, &len) < 0 ||
        uv_ip_name((const struct sockaddr *)&address, host, sizeof host) < 0)
        return mem_strdup("");
    /* The port has the same offset in IPv4 and IPv6 addresses. */
    int port = ntohs(((const struct sockaddr_in *)&address)->sin_port);
    return mem_printf(address.ss_family == AF_INET6 ? "[%s]:%d" : "%s:%d", host, port);
}

void address_of_peer(const uv_tcp_t *tcp, char ret_address[ADDRESS_BYTES])
{
    static const char mapped[] = "::ffff:"; /* IPv4 on a dual-stack socket */
    struct sockaddr_storage address;
    int len = sizeof address;
    char text[INET6_ADDRSTRLEN];
    if (uv_tcp_getpeername(tcp, (struct sockaddr *)&address, &len) < 0 ||
        uv_ip_name((const struct sockaddr *)&address, text, sizeof text) < 0)
        return; /* already disconnected */
    bool four = strncmp(text, mapped, sizeof mapped - 1) == 0 && strchr(text, '.');
    snprintf(ret_address, ADDRESS_BYTES, "%s", text + (four ? sizeof mapped - 1 : 0));
}
