/* SPDX-License-Identifier: Apache-2.0
 *
 * See advice_copies.h.
 */
#include "proto/advice_copies.h"

#include "proto/advice.h"
#include "proto/advice_shards.h"
#include "proto/member.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Returns the formatted text, which the caller frees. It never fails, because both programs
 * terminate when out of memory. */
__attribute__((format(printf, 1, 2))) static char *text_of(const char *format, ...)
{
    char *text;
    va_list arguments;
    va_start(arguments, format);
    if (vasprintf(&text, format, arguments) < 0)
        abort();
    va_end(arguments);
    return text;
}

void advice_copies_add_lines(json_t *root, const json_t *branches, bool is_whole)
{
    const json_t *lines = json_object_get(root, "branches");
    for (size_t i = 0; i < json_array_size(lines); i++) {
        json_t *line = json_array_get(lines, i);
        const json_t *branch = advice_line_is_root(root, line)
                                   ? root
                                   : json_object_get(branches, member_text(line, "xid"));
        if (branch || is_whole)
            json_object_set_new(line, "in_doubt", json_boolean(advice_in_doubt(branch)));
        if (json_object_get(branch, "copy"))
            json_object_set(line, "copy", json_object_get(branch, "copy"));
        if (json_object_get(branch, "files"))
            json_object_set(line, "files", json_object_get(branch, "files"));
    }
}

static void add_live(json_t *holder, const json_t *live)
{
    json_t *copy = json_object_get(holder, "copy");
    bool is_live = json_object_get(live, member_text(copy, "node")) != NULL;
    if (json_is_object(copy))
        json_object_set_new(copy, "node_live", live ? json_boolean(is_live) : json_null());
}

void advice_copies_add_live(json_t *record, const json_t *live)
{
    const json_t *lines = json_object_get(record, "branches");
    live = advice_finished(record) ? NULL : live;
    add_live(record, live);
    for (size_t i = 0; i < json_array_size(lines); i++)
        add_live(json_array_get(lines, i), live);
}

const char *advice_copies_node(const json_t *holder)
{
    return member_text(json_object_get(holder, "copy"), "node");
}

bool advice_copies_files_gone(const json_t *holder)
{
    return strcmp(member_text(holder, "files"), "missing") == 0;
}

/* True if the node has found its files. Also true if the response does not say. */
static bool has_files(const json_t *holder)
{
    const char *files = member_text(holder, "files");
    return *files == '\0' || strcmp(files, "present") == 0;
}

bool advice_copies_at_hand(const json_t *holder)
{
    return *advice_copies_node(holder) &&
           !advice_copies_files_gone(json_object_get(holder, "copy")) &&
           !json_is_false(json_object_get(json_object_get(holder, "copy"), "node_live"));
}

/* True for a root whose parts are all at other nodes. */
static bool owner_has_nothing(const json_t *record)
{
    const json_t *lines = json_object_get(record, "branches");
    int64_t own = member_number(record, "parts");
    for (size_t i = 0; i < json_array_size(lines); i++)
        if (!advice_line_is_root(record, json_array_get(lines, i)))
            own -= member_number(json_array_get(lines, i), "parts");
    return json_array_size(lines) > 0 && own == 0 && !member_true(record, "overwrites");
}

/* True if nothing waits for the owner. A Committing record needs a picked copy for that, because
 * after the decision the owner may have sent an ATTACH, and only a pick says that this is
 * settled. */
bool advice_copies_spare_owner(const json_t *record)
{
    if (*member_text(record, "copy_of") || owner_has_nothing(record))
        return true;
    return advice_copies_at_hand(record) &&
           (!advice_is(record, "Committing") || *member_text(record, "picked"));
}

static int64_t single_rows(const json_t *holder, const char *live_name)
{
    bool has_two = advice_copies_at_hand(holder) &&
                   !json_is_false(json_object_get(holder, live_name)) && has_files(holder) &&
                   has_files(json_object_get(holder, "copy"));
    return has_two ? 0 : member_number(holder, "rows");
}

int64_t advice_copies_single_rows(const json_t *record)
{
    const json_t *lines = json_object_get(record, "branches");
    if (!advice_is(record, "Prepared") || *member_text(record, "parent"))
        return 0;
    if (json_array_size(lines) == 0)
        return single_rows(record, "owner_live");
    int64_t rows = 0;
    for (size_t i = 0; i < json_array_size(lines); i++)
        rows += single_rows(json_array_get(lines, i), "node_live");
    return rows;
}

char *advice_copies_place(const json_t *record)
{
    const char *node = advice_copies_node(record);
    if (member_number(record, "copies") < 2 || *member_text(record, "copy_of"))
        return text_of("%s", "");
    if (json_array_size(json_object_get(record, "branches")) > 0 &&
        !advice_is(record, "Initialized"))
        return text_of("for each shard");
    const json_t *copy = json_object_get(record, "copy");
    if (advice_copies_files_gone(copy))
        return text_of("GONE: node %s has lost its files", node);
    if (*node)
        return text_of("on node %s%s", node,
                       !advice_copies_at_hand(record) ? ", DOWN"
                       : has_files(copy)              ? ""
                                                      : ", which has not checked its files yet");
    if (advice_is(record, "Initialized"))
        return text_of("none yet; the prepare makes it");
    bool is_at_risk = member_number(record, "parts") > 0 &&
                      (advice_is(record, "Prepared") || advice_is(record, "Committing"));
    return is_at_risk ? text_of("none; the rows are only on node %s", member_text(record, "owner"))
                      : text_of("none");
}

char *advice_copies_takeover(const json_t *record)
{
    const char *by = member_text(record, "ended_by_node"), *node = advice_copies_node(record);
    const char *publish = advice_is(record, "Committed") ? "has published" : "publishes";
    if (*member_text(record, "picked") == '\0')
        return *by ? text_of("node %s stood in for node %s", by, member_text(record, "owner"))
                   : text_of("%s", "");
    if (*by == '\0')
        return text_of("the copy on node %s %s the rows", node, publish);
    return text_of("node %s stood in for node %s, and the copy on node %s %s the rows", by,
                   member_text(record, "owner"), node, publish);
}
