/* SPDX-License-Identifier: Apache-2.0
 *
 * The move of a transaction without writes (server/op/copies/move.c), for the model checker spin. tests/model/run checks it.
 *
 * Each of three nodes acts on the record as it last read it, however old that is, and may die between any two steps. A
 * change succeeds only at that version. Any node may roll the transaction back at any time: as an unfit owner, or as a
 * stand-in for an owner that is only frozen. Writers and the client send their requests to any node.
 *
 * What is checked: a commit has every write that was answered. And a move replaces only a record that ended for
 * want of a node: not one that is open, committed, or that its client has rolled back.
 *
 * Left out: the steps of the commit (commit.pml), and the sink's fence, which is that of any begin.
 *
 * Mistakes, which `run` makes one at a time to see that they are found:
 *   LATE_FLAG     a write is answered before the store has has_writes
 *   STALE_REASON  the rollback does not check the version, so its reason may be outdated
 *   MOVE_ANY      any Aborted record moves, whatever its reason
 *   BLIND_MOVE    the move does not check the version
 */
#define NODES       3
#define VERSION_MAX 7

mtype = { OPEN, UNWRITTEN, ABORTED, COMMITTED }; /* UNWRITTEN: Aborted, with the reason MOVE_UNWRITTEN */

typedef Record {
    mtype state;
    byte owner;
    byte version;
    bool has_writes
};

Record store;
byte answered;      /* writes */
byte staged[NODES];

#define CURRENT  (seen.version == store.version)
#define HAS_ROOM (store.version < VERSION_MAX)
#define OWNS     (seen.state == OPEN && seen.owner == me)

#ifdef LATE_FLAG
#define MAY_WRITE true
#else
#define MAY_WRITE seen.has_writes
#endif

#ifdef STALE_REASON
#define MAY_END (store.state == OPEN)
#else
#define MAY_END CURRENT
#endif

#if defined(MOVE_ANY)
#define MAY_MOVE ((seen.state == UNWRITTEN || seen.state == ABORTED) && CURRENT)
#elif defined(BLIND_MOVE)
#define MAY_MOVE (seen.state == UNWRITTEN)
#else
#define MAY_MOVE (seen.state == UNWRITTEN && CURRENT)
#endif

/* Its answer may be lost, so the node learns of it only by reading. */
inline change(to)
{
    store.state = to;
    store.version++
}

proctype Node(byte me)
{
    Record seen;
    do
    :: d_step { seen.state = store.state; seen.owner = store.owner; seen.version = store.version; seen.has_writes = store.has_writes }
    :: d_step { seen.state = 0; seen.owner = 0; seen.version = 0; seen.has_writes = false } /* it dies */
    :: d_step { OWNS && CURRENT && !seen.has_writes && HAS_ROOM -> store.has_writes = true; change(OPEN) }
    :: d_step { OWNS && MAY_WRITE && answered < 2 -> staged[me]++; answered++ }
    :: d_step { OWNS && CURRENT -> assert(staged[me] == answered); change(COMMITTED) }
    :: d_step { OWNS && CURRENT -> change(ABORTED) } /* by its client */
    :: d_step { seen.state == OPEN && MAY_END && HAS_ROOM -> change((seen.has_writes -> ABORTED : UNWRITTEN)) }
    :: d_step { (seen.state == UNWRITTEN || seen.state == ABORTED) && CURRENT -> staged[me] = 0 }
    :: d_step {
            MAY_MOVE && seen.owner != me && HAS_ROOM ->
            assert(store.state == UNWRITTEN);
            store.owner = me;
            store.has_writes = false;
            change(OPEN)
        }
    od
}

init
{
    atomic {
        store.state = OPEN;
        run Node(0);
        run Node(1);
        run Node(2)
    }
}
