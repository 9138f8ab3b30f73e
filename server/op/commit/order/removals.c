/* SPDX-License-Identifier: Apache-2.0
 *
 * See removals.h.
 */
#include "op/commit/order/removals.h"

#include "base/mem.h"
#include "op/commit/order/footprint.h"
#include "proto/member.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define FORMAT 1
#define ANY    "" /* in `began`: each table, or each partition of one */

struct removals {
    json_int_t forgotten_ms;
    json_t *commits; /* in the order of their decisions */
    json_t *began;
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
    json_t *began = json_object_get(json, "began");
    removals.began = format == FORMAT && json_is_object(began)
                         ? json_incref(began)
                         : mem_made(json_pack("{s:I}", ANY, removals.forgotten_ms));
    json_decref(json);
    return removals;
}

static void clear(struct removals *removals)
{
    json_decref(removals->commits);
    json_decref(removals->began);
}

static size_t bytes_of(const json_t *json)
{
    return json_dumpb(json, nullptr, 0, JSON_COMPACT);
}

static char *encode(const struct removals *removals)
{
    json_t *json = mem_made(json_pack("{s:i,s:I,s:O,s:O}", "format", FORMAT, "forgotten_ms",
                                      removals->forgotten_ms, "commits", removals->commits, "began",
                                      removals->began));
    char *text = mem_made(json_dumps(json, JSON_COMPACT));
    json_decref(json);
    return text;
}

static int64_t time_at(const struct removals *removals, size_t i)
{
    return json_integer_value(json_array_get(json_array_get(removals->commits, i), 0));
}

static json_t *footprint_at(const struct removals *removals, size_t i)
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

/* ---- the commits that were dropped ---- */

/* Returns the latest time in a member of `began`, at any depth. */
static int64_t latest_in(json_t *times)
{
    int64_t latest_ms = json_integer_value(times);
    for (void *at = json_object_iter(times); at; at = json_object_iter_next(times, at)) {
        int64_t ms = latest_in(json_object_iter_value(at));
        latest_ms = MAX(latest_ms, ms);
    }
    return latest_ms;
}

static void raise_time(json_t *times, const char *name, int64_t ms)
{
    if (ms > member_number(times, name))
        json_object_set_new(times, name, json_integer(ms));
}

static void drop_first(struct removals *removals)
{
    json_t *footprint = footprint_at(removals, 0);
    int64_t began_ms = began_at(removals, 0);
    for (void *at = json_object_iter(footprint); at; at = json_object_iter_next(footprint, at)) {
        const char *table = json_object_iter_key(at);
        json_t *times = member_object(removals->began, table);
        json_t *ids = footprint_replaced_ids(footprint, table);
        if (ids == nullptr)
            raise_time(times, ANY, began_ms);
        for (void *id = json_object_iter(ids); id; id = json_object_iter_next(ids, id))
            raise_time(times, json_object_iter_key(id), began_ms);
    }
    removals->forgotten_ms = MAX(removals->forgotten_ms, time_at(removals, 0));
    json_array_remove(removals->commits, 0);
}

/* Lets ANY stand for the oldest members, in the table that has most of them, or else among the tables. */
static void blur(json_t *began)
{
    json_t *times = began, *member = nullptr;
    const char *name = nullptr;
    void *next = nullptr;
    json_object_foreach (began, name, member)
        if (json_object_size(member) > json_object_size(times))
            times = member;
    int64_t until_ms = INT64_MAX;
    json_object_foreach (times, name, member)
        if (*name && latest_in(member) < until_ms)
            until_ms = latest_in(member);
    until_ms += (latest_in(times) - until_ms) / 4;
    json_object_foreach_safe(times, next, name, member) if (*name && latest_in(member) <= until_ms)
        json_object_del(times, name);
    raise_time(times, ANY, until_ms);
}

/* Returns the latest time at which a dropped commit may have begun that has replaced one of these partitions. */
static int64_t dropped_began_ms(const struct removals *removals, json_t *replaced)
{
    int64_t latest_ms = 0;
    for (void *at = json_object_iter(replaced); at; at = json_object_iter_next(replaced, at)) {
        json_t *times = json_object_get(removals->began, json_object_iter_key(at));
        json_t *ids = footprint_replaced_ids(replaced, json_object_iter_key(at));
        int64_t ms = ids ? member_number(times, ANY) : latest_in(times);
        for (void *id = json_object_iter(ids); id; id = json_object_iter_next(ids, id))
            ms = MAX(ms, member_number(times, json_object_iter_key(id)));
        latest_ms = MAX(latest_ms, MAX(ms, member_number(removals->began, ANY)));
    }
    return latest_ms;
}

/* ---- changing and asking ---- */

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
    while (bytes_of(removals.commits) > REMOVALS_BYTES_MAX)
        for (n = json_array_size(removals.commits) / 4 + 1; n > 0; n--)
            drop_first(&removals);
    while (bytes_of(removals.began) > REMOVALS_BYTES_MAX)
        blur(removals.began);
    char *longer = encode(&removals);
    clear(&removals);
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
    clear(&removals);
    return is_any;
}

int64_t removals_latest_ms(const char *text, json_t *replaced)
{
    struct removals removals = decode(text);
    int64_t latest_ms = removals.forgotten_ms;
    for (size_t i = 0; i < json_array_size(removals.commits); i++)
        if (footprints_both_replace(replaced, footprint_at(&removals, i)))
            latest_ms = MAX(latest_ms, time_at(&removals, i));
    clear(&removals);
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
    bool is_any = table || dropped_began_ms(&removals, replaced) > after_ms;
    clear(&removals);
    return is_any;
}
