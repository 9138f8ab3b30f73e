/* SPDX-License-Identifier: Apache-2.0
 *
 * The rule for removals (server/op/commit/delete/same_rows.h), for the model checker spin. Two runs of a job copy a table's
 * rows into an archive and delete them, at two nodes, or with ONE_NODE at one. A row is a bit, and a digest is the set itself.
 *
 * A writer adds rows. A mutation takes effect at any time after it is queued. A node may die at any step; an undecided
 * commit then starts over, and a decided one checks again. Where that blocks it, the model ends.
 *
 * What is checked: no row is archived twice, and each one that a mutation takes is archived.
 *
 * Left out: a row that arrives between a run's last check and its mutation, which the manual names.
 *
 * Mistakes, which `run` makes one at a time to see that they are found:
 *   ONLY_ADDED   rows that are gone do not count
 *   NO_READ      the rows are compared with those at the DELETE, and not with those at the read
 *   NO_PENDING   the check ignores unfinished mutations
 *   STALE_CHECK  a check stays valid although another removal is decided meanwhile
 *   NO_BEHIND    … or although one was under way when it began
 *   NO_RECHECK   a decided commit does not check again after a crash
 */
#define ROWS 2

mtype = { reads, sends, rivals, checks, decides, rechecks, queues, ended };

byte table, archive, doomed; /* doomed: the rows of queued mutations */
byte n_rows, faults;
mtype step[2] = reads;
bool is_outdated[2]; /* at one node: was_held. At two: the store's serial has changed */

#define OTHER    (1 - _pid)
#define IS_AHEAD (step[OTHER] == rechecks || step[OTHER] == queues)
#define IS_LAST_MOMENT(run) ((step[run] == decides && !is_outdated[run]) || step[run] == queues)

#ifdef NO_PENDING
#define NOW table
#else
#define NOW (table & ~doomed)
#endif

#ifdef NO_READ
#define THEN sent
#else
#define THEN copied
#endif

#ifdef ONLY_ADDED
#define IS_SAME ((NOW & ~THEN) == 0)
#else
#define IS_SAME (NOW == THEN && sent == THEN)
#endif

active [2] proctype job()
{
    byte copied, sent;
end:
    do
    :: atomic { step[_pid] == reads -> copied = table; step[_pid] = sends }
    :: atomic { step[_pid] == sends -> sent = NOW; step[_pid] = rivals }
#if defined(ONE_NODE) && defined(NO_BEHIND)
    :: atomic { step[_pid] == rivals -> is_outdated[_pid] = false; step[_pid] = checks }
#elif defined(ONE_NODE)
    :: atomic { step[_pid] == rivals -> is_outdated[_pid] = IS_AHEAD; step[_pid] = checks }
#else
    :: atomic { step[_pid] == rivals && !IS_AHEAD -> is_outdated[_pid] = false; step[_pid] = checks }
#endif
    :: atomic { step[_pid] == checks -> step[_pid] = (IS_SAME -> decides : ended) }
    :: atomic { step[_pid] == decides && (IS_AHEAD || is_outdated[_pid]) -> step[_pid] = rivals }
    :: atomic { step[_pid] == decides && !IS_AHEAD && !is_outdated[_pid] ->
        assert((archive & copied) == 0);
        archive = archive | copied;
#ifndef STALE_CHECK
        is_outdated[OTHER] = true;
#endif
        step[_pid] = queues }
#ifdef NO_RECHECK
    :: atomic { step[_pid] == rechecks -> step[_pid] = queues }
#else
    :: atomic { step[_pid] == rechecks && (NOW == sent || NOW == 0) -> step[_pid] = queues }
#endif
    :: atomic { step[_pid] == queues -> doomed = table; step[_pid] = ended }
    :: atomic { faults < 2 && (step[_pid] == checks || step[_pid] == decides || step[_pid] == queues) ->
        faults++;
        step[_pid] = (step[_pid] == queues -> rechecks : rivals) }
    od
}

active proctype world()
{
end:
    do
    :: atomic { n_rows < ROWS && !IS_LAST_MOMENT(0) && !IS_LAST_MOMENT(1) -> table = table | 1 << n_rows; n_rows++ }
    :: atomic { doomed -> assert((doomed & ~archive) == 0); table = table & ~doomed; doomed = 0 }
    od
}
