/* SPDX-License-Identifier: Apache-2.0
 *
 * An old, prepared run beside a later one (server/op/commit/order/overtaken.h), for the model checker spin. The later
 * run begins when the old one is prepared, at the same node or at another one. runs.pml has the runs that overlap.
 *
 * What may happen, at any time:
 *   - somebody asks for the old run's commit, or rolls it back;
 *   - an operator lets it replace the later one;
 *   - its node restarts, and forgets all that is not in the store.
 *
 * What is checked: the old run is decided after the later one only if an operator has asked for that.
 *
 * Mistakes, which `run` makes one at a time to see that they are found:
 *   UNSTORED_MARK  at the same node, the later run does not wait for the old one's record
 *   UNREAD_LATER   the old run reads the removals only while it is idle
 *   UNHELD_LATER   its decision need not take the serial that was read with them
 */
bool same_node;
bool old_decided, old_aborted, marked, later_decided, listed; /* in the store; listed: in the removals */
byte serial = 1;
bool asked, overtaken, insisted; /* in the old run's node */
byte seen;                       /* likewise: the serial that "rivals" has read; 0: none */

#define PREPARED (!old_decided && !old_aborted)
#ifdef UNSTORED_MARK
#define IS_MARKED overtaken
#else
#define IS_MARKED marked
#endif
#ifdef UNHELD_LATER
#define HAS_SERIAL seen
#else
#define HAS_SERIAL (seen == serial)
#endif

proctype Old()
{
    bool restarted;
end:
    do
    :: d_step { PREPARED && !asked -> asked = true }
    :: d_step { PREPARED -> old_aborted = true }
    :: d_step { PREPARED && overtaken && !marked -> marked = true }
    :: d_step { PREPARED && marked && later_decided && !insisted -> insisted = true; asked = true; overtaken = false }
    :: d_step { PREPARED && !restarted -> restarted = true; asked = marked; overtaken = marked; insisted = false; seen = 0 }
    :: d_step { PREPARED && !asked && listed && !overtaken -> overtaken = true }
    :: d_step { PREPARED && asked && !overtaken && seen != serial ->
#ifndef UNREAD_LATER
        overtaken = listed && !insisted;
#endif
        seen = serial }
    :: d_step { PREPARED && asked && !overtaken && HAS_SERIAL ->
        assert(!later_decided || insisted); old_decided = true; serial++ }
    od
}

proctype Later()
{
    do
    :: d_step { same_node && PREPARED && !overtaken && !marked -> overtaken = true }
    :: !same_node || !PREPARED || IS_MARKED -> break
    od;
    atomic { later_decided = true;
        if :: same_node -> skip :: else -> listed = true; serial++ fi } /* an unreplicated table takes no serial */
}

init
{
    atomic { if :: same_node = true :: skip fi; run Old(); run Later() }
}
