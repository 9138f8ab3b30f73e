/* SPDX-License-Identifier: Apache-2.0
 *
 * The causes of causes.def, as a set of bits. Code decides by these, and never by the words of a
 * reason or a message: those quote users' names, and may be reworded. Pure.
 */
#ifndef CHXA_PROTO_CAUSES_H
#define CHXA_PROTO_CAUSES_H

#include <jansson.h>
#include <stdint.h>

enum {
#define CAUSE(constant, name) CAUSE_BIT_##constant,
#include "proto/causes.def"
    CAUSE_COUNT
};

enum causes : uint64_t {
#define CAUSE(constant, name) CAUSE_##constant = UINT64_C(1) << CAUSE_BIT_##constant,
#include "proto/causes.def"
    CAUSES_MAY_BE_COMMITTED = CAUSE_COMMIT_FORGOTTEN | CAUSE_FOLDER_GONE | CAUSE_BRANCH_UNSURE,
    /* The state does not tell which of the rows are in their tables. */
    CAUSES_HAZARD =
        CAUSES_MAY_BE_COMMITTED | CAUSE_ATTACH_UNKNOWN | CAUSE_PARTS_GONE | CAUSE_PARTS_UNEXPLAINED,
    CAUSES_OF_RESTORE = CAUSE_RESTORING | CAUSE_RESTORED | CAUSE_BEFORE_ROOT,
    /* They go with given_reason, so they outlast the reason. */
    CAUSES_GIVEN = CAUSES_OF_RESTORE | CAUSE_AUTO_CONVERTED | CAUSE_COLUMN_DROPPED,
};

/* Returns a new array of their names. */
json_t *chxa_causes_to_json(enum causes causes);
/* Passes over a name that a later release has added. */
enum causes chxa_causes_from_json(const json_t *names);

/* The causes of a Transaction or an ErrorDetail of openapi.yaml. NULL has none. */
enum causes chxa_causes_of(const json_t *object);

/* True if the object has one of these causes. */
static inline bool chxa_has_cause(const json_t *object, enum causes causes)
{
    return (chxa_causes_of(object) & causes) != 0;
}

/* What the causes of a branch or a copy mean for the transaction that waits for it. */
enum causes chxa_causes_inherited(enum causes causes);

#endif
