/* SPDX-License-Identifier: Apache-2.0
 *
 * The monotonic clock of the unit tests. It runs only while all threads of the test sleep.
 *
 * So a time-out expires when nothing else can happen, and never because a thread was slow or had to
 * wait for a processor. A test sees the same times on a busy machine and under a sanitizer.
 *
 * The functions here take the place of the C library's, also for libuv and libcurl. Time-outs of
 * poll and epoll stay real: their callers read the clock and wait again.
 */
#include "lib/clock/idle_clock.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS   INT64_C(1000000000)
#define TICK_NS     INT64_C(5000000)
#define CREEP_NS    (TICK_NS / 20) /* of a busy tick: a thread that spins must not stop the time */
#define STEP_NS_MAX (3 * TICK_NS)  /* this thread may be late, too */
#define DECADES_S   INT64_C(1000000000)

static _Atomic int64_t idle_ns; /* 0: the machine's clock applies */
static atomic_bool has_started; /* the thread that moves the clock */

static int64_t ns_of(const struct timespec *time)
{
    return time->tv_sec * SECOND_NS + time->tv_nsec;
}

static struct timespec timespec_of(int64_t ns)
{
    return (struct timespec){ns / SECOND_NS, ns % SECOND_NS};
}

static int64_t machine_ns(void)
{
    struct timespec now;
    syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);
    return ns_of(&now);
}

static int machine_sleep(int64_t ns)
{
    struct timespec time = timespec_of(ns);
    return syscall(SYS_clock_nanosleep, CLOCK_MONOTONIC, 0, &time, NULL) == 0 ? 0 : errno;
}

static int64_t now_ns(void)
{
    int64_t ns = atomic_load_explicit(&idle_ns, memory_order_relaxed);
    return ns ? ns : machine_ns();
}

/* ---- the thread that moves the clock ---- */

/* libuv closes descriptors unseen by ThreadSanitizer, which would take ours for one of those. So
 * this bypasses the C library, too. */
static bool is_busy(int tasks, const char *thread)
{
    char path[300], stat[100] = "";
    (void)snprintf(path, sizeof path, "%s/stat", thread);
    long fd = syscall(SYS_openat, tasks, path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_read = syscall(SYS_read, fd, stat, sizeof stat - 1) > 0;
    const char *name_end = is_read ? strrchr(stat, ')') : NULL;
    syscall(SYS_close, fd);
    return name_end && (name_end[2] == 'R' || name_end[2] == 'D');
}

static bool others_sleep(DIR *tasks)
{
    rewinddir(tasks);
    for (const struct dirent *entry; (entry = readdir(tasks)) != NULL;) {
        long thread = strtol(entry->d_name, NULL, 10);
        if (thread != 0 && thread != gettid() && is_busy(dirfd(tasks), entry->d_name))
            return false;
    }
    return true;
}

static void *tick(void *tasks)
{
    atomic_store(&has_started, true);
    for (bool were_idle = false;;) {
        int64_t began_ns = machine_ns();
        machine_sleep(TICK_NS);
        bool are_idle = others_sleep(tasks);
        int64_t step_ns = !are_idle ? CREEP_NS : were_idle ? machine_ns() - began_ns : TICK_NS;
        atomic_fetch_add_explicit(&idle_ns, step_ns < STEP_NS_MAX ? step_ns : STEP_NS_MAX,
                                  memory_order_relaxed);
        were_idle = are_idle;
    }
    return NULL;
}

static void leave_to_the_machine(void)
{
    atomic_store(&idle_ns, 0);
}

void idle_clock_start(void)
{
    static DIR *tasks;
    if (tasks)
        return;
    tasks = opendir("/proc/self/task");
    atomic_store(&idle_ns, machine_ns());
    pthread_atfork(NULL, NULL, leave_to_the_machine); /* a child has no such thread */
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pthread_t thread;
    if (tasks == NULL || pthread_create(&thread, NULL, tick, tasks) != 0)
        abort();
    pthread_detach(thread);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    /* A thread that starts takes AddressSanitizer's locks, and a fork would inherit them. */
    while (!atomic_load(&has_started))
        machine_sleep(CREEP_NS);
}

/* ---- in the place of the C library's ---- */

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)

int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    if (clock != CLOCK_MONOTONIC && clock != CLOCK_MONOTONIC_COARSE && clock != CLOCK_MONOTONIC_RAW)
        return (int)syscall(SYS_clock_gettime, clock, ret_time);
    *ret_time = timespec_of(now_ns());
    return 0;
}

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time,
                    struct timespec *ret_left)
{
    assert(clock == CLOCK_MONOTONIC);
    if (flags != TIMER_ABSTIME && ns_of(time) < TICK_NS) { /* it only lets other threads run */
        if (ret_left)
            *ret_left = timespec_of(0);
        return machine_sleep(ns_of(time));
    }
    int64_t until_ns = ns_of(time) + (flags == TIMER_ABSTIME ? 0 : now_ns());
    for (int64_t left_ns; (left_ns = until_ns - now_ns()) > 0;) {
        int rc = machine_sleep(left_ns);
        if (rc != 0 && ret_left)
            *ret_left = timespec_of(left_ns);
        if (rc != 0)
            return rc;
    }
    return 0;
}

int nanosleep(const struct timespec *time, struct timespec *ret_left)
{
    int rc = clock_nanosleep(CLOCK_MONOTONIC, 0, time, ret_left);
    if (rc != 0)
        errno = rc;
    return rc ? -1 : 0;
}

int usleep(useconds_t us)
{
    struct timespec time = timespec_of(us * INT64_C(1000));
    return nanosleep(&time, NULL);
}

/* The condition's clock cannot be asked for. But only the wall clock has run for decades. */
int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex,
                           const struct timespec *until)
{
    if (until->tv_sec > DECADES_S)
        return pthread_cond_clockwait(condition, mutex, CLOCK_REALTIME, until);
    struct timespec on_machine = timespec_of(machine_ns() + ns_of(until) - now_ns());
    int rc = pthread_cond_clockwait(condition, mutex, CLOCK_MONOTONIC, &on_machine);
    return rc == ETIMEDOUT && now_ns() < ns_of(until) ? 0 : rc; /* as a spurious wake-up */
}

// NOLINTEND(readability-inconsistent-declaration-parameter-name)
