/* SPDX-License-Identifier: Apache-2.0
 *
 * A test program's main: START_TEST(name) { … } for each test, and at the end
 *
 *     return suite_main(60, setup, teardown, {name, 1}, {name_of_a_loop_test, 8});
 *
 * Each test runs in a process of its own, between setup and teardown (or NULL), and has so many seconds (0: what the environment
 * says). A loop test runs so many times, with _i from 0. A program with several setups calls suite_case for each, then suite_run.
 *
 * Those seconds only end a test that hangs. A unit test's own time passes only while it sleeps: see clock/idle_clock.c.
 */
#ifndef CHXA_TESTS_LIB_SUITE_H
#define CHXA_TESTS_LIB_SUITE_H

#include "lib/clock/idle_clock.h"

#include <check.h>
#include <errno.h>

struct suite_test {
    const TTest *test;
    int times;
};

#define ROWS(array) ((int)(sizeof(array) / sizeof *(array)))

#define suite_main(...) (suite_case(__VA_ARGS__), suite_run())
#define suite_case(seconds, setup, teardown, ...)                                                  \
    suite_add((seconds), (setup), (teardown), (const struct suite_test[]){__VA_ARGS__, {NULL, 0}})

static Suite *suite_all;

static inline TCase *suite_add(double seconds, SFun setup, SFun teardown,
                               const struct suite_test *tests)
{
    if (suite_all == NULL)
        suite_all = suite_create(program_invocation_short_name);
    TCase *tcase = tcase_create(program_invocation_short_name);
    if (seconds > 0)
        tcase_set_timeout(tcase, seconds);
#ifdef CHXA_UNIT_TEST
    tcase_add_checked_fixture(tcase, idle_clock_start, NULL);
#endif
    tcase_add_checked_fixture(tcase, setup, teardown);
    for (; tests->test; tests++)
        tcase_add_loop_test(tcase, tests->test, 0, tests->times);
    suite_add_tcase(suite_all, tcase);
    return tcase;
}

/* Runs them all: the program's exit status. */
static inline int suite_run(void)
{
    SRunner *runner = srunner_create(suite_all);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed ? 1 : 0;
}

#endif
