/* SPDX-License-Identifier: Apache-2.0
 *
 * A transaction as the tool shows it: the entry of a --json document, and the row of a table.
 */
#ifndef CHXA_TOOL_VIEW_H
#define CHXA_TOOL_VIEW_H

#include "table.h"
#include "tool.h"

/* Caches answers that many transactions share. */
struct view {
    struct tool *tool;
    json_t *live;      /* live nodes by name; NULL: not fetched yet, or unreadable */
    json_t *sinks;     /* sink states by name; null marks a job whose sinks were fetched */
    json_t *silent;    /* owners that did not answer, by URL: not asked again */
    json_t *branches;  /* those in doubt, by xid; NULL: not fetched yet */
    bool has_branches; /* all of them */
    bool asked_nodes;
    size_t looked; /* number of transactions fetched individually */
    size_t jobs;   /* number of jobs whose sinks were fetched */
    int sinks_rc;  /* not TOOL_OK: a request of view_sink failed */
};

void view_init(struct view *view, struct tool *tool);
void view_clear(struct view *view);

/* Adds in_doubt, owner_live (or null), passed, why and next to a Transaction, in place. For an
 * in-doubt transaction it also fetches the reason from the owner. Only the owner knows what it
 * waits for, and the output should not depend on which node served the list. */
void view_complete(struct view *view, json_t *record);

/* Returns a sink's state with its last commit. NULL if the name is empty or the lookup failed. */
json_t *view_sink(struct view *view, const char *name);

/* Ends a listing with a note, if the user sees only their own transactions. */
void view_put_scope(struct tool *tool);

void view_columns(struct table *table);
/* Adds a row for each entry: a record after view_complete, or a group of advice_list.h. Those that
 * need an operator come first, and rows with the same advice have it once, below the last. */
void view_add_rows(struct table *table, const json_t *entries);

#endif
