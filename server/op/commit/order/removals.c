/* SPDX-License-Identifier: Apache-2.0
 *
 * See removals.h.
 */
#include "op/commit/order/removals.h"

#include "base/mem.h"
#include "op/commit/order/footprint.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define FORMAT 1

struct removals {
    json_int_t forgotten_ms;
    json_t *commits; /* in the order of their decisions */
};

static struct removals decode(const char *text)
{
    json_t *json = text ? json_loads(text, 0, NULL) : NULL;
    struct removals removals = {0};
    int format = 0;
    if (json_unpack(json, "{s:i,s:I,s:o}", "format", &format, "forgotten_ms",
                    &removals.forgotten_ms, "commits", &removals.commits) == 0 &&
        format == FORMAT && json_is_array(removals.commits))
        json_incref(removals.commits);
    else
        removals = (struct removals){.commits = mem_made(json_array())};
    json_decref(json);
    return removals;
}

static char *encode(const struct removals *removals)
{
    json_t *json = mem_made(json_pack("{s:i,s:I,s:O}", "format", FORMAT, "forgotten_ms",
                                      removals->forgotten_ms, "commits", removals->commits));
    char *text = mem_made(json_dumps(json, JSON_COMPACT));
    json_decref(json);
    return text;
}

static int64_t time_at(const struct removals *removals, size_t i)
{
    return json_integer_value(json_array_get(json_array_get(removals->commits, i), 0));
}

static const json_t *footprint_at(const struct removals *removals, size_t i)
{
    return json_array_get(json_array_get(removals->commits, i), 1);
}

static int64_t began_at(const struct removals *removals, size_t i)
{
    const json_t *began = json_array_get(json_array_get(removals->commits, i), 2);
    return began ? json_integer_value(began) : time_at(removals, i);
}

static const char *xid_at(const struct removals *removals, size_t i)
{
    return json_string_value(json_array_get(json_array_get(removals->commits, i), 3));
}

/* 0: it is not known. */
static int64_t serial_at(const struct removals *removals, size_t i)
{
    return json_integer_value(json_array_get(json_array_get(removals->commits, i), 4));
}

char *removals_add(const char *text, json_t *replaced, int64_t asked_ms, int64_t began_ms,
                   const char *xid, int64_t serial)
{
    struct removals removals = decode(text);
    size_t n = json_array_size(removals.commits);
    size_t same = 0;
    while (same < n && !json_equal(footprint_at(&removals, same), replaced))
        same++;
    if (same < n)
        asked_ms = MAX(asked_ms, time_at(&removals, same));
    if (same < n && began_at(&removals, same) > began_ms) {
        began_ms = began_at(&removals, same);
        xid = xid_at(&removals, same);
    }
    json_array_append_new(removals.commits,
                          json_pack("[I,O,I,s?,I]", (json_int_t)asked_ms, replaced,
                                    (json_int_t)began_ms, xid, (json_int_t)serial));
    if (same < n)
        json_array_remove(removals.commits, same);
    char *longer = encode(&removals);
    while (strlen(longer) > REMOVALS_BYTES_MAX) {
        for (n = json_array_size(removals.commits) / 4 + 1; n > 0; n--) {
            removals.forgotten_ms = MAX(removals.forgotten_ms, time_at(&removals, 0));
            json_array_remove(removals.commits, 0);
        }
        free(longer);
        longer = encode(&removals);
    }
    json_decref(removals.commits);
    return longer;
}

/* Goes back to the first commit that is known to be earlier. Without one, some may have been dropped. */
bool removals_any_since(const char *text, json_t *replaced, int64_t serial)
{
    struct removals removals = decode(text);
    bool is_any = removals.forgotten_ms || json_array_size(removals.commits) == 0;
    for (size_t i = json_array_size(removals.commits); i-- > 0;) {
        bool is_earlier = serial_at(&removals, i) && serial_at(&removals, i) < serial;
        if (is_earlier || footprints_both_replace(replaced, footprint_at(&removals, i))) {
            is_any = !is_earlier;
            break;
        }
    }
    json_decref(removals.commits);
    return is_any;
}

int64_t removals_latest_ms(const char *text, json_t *replaced)
{
    struct removals removals = decode(text);
    int64_t latest_ms = removals.forgotten_ms;
    for (size_t i = 0; i < json_array_size(removals.commits); i++)
        if (footprints_both_replace(replaced, footprint_at(&removals, i)))
            latest_ms = MAX(latest_ms, time_at(&removals, i));
    json_decref(removals.commits);
    return latest_ms;
}

bool removals_find_later(const char *text, json_t *replaced, int64_t after_ms,
                         struct later_run *ret_run)
{
    struct removals removals = decode(text);
    const char *table = nullptr;
    for (size_t i = json_array_size(removals.commits); table == nullptr && i-- > 0;) {
        if (began_at(&removals, i) > after_ms)
            table = footprints_both_replace(replaced, footprint_at(&removals, i));
        if (table)
            *ret_run = (struct later_run){mem_strdup(xid_at(&removals, i)), table};
    }
    json_decref(removals.commits);
    return table || (removals.forgotten_ms > after_ms && json_object_size(replaced));
}
