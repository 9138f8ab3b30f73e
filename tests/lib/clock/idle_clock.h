/* SPDX-License-Identifier: Apache-2.0
 *
 * A monotonic clock that runs only while all threads of the process sleep: see idle_clock.c.
 */
#ifndef CHXA_TESTS_LIB_IDLE_CLOCK_H
#define CHXA_TESTS_LIB_IDLE_CLOCK_H

/* suite.h calls it before each unit test. A contract test may, once it expects nothing of a server:
 * the clock does not stop for other processes. */
void idle_clock_start(void);

#endif
