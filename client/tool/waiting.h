/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints one line on the terminal's standard error when a call takes longer than two seconds.
 *
 * This uses SIGALRM, so nothing else in the process may. The line is formatted in advance; the
 * signal handler only writes it.
 */
#ifndef CHXA_TOOL_WAITING_H
#define CHXA_TOOL_WAITING_H

/* whom: the nodes' URLs. deadline_ms: the longest wait. Silent unless stderr is a terminal. */
void waiting_prepare(const char *whom, unsigned deadline_ms);

/* Has the next call print this instead, after five seconds, and even without a terminal. */
void waiting_explain(const char *text);

/* Put these around a slow call; do not nest them. They print nothing before waiting_prepare. */
void waiting_begin(void);
void waiting_end(void);

#endif
