/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends a trial's statements, and knows when the trial must stop (trial.h).
 */
#include "trial.h"

#include "client/tool/load/load_query.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Whatever the user's profile says, an INSERT runs at the server that gets it and has stored its
 * rows when it returns, and a SELECT reads the table. */
#define DIRECT_PATH                                                                                \
    "/?parallel_distributed_insert_select=0&async_insert=0&insert_distributed_sync=1"              \
    "&use_query_cache=0"

static volatile sig_atomic_t interrupted;

/* ---- statements ---- */

/* Returns an exception's first line, without "Code: 60. DB::Exception: ". */
static const char *message_of(const char *exception)
{
    static const char head[] = "DB::Exception: ";
    const char *begin = strstr(exception, head);
    char *message = tool_strdup(begin ? begin + strlen(head) : exception);
    message[strcspn(message, "\n")] = '\0';
    return message;
}

/* Sends a statement. `whom` is the name of the URL in messages. */
static struct trial_answer post(struct trial *trial, const char *whom, const char *url,
                                const char *path, const char *sql)
{
    static const char code[] = "Code: ";
    struct chxa_error error;
    char *body;
    int rc = chxa_request(trial->tool->client, url, "POST", path, sql, &body, NULL, &error);
    struct trial_answer answer = {.text = tool_strdup(body ? body : ""),
                                  .was_repeated = error.attempts > 1};
    chxa_free(body);
    if (rc == CHXA_OK)
        return answer;
    if (strncmp(answer.text, code, strlen(code)) == 0) {
        answer.code = (int)strtol(answer.text + strlen(code), NULL, 10);
        answer.error = message_of(answer.text);
    } else {
        answer.error = tool_strdup(error.message);
    }
    if (error.retryable && trial->stopped == NULL) /* it was tried until the deadline */
        trial->stopped = tool_printf("the trial stopped, because %s did not serve it", whom);
    *answer.text = '\0';
    return answer;
}

struct trial_answer trial_send(struct trial *trial, const struct trial_server *server,
                               const char *session, const char *parameters, const char *sql)
{
    const char *path = tool_printf(DIRECT_PATH "%s", parameters);
    if (session)
        path =
            tool_printf("%s&chxa_txn_required=1&session_id=" TRIAL_TXN_PREFIX "%s", path, session);
    else if (server->direct_url)
        return post(trial, server->direct_url, server->direct_url, path, sql);
    return post(trial, server->node, server->url, path, sql);
}

struct trial_answer trial_select(struct trial *trial, const struct trial_server *server,
                                 const char *sql)
{
    return trial_send(trial, server, NULL, "", tool_printf("%s FORMAT TSV", sql));
}

struct trial_answer trial_select_at(struct trial *trial, const char *url, const char *sql)
{
    return post(trial, url, url, "/", tool_printf("%s FORMAT TSV", sql));
}

bool trial_next_row(struct trial_answer *answer, const char **ret_fields, size_t n)
{
    if (strchr(answer->text, '\n') == NULL)
        return false;
    char *line = strsep(&answer->text, "\n");
    for (size_t i = 0; i < n; i++)
        if ((ret_fields[i] = strsep(&line, "\t")) == NULL)
            return false;
    return line == NULL;
}

const char *trial_string(const char *text)
{
    return load_quote(text, strlen(text), '\'');
}

const char *trial_qualified(const struct trial *trial, const char *table)
{
    return tool_printf("%s.%s", load_quote(trial->database, strlen(trial->database), '`'), table);
}

/* ---- stopping ---- */

static void on_signal(int number)
{
    static const char line[] = "\nchxa: stopping, and dropping the trial's tables\n";
    int kept = errno;
    (void)number;
    (void)!write(STDERR_FILENO, line, sizeof line - 1);
    interrupted = 1;
    errno = kept;
}

void trial_catch_signals(void)
{
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND};
    sigemptyset(&action.sa_mask);
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGHUP, &action, NULL);
    signal(SIGPIPE, SIG_IGN); /* a reader of the progress may go away before the tables do */
}

bool trial_is_interrupted(void)
{
    return interrupted;
}

bool trial_is_stopped(struct trial *trial)
{
    int64_t age_s = (tool_clock_ms(CLOCK_BOOTTIME) - trial->began_ms) / 1000;
    if (interrupted)
        trial->stopped = "the trial was interrupted";
    else if (age_s >= TRIAL_LIFETIME_S)
        trial->stopped = tool_printf("the trial stopped after %d minutes", TRIAL_LIFETIME_S / 60);
    return trial->stopped != NULL;
}

void trial_say(struct trial *trial, const char *label, const char *what)
{
    trial->progress.label = label;
    if (trial->progress.shown)
        progress_say(&trial->progress, what);
    else
        fprintf(stderr, "%s: %s\n", label, what);
}
