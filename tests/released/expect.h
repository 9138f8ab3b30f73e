/* SPDX-License-Identifier: Apache-2.0
 *
 * Ends a program with the place and the library's message if a condition does not hold.
 */
#ifndef TESTS_RELEASED_EXPECT_H
#define TESTS_RELEASED_EXPECT_H

#include <chxa/chxa.h>
#include <stdio.h>
#include <stdlib.h>

#define EXPECT(condition) expect(condition, #condition, __LINE__)
#define OK(call)          expect((call) == CHXA_OK, #call, __LINE__)

static struct chxa_error error;

static inline void expect(bool holds, const char *text, int line)
{
    if (holds)
        return;
    fprintf(stderr, "line %d: %s: %s %s\n", line, text, chxa_error_name(error.code), error.message);
    exit(1);
}

#endif
