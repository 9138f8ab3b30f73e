/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks up a name in no_effect.def. Pure; any thread.
 */
#ifndef CHXA_SQL_NO_EFFECT_H
#define CHXA_SQL_NO_EFFECT_H

#include <stdbool.h>

enum no_effect_place {
    NO_EFFECT_PARAMETER, /* in the URL */
    NO_EFFECT_HEADER,    /* its case does not matter */
    NO_EFFECT_SETTING,   /* in the statement, the URL, the session or the profile */
    NO_EFFECT_PROFILE,   /* a setting, but only in the session or the profile */
};

/* True if no_effect.def lists the name for this place. */
bool no_effect(enum no_effect_place place, const char *name);

#endif
