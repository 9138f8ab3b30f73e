/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets equal SELECTs share one request, because jobs that write the same tables ask the same questions.
 *
 * Invariant: a caller gets only rows that were asked for after its call. So it never joins a query that
 * is running. It waits for that one to end, and then shares the next with all who have waited.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_CH_CH_SHARED_H
#define CHXA_CH_CH_SHARED_H

#include "ch/ch_http.h"

/* Works like ch_select_tables. Equal texts must have equal shapes. */
void ch_select_shared(struct ch_client *client, struct ch_shape shape, ch_answer_cb *done,
                      void *arg, const char *format, ...);

#endif
