/* SPDX-License-Identifier: Apache-2.0
 *
 * See system_cas.h.
 */
#include "proto/system_cas.h"

#include <stddef.h>
#include <unistd.h>

const char *chxa_system_cas(void)
{
#ifdef CHXA_PORTABLE
    static const char *const bundles[] = {
        "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu */
        "/etc/pki/tls/certs/ca-bundle.crt",                  /* RHEL, Amazon Linux */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
    };
    for (size_t i = 0; i < sizeof bundles / sizeof bundles[0]; i++)
        if (access(bundles[i], R_OK) == 0)
            return bundles[i];
#endif
    return NULL;
}
