/* SPDX-License-Identifier: Apache-2.0
 *
 * See causes.h.
 */
#include "proto/causes.h"

#include "proto/member.h"

#include <string.h>

_Static_assert(CAUSE_COUNT < 32, "each cause is a bit of an int");

static const char *const cause_names[] = {
#define CAUSE(constant, name) name,
#include "proto/causes.def"
};

json_t *chxa_causes_to_json(unsigned causes)
{
    json_t *names = json_array();
    for (unsigned bit = 0; bit < CAUSE_COUNT; bit++)
        if (causes & 1U << bit)
            json_array_append_new(names, json_string(cause_names[bit]));
    return names;
}

unsigned chxa_causes_from_json(const json_t *names)
{
    unsigned causes = 0;
    for (size_t i = 0; i < json_array_size(names); i++)
        for (unsigned bit = 0; bit < CAUSE_COUNT; bit++)
            if (strcmp(member_at(names, i), cause_names[bit]) == 0)
                causes |= 1U << bit;
    return causes;
}

unsigned chxa_causes_of(const json_t *object)
{
    return chxa_causes_from_json(json_object_get(object, "causes"));
}

unsigned chxa_causes_inherited(unsigned causes)
{
    return (causes & (CAUSE_TABLE_ALTERED | CAUSE_QUORUM_AWAITED | CAUSE_MUTATION_AWAITED)) |
           (causes & CAUSE_TABLE_ALTERED ? causes & (CAUSE_TABLE_RECREATED | CAUSE_COLUMN_RENAMED)
                                         : 0) |
           (causes & CAUSES_HAZARD ? CAUSE_ATTACH_UNKNOWN : 0);
}
