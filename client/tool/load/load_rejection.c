/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_rejection.h. The text looks like this, with more columns, and with small differences
 * between versions and formats:
 *
 *     Code: 691. DB::Exception: Unknown element 'b' for enum: (at row 4)
 *     Row 4:
 *     Column 0,   name: v, type: Enum8('a' = 1), parsed text: "b"ERROR
 */
#include "load_rejection.h"

#include "client/tool/load/input/load_bytes.h"
#include "client/tool/tool.h"

#include <stdlib.h>

#define CAUSE_BYTES 110U

static const char *after(const char *text, const char *word)
{
    const char *at = strstr(text, word);
    return at ? at + strlen(word) : NULL;
}

/* The text up to the first of these words, or to the end of its line. */
static const char *until(const char *text, const char *const *words)
{
    size_t len = strcspn(text, "\n");
    for (; *words; words++) {
        const char *at = strstr(text, *words);
        len = at && (size_t)(at - text) < len ? (size_t)(at - text) : len;
    }
    return tool_printf("%.*s", (int)len, text);
}

/* Returns the plain text of the ten bytes that ClickHouse shows, up to a line end or a tab.
 * ClickHouse writes some of them as names, such as <BACKSLASH>. */
static const char *plain_text(const char *shown)
{
    static const struct {
        const char *name;
        char byte;
    } names[] = {{"<DOUBLE QUOTE>", '"'}, {"<SINGLE QUOTE>", '\''}, {"<BACKSLASH>", '\\'},
                 {"<LINE FEED>", 0},      {"<CARRIAGE RETURN>", 0}, {"<TAB>", 0}};
    char *text = tool_alloc(strlen(shown) + 1);
    for (char *to = text; *shown; to++) {
        size_t i = 0, n = sizeof names / sizeof names[0];
        while (i < n && strncmp(shown, names[i].name, strlen(names[i].name)) != 0)
            i++;
        *to = *(i < n ? &names[i].byte : shown);
        shown += i < n ? strlen(names[i].name) : 1;
    }
    return text;
}

/* Returns the column that the message blames, as "column v (UInt8): ", perhaps with the value; or
 * "". */
static const char *find_column(const char *message)
{
    const char *key = after(message, "the value of key "), *last = NULL;
    if (key)
        return tool_printf("column %.80s: ", until(key, (const char *[]){")", NULL}));
    for (const char *at = message; (at = after(at, "\nColumn ")) != NULL;)
        last = at;
    const char *name = last ? after(last, "name: ") : NULL;
    const char *type = name ? after(name, "type: ") : NULL;
    if (type == NULL || strstr(type, "ERROR") == NULL)
        return "";
    const char *line = until(type, (const char *[]){NULL}), *value = after(line, " text");
    value = value ? strchr(value, '"') : NULL;
    value = value ? plain_text(until(value + 1, (const char *[]){"\"", NULL})) : NULL;
    return tool_printf("column %.80s (%.40s): %s", until(name, (const char *[]){", ", NULL}),
                       until(type, (const char *[]){",  ", ", parsed", ", ERROR", NULL}),
                       value ? tool_printf("\"%s\": ", load_excerpt(value, strlen(value))) : "");
}

uint64_t load_rejection_read(const char *message, struct load_fault *fault)
{
    static const char *const ends[] = {": (at row", ": (while",    ", e.what()", " (version ",
                                       ": While ",  ": (in file/", NULL};
    const char *own = after(message, "Exception: "), *row = after(message, "(at row ");
    const char *cause = until(own ? own : message, ends);
    size_t len = strlen(cause);
    size_t cut = len > CAUSE_BYTES ? load_utf8_prefix(cause, CAUSE_BYTES) : len;
    load_refuse(fault, 0, cut < len ? tool_printf("ClickHouse says: %s", cause) : NULL, "%s%.*s%s",
                find_column(message), (int)cut, cause, cut < len ? "…" : "");
    return row ? strtoull(row, NULL, 10) : 0;
}
