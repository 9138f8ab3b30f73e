/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes the web pages as HTML, from the JSON of the REST API and the texts of proto/advice.h. So
 * the page, the tool and the API cannot differ. Pure; api_page.c collects the data.
 */
#ifndef CHXA_HTTP_PAGE_H
#define CHXA_HTTP_PAGE_H

#include "base/buf.h"
#include "op/coord.h"
#include "proto/advice_offers.h"

#include <jansson.h>

constexpr size_t PAGE_RECORDS_MAX = 4000; /* on a page, and in a form */

/* A page's data. JSON values follow openapi.yaml, and are NULL if not requested or unreadable. */
struct page {
    const char *node, *cluster;
    json_t *reader;    /* who is signed in (proto/advice_offers.h) */
    bool is_anonymous; /* the browser has named no user */
    bool relays;       /* the node passes an action on to the owner */
    bool sees_all;     /* else the page has only that user's transactions and sinks */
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
    bool cuts_sinks;          /* records may have only a part of a sink's backlog */
    size_t n_left_out;        /* of a sink's transactions on its own page: the newest */
    bool is_search;           /* xid is its text */
    bool has_id;              /* … and also the id of a transaction */
    const char *show;         /* "doubt", "blocked", "open", "commits", "sinks", "loads" */
    const char *xid;          /* the transaction or sink that the page shows */
    struct coord_stats stats; /* for this node */
    const struct coord_disk *disks;
    size_t n_disks;
};
void page_clear(struct page *page);

/* "commit"…; the value of the form's field `action`. */
const char *page_action_name(enum advice_action action);
/* Returns what tells a transaction from an earlier one with its id, and from itself before its
 * prepare; malloc'd. A form sends it with the id. */
char *page_mark(const json_t *record);
/* advice_refusal, which also asks whether this node can reach the transaction. */
char *page_refusal(const struct page *page, const json_t *record, enum advice_action action);
/* True if an action goes to another node, the transaction's owner. */
bool page_reaches_owner(const struct page *page, const json_t *record);

/* Each appends a whole document. */
void page_put_overview(struct buf *out, const struct page *page);
void page_put_transaction(struct buf *out, const struct page *page);
/* The results of the search field. */
void page_put_found(struct buf *out, const struct page *page);
void page_put_sink(struct buf *out, const struct page *page);
void page_put_error(struct buf *out, const char *node, const char *code, const char *message);

/* The results of an action come in pieces: the beginning, a line for each of the page's records, and
 * the end. A record gets its "outcome" before its line. n_ended counts the lines, with this one. */
enum page_outcome { PAGE_FAILED, PAGE_PENDING, PAGE_DONE };
void page_put_results_begin(struct buf *out, const struct page *page, enum advice_action action);
void page_put_result(struct buf *out, const struct page *page, const json_t *record,
                     const char *result, size_t n_ended);
void page_put_results_end(struct buf *out, const struct page *page);

/* server/page/page.css */
extern const char *const page_style;

#endif
