/* SPDX-License-Identifier: Apache-2.0
 *
 * The total timeout of an Initialized transaction. Pure: the caller passes the times.
 *
 * Records carry wall time, the only time that other processes can interpret. But a wall clock can
 * jump, and that must neither expire a young transaction nor keep an old one forever. So a process
 * reads the wall clock once, when it learns of the transaction, and turns the remaining time into a
 * monotonic deadline. A record created in the future gets its full timeout, and no more.
 */
#ifndef CHXA_CORE_TXN_TIME_H
#define CHXA_CORE_TXN_TIME_H

#include <stdint.h>

/* Returns the timeout that the begin asked for, capped at granted_ms. 0 asks for the maximum. */
uint64_t txn_time_total_ms(int64_t asked_ms, uint64_t granted_ms);

/* Returns how much of total_ms remains at wall_ms, for a transaction begun at created_ms. */
uint64_t txn_time_left_ms(int64_t created_ms, int64_t wall_ms, uint64_t total_ms);

#endif
