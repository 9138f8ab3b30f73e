/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the row, the column and the cause in ClickHouse's long text about rows that it refused.
 */
#ifndef CHXA_TOOL_LOAD_REJECTION_H
#define CHXA_TOOL_LOAD_REJECTION_H

#include "load_fault.h"

/* Fills *fault, but not its line. Returns the number of the row in the body, or 0. */
uint64_t load_rejection_read(const char *message, struct load_fault *fault);

#endif
