/* SPDX-License-Identifier: Apache-2.0
 *
 * Fallible allocation, growable strings, time and randomness. The only state is the tests' hook.
 */
#include "client/src/internal.h"

#include <curl/curl.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

bool (*cx_alloc_hook)(size_t bytes);

void *cx_alloc(size_t bytes)
{
    if (cx_alloc_hook && !cx_alloc_hook(bytes))
        return NULL;
    return calloc(1, bytes ? bytes : 1);
}

void *cx_realloc(void *memory, size_t bytes)
{
    if (cx_alloc_hook && !cx_alloc_hook(bytes))
        return NULL;
    return realloc(memory, bytes);
}

char *cx_strdup(const char *text)
{
    size_t bytes = text ? strlen(text) + 1 : 0;
    char *copy = text ? cx_alloc(bytes) : NULL;
    if (copy)
        memcpy(copy, text, bytes);
    return copy;
}

void cx_wipe(void *memory, size_t bytes)
{
    if (memory)
        explicit_bzero(memory, bytes);
}

void chxa_free(void *memory)
{
    free(memory);
}

/* ---- text ---- */

void cx_buf_put(struct cx_buf *buf, const void *data, size_t len)
{
    if (buf->failed || len > SIZE_MAX / 4 - buf->len) {
        buf->failed = true;
        return;
    }
    if (buf->len + len + 1 > buf->room) {
        size_t room = (buf->len + len + 1) * 2;
        char *grown = cx_realloc(buf->data, room);
        if (grown == NULL) {
            buf->failed = true;
            return;
        }
        buf->data = grown;
        buf->room = room;
    }
    if (len)
        memcpy(buf->data + buf->len, data, len);
    buf->len += len;
    buf->data[buf->len] = '\0';
}

void cx_buf_puts(struct cx_buf *buf, const char *text)
{
    cx_buf_put(buf, text, strlen(text));
}

void cx_buf_printf(struct cx_buf *buf, const char *format, ...)
{
    char text[1024];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (n < 0 || (size_t)n >= sizeof text)
        buf->failed = true; /* callers only format short strings */
    else
        cx_buf_put(buf, text, (size_t)n);
}

void cx_buf_uri(struct cx_buf *buf, const char *text)
{
    char *escaped = curl_easy_escape(NULL, text, 0);
    if (escaped)
        cx_buf_puts(buf, escaped);
    else
        buf->failed = true;
    curl_free(escaped);
}

void cx_buf_clear(struct cx_buf *buf)
{
    free(buf->data);
    *buf = (struct cx_buf){0};
}

/* ---- time ---- */

uint64_t cx_now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

uint64_t cx_deadline(uint64_t from, uint64_t duration_ms)
{
    return duration_ms > CX_NEVER - from ? CX_NEVER : from + duration_ms;
}

static struct timespec at(uint64_t ms)
{
    /* Cap at a thousand years: effectively forever, and it fits a 64-bit time_t. */
    uint64_t most = (uint64_t)1000 * 366 * 86400 * 1000;
    ms = ms < most ? ms : most;
    return (struct timespec){.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000) * 1000000};
}

bool cx_sleep_until(uint64_t when, const atomic_bool *cancel)
{
    for (uint64_t now = cx_now_ms(); now < when && !(cancel && atomic_load(cancel));
         now = cx_now_ms()) {
        struct timespec until = at(cancel && when - now > 100 ? now + 100 : when);
        clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL);
    }
    return !(cancel && atomic_load(cancel));
}

void cx_cond_init(pthread_cond_t *cond)
{
    pthread_condattr_t monotonic; /* none of these fails on Linux */
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(cond, &monotonic);
    pthread_condattr_destroy(&monotonic);
}

bool cx_cond_wait(pthread_cond_t *cond, pthread_mutex_t *lock, uint64_t deadline)
{
    struct timespec until = at(deadline);
    return pthread_cond_timedwait(cond, lock, &until) != ETIMEDOUT;
}

/* ---- randomness ---- */

void cx_random(void *ret_bytes, size_t n)
{
    if (getentropy(ret_bytes, n))
        abort(); /* every supported kernel has it, and ids must not repeat */
}

void cx_random_id(char *ret_id, size_t room)
{
    uint64_t number[2];
    cx_random(number, sizeof number);
    snprintf(ret_id, room, "%016llx%016llx", (unsigned long long)number[0],
             (unsigned long long)number[1]);
}
