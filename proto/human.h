/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats numbers for people, and reads those that they type. Each formatting function fills `text`
 * and returns it. Pure; any thread.
 */
#ifndef CHXA_PROTO_HUMAN_H
#define CHXA_PROTO_HUMAN_H

#include <stdbool.h>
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

/* Reads "250ms", "90s", "1h30m", "2d" or "1w". A number alone is multiplied by bare_ms. False: it
 * is not a duration, or over 2^53 ms. */
bool human_read_duration(const char *text, uint64_t bare_ms, uint64_t *ret_ms);
/* Reads "512B", "10MB" or "64MiB". False: it is not a size with a unit, or over 2^53 bytes. */
bool human_read_size(const char *text, uint64_t *ret_bytes);

#endif
