/* SPDX-License-Identifier: Apache-2.0
 *
 * What the pages (api_page.c) share with their form (api_page_form.c).
 */
#ifndef CHXA_API_PAGE_H
#define CHXA_API_PAGE_H

#include "api/api_private.h"
#include "page/page.h"

/* Fills in who asks, and the state of this node. Call api_ask_watcher first. */
void api_page_init(const struct api_call *call, struct page *page);
/* Takes the result of store_nodes, and starts an empty list of records. */
void api_page_take_nodes(struct page *page, const struct store_result *result);
/* Runs advice_add on the page's records, for its reader. */
void api_page_advise(struct page *page);

#endif
