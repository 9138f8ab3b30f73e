/* SPDX-License-Identifier: Apache-2.0
 *
 * The progress bar of a load: one line on standard error, redrawn a few times a second, wiped at
 * the end.
 */
#ifndef CHXA_TOOL_PROGRESS_H
#define CHXA_TOOL_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>

struct progress {
    bool shown;         /* enabled, and standard error is a terminal */
    const char *label;  /* the file name, already escaped; borrowed */
    uint64_t total;     /* bytes; 0: not known */
    int64_t started_ms; /* monotonic */
    int64_t drawn_ms;
};

/* Formats the line in at most `width` columns. total 0: omits the bar and the remaining time. */
char *progress_line(const char *label, uint64_t done, uint64_t total, int64_t elapsed_ms,
                    unsigned width);

void progress_start(struct progress *progress, const char *label, uint64_t total);
/* Shows the bytes done so far, if a redraw is due. */
void progress_set(struct progress *progress, uint64_t done);
/* Shows a word instead of the bar, for a phase that cannot be measured ("preparing"). */
void progress_say(struct progress *progress, const char *word);
/* Wipes the line. */
void progress_end(struct progress *progress);

#endif
