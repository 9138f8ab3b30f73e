/* SPDX-License-Identifier: Apache-2.0
 *
 * A memory limit that many objects share. Each reserves bytes before using them, and waits or fails
 * if too few are left. The budget only counts; it allocates nothing.
 *
 * Threads: the loop's. A NULL budget has no limit.
 */
#ifndef CHXA_BASE_BUDGET_H
#define CHXA_BASE_BUDGET_H

#include <stdbool.h>
#include <stddef.h>

struct budget {
    size_t bytes_max;
    size_t bytes; /* reserved; only budget_take_anyway can exceed bytes_max */
    /* Called inside budget_give if a reservation failed since the last call. It may only schedule
     * work. There is only one listener. */
    void (*on_room)(void *arg);
    void *on_room_arg;
    bool short_of; /* an on_room call is pending */
};

/* False, with nothing reserved, if the limit would be exceeded. */
bool budget_take(struct budget *budget, size_t bytes);
/* Like budget_take, but at least bytes_left must remain free. */
bool budget_take_leaving(struct budget *budget, size_t bytes, size_t bytes_left);
/* Ignores the limit, for work that must not be refused. */
void budget_take_anyway(struct budget *budget, size_t bytes);
void budget_give(struct budget *budget, size_t bytes);
/* Grows or shrinks the reservation *held to `bytes`. False: over the limit, nothing changed. */
bool budget_hold(struct budget *budget, size_t *held, size_t bytes);

#endif
