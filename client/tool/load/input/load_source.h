/* SPDX-License-Identifier: Apache-2.0
 *
 * The bytes of a file or a pipe, as they are stored.
 *
 * A write that must be repeated starts again at the first byte. So the first 256 MiB of a pipe are
 * copied into a temporary file without a name. A longer pipe cannot be rewound.
 */
#ifndef CHXA_TOOL_LOAD_SOURCE_H
#define CHXA_TOOL_LOAD_SOURCE_H

#include "client/tool/load/load_fault.h"

#include <signal.h>
#include <stddef.h>
#include <sys/stat.h>

/* The signal that asked the load to stop, or 0. Reads fail when it is set. */
extern volatile sig_atomic_t load_interrupted;

struct load_source {
    int fd;
    bool is_file;       /* it has a size, and can be read again */
    struct stat opened; /* its status when it was opened */
    off_t from;         /* start offset: standard input may be partly read already */
    uint64_t size;      /* 0: unknown */
    uint64_t at;        /* bytes read since the last rewind */
    int copy;           /* of a pipe; -1: none */
    uint64_t taken;     /* bytes read from the pipe */
    bool has_ended;     /* the pipe has */
    int patience_ms; /* if a pipe is silent for so long, a read fails with PENDING; 0: it waits */
};

/* Opens a file or a pipe. "-" is standard input. Close the source only after success. */
bool load_source_open(struct load_source *source, const char *path, struct load_fault *fault);
/* Reads up to `room` bytes. Returns their number, 0 at the end, or -1. If a file has changed
 * meanwhile, its end is an error. After PENDING, it may be called again. */
ptrdiff_t load_source_read(struct load_source *source, void *buffer, size_t room,
                           struct load_fault *fault);
/* Closes the source, and takes over this file in its place, from its start. */
bool load_source_replace(struct load_source *source, int fd, struct load_fault *fault);
bool load_source_rewind(struct load_source *source);
void load_source_close(struct load_source *source);

/* Opens a file without a name in $TMPDIR, /var/tmp or /tmp. Returns -1 on failure. */
int load_temporary_file(void);
/* Appends all bytes, or returns false. */
bool load_write_all(int fd, const void *data, size_t len);

#endif
