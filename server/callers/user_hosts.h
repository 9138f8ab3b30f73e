/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares a client's address with the hosts from which its user may log in.
 */
#ifndef CHXA_CALLERS_USER_HOSTS_H
#define CHXA_CALLERS_USER_HOSTS_H

#include <jansson.h>
#include <stdbool.h>

/* The columns of system.users that user_hosts_have reads. */
#define USER_HOSTS_COLUMNS "host_ip, host_names_like, host_names"

/* True if the row allows this IP address. It resolves no names, so HOST NAME and REGEXP allow none. */
bool user_hosts_have(const json_t *row, const char *address);

bool user_hosts_is_loopback(const char *address);

#endif
