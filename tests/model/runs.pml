/* SPDX-License-Identifier: Apache-2.0
 *
 * The order of a job's runs (server/op/commit/order/commit_runs.c and commit_rivals.c), for the model checker spin. Three
 * runs delete the same day of a replicated table, and insert it again. They are asked for in the order of their numbers,
 * each at one of two nodes. delete.pml has the inside of a DELETE, which is one step here.
 * With SHARDS, each run is a root, whose branch replaces the day on a second shard in one step.
 * With QUORUM, a second replica must fetch each run's rows.
 *
 * What may go wrong:
 *   - a client gives up, at any time;
 *   - a node restarts, and forgets what it has read;
 *   - after `placed`, a run's disk is restored; or its mutation never ends, as when its node stays away;
 *   - with SHARDS, an operator abandons a decided root, which fences its node; or a branch.
 *
 * What is checked:
 *   - A run whose client has given up is never decided after a later one.
 *   - A run is rolled back only because of a later one at the other node.
 *   - The day never has the rows of two runs, and ends with those of the last decision.
 *   - A branch never replaces the rows of a later decision.
 *   - A run that starts over after `placed` ends as `hazard`.
 *   - No run waits for another one's mutation.
 *   - With QUORUM, no run deletes rows that have yet to be fetched.
 *
 * Mistakes, which `run` makes one at a time to see that they are found:
 *   NO_REMOVALS   a run does not look whether it is superseded
 *   NO_SERIAL     a decision need not take the serial that was read with the removals
 *   NO_TURNS      the runs of one node do not wait for the earlier ones
 *   NO_PLACED     a rival counts until it is Committed
 *   PLACED_EARLY  the record says `placed` before the new rows are attached
 *   UNFETCHED     with QUORUM, the record says `placed` before the rows are fetched
 *   SENDS_AGAIN   a restored run sends its DELETE and its rows again
 *   ONLY_ROOTS    with SHARDS, a run loses its turn when its root is abandoned
 */
#define N 3
#define ALL 14 /* sets of runs have a bit for each, from 1 on */
#define BIT(r) (1 << (r))
#define ME BIT(r)
#define EARLIER (ME - 1)
#define LATER (ALL & ~EARLIER & ~ME)

byte asked, at_first;                          /* at_first: their node is the first one */
byte waits;                                    /* their clients do */
byte decided, placed, ended, hazard, removals; /* in the store */
byte serial = 1;
byte deleted, attached, restored;              /* in the journals */
byte day, last;                                /* whose rows it has; the last decision */
byte fetched;                                  /* by the second replica */
byte abandoned, fenced;                        /* roots; and the undecided runs of their nodes */
byte open_branches;                            /* of decided roots: neither placed nor abandoned */

#ifdef ONLY_ROOTS
#define SHARDS
#define STRAYS 0
#else
#define STRAYS (abandoned & open_branches)
#endif
#define HERE ((at_first & ME) -> at_first : ALL & ~at_first)
#ifdef NO_PLACED
#define RIVALS ((decided & ~ended & ~HERE) | STRAYS)
#else
#define RIVALS ((decided & ~placed & ~abandoned & ~HERE) | STRAYS)
#endif
#if defined QUORUM || defined UNFETCHED
#define AT_WORK (decided & ~(attached & placed))
#define UNSAFE (day && !(fetched & BIT(day)))
#else
#define AT_WORK ((decided & ~attached) | open_branches)
#define UNSAFE false
#endif
#ifdef NO_TURNS
#define AHEAD (HERE & ~ended & AT_WORK)
#else
#define AHEAD (HERE & ~ended & (AT_WORK | (EARLIER & ~decided)))
#endif
#define HAS_TURN (seen && !((decided | ended | fenced) & ME) && !AHEAD)
#ifdef NO_SERIAL
#define HAS_SERIAL true
#else
#define HAS_SERIAL (seen == serial)
#endif
#ifdef SENDS_AGAIN
#define SENDS (decided & ~ended & ME)
#else
#define SENDS (decided & ~ended & ~(placed & restored) & ME)
#endif
#ifdef PLACED_EARLY
#define PLACES deleted
#elif defined QUORUM
#define PLACES (attached & fetched)
#else
#define PLACES attached
#endif

proctype Run(byte r)
{
    byte seen; /* the serial that "rivals" has read; 0: none */
    bool superseded, restarted;
    atomic { (asked | 1) == EARLIER ->
        asked = asked | ME; waits = waits | ME;
        if :: at_first = at_first | ME :: r > 1 fi };
end:
    do
    :: d_step { waits & ~decided & ME -> waits = waits & ~ME }
    :: d_step { seen && !restarted -> restarted = true; seen = 0; superseded = false }
    :: d_step { !((decided | ended) & ME) && (seen != serial || (fenced & ME)) && !RIVALS ->
#ifndef NO_REMOVALS
        superseded = removals > r;
#endif
        seen = serial; fenced = fenced & ~ME }
    :: d_step { HAS_TURN && superseded && !(waits & ME) -> assert(decided & LATER & ~HERE); ended = ended | ME; seen = 0 }
    :: d_step { HAS_TURN && HAS_SERIAL && (!superseded || (waits & ME)) ->
        assert((waits & ME) || !(decided & LATER));
        decided = decided | ME; serial++; removals = (r > removals -> r : removals); last = r;
#ifdef SHARDS
        open_branches = open_branches | ME;
#endif
        seen = 0; superseded = false; restarted = false; waits = waits & ~ME }
    :: d_step { SENDS & ~deleted -> assert(!UNSAFE); day = 0; deleted = deleted | ME }
    :: d_step { UNSAFE && day == r -> fetched = fetched | ME }
    :: d_step { SENDS & deleted & ~attached -> assert(day == 0); day = r; attached = attached | ME }
    :: d_step { PLACES & ~placed & ~open_branches & ~abandoned & ME -> placed = placed | ME }
#ifdef SHARDS
    :: d_step { open_branches & ME -> assert(last == r); open_branches = open_branches & ~ME }
    :: d_step { open_branches & ME -> open_branches = open_branches & ~ME } /* it is abandoned */
    :: d_step { decided & ~placed & ~ended & ME ->
        abandoned = abandoned | ME; ended = ended | ME; fenced = fenced | (HERE & asked & ~decided & ~ended) }
#else
    :: d_step { placed & attached & ~ended & ~restored & ME ->
        restored = restored | ME; deleted = deleted & ~ME; attached = attached & ~ME }
    :: d_step { (restored & ~ended & ME) && !SENDS -> hazard = hazard | ME; ended = ended | ME }
#endif
    :: d_step { placed & attached & ~ended & ME -> ended = ended | ME }
    :: placed & attached & ~ended & ME -> break /* its mutation never ends */
    od
}

init
{
    atomic { run Run(1); run Run(2); run Run(3) };
    timeout;
    assert((placed | ended) == ALL && (day == last || (abandoned & BIT(last))) && hazard == restored)
}
