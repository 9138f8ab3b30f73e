/* SPDX-License-Identifier: Apache-2.0
 *
 * See user_hosts.h. An IPv4 address is compared as the IPv6 address that it maps to.
 */
#include "callers/user_hosts.h"

#include "base/mem.h"
#include "proto/member.h"
#include "proto/text.h"

#include <arpa/inet.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

enum { NETWORKS, PATTERNS, NAMES };

/* Reads an address that ends at a slash, a zone, or the text's end. */
static bool read_address(const char *text, struct in6_addr *ret_address)
{
    char *full =
        mem_printf("%s%.*s", strchr(text, ':') ? "" : "::ffff:", (int)strcspn(text, "/%"), text);
    bool is_read = inet_pton(AF_INET6, full, ret_address) == 1;
    free(full);
    return is_read;
}

/* network: an address, which may be followed by a slash, and a prefix's length or a mask. */
static bool is_in_network(const struct in6_addr *address, const char *network)
{
    const char *slash = strchr(network, '/');
    struct in6_addr first, mask;
    uint64_t n_bits = 128;
    bool has_mask = slash && !chxa_number(slash + 1, 0, 128, &n_bits);
    if (!read_address(network, &first) || (has_mask && !read_address(slash + 1, &mask)))
        return false;
    if (strchr(network, ':') == NULL && slash)
        n_bits = has_mask ? 96 : 96 + n_bits;
    else if (has_mask)
        n_bits = 0;
    for (unsigned i = 0; i < 128; i++) {
        unsigned bit = 0x80U >> i % 8;
        bool counts = i < n_bits || (has_mask && (mask.s6_addr[i / 8] & bit));
        if (counts && ((address->s6_addr[i / 8] ^ first.s6_addr[i / 8]) & bit))
            return false;
    }
    return true;
}

/* Only a pattern such as 10.1.% is for addresses. ClickHouse compares the others with names. */
static bool is_like(const char *address, const char *like)
{
    char *pattern = mem_strdup(like);
    for (char *at = pattern; (at = strpbrk(at, "%_")) != NULL; at++)
        *at = *at == '%' ? '*' : '?';
    bool is =
        pattern[strspn(pattern, "0123456789.*?")] == '\0' && fnmatch(pattern, address, 0) == 0;
    free(pattern);
    return is;
}

/* HOST LOCAL stands for each address of the machine. */
static bool is_own(const char *address)
{
    uv_interface_address_t *interfaces = NULL;
    char own[INET6_ADDRSTRLEN];
    int n = 0;
    bool is = false;
    if (uv_interface_addresses(&interfaces, &n) < 0)
        return false;
    for (int i = 0; i < n; i++)
        is |= uv_ip_name((const struct sockaddr *)&interfaces[i].address, own, sizeof own) == 0 &&
              strcmp(own, address) == 0;
    uv_free_interface_addresses(interfaces, n);
    return is;
}

bool user_hosts_have(const json_t *row, const char *address)
{
    const json_t *networks = json_array_get(row, NETWORKS);
    const json_t *patterns = json_array_get(row, PATTERNS);
    const json_t *names = json_array_get(row, NAMES);
    struct in6_addr client;
    if (!read_address(address, &client))
        return false;
    for (size_t i = 0; i < json_array_size(networks); i++)
        if (is_in_network(&client, member_at(networks, i)))
            return true;
    for (size_t i = 0; i < json_array_size(patterns); i++)
        if (is_like(address, member_at(patterns, i)))
            return true;
    for (size_t i = 0; i < json_array_size(names); i++)
        if (strcmp(member_at(names, i), "localhost") == 0)
            return is_own(address);
    return false;
}

bool user_hosts_is_loopback(const char *address)
{
    return chxa_has_prefix(address, "127.") || strcmp(address, "::1") == 0;
}
