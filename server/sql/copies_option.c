/* SPDX-License-Identifier: Apache-2.0
 *
 * See copies_option.h.
 */
#include "sql/copies_option.h"

#include "proto/text.h"

static bool add(uint64_t *value, uint64_t more)
{
    bool agrees = *value == 0 || more == 0 || *value == more;
    if (agrees && more)
        *value = more;
    return agrees;
}

const char *copies_option_add(struct copies_option *option, struct copies_option more)
{
    if (!add(&option->copies, more.copies))
        return "chxa_copies is given twice, with different values";
    if (!add(&option->copies_min, more.copies_min))
        return "chxa_copies_min is given twice, with different values";
    return NULL;
}

const char *copies_option_read(struct copies_option *option, const char *copies,
                               const char *copies_min)
{
    struct copies_option more = {0};
    if (copies && !chxa_number(copies, 1, COPIES_MAX, &more.copies))
        return "chxa_copies must be 1 or 2";
    if (copies_min && !chxa_number(copies_min, 1, COPIES_MAX, &more.copies_min))
        return "chxa_copies_min must be 1 or 2";
    return copies_option_add(option, more);
}
