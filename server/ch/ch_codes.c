/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_codes.h.
 */
#include "ch/ch_codes.h"

#include <stddef.h>

static const unsigned char kinds_of[] = {
#define CH_CODE(number, name, kinds) [number] = (kinds),
#include "ch/ch_codes.def"
#undef CH_CODE
};

bool ch_code_is(int ch_code, enum ch_code_kind kind)
{
    return ch_code > 0 && (size_t)ch_code < sizeof kinds_of && (kinds_of[ch_code] & kind) != 0;
}
