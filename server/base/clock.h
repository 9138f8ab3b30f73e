/* SPDX-License-Identifier: Apache-2.0
 *
 * The two clocks. The server reads the time only here (a lint enforces that), so tests can set it.
 *
 *   wall       for people and records. An administrator or NTP may move it either way, so no
 *              deadline depends on it while the process runs.
 *   monotonic  for every deadline. It restarts at each boot, so store it only with the boot id.
 *
 * Threads: any.
 */
#ifndef CHXA_BASE_CLOCK_H
#define CHXA_BASE_CLOCK_H

#include <stdint.h>

int64_t clock_wall_ms(void);
uint64_t clock_monotonic_ms(void);
uint64_t clock_monotonic_us(void);

#define CLOCK_BOOT_ID_BYTES 36u
/* Changes with each reboot; "-" if the kernel does not provide it. */
const char *clock_boot_id(void);

/*
 * For tests: offsets the clocks from the machine's; negative values set them back. The monotonic
 * clock must not go below zero.
 *
 * In a build with fault points (-DCHXA_FAULTS=ON) the environment's CHXA_CLOCK_FILE may name a file
 * that holds the two numbers, "wall_ms monotonic_ms"; it is read again several times a second, so
 * that a test sets the clocks of a running chxad. Replace it by rename.
 */
void clock_shift(int64_t wall_ms, int64_t monotonic_ms);

#endif
