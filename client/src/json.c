/* SPDX-License-Identifier: Apache-2.0
 *
 * Reading JSON with jansson.
 */
#include "client/src/internal.h"
#include "proto/json_exact.h"

#include <stdlib.h>
#include <string.h>

int cx_json_parse(const char *text, json_t **ret_value, json_error_t *where)
{
    *ret_value = chxa_json_load(text, strlen(text), JSON_DECODE_ANY, where);
    if (*ret_value == NULL) /* retry: jansson reports some failed allocations as bad syntax */
        *ret_value = chxa_json_load(text, strlen(text), JSON_DECODE_ANY, where);
    if (*ret_value)
        return 0;
    enum json_error_code code = json_error_code(where);
    bool memory = code == json_error_out_of_memory || code == json_error_unknown;
    return memory ? CHXA_ERR_NO_MEMORY : CHXA_ERR_BAD_ANSWER;
}

int cx_json_check_meta(const char *meta, struct chxa_error *error)
{
    json_error_t where = {0};
    json_t *value;
    int code = cx_json_parse(meta, &value, &where);
    json_decref(value);
    if (code == CHXA_ERR_NO_MEMORY)
        return cx_no_memory(error);
    return code ? cx_fail(error, CHXA_ERR_INVALID_REQUEST, "meta is not JSON: %s", where.text) : 0;
}

/* ---- members ---- */

const char *cx_json_text(const json_t *object, const char *key)
{
    return json_string_value(json_object_get(object, key));
}

uint64_t cx_json_number(const json_t *object, const char *key)
{
    json_int_t number = json_integer_value(json_object_get(object, key));
    return number > 0 ? (uint64_t)number : 0;
}

char *cx_json_dump(const json_t *value, bool *failed)
{
    if (value == NULL || json_is_null(value))
        return NULL;
    char *text = chxa_json_dump(value, JSON_ENCODE_ANY | JSON_COMPACT), *copy = cx_strdup(text);
    free(text);
    if (copy == NULL)
        *failed = true;
    return copy;
}
