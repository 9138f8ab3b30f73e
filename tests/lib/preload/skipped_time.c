/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a test move a program's clocks forward, or stop the monotonic one. SKIPPED_TIME names a file
 * with a struct skipped. The program's libraries keep the machine's time, so its timers and its
 * session with ZooKeeper notice nothing.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <link.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

struct skipped {
    _Atomic int64_t seconds;
    _Atomic int64_t stops_at_s; /* 0: never */
};

static const struct skipped *skipped;
static int (*real_clock_gettime)(clockid_t, struct timespec *);
static uintptr_t code_start, code_end;

/* The first object is the program itself. */
static int find_code(struct dl_phdr_info *program, size_t size, void *arg)
{
    (void)size, (void)arg;
    for (size_t i = 0; i < program->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &program->dlpi_phdr[i];
        if (segment->p_type == PT_LOAD && (segment->p_flags & PF_X)) {
            code_start = program->dlpi_addr + segment->p_vaddr;
            code_end = code_start + segment->p_memsz;
        }
    }
    return 1;
}

__attribute__((constructor)) static void start(void)
{
    const char *path = getenv("SKIPPED_TIME");
    int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0)
        abort();
    skipped = mmap(NULL, sizeof *skipped, PROT_READ, MAP_SHARED, fd, 0);
    close(fd);
    *(void **)&real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    dl_iterate_phdr(find_code, NULL);
}

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name)
__attribute__((visibility("default"))) int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    if (real_clock_gettime == NULL) /* in an earlier constructor */
        return (int)syscall(SYS_clock_gettime, clock, ret_time);
    int rc = real_clock_gettime(clock, ret_time);
    uintptr_t caller = (uintptr_t)__builtin_return_address(0);
    if (rc != 0 || caller < code_start || caller >= code_end)
        return rc;
    int64_t stops_at_s = skipped->stops_at_s;
    if (clock == CLOCK_MONOTONIC && stops_at_s && ret_time->tv_sec >= stops_at_s)
        *ret_time = (struct timespec){.tv_sec = stops_at_s};
    ret_time->tv_sec += skipped->seconds;
    return 0;
}
