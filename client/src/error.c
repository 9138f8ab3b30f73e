/* SPDX-License-Identifier: Apache-2.0
 *
 * Fills struct chxa_error from the lists in proto/. Static assertions keep the public enums in
 * sync.
 */
#include "client/include/chxa/xa.h"
#include "client/src/internal.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define CHXA_ERROR(number, name, ...)                                                              \
    static_assert(CHXA_ERR_##name == -(number), "chxa.h and the error list differ: " #name);
#include "proto/client_errors.def"
#include "proto/errors.def"
#undef CHXA_ERROR

static const char *const states[] = {
#define CHXA_STATE(name, text, kind, reads) [CHXA_STATE_##name] = text,
#include "proto/states.def"

#define MESSAGE_HEAD_BYTES 1500u /* of a message that is too long */
#undef CHXA_STATE
};

const char *chxa_version(void)
{
    return CHXA_VERSION;
}

const char *chxa_state_name(enum chxa_txn_state state)
{
    size_t number = (size_t)state;
    return number < sizeof states / sizeof states[0] ? states[number] : states[0];
}

enum chxa_txn_state cx_state_from_name(const char *name)
{
    for (size_t i = 0; name && i < sizeof states / sizeof states[0]; i++)
        if (strcmp(states[i], name) == 0)
            return (enum chxa_txn_state)i;
    return CHXA_STATE_UNKNOWN;
}

int cx_heuristic_code(const char *name)
{
    if (name == NULL)
        return XA_OK;
    return strcmp(name, "rolled_back") == 0 ? XA_HEURRB
           : strcmp(name, "mixed") == 0     ? XA_HEURMIX
                                            : XA_HEURHAZ; /* also for kinds added later */
}

struct chxa_error *cx_error_start(struct chxa_error *given)
{
    static _Thread_local struct chxa_error unwanted;
    struct chxa_error *error = given ? given : &unwanted;
    memset(error, 0, sizeof *error);
    return error;
}

/* Copies whole characters into at most `room` bytes. Returns the end of the copy. */
static char *copy_characters(char *to, const char *text, size_t room)
{
    while (*text) {
        size_t n = chxa_utf8_step(text), some = n ? n : 1;
        if (some > room)
            break;
        memcpy(to, n ? text : "?", some);
        to += some;
        text += some;
        room -= some;
    }
    return to;
}

/* ClickHouse may quote kilobytes of data, and name the bad column only after them. */
void cx_error_message(struct chxa_error *error, const char *text)
{
    static const char gap[] = " … ";
    char *end = error->message;
    size_t len = strlen(text), room = CHXA_MESSAGE_BYTES_MAX;
    if (len > room) {
        end = stpcpy(copy_characters(end, text, MESSAGE_HEAD_BYTES), gap);
        room -= (size_t)(end - error->message);
        text += len - room;
        while (((unsigned char)*text & 0xc0) == 0x80) /* within a character */
            text++;
    }
    *copy_characters(end, text, room) = '\0';
}

int cx_fail(struct chxa_error *error, int code, const char *format, ...)
{
    char text[2 * CHXA_MESSAGE_BYTES_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    error->code = code;
    error->outcome = chxa_error_outcome_known(code) ? CHXA_OUTCOME_KNOWN : CHXA_OUTCOME_UNKNOWN;
    error->retryable = chxa_error_retryable(code);
    error->xa_code = chxa_error_xa(code);
    cx_error_message(error, text);
    return code;
}

int cx_no_memory(struct chxa_error *error)
{
    return cx_fail(error, CHXA_ERR_NO_MEMORY, "out of memory in this process");
}

int cx_done(struct chxa_error *error)
{
    error->code = 0;
    error->outcome = CHXA_OUTCOME_KNOWN;
    error->retryable = false;
    error->xa_code = 0;
    error->message[0] = '\0';
    return 0;
}
