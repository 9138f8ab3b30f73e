/* SPDX-License-Identifier: Apache-2.0
 *
 * See waiting.h.
 */
#include "waiting.h"

#include "text.h"
#include "tool.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#define PATIENCE_S      2u
#define EXPLAIN_S       5u
#define PIPE_PATIENCE_S 30u

atomic_bool waiting_is_stopped;

static char *line; /* NULL: print nothing */
static unsigned patience_s;
static size_t volatile line_bytes;
static const char *volatile explanation; /* replaces the line for one call */

static void on_alarm(int number)
{
    int kept = errno;
    (void)number;
    if (explanation)
        (void)!write(STDERR_FILENO, explanation, strlen(explanation));
    else
        (void)!write(STDERR_FILENO, line, line_bytes);
    line_bytes = 0; /* print it only once */
    errno = kept;
}

static void catch_alarm(void)
{
    struct sigaction action = {.sa_handler = on_alarm, .sa_flags = SA_RESTART};
    sigemptyset(&action.sa_mask);
    sigaction(SIGALRM, &action, NULL);
}

void waiting_prepare(const char *whom, unsigned deadline_ms)
{
    bool is_terminal = isatty(STDERR_FILENO);
    if (!is_terminal && deadline_ms <= PIPE_PATIENCE_S * 1000)
        return;
    patience_s = is_terminal ? PATIENCE_S : PIPE_PATIENCE_S;
    line = tool_printf("chxa: no answer yet from %s; waiting for %s at most%s\n", text_safe(whom),
                       text_duration(deadline_ms), is_terminal ? " (Ctrl-C ends it)" : "");
    line_bytes = strlen(line);
    catch_alarm();
}

void waiting_explain(const char *text)
{
    explanation = tool_printf("chxa: %s\n", text_safe(text));
    catch_alarm();
}

void waiting_begin(void)
{
    if (line || explanation)
        alarm(explanation ? EXPLAIN_S : patience_s);
}

void waiting_end(void)
{
    if (line || explanation)
        alarm(0);
    explanation = NULL;
}
