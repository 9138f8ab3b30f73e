/* SPDX-License-Identifier: Apache-2.0
 *
 * See load_waits.h.
 */
#include "load_waits.h"

#include "client/src/watch.h"
#include "client/tool/ask.h"
#include "client/tool/waiting.h"
#include "input/load_source.h"
#include "load.h"

#include <ctype.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#define PATIENCE_MS 5000U

static atomic_int told_code;    /* of the last error that was printed */
static struct load *committing; /* NULL outside of its commit */

/* Prints each kind of error once. It may run on a thread, so it uses none of the tool's memory. */
static void tell_reason(const struct chxa_error *error, uint64_t waited_ms)
{
    if (waited_ms < PATIENCE_MS || atomic_exchange(&told_code, error->code) == error->code)
        return;
    struct chxa_error shown = *error;
    for (char *at = shown.message; *at; at++)
        if (iscntrl((unsigned char)*at))
            *at = ' ';
    fprintf(stderr, "%schxa: waiting: %s: %s\n", isatty(STDERR_FILENO) ? "\r\033[K" : "",
            chxa_error_name(shown.code), shown.message);
}

static void before_retry(const struct chxa_error *error, uint64_t waited_ms)
{
    if (committing && error->code == CHXA_ERR_BLOCKED && load_anew_ask(committing)) {
        committing->must_start_over = true;
        ask_failed(committing->tool, committing->xid, error);
        atomic_store(&waiting_is_stopped, true);
    } else if (committing && committing->is_unprepared && load_interrupted &&
               error->code == CHXA_ERR_BUSY) { /* nothing is decided, so the signal is in time */
        atomic_store(&waiting_is_stopped, true);
    } else {
        tell_reason(error, waited_ms);
    }
}

void load_waits_watch_commit(struct load *load)
{
    committing = load;
}

void load_waits_explain(struct tool *tool)
{
    cx_client_watch(tool->client, (struct cx_watch){&waiting_is_stopped, before_retry});
}

static void on_signal(int number)
{
    load_interrupted = number;
    atomic_store(&waiting_is_stopped, true);
}

/* Only notes that it is too late. */
static void on_late_signal(int number)
{
    load_interrupted = number;
}

static void catch_signals(void (*handler)(int number))
{
    struct sigaction action = {.sa_handler = handler, .sa_flags = (int)SA_RESETHAND};
    sigemptyset(&action.sa_mask);
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
}

void load_waits_catch_signals(void)
{
    catch_signals(on_signal);
}

void load_waits_resume(void)
{
    atomic_store(&waiting_is_stopped, false);
}

void load_waits_hold(void)
{
    catch_signals(on_late_signal);
    load_waits_resume();
}
