/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes the INSERT of a load apart, and puts one together for the rows that the tool has read.
 *
 * It knows only INSERT INTO [TABLE] [db.]table [(columns)] [SETTINGS name = value, …] FORMAT name.
 * Files for any other statement are sent as they are. All strings are kept (tool.h).
 */
#ifndef CHXA_TOOL_LOAD_QUERY_H
#define CHXA_TOOL_LOAD_QUERY_H

#include "client/tool/tool.h"

struct load_query {
    const char *database; /* unquoted; NULL: the default */
    const char *table;    /* unquoted */
    const char *target;   /* both, as written */
    struct tool_list columns;
    json_t *format_settings;    /* those that say how to read the file, by name */
    const char *other_settings; /* " SETTINGS …" with the rest, or "" */
    const char *format;
};

/* Splits an INSERT into its parts. False if the statement has another form. */
bool load_query_parse(const char *text, struct load_query *ret_query);
/* The table of an INSERT with any ending, such as a SELECT, as it is written. NULL if in doubt. */
const char *load_query_target(const char *text);
/* Splits "table [ON CLUSTER name] [WHERE condition]". *ret_cluster is that clause, or "".
 * Without WHERE, the condition is NULL. False for another form. */
bool load_query_split_where(const char *text, const char **ret_table, const char **ret_cluster,
                            const char **ret_condition);
/* The INSERT with these columns (none: all) and this format. A comment with query->format sets it
 * apart from the statement of a file that was sent as it is, or under another format's name. */
char *load_query_make(const struct load_query *query, const struct tool_list *columns,
                      const char *format);

/* Puts the first `len` bytes between quotes: '`' for a name, '\'' for a string. */
char *load_quote(const char *text, size_t len, char quote);
/* Returns the names in quotes, with commas between them: "`a`, `b`". */
char *load_quote_list(const struct tool_list *names, char quote);

#endif
