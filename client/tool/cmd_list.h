/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists of transactions and sinks, for the commands that walk them.
 */
#ifndef CHXA_TOOL_CMD_LIST_H
#define CHXA_TOOL_CMD_LIST_H

#include "tool.h"

/* Receives one page of records or sinks, and may modify them. Its allocations are released with the
 * page (tool.h). Return false to stop. */
typedef bool list_function(void *context, json_t *records);
/* Calls `each` for every page of a query. Reports errors, and returns an exit code. */
int list_pages(struct tool *tool, const char *query, list_function *each, void *context);
/* The same for GET /v1/sinks. */
int list_sinks(struct tool *tool, const char *query, list_function *each, void *context);

/* True if the sink name has wildcards. */
bool list_is_pattern(const char *sink);
/* Adds the node's filter for a sink name or pattern: the text before the first wildcard. */
const char *list_query_sink(const char *query, const char *sink);

/* {running node: its count of that name in GET /v1/nodes?check=all, or null}; kept, see tool.h. It is
 * empty after an error. */
json_t *list_node_counts(struct tool *tool, const char *name);

#endif
