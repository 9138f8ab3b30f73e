/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists of URL parameters or headers. A list that is built or kept is a struct ch_params. One that
 * is only borrowed may be a pointer and a count.
 *
 * Pure; any thread.
 */
#ifndef CHXA_CH_CH_PARAMS_H
#define CHXA_CH_CH_PARAMS_H

#include <stdbool.h>
#include <stddef.h>

/* Not percent-encoded: ch_http.c does that. */
struct ch_param {
    const char *name;
    const char *value;
};

/* It grows, and owns copies of its texts. Start with it zeroed. */
struct ch_params {
    struct ch_param *items;
    size_t n;
};

/* Adds one at the end, unless the value is NULL. */
void ch_params_add(struct ch_params *params, const char *name, const char *value);
void ch_params_add_item(struct ch_params *params, struct ch_param item);
/* The same for each of an array, or of another list. */
void ch_params_add_all(struct ch_params *params, const struct ch_param *items, size_t n);
void ch_params_append(struct ch_params *params, const struct ch_params *more);
/* Returns the last value of that name, which is the one that ClickHouse uses; or NULL. */
const char *ch_params_find(const struct ch_param *items, size_t n, const char *name);
/* True if both have the same names and values, in the same order. */
bool ch_params_equal(const struct ch_params *params, const struct ch_param *items, size_t n);
/* Removes the i-th item. The others keep their order. */
void ch_params_remove(struct ch_params *params, size_t i);
void ch_params_clear(struct ch_params *params);

#endif
