/* SPDX-License-Identifier: Apache-2.0
 *
 * XID <-> transaction id: "xa<format id in decimal>:<gtrid in hex>:<bqual in hex>".
 *
 * The longest is 2 + 20 + 1 + 128 + 1 + 128 = 280 bytes, exactly the limit for an id. The mapping
 * is one-to-one: the decoder accepts only the text that the encoder writes for the same XID (no
 * leading zero, no "-0", no upper case).
 *
 * Pure; any thread.
 */
#include "client/include/chxa/xa_switch.h"
#include "proto/text.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

_Static_assert(2 + 20 + 1 + 2 * MAXGTRIDSIZE + 1 + 2 * MAXBQUALSIZE <= CHXA_XID_BYTES_MAX,
               "every XID must have an id");
_Static_assert(LONG_MIN >= -0x7fffffffffffffff - 1, "a format id has 20 characters at most");

static char *hex_write(char *at, const char *bytes, size_t n)
{
    static const char digits[] = "0123456789abcdef";
    for (size_t i = 0; i < n; i++) {
        unsigned char byte = (unsigned char)bytes[i];
        *at++ = digits[byte >> 4];
        *at++ = digits[byte & 15];
    }
    return at;
}

/* Decodes a run of hex digits. Returns the byte count, or -1 if the run is odd or too long. */
static long hex_read(const char **at, char *bytes, long room)
{
    long n = 0;
    while (chxa_hex_value(**at) >= 0) {
        int high = chxa_hex_value((*at)[0]), low = chxa_hex_value((*at)[1]);
        if (low < 0 || n == room)
            return -1;
        bytes[n++] = (char)(unsigned char)(high << 4 | low);
        *at += 2;
    }
    return n;
}

int chxa_xa_id_from_xid(const XID *xid, char ret_id[CHXA_XID_BYTES_MAX + 1])
{
    if (!xid || xid->formatID == -1 || xid->gtrid_length < 1 || xid->gtrid_length > MAXGTRIDSIZE ||
        xid->bqual_length < 0 || xid->bqual_length > MAXBQUALSIZE)
        return XAER_INVAL;
    int n = snprintf(ret_id, CHXA_XID_BYTES_MAX + 1, "xa%ld:", xid->formatID);
    assert(n > 3 && n <= 23);
    char *at = hex_write(ret_id + n, xid->data, (size_t)xid->gtrid_length);
    *at++ = ':';
    at = hex_write(at, xid->data + xid->gtrid_length, (size_t)xid->bqual_length);
    *at = 0;
    assert(at - ret_id <= (ptrdiff_t)CHXA_XID_BYTES_MAX);
    return XA_OK;
}

int chxa_xa_id_to_xid(const char *id, XID *ret_xid)
{
    XID xid;
    char *end, again[CHXA_XID_BYTES_MAX + 1];
    memset(&xid, 0, sizeof xid);
    if (!id || strncmp(id, "xa", 2) != 0)
        return XAER_INVAL;
    xid.formatID = strtol(id + 2, &end, 10);
    const char *at = end;
    if (*at++ != ':')
        return XAER_INVAL;
    xid.gtrid_length = hex_read(&at, xid.data, MAXGTRIDSIZE);
    if (xid.gtrid_length < 1 || *at++ != ':')
        return XAER_INVAL;
    xid.bqual_length = hex_read(&at, xid.data + xid.gtrid_length, MAXBQUALSIZE);
    if (chxa_xa_id_from_xid(&xid, again) != XA_OK || strcmp(again, id) != 0)
        return XAER_INVAL;
    *ret_xid = xid;
    return XA_OK;
}
