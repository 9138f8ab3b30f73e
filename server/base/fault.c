/* SPDX-License-Identifier: Apache-2.0
 *
 * See fault.h. Threads: the loop's only.
 */
#include "base/fault.h"

#ifdef CHXA_FAULTS

#include "base/mem.h"

#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FAULTS_MAX     16u
#define FILE_BYTES_MAX 4096u

enum kind { KIND_CRASH, KIND_ERROR, KIND_LOST, KIND_DELAY };

struct fault {
    char *text;
    char *step; /* "commit.attach" */
    enum fault_place place;
    enum kind kind;
    uint64_t delay_ms;
    unsigned long nth, visits;
};

static struct fault faults[FAULTS_MAX];
static size_t n_faults;
static char *faults_text; /* the text that `faults` was parsed from */
static char *running;     /* the current step, until its first effect starts */
static uint64_t slow_ms;

static const char *const place_names[] = {"before", "sent", "after"};

/* Aborts, so that a misspelt fault does not silently give a fault-free run. */
static void refuse(const char *text)
{
    fprintf(stderr, "CHXA_FAULT: \"%s\" is not understood\n", text);
    abort();
}

static size_t index_of(const char *const *names, size_t n, const char *name)
{
    size_t i = 0;
    while (i < n && strcmp(names[i], name) != 0)
        i++;
    return i;
}

/* "<step>:<place>[:<kind>][:<n>]" */
static void parse_one(const char *text)
{
    static const char *const kinds[] = {"crash", "error", "lost", "delay"};
    char step[64], place[16], kind[32] = "crash", nth[16] = "1";
    int words = sscanf(text, "%63[^:]:%15[^:]:%31[^:]:%15[^:]", step, place, kind, nth);
    if (words < 2 || n_faults == FAULTS_MAX)
        refuse(text);
    if (words == 3 && strspn(kind, "0123456789") == strlen(kind)) {
        snprintf(nth, sizeof nth, "%.15s", kind);
        snprintf(kind, sizeof kind, "crash");
    }
    uint64_t delay_ms = 0;
    bool delays = sscanf(kind, "delay=%" SCNu64, &delay_ms) == 1;
    size_t at = index_of(place_names, 3, place),
           what = delays ? KIND_DELAY : index_of(kinds, 3, kind);
    struct fault *fault = &faults[n_faults++];
    *fault = (struct fault){.text = mem_strdup(text),
                            .step = mem_strdup(step),
                            .place = (enum fault_place)at,
                            .kind = (enum kind)what,
                            .delay_ms = delay_ms,
                            .nth = strtoul(nth, NULL, 10)};
    if (at == 3 || (what == KIND_DELAY) != (delay_ms > 0) || fault->nth == 0 ||
        (what == KIND_ERROR && at == FAULT_AFTER))
        refuse(text);
}

static void read_faults(void)
{
    char buffer[FILE_BYTES_MAX] = "";
    const char *text = getenv("CHXA_FAULT");
    if (text && text[0] == '@') {
        int fd = open(text + 1, O_RDONLY | O_CLOEXEC);
        ssize_t bytes = fd < 0 ? 0 : read(fd, buffer, sizeof buffer - 1);
        if (fd >= 0)
            close(fd);
        buffer[bytes > 0 ? bytes : 0] = '\0';
        text = buffer;
    }
    if (text == NULL)
        text = "";
    if (faults_text && strcmp(faults_text, text) == 0)
        return;
    for (size_t i = 0; i < n_faults; i++) {
        free(faults[i].text);
        free(faults[i].step);
    }
    n_faults = 0;
    mem_replace(&faults_text, text);
    char *copy = mem_strdup(text), *rest = copy;
    for (const char *one; (one = strsep(&rest, ",\n")) != NULL;)
        if (*one)
            parse_one(one);
    free(copy);
}

static void trace(const char *first, const char *second)
{
    const char *path = getenv("CHXA_FAULT_TRACE");
    if (path == NULL)
        return;
    int fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (fd < 0)
        return;
    char *line = mem_printf("%s:%s\n", first, second);
    ssize_t written = write(fd, line, strlen(line));
    (void)written;
    free(line);
    close(fd);
}

/* Counts a matching visit. Returns true on the fault's nth one. */
static bool fires(struct fault *fault, const char *step, enum fault_place place, enum kind kind)
{
    if (fault->kind != kind || fault->place != place || strcmp(fault->step, step) != 0)
        return false;
    if (++fault->visits != fault->nth)
        return false;
    trace("fired", fault->text);
    return true;
}

uint64_t fault_visit(const char *operation, const char *step, enum fault_place place)
{
    uint64_t delay_ms = 0;
    char *name = mem_printf("%s.%s", operation, step);
    trace(name, place_names[place]);
    read_faults();
    for (size_t i = 0; i < n_faults; i++) {
        if (fires(&faults[i], name, place, KIND_CRASH))
            raise(SIGKILL);
        if (place != FAULT_SENT && fires(&faults[i], name, place, KIND_DELAY))
            delay_ms = faults[i].delay_ms;
    }
    free(name);
    return delay_ms;
}

void fault_step(const char *operation, const char *step)
{
    free(running);
    running = operation ? mem_printf("%s.%s", operation, step) : NULL;
}

char *fault_step_take(void)
{
    char *taken = running;
    running = NULL;
    return taken;
}

void fault_step_resume(char *taken)
{
    free(running);
    running = taken;
}

enum fault_end fault_effect_starts(enum fault_effect effect)
{
    static const char *const effects[] = {"files", "clickhouse", "store"};
    bool files = effect == FAULT_FILES;
    enum fault_end end = FAULT_NONE;
    if (running == NULL)
        return end;
    trace(running, effects[effect]);
    for (size_t i = 0; i < n_faults; i++) {
        if (fires(&faults[i], running, FAULT_BEFORE, KIND_ERROR))
            end = FAULT_ERROR;
        if (fires(&faults[i], running, FAULT_BEFORE, KIND_LOST))
            end = FAULT_REQUEST_LOST;
        if (fires(&faults[i], running, FAULT_AFTER, KIND_LOST))
            end = FAULT_ANSWER_LOST;
        if (fires(&faults[i], running, FAULT_SENT, KIND_ERROR))
            end = files ? FAULT_ERROR : FAULT_REFUSED;
        if (fires(&faults[i], running, FAULT_SENT, KIND_LOST))
            end = files ? FAULT_ANSWER_LOST : FAULT_OVERTAKEN;
        if (fires(&faults[i], running, FAULT_SENT, KIND_DELAY)) {
            end = FAULT_SLOW;
            slow_ms = faults[i].delay_ms;
        }
    }
    fault_step(NULL, NULL);
    return end;
}

uint64_t fault_slow_ms(void)
{
    return slow_ms;
}

#else

/* ISO C forbids an empty translation unit. */
typedef int fault_points_are_compiled_out;

#endif
