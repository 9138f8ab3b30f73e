/* SPDX-License-Identifier: Apache-2.0
 *
 * Our errors as ClickHouse's exceptions, for clients that know only those. Pure; any thread.
 */
#ifndef CHXA_CH_CH_EXCEPTION_H
#define CHXA_CH_CH_EXCEPTION_H

#include "base/error.h"

#include <stddef.h>

struct ch_exception {
    int number;
    char *text;     /* "Code: N. DB::Exception: …"; the caller frees it */
    size_t text_at; /* the offset behind "Code: N. " */
};

/* Returns the exception for an error. ClickHouse's own errors keep their message and number. */
struct ch_exception ch_exception_of(const struct error *error);
struct ch_exception ch_exception_new(int number, const char *name, const char *message);
/* Returns the HTTP status that ClickHouse sends with that exception, or 0 if clients do not retry
 * after it. */
int ch_exception_retry_status(int number);

#endif
