/* SPDX-License-Identifier: Apache-2.0
 *
 * See causes.h.
 */
#include "proto/causes.h"

#include "proto/member.h"

#include <string.h>

static_assert(CAUSE_COUNT <= 64, "each cause is a bit of enum causes");

static const char *const cause_names[] = {
#define CAUSE(constant, name) name,
#include "proto/causes.def"
};

json_t *chxa_causes_to_json(enum causes causes)
{
    json_t *names = json_array();
    for (unsigned bit = 0; bit < CAUSE_COUNT; bit++)
        if (causes & UINT64_C(1) << bit)
            json_array_append_new(names, json_string(cause_names[bit]));
    return names;
}

enum causes chxa_causes_from_json(const json_t *names)
{
    enum causes causes = 0;
    for (size_t i = 0; i < json_array_size(names); i++)
        for (unsigned bit = 0; bit < CAUSE_COUNT; bit++)
            if (strcmp(member_at(names, i), cause_names[bit]) == 0)
                causes |= UINT64_C(1) << bit;
    return causes;
}

enum causes chxa_causes_of(const json_t *object)
{
    return chxa_causes_from_json(json_object_get(object, "causes"));
}

enum causes chxa_causes_inherited(enum causes causes)
{
    return (causes & (CAUSE_TABLE_ALTERED | CAUSE_QUORUM_AWAITED | CAUSE_MUTATION_AWAITED |
                      CAUSE_ROWS_CHANGED)) |
           (causes & CAUSE_TABLE_ALTERED ? causes & (CAUSE_TABLE_RECREATED | CAUSE_COLUMN_RENAMED)
                                         : 0) |
           (causes & CAUSES_HAZARD ? CAUSE_ATTACH_UNKNOWN : 0);
}
