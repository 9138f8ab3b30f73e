/* SPDX-License-Identifier: Apache-2.0
 *
 * See advice_list.h.
 */
#include "proto/advice_list.h"

#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/advice_shards.h"
#include "proto/member.h"
#include "proto/text.h"

#include <stdlib.h>
#include <string.h>

json_t *advice_partition(const json_t *records, json_t *(*key_of)(json_t *record))
{
    json_t *parts = json_array(), *by_key = json_object(), *record;
    size_t i;
    json_array_foreach (records, i, record) {
        json_t *key = key_of(record);
        json_t *part = key ? json_object_get(by_key, json_string_value(key)) : NULL;
        if (part == NULL) {
            part = json_array();
            json_array_append_new(parts, part);
        }
        if (key)
            json_object_set(by_key, json_string_value(key), part);
        json_array_append(part, record);
        json_decref(key);
    }
    json_decref(by_key);
    return parts;
}

static json_t *sink_of(json_t *record)
{
    return *member_text(record, "sink") ? json_incref(json_object_get(record, "sink")) : NULL;
}

static int earlier_first(const void *left, const void *right)
{
    int64_t a = member_number(*(json_t *const *)left, "sink_number");
    int64_t b = member_number(*(json_t *const *)right, "sink_number");
    return (a > b) - (a < b);
}

json_t *advice_commit_order(const json_t *records)
{
    json_t *parts = advice_partition(records, sink_of), *ordered = json_array(), *part;
    json_t **sorted = calloc(json_array_size(records) + 1, sizeof(json_t *));
    size_t i;
    if (sorted == NULL)
        abort();
    json_array_foreach (parts, i, part) {
        size_t n = json_array_size(part);
        for (size_t j = 0; j < n; j++)
            sorted[j] = json_array_get(part, j);
        qsort(sorted, n, sizeof(json_t *), earlier_first);
        for (size_t j = 0; j < n; j++)
            json_array_append(ordered, sorted[j]);
    }
    free(sorted);
    json_decref(parts);
    return ordered;
}

const char *advice_comes_first(const json_t *record, const json_t *open)
{
    const json_t *first = record, *other;
    size_t i;
    json_array_foreach (open, i, other)
        if ((advice_is(other, "Prepared") || advice_is(other, "Committing")) &&
            member_number(other, "sink_number") < member_number(first, "sink_number"))
            first = other;
    return first != record && advice_is(record, "Prepared") ? member_text(first, "xid") : NULL;
}

static void keep_most(json_t *record, const json_t *other, const char *name)
{
    if (member_number(other, name) > member_number(record, name))
        json_object_set(record, name, json_object_get(other, name));
}

static void add_tables(json_t *tables, const json_t *more)
{
    size_t i, at;
    json_t *name;
    json_array_foreach (more, i, name) {
        for (at = 0; at < json_array_size(tables); at++)
            if (json_equal(json_array_get(tables, at), name))
                break;
        if (at == json_array_size(tables))
            json_array_append(tables, name);
    }
}

/* Returns a copy of the first record, with the rows, bytes, tables and longest times of all. */
static json_t *sum_up(const json_t *records)
{
    json_t *whole = json_copy(json_array_get(records, 0)), *tables = json_array();
    const json_t *record;
    int64_t rows = 0, bytes = 0;
    size_t i;
    json_array_foreach (records, i, record) {
        rows += member_number(record, "rows");
        bytes += member_number(record, "bytes");
        if (!json_object_get(record, "rows") || member_true(record, "more_rows"))
            json_object_set_new(whole, "more_rows", json_true());
        keep_most(whole, record, "in_state_ms");
        keep_most(whole, record, "age_ms");
        add_tables(tables, json_object_get(record, "tables"));
    }
    json_object_set_new(whole, "rows", json_integer(rows));
    json_object_set_new(whole, "bytes", json_integer(bytes));
    json_object_set_new(whole, "tables", tables);
    return whole;
}

/* Returns the `why` that all the records have; NULL if they differ. */
static json_t *common_why(const json_t *records)
{
    json_t *why = json_object_get(json_array_get(records, 0), "why");
    for (size_t i = 1; i < json_array_size(records); i++)
        if (!json_equal(why, json_object_get(json_array_get(records, i), "why")))
            return NULL;
    return why;
}

/* ---- groups ---- */

/* Returns "clicks-job.*" for "clicks-job.17", and other names unchanged, as a new string. */
static json_t *job_of(const json_t *record)
{
    const char *sink = member_text(record, "sink"), *dot = strrchr(sink, '.');
    if (dot && dot[1] && dot[1 + strspn(dot + 1, "0123456789")] == '\0')
        return json_sprintf("%.*s.*", (int)(dot - sink), sink);
    return json_string(sink);
}

/* The key of a job's records that look the same to a reader. */
static json_t *likeness(json_t *record)
{
    if (*member_text(record, "sink") == '\0')
        return NULL;
    json_t *job = job_of(record);
    json_t *key = json_sprintf(
        "%s %s\n%d %d %s %s %s %d %s %s %s %d %s %d %s %s", json_string_value(job),
        member_text(record, "user"), advice_only_removes(record),
        member_true(record, "tables_unknown"), member_text(record, "removes"),
        member_text(advice_line_missing(record), "node"), advice_state(record),
        advice_copies_at_hand(record), member_text(record, "owner"), advice_copies_node(record),
        member_text(record, "picked"), member_true(record, "passed"), advice_state_tail(record),
        member_true(record, "discarding"), member_text(record, "heuristic"),
        member_text(record, "reason"));
    json_decref(job);
    return key;
}

static json_t *make_group(const json_t *alike)
{
    json_t *members = advice_commit_order(alike), *sinks = json_array(), *member;
    json_t *group = sum_up(members), *why = common_why(members);
    size_t i;
    json_array_foreach (members, i, member)
        if (i == 0 || strcmp(member_text(member, "sink"),
                             member_text(json_array_get(members, i - 1), "sink")) != 0)
            json_array_append(sinks, json_object_get(member, "sink"));
    if (json_array_size(sinks) > 1)
        json_object_set_new(group, "sink", job_of(group));
    json_object_set_new(group, "sinks", sinks);
    json_object_set_new(group, "members", members);
    const char *job = member_text(group, "sink");
    advice_generalize(group, "XID", job);
    if (why)
        json_object_set(group, "why", why);
    json_object_set_new(group, "xid", json_sprintf("%zu of %s", json_array_size(members), job));
    return group;
}

json_t *advice_group(const json_t *records)
{
    json_t *parts = advice_partition(records, likeness), *entries = json_array(), *part;
    size_t i;
    json_array_foreach (parts, i, part) {
        if (json_array_size(part) >= ADVICE_GROUP_MIN)
            json_array_append_new(entries, make_group(part));
        else
            json_array_extend(entries, part);
    }
    json_decref(parts);
    return entries;
}

/* ---- sections ---- */

enum urgency {
    URGENCY_BLOCKED,
    URGENCY_STRANDED, /* a node that it needs is down, or it cannot end by itself otherwise */
    URGENCY_UNUSUAL,  /* it is unfinished, and there is a reason */
    URGENCY_NONE,
    URGENCIES
};

/* Returns the record itself, or a group's first member. */
static json_t *sample_of(json_t *entry)
{
    const json_t *members = json_object_get(entry, "members");
    return members ? json_array_get(members, 0) : entry;
}

static enum urgency urgency_of(json_t *entry)
{
    entry = sample_of(entry);
    if (advice_finished(entry))
        return URGENCY_NONE;
    if (member_true(entry, "blocked"))
        return URGENCY_BLOCKED;
    bool lacks_owner = json_is_false(json_object_get(entry, "owner_live")) &&
                       (advice_is(entry, "Prepared") || advice_is(entry, "Committing")) &&
                       !advice_copies_spare_owner(entry);
    if (lacks_owner || advice_line_missing(entry) || advice_branch_awaits_person(entry) ||
        advice_may_be_committed(entry) || advice_copies_files_gone(entry) ||
        member_true(entry, "passed"))
        return URGENCY_STRANDED;
    return *member_text(entry, "why") ? URGENCY_UNUSUAL : URGENCY_NONE;
}

/* Returns the entry's advice without its own id, sink and counts, as a new string. */
static json_t *general_advice(json_t *entry, const char *xid)
{
    json_t *record = json_copy(sample_of(entry));
    advice_generalize(record, xid, "");
    json_t *next = json_incref(json_object_get(record, "next"));
    json_decref(record);
    return next;
}

static json_t *section_key(json_t *entry)
{
    if (*member_text(entry, "next") == '\0')
        return NULL;
    json_t *next = general_advice(entry, "XID");
    json_t *key = json_sprintf("%d %s %s\n%s %s", (int)urgency_of(entry), advice_state(entry),
                               member_text(entry, "user"), member_text(entry, "removes"),
                               json_string_value(next));
    json_decref(next);
    return key;
}

/* True if one command can end it together with others. For a transaction that is not blocked, the
 * choice depends on what its client knows of it. */
static bool shares_command(const json_t *record)
{
    return member_true(record, "blocked") && *member_text(record, "parent") == '\0' &&
           *chxa_dashes(member_text(record, "xid")) == '\0';
}

/* Returns a new string with the first ids of these entries, and sets *ret_n to their number. */
static json_t *ids_of(const json_t *alike, size_t *ret_n)
{
    json_t *records = json_array(), *entry;
    size_t i, n = 1;
    json_array_foreach (alike, i, entry)
        if (json_array_extend(records, json_object_get(entry, "members")) != 0)
            json_array_append(records, entry);
    json_t *ordered = advice_commit_order(records), *first = json_array_get(ordered, 0);
    json_t *ids = json_string(member_text(first, "xid"));
    for (;
         n < ADVICE_IDS_MAX && shares_command(first) && shares_command(json_array_get(ordered, n));
         n++) {
        json_t *more = json_sprintf("%s %s", json_string_value(ids),
                                    member_text(json_array_get(ordered, n), "xid"));
        json_decref(ids);
        ids = more;
    }
    json_decref(ordered);
    json_decref(records);
    *ret_n = n;
    return ids;
}

/* Gives a section of n transactions its advice, with commands that can be pasted. */
static void advise_section(json_t *section, const json_t *alike, size_t n)
{
    size_t n_named;
    json_t *ids = ids_of(alike, &n_named);
    json_t *next = general_advice(json_array_get(alike, 0), json_string_value(ids));
    const char *text = json_string_value(next);
    if (n_named == n || (!strstr(text, "\nchxa ") && !strstr(text, "run: chxa ")))
        json_object_set(section, "next", next);
    else if (n_named == 1)
        json_object_set_new(section, "next",
                            json_sprintf("The commands name only the first.\n%s", text));
    else
        json_object_set_new(
            section, "next",
            json_sprintf("The commands name only the first %zu.\n%s", n_named, text));
    json_decref(next);
    json_decref(ids);
}

static json_t *make_section(const json_t *alike)
{
    json_t *first = json_array_get(alike, 0), *why = common_why(alike), *entry;
    bool is_alone = json_array_size(alike) == 1;
    json_t *section = is_alone ? json_copy(first) : sum_up(alike), *entries = json_array();
    size_t i, n = 0;
    json_array_foreach (alike, i, entry) {
        const json_t *members = json_object_get(entry, "members");
        json_t *rest = json_copy(entry);
        n += members ? json_array_size(members) : 1;
        json_object_del(rest, "next");
        if (why)
            json_object_del(rest, "why");
        json_array_append_new(entries, rest);
    }
    if (n > 1 && *member_text(first, "next"))
        advise_section(section, alike, n);
    if (why == NULL)
        json_object_set_new(section, "why", json_string(""));
    json_object_set_new(section, "entries", entries);
    json_object_set_new(section, "transactions", json_integer((json_int_t)n));
    return section;
}

json_t *advice_sections(const json_t *entries)
{
    json_t *parts = advice_partition(entries, section_key), *sections = json_array(), *part;
    size_t i;
    for (enum urgency urgency = URGENCY_BLOCKED; urgency < URGENCIES; urgency++)
        json_array_foreach (parts, i, part)
            if (urgency_of(json_array_get(part, 0)) == urgency)
                json_array_append_new(sections, make_section(part));
    json_decref(parts);
    return sections;
}
