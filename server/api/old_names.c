/* SPDX-License-Identifier: Apache-2.0
 *
 * See old_names.h.
 */
#include "api/old_names.h"

#include "base/mem.h"
#include "proto/errors.h"
#include "proto/text.h"

#include <string.h>

struct old_name {
    const char *old, *name;
};

static const struct old_name old_fields[] = {
#define OLD_FIELD(old, name) {old, name},
#include "api/old_names.def"
};
static const struct old_name old_headers[] = {
#define OLD_HEADER(old, name) {old, name},
#include "api/old_names.def"
};
#define N_FIELDS  (sizeof old_fields / sizeof old_fields[0])
#define N_HEADERS (sizeof old_headers / sizeof old_headers[0])

int old_names_read(json_t *body, const char *fields, struct error *error)
{
    for (size_t i = 0; i < N_FIELDS; i++) {
        const struct old_name *row = &old_fields[i];
        json_t *value = json_object_get(body, row->old);
        const json_t *other = json_object_get(body, row->name);
        if (value == NULL || !chxa_has_word(fields, row->name, strncmp))
            continue;
        if (other && !json_equal(value, other))
            return error_set(error, CHXA_E_INVALID_REQUEST,
                             "%s is an old name of %s, but their values differ", row->old,
                             row->name);
        json_object_set(body, row->name, value);
        json_object_del(body, row->old);
    }
    return 0;
}

static void add_fields(json_t *object)
{
    for (size_t i = 0; i < N_FIELDS; i++) {
        json_t *value = json_object_get(object, old_fields[i].name);
        if (value)
            json_object_set(object, old_fields[i].old, value);
    }
}

static void add_to_each(const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        add_fields(json_array_get(list, i));
}

void old_names_add(json_t *answer)
{
    add_fields(answer);
    add_to_each(json_object_get(answer, "transactions"));
    add_to_each(json_object_get(answer, "open"));
}

struct http_field *old_names_add_headers(const struct http_field *headers, size_t *n)
{
    size_t given = *n;
    struct http_field *all = mem_array(2 * given + 1, sizeof *all);
    for (size_t i = 0; i < given; i++) {
        all[i] = headers[i];
        size_t k = 0;
        while (k < N_HEADERS && strcmp(old_headers[k].name, headers[i].name) != 0)
            k++;
        if (k < N_HEADERS)
            all[(*n)++] = (struct http_field){old_headers[k].old, headers[i].value};
    }
    return all;
}
