/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares two column types, as system.columns prints them.
 *
 * Threads: pure.
 */
#ifndef CHXA_CH_TYPE_HOLDS_H
#define CHXA_CH_TYPE_HOLDS_H

#include <stdbool.h>

/* True if a cast from `narrow` to `wide` keeps each value or fails, and so never changes one. False
 * for the types that it does not know, unless they are equal. */
bool type_holds(const char *wide, const char *narrow);

#endif
