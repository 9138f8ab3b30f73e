/* SPDX-License-Identifier: Apache-2.0
 *
 * See error.h.
 */
#include "base/error.h"

#include "base/mem.h"

#include <stdlib.h>

int error_set(struct error *error, int code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *message = mem_vprintf(format, args);
    va_end(args);
    error_move(error, &(struct error){.code = code, .message = message});
    return code;
}

int error_set_caused(struct error *error, int code, enum causes causes, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *message = mem_vprintf(format, args);
    va_end(args);
    error_move(error, &(struct error){.code = code, .message = message, .causes = causes});
    return code;
}

void error_advise_grant(struct error *error, const char *statement)
{
    error_set_caused(error, error->code, error->causes, "%sTo allow it: %s", error_message(error),
                     statement);
    error->grant = mem_strdup(statement);
}

int error_copy(struct error *to, const struct error *from)
{
    error_move(to, &(struct error){from->code, mem_strdup(from->message), from->causes,
                                   mem_strdup(from->grant)});
    return to->code;
}

const char *error_message(const struct error *error)
{
    return error->message ? error->message : chxa_error_text(error->code);
}

void error_move(struct error *to, struct error *from)
{
    if (to == from)
        return;
    error_clear(to);
    *to = *from;
    *from = (struct error){0};
}

void error_clear(struct error *error)
{
    free(error->message);
    free(error->grant);
    *error = (struct error){0};
}
