/* SPDX-License-Identifier: Apache-2.0
 *
 * Causes: their names.
 */
#include "lib/suite.h"
#include "proto/causes.h"

#include <inttypes.h>

static void has(json_t *object, enum causes causes)
{
    ck_assert_msg(chxa_causes_of(object) == causes, "%" PRIx64 " and not %" PRIx64 ": %s",
                  chxa_causes_of(object), causes, json_dumps(object, 0));
    json_decref(object);
}

START_TEST(names)
{
    for (unsigned bit = 0; bit < CAUSE_COUNT; bit++)
        has(json_pack("{s:o}", "causes", chxa_causes_to_json(UINT64_C(1) << bit)), UINT64_C(1)
                                                                                       << bit);
    has(json_pack("{s:[s, s, i]}", "causes", "of_tomorrow", "timed_out", 1), CAUSE_TIMED_OUT);
    has(NULL, 0);
}

START_TEST(words_do_not_count)
{
    has(json_pack("{s:s, s:s}", "state", "Aborted", "reason", "idle time-out"), 0);
}

int main(void)
{
    return suite_main(0, NULL, NULL, {names, 1}, {words_do_not_count, 1});
}
