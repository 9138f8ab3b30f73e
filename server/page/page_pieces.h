/* SPDX-License-Identifier: Apache-2.0
 *
 * The pieces that several pages have. Private to this folder. Pure.
 */
#ifndef CHXA_PAGE_PIECES_H
#define CHXA_PAGE_PIECES_H

#include "page/page_tables.h"

/* ---- page.c ---- */

/* Appends everything before and after a page's content. */
void page_put_top(struct buf *out, const struct page *page, const char *title);
void page_put_foot(struct buf *out);
/* Appends a text from advice.h, with its commands and its numbered choices. */
void page_put_advice_text(struct buf *out, const char *text);
/* Returns the CSS class for the record's severity. */
const char *page_kind_of(const json_t *record);
/* "12 000 rows, 1.2 MB" */
void page_put_size(struct buf *out, const json_t *record);
/* "Prepared for 5m, blocked · db.t · 12 000 rows, 1.2 MB". The time is only that of the state. */
void page_put_facts(struct buf *out, const json_t *record);
/* Appends why the record is in its state, and what to do. */
void page_put_why(struct buf *out, const struct page *page, const json_t *record);
void page_put_meta(struct buf *out, const json_t *holder);
/* Shows the sink's last commit above the page's records, which belong to that sink. */
void page_put_progress(struct buf *out, const struct page *page, const json_t *sink);

/* ---- page_actions.c ---- */

/* Appends the buttons that apply to all these records, if there are any. */
void page_put_buttons(struct buf *out, const struct page *page, const json_t *records);

#endif
