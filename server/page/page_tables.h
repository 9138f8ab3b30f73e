/* SPDX-License-Identifier: Apache-2.0
 *
 * The tables of the web pages that have no buttons: shards, recent commits, sinks. For page.c. Pure.
 */
#ifndef CHXA_API_PAGE_TABLES_H
#define CHXA_API_PAGE_TABLES_H

#include "page/page.h"
#include "proto/human.h"

#define COUNT(n)     human_count(HUMAN_ROOM, (uint64_t)(n))
#define SIZE(n)      human_size(HUMAN_ROOM, (uint64_t)(n))
#define DURATION(ms) human_duration(HUMAN_ROOM, ms)
#define TIME(ms)     human_time(HUMAN_ROOM, ms)
#define PLURAL(n)    ((n) == 1 ? "" : "s")

/* Appends " · on 2 nodes" for a root, or " · a branch of …" with a link; then where its copy is. */
void page_put_spread(struct buf *out, const json_t *record);
/* Appends a section with a line for each node of a root (advice_line_add), or nothing if it has no
 * branches. */
void page_put_shards(struct buf *out, const json_t *root);
/* Appends a table of page->records, the latest first. */
void page_put_commits(struct buf *out, const struct page *page);
/* Appends a table of page->sinks, in their order. */
void page_put_sinks(struct buf *out, const struct page *page);
/* The same for sinks that all stand for named loads (advice_load_of). */
void page_put_loads(struct buf *out, const struct page *page);
/* Appends the heading and the state of the load whose sink the page shows. */
void page_put_load(struct buf *out, const struct page *page);

#endif
