/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats numbers for people, in the tool and on the page. Each function fills `text` and returns
 * it. Pure; any thread.
 */
#ifndef CHXA_PROTO_HUMAN_H
#define CHXA_PROTO_HUMAN_H

#include <stdint.h>

#define HUMAN_BYTES 40u
/* A buffer for one result, valid until the end of the enclosing block. */
#define HUMAN_ROOM ((char[HUMAN_BYTES]){0})

/* "14s", "5m", "2h 13m", "3d 4h"; negative is "0s". */
const char *human_duration(char text[HUMAN_BYTES], int64_t ms);
/* "12 345 678" */
const char *human_count(char text[HUMAN_BYTES], uint64_t count);
/* "512 B", "1.5 kB", "310 MB" */
const char *human_size(char text[HUMAN_BYTES], uint64_t bytes);
/* "2026-12-17 09:30:00 UTC" */
const char *human_time(char text[HUMAN_BYTES], int64_t unix_ms);

#endif
