/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_version.h.
 */
#include "ch/ch_version.h"

#include <stdlib.h>
#include <string.h>

static unsigned long number_of(const char *version)
{
    char *rest;
    unsigned long year = strtoul(version, &rest, 10);
    return year * 1000 + (*rest == '.' ? strtoul(rest + 1, NULL, 10) : 0);
}

int ch_version_compare(const char *left, const char *right)
{
    return (number_of(left) > number_of(right)) - (number_of(left) < number_of(right));
}

enum ch_version_rank ch_version_rank(const char *version)
{
    enum ch_version_rank below = CH_VERSION_OLDER;
    for (const char *tested = CH_VERSIONS_TESTED; tested; tested = strchr(tested + 1, ' ')) {
        int order = ch_version_compare(version, tested);
        if (order <= 0)
            return order == 0 ? CH_VERSION_TESTED : below;
        below = CH_VERSION_BETWEEN;
    }
    return CH_VERSION_NEWER;
}
