/* SPDX-License-Identifier: Apache-2.0
 *
 * A transaction without writes begins again at another node, under its id (coord_move).
 *
 * Its owner is unfit (unfit.h) or has no lock (stand_in.h), so the transaction is rolled back first.
 * No write is answered before the store has has_writes. The change that ends a record without that
 * flag has CAUSE_LEFT_EMPTY, and that is the proof that no writer loses a row by the move.
 *
 * One change then replaces the Aborted record, by its version. It is a begin in all else: it is fenced,
 * and keeps the options and the place in the sink's order. After a crash the store has either
 * record, and the same request goes on from there. tests/model/move.pml is the model.
 *
 * Threads: the loop's.
 */
#ifndef CHXA_OP_COPIES_MOVE_H
#define CHXA_OP_COPIES_MOVE_H

#endif
