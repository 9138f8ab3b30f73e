/* SPDX-License-Identifier: Apache-2.0
 *
 * The progress bar of a load.
 */
#include "progress.h"

#include "text.h"
#include "tool.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define DRAW_MS 100
#define BAR_MAX 40u
#define BAR_MIN 8u

/* "  63%  1.2 GB  84 MB/s  12s left" */
static const char *figures_of(uint64_t done, uint64_t total, int64_t elapsed_ms)
{
    double rate = (double)done / (elapsed_ms > 0 ? (double)elapsed_ms / 1000 : 0.001);
    const char *left = "", *speed = tool_printf("  %s  %s/s", text_bytes(done), text_bytes(rate));
    if (total == 0)
        return speed;
    done = done < total ? done : total;
    if (elapsed_ms >= 1000 && rate >= 1) /* the rate is unreliable at first */
        left = tool_printf("  %s left",
                           text_duration((int64_t)((double)(total - done) / rate * 1000)));
    return tool_printf("  %3.0f%%%s%s", (double)done / (double)total * 100, speed, left);
}

char *progress_line(const char *label, uint64_t done, uint64_t total, int64_t elapsed_ms,
                    unsigned width)
{
    const char *figures = figures_of(done, total, elapsed_ms);
    char bar[BAR_MAX + 3] = "";
    size_t taken = strlen(figures) + 1, label_bytes = strlen(label),
           label_width = text_width(label);
    size_t spare = width > taken ? width - taken : 0;
    if (label_width > spare / 2) {
        label_bytes = text_fit(label, spare / 2);
        label_width = spare / 2;
    }
    spare -= label_width;
    if (total > 0 && spare >= BAR_MIN + 4) {
        size_t cells = spare - 4 < BAR_MAX ? spare - 4 : BAR_MAX;
        size_t full = done < total ? (size_t)((double)done / (double)total * (double)cells) : cells;
        bar[0] = '[';
        memset(bar + 1, '#', full);
        memset(bar + 1 + full, '.', cells - full);
        bar[cells + 1] = ']';
    }
    return tool_printf("%.*s %s%s", (int)label_bytes, label, bar, figures);
}

static void draw(struct progress *progress, const char *line)
{
    fprintf(stderr, "\r%s\033[K", line);
    fflush(stderr);
    progress->drawn_ms = tool_clock_ms(CLOCK_MONOTONIC);
}

void progress_start(struct progress *progress, const char *label, uint64_t total)
{
    progress->label = label;
    progress->total = total;
    progress->started_ms = tool_clock_ms(CLOCK_MONOTONIC);
    progress->drawn_ms = 0;
}

void progress_set(struct progress *progress, uint64_t done)
{
    int64_t now = tool_clock_ms(CLOCK_MONOTONIC);
    if (!progress->shown || now - progress->drawn_ms < DRAW_MS)
        return;
    size_t mark = tool_mark();
    draw(progress, progress_line(progress->label, done, progress->total, now - progress->started_ms,
                                 tool_terminal_width(STDERR_FILENO)));
    tool_release(mark);
}

void progress_say(struct progress *progress, const char *word)
{
    if (progress->shown)
        draw(progress, tool_printf("%.200s: %s", progress->label, word));
}

void progress_end(struct progress *progress)
{
    if (progress->shown && progress->drawn_ms != 0)
        fputs("\r\033[K", stderr);
    progress->drawn_ms = 0;
}
