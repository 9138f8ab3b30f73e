/* SPDX-License-Identifier: Apache-2.0
 *
 * See ch_params.h.
 */
#include "ch/ch_params.h"

#include "base/mem.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void ch_params_add(struct ch_params *params, const char *name, const char *value)
{
    if (value == NULL)
        return;
    params->items = mem_grow(params->items, params->n, sizeof *params->items);
    params->items[params->n++] = (struct ch_param){mem_strdup(name), mem_strdup(value)};
}

void ch_params_add_item(struct ch_params *params, struct ch_param item)
{
    ch_params_add(params, item.name, item.value);
}

void ch_params_add_all(struct ch_params *params, const struct ch_param *items, size_t n)
{
    for (size_t i = 0; i < n; i++)
        ch_params_add(params, items[i].name, items[i].value);
}

void ch_params_append(struct ch_params *params, const struct ch_params *more)
{
    assert(params != more);
    ch_params_add_all(params, more->items, more->n);
}

const char *ch_params_find(const struct ch_param *items, size_t n, const char *name)
{
    while (n-- > 0)
        if (strcmp(items[n].name, name) == 0)
            return items[n].value;
    return NULL;
}

bool ch_params_equal(const struct ch_params *params, const struct ch_param *items, size_t n)
{
    for (size_t i = 0; params->n == n && i < n; i++)
        if (strcmp(params->items[i].name, items[i].name) != 0 ||
            strcmp(params->items[i].value, items[i].value) != 0)
            return false;
    return params->n == n;
}

void ch_params_remove(struct ch_params *params, size_t i)
{
    assert(i < params->n);
    struct ch_param *item = &params->items[i];
    mem_free_text(item->name);
    mem_free_text(item->value);
    params->n--;
    memmove(item, item + 1, (params->n - i) * sizeof *item);
}

void ch_params_clear(struct ch_params *params)
{
    while (params->n)
        ch_params_remove(params, params->n - 1);
    free(params->items);
    params->items = NULL;
}
