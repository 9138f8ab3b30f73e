/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints one line on standard error when a call takes longer than two seconds, or thirty without a
 * terminal.
 *
 * This uses SIGALRM, so nothing else in the process may. The line is formatted in advance; the
 * signal handler only writes it.
 */
#ifndef CHXA_TOOL_WAITING_H
#define CHXA_TOOL_WAITING_H

#include <stdatomic.h>
#include <stdbool.h>

/* A signal has ended the calls of a load (load/load_waits.h), so their errors mean nothing. */
extern atomic_bool waiting_is_stopped;

/* whom: the nodes' URLs. deadline_ms: the longest wait. Silent without a terminal, unless that
 * deadline is longer than thirty seconds. */
void waiting_prepare(const char *whom, unsigned deadline_ms);

/* Has the next call print this instead, after five seconds, and even without a terminal. */
void waiting_explain(const char *text);

/* Put these around a slow call; do not nest them. They print nothing before waiting_prepare. */
void waiting_begin(void);
void waiting_end(void);

#endif
