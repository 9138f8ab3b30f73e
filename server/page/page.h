/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes the web pages as HTML, from the JSON of the REST API and the texts of proto/advice.h. So
 * the page, the tool and the API cannot differ. Pure; api_page.c collects the data.
 */
#ifndef CHXA_HTTP_PAGE_H
#define CHXA_HTTP_PAGE_H

#include "base/buf.h"
#include "op/coord.h"

#include <jansson.h>

/* A page's data. JSON values follow openapi.yaml, and are NULL if not requested or unreadable. */
struct page {
    const char *node, *cluster;
    const char *user;  /* who is signed in; NULL with access = none */
    bool is_anonymous; /* the browser has named none */
    bool is_operator;
    bool relays;   /* the node sends a form on to another one */
    bool sees_all; /* else the page has only that user's transactions and sinks */
    int64_t now_ms;
    char *warning;            /* about the store's size, or NULL; owned */
    char *trouble;            /* why the node does not serve, or what could not be read; owned */
    json_t *nodes;            /* from GET /v1/nodes?check=all; `why` its /readyz fails, or null */
    json_t *live;             /* names of the running nodes */
    json_t *records;          /* Transactions with `why`, `next`… (advice_add) */
    json_t *sinks;            /* SinkStates by name */
    char *next;               /* page token, if there are more records; owned */
    bool is_later;            /* it is not the first page of its list */
    bool is_whole;            /* records has every in-doubt transaction */
    const char *show;         /* "doubt", "blocked", "open", "commits", "sinks", "loads" */
    const char *xid;          /* the transaction or sink that the page shows */
    struct coord_stats stats; /* for this node */
    const struct coord_disk *disks;
    size_t n_disks;
};
void page_clear(struct page *page);

/* What an operator may do. */
enum page_action {
    PAGE_COMMIT,
    PAGE_ROLLBACK,
    PAGE_RETRY,
    PAGE_CONVERT,
    PAGE_DISCARD,
    PAGE_ABANDON,
    PAGE_ACTIONS
};
/* "commit"…; the value of the form's field `action`. */
const char *page_action_name(enum page_action action);
/* Returns what tells a transaction from an earlier one with its id, and from itself before its
 * prepare; malloc'd. A form sends it with the id. */
char *page_mark(const json_t *record);
/* True if this user can apply the action to that transaction, through this node. */
bool page_allows(const struct page *page, const json_t *record, enum page_action action);

/* Each appends a whole document. */
void page_put_overview(struct buf *out, const struct page *page);
void page_put_transaction(struct buf *out, const struct page *page);
/* The results of the search field; page->xid is its text. */
void page_put_found(struct buf *out, const struct page *page);
void page_put_sink(struct buf *out, const struct page *page);
/* Shows an action's results. Each record has `result` (a sentence) and `done` (false: failed). */
void page_put_results(struct buf *out, const struct page *page, enum page_action action);
void page_put_error(struct buf *out, const char *node, const char *code, const char *message);

/* server/page/page.css */
extern const char *const page_style;

#endif
