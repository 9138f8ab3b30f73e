/* SPDX-License-Identifier: Apache-2.0
 *
 * An error: a code from proto/errors.def, and a message with the details.
 */
#ifndef CHXA_BASE_ERROR_H
#define CHXA_BASE_ERROR_H

#include "proto/causes.h"
#include "proto/errors.h"

struct error {
    int code;           /* 0: no error */
    char *message;      /* owned; NULL: the code's own text */
    enum causes causes; /* CAUSE_…, for code that must know more than `code` */
    char *grant;        /* owned; the GRANT statement that the message advises, or NULL */
};

/* Replaces *error and returns code, for `return error_set(…)`. The arguments may point into the old
 * message. */
int error_set(struct error *error, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same, for an error with causes. To quote another error, pass on that one's. */
int error_set_caused(struct error *error, int code, enum causes causes, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Ends the message with "To allow it: " and the statement, and sets `grant`. */
void error_advise_grant(struct error *error, const char *statement);
/* Replaces *to with a copy of *from, and returns its code. */
int error_copy(struct error *to, const struct error *from);
/* Never NULL; valid until the error changes. */
const char *error_message(const struct error *error);
/* Moves *from into *to (whose old content is freed) and leaves *from empty. */
void error_move(struct error *to, struct error *from);
void error_clear(struct error *error);

#endif
