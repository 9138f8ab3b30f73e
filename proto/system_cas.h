/* SPDX-License-Identifier: Apache-2.0
 *
 * Where this machine keeps the CAs that it trusts. Any thread.
 */
#ifndef CHXA_PROTO_SYSTEM_CAS_H
#define CHXA_PROTO_SYSTEM_CAS_H

/* The file for CURLOPT_CAINFO, as a static string, or NULL to keep libcurl's default. A system's
 * libcurl knows the file. Only the libcurl within a release, which runs anywhere, must be told. */
const char *chxa_system_cas(void);

#endif
