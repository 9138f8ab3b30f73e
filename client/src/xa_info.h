/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses the xa_info string; chxa/xa_switch.h lists its keys. The only I/O is reading password and
 * token files. Any thread.
 */
#ifndef CHXA_CLIENT_XA_INFO_H
#define CHXA_CLIENT_XA_INFO_H

#include "client/include/chxa/xa_switch.h"

#define XA_INFO_URLS_MAX         64u
#define XA_INFO_SECRET_BYTES_MAX 1024u

/* Contains pointers into itself: do not copy. */
struct xa_info {
    struct chxa_client_options options;
    uint64_t nowait_ms;
    uint64_t timeout_ms;
    unsigned scan_all, batch; /* 0 or 1 */
    unsigned quorum, copies, copies_min;
    const char *urls[XA_INFO_URLS_MAX];
    char text[MAXINFOSIZE]; /* the string, split into words */
    char secret[XA_INFO_SECRET_BYTES_MAX + 1];
};

/* Returns XA_OK, XAER_INVAL (static reason in *ret_why), or XAER_RMERR (unreadable file). Always
 * call cx_xa_info_wipe, after a failure or once the client is open. */
int cx_xa_info_parse(const char *text, struct xa_info *ret_info, const char **ret_why);
void cx_xa_info_wipe(struct xa_info *info);

#endif
