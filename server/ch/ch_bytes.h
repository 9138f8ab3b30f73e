/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads definitions byte for byte. ClickHouse's strings are bytes, and '\xFF' is an ordinary
 * literal. But a JSON answer has U+FFFD for each run of bytes that is not UTF-8. So a query whose
 * answer has that character is sent again, with its texts in hex().
 *
 * Pure; any thread.
 */
#ifndef CHXA_CH_CH_BYTES_H
#define CHXA_CH_CH_BYTES_H

#include "ch/ch_http.h"

#include <jansson.h>

/* True if bytes may have been replaced: in a text from a JSON answer, or in the whole answer. */
bool ch_bytes_may_lack(const char *text);
bool ch_bytes_are_lost(const struct ch_answer *answer);

/* What becomes of a byte that is not UTF-8. */
enum ch_bytes_form {
    CH_BYTES_ESCAPED, /* \xNN. In SQL it can only stand within quotes, where that means the same */
    CH_BYTES_RAW,     /* it stays, so the strings are not for JSON text any more */
};
/* Decodes that cell of each row: a string from hex(), or an array of them. */
void ch_bytes_decode(const json_t *rows, size_t cell, enum ch_bytes_form form);

#endif
