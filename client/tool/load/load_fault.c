/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_fault.h.
 */
#include "load_fault.h"

#include <chxa/chxa.h>
#include <stdarg.h>
#include <stdio.h>

bool load_refuse(struct load_fault *fault, uint64_t line, const char *advice, const char *format,
                 ...)
{
    if (fault->code)
        return false;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(fault->cause, sizeof fault->cause, format, arguments);
    va_end(arguments);
    snprintf(fault->advice, sizeof fault->advice, "%s", advice ? advice : "");
    fault->code = CHXA_ERR_CLICKHOUSE_REJECTED;
    fault->line = line;
    return false;
}

bool load_fail(struct load_fault *fault, int code, const char *cause)
{
    if (fault->code == 0) {
        fault->code = code;
        snprintf(fault->cause, sizeof fault->cause, "%s", cause);
    }
    return false;
}
