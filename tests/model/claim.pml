/* SPDX-License-Identifier: Apache-2.0
 *
 * The claim of a job without an id (server/op/txn/txn_claims.h), for the model checker spin. tests/model/run checks it.
 *
 * Three runs of a job bring the same rows for one table, in one phase or in two. Each acts on the claim as it last read it,
 * however old that is, and may die between any two steps. A run with many claims makes some before its change, and does not
 * look at those again. Anybody may truncate the table.
 *
 * A run that finds the rows in the table drops its write: it notes that in its journal, deletes its parts, and commits the rest
 * of its job without a claim.
 *
 * Each run first stages its rows through a scratch table with a window (server/scratch/scratch.h), which drops rows whose id it
 * has. The run then truncates it. That may fail, or lose its answer and run much later. Somebody else may insert the same rows
 * into an idle table.
 *
 * What is checked: the table never has the rows twice. A prepared run can always be committed. A run that commits has its parts,
 * or has dropped them while the table had the rows. No scratch table loses the rows of a run.
 *
 * Left out: the steps of the commit (commit.pml); rows that leave the table's window, which ClickHouse stores again too;
 * and the expiry of a claim.
 *
 * Mistakes, which `run` makes one at a time to see that they are found:
 *   CLAIM_LATER      the claim is made after the decision, in a request of its own
 *   CLAIM_AT_COMMIT  a prepare makes no claim, and leaves that to its commit
 *   BLIND_REPLACE    a stale claim is replaced whatever its version
 *   TAKES_OPEN       the claim of an open transaction counts as stale
 *   TRUST_ABSENCE    the rows of a claimant that has not ended count as gone
 *   DROP_UNDECIDED   a write is dropped for a claimant that is only prepared
 *   DROP_UNSEEN      … or for a committed one, without a look at its rows
 *   CLEAR_FIRST      the parts are deleted before the journal has the drop
 *   KEEPS_IDS        a scratch table gets the next INSERT without a look at its log
 */
#define RUNS 3

mtype = { OPEN, PREPARED, COMMITTING, COMMITTED, ABORTED };

mtype state[RUNS];
bool in_table[RUNS];
byte version;  /* of the claim; 0: there is none */
byte claimant; /* a run, from 1 */

#ifdef BLIND_REPLACE
#define MAY_CLAIM (stale == version || stale > 0)
#else
#define MAY_CLAIM (stale == version)
#endif

#ifdef TRUST_ABSENCE
#define IS_GONE(other) (!in_table[other])
#elif defined(TAKES_OPEN)
#define IS_GONE(other) (state[other] == OPEN || state[other] == ABORTED || (state[other] == COMMITTED && !in_table[other]))
#else
#define IS_GONE(other) (state[other] == ABORTED || (state[other] == COMMITTED && !in_table[other]))
#endif

#ifdef DROP_UNDECIDED
#define IS_KEPT(other) (state[other] == PREPARED || in_table[other])
#elif defined(DROP_UNSEEN)
#define IS_KEPT(other) (state[other] == COMMITTED)
#else
#define IS_KEPT(other) (state[other] == COMMITTED && in_table[other])
#endif

#ifdef CLEAR_FIRST
#define MAY_CLEAR (is_repeat || is_noted)
#else
#define MAY_CLEAR is_noted
#endif

/* It still has its write, and is not about to drop it. */
#define WRITES (state[me] == OPEN && !is_repeat && !is_noted)

/* The pool's one scratch table. A retired one is replaced by a new one, which no late statement reaches. */
byte borrower;  /* a run, from 1; 0: it is idle */
bool has_id;    /* of the rows, in its log */
bool has_rows;  /* of its borrower */
bool truncates; /* a TRUNCATE is on its way */

inline retire()
{
    has_id = false;
    truncates = false;
    borrower = 0
}

inline stage()
{
    d_step {
        borrower == 0 ->
#ifndef KEEPS_IDS
        if
        :: has_id -> retire()
        :: else
        fi;
#endif
        borrower = me + 1;
        has_rows = !has_id; /* the INSERT */
        has_id = true
    }
    d_step { assert(has_rows); has_rows = false; truncates = true } /* the parts are linked */
    if
    :: d_step { !truncates -> borrower = 0 }
    :: d_step { true -> retire() } /* an error, no answer, or a crash */
    fi
}

active proctype ClickHouse()
{
end:
    do
    :: d_step { truncates -> truncates = false; has_id = false; has_rows = false }
    :: d_step { borrower == 0 && !has_id -> has_id = true }
    od
}

inline take()
{
    version++;
    claimant = me + 1
}

proctype Run(byte me)
{
    byte seen, named; /* the claim as it was read */
    byte stale;       /* the version that its next try replaces; 0: it creates the claim */
    bool has_claim;   /* it has made the claim before its change */
    bool is_repeat;   /* it has found the rows */
    bool is_noted, is_cleared; /* on its disk */
    bool were_there;  /* only for the check: the table had the rows when it was judged */
    stage();
end:
    do
    :: d_step { WRITES -> seen = version; named = claimant }
    :: d_step { WRITES && seen > 0 && IS_GONE(named - 1) -> stale = seen }
    :: d_step { seen = 0; named = 0; stale = 0; has_claim = false; is_repeat = false } /* it dies */
    :: d_step {
            WRITES && !has_claim && seen > 0 && IS_KEPT(named - 1) ->
            is_repeat = true;
            were_there = in_table[0] || in_table[1] || in_table[2]
        }
    :: d_step { state[me] == OPEN && is_repeat -> is_noted = true; is_repeat = false; seen = 0; named = 0; stale = 0 }
    :: d_step { state[me] == OPEN && MAY_CLEAR -> is_cleared = true }
    :: d_step { state[me] == OPEN && is_noted -> assert(were_there); state[me] = COMMITTED }
    :: d_step { WRITES && !has_claim && MAY_CLAIM && claimant != me + 1 -> take(); has_claim = true }
    :: d_step { WRITES && seen > 0 && named == me + 1 -> has_claim = true }
    :: d_step { WRITES && has_claim -> state[me] = COMMITTING }
    :: d_step { WRITES && has_claim -> state[me] = PREPARED }
#ifdef CLAIM_LATER
    :: d_step { WRITES && MAY_CLAIM -> state[me] = COMMITTING }
    :: d_step { state[me] == COMMITTING && MAY_CLAIM -> take() }
#else
    :: d_step { WRITES && MAY_CLAIM -> take(); state[me] = COMMITTING }
#endif
#ifdef CLAIM_AT_COMMIT
    :: d_step { WRITES -> state[me] = PREPARED }
    :: d_step { state[me] == PREPARED -> assert(MAY_CLAIM); take(); state[me] = COMMITTING }
#else
    :: d_step { WRITES && MAY_CLAIM -> take(); state[me] = PREPARED }
    :: d_step { state[me] == PREPARED -> state[me] = COMMITTING }
#endif
    :: d_step { state[me] == OPEN || state[me] == PREPARED -> state[me] = ABORTED }
    :: d_step {
            state[me] == COMMITTING ->
            assert(!in_table[0] && !in_table[1] && !in_table[2]);
            assert(!is_cleared);
            in_table[me] = true;
            state[me] = COMMITTED
        }
    :: d_step { in_table[me] -> in_table[me] = false } /* a TRUNCATE */
    od
}

init
{
    atomic {
        state[0] = OPEN;
        state[1] = OPEN;
        state[2] = OPEN;
        run Run(0);
        run Run(1);
        run Run(2)
    }
}
