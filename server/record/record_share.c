/* SPDX-License-Identifier: Apache-2.0
 *
 * See record_share.h.
 */
#include "record/record_share.h"

#include "base/mem.h"

#include <stdlib.h>

enum kind { KIND_TEXT, KIND_NUMBER, KIND_FLAG, KIND_OBJECT, KIND_ARRAY };
enum stored { SOME, ALWAYS };

static const struct field {
    const char *name;
    enum kind kind;
    enum stored stored;
    size_t offset;
} fields[] = {
#define SHARE(kind, name, stored) {#name, KIND_##kind, stored, offsetof(struct chxa_share, name)},
#include "record/share.def"
};

/* Returns false if the value has the wrong type. */
static bool read_field(const struct field *field, json_t *json, struct chxa_share *share)
{
    void *value = (char *)share + field->offset;
    switch (field->kind) {
    case KIND_TEXT:
        *(const char **)value = json_string_value(json);
        return json_is_string(json);
    case KIND_NUMBER:
        *(uint64_t *)value = (uint64_t)json_integer_value(json);
        return json_is_integer(json) && json_integer_value(json) >= 0;
    case KIND_FLAG:
        *(bool *)value = json_is_true(json);
        return json_is_boolean(json);
    default:
        *(json_t **)value = json;
        return field->kind == KIND_OBJECT ? json_is_object(json) : json_is_array(json);
    }
}

static bool read_share(const json_t *json, struct chxa_share *share)
{
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        json_t *value = json_object_get(json, fields[i].name);
        if (value ? !read_field(&fields[i], value, share) : fields[i].stored == ALWAYS)
            return false;
    }
    return share->format <= CHXA_SHARE_FORMAT;
}

bool chxa_shares_parse(const char *text, struct chxa_shares *ret_shares)
{
    struct chxa_shares shares = {.json = json_loads(text, JSON_REJECT_DUPLICATES, NULL)};
    bool good = json_is_array(shares.json);
    shares.n = json_array_size(shares.json);
    shares.items = mem_array(shares.n, sizeof *shares.items);
    for (size_t i = 0; good && i < shares.n; i++)
        good = read_share(json_array_get(shares.json, i), &shares.items[i]);
    if (good)
        *ret_shares = shares;
    else
        chxa_shares_clear(&shares);
    return good;
}

void chxa_shares_clear(struct chxa_shares *shares)
{
    free(shares->items);
    json_decref(shares->json);
    *shares = (struct chxa_shares){0};
}
