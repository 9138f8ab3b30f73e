/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers for the whole tool: allocation that cannot fail, error messages, ranking of exit codes.
 */
#include "proto/json_exact.h"
#include "text.h"
#include "tool.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>

/* ---- memory ---- */

static struct {
    void *memory; /* only one of the two is set */
    json_t *json;
} * kept;
static size_t n_kept, room;

static void *checked(void *memory)
{
    if (memory)
        return memory;
    fputs("chxa: out of memory\n", stderr);
    exit(TOOL_FAILED);
}

void *tool_json_memory(size_t bytes)
{
    return checked(malloc(bytes));
}

static void keep(void *memory, json_t *json)
{
    if (n_kept == room) {
        room = room ? 2 * room : 256;
        kept = checked(realloc(kept, room * sizeof *kept));
    }
    kept[n_kept].memory = memory;
    kept[n_kept++].json = json;
}

void *tool_keep(void *memory)
{
    keep(checked(memory), NULL);
    return memory;
}

json_t *tool_keep_json(json_t *value)
{
    keep(NULL, value);
    return value;
}

size_t tool_mark(void)
{
    return n_kept;
}

void tool_release(size_t mark)
{
    while (n_kept > mark) {
        free(kept[--n_kept].memory);
        json_decref(kept[n_kept].json);
    }
}

void *tool_alloc(size_t bytes)
{
    return tool_keep(calloc(1, bytes ? bytes : 1));
}

char *tool_strdup(const char *text)
{
    return tool_keep(strdup(text));
}

static char *print(const char *format, va_list arguments)
{
    char *text = NULL;
    return tool_keep(vasprintf(&text, format, arguments) < 0 ? NULL : text);
}

char *tool_printf(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    char *text = print(format, arguments);
    va_end(arguments);
    return text;
}

/* Doubles the array when n is a power of two. */
void *tool_grow(void *items, size_t n, size_t bytes)
{
    if (n & (n - 1))
        return items;
    void *longer = tool_alloc((n ? 2 * n : 1) * bytes);
    return n ? memcpy(longer, items, n * bytes) : longer;
}

void tool_list_add(struct tool_list *list, const char *item)
{
    list->items = tool_grow(list->items, list->n, sizeof *list->items);
    list->items[list->n++] = item;
}

const char *tool_json_text(const json_t *value, size_t flags)
{
    return value ? tool_keep(chxa_json_dump(value, flags | JSON_ENCODE_ANY)) : "null";
}

int64_t tool_clock_ms(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

unsigned tool_terminal_width(int fd)
{
    struct winsize size = {0};
    bool good = ioctl(fd, TIOCGWINSZ, &size) == 0 && size.ws_col > 0;
    return good ? size.ws_col : 80;
}

/* ---- errors and exit codes ---- */

static void complain(const char *format, va_list arguments)
{
    fflush(stdout);
    fprintf(stderr, "chxa: %s\n", text_safe(print(format, arguments)));
}

void tool_complain(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    complain(format, arguments);
    va_end(arguments);
}

int tool_usage_error(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    complain(format, arguments);
    va_end(arguments);
    return TOOL_USAGE;
}

int tool_exit_worse(int left, int right)
{
    static const int order[] = {TOOL_INTERRUPTED, TOOL_UNKNOWN,  TOOL_UNREACHABLE,
                                TOOL_FAILED,      TOOL_USAGE,    TOOL_REFUSED,
                                TOOL_NOT_FOUND,   TOOL_DECLINED, TOOL_FINDINGS};
    for (size_t i = 0; i < sizeof order / sizeof order[0]; i++)
        if (left == order[i] || right == order[i])
            return order[i];
    return TOOL_OK;
}
