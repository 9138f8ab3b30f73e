/* SPDX-License-Identifier: Apache-2.0
 *
 * Shared by all files of the chxa tool: exit codes, memory, and the struct that each command gets.
 *
 * The tool is single-threaded and short-lived. It exits when out of memory, and frees only in bulk.
 */
#ifndef CHXA_TOOL_TOOL_H
#define CHXA_TOOL_TOOL_H

#include "args.h"
#include "proto/member.h"

#include <chxa/chxa.h>
#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

/* Exit codes, for scripts; chxa.1 documents them. The numbers never change their meaning. */
enum tool_exit {
    TOOL_OK = 0,
    TOOL_FAILED = 1,       /* it did not happen, and will not by itself */
    TOOL_USAGE = 2,        /* the command line is wrong; nothing was done */
    TOOL_UNKNOWN = 3,      /* still running (even if decided), or the answer was lost: retry */
    TOOL_NOT_FOUND = 4,    /* no such transaction */
    TOOL_REFUSED = 5,      /* the transaction's state, or its sink's epoch, does not allow it */
    TOOL_UNREACHABLE = 6,  /* no node could serve this now; nothing was done */
    TOOL_FINDINGS = 7,     /* fsck or doctor found something */
    TOOL_DECLINED = 8,     /* neither confirmed nor forced with --force */
    TOOL_INTERRUPTED = 130 /* Ctrl-C; a load was rolled back */
};

struct tool {
    enum tool_command command;
    const struct tool_options *options;
    const char *const *operands; /* the arguments after the command */
    size_t n_operands;
    size_t n_literal;                          /* the last so many of them follow "--" */
    struct chxa_client_options client_options; /* without the timeouts */
    unsigned deadline_ms;                      /* per step, including retries */
    struct chxa_client *client;
    struct chxa_client *quick; /* has a short deadline; opened on first use (ask_quick) */
    bool relays;               /* the given address leads to every node (ask_nodes) */
    json_t *reader;            /* who runs the command (ask_reader); NULL: not asked yet */
    bool colour;               /* standard output supports colours */
    unsigned width;            /* columns of the terminal; 0: not a terminal, no limit */
    json_t *document;          /* with --json, printed at the end; else NULL */
    int failure;               /* the code of the last error that ask_failed has reported */
    bool is_streaming;         /* the command has printed its document itself */
    json_t *ended;             /* records that resolve or abandon has ended, for advice_given_up */
    int64_t now_ms;            /* when the command began, Unix milliseconds */
};

#define TOOL_COMMAND(name, operands, doc) int tool_cmd_##name(struct tool *tool);
#include "commands.def"
#undef TOOL_COMMAND

/* Returns the worse of two exit codes. From worst to best: INTERRUPTED, UNKNOWN, UNREACHABLE,
 * FAILED, USAGE, REFUSED, NOT_FOUND, DECLINED, FINDINGS, OK. */
int tool_exit_worse(int left, int right);

/* Both print an escaped `chxa: …` line to standard error. The first returns TOOL_USAGE. */
int tool_usage_error(const char *format, ...) __attribute__((format(printf, 1, 2)));
void tool_complain(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Allocation never returns NULL; the process exits with TOOL_FAILED instead. Memory is "kept": it
 * lives until exit, or until tool_release frees everything since a tool_mark. Use that in loops. */
void *tool_alloc(size_t bytes); /* zeroed */
/* Takes ownership of malloc'd memory or a new jansson value, and returns it. */
void *tool_keep(void *memory);
json_t *tool_keep_json(json_t *value);
char *tool_strdup(const char *text);
char *tool_printf(const char *format, ...) __attribute__((format(printf, 1, 2)));
size_t tool_mark(void);
void tool_release(size_t mark);
/* Makes room for one more element in an array of n (NULL at first). May return a copy. */
void *tool_grow(void *items, size_t n, size_t bytes);
void tool_list_add(struct tool_list *list, const char *item);
/* The allocator for jansson. */
void *tool_json_memory(size_t bytes);

/* Reads a clock in milliseconds; CLOCK_REALTIME gives Unix time. */
int64_t tool_clock_ms(clockid_t clock);
/* Width in columns of the terminal at fd. */
unsigned tool_terminal_width(int fd);
/* Serializes any JSON value with jansson's flags; "null" for NULL. */
const char *tool_json_text(const json_t *value, size_t flags);

#endif
