/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads members of a JSON object. A missing member, or one of another type, reads as empty.
 */
#ifndef CHXA_PROTO_MEMBER_H
#define CHXA_PROTO_MEMBER_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

/* A string, or "". */
static inline const char *member_text(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text ? text : "";
}

/* The same for an array element. */
static inline const char *member_at(const json_t *array, size_t i)
{
    const char *text = json_string_value(json_array_get(array, i));
    return text ? text : "";
}

/* A whole number, or 0. */
static inline int64_t member_number(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

static inline bool member_true(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}

/* An object, which this adds if it is missing. */
static inline json_t *member_object(json_t *object, const char *name)
{
    if (json_object_get(object, name) == NULL)
        json_object_set_new(object, name, json_object());
    return json_object_get(object, name);
}

#endif
