/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads chxa_copies and chxa_copies_min, wherever a ClickHouse client can give them. Pure; any thread.
 */
#ifndef CHXA_SQL_COPIES_OPTION_H
#define CHXA_SQL_COPIES_OPTION_H

#include <stdbool.h>
#include <stdint.h>

#define COPIES_MAX 2u

/* 0: not given. */
struct copies_option {
    uint64_t copies, copies_min;
};

/* Adds these values; NULL: not given. Returns what is wrong with them (static), or NULL. */
const char *copies_option_read(struct copies_option *option, const char *copies,
                               const char *copies_min);
/* The same for those of another place in the request. */
const char *copies_option_add(struct copies_option *option, struct copies_option more);

/* True if it asks for what only a transaction can give. */
static inline bool copies_option_asks(struct copies_option option)
{
    return option.copies > 1 || option.copies_min > 1;
}

#endif
