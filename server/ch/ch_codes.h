/* SPDX-License-Identifier: Apache-2.0
 *
 * ClickHouse's exception numbers, as CH_ and ClickHouse's name. Add a new one to ch_codes.def.
 *
 * Pure; any thread.
 */
#ifndef CHXA_CH_CH_CODES_H
#define CHXA_CH_CH_CODES_H

#include <stdbool.h>

enum {
#define CH_CODE(number, name, kinds) CH_##name = (number),
#include "ch/ch_codes.def"
#undef CH_CODE
};

enum ch_code_kind {
    CH_KIND_TRANSIENT = 1 << 0,  /* the server's state caused it, and not the statement */
    CH_KIND_OVERLOADED = 1 << 1, /* other load caused it, and not a limit of the statement */
    CH_KIND_KEEPER = 1 << 2,     /* a replicated table has lost its ZooKeeper */
    CH_KIND_LOGIN = 1 << 3,      /* the user, the password or the address was refused */
    CH_KIND_DROPPED = 1 << 4,    /* a table, or the file with its definition, is gone */
};

/* True if the exception is of this kind. False for a number that is not in the list. */
bool ch_code_is(int ch_code, enum ch_code_kind kind);

#endif
