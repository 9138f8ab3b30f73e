/* SPDX-License-Identifier: Apache-2.0
 *
 * The table for errors.h, generated from errors.def and client_errors.def.
 */
#include "errors.h"

#include <stddef.h>
#include <string.h>

/* The XA Specification, X/Open CAE C193, section 4.3: header xa.h. */
#define XAER_RMERR     (-3)
#define XAER_NOTA      (-4)
#define XAER_INVAL     (-5)
#define XAER_PROTO     (-6)
#define XAER_RMFAIL    (-7)
#define XA_HEURMIX     5
#define XA_HEURRB      6
#define XA_RBROLLBACK  100
#define XA_RBINTEGRITY 103
#define XA_RBOTHER     104
#define XA_RBPROTO     105
#define KNOWN          true
#define UNKNOWN        false

struct row {
    int code;
    const char *name;
    int http;
    int xa;
    bool retryable;
    bool outcome_known;
    const char *text;
};

static const struct row rows[] = {
    {0, "OK", 200, 0, false, true, "done"},
#define CHXA_ERROR(number, name, http, xa, retry, outcome, text, ch_number, ch_name)               \
    {-(number), #name, http, xa, retry, outcome, text},
#include "client_errors.def"
#include "errors.def"
#undef CHXA_ERROR
};

static const struct row *row_of(int code)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if (rows[i].code == code)
            return &rows[i];
    return row_of(-110); /* UNKNOWN_CODE */
}

const char *chxa_error_name(int code)
{
    return row_of(code)->name;
}

const char *chxa_error_text(int code)
{
    return row_of(code)->text;
}

int chxa_error_http(int code)
{
    return row_of(code)->http;
}

int chxa_error_xa(int code)
{
    return row_of(code)->xa;
}

bool chxa_error_retryable(int code)
{
    return row_of(code)->retryable;
}

bool chxa_error_outcome_known(int code)
{
    return row_of(code)->outcome_known;
}

int chxa_error_from_name(const char *name)
{
    for (size_t i = 0; name && i < sizeof rows / sizeof rows[0]; i++)
        if (strcmp(rows[i].name, name) == 0)
            return rows[i].code;
    return 0;
}
