/* SPDX-License-Identifier: Apache-2.0
 *
 * The waits of a load for its node: says why they last, also into a pipe, and lets a signal end those
 * before the commit.
 */
#ifndef CHXA_TOOL_LOAD_WAITS_H
#define CHXA_TOOL_LOAD_WAITS_H

#include "client/tool/tool.h"

/* From now on, a call that has been retried for some seconds prints its error. */
void load_waits_explain(struct tool *tool);

/* From now on, SIGINT and SIGTERM set load_interrupted, and make every call fail. The same signal
 * again kills the process. */
void load_waits_catch_signals(void);
/* Lets calls run again after a signal, for the rollback. */
void load_waits_resume(void);
/* From now on, a signal ends no call. For the commit. */
void load_waits_hold(void);

struct load;
/* Until it is called with NULL: if the load's commit is blocked for good, reports that, sets
 * must_start_over, and ends the wait. */
void load_waits_watch_commit(struct load *load);

#endif
