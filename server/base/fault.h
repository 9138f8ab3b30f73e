/* SPDX-License-Identifier: Apache-2.0
 *
 * Fault points: a test can inject a fault at every step of every operation. The step driver
 * (op/txn/step.c) visits the points. The three kinds of effect (worker thread, ClickHouse request,
 * store request) ask here how they should end. Operations know nothing of this. Compiled in only
 * with -DCHXA_FAULTS=ON, never in a release.
 *
 * The environment variable CHXA_FAULT is a comma-separated list of faults, or "@FILE" for a file
 * that is reread when it changes. A fault is "<operation>.<step>:<place>[:<kind>][:<n>]". It fires
 * at the n-th visit. By default, kind is crash and n is 1.
 *
 *   before, sent, after : crash      the process dies as if by kill -9
 *   before, after       : delay=MS   the step starts, or its result is handled, MS later
 *   before              : error      no effect, outcome known: IO_FAILED, CLICKHOUSE_UNAVAILABLE,
 *                                    STORE_UNAVAILABLE
 *   before              : lost       no effect, outcome unknown: CLICKHOUSE_UNKNOWN, STORE_UNKNOWN;
 *                                    files: like error
 *   after               : lost       the effect happens, outcome unknown; files: IO_FAILED
 *   sent                : delay=MS   the effect takes MS longer
 *   sent                : error      ClickHouse answers with an exception, the store with a
 *                                    spurious conflict; files: like before:error
 *   sent                : lost       an unknown outcome is reported at once, and the effect happens
 *                                    later; files and INSERT bodies: like after:lost
 *
 * For error and lost, a visit counts only if the step starts an effect. If it starts several, the
 * fault hits the first.
 *
 * CHXA_FAULT_TRACE=FILE appends each visited place to FILE, so that a test can compare them with
 * the step tables. It also appends "<operation>.<step>:files" (or clickhouse, store) for each
 * effect, and "fired:<fault>" for each fault that fired.
 */
#ifndef CHXA_BASE_FAULT_H
#define CHXA_BASE_FAULT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum fault_place { FAULT_BEFORE, FAULT_SENT, FAULT_AFTER };
enum fault_effect { FAULT_FILES, FAULT_CLICKHOUSE, FAULT_STORE };
enum fault_end {
    FAULT_NONE,
    FAULT_ERROR,        /* skip the effect; report a failure */
    FAULT_REQUEST_LOST, /* skip the effect; report an unknown outcome */
    FAULT_ANSWER_LOST,  /* run it; report an unknown outcome */
    FAULT_SLOW,         /* run it, delayed by fault_slow_ms */
    FAULT_REFUSED,      /* make the receiver refuse it; outcome known */
    FAULT_OVERTAKEN,    /* run it in the background; report an unknown outcome at once */
};
static inline bool fault_prevents(enum fault_end end)
{
    return end == FAULT_ERROR || end == FAULT_REQUEST_LOST || end == FAULT_OVERTAKEN;
}
static inline bool fault_loses(enum fault_end end)
{
    return end == FAULT_REQUEST_LOST || end == FAULT_ANSWER_LOST || end == FAULT_OVERTAKEN;
}

#ifdef CHXA_FAULTS
#define FAULT_TEXT    "a fault that the test asked for"
#define FAULT_SETTING "a_setting_that_a_test_made_up"
/* Returns the delay at this place in ms; 0: none. */
uint64_t fault_visit(const char *operation, const char *step, enum fault_place place);
/* Effects started from here on belong to this step; NULL, NULL: to none. */
void fault_step(const char *operation, const char *step);
/* For an effect that starts on a later turn. fault_step_take unsets the current step and returns it
 * (malloc'd, or NULL). fault_step_resume restores it, and takes ownership. */
char *fault_step_take(void);
void fault_step_resume(char *taken);
/* Call this when an effect starts. Returns how the effect must end. */
enum fault_end fault_effect_starts(enum fault_effect effect);
/* The delay for the most recently started effect. */
uint64_t fault_slow_ms(void);
#else
#define FAULT_TEXT    ""
#define FAULT_SETTING ""
static inline uint64_t fault_visit(const char *operation, const char *step, enum fault_place place)
{
    (void)operation;
    (void)step;
    (void)place;
    return 0;
}
static inline void fault_step(const char *operation, const char *step)
{
    (void)operation;
    (void)step;
}
static inline char *fault_step_take(void)
{
    return NULL;
}
static inline void fault_step_resume(char *taken)
{
    (void)taken;
}
static inline enum fault_end fault_effect_starts(enum fault_effect effect)
{
    (void)effect;
    return FAULT_NONE;
}
static inline uint64_t fault_slow_ms(void)
{
    return 0;
}
#endif

#endif
