/* SPDX-License-Identifier: Apache-2.0
 *
 * See advice_shards.h.
 */
#include "proto/advice_shards.h"

#include "proto/advice.h"
#include "proto/advice_copies.h"
#include "proto/member.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NUMBER_BYTES 28u /* the longest number with its comma, then the ellipsis */

const char *advice_shards(char room[ADVICE_SHARDS_BYTES], const json_t *line)
{
    const json_t *shards = json_object_get(line, "shards");
    size_t at = 0, i = 0;
    room[0] = '\0';
    for (; i < json_array_size(shards) && at + NUMBER_BYTES < ADVICE_SHARDS_BYTES; i++)
        at += (size_t)snprintf(room + at, ADVICE_SHARDS_BYTES - at, "%s%lld", i ? ", " : "",
                               (long long)json_integer_value(json_array_get(shards, i)));
    if (i < json_array_size(shards))
        snprintf(room + at, ADVICE_SHARDS_BYTES - at, " …");
    return room;
}

bool advice_line_is_root(const json_t *root, const json_t *line)
{
    return strcmp(member_text(line, "xid"), member_text(root, "xid")) == 0;
}

/* Adds the branch's state to its line. The root's own line gets no reason, because the root's
 * reason is about all shards, and is shown once, above the lines. */
void advice_line_add(const json_t *root, json_t *line, const json_t *branch)
{
    bool is_root = advice_line_is_root(root, line);
    const char *shortfall = advice_shortfall(branch);
    const char *reason = is_root ? "" : *shortfall ? shortfall : advice_obstacle(branch);
    json_object_set_new(line, "state", json_string(advice_state(is_root ? root : branch)));
    if (!is_root && json_object_get(branch, "copy"))
        json_object_set(line, "copy", json_object_get(branch, "copy"));
    json_object_set_new(line, "blocked", json_boolean(!is_root && member_true(branch, "blocked")));
    json_object_set_new(line, "reason", *reason ? json_string(reason) : json_null());
}

static bool is_down(const json_t *line)
{
    return json_is_false(json_object_get(line, "node_live")) && !advice_finished(line);
}

char *advice_line_state(const json_t *line)
{
    char *text;
    if (asprintf(&text, "%s%s%s", advice_state(line),
                 member_true(line, "blocked") ? ", blocked" : "",
                 is_down(line) ? ", node down" : "") < 0)
        abort();
    return text;
}

bool advice_line_alarms(const json_t *line)
{
    return is_down(line) || member_true(line, "blocked");
}

bool advice_is_share(const json_t *root, const json_t *write)
{
    static const char prefix[] = "share.";
    return json_is_array(json_object_get(root, "branches")) && *member_text(write, "view") &&
           strncmp(member_text(write, "write_id"), prefix, sizeof prefix - 1) == 0;
}

bool advice_is_spread(const json_t *root, const json_t *write)
{
    return json_array_size(json_object_get(root, "branches")) > 0 &&
           member_number(write, "bytes") == 0;
}

void advice_lines_add_live(json_t *root, const json_t *live)
{
    const json_t *lines = json_object_get(root, "branches");
    for (size_t i = 0; i < json_array_size(lines); i++) {
        json_t *line = json_array_get(lines, i);
        bool is_live = json_object_get(live, member_text(line, "node")) != NULL;
        json_object_set_new(line, "node_live", live ? json_boolean(is_live) : json_null());
    }
}

/* Returns a line whose node is down and whose branch the root still needs, or NULL. After the
 * decision, a branch may have finished before its node stopped. Before it, an operator may have
 * abandoned the branch. */
const json_t *advice_line_missing(const json_t *root)
{
    const json_t *lines = json_object_get(root, "branches");
    for (size_t i = 0; i < json_array_size(lines); i++) {
        const json_t *line = json_array_get(lines, i);
        const json_t *in_doubt = json_object_get(line, "in_doubt");
        if (is_down(line) && !advice_line_is_root(root, line) && !json_is_false(in_doubt) &&
            ((advice_is(root, "Prepared") && !advice_copies_at_hand(line)) ||
             (advice_is(root, "Committing") && (in_doubt || advice_in_doubt(line)))))
            return line;
    }
    return NULL;
}
