/* SPDX-License-Identifier: Apache-2.0
 *
 * See no_effect.h.
 */
#include "sql/no_effect.h"

#include <fnmatch.h>
#include <stddef.h>

static const struct {
    enum no_effect_place place;
    const char *const *names;
} rows[] = {
#define NO_EFFECT(place, instead, ...)                                                             \
    {NO_EFFECT_##place, (const char *const[]){__VA_ARGS__, NULL}},
#include "sql/no_effect.def"
#undef NO_EFFECT
};

bool no_effect(enum no_effect_place place, const char *name)
{
    int flags = place == NO_EFFECT_HEADER ? FNM_CASEFOLD : 0;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        for (const char *const *at = rows[i].names; rows[i].place == place && *at; at++)
            if (fnmatch(*at, name, flags) == 0)
                return true;
    return false;
}
